"""What Redis 8.0, as in Debian 13, answers differently from 7.0."""

import re

from peers import Error

# Errors that it words differently: the old text and the new.
REWORDED = [
    ('requires two arguments', 'requires one argument'),
    ("Unbalanced XREAD list of streams: for each stream key an ID or '$'",
     "Unbalanced 'xread' list of streams: for each stream key an ID, '+', "
     "or '$'"),
    ('Invalid debug level', 'Invalid log level'),
]

# It reports more about consumers, and checks the arguments of bit commands in
# another order.
CHANGED_AREAS = ('consumer_groups', 'consumer_groups_in_transactions',
                 'bitmaps', 'bitmap_transactions')

ODD_SCORE = re.compile(r'\(?(0x.*| .*|)')
FRACTION = re.compile(rb'-?\d+(\.\d+)?e[-+]?\d+|-?\d+\.\d+|-?\d{16,}')


def has_negative_offset(words):
    return any(word == 'limit' and str(offset).startswith('-')
               for word, offset in zip(words, words[1:]))


def is_as_then(words):
    """Whether it does with the command what 7.0 did."""
    words = [w.lower() if isinstance(w, str) else w for w in words]
    name = words[0] if isinstance(words[0], str) else ''
    scores = name.startswith(('z', 'bz')) or words[1:2] == ['floats']
    return not (
        # It takes COMMAND GETKEYS with a command alone,
        words[:2] == ['command', 'getkeys'] and len(words) == 3 or
        # looks at the cursor of SCAN first,
        name == 'scan' and not str(words[1:2]).strip("[']").isdigit() or
        # forgets to answer a failed AUTH in the middle of a pipeline,
        name == 'auth' or 'hello' in words and 'auth' in words or
        # cuts the index of LSET to 32 bits,
        name == 'lset' and len(str(words[2:3])) > 12 or
        # reads no score that is hexadecimal, empty or after a space,
        scores and any(ODD_SCORE.fullmatch(w) for w in words
                       if isinstance(w, str)) or
        # lets a script call a blocking command,
        '"blpop"' in str(words[1:3]) or
        # compares the ID of XSETID with those that were deleted,
        name == 'xsetid' or
        # counts a negative offset from the end,
        name.startswith('z') and has_negative_offset(words) or
        # and reads the last entry of a stream with +.
        name == 'xread' and '+' in words)


def as_then(reply):
    """It prints a score with as few digits as it can."""
    if isinstance(reply, Error):
        for old, new in REWORDED:
            reply = Error(reply.replace(new, old))
    elif isinstance(reply, bytes) and FRACTION.fullmatch(reply):
        return b'%.17g' % float(reply)
    elif type(reply) in (list, tuple):
        return type(reply)(map(as_then, reply))
    return reply


def normalizing(own):
    """An area's normalize(), after as_then()."""
    return lambda words, reply: own(words, as_then(reply))
