"""A live copy of a cluster's objects. See "Clients" in docs/reference/wire-clients.md.

    with Client(("127.0.0.1", 7901), "hello", secret, [Counter]) as client:
        client.update(Counter, b"hits", "increment", 3)
        print(client.read(Counter, b"hits"))
"""

import logging
import time
from contextlib import suppress
from itertools import count, pairwise

from crdts import ENCODING_VERSION, Reader, varint
from link import Link, decode, encode, require
from merkle import MerkleTree, first_u64, type_id

APPLY, REMOVE, EXPIRE, PERSIST = range(4)  # the actions of client_write
CHILDREN, LIST = 0, 2  # the queries of merkle_request
CALL_TIMEOUT_NS = 5 * 10**9
SILENT_WAIT_SECONDS = 3
LISTED_MAX = 32  # For a subtree with more objects, another step down is cheaper than a list.


class Rejected(Exception):
    """The member has refused a write, and has changed nothing."""


def split(column, ends):
    return [bytes(column[start:end]) for start, end in pairwise([0, *ends])]


class Client:
    """The copy changes only during calls. Call poll() while idle: a member drops a client that is silent for 5 s.

    After an OSError, close the client and make a new one. If a write has raised it, the write's outcome is unknown.
    """

    def __init__(self, address, cluster, secret, types, tree_only=False):
        """Connects, and waits until the copy is complete."""
        self.types = {type_id(crdt): crdt for crdt in types}
        self.objects = {}  # by name: the key and the decoded state
        self.tree = MerkleTree(cluster, secret, tree_only)
        self.time_us = 0  # the cluster time of the last frame
        self.is_complete = False
        self.partial_state = b""  # the beginning of a state that continues in the next frame
        self.overtaken = None  # during a repair: the names of the objects that have arrived since it began
        self.frames, self.calls = count(1), count(1)
        self.link = Link(address, cluster, secret, self.types)
        self.link.send("ClientSubscribe", wholeStates=True)
        warn_at = time.monotonic() + SILENT_WAIT_SECONDS
        while not self.is_complete:
            if not self.objects and time.monotonic() > warn_at:
                logging.getLogger(__name__).warning("waiting for objects: a node sends none while it is loading")
                warn_at = float("inf")
            self.poll()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with suppress(OSError):
            self.link.send("Bye", text="the client stops")
        self.link.close()

    def read(self, crdt, key):
        """Returns the value of an object, or None if the object is absent, empty or expired."""
        _, state = self.objects.get(self.tree.name(type_id(crdt), key), (None, None))
        return state.value if state and state.deadline_ms > self.time_us // 1000 else None

    def update(self, crdt, key, operation, *arguments):
        """Asks the member to apply one of `crdt.operations`, as write() does."""
        alternative, *encoders = crdt.operations[operation]
        encoded = [encoder(argument) for encoder, argument in zip(encoders, arguments, strict=True)]
        self.write(crdt, key, APPLY, ENCODING_VERSION + varint(alternative) + b"".join(encoded))

    def write(self, crdt, key, action, operation=b"", lifetime_us=0):
        """Returns once the member and this copy have the change. Raises Rejected if the member refuses it."""
        if type_id(crdt) not in self.link.welcome.typeIds:
            raise Rejected(f"expected a type that the node has, found {crdt.name.decode()}")
        reply = self._call("phoenix.write", "ClientWrite", type=type_id(crdt), key=key, action=action,
                           operation=operation, lifetimeUs=lifetime_us)
        if reply.outcome >= 2:
            raise Rejected(reply.reason.decode(errors="replace"))

    def poll(self):
        """Waits for a frame, normally at most a second, and handles it. Returns its table's name and its payload."""
        table, payload = self.link.receive()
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
        require(data[:1] in (b"", ENCODING_VERSION), f"expected a state in encoding 1, found {data[:1].hex()}")
        state = self.types[type_id](Reader(data[1:])) if data else None
        content = state.content if state else None
        self.tree.update(name, content)
        if content:
            self.objects[name] = key, state
        else:
            self.objects.pop(name, None)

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
        self.time_us = message.timeUs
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
        require(reply.outcome == 0, f"the member has refused {method}: {reply.reason.decode(errors='replace')}")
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
