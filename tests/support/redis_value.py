"""The keys of phoenix-peer, as a type for the package in examples/python. It follows "redis_value" in
tools/resp/README.md."""

import re
from itertools import groupby

from phoenix.causal import UNSLICED_KEYS_MAX, Causal, Content, slices
from phoenix.counters import read_counter
from phoenix.crdts import NEVER, Crdt, State
from phoenix.values import Reader, plain_type, varint

STRING, MEMBERS, FIELDS, COUNTER, FIELD_COUNTERS, DEADLINES = range(6)  # the slots, with which the paths of entries begin
TEXT, AMOUNT = plain_type(bytes), plain_type(int)


def read_time(reader):
    return reader.varint() or NEVER


def read_string(reader):
    """Returns the timestamp, the text and the deadline."""
    wall_us, flagged = reader.pair()
    return (wall_us, flagged >> 1), reader.string(), read_time(reader) if flagged & 1 else NEVER


def read_deadline(reader):
    """Returns the time, and the covered counters by replica. A spare has None instead."""
    time, is_spare = read_time(reader), reader.varint()
    return time, None if is_spare else {reader.pair(): reader.varint() for _ in reader.each()}


def scalar(register, count):
    """Returns the text of a string or a field, or None if there is none. `register` has (timestamp, text) by dot."""
    if not register and count is None:
        return None
    text = max((write[0], dot, write[1]) for dot, write in register.items())[2] if register else b"0"
    if re.fullmatch(rb"0|-?[1-9][0-9]{0,18}", text) and -2**63 <= int(text) < 2**63:
        return b"%d" % (int(text) + (count or 0))
    return text


def deadline_of(strings, deadlines):
    renewals = [(time, covered) for time, covered in deadlines if covered is not None]
    uncovered = [time for (replica, counter), (_, _, time) in strings.items()
                 if all(counter > covered.get(replica, 0) for _, covered in renewals)]
    return max([time for time, _ in renewals] + uncovered or [time for time, _ in deadlines], default=NEVER)


def read_value(reader):
    """Returns the value, the deadline, the entries, and the number of keys in all collections."""
    causal = Causal(reader)
    filled = reader.varint()

    def read(slot, read_store, otherwise):
        return read_store((slot,)) if filled >> slot & 1 else otherwise

    def map_of(read_store):
        return lambda path: causal.dot_map(path, Reader.string, read_store)

    strings = read(STRING, lambda path: causal.dot_fun(path, read_string), {})
    members = set(read(MEMBERS, map_of(causal.dot_fun), ()))
    registers = read(FIELDS, map_of(lambda path: causal.dot_fun(path, lambda reader: (reader.pair(), reader.string()))), {})
    count = read(COUNTER, lambda path: read_counter(causal, path), None)
    counts = read(FIELD_COUNTERS, map_of(lambda path: read_counter(causal, path)), {})
    deadlines = read(DEADLINES, lambda path: causal.dot_fun(path, read_deadline), {}).values()
    fields = {field: text for field in registers | counts if (text := scalar(registers.get(field), counts.get(field))) is not None}
    return (fields or members or scalar(strings, count), deadline_of(strings, deadlines), causal.entries,
            len(members) + len(registers) + len(counts))


def content_of(entries):
    content = Content(entries)
    data = content.context + varint(sum({1 << entry.path[0] for entry in entries}))
    for slot, group in groupby(sorted(entries), lambda entry: entry.path[0]):
        inner = [entry._replace(path=entry.path[1:]) for entry in group]
        data += content.dot_map(inner, content.dot_fun) if slot in (MEMBERS, FIELDS, FIELD_COUNTERS) else content.dot_fun(inner)
    # The content of a state or a slice that shows nothing is empty.
    return data if read_value(Reader(data))[0] is not None else b""


class RedisValue(Crdt):
    """The value is bytes for a string, a set for a set, and a dictionary for a hash."""

    name, version = "redis_value", 2
    operations = {"set": [b"\0", TEXT], "incrby": [b"\1", AMOUNT], "sadd": [b"\2", TEXT], "srem": [b"\3", TEXT],
                  "hset": [b"\4", TEXT, TEXT], "hincrby": [b"\5", TEXT, AMOUNT], "hdel": [b"\6", TEXT]}

    def decode(self, reader):
        value, deadline_ms, entries, keys = read_value(reader)
        content = slices(entries, content_of) if keys > UNSLICED_KEYS_MAX else [content_of(entries)]
        return State(value, NEVER if deadline_ms == NEVER else deadline_ms * 1000, content if value is not None else [])


REDIS_VALUE = RedisValue()
