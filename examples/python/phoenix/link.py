"""An encrypted connection to a member. See "Frames", "Payloads" and "Opening a connection" in docs/reference/wire.md."""

import hashlib
import hmac
import secrets
import select
import socket
import struct
from types import SimpleNamespace

import flatbuffers
from crc32c import crc32c
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

import phoenix_generated as schema

# Without NumPy, the generated code unpacks a vector one element at a time, which takes seconds for a megabyte. With it,
# vectors hold numpy.uint64, which arithmetic can round to a float. This stand-in makes it call VectorTable instead
# (tests/findings/flatbuffers-python-numpy-changes-numbers.sh).
schema.np = SimpleNamespace(ndarray=None)

WIRE_VERSION = 20
CLIENT_NODE = 2**64 - 2
FRAME_BYTES_MAX = 1024 * 1024  # until the member has announced its limit
RECORD_BYTES_MAX = 16 * 1024
RECORDS_A_KEY = 2**16
OFFERS_ENCRYPTION = 4  # a bit of the features in a hello
TIMEOUT_SECONDS = 10
LASTING_BYE_CODES = {1, 2, 3, 4, 13}  # a violation of the protocol, or another version, cluster, secret or security

# The kinds of frames on each lane, by the names of their tables.
CONTROL = {"Hello": 1, "Proof": 2, "Welcome": 3, "Bye": 4, "Ping": 5, "Pong": 6, "StateDigest": 33,
           "ClientSubscribe": 147, "ClientAck": 149}
BULK = {"ClientObjects": 148, "RpcRequest": 35, "RpcReply": 36}
KINDS = CONTROL | BULK
TABLES = {kind: table for table, kind in KINDS.items()}


class Refused(ConnectionError):
    """The two sides do not fit each other, so that another attempt would fail, too."""


def require(condition, problem):
    if not condition:
        raise ConnectionError(problem)


def sha256(data):
    return hashlib.sha256(data).digest()


def encode(table, fields):
    message = getattr(schema, table + "T")()
    vars(message).update(fields)
    builder = flatbuffers.Builder()
    builder.Finish(message.Pack(builder))
    return bytes(builder.Output())


class VectorTable(flatbuffers.table.Table):
    def GetVectorAsNumpy(self, flags, offset):
        start, length = self.Vector(offset), self.VectorLen(offset)
        if flags.bytewidth == 1:
            return bytearray(self.Bytes[start:start + length])
        return list(struct.unpack_from(f"<{length}{flags.packer_type.format[-1]}", self.Bytes, start))


def decode(table, payload):
    root = getattr(schema, table).GetRootAs(payload)
    root._tab = VectorTable(payload, root._tab.Pos)
    message = getattr(schema, table + "T").InitFromObj(root)
    vars(message).update({name: b"" for name, value in vars(message).items() if value is None})  # absent means empty
    return message


class Records:
    """The cipher of the records in one direction."""

    def __init__(self, key: bytes) -> None:
        self.key = key
        self.number = 0

    def seal(self, data: bytes) -> bytes:
        nonce = self._next_nonce()
        return struct.pack("<Q", len(data)) + self.cipher.encrypt(nonce, data, None)

    def open(self, data_and_tag: bytes) -> bytes:
        nonce = self._next_nonce()
        try:
            return self.cipher.decrypt(nonce, data_and_tag, None)
        except InvalidTag:
            raise ConnectionError("a record was altered") from None

    def _next_nonce(self) -> bytes:
        period, index = divmod(self.number, RECORDS_A_KEY)
        if index == 0:
            self.cipher = AESGCM(hmac.digest(self.key, struct.pack("<Q", period), "sha256")[:16])
        self.number += 1
        return struct.pack("<Q4x", self.number - 1)


