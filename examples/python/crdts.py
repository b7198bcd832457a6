"""The counter and the set of hello-clients. See "Canonical bytes" and "Operations" in docs/reference/wire.md.

A type is a class with the `name` and `version` under which the members have registered it. Its `operations` give the
number of each alternative, and an encoder for each argument. An instance is a decoded state: it has a `value`, a
`deadline_ms`, and the `content` that is hashed, which is None if the object is empty.
"""

import io

ENCODING_VERSION = b"\1"
NEVER = 2**64 - 1


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def signed(number):
    return varint(2 * number if number >= 0 else -2 * number - 1)


def string(data):
    return varint(len(data)) + data


def counted(items):
    """Returns `X*` for a list of encoded items."""
    return varint(len(items)) + b"".join(items)


class Reader(io.BytesIO):
    def varint(self):
        byte = self.read(1)[0]
        return byte if byte < 128 else byte - 128 + (self.varint() << 7)

    def pair(self):
        return self.varint(), self.varint()

    def string(self):
        return self.read(self.varint())

    def each(self):
        """Reads the count of an `X*`, and returns a range to loop over."""
        return range(self.varint())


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


class Causal:
    """A reader for a causal state. The constructor reads the context; the caller then reads the store."""

    def __init__(self, reader):
        self.reader = reader
        self.replicas = []
        for _ in reader.each():
            self.replicas.append(reader.pair())
            for _ in reader.each():
                reader.pair()  # Only a join needs the intervals.
        self.live = {}  # by replica: the counters of its dots in the store
        self.pieces = []  # for each dot: the bytes of the store before its rank, and its replica
        self.piece_start = reader.tell()

    def dot(self):
        piece = self._piece()
        replica = self.replicas[self.reader.varint()]
        self.pieces.append((piece, replica))
        self.piece_start = self.reader.tell()
        counter = self.reader.varint()
        self.live.setdefault(replica, []).append(counter)
        return replica, counter

    def or_set(self):
        dots = {self.reader.string(): [self.dot() for _ in self.reader.each()] for _ in self.reader.each()}
        return set(dots)

    def content(self):
        """Returns the state that was read, with only the store's dots in its context, and with ranks to match."""
        replicas = sorted(self.live)
        context = [varint(node) + varint(incarnation) + intervals(self.live[node, incarnation])
                   for node, incarnation in replicas]
        store = [piece + varint(replicas.index(replica)) for piece, replica in self.pieces]
        return counted(context) + b"".join(store) + self._piece()

    def _piece(self):
        return self.reader.getvalue()[self.piece_start:self.reader.tell()]


class Counter:
    """crdt::pn_counter"""

    name, version = b"counter", 1
    operations = {"increment": (0, signed), "decrement": (1, signed)}
    deadline_ms = NEVER

    def __init__(self, reader):
        shares = [(reader.pair(), reader.varint(), reader.varint()) for _ in reader.each()]
        self.value = sum(plus - minus for _replica, plus, minus in shares)
        self.content = reader.getvalue() if shares else None


class Names:
    """crdt::or_set<std::string>"""

    name, version = b"names", 1
    operations = {"add": (0, string), "remove": (1, string), "clear": (2,)}
    deadline_ms = NEVER

    def __init__(self, reader):
        causal = Causal(reader)
        self.value = causal.or_set()
        self.content = causal.content() if self.value else None
