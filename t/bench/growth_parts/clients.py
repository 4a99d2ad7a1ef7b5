"""How the growth benchmark talks to a server, always on 127.0.0.1."""
import collections
import json
import os
import socket
import subprocess

BUILD = os.path.abspath(os.environ.get("BUILD", "build"))
LOAD = f"{BUILD}/t/growth_load"
LIMIT = float(os.environ.get("LIMIT") or 600)
VALUE_BYTES = int(os.environ.get("VALUE_BYTES") or 250)
KEY_BYTES = len("session:eu:") + 36


class Failed(Exception):
    """A command failed. `refused`: the server said so, and did nothing."""

    def __init__(self, status, message, refused=False):
        super().__init__(f"{status}: {message}")
        self.status = str(status)
        self.message = message
        self.refused = refused


def expect(what, got, wanted):
    if got != wanted:
        raise Failed("wrong", f"{what}: {got}, expected {wanted}")


class Connection:
    """A connection that speaks either RESP or kv's JSON."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), LIMIT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.file.close()
        self.socket.close()

    def line(self):
        line = self.file.readline()
        if not line:
            raise Failed("closed", "the server closed the connection")
        return line

    def reply(self):
        line = self.line()
        kind, text = line[:1], line[1:-2].decode()
        if kind == b"-":
            word = text.split()[0]
            raise Failed(word, text, word not in ("CLUSTERDOWN", "UNKNOWN"))
        if kind == b"+":
            return text
        if kind == b"*":
            return [self.reply() for _ in range(int(text))]
        if kind == b"$":
            size = int(text)
            return None if size < 0 else self.file.read(size + 2)[:-2].decode()
        return int(text)

    def pipeline(self, commands):
        self.socket.sendall("".join(
            f"*{len(words)}\r\n"
            + "".join(f"${len(str(word))}\r\n{word}\r\n" for word in words)
            for words in commands).encode())
        return [self.reply() for _ in commands]

    def resp(self, *words):
        return self.pipeline([words])[0]

    def json(self, *requests):
        """Pipelines the requests, and returns the last reply."""
        self.socket.sendall(
            "".join(json.dumps(r) + "\n" for r in requests).encode())
        for _ in requests:
            reply = json.loads(self.line())
            if not reply["ok"]:
                raise Failed("error", json.dumps(reply))
        return reply


def resp(port, *words):
    with Connection(port) as c:
        return c.resp(*words)


def run(command, source=None, output=subprocess.PIPE):
    """Runs a program, fed by the command `source`; returns its output."""
    feeder = source and subprocess.Popen(source, stdout=subprocess.PIPE)
    try:
        done = subprocess.run(
            command, stdin=feeder.stdout if feeder else subprocess.DEVNULL,
            stdout=output, stderr=subprocess.PIPE, text=True, timeout=LIMIT)
    except subprocess.TimeoutExpired:
        raise Failed("timeout", f"not finished after {LIMIT:.0f} s") from None
    finally:
        if feeder:
            feeder.stdout.close()
            feeder.wait()
    if done.returncode != 0:
        raise Failed(done.returncode, " ".join(done.stderr.split()),
                     done.returncode in (2, 65))
    return done.stdout


def records(form, prefix, count, first=0, value_bytes=VALUE_BYTES, expiry=()):
    """The command that writes session records; see growth_load.c."""
    numbers = first, count, value_bytes, *expiry
    return [LOAD, form, prefix, *map(str, numbers)]


Figures = collections.namedtuple(
    "Figures", "replies errors nils seconds p99_ms max_ms")


class Load:
    """Clients that run during a `with` block; see growth_load.c. Afterwards
    `figures` has their results, or is None if they lost the server."""

    def __init__(self, kind, port, connections=1, pause_us=0, keys=0):
        self.command = [LOAD, kind,
                        *map(str, (port, connections, pause_us, keys))]
        self.figures = None

    def __enter__(self):
        self.process = subprocess.Popen(
            self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.process.stdout.readline()
        return self

    def __exit__(self, *_):
        try:
            words = self.process.communicate(timeout=LIMIT)[0].split()
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            return
        if words:
            self.figures = Figures(*map(float, words))
