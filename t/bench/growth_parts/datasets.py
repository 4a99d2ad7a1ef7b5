"""The data of the disk benchmark. Each set yields pairs of key and value."""
import json
import random
import uuid

FIRST = "Ada Ben Chloe Dev Elif Femi Greta Hiro Ines Jon Kemal Lena".split()
LAST = "Adler Brown Costa Dubois Eze Fischer Gupta Hansen Ito Jones".split()
CITIES = "York Leeds Lyon Porto Graz Turin Ghent Malmo Brno Cork".split()
AGENTS = [f"Mozilla/5.0 ({system}) {engine}/{version}.0"
          for system in ("Windows NT 10.0; Win64; x64", "X11; Linux x86_64",
                         "Macintosh; Intel Mac OS X 14_5", "Android 15")
          for engine in ("Chrome", "Firefox") for version in range(125, 140)]
JOBS = ["SendMail", "ResizeImage", "ChargeCard", "SyncContact", "BuildReport"]
NOW = 1790000000


def text(value):
    return json.dumps(value, separators=(",", ":")).encode()


def email(rng):
    return (f"{rng.choice(FIRST)}.{rng.choice(LAST)}{rng.randrange(1000)}"
            "@example.org").lower()


def sessions(n, seed=1):
    rng = random.Random(seed)
    for i in range(n):
        yield b"session:" + rng.randbytes(16).hex().encode(), text({
            "user_id": rng.randrange(10**7), "email": email(rng),
            "roles": rng.choice([["user"], ["user", "editor"]]),
            "ip": ".".join(str(b) for b in rng.randbytes(4)),
            "user_agent": rng.choice(AGENTS),
            "locale": rng.choice(["en-GB", "de-DE", "fr-FR"]),
            "created_at": NOW + i // 10, "cart_items": rng.randrange(6),
            "csrf": rng.randbytes(8).hex()})


def jobs(n, seed=2):
    rng = random.Random(seed)
    for i in range(n):
        at = NOW + i / 100
        yield b"job:%09d" % i, text({
            "class": rng.choice(JOBS) + "Job", "retry": True,
            "queue": rng.choice(["default", "mailers", "low"]),
            "jid": rng.randbytes(12).hex(), "created_at": at,
            "enqueued_at": at, "locale": "en", "timezone": "UTC",
            "args": [rng.randrange(10**6), email(rng), rng.choice(CITIES),
                     {"notify": rng.random() < 0.5, "attempt": 0}]})


def wordnet(n):
    for part in "noun", "verb", "adj", "adv":
        with open(f"/usr/share/wordnet/data.{part}", "rb") as file:
            for line in file:
                if not line.startswith(b" ") and (n := n - 1) >= 0:
                    yield part.encode() + b":" + line[:8], line[9:].strip()


def random_bytes(n, seed=3):
    rng = random.Random(seed)
    for _ in range(n):
        yield str(uuid.UUID(bytes=rng.randbytes(16))).encode(), \
            rng.randbytes(250)


SETS = {"sessions": sessions, "jobs": jobs, "wordnet": wordnet,
        "random": random_bytes}
