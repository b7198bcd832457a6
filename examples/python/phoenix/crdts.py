"""The default types of replication/types.hpp. See docs/reference/wire-encodings.md for their states, and
docs/reference/wire-clients.md#operations for their operations.

    Counter()                     # counter
    Set(str)                      # set<std::string>
    Value("int32")                # value<int>; Value(int) has 64 bits
    Map(str, Backend)             # map<std::string, crdt::encoded<Backend>>, with the class that flatc has generated
    Map(int, Counter())           # map<std::int64_t, counter>
"""

import copy
import re
from collections import namedtuple
from types import MappingProxyType

from .causal import Causal, Content, is_sliced, slices
from .counters import read_counter
from .values import ENCODING_VERSION, Reader, plain_type, varint

NEVER = 2**64 - 1
NO_TIMESTAMP = bytes(2)  # The member puts in its own.

# A decoded object. `content` is a list of parts for MerkleTree.update(), and is empty if the object is.
State = namedtuple("State", "value deadline_us content")


class Crdt:
    """A type of objects. A subclass has these members:

    - `name` and `version`, under which the members have registered the type;
    - `empty`, the value of an absent object;
    - `operations`, with the parts of each operation: fixed bytes, or the type of an argument;
    - `decode(reader)`, which returns a State.
    """

    version = 1
    is_named = False
    empty = None

    def __eq__(self, other):
        return type(self) is type(other) and vars(self) == vars(other)

    def __hash__(self):
        return hash(self.name)

    def __repr__(self):
        return self.name

    def named(self, name, version=1):
        """Returns the type that C++ has registered with types.add<T>(name, version)."""
        renamed = copy.copy(self)
        renamed.name, renamed.version, renamed.is_named = name, version, True
        return renamed

    def operation(self, *words, from_text=False):
        """Encodes an operation, given as its name and its arguments."""
        words = list(words)
        encoded = ENCODING_VERSION + self._take_operation(words, from_text)
        if words:
            raise TypeError(f"expected no further arguments for {self}, found {words}")
        return encoded

    def _take_operation(self, words, from_text):
        name = words.pop(0) if words else None
        if name not in self.operations:
            raise ValueError(f"expected an operation of {self} ({', '.join(self.operations)}), found {name!r}")
        encoded = b""
        for part in self.operations[name]:
            if isinstance(part, bytes):
                encoded += part
            elif isinstance(part, Crdt):
                encoded += part._take_operation(words, from_text)
            elif words:
                encoded += part.encode(part.parse(words.pop(0)) if from_text else words.pop(0))
            else:
                raise TypeError(f"expected a further argument of the type {part.name} for {name}, found none")
        return encoded


def read_deadline(reader):
    """Any deadline outranks all spares, whose kind is 2."""
    entries = Causal(reader).dot_fun((), lambda entry: (entry.varint() != 2, (entry.varint() - 1) % 2**64))
    return max(entries.values(), default=(True, NEVER))[1]


class CausalCrdt(Crdt):
    """A subclass has `read_store(causal, path)`, which returns None for an absent value, and `write_store`."""

    def decode(self, reader):
        causal = Causal(reader)
        value = self.read_store(causal, ())
        deadline_us = read_deadline(reader)
        if value is None:
            return State(self.empty, deadline_us, [])
        deadline, entries = varint(deadline_us), causal.entries
        if is_sliced(entries):
            *pieces, last = slices(entries, lambda some: self._content(some) + deadline if some else b"")
            content = [*pieces, [deadline], last]
        else:
            content = [self._content(entries) + deadline]
        return State(value, deadline_us, content)

    def _content(self, entries):
        content = Content(entries)
        return content.context + self.write_store(content, sorted(entries))


class Counter(CausalCrdt):
    """The value is an int."""

    name, version, empty = "counter", 2, 0
    operations = {"increment": [b"\0", plain_type(int)], "decrement": [b"\1", plain_type(int)], "reset": [b"\2"]}

    def read_store(self, causal, path):
        return read_counter(causal, path)

    def write_store(self, content, entries):
        return content.dot_fun(entries)


class Set(CausalCrdt):
    """The value is a frozenset."""

    empty = frozenset()

    def __init__(self, element):
        self.element = plain_type(element)
        self.name = f"set<{self.element.name}>"
        self.operations = {"add": [b"\0", self.element], "remove": [b"\1", self.element], "clear": [b"\2"]}

    def read_store(self, causal, path):
        return frozenset(causal.dot_map(path, self.element.read, causal.dot_fun)) or None

    def write_store(self, content, entries):
        return content.dot_map(entries, content.dot_fun)


class Value(CausalCrdt):
    """The value is None if there is none."""

    def __init__(self, kind):
        self.plain = plain_type(kind, allows_tables=True)
        self.name = f"value<{self.plain.name}>"
        self.operations = {"set": [b"\0", self.plain, NO_TIMESTAMP], "clear": [b"\2"]}

    def read_store(self, causal, path):
        writes = causal.dot_fun(path, lambda reader: (reader.pair(), self.plain.read(reader)))
        return writes[max(writes, key=lambda dot: (writes[dot][0], dot))][1] if writes else None

    def write_store(self, content, entries):
        return content.dot_fun(entries)


class Map(CausalCrdt):
    """The value is a read-only dictionary. Its values are plain, or those of a Counter, a Set or a Map."""

    empty = MappingProxyType({})

    def __init__(self, key, mapped):
        self.key = plain_type(key)
        if isinstance(mapped, Counter | Set | Map):
            self.mapped, mapped_name = mapped, mapped.name
            change = {"update": [b"\0", self.key, mapped]}
        else:
            self.mapped = Value(mapped)
            mapped_name = self.mapped.plain.name
            change = {"put": [b"\0", self.key, *self.mapped.operations["set"]]}
        self.name = f"map<{self.key.name},{mapped_name}>"
        self.operations = change | {"remove": [b"\1", self.key], "clear": [b"\2"]}

    def read_store(self, causal, path):
        stores = causal.dot_map(path, self.key.read, lambda inner: self.mapped.read_store(causal, inner))
        return MappingProxyType({key: value for key, value in stores.items() if value is not None}) or None

    def write_store(self, content, entries):
        return content.dot_map(entries, lambda inner: self.mapped.write_store(content, inner))


def parse_type(name):
    """Returns the type with a name such as "map<string,counter>". Raises TypeError if this module has none."""

    def parse(text):
        if match := re.fullmatch(r"map<(\w+),(.+)>", text):
            return Map(match[1], parse(match[2]))
        if match := re.fullmatch(r"(set|value)<(.+)>", text):
            return {"set": Set, "value": Value}[match[1]](match[2])
        return Counter() if text == "counter" else text

    if not isinstance(crdt := parse(name), Crdt):
        raise TypeError(f"expected a type such as counter, set<string> or map<string,int64>, found {name!r}")
    return crdt
