"""Loads seeded sheets with kv-set, and compares the answers of
kv-search with SQLite's. All queries are sound, so a warning is a failure.

usage: search_tables.py FIRST_SEED LAST_SEED [CLIENT_OPTION...]
"""
import csv
import io
import math
import random
import sqlite3
import subprocess
import sys
from decimal import Decimal

COLUMNS = ["id", "city", "code", "qty", "total"]
GROUPS = {"city": "city", "year(day)": "substr(day, 1, 4)",
          "month(day)": "substr(day, 1, 7)", "day(day)": "substr(day, 1, 10)"}
SUMMARIES = [*((f, name) for f in ("sum", "avg", "min", "max")
               for name in ("qty", "total")),
             *((f, name) for f in ("min", "max") for name in ("city", "day"))]
CITIES = ["York", "New York", "Zürich", "Paris, TX", 'The "Hub"', "a;b"]
CODES = ["12E3", "0071", "A-17", "4711"]
# The delimiter, and what becomes of the separators in 1,200.00.
LOCALES = [(",", {",": ""}), (",", {}), (";", {",": ".", ".": ","})]


def run(program, *args, text=None):
    done = subprocess.run([program, *sys.argv[3:], *args], input=text,
                          capture_output=True, encoding="utf-8")
    assert done.returncode in (0, 1), done
    return done


def load(rng, prefix, delimiter, separators):
    """SQLite gets the totals in cents, so that its sums are exact too."""
    db = sqlite3.connect(":memory:")
    db.execute(f"CREATE TABLE t ({','.join(COLUMNS)}, day)")
    sheet = io.StringIO()
    writer = csv.writer(sheet, delimiter=delimiter)
    writer.writerow([*COLUMNS, "day"])
    for i in range(rng.randint(50, 300)):
        row = [f"{prefix}{i}", rng.choice(CITIES), rng.choice(CODES),
               rng.choice([None, *range(13)])]
        cents, cell = None, ""
        if rng.random() < 0.9:
            cents = rng.randint(-500, 10 ** rng.randint(2, 9))
            cell = f"{Decimal(cents) / 100:,.2f}"
        day = (f"{rng.randint(2024, 2026)}-{rng.randint(1, 12):02}-"
               f"{rng.choice([1, 9, 28]):02}")
        db.execute("INSERT INTO t VALUES (?,?,?,?,?,?)", [*row, cents, day])
        writer.writerow([*row, cell.translate(str.maketrans(separators)), day])
    done = run("kv-set", "--bulk", "--format", "csv", "--key", "id",
               text=sheet.getvalue())
    assert done.returncode == 0, done
    return db


def conditions(rng, db):
    args, groups = [], ["1"]
    for _ in range(rng.randint(0, 2)):
        tests = []
        for _ in range(rng.randint(1, 3)):
            name = rng.choice(COLUMNS[1:])
            op = rng.choice(["=", "!=", "<", "<=", ">", ">="])
            value, = rng.choice(db.execute(
                f"SELECT {name} FROM t WHERE {name} NOT NULL").fetchall())
            sql = f"'{value}'" if isinstance(value, str) else value
            operand = Decimal(value) / 100 if name == "total" else sql
            args += ["--or" if tests else "--where", f"{name}{op}{operand}"]
            tests.append(f"{name} {op} {sql}")
        groups.append(f"({' OR '.join(tests)})")
    return args, "FROM t WHERE " + " AND ".join(groups)


def parse(name, cell):
    scale = {"qty": 1, "count": 1, "total": 100, "sum": 100}.get(name)
    if scale is None:
        return cell
    return Decimal(cell) * scale if cell else None


def compare(db, sql, args, arrange=list):
    done = run("kv-search", "--csv", *args)
    header, *rows = csv.reader(io.StringIO(done.stdout))
    got = [tuple(map(parse, header, row)) for row in rows]
    cursor = db.execute(sql)
    expected = cursor.fetchall()
    assert header == [column[0] for column in cursor.description], done
    assert arrange(got) == arrange(expected), (args, sql, got, expected)
    assert done.returncode == (0 if rows else 1), done
    assert not done.stderr, done


def ask(rng, db, prefix):
    args, source = conditions(rng, db)
    args += ["--prefix", prefix]
    options, order = [], ""
    for name in rng.sample(COLUMNS[1:], rng.randint(1, 3)):
        sign, direction = rng.choice([("", "ASC"), ("-", "DESC")])
        path = "text(code)" if name == "code" else name
        options += ["--then" if options else "--sort", sign + path]
        order += f"{name} {direction} NULLS LAST, "
    columns = ",".join(rng.sample(COLUMNS, rng.randint(1, 5)))
    limit, offset = rng.choice([1, 10, 1000]), rng.choice([0, 7])
    compare(db, f"SELECT {columns} {source} ORDER BY {order} id "
            f"LIMIT {limit} OFFSET {offset}",
            [*args, *options, "--columns", columns, f"--limit={limit}",
             f"--offset={offset}"])
    total = "coalesce(sum(total), 0) AS sum"
    compare(db, f"SELECT {total} {source}", [*args, "--sum", "total"])
    by = rng.choice(COLUMNS[1:4])
    compare(db, f"SELECT {by}, count(*) AS count, {total} {source} "
            f"GROUP BY 1 ORDER BY {by} IS NULL, 2 DESC, 1",
            [*args, "--count-by", by, "--sum", "total"],
            sorted if by == "code" else list)


def summarize(rng, db, prefix):
    args, source = conditions(rng, db)
    if rng.random() < 0.5:
        pattern = rng.choice(["*York", "Z?rich", "[N-Z]*", "*[;,]*", "*r*k"])
        op, test = rng.choice([("~", "GLOB"), ("!~", "NOT GLOB")])
        args += ["--where", f"city{op}{pattern}"]
        source += f" AND city {test} '{pattern}'"
    groups = rng.sample(sorted(GROUPS), rng.randint(0, 3))
    summaries = rng.choices(SUMMARIES, k=rng.randint(1, 4))
    select = [GROUPS[group] for group in groups]
    order = ",".join(select)
    if groups:
        args += ["--count-by", ",".join(groups)]
        source += f" GROUP BY {order}"
        select.append("count(*)")
    for function, name in summaries:
        args += [f"--{function}", name]
        select.append(f"coalesce(sum({name}), 0)" if function == "sum"
                      else f"{function}({name})")
    done = run("kv-search", "--csv", "--prefix", prefix, *args)
    _, *rows = csv.reader(io.StringIO(done.stdout))
    expected = sorted(db.execute(f"SELECT {','.join(select)} {source}"),
                      key=lambda row: row[:len(groups)])
    rows.sort(key=lambda row: row[:len(groups)])
    assert len(rows) == len(expected) and not done.stderr, done
    names = [*groups, "count"] if groups else []
    for row, wanted in zip(rows, expected):
        for name, cell, value in zip(names + [s[1] for s in summaries], row,
                                     wanted, strict=True):
            got = parse(name, cell)
            assert (math.isclose(got, value, rel_tol=1e-13)
                    if isinstance(value, float)
                    else got == value or (got, value) == ("", None)), (
                args, row, wanted)


def main():
    for seed in range(int(sys.argv[1]), int(sys.argv[2]) + 1):
        print("seed", seed)
        rng = random.Random(seed)
        prefix = f"{{sheet{seed}}}:"
        db = load(rng, prefix, *LOCALES[seed % len(LOCALES)])
        for _ in range(10):
            ask(rng, db, prefix)
            summarize(rng, db, prefix)


main()
