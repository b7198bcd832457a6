"""The hashes of objects, and their Merkle tree. See "Repairs" in docs/reference/wire-clients.md."""

import ctypes
import hmac
import struct
from bisect import bisect_left

from .link import sha256
from .values import string, varint

NAME_BITS = 61
TYPE_NAME_BYTES_MAX = 160
LEAF_ENTRIES_MAX = 128
HASHED_ENCODING_VERSION = 5


class Hash128(ctypes.Structure):
    _fields_ = [("low", ctypes.c_uint64), ("high", ctypes.c_uint64)]


# Python's module xxhash cannot hash with a secret, so this calls the C library.
xxhash = ctypes.CDLL("libxxhash.so.0")
BUFFER = (ctypes.c_char_p, ctypes.c_size_t)
xxh3_64 = ctypes.CFUNCTYPE(ctypes.c_uint64, *BUFFER, ctypes.c_uint64)(("XXH3_64bits_withSeed", xxhash))
xxh3_128 = ctypes.CFUNCTYPE(Hash128, *BUFFER, *BUFFER)(("XXH3_128bits_withSecret", xxhash))


def u64(*numbers):
    return struct.pack(f"<{len(numbers)}Q", *numbers)


def first_u64(data):
    return int.from_bytes(data[:8], "little")


def number(digest):
    return first_u64(digest) % (2**NAME_BITS - 1) or 1


def bytes_hash(data):
    return xxh3_64(data, len(data), 0)


def type_id(crdt):
    name = crdt.name.encode()
    if len(name) > TYPE_NAME_BYTES_MAX and not crdt.is_named:
        name = b"%s#%d" % (name[:TYPE_NAME_BYTES_MAX], bytes_hash(string(name)))
    return bytes_hash(string(name) + (varint(crdt.version) if crdt.version > 1 else b""))


class MerkleTree:
    def __init__(self, cluster, secret, tree_only):
        self.key = hmac.digest(secret, b"state index" + cluster.encode(), "sha256")
        self.xxh3_secret = u64(*(xxh3_64(self.key, len(self.key), seed) for seed in range(24)))
        self.tree_only = tree_only
        self.states = {}  # by name: the bytes that follow the name in its entry
        self.names = []  # the sorted keys of `states`; None after a change
        self.hashes = {}  # by (bits, prefix); only of subtrees that have not changed since they were hashed

    def keyed_hash(self, data):
        """The function H."""
        if self.tree_only:
            return sha256(self.key + data)
        result = xxh3_128(data, len(data), self.xxh3_secret, len(self.xxh3_secret))
        return u64(result.low, result.high)

    def sum(self, entries):
        words = [struct.unpack("<4Q", self.keyed_hash(entry).ljust(32, b"\0")) for entry in entries]
        return u64(*(sum(column) % 2**64 for column in zip(*words)))

    def scope(self, type_ids):
        check = first_u64(self.keyed_hash(b"")) ^ HASHED_ENCODING_VERSION
        return first_u64(self.keyed_hash(u64(check, *sorted(type_ids))))

    def name(self, type_id, key):
        return number(self.keyed_hash(u64(type_id) + string(key)))

    def update(self, name, content):
        """Sets the entry of an object, or erases it if the object has no content.

        `content` is a list of parts. Each is bytes, or a list of the entries of a sum.
        """
        if content:
            data = b"".join(part if isinstance(part, bytes) else self.sum(part) for part in content)
            digest = self.keyed_hash(u64(name) + self.keyed_hash(data))
            self.states[name] = u64(number(digest)) + (digest[8:] if self.tree_only else b"")
        else:
            self.states.pop(name, None)
        self.names = None
        for bits in range(0, NAME_BITS, 4):
            self.hashes.pop((bits, name >> (NAME_BITS - bits)), None)

    def names_in(self, bits, prefix):
        self.names = self.names or sorted(self.states)
        shift = NAME_BITS - bits
        return self.names[bisect_left(self.names, prefix << shift):bisect_left(self.names, (prefix + 1) << shift)]

    def hash(self, bits=0, prefix=0):
        """Returns the hash of a subtree; by default, the root."""
        if (bits, prefix) not in self.hashes:
            names = self.names_in(bits, prefix)
            if len(names) <= LEAF_ENTRIES_MAX:
                data = b"\0" + b"".join(u64(name * 8) + self.states[name] for name in names)
            else:
                data = b"\1" + b"".join(self.hash(bits + 4, prefix * 16 + index) for index in range(16))
            self.hashes[bits, prefix] = sha256(data)
        return self.hashes[bits, prefix]
