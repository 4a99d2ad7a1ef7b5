"""Where Redis 7.0 (Debian 12), 7.2 and 8.0 (Debian 13) differ from kv."""

import re

from peers import Error

REFERENCE = (7, 2)
KNOWN = (7, 0), REFERENCE, (8, 0)

# Errors that the others word differently: the reference's text and theirs.
REWORDED = [
    ('repl() requires one argument', 'repl() requires two arguments'),
    ("Unbalanced 'xread'", 'Unbalanced XREAD'),
    ("an ID or '$'", "an ID, '+', or '$'"),
    ('Invalid debug level', 'Invalid log level'),
]

# 8.0 reports more about consumers, and checks the arguments of bit commands in
# another order.
CHANGED_AREAS = ('consumer_groups', 'consumer_groups_in_transactions',
                 'bitmaps', 'bitmap_transactions')

ODD_SCORE = re.compile(r'\(?(0x.*| .*|)')
WAITS = re.compile(r'"(b[lr]pop|blmove|bzpop|wait)')
FRACTION = re.compile(rb'-?\d+(\.\d+)?e[-+]?\d+|-?\d+\.\d+|-?\d{16,}')


def has_negative_offset(words):
    return any(word == 'limit' and str(offset).startswith('-')
               for word, offset in zip(words, words[1:]))


def is_comparable(version, words):
    words = [w.lower() if isinstance(w, str) else w for w in words]
    name = words[0] if isinstance(words[0], str) else ''
    scores = name.startswith(('z', 'bz')) or words[1:2] == ['floats']
    if version < REFERENCE:
        return not (
            # 7.0 refuses COMMAND GETKEYS with a command alone,
            words[:2] == ['command', 'getkeys'] and len(words) == 3 or
            # lets no script call a blocking command,
            WAITS.search(str(words[1:3])) or
            # lacks WAITAOF, and lets XSETID go below a deleted ID.
            name in ('waitaof', 'xsetid'))
    # Bugs since 7.2: a failed AUTH in the middle of a pipeline gets no reply,
    # and the index of LSET is cut to 32 bits.
    if (name == 'auth' or name == 'hello' and 'auth' in words or
            name == 'lset' and len(str(words[2:3])) > 12):
        return False
    return version == REFERENCE or not (
        # 8.0 looks at the cursor of SCAN first,
        name == 'scan' and not str(words[1:2]).strip("[']").isdigit() or
        # reads no score that is hexadecimal, empty or after a space,
        scores and any(ODD_SCORE.fullmatch(w) for w in words
                       if isinstance(w, str)) or
        # lets a script call WAITAOF,
        '"waitaof"' in str(words[1:3]) or
        # counts a negative offset from the end,
        name.startswith('z') and has_negative_offset(words) or
        # and reads the last entry of a stream with +.
        name == 'xread' and '+' in words)


def canonical(reply):
    """Hides the wording of errors, and that 7.0 prints 17 digits."""
    if isinstance(reply, Error):
        for old, new in REWORDED:
            reply = Error(reply.replace(new, old))
    elif isinstance(reply, bytes) and FRACTION.fullmatch(reply):
        return b'%.17g' % float(reply)
    elif type(reply) in (list, tuple):
        return type(reply)(map(canonical, reply))
    return reply


def normalizing(own):
    """An area's normalize(), after canonical()."""
    return lambda words, reply: own(words, canonical(reply))
