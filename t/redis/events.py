"""Compares the keyspace events of commands with Redis's, apart from the
differences that kv-redis(7) lists."""

import time

# After these, kv also reports a string as `set`.
EDITS = (b'append', b'setrange', b'incrby', b'incrbyfloat', b'expire',
         b'persist', b'copy_to', b'rename_to', b'move_to', b'setbit', b'pfadd')
MARK = b'end of the events'


def is_comparable(words):
    """Not a flush or a BITFIELD that only grows a string, for which Redis has
    no events, or a SET of a key that has already expired."""
    words = [str(word).lower() for word in words]
    if words[0] in ('flushall', 'flushdb'):
        return False
    if words[0] == 'bitfield' and 'fail' in words:
        return False
    return words[0] != 'set' or not any(
        option in ('exat', 'pxat') and when.isdigit()
        and int(when) < time.time() * (1000 if option == 'pxat' else 1)
        for option, when in zip(words, words[1:]))


def without_extras(events):
    """Drops each event that could be one of kv's extra `set` and `del`."""
    kept, extras = [], []
    for db, event, key in events:
        if (db, event, key) in extras:
            continue
        extras = [(db, b'set', key)] if event in EDITS else []
        if event in (b'rename_to', b'move_to'):
            extras.append((kept[-1][0], b'del', kept[-1][2]))
        kept.append((db, event, key))
    return kept


class Listener:
    def __init__(self, server):
        self.writer, self.subscriber = server.connect(), server.connect()
        self.writer.call('config', 'set', 'notify-keyspace-events', 'EAn')
        self.subscriber.call('psubscribe', '__keyevent@*')

    def close(self):
        self.writer.call('config', 'set', 'notify-keyspace-events', 'default')
        self.writer.close()
        self.subscriber.close()

    def take(self):
        """The events since the last call, as (database, event, key)."""
        self.writer.call('eval', 'redis.call("set", KEYS[1], 1) '
                         'redis.call("del", KEYS[1])', 1, MARK)
        events = []
        while True:
            channel, key = self.subscriber.receive()[2:]
            db, event = channel[len('__keyevent@'):].split(b'__:')
            if key != MARK:
                events.append((int(db), event, key))
            elif event == b'del':
                return without_extras(events)


def expect_same(ours, theirs):
    at = next((i for i, pair in enumerate(zip(ours + [None], theirs + [None]))
               if pair[0] != pair[1]), None)
    if at is not None:
        raise AssertionError(
            'after %.600r\nthe events are %.300r\nnot %.300r'
            % (ours[:at][-4:], ours[at:at + 4], theirs[at:at + 4]))