class Link:
    """All methods block. After one has raised OSError, the link can only be closed."""

    def __init__(self, address, cluster, secret, type_ids):
        self.frame_bytes_max = FRAME_BYTES_MAX
        self.socket = socket.create_connection(address, TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = bytearray()  # received, but not yet read
        self.verified = bytearray()  # the unread data of records
        self.outgoing = self.incoming = None  # Records, after the proofs
        try:
            self._shake_hands(cluster, secret, type_ids)
        except BaseException:
            self.close()
            raise

    def _shake_hands(self, cluster, secret, type_ids):
        our_hello = self.send("Hello", wireMin=WIRE_VERSION, wireMax=WIRE_VERSION, cluster=cluster, node=CLIENT_NODE,
                              incarnation=1 + secrets.randbits(48), nonce=secrets.token_bytes(32),
                              features=OFFERS_ENCRYPTION)
        their_hello = self._expect("Hello")
        transcript = sha256(sha256(our_hello) + sha256(their_hello))
        if not decode("Hello", their_hello).features & OFFERS_ENCRYPTION:
            raise Refused("the member does not offer encryption: upgrade it")

        def mac(label):
            return hmac.digest(secret, label + b"\0" + transcript, "sha256")

        self.send("Proof", mac=mac(b"phoenix dialer"))
        self.outgoing = Records(mac(b"phoenix dialer records"))
        proof = decode("Proof", self._expect("Proof"))
        if not hmac.compare_digest(bytes(proof.mac), mac(b"phoenix acceptor")):
            raise Refused("wrong proof: compare the secrets")
        self.incoming = Records(mac(b"phoenix acceptor records"))

        limits = schema.LimitsT()
        limits.frameBytesMax = FRAME_BYTES_MAX
        self.send("Welcome", software="Python", frames=limits, windowBytes=2 * FRAME_BYTES_MAX, typeIds=sorted(type_ids))
        self.welcome = decode("Welcome", self._expect("Welcome"))
        self.frame_bytes_max = self.welcome.frames.frameBytesMax

    def close(self):
        self.socket.close()

    def has_input(self):
        """True if a frame has begun to arrive, or if the connection has ended."""
        if self.verified or self.input:
            return True
        waiting = select.poll()
        waiting.register(self.socket, select.POLLIN)
        return bool(waiting.poll(0))

    def send(self, table, **fields):
        """Sends a message, and returns its payload."""
        payload = encode(table, fields)
        body = struct.pack("<BBxxII", KINDS[table], table in BULK, len(payload), len(payload)) + payload
        frame = struct.pack("<I", 0 if self.outgoing else crc32c(body)) + body + bytes(-len(payload) % 8)
        for start in range(0, len(frame), RECORD_BYTES_MAX):
            data = frame[start:start + RECORD_BYTES_MAX]
            self.socket.sendall(self.outgoing.seal(data) if self.outgoing else data)
        return payload

    def receive(self):
        """Returns the name of the next frame's table (None for an unknown optional kind), and its payload."""
        header = self._read(16)
        crc, kind, length = struct.unpack("<IB3xI4x", header)
        require(length <= self.frame_bytes_max, f"expected at most {self.frame_bytes_max} bytes, found {length}")
        payload = self._read(length + -length % 8)[:length]
        require(self.incoming or crc == crc32c(header[4:] + payload), "a frame has a wrong checksum")
        require(kind in TABLES or kind >= 128, f"expected a frame for clients, found kind {kind}")
        if kind == KINDS["Bye"]:
            bye = decode("Bye", payload)
            error = Refused if bye.code in LASTING_BYE_CODES else ConnectionError
            raise error("the member says: " + bye.text.decode(errors="replace"))
        return TABLES.get(kind), payload

    def _expect(self, expected):
        table, payload = self.receive()
        require(table == expected, f"expected {expected}, found {table}")
        return payload

    def _read(self, size):
        if not self.incoming:
            return self._read_socket(size)
        while len(self.verified) < size:
            length = int.from_bytes(self._read_socket(8), "little")
            require(1 <= length <= RECORD_BYTES_MAX, f"a record has the impossible length {length}")
            self.verified += self.incoming.open(self._read_socket(length + 16))
        data = bytes(self.verified[:size])
        del self.verified[:size]
        return data

    def _read_socket(self, size):
        while len(self.input) < size:
            received = self.socket.recv(64 * 1024)
            require(received, "the member closed the connection")
            self.input += received
        data = bytes(self.input[:size])
        del self.input[:size]
        return data
