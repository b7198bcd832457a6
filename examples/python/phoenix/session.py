"""The copy that one connection brings. See "Clients" in docs/reference/wire-clients.md."""

import time
from contextlib import suppress
from itertools import count, pairwise

from .crdts import Crdt
from .link import Link, decode, encode, require
from .merkle import MerkleTree, first_u64, type_id
from .values import ENCODING_VERSION, DecodeError, Reader, to_bytes

APPLY, REMOVE, EXPIRE, PERSIST = range(4)  # the actions of client_write
OK, REJECTED = 0, 2  # outcomes of rpc_reply
CHILDREN, LIST = 0, 2  # the queries of merkle_request
CALL_TIMEOUT_NS = 5 * 10**9
PATIENCE_SECONDS_MIN, PATIENCE_SECONDS_MAX = 3, 60
CATCH_UP_SECONDS_MAX = 0.1
SILENCE_SECONDS_MAX = 3  # a member sends a frame every second
WRITE_OVERHEAD_BYTES = 256  # more than a write's frame has besides the key and the operation
LISTED_MAX = 32  # For a subtree with more objects, another step down is cheaper than a list.


class Rejected(Exception):
    """A write was refused and has changed nothing, or an object has a type that the copy or the member lacks."""


def uptime():
    """Like time.monotonic(), but also counts the seconds for which a Linux machine was suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else time.monotonic()


def split(column, ends):
    return [bytes(column[start:end]) for start, end in pairwise([0, *ends])]


class Session:
    """The copy changes only during calls. After any error but Rejected, the session can only be closed."""

    def __init__(self, address, cluster, secret, types, tree_only=False, patience=PATIENCE_SECONDS_MIN):
        """Connects, and waits until the copy is complete. The first object must arrive within `patience` seconds."""
        self.types = {}
        for crdt in types:
            if not isinstance(crdt, Crdt) or self.types.setdefault(type_id(crdt), crdt) != crdt:
                raise TypeError(f"expected types such as Counter() or Set(str), each in one form, found {crdt!r}")
        self.objects = {}  # by name: the type, the key and the decoded state
        self.tree = MerkleTree(cluster, secret, tree_only)
        self.clock = 0, uptime()  # a cluster time, and the moment at which it was read
        self.is_complete = False
        self.last_frame_at = uptime()
        self.partial_state = b""  # the beginning of a state that continues in the next frame
        self.overtaken = None  # during a repair: the names of the objects that have arrived since it began
        self.frames, self.calls = count(1), count(1)
        self.link = Link(address, cluster, secret, self.types)
        try:
            self._load(patience)
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        with suppress(OSError):
            self.link.send("Bye", text="the client stops")
        self.link.close()

    def member_types(self):
        """Returns the names of the member's types."""
        welcome = self.link.welcome
        return [name.decode(errors="replace") for name in split(welcome.typeNames, [each.nameEnd for each in welcome.types])]

    def cluster_time_us(self):
        """Never goes back. It runs slightly slow between frames, so that it cannot drift ahead of the member's."""
        time_us, read_at = self.clock
        return time_us + int((uptime() - read_at) * 999_000)

    def read(self, crdt, key):
        _, _, state = self.objects.get(self.tree.name(self._shared_id(crdt), to_bytes(key)), (None, None, None))
        return state.value if state and state.deadline_us > self.cluster_time_us() else crdt.empty

    def values(self):
        now = self.cluster_time_us()
        return {(crdt, key): state.value for crdt, key, state in self.objects.values() if state.deadline_us > now}

    def update(self, crdt, key, operation, *arguments):
        self.write(crdt, key, APPLY, crdt.operation(operation, *arguments))

    def write(self, crdt, key, action, operation=b"", lifetime_us=0):
        """Returns once the member and this copy have the change. Raises Rejected if it is refused."""
        key, limits = to_bytes(key), self.link.welcome.frames
        # The member would answer these by closing the link, which leaves the outcome unknown.
        for what, found, most in (("bytes in a key", len(key), limits.keyBytesMax),
                                  ("bytes", len(key) + len(operation), limits.frameBytesMax - WRITE_OVERHEAD_BYTES),
                                  ("microseconds", lifetime_us, 2**62)):
            if not 0 <= found <= most:
                raise Rejected(f"expected 0 to {most} {what}, found {found}")
        reply = self._call("phoenix.write", "ClientWrite", type=self._shared_id(crdt), key=key, action=action,
                           operation=operation, lifetimeUs=lifetime_us)
        if reply.outcome != OK:
            raise (Rejected if reply.outcome == REJECTED else ConnectionError)(reply.reason.decode(errors="replace"))

    def catch_up(self):
        """Handles the frames that have arrived. The time is limited, since a busy member may send them without end."""
        deadline = time.monotonic() + CATCH_UP_SECONDS_MAX
        while self.link.has_input() and time.monotonic() < deadline:
            self.poll()
        if uptime() - self.last_frame_at > SILENCE_SECONDS_MAX:
            raise TimeoutError("the member is silent, so the copy may be stale")

    def poll(self):
        """Waits for a frame, normally at most a second, and handles it. Returns its table's name and its payload."""
        table, payload = self.link.receive()
        self.last_frame_at = uptime()
        if table == "Ping":
            self.link.send("Pong", token=decode(table, payload).token)
        elif table == "ClientObjects":
            self._apply(decode(table, payload))
            self.link.send("ClientAck", frames=next(self.frames))
        return table, payload

    def member_root(self):
        self.link.send("StateDigest")
        digest = self._wait_for("StateDigest")
        if digest.scope != self.tree.scope(self.types.keys() & self.link.welcome.typeIds):
            raise ValueError("the member hashes differently: compare the repair methods and the versions of types")
        return bytes(digest.root)

    def repair(self):
        """Compares the roots, replaces the objects that differ by the member's, and returns their number."""
        self.overtaken = set()
        try:
            names = self._descend(0, 0) if self.member_root() != self.tree.hash() else []
            return sum(self._fetch(name) for name in names)
        finally:
            self.overtaken = None

    def store(self, name, type_id=0, key=b"", data=b""):
        """Replaces an object of the copy by an encoded state. Without a state, erases the object."""
        state = self._decode(self.types[type_id], key, data) if data else None
        content = state.content if state else None
        self.tree.update(name, content)
        if content:
            self.objects[name] = self.types[type_id], key, state
        else:
            self.objects.pop(name, None)

    def _load(self, patience):
        self.link.send("ClientSubscribe", wholeStates=True)
        deadline = time.monotonic() + patience
        while not self.is_complete:
            if not (self.objects or self.partial_state) and time.monotonic() > deadline:
                raise TimeoutError("the node sends no objects while it is loading: start its peers")
            self.poll()

    def _shared_id(self, crdt):
        """Returns the id of a type. Objects of a type that either side lacks would look empty, so that is an error."""
        found = type_id(crdt)
        if found not in self.link.welcome.typeIds:
            raise Rejected(f"expected a type and version that the node has ({', '.join(self.member_types())}), "
                           f"found {crdt} in version {crdt.version}")
        if self.types.get(found) != crdt:
            raise Rejected(f"expected one of the types with which the client was made, found another {crdt}")
        return found

    @staticmethod
    def _decode(crdt, key, data):
        reader = Reader(data)
        try:
            reader.require(reader.take(1) == ENCODING_VERSION, "the encoding 1")
            state = crdt.decode(reader)
            reader.require(reader.tell() == len(data), "the end of the state")
            return state
        except DecodeError as error:
            raise DecodeError(f"{crdt} {key!r}: {error}: check that the nodes have the same type under this name") from None

    def _call(self, method, table, timeout_ns=CALL_TIMEOUT_NS, **fields):
        """Returns the rpc_reply. Only one call is open at a time, so the next reply is the right one."""
        self.link.send("RpcRequest", id=next(self.calls), method=method, timeoutNs=timeout_ns,
                       body=encode(table, fields))
        return self._wait_for("RpcReply")

    def _wait_for(self, expected):
        while True:
            table, payload = self.poll()
            if table == expected:
                return decode(table, payload)

    def _apply(self, message):
        if message.timeUs > self.cluster_time_us():
            self.clock = message.timeUs, uptime()
        self.is_complete |= message.isComplete
        states = split(message.states, [entry.stateEnd for entry in message.entries])
        if states:
            states[0] = self.partial_state + states[0]
            self.partial_state = states.pop() if message.remaining else b""
        # With whole states, the actions need no attention: an entry erases its object if it has no state.
        keys = split(message.keys, [entry.keyEnd for entry in message.entries])
        for entry, key, state in zip(message.entries, keys, states):
            name = self.tree.name(entry.type, key)
            self.store(name, entry.type, key, state)
            if self.overtaken is not None:
                self.overtaken.add(name)

    def _query(self, method, request_table, reply_table, **fields):
        reply = self._call(method, request_table, timeout_ns=0, **fields)
        require(reply.outcome == OK, f"the member has refused {method}: {reply.reason.decode(errors='replace')}")
        return decode(reply_table, bytes(reply.body))

    def _ask(self, query, bits, prefix, **fields):
        return self._query("phoenix.merkle", "MerkleRequest", "MerkleReply", query=query, bits=bits, prefixes=[prefix],
                           **fields)

    def _descend(self, bits, prefix):
        """Yields the names of the objects that differ in a subtree."""
        names = self.tree.names_in(bits, prefix)
        if len(names) <= LISTED_MAX:
            states = [first_u64(self.tree.states[name]) for name in names]
            reply = self._ask(LIST, bits, prefix, names=names, states=states)
            if not reply.overflowed:
                yield from reply.names
                return
        size = 32 if self.tree.tree_only else 8
        hashes = bytes(self._ask(CHILDREN, bits, prefix, hashBytes=size).hashes)
        for index in range(16):
            child = bits + 4, prefix * 16 + index
            if self.tree.hash(*child)[:size] != hashes[index * size:(index + 1) * size]:
                yield from self._descend(*child)

    def _fetch(self, name):
        """Replaces an object by the member's copy. Returns False if the object has arrived by itself meanwhile."""
        state = b""
        while True:
            copy = self._query("phoenix.objects", "ObjectRequest", "ObjectCopies", names=[name], offset=len(state))
            state = state[:copy.offset] + bytes(copy.states)
            if len(state) >= copy.total:
                break
        if name in self.overtaken:
            return False
        self.store(name, copy.copies[0].type, bytes(copy.keys), state)
        return True
