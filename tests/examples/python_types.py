#!/usr/bin/env python3
"""The package in examples/python shares each of the default types with C++, reconnects, and can be installed.

  python_types.py PHOENIX_PEER [--seed N] [--short]

The test takes python_node and hits from the build tree of PHOENIX_PEER.
"""

import ast
import logging
import re
import select
import shutil
import subprocess
import sys
import tempfile
from importlib.util import find_spec
from pathlib import Path
from unittest import mock

import search_path  # noqa: F401
import judge
from python_example import BUILT_EXAMPLES, BUILT_TESTS, SOURCES

from judge import expect
from peers.processes import HOST, ROOT, Failed, free_ports, within
from phoenix import Client, Counter, DecodeError, Map, OutcomeUnknown, Rejected, Set, Unavailable, Value
from phoenix.crdts import NEVER, parse_type
from phoenix.session import Session
from python_peer import COUNTER, NAMES, NODE, SECRET, Program, expect_equal_roots, expect_error, expect_value

sys.path.append(str(BUILT_TESTS))
from backend_generated import Backend, BackendT  # noqa: E402

RATIO, BACKENDS, SCORES, READINGS = Value(float), Map(str, Backend), Map("int32", Counter()), Map(bool, Set("float32"))
TYPES = [COUNTER, NAMES, RATIO, BACKENDS, SCORES, READINGS]


def connect(ports, types=TYPES, secret=SECRET):
    return Client([f"{HOST}:{port}" for port in ports], "hello", secret, types)


def random_histories_decode_as_in_cpp(random):
    output = subprocess.run([NODE, str(random.randrange(2**32))], check=True, capture_output=True, text=True).stdout
    expect(output, "expected states")
    for line in set(output.splitlines()):
        name, data, content, value = line.split(";")
        state = Session._decode(parse_type(name), b"", bytes.fromhex(data))
        expect((state.value, b"".join(state.content).hex()) == (ast.literal_eval(value), content), f"{line}: found {state}")


def of_concurrent_writes_the_latest_wins():
    def read(first_time, second_time):
        """Nodes 1 and 2 have written "a" and "b". Of their concurrent deadlines 9 and 7, the later one counts, and no spare."""
        context = "02 0101010000 0201010000"
        deadlines = "02 0101010000 0201010001 03 0001010a 01010108 0102020c"
        data = f"01 {context} 02 0001 {first_time} 0161 0101 {second_time} 0162 {deadlines}"
        return Session._decode(Value(str), b"", bytes.fromhex(data))[:2]

    found = read("0600", "0509"), read("0500", "0500"), read("0501", "0500")
    expect(found == (("a", 9), ("b", 9), ("a", 9)), f"expected the highest timestamp and replica to win, found {found}")


def the_documented_counter_is_right():
    text = (ROOT / "docs/reference/wire-encodings.md").read_text().split("increments a new `counter`")[1].split("###")[0]
    state = Session._decode(COUNTER, b"", bytes.fromhex("".join(re.findall(r"(?m)^\| `([0-9a-f ]+)`", text))))
    expect(state[:2] == (3, NEVER), f"expected 3 without a deadline, found {state}")


def cpp_writes_and_python_reads(client, node):
    node.type("!write")
    within(20, lambda: client.read(BACKENDS, "backends"), "the tables")
    backends = {name: (table.Host(), table.Weight()) for name, table in client.read(BACKENDS, "backends").items()}
    expect(backends == {"api": (b"ash", 20), "blank": (None, 1)}, f"expected the tables of C++, found {backends}")
    expect_value(client, RATIO, "ratio", -0.25)
    expect_value(client, SCORES, "scores", {-7: -3})
    expect_value(client, READINGS, "readings", {True: {1.5}})
    expect_equal_roots(client.session)


