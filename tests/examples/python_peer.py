#!/usr/bin/env python3
"""The peer of examples/python shares a counter and a set with two processes of python_node, which have default options.

  python_peer.py PHOENIX_PEER [--seed N] [--short]

The test takes python_node and rpc from the build tree of PHOENIX_PEER.
"""

import io
import os
import signal
import struct
import subprocess
import sys
import tempfile
import threading
from contextlib import contextmanager, redirect_stderr, suppress
from pathlib import Path
from unittest import mock

import search_path  # noqa: F401
import judge
from python_example import BUILT_EXAMPLES, BUILT_TESTS, GENERATED, SOURCES

from crc32c import crc32c
from judge import expect
from peers.processes import ENDS_WITH_US, HOST, Failed, free_ports, within
from phoenix import Client, Counter, Rejected, Set, link
from phoenix.merkle import type_id
from phoenix.session import CHILDREN, LIST, Session

NODE = BUILT_TESTS / "python_node"
SECRET = b"a real cluster reads this from a file"
COUNTER, NAMES = Counter(), Set(str)
COUNTERS = 2500 # more than 16 leaves hold, so the root has grandchildren
WRONG_COUNTER = bytes([1, 1, 9, 2, 1, 0, 0, 1, 0, 1, 0, 77, 0, 0]) # node 9 has counted to 77


