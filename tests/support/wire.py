"""A small part of the wire protocol (docs/reference/wire.md): names the kinds of frames, splits a stream into frames, builds frames
with a correct or wrong checksum, and changes fields of a captured `hello` frame."""

import struct
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "codec/schema"))
import fbs

FRAMES = fbs.Schemas().frames
KINDS = {each.kind: each.snake_name for each in FRAMES}
COMPRESSED = {each.snake_name for each in FRAMES if "compressed" in each.attributes}
HELLO = 1
HEADER = struct.Struct("<IBBBBII")  # crc, kind, lane, compression, flags, length, raw_length


def table_of(kind):
    """Returns the name of a kind's FlatBuffers table."""
    return kind.title().replace("_", "")


def table():
    made = []
    for value in range(256):
        for _ in range(8):
            value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
        made.append(value)
    return made


TABLE = table()


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = TABLE[(crc ^ byte) & 0xFF] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


assert crc32c(b"123456789") == 0xE3069283


def frame(kind, payload, lane=0, compression=0, flags=0, length=None, wrong_crc=False):
    """Returns a frame as in docs/reference/wire.md, with the deviations that the arguments request."""
    length = len(payload) if length is None else length
    rest = HEADER.pack(0, kind, lane, compression, flags, length, length)[4:] + payload
    crc = crc32c(rest) ^ (1 if wrong_crc else 0)
    return struct.pack("<I", crc) + rest + bytes(-len(payload) % 8)


def first_frame(stream):
    """Returns the first frame's kind, its payload, and the bytes after the frame; None if the frame is incomplete."""
    if len(stream) < HEADER.size:
        return None
    _, kind, _, _, _, length, _ = HEADER.unpack_from(stream)
    end = HEADER.size + length
    whole = end + -length % 8
    return None if len(stream) < whole else (kind, bytes(stream[HEADER.size:end]), bytes(stream[whole:]))


def with_field(payload, number, layout, value):
    """Copies the FlatBuffer `payload`, and sets the scalar field `number` of the copy's root table to `value`."""
    changed = bytearray(payload)
    root, = struct.unpack_from("<I", changed, 0)
    vtable = root - struct.unpack_from("<i", changed, root)[0]
    offset, = struct.unpack_from("<H", changed, vtable + 4 + 2 * number)
    assert offset != 0, f"field {number} is absent"
    struct.pack_into(layout, changed, root + offset, value)
    return bytes(changed)
