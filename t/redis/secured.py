"""Servers with TLS and users, and the HAProxy of kv-admin(7) before them."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess

import nodes
import peers

TESTS = pathlib.Path(__file__).resolve().parents[1]
TOKEN = os.urandom(16).hex()
HAPROXY = shutil.which('haproxy', path=os.environ['PATH'] + ':/usr/sbin')


def server_options(directory):
    """Writes ca.pem, a certificate, and a users file that accepts TOKEN."""
    for arguments in ['ca'], ['server', 'ca', 'IP:127.0.0.1']:
        subprocess.run([TESTS / 'bats/support/certificate', *arguments],
                       cwd=directory, check=True)
    hashed = subprocess.check_output(['kv-serve', '--hash-token'], text=True,
                                     input=TOKEN).strip()
    pathlib.Path(directory, 'users').write_text(f'app {hashed} rw: script\n')
    return ['--users', directory + '/users',
            '--tls-cert', directory + '/server.pem',
            '--tls-key', directory + '/server.key']


class Cluster(nodes.Cluster):
    def __init__(self, directory, *options):
        super().__init__(directory, *server_options(directory), *options)

    def connect(self, i):
        """The Unix socket needs no token."""
        return self.nodes[i].connect()

    def transfer(self, i):
        connection = self.connect(self.leader())
        connection.socket.sendall(
            b'{"op":"cluster_transfer","node":"n%d"}\n' % i)
        nodes.expect(json.loads(connection.file.readline()).get('error'), None)


class MasterlessCluster(nodes.MasterlessCluster, Cluster):
    pass


class Proxy:
    def __init__(self, directory, ports):
        self.port, = nodes.free_ports(1)
        page = (TESTS / '../man/kv-admin.7').read_text()
        text = re.search(r'example: haproxy\n.Bd.*?\n(.*?)^\.Ed', page,
                         re.S | re.M)[1]
        text = text.replace(':6379', ':%d' % self.port)
        text = re.sub(r'ca-file \S+', f'ca-file {directory}/ca.pem', text)
        for port in ports:
            text = re.sub(r'10\.0\.0\.\d:\d+', '127.0.0.1:%d' % port, text,
                          count=1)
        text = re.sub(r' *server \S+ (?!127\.0\.0\.1:)\S+:\d+\n', '', text)
        self.path = pathlib.Path(directory, 'haproxy.cfg')
        self.path.write_text(self.adjust(text))
        subprocess.run([HAPROXY, '-c', '-f', self.path], check=True,
                       stdout=subprocess.DEVNULL)
        self.start()

    def adjust(self, text):
        return text

    def start(self):
        self.process = subprocess.Popen(
            [HAPROXY, '-q', '-n', '100', '-f', self.path],
            preexec_fn=peers.die_with_parent)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def try_write(self):
        """Returns a new connection on which a write succeeded, or None."""
        with contextlib.suppress(ConnectionError, EOFError):
            connection = nodes.Connection(self.port)
            nodes.expect(connection.call('auth', 'app', TOKEN), 'OK')
            if connection.call('set', 'k', 'v') == 'OK':
                return connection
        return None


class PatientProxy(Proxy):
    """For a busy machine, where a healthy server can miss the page's deadline
    of 100 ms. Just after its start, HAProxy closes all connections on one such
    miss. A check's deadline is `inter`, so `downinter` keeps the pace."""

    def adjust(self, text):
        for old, new in (('connect 1s', 'connect 2s'),
                         ('check 200ms', 'check 2s'),
                         ('inter 100ms', 'inter 2s downinter 100ms')):
            nodes.expect(text.count(old), 1)
            text = text.replace(old, new)
        return text
