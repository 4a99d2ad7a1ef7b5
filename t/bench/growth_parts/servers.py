"""The servers of the growth benchmark: kv in each mode, and its peers."""
import contextlib
import os
import secrets
import shlex
import shutil
import socket
import subprocess
import tempfile
import time

from .clients import BUILD, LIMIT, Connection, Failed, records, resp, run

KV_MODES = ("solo", "raft", "masterless", "ceph")
PROGRAMS = {"ceph": "ceph-osd", "valkey": "valkey-server",
            "kvrocks": "kvrocks"}
OPTIONS = shlex.split(os.environ.get("SERVE_OPTIONS", ""))
CHUNK = "5000"


def missing(mode):
    """The program that the mode needs and PATH lacks, or None."""
    program = PROGRAMS.get(mode)
    return program if program and not shutil.which(program) else None


def free_ports(n):
    if os.environ.get("PORT"):
        return [int(os.environ["PORT"]) + i for i in range(n)]
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0)))
                .getsockname()[1] for _ in range(n)]


def wait_until(what, condition, pause=0.02):
    deadline = time.monotonic() + LIMIT
    while not condition():
        if time.monotonic() > deadline:
            raise Failed("timeout", f"waited {LIMIT:.0f} s for {what}")
        time.sleep(pause)


class Node:
    """One server process."""

    def __init__(self, port, log, command):
        self.port = port
        self.log = log
        self.command = command
        self.process = None

    def start(self, wrapper=()):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                [*wrapper, *self.command], stdin=subprocess.DEVNULL,
                stdout=log, stderr=log)

    def stop(self, kill=False):
        if self.process is not None:
            (self.process.kill if kill else self.process.terminate)()
            self.process.wait()

    def check_alive(self):
        if self.process.poll() is not None:
            with open(self.log, errors="replace") as log:
                last = "".join(log.readlines()[-1:]).strip()
            raise Failed("died", "the server ended with status "
                         f"{self.process.returncode}: {last}")

    def serves(self):
        self.check_alive()
        try:
            resp(self.port, "GET", "hot")
        except (OSError, Failed):
            return False
        return True


class Service:
    """A new, empty store in one mode, for the duration of a `with` block."""

    def __init__(self, mode, wrapper=(), options=()):
        self.mode = mode
        self.is_kv = mode in KV_MODES
        self.wrapper = wrapper
        self.options = options
        self.nodes = []

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self.dir = stack.enter_context(tempfile.TemporaryDirectory(
                prefix="bench.",
                dir=os.path.abspath(os.environ.get("BENCH_DIR", "build"))))
            if self.mode == "ceph":
                self.ceph_conf = self.start_ceph(stack)
            self.ports = free_ports(
                3 if self.mode in ("raft", "masterless") else 1)
            self.nodes = [Node(port, f"{self.dir}/n{i}.log", self.command(i))
                          for i, port in enumerate(self.ports)]
            stack.callback(self.stop, kill=True)
            self.start()
            self.cleanup = stack.pop_all()
        return self

    def __exit__(self, *_):
        self.cleanup.close()

    @staticmethod
    def start_ceph(stack):
        """A temporary cluster, which ends when its standard input does."""
        ceph = stack.enter_context(subprocess.Popen(
            [os.path.dirname(__file__) + "/../../ceph", "run", "sh", "-c",
             'echo "$CEPH_CONF"; exec cat'],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        conf = ceph.stdout.readline().strip()
        if not os.path.isfile(conf):
            raise Failed("died", "t/ceph did not start a cluster")
        return conf

    def command(self, i):
        home, port = f"{self.dir}/n{i}", str(self.ports[i])
        if self.is_kv:
            return [f"{BUILD}/kv-serve", "--port", port,
                    *self.kv_options(i, home), *self.options, *OPTIONS]
        os.mkdir(home)
        options = ["--bind", "127.0.0.1", "--port", port, "--dir", home]
        if self.mode == "valkey":
            options += ["--save", "", "--appendonly", "yes"]
        return [PROGRAMS[self.mode], *options, *self.options]

    def kv_options(self, i, home):
        if self.mode == "solo":
            return ["-d", home]
        if self.mode == "ceph":
            return ["--rados", "kv/growth", "--ceph-conf", self.ceph_conf]
        secret = f"{self.dir}/secret"
        if i == 0:
            with open(os.open(secret, os.O_WRONLY | os.O_CREAT, 0o600),
                      "w") as file:
                file.write(secrets.token_hex(16))
        return ["-d", home, "--mode", self.mode, "--node", f"n{i}",
                "--secret-file", secret, "--members",
                ",".join(f"n{j}=127.0.0.1:{port}"
                         for j, port in enumerate(self.ports))]

    def start(self, nodes=None):
        for node in nodes or self.nodes:
            node.start(self.wrapper)
        for node in nodes or self.nodes:
            wait_until("the server", node.serves)
        self.find_leader()

    def stop(self, kill=False):
        for node in self.nodes:
            node.stop(kill)

    def info(self, port=None):
        with Connection(port or self.port) as c:
            return c.json({"op": "info"})["info"]

    def find_leader(self):
        """Sets `port`, which all clients use: the leader's, if any."""
        def found():
            leaders = [port for port in self.ports
                       if self.info(port)["role"] == "leader"]
            self.port = leaders[0] if leaders else self.port
            return leaders

        self.port = self.ports[0]
        if self.mode == "raft":
            wait_until("a leader", found)

    def term(self):
        """The Raft term, or None in a mode without elections."""
        if self.mode != "raft":
            return None
        return max(int(self.info(port)["term"]) for port in self.ports)

    def client(self, program, *arguments):
        """The command line of a kv client."""
        return [f"{BUILD}/{program}", "-a", f"127.0.0.1:{self.port}",
                *arguments]

    def pipe(self, source):
        run(["redis-cli", "-h", "127.0.0.1", "-p", str(self.port), "--pipe"],
            source)

    def load(self, prefix, count, **options):
        if self.is_kv:
            per_tag = ["--per-tag"] if self.mode == "ceph" else []
            run(self.client("kv-set", "--bulk", "--chunk", CHUNK, *per_tag),
                records("tsv", prefix, count, **options))
        else:
            self.pipe(records("resp", prefix, count, **options))

    def count(self, prefix):
        return int(run(self.client("kv-get", "--count", "--prefix", prefix)))
