"""The jobs of t/bench/compare, and their input.

A job is a bash command. It runs in the directory of the input files, with
$KV_DIR for the store and $OWN for files of its own. It must print the same in
every release, so versions and positions are cut from its output.
"""
import random
from dataclasses import dataclass
from pathlib import Path

IMPORT = "kv-set --bulk rows"


@dataclass(frozen=True)
class Job:
    name: str
    command: str
    times: int = 1  # $i counts the runs, from 1
    before: str = ""  # runs once, and is not measured


@dataclass(frozen=True)
class Series:
    """Jobs that run one after another on a new store."""
    name: str
    jobs: list[Job]
    start: str = IMPORT  # creates it, before any server runs
    min_cpu: float = 0  # it is repeated until it has used so many seconds


EXPIRE_ONE = "kv-set --ttl 0.01 session:1 ada; sleep 0.02"
EXPIRE_MANY = "kv-set --bulk --ttl 0.01 --prefix cache: tenth; sleep 0.02"
WORDS = 'kv-search -t 60 -c "w$i"'
FILTER = "kv-search -t 60 -c -w \"city=town$i\" -w 'total>900'"
WATCH = 'kv-watch --once --state "$OWN/seen" order: | cut -f 2-'
BACKUP = 'kv-backup "$OWN/archive"'


def small_jobs(when: str) -> list[Job]:
    return [
        Job(f"get one key{when}", 'kv-get "order:000090$((i % 10))"', 20),
        Job(f"set one key{when}", 'kv-set "note:$i" text', 20),
        Job(f"count all keys{when}", "kv-get -c", 3),
    ]


def searches(when: str) -> list[Job]:
    return [Job(f"word searches{when}", WORDS, 5),
            Job(f"filters{when}", FILTER, 5)]


SERIES = [
    Series("import", start="kv-set first 1", jobs=[
        Job("import", IMPORT),
        Job("import the same again", IMPORT),
    ]),
    Series("chunks", start="kv-set first 1", jobs=[
        Job("import with --chunk 50000", f"{IMPORT} --chunk 50000"),
        Job("--chunk 100 after an import",
            "kv-set --bulk --chunk 100 --prefix new: some"),
    ]),
    Series("listed", start="kv-set --bulk counters", jobs=[
        Job("get listed keys", "kv-get - <listed", 2),
        Job("get keys from a pipe", "cat listed | kv-get -"),
        Job("delete listed keys", "kv-del -c --keys-from listed"),
    ]),
    Series("read", [
        *small_jobs(""),
        Job("get the last ten keys", "kv-get -p order: -r -n 10", 20),
        Job("list all keys", "kv-get -p order: -k"),
        Job("dump", "kv-get --dump | grep -c order:"),
        Job("kv-ls", "kv-ls --exact"),
        Job("kv-stat", "kv-stat --json | grep -o '\"keys\":[0-9]*'", 3),
    ]),
    Series("write", [
        Job("add to a counter", "kv-set --add 1 visits", 20),
        Job("small bulk writes", 'kv-set --bulk --prefix "small$i:" ten', 20),
        Job("repeated bulk writes", 'kv-set --bulk -p "day$i:" batch', 20),
        Job("repeated bulk overwrites", "kv-set --bulk -p day1: batch", 20),
        Job("replace a prefix",
            "kv-set --bulk --replace day2: -p day2: batch", 3),
    ]),
    Series("delete", [
        Job("delete one key", 'kv-del "old:order:00000$((i + 9))"', 20,
            before="kv-set --bulk --prefix old: batch"),
        Job("delete a prefix", "kv-del -c -f -p old:"),
        *small_jobs(", prefix deleted"),
        Job("delete with --chunk 5000", "kv-del -c -f -p order: --chunk 5000"),
    ]),
    # Either of the two may build the index for the other.
    Series("search", [Job("first filter", FILTER)]),
    Series("search", [Job("first word search", WORDS)]),
    Series("search", [
        Job("first filter and word search", f"{FILTER}; {WORDS}"),
        Job("filters that build the index", FILTER, 20),
        *searches(""),
        Job("word searches, a key expires", f"{EXPIRE_ONE}; {WORDS}", 5),
        Job("filters, a key expires", f"{EXPIRE_ONE}; {FILTER}", 5),
        Job("--count-by with --sum",
            "kv-search -t 60 --count-by city --sum total"),
        Job("expire a tenth of the keys", EXPIRE_MANY),
        *small_jobs(", keys expired"),
        Job("first searches, keys expired", f"{FILTER}; {WORDS}"),
        *searches(", keys expired"),
        Job("delete a prefix, with an index", "kv-del -c -f -p old:",
            before=f"kv-set --bulk --prefix old: tenth; {WORDS}"),
        *searches(", prefix deleted"),
    ]),
    # In a small store, chance decides how many of them write an index.
    Series("parallel", min_cpu=1, jobs=[
        Job("eight parallel first searches",
            "seq -f w%g 8 | xargs -P 8 -n 1 kv-search -t 120 -c | sort"),
    ]),
    Series("coordinate", [
        Job("take a lock", "kv-lock deploy echo locked", 10),
        Job("add jobs", 'kv-queue add task: "$i" | wc -l', 20),
        Job("drain a queue", "kv-queue work -n task: cat | wc -c",
            before="seq 100 | kv-queue add --lines task:"),
        Job("first watch", WATCH),
        Job("resumed watches",
            f'kv-set "order:new$i." v; {WATCH} | grep -F "new$i."', 10),
        Job("first backup", BACKUP),
        Job("later backups", f'kv-set --bulk -p "late$i:" ten; {BACKUP}', 5),
        Job("restore", """export KV_DIR=$OWN/copy
            kv-backup --dump "$OWN/archive" | kv-set --bulk; kv-get -c"""),
    ]),
]


def row(n: int) -> str:
    return (f'order:{n:07}\t{{"id":{n},"city":"town{n % 53}",'
            f'"total":{n * 7919 % 1000},"note":"parcel w{n % 5000} '
            f'for depot d{n % 97}"}}\n')


def write_input(directory: Path, keys: int) -> None:
    sizes = {"rows": keys, "tenth": keys // 10, "some": min(keys, 15000),
             "batch": min(keys, 2000), "ten": 10}
    for name, count in sizes.items():
        with open(directory / name, "w") as file:
            file.writelines(map(row, range(count)))
    (directory / "counters").write_text("".join(
        f"{n}\t{n % 1000}\n" for n in range(keys)))
    (directory / "listed").write_text("".join(
        f"{n}\n" for n in random.Random(1).sample(range(keys), keys // 5)))
