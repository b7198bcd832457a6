"""Causal states, and their content. See "Causal types" in docs/reference/wire-encodings.md, and "Repairs" in
docs/reference/wire-clients.md.

A store is read into a flat list of entries, one for each dot. Any part of that list can be written as a store again,
which is how the content and its slices are made.
"""

from collections import Counter, namedtuple
from itertools import groupby

from .values import counted, varint

UNSLICED_KEYS_MAX = 4096
OTHER_DOTS_MAX = 32768

# `path` has a (position, encoded key) for each dot map around the dot. The positions preserve the order of the keys,
# which is not that of their bytes. `dot` is (replica, counter), and `data` is the encoded value under the dot.
Entry = namedtuple("Entry", "path dot data")


class Causal:
    """A reader for a causal state. The constructor reads the context; the caller then reads the store."""

    def __init__(self, reader):
        self.reader = reader
        self.replicas, self.highest = [], []
        for _ in reader.each():
            self.replicas.append(reader.pair())
            self.highest.append(sum(sum(reader.pair()) + 2 for _ in reader.each()) - 1)
        self.entries = []

    def dot(self):
        rank, counter = self.reader.pair()
        self.reader.require(rank < len(self.replicas), "a replica of the context")
        return self.replicas[rank], counter or self.highest[rank]

    def dot_fun(self, path, read=lambda reader: None):
        """Returns the values by their dots. Without `read`, reads a dot set."""
        values = {}
        for _ in self.reader.each():
            dot = self.dot()
            values[dot], data = self.reader.with_bytes(read)
            self.entries.append(Entry(path, dot, data))
        return values

    def dot_map(self, path, read_key, read_store):
        """Returns the results of read_store(path) by their keys."""
        stores = {}
        for position in self.reader.each():
            key, data = self.reader.with_bytes(read_key)
            self.reader.require(key not in stores, "each key once")
            stores[key] = read_store((*path, (position, data)))
        return stores


def intervals(counters):
    """Encodes one replica's counters as in a context."""
    runs = []  # [gap, length - 1]
    previous = -1
    for counter in sorted(counters):
        if counter == previous + 1:
            runs[-1][1] += 1
        else:
            runs.append([counter - previous - 2, 0])
        previous = counter
    return counted([varint(gap) + varint(more) for gap, more in runs])


class Content:
    """A writer for a state with these entries, and with only their dots in its context."""

    def __init__(self, entries):
        live = {}
        for replica, counter in sorted(entry.dot for entry in entries):
            live.setdefault(replica, []).append(counter)
        self.ranks = {replica: varint(rank) for rank, replica in enumerate(live)}
        self.shortened = {(replica, counters[-1]) for replica, counters in live.items() if counters[-1] >= 128}
        self.context = counted([b"".join(map(varint, replica)) + intervals(live[replica]) for replica in live])

    def dot_fun(self, entries):
        return counted([self.ranks[dot[0]] + varint(0 if dot in self.shortened else dot[1]) + data
                        for _, dot, data in entries])

    def dot_map(self, entries, write_store):
        """The entries are sorted. write_store() gets those of each key, without that key in their paths."""
        return counted([key + write_store([Entry(path[1:], dot, data) for path, dot, data in group])
                        for (_, key), group in groupby(entries, lambda entry: entry.path[0])])


def is_sliced(entries):
    """True if the content of a store is hashed in slices."""
    if len(entries) <= UNSLICED_KEYS_MAX:
        return False
    prefixes = [[entry.path[:depth] for depth in range(len(entry.path))] for entry in entries]
    keys = {entry.path[:depth + 1] for entry in entries for depth in range(len(entry.path))}
    large = {path for path, size in Counter(key[:-1] for key in keys).items() if size > UNSLICED_KEYS_MAX}
    return bool(large) and sum(map(large.isdisjoint, prefixes)) <= OTHER_DOTS_MAX


def slices(entries, content_of):
    """Returns content_of(entries) for each slice."""
    entries, pieces, start, count = sorted(entries, key=lambda entry: entry.dot), [], 0, 16
    while start <= len(entries):
        pieces.append(content_of(entries[start:start + count]))
        start, count = start + count, next_count(count, len(pieces[-1]))
    return pieces


def next_count(count, size):
    """Returns the number of dots for the slice after one with `count` dots and `size` bytes."""
    return min(2 * count, 512) if size < 16 * 1024 else max(count // 2, 1) if size > 64 * 1024 else count
