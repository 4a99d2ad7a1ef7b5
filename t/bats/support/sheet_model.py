"""Imports a random sheet with no options, and compares answers with Python's.

usage: sheet_model.py SEED...

With KV_ADDR, it asks that server. Otherwise it asks a directory that reads its
log, one that has an index, and one in which every cell is a string.
"""
import csv
import json
import operator
import os
import random
import subprocess
import sys
from collections import Counter
from datetime import datetime, timedelta, timezone
from decimal import Decimal

ROWS = 60
QUESTIONS = 25
OPERATORS = {'=': operator.eq, '!=': operator.ne, '<': operator.lt,
             '<=': operator.le, '>': operator.gt, '>=': operator.ge}
START = datetime(2025, 12, 25, tzinfo=timezone.utc)


def run(*argv, data=None):
    done = subprocess.run(argv, input=data, capture_output=True, text=True)
    assert done.returncode in (0, 1) and not done.stderr, (argv, done.stderr)
    return done.stdout.splitlines()


def make_rows(r):
    return [{'city': r.choice(['York', 'Bath', 'Évry', 'Hull, UK', 'None']),
             'total': r.choice([None, Decimal(r.randint(-9, 9) * 25) / 2,
                                Decimal(r.randrange(10 ** 6)) / 100]),
             'at': r.choice([None] + 4 * [
                 (START + timedelta(minutes=r.randrange(99999))).astimezone(
                     timezone(timedelta(hours=r.randint(-9, 9))))])}
            for _ in range(ROWS)]


def write_sheet(r, rows):
    """Returns the rows with plain strings for cells."""
    delimiter = r.choice(',;\t')
    marks = str.maketrans(',.', '.,' if delimiter == ';' else ',.')
    dates = r.choice(['%Y-%m-%dT%H:%M:%S%z', '%a, %d %b %Y %H:%M %z',
                      '%m/%d/%Y %I:%M %p %z', '%d.%m.%Y %H:%M %z'])
    strings = []
    with open('sheet.csv', 'w', newline='', encoding='utf-8') as file:
        out = csv.writer(file, delimiter=delimiter)
        out.writerow(rows[0])
        for row in rows:
            total, at = row['total'], row['at']
            blank = r.choice(['', 'N/A'])
            out.writerow([row['city'], blank if total is None else
                          f'{total:,.2f}'.translate(marks),
                          at.strftime(dates) if at else ''])
            strings.append({'city': row['city'],
                            'total': '' if total is None else f'{total:.2f}',
                            'at': at.isoformat() if at else ''})
    return strings


def make_condition(r, rows):
    name = r.choice(list(rows[0]))
    # An empty string meets !=, and the cell that an import left out does not.
    symbol = r.choice([s for s in OPERATORS if s != '!=' or name == 'city'])
    bound = r.choice(rows)[name]
    if bound is None:
        return '!' + name, lambda row: row[name] is None
    pattern = r.choice(['%Y', '%Y-%m', '%Y-%m-%d', '%Y-%m-%dT%H:%M'])

    def cut(value):
        if name == 'at' and 'T' in pattern:
            value = value.astimezone(timezone.utc)
        return value.strftime(pattern) if name == 'at' else value

    return f'{name}{symbol}{cut(bound)}', lambda row: (
        row[name] is not None
        and OPERATORS[symbol](cut(row[name]), cut(bound)))


def make_question(r, rows):
    """The arguments, a function that parses the output, and its result."""
    argv, groups = [], []
    for _ in range(r.randint(1, 3)):
        text, test = make_condition(r, rows)
        if groups and r.random() < 0.3:
            argv += ['--or', text]
            groups[-1].append(test)
        else:
            argv += ['-w', text]
            groups.append([test])
    found = [(f'r:{i:010}', row) for i, row in enumerate(rows, 1)
             if all(any(test(row) for test in group) for group in groups)]
    kind = r.randrange(3)
    if kind == 0:
        return (argv + ['--sum', 'total'], lambda out: Decimal(out[0]),
                sum(row['total'] or 0 for _, row in found))
    if kind == 1:
        return (argv + ['--count-by', 'city'],
                lambda out: {line.split('\t')[0]: int(line.split('\t')[1])
                             for line in out},
                Counter(row['city'] for _, row in found))
    keys = [(name, r.random() < 0.5) for name in r.sample(list(rows[0]), 2)]
    cities = [row['city'] for _, row in found]
    if 'city' in dict(keys) and set(cities) == {'None'}:
        return argv + ['-c'], list, [str(len(found))]
    for name, descending in reversed(keys):
        found = sorted((x for x in found if x[1][name] is not None),
                       key=lambda x: x[1][name], reverse=descending) + [
                           x for x in found if x[1][name] is None]
    limit = r.choice([3, ROWS])
    order = ','.join('-' * descending + name for name, descending in keys)
    return (argv + ['--sort=' + order, '-n', str(limit)], list,
            [key for key, _ in found[:limit]])


def make_stores(seed, strings):
    load = 'kv-set', '--bulk', '-p', 'r:'
    if 'KV_ADDR' in os.environ:
        run(*load, '--replace', 'r:', 'sheet.csv')
        return [[]]
    stores = [['-d', f'{name}{seed}'] for name in ('log', 'index', 'strings')]
    # A small prefix among many keys is read from the log.
    run('kv-set', '--bulk', *stores[0],
        data=''.join(f'z{i}\t{"x" * 400}\n' for i in range(30000)))
    run(*load, *stores[0], 'sheet.csv')
    run(*load, *stores[1], 'sheet.csv')
    run(*load, *stores[2], '--json', '--key', '@row', data=json.dumps(strings))
    return stores


def check(seed):
    r = random.Random(seed)
    rows = make_rows(r)
    stores = make_stores(seed, write_sheet(r, rows))
    for _ in range(QUESTIONS):
        argv, parse, expected = make_question(r, rows)
        for store in stores:
            prefix = ['-p', 'r:'] if store == stores[0] else []
            got = parse(run('kv-search', *store, *prefix, *argv))
            assert got == expected, (seed, store, argv, got, expected)


for word in sys.argv[1:]:
    check(int(word))
