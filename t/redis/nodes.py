"""A local cluster, and what the tests of waiting clients share."""

import contextlib
import json
import os
import socket
import subprocess
import time

import peers

# Options with which a leader outlasts a stall on a busy machine.
PATIENT = '--election-timeout', '2000'


class Connection(peers.Connection):
    """The same over TCP."""

    def __init__(self, port):
        self.socket = socket.create_connection(('127.0.0.1', port), 60)
        self.file = self.socket.makefile('rb')


def expect(actual, wanted):
    if actual != wanted:
        raise AssertionError('got %.300r, wanted %.300r' % (actual, wanted))


def expect_error(reply, code):
    if not isinstance(reply, peers.Error) or not reply.startswith(code):
        raise AssertionError('got %.300r, wanted %s' % (reply, code))


def until(condition, what):
    """Polls for a state that no event announces, and returns it."""
    end = time.monotonic() + 30
    while not (result := condition()):
        assert time.monotonic() < end, 'timed out waiting for ' + what
        time.sleep(0.005)
    return result


def info(connection, name):
    for line in connection.call('info').decode().splitlines():
        if line.startswith(name + ':'):
            return line.split(':', 1)[1]
    return None


def free_ports(n):
    """Outside the range from which the kernel assigns ports to others."""
    program = os.path.join(os.path.dirname(__file__), '../bats/support/socket')
    return [int(port) for port in
            subprocess.check_output([program, 'free', str(n)]).split()]


def make_secret(directory):
    path = os.path.join(directory, 'secret')
    with open(os.open(path, os.O_CREAT | os.O_WRONLY, 0o600), 'w') as file:
        file.write(os.urandom(16).hex())
    return path


class Cluster:
    """Three nodes that end with this program."""

    def __init__(self, directory, *options):
        self.ports = free_ports(3)
        self.directory = directory
        self.secret = make_secret(directory)
        self.options = options
        self.nodes = [None] * 3
        for i in range(3):
            self.start(i)
        self.await_start()

    def await_start(self):
        self.leader()

    def start(self, i):
        own = os.path.join(self.directory, 'n%d' % i)
        os.makedirs(own, exist_ok=True)
        members = ','.join('n%d=127.0.0.1:%d' % each
                           for each in enumerate(self.ports))
        self.nodes[i] = peers.KvServer(
            own, '--node', 'n%d' % i, '--members', members, '--secret-file',
            self.secret, '--allow-faults', *self.options, port=None)

    def kill(self, i):
        self.nodes[i].process.kill()
        self.nodes[i].process.wait()

    def cut(self, i, others):
        """Cuts the links of node i to exactly those."""
        request = {'op': 'cluster_cut',
                   'nodes': ','.join('n%d' % n for n in others)}
        with contextlib.closing(self.connect(i)) as connection:
            connection.socket.sendall(json.dumps(request).encode() + b'\n')
            expect(json.loads(connection.file.readline()).get('error'), None)

    def isolate(self, i):
        self.cut(i, [n for n in range(3) if n != i])

    def heal(self):
        for i in range(3):
            self.cut(i, [])

    def connect(self, i):
        return Connection(self.ports[i])

    def role(self, i):
        with contextlib.closing(self.connect(i)) as connection:
            return connection.call('role')

    def leader(self, among=range(3)):
        """Waits until those nodes agree on one of them."""
        def agreed():
            roles = {i: self.role(i) for i in among}
            masters = [i for i in among if roles[i][0] == b'master']
            return len(masters) == 1 and all(
                roles[i][2:4] == [self.ports[masters[0]], b'connected']
                for i in among if i != masters[0]) and masters

        return until(agreed, 'a leader')[0]

    def followers(self):
        leader = self.leader()
        return [i for i in range(3) if i != leader]

    def stop(self):
        for i in range(3):
            self.kill(i)


class SteadyCluster(Cluster):
    """Only n0 campaigns in time. On a busy machine, a long script or a burst
    of large writes can outlast the default election timeout."""

    def start(self, i):
        self.options += ('--election-timeout', '1900' if i == 0 else '10000')
        super().start(i)


class MasterlessCluster(Cluster):
    def __init__(self, directory, *options):
        super().__init__(directory, *options, '--mode', 'masterless')

    def await_start(self):
        """Until each node takes what an older release would not."""
        for i in range(3):
            with contextlib.closing(self.connect(i)) as connection:
                until(lambda: connection.call('publish', 'start', '') == 0 and
                      connection.call('del', 'start') == 0, 'a quorum')


@contextlib.contextmanager
def front_ends(name):
    """How to connect to each of two, under "t/ceph run"."""
    pool = 'kv/%s%d' % (name, os.getpid())
    with peers.scratch() as a, peers.scratch() as b:
        servers = [peers.KvServer(each, '--rados', pool) for each in (a, b)]
        yield [server.connect for server in servers]
        expect([server.stop() for server in servers], [0, 0])