class Program:
    """A process that gets lines of input, and whose output is collected."""

    def __init__(self, *command, path=f"{SOURCES}:{GENERATED}"):
        self.process = subprocess.Popen([*ENDS_WITH_US, *map(str, command)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, text=True, env={**os.environ, "PYTHONPATH": path})
        self.lines = []
        threading.Thread(target=self.collect, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self):
        self.process.kill()
        self.process.wait()

    def collect(self):
        for line in self.process.stdout:
            self.lines.append(line.rstrip())

    def type(self, line):
        print(line, file=self.process.stdin, flush=True)

    def expect(self, line):
        within(20, lambda: line in self.lines, lambda: f"the line {line!r} (found {self.lines[-5:]})")


def connect(port, types=(COUNTER, NAMES), secret=SECRET):
    def attempt():
        with suppress(ConnectionRefusedError):
            return Session((HOST, port), "hello", secret, types)

    return within(20, attempt, "python_node to listen")


def expect_error(kind, words, call, *arguments, **options):
    try:
        call(*arguments, **options)
    except kind as error:
        expect(words in str(error), f"expected an error with {words!r}, found: {error}")
    else:
        raise Failed(f"expected an error with {words!r}, found none")


def expect_value(client, crdt, key, value):
    within(20, lambda: client.read(crdt, key) == value or not client.poll(),
           lambda: f"{key} to be {value} (found {client.read(crdt, key)})")


def expect_equal_roots(client):
    expect(client.member_root() == client.tree.hash(), "expected the member's root to equal that of the copy")


def changes_flow_both_ways(ports, nodes):
    with connect(ports[0]) as client:
        expect_equal_roots(client)
        for node, name in zip(nodes, ("Ann", "Bob")):
            node.type(name)
        expect_value(client, NAMES, b"guests", {"Ann", "Bob"})
        expect_value(client, COUNTER, b"hits", 2)

        client.update(COUNTER, b"hits", "increment", 300)
        client.update(COUNTER, b"hits", "decrement", 2)
        expect(client.read(COUNTER, b"hits") == 300, "expected a client to read its own writes at once")
        # The first node's only dot goes, so the second node has another rank in the content than in the state.
        client.update(NAMES, b"guests", "remove", "Ann")
        expect_equal_roots(client)
        nodes[1].type("-Bob")
        expect_value(client, NAMES, b"guests", set())
        client.update(NAMES, b"guests", "add", "Di")
        client.update(NAMES, b"guests", "clear")
        expect_equal_roots(client)
        client.update(NAMES, b"guests", "add", "Cy")
        expect_error(Rejected, "expected", client.update, COUNTER, b"hits", "increment", -1)
        unknown = COUNTER.named("tally")
        expect_error(Rejected, "found tally", client.update, unknown, b"hits", "increment", 1)
        expect_equal_roots(client)
    for node in nodes:
        node.expect("300 greetings from Cy")
    with connect(ports[1]) as other:
        expect(other.member_root() == client.tree.hash(), "expected the same root at the second node")
    with connect(ports[1], [NAMES]) as partial:
        expect(len(partial.objects) == 1, f"expected only the set, found {partial.objects}")
        expect_equal_roots(partial)


def the_command_line_writes_and_watches(ports):
    with tempfile.TemporaryDirectory() as folder:
        secret_file = Path(folder) / "secret"
        secret_file.write_bytes(SECRET + b"\n")

        def peer(port, *command):
            return Program(sys.executable, "-B", "-m", "phoenix", f"{HOST}:{port}", "--cluster", "hello",
                           "--secret-file", secret_file, *command)

        with peer(ports[1], "watch") as watcher:
            watcher.expect("set<string> 'guests' = ['Cy']")
            with peer(ports[0], "update", "counter", "hits", "increment", 5) as writer:
                writer.expect("counter 'hits' = 305")
            watcher.expect("counter 'hits' = 305")
        with connect(ports[0]) as client, peer(ports[0], "show") as shown:
            shown.expect(f"root of the copy: {client.member_root().hex()}")


def forgeries_are_refused(port):
    expect_error(ConnectionError, "the member says", connect, port, secret=b"another secret")

    def altered_proof(table, payload, decode=link.decode):
        message = decode(table, payload)
        if table == "Proof":
            message.mac[0] ^= 1
        return message

    with mock.patch("phoenix.link.decode", altered_proof):
        expect_error(ConnectionError, "wrong proof", connect, port)

    # A correct frame in a record with a wrong tag.
    ping = link.encode("Ping", {"token": 1})
    body = struct.pack("<BxxxII", link.KINDS["Ping"], len(ping), len(ping)) + ping
    frame = struct.pack("<I", crc32c(body)) + body + bytes(-len(ping) % 8)
    forged = bytearray(struct.pack("<Q", len(frame)) + frame + bytes(16))
    with connect(port) as client, mock.patch.object(client.link, "input", forged):
        expect_error(ConnectionError, "altered", client.member_root)


@contextmanager
def recorded(client):
    """Yields a list that gets the table's name and the payload of each frame, in both directions."""
    frames = []

    def send(table, original=client.link.send, **fields):
        frames.append((table, original(table, **fields)))

    def receive(original=client.link.receive):
        frames.append(original())
        return frames[-1]

    with mock.patch.multiple(client.link, send=send, receive=receive):
        yield frames


def expect_repair(client, count, what):
    """Returns the (query, bits) of the repair's requests, and its bytes with all headers, padding and records."""
    with recorded(client) as frames:
        repaired = client.repair()
    expect(repaired == count, f"{what}: expected {count} repaired objects, found {repaired}")
    expect_equal_roots(client)
    calls = [link.decode(*frame) for frame in frames if frame[0] == "RpcRequest"]
    requests = [link.decode("MerkleRequest", bytes(call.body)) for call in calls if call.method == b"phoenix.merkle"]
    size = sum(40 + len(payload) + -len(payload) % 8 for table, payload in frames
               if table.startswith(("State", "Rpc")))
    judge.say(f"{what}: {len(requests)} Merkle requests, {size} bytes")
    return [(request.query, request.bits) for request in requests], size


def a_repair_does_not_undo_a_later_change(port):
    with connect(port) as client:
        def wait_and_write(table, original=client._wait_for):
            message = original(table)
            if table == "RpcReply" and message.method == b"phoenix.objects":
                client.update(COUNTER, b"hits", "increment", 1)
            return message

        before = client.read(COUNTER, b"hits")
        client.store(client.tree.name(type_id(COUNTER), b"hits"))
        with mock.patch.object(client, "_wait_for", wait_and_write):
            client.repair()
        expect(client.read(COUNTER, b"hits") == before + 1, "expected the client to ignore the outdated copy")


def a_descent_finds_differences(ports, random):
    with connect(ports[0], [COUNTER]) as writer:
        for number in range(1, COUNTERS + 1):
            writer.update(COUNTER, b"c%d" % number, "increment", number)
    with connect(ports[1], [COUNTER]) as client:
        within(20, lambda: client.member_root() == client.tree.hash() == writer.tree.hash(), "equal roots everywhere")
        expect(expect_repair(client, 0, "no difference")[0] == [], "expected no descent below equal roots")

        number = random.randint(1, COUNTERS)
        for what, key, state, value in (("a wrong object", b"c%d" % number, WRONG_COUNTER, number),
                                        ("a lost object", b"c%d" % number, b"", number),
                                        ("a surplus object", b"surplus", WRONG_COUNTER, 0)):
            client.store(client.tree.name(type_id(COUNTER), key), type_id(COUNTER), key, state)
            expect(client.read(COUNTER, key) != value, f"expected {what} in the copy")
            steps, size = expect_repair(client, 1, what)
            expect(client.read(COUNTER, key) == value, f"{what}: expected {value}, found {client.read(COUNTER, key)}")
            expect(steps == [(CHILDREN, 0), (CHILDREN, 4), (LIST, 8)], f"{what}: expected two levels, found {steps}")
            expect(size < 2200, f"{what}: expected fewer than 2,200 bytes, found {size}") # a whole list has 40,000

        lost = client.tree.names_in(4, random.randrange(16))
        for name in lost:
            client.store(name)
        steps, _ = expect_repair(client, len(lost), "a lost subtree")
        expect(steps[1:3] == [(LIST, 4), (CHILDREN, 4)], f"expected a descent after a list overflowed, found {steps}")


def a_program_without_optional_parts_says_so():
    own, other = free_ports(2)
    member = (HOST, own), "shop", SECRET, []

    def attempt():
        with suppress(ConnectionRefusedError):
            return link.Link(*member)

    with Program(BUILT_EXAMPLES / "rpc", 1, own, 2, other):
        opened = within(20, attempt, "rpc to listen")
        opened.close()
        no_pubsub, no_presence = 1 << 25, 1 << 26
        found = opened.welcome.features & (no_pubsub | no_presence)
        expect(found == no_pubsub | no_presence, f"expected no optional parts, found the features {found:#x}")
        expect_error(ConnectionError, "accept_client_reads", Session, *member)


def a_client_of_a_loading_node_says_why_it_waits():
    ports = free_ports(2)
    clients = []
    waiting = threading.Thread(target=lambda: clients.append(Client(f"{HOST}:{ports[0]}", "hello", SECRET, [])), daemon=True)
    with Program(NODE, 1, *ports), redirect_stderr(io.StringIO()) as said:
        waiting.start()
        within(20, lambda: "loading" in said.getvalue(), "the client to say why it waits")
        with Program(NODE, 2, *ports[::-1]):
            within(20, lambda: clients, "the client to get its copy")
            clients[0].close()


def a_client_leaves_a_silent_member(ports, nodes):
    with Client([f"{HOST}:{port}" for port in ports], "hello", SECRET, [COUNTER]) as client:
        nodes[0].process.send_signal(signal.SIGSTOP)
        with connect(ports[1]) as other:
            other.update(COUNTER, "unheard", "increment", 7)
        within(20, lambda: client.read(COUNTER, "unheard") == 7, "the client to turn to the other member")


def run(_given, random):
    ports = free_ports(2)
    with Program(NODE, 1, *ports) as first, Program(NODE, 2, *ports[::-1]) as second:
        changes_flow_both_ways(ports, (first, second))
        the_command_line_writes_and_watches(ports)
        forgeries_are_refused(ports[0])
        a_repair_does_not_undo_a_later_change(ports[0])
        a_descent_finds_differences(ports, random)
        a_client_leaves_a_silent_member(ports, (first, second))
    a_client_of_a_loading_node_says_why_it_waits()
    a_program_without_optional_parts_says_so()


if __name__ == "__main__":
    judge.run(run, __doc__, rounds=1, short_rounds=1)
