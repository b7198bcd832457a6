"""Numbers, strings and FlatBuffers tables in canonical bytes. See "Values" in docs/reference/wire-encodings.md.

A plain type has the `name` that C++ gives it. It can `read` a value from a Reader, `encode` one, and `parse` one from
the command line.
"""

import io
import math
import operator
import re
import struct
from dataclasses import dataclass

import flatbuffers

ENCODING_VERSION = b"\1"
EMPTY_TABLE = bytes([8, 0, 0, 0, 4, 0, 4, 0, 4, 0, 0, 0])


class DecodeError(ValueError):
    """The bytes of an object are not those of its type."""


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def string(data):
    return varint(len(data)) + data


def counted(items):
    """Returns `X*` for a list of encoded items."""
    return varint(len(items)) + b"".join(items)


class Reader(io.BytesIO):
    def require(self, condition, expected):
        if not condition:
            raise DecodeError(f"expected {expected} before byte {self.tell()}")

    def take(self, size):
        data = self.read(min(size, 2**62))
        self.require(len(data) == size, "more bytes")
        return data

    def varint(self):
        number = 0
        for shift in range(0, 70, 7):
            byte, = self.take(1)
            number |= (byte & 127) << shift
            if byte < 128:
                break
        self.require(byte < 128 and number < 2**64 and (byte or not shift), "a varint in its shortest form")
        return number

    def pair(self):
        return self.varint(), self.varint()

    def string(self):
        return self.take(self.varint())

    def each(self):
        """Reads the count of an `X*`, and returns a range to loop over."""
        return range(self.varint())

    def with_bytes(self, read):
        """Returns read(self), and the bytes that it has consumed."""
        start = self.tell()
        value = read(self)
        return value, bytes(self.getbuffer()[start:self.tell()])


@dataclass(frozen=True)
class Integer:
    name: str
    values: range
    parse = int

    def read(self, reader):
        number = reader.varint()
        if self.values.start < 0:
            number = number >> 1 ^ -(number & 1)
        reader.require(number in self.values, f"a number that fits {self.name}")
        return number

    def encode(self, number):
        number = operator.index(number)
        if number not in self.values:
            raise ValueError(f"expected a number that fits {self.name}, found {number}")
        return varint(number << 1 ^ number >> 63 if self.values.start < 0 else number)


@dataclass(frozen=True)
class Float:
    name: str
    layout: str
    parse = float

    def read(self, reader):
        return struct.unpack(self.layout, reader.take(struct.calcsize(self.layout)))[0]

    def encode(self, number):
        if math.isnan(number):
            raise ValueError("expected a number that equals itself, found NaN")
        try:
            rounded, = struct.unpack(self.layout, struct.pack(self.layout, number))
        except OverflowError:
            raise ValueError(f"expected a number that fits {self.name}, found {number}") from None
        return struct.pack(self.layout, rounded or 0.0)  # The only zero is +0.


@dataclass(frozen=True)
class Bool:
    name = "bool"

    def parse(self, text):
        return {"false": False, "true": True}.get(text, text)

    def read(self, reader):
        number = reader.varint()
        reader.require(number < 2, "a bool")
        return number == 1

    def encode(self, value):
        if not isinstance(value, bool):
            raise TypeError(f"expected true or false, found {value!r}")
        return bytes([value])


@dataclass(frozen=True)
class String:
    """A std::string may hold any bytes. In a str, those that are not UTF-8 become surrogates, as in file names."""

    is_text: bool
    name = "string"
    parse = str

    def read(self, reader):
        return reader.string().decode(errors="surrogateescape") if self.is_text else reader.string()

    def encode(self, text):
        return string(to_bytes(text))


def to_bytes(text):
    if not isinstance(text, str | bytes | bytearray):
        raise TypeError(f"expected a str or bytes, found {text!r}")
    return text.encode(errors="surrogateescape") if isinstance(text, str) else bytes(text)


@dataclass(frozen=True)
class Table:
    """crdt::encoded<Table>. Members verify each buffer that they accept, so Python needs no verifier of its own."""

    name: str
    generated: type | None  # Without flatc's class, a value is the buffer.
    parse = bytes.fromhex

    def read(self, reader):
        data = reader.string()
        return self.generated.GetRootAs(data or EMPTY_TABLE) if self.generated else data

    def encode(self, table):
        """Takes a finished buffer, a table that was read, or an instance of the object API, such as BackendT."""
        if isinstance(table, bytes | bytearray):
            return string(bytes(table))
        if type(table) is self.generated and table._tab.Pos == int.from_bytes(table._tab.Bytes[:4], "little"):
            return string(bytes(table._tab.Bytes))
        if not self.generated or type(table).__name__ != self.generated.__name__ + "T":
            raise TypeError(f"expected a buffer, a root table or an object for {self.name}, found {table!r}")
        builder = flatbuffers.Builder()
        builder.Finish(table.Pack(builder))
        return string(bytes(builder.Output()))


NAMED = {each.name: each for each in [
    *(Integer(f"int{bits}", range(-2**(bits - 1), 2**(bits - 1))) for bits in (8, 16, 32, 64)),
    *(Integer(f"uint{bits}", range(2**bits)) for bits in (8, 16, 32, 64)),
    Float("float32", "<f"), Float("float64", "<d"), Bool(), String(is_text=True)]}
PLAIN = NAMED | {int: NAMED["int64"], float: NAMED["float64"], bool: Bool(), str: NAMED["string"],
                 bytes: String(is_text=False)}


def plain_type(kind, allows_tables=False):
    """Returns the plain type for a key of PLAIN, for a class that flatc has generated, or for "encoded<NAME>"."""
    if kind in PLAIN:
        return PLAIN[kind]
    if allows_tables and isinstance(kind, type) and hasattr(kind, "GetRootAs"):
        return Table(f"encoded<{kind.__name__}>", kind)
    if allows_tables and isinstance(kind, str) and re.fullmatch(r"encoded<\w+>", kind):
        return Table(kind, None)
    raise TypeError(f"expected int, float, bool, str, bytes{', the class of a table' if allows_tables else ''} "
                    f"or a name such as 'int32', found {kind!r}")
