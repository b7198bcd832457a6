"""The keys of phoenix-peer, as a type for the package in examples/python. It follows "redis_value" in
docs/reference/wire-encodings.md."""

import re
from itertools import groupby

from phoenix.causal import UNSLICED_KEYS_MAX, Causal, Content, next_count
from phoenix.counters import read_folding_share
from phoenix.crdts import NEVER, Crdt, State
from phoenix.values import Reader, counted, plain_type, string, varint

STRING, MEMBERS, FIELDS = range(3)  # the slots, with which the paths of the entries begin
TEXT, AMOUNT = plain_type(bytes), plain_type(int)


class Shares:
    """A folding counter with a third lane, which numbers the writes of the deadline."""

    def __init__(self, reader=None):
        shares = [read_folding_share(reader, lanes=3) for _ in reader.each()] if reader else []
        self.sum = sum(share[0] for share in shares)
        self.contents = [content for _, content, _, _ in shares if content]  # The counter is present if there are any.
        self.deadline_writes = [(replica, total) for _, _, replica, (*_, total, floor) in shares if total > floor]


def read_register(causal, path):
    """Returns (timestamp, dot, text) for each concurrent write."""
    writes = causal.dot_fun(path, lambda reader: (reader.pair(), reader.string()))
    return [(timestamp, dot, text) for dot, (timestamp, text) in writes.items()]


def scalar(register, counter):
    """Returns the text of a string or a field, or None if there is none."""
    if not register and not counter.contents:
        return None
    text = max(register)[2] if register else b"0"
    if re.fullmatch(rb"0|-?[1-9][0-9]{0,18}", text) and -2**63 <= int(text) < 2**63:
        return b"%d" % max(-2**63, min(int(text) + counter.sum, 2**63 - 1))
    return text


def read_deadlines(reader):
    times, covered = {}, {}
    for _ in reader.each():
        replica, number = reader.pair(), reader.varint()
        times[replica, number] = reader.varint()
        covered[replica] = reader.varint()
    return times, covered


def deadline_of(entries, counter, times, covered):
    if any(path[0] == STRING and number > covered.get(replica, 0) for path, (replica, number), _ in entries):
        return NEVER
    return max((times.get(write, NEVER) for write in counter.deadline_writes), default=NEVER)


def slots_content(entries):
    content = Content(entries)
    data = content.context + varint(sum({1 << entry.path[0] for entry in entries}))
    for slot, group in groupby(sorted(entries), lambda entry: entry.path[0]):
        inner = [entry._replace(path=entry.path[1:]) for entry in group]
        data += content.dot_fun(inner) if slot == STRING else content.dot_map(inner, content.dot_fun)
    return data


def slices(entries, names, content_of):
    """The entries begin in the first slice that the names of the counters do not fill."""
    entries, pieces, count = sorted(entries, key=lambda entry: entry.dot), [], 16
    while True:
        taken = count if len(names) < count else 0
        pieces.append(content_of(entries[:taken], names[:count]))
        if len(entries) < taken:
            return pieces
        entries, names, count = entries[taken:], names[count:], next_count(count, len(pieces[-1]))


class RedisValue(Crdt):
    """The value is bytes for a string, a set for a set, and a dictionary for a hash."""

    name, version = "redis_value", 2
    operations = {"set": [b"\0", TEXT], "incrby": [b"\1", AMOUNT], "sadd": [b"\2", TEXT], "srem": [b"\3", TEXT],
                  "hset": [b"\4", TEXT, TEXT], "hincrby": [b"\5", TEXT, AMOUNT], "hdel": [b"\6", TEXT]}

    def decode(self, reader):
        parts = reader.varint()
        register, members, registers, entries = [], set(), {}, []
        if parts & 1:
            causal = Causal(reader)
            slots = reader.varint()
            if slots & 1 << STRING:
                register = read_register(causal, (STRING,))
            if slots & 1 << MEMBERS:
                members = set(causal.dot_map((MEMBERS,), Reader.string, causal.dot_fun))
            if slots & 1 << FIELDS:
                registers = causal.dot_map((FIELDS,), Reader.string, lambda path: read_register(causal, path))
            entries = causal.entries
        counter = Shares(reader) if parts & 2 else Shares()
        deadlines = read_deadlines(reader) if parts & 4 else ({}, {})
        deadline_ms = deadline_of(entries, counter, *deadlines)
        counters = {reader.string(): Shares(reader) for _ in reader.each()} if parts & 8 else {}
        counters = {field: shares for field, shares in counters.items() if shares.contents}
        fields = {field: scalar(registers.get(field), counters.get(field, Shares())) for field in registers | counters}

        def content_of(some, names):
            if not (some or names or counter.contents):
                return b""
            by_field = [string(name) + counted(counters[name].contents) for name in sorted(names)]
            return (slots_content(some) + counted(counter.contents) +
                    varint(deadline_of(some, counter, *deadlines)) + counted(by_field))

        if max(len(members) + len(registers), len(counters)) > UNSLICED_KEYS_MAX:
            content = slices(entries, sorted(counters, reverse=True), content_of)
        else:
            content = [content_of(entries, counters)]
        return State(fields or members or scalar(register, counter), NEVER if deadline_ms == NEVER else deadline_ms * 1000,
                     content if any(content) else [])


REDIS_VALUE = RedisValue()