def python_writes_and_cpp_reads(client, node):
    for crdt, key, operation, value in (
            (RATIO, "ratio", ["set", -0.0], 0), (RATIO, "ratio", ["clear"], None), (RATIO, "ratio", ["set", 2.5], 2.5),
            (NAMES, "odd", ["add", "é\udcff"], {"é\udcff"}),
            (SCORES, "scores", ["update", -7, "increment", 3], {-7: 0}),
            (SCORES, "scores", ["update", 2**31 - 1, "increment", 5], {-7: 0, 2**31 - 1: 5}),
            (SCORES, "scores", ["update", 2**31 - 1, "increment", 2**63 - 1], {-7: 0, 2**31 - 1: 2**63 + 4}),
            (SCORES, "scores", ["remove", 2**31 - 1], {-7: 0}), (SCORES, "scores", ["clear"], {}),
            (READINGS, "readings", ["update", True, "add", -2], {True: {-2, 1.5}}),
            (READINGS, "readings", ["update", False, "add", -1e-60], {False: {0}, True: {-2, 1.5}}),
            (READINGS, "readings", ["update", False, "remove", 0], {True: {-2, 1.5}})):
        client.update(crdt, key, *operation)
        expect(client.read(crdt, key) == value, f"{operation}: expected {value}, found {client.read(crdt, key)}")
        expect_equal_roots(client.session)

    backend = BackendT()
    backend.host, backend.weight = "elm", 7
    client.update(BACKENDS, "backends", "put", "new", backend)
    client.update(BACKENDS, "backends", "put", "copy", client.read(BACKENDS, "backends")["api"])
    within(20, lambda: node.type("!print") or {"ratio 2.5", "new elm 7", "copy ash 20"} <= set(node.lines),
           lambda: f"C++ to read the values (found {node.lines[-5:]})")
    client.remove(BACKENDS, "backends")
    expect(client.read(BACKENDS, "backends") == {}, "expected a removed map to be empty")
    expect_equal_roots(client.session)


def wrong_values_and_types_are_refused(client):
    session = client.session
    for error, words, crdt, *operation in (
            (ValueError, "fits int32", SCORES, "remove", 2**31), (ValueError, "NaN", RATIO, "set", float("nan")),
            (ValueError, "fits float32", READINGS, "update", True, "add", 1e60), (TypeError, "a str", NAMES, "add", 3),
            (TypeError, "float", COUNTER, "increment", 1.5), (TypeError, "further", NAMES, "add", "a", "b"),
            (Rejected, "valid message", BACKENDS, "put", "a", b"no table"), (Rejected, "bytes", NAMES, "add", "x" * 2**22)):
        expect_error(error, words, client.update, crdt, "refused", *operation)
    expect_error(Rejected, "value<float64>", client.read, Value(int), "ratio")
    expect_error(Rejected, "another set<string>", client.read, Set(bytes), "guests")
    expect(client.session is session, "expected the link to outlast the refusals")


def a_wrong_secret_is_not_tried_again(ports):
    with mock.patch("phoenix.client.time.sleep", side_effect=Failed("expected no second attempt")):
        expect_error(Unavailable, "the member says", connect, ports, secret="another secret")


def another_encoding_is_refused(ports):
    expect_error(DecodeError, "same type", connect, ports, [Value(str).named(RATIO.name)])


def large_collections_have_equal_hashes(ports, node):
    node.type("!fill")
    node.type("!print")
    node.expect("ratio 0")
    with connect(ports) as client:
        sizes = len(client.read(NAMES, "large")), len(client.read(SCORES, "large")), len(client.read(READINGS, "large")[True])
        expect(sizes == (4200, 4200, 4190), f"expected all elements, found {sizes}")
        client.update(SCORES, "large", "remove", 5)
        client.expire_after(NAMES, "large", 1000)
        expect_equal_roots(client.session)
        for crdt in (NAMES, SCORES, READINGS):
            client.remove(crdt, "large")


def a_write_with_an_unknown_outcome_is_not_repeated(client):
    def lose_the_reply(receive=client.session.link.receive):
        frame = receive()
        if frame[0] == "RpcReply":
            raise ConnectionResetError("cut")
        return frame

    with mock.patch.object(client.session.link, "receive", lose_the_reply):
        expect_error(OutcomeUnknown, "cut", client.update, COUNTER, "once", "increment", 1)
    expect(client.read(COUNTER, "once") == 1, f"expected one increment, found {client.read(COUNTER, 'once')}")


def stop(node, client):
    """Also waits for the end of the client's connection: io_uring closes sockets some time after their process."""
    node.stop()
    ended = select.poll()
    ended.register(client.session.link.socket, select.POLLRDHUP)
    expect(ended.poll(20_000), "expected the connection to end")


def a_client_moves_to_another_node(client, ports, first):
    with connect(ports[1:], [COUNTER]) as other:
        expect_value(other, COUNTER, "once", 1)
    stop(first, client)
    client.update(COUNTER, "once", "increment", 1)
    expect(client.read(COUNTER, "once") == 2, "expected a write through the second node")


def expired_objects_are_hidden(client):
    """Needs an absent node, which keeps the object from being deleted."""
    client.update(RATIO, "brief", "set", 1)
    client.expire_after(RATIO, "brief", 100)
    with mock.patch.object(client.session, "clock", (client.session.cluster_time_us() + 101 * 10**6, client.session.clock[1])):
        expect(client.session.read(RATIO, "brief") is None, "expected the deadline to hide the value")
    client.persist(RATIO, "brief")
    expect(client.read(RATIO, "brief") == 1, "expected the value before its deadline")
    client.expire_after(RATIO, "brief", 0.05)
    # A session reads no frames here, so only its own clock can tell.
    within(20, lambda: client.session.read(RATIO, "brief") is None, "the value to expire")
    expect((RATIO, b"brief") not in client.values(), "expected no expired object among the values")
    expect(any(key == b"brief" for _, key, _ in client.session.objects.values()), "expected the object in the copy")
    expect_equal_roots(client.session)


def a_client_backs_off_and_loads_a_new_copy(client, ports, second):
    stop(second, client)
    client.timeout, pauses = 20, []
    with mock.patch("phoenix.client.time", monotonic=lambda: sum(pauses), sleep=pauses.append):
        expect_error(Unavailable, f"{ports[1]}: ", client.update, COUNTER, "once", "increment", 1)
    expect(pauses[0] < 0.1 and 1 <= max(pauses) <= 2, f"expected growing pauses, found {pauses}")
    with Program(NODE, 1, *ports), Program(NODE, 2, *ports[::-1]):
        expect(client.values() == {}, "expected the empty copy of the new nodes")


def install(folder):
    """Installs the package from a copy of an installed Phoenix's files, and returns its folder."""
    if not all(map(find_spec, ("pip", "setuptools", "wheel"))) or not shutil.which("flatc"):
        return judge.say("skipped the installation: expected pip, setuptools, wheel and flatc")
    shutil.copytree(ROOT / "codec/schema", folder / "schema")
    shutil.copytree(SOURCES, folder / "python")
    before = sorted((folder / "python").rglob("*"))
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-index", "--no-deps", "--no-build-isolation",
                    "--no-compile", "--no-cache-dir", "--target", folder / "site", folder / "python"], check=True)
    expect(sorted((folder / "python").rglob("*")) == before, "expected pip to write nothing beside the sources")
    version = next((folder / "site").glob("phoenix-*.dist-info")).stem.partition("-")[2]
    expect(f'"{version}"' in (ROOT / "common/include/phoenix/config.hpp").read_text(), f"expected no version {version}")
    return folder / "site"


def the_installed_package_adds_to_the_first_program():
    first, second = (f"{HOST}:{port}" for port in free_ports(2))
    with (tempfile.TemporaryDirectory() as folder, Program(BUILT_EXAMPLES / "hits", 1, first, second) as one,
          Program(BUILT_EXAMPLES / "hits", 2, second, first) as two):
        site = install(Path(folder))
        guide = (ROOT / "docs/guides/writing-a-peer.md").read_text()
        program = guide.split("```python\n")[1].split("```")[0]
        program = program.replace("127.0.0.1:7901", first).replace("127.0.0.1:7902", second)
        for node in (one, two):
            node.expect("2")
        with Program(sys.executable, "-B", "-c", program, **({"path": site} if site else {})) as python:
            for each in (python, one, two):
                each.expect("5")


def run(_given, random):
    logging.disable(logging.WARNING)
    random_histories_decode_as_in_cpp(random)
    of_concurrent_writes_the_latest_wins()
    the_documented_counter_is_right()
    *ports, unused = free_ports(3)
    with Program(NODE, 1, *ports) as first, Program(NODE, 2, *ports[::-1]) as second:
        for port in ports:
            connect([port]).close()
        a_wrong_secret_is_not_tried_again(ports)
        large_collections_have_equal_hashes(ports[:1], first)
        with connect([unused, *ports]) as client:
            cpp_writes_and_python_reads(client, second)
            python_writes_and_cpp_reads(client, second)
            wrong_values_and_types_are_refused(client)
            another_encoding_is_refused(ports)
            a_write_with_an_unknown_outcome_is_not_repeated(client)
            a_client_moves_to_another_node(client, ports, first)
            expired_objects_are_hidden(client)
            a_client_backs_off_and_loads_a_new_copy(client, ports, second)
    the_installed_package_adds_to_the_first_program()


if __name__ == "__main__":
    judge.run(run, __doc__, rounds=1, short_rounds=1)
