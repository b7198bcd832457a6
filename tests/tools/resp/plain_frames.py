#!/usr/bin/env python3
"""Without compression, flatc prints every frame of a link.

  plain_frames.py PHOENIX_PEER [--flatc FLATC] [--rounds N] [--seed N] [--short]

Every kind of frame must have a table in codec/schema/phoenix.fbs, unless it is a compressed form of other frames. Then a
proxy records the link between two peers, of which only one has `--compression none`. No frame in either direction may be
compressed, and `flatc --json` must print each payload. With default options, the peers must send compact acks.
"""

import json
import re
import select
import socket
import subprocess
import threading

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import HOST, ROOT, Cluster, free_ports, within
from wire import COMPRESSED, KINDS, first_frame, table_of

SCHEMA = ROOT / "codec" / "schema" / "phoenix.fbs"


class Recorder(threading.Thread):
    """A proxy for one connection. `frames` lists the kind and the payload of each frame, of both directions.
    `dialled` has the bytes that the dialer has sent."""

    def __init__(self, target):
        super().__init__(daemon=True)
        self.target, self.frames, self.dialled = target, [], bytearray()
        self.door = socket.create_server((HOST, 0))
        self.port = self.door.getsockname()[1]
        self.start()

    def run(self):
        with self.door, self.door.accept()[0] as dialer, socket.create_connection((HOST, self.target)) as acceptor:
            streams = {dialer: b"", acceptor: b""}
            for end in streams:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            try:
                while data := (source := select.select(streams, [], [])[0][0]).recv(1 << 16):
                    streams[source] += data
                    if source is dialer:
                        self.dialled += data
                    while found := first_frame(streams[source]):
                        kind, payload, streams[source] = found
                        self.frames.append((KINDS[kind], payload))
                    (acceptor if source is dialer else dialer).sendall(data)
            except ConnectionError:
                pass


def record(cluster, compression, rounds, awaited=None):
    """Returns the frames between two peers with disks and a Raft group, while both are written to. The writes go on until
    there is a frame of the kind `awaited`."""
    def options(number):
        return "--frame-authentication", "off", "--bootstrap-expect", 1, "--data", cluster.folder / f"data{number}"

    first_port, second_port = free_ports(2)
    first = cluster.add(1, first_port, [], options=(*options(1), "--compression", compression)).start()
    first.ready()  # a founding would replace the connection
    recorder = Recorder(first_port)
    second = cluster.add(2, second_port, [recorder.port], options=options(2)).start()
    for peer in first, second:
        with peer.ready().client() as client:
            for command in [("INCR", "hits")] * rounds + [("SET", "large", "x" * 150_000)]:
                client(*command)
                expect(client("WAIT", 1, 20_000) == 1, f"expected the other peer to receive {command[0]}")

    def has_awaited():
        for peer in first, second:
            with peer.client() as client:
                client("INCR", "hits")
        return any(kind == awaited for kind, _ in recorder.frames)

    if awaited:
        within(20, has_awaited, f"a frame of the kind {awaited}")
    return list(recorder.frames)


def check_tables():
    included = re.findall(r'^include "(.*)";', SCHEMA.read_text(), re.MULTILINE)
    tables = set(re.findall(r"^table (\w+) \(kind", "".join((SCHEMA.parent / name).read_text() for name in included), re.MULTILINE))
    expected = {table_of(kind) for kind in KINDS.values() if kind not in COMPRESSED}
    expect(tables == expected, f"expected {SCHEMA.name} to include one table for each kind, found no partner for {tables ^ expected}")


def printed(flatc, folder, kind, payloads):
    """Returns the messages that flatc makes of the payloads."""
    files = [folder / f"{kind}-{index}.bin" for index in range(len(payloads))]
    for file, payload in zip(files, payloads):
        file.write_bytes(payload)
    done = subprocess.run([flatc, "--json", "--strict-json", "--raw-binary", "--root-type", f"phoenix.codec.wire.{table_of(kind)}",
                           "-o", folder, SCHEMA, "--", *files], capture_output=True, text=True)
    expect(done.returncode == 0, f"expected flatc to print frames of kind {kind}, found: {done.stdout}{done.stderr}")
    return [json.loads(file.with_suffix(".json").read_text()) for file in files]


def judge_frames(given, _random):
    check_tables()
    with Cluster(given.program) as cluster:
        frames = record(cluster, "none", given.rounds)
        kinds = {kind for kind, _ in frames}
        expect(not kinds & COMPRESSED, f"expected no compressed frames, found {kinds & COMPRESSED}")
        messages = {kind: printed(given.flatc, cluster.folder, kind, [payload for each, payload in frames if each == kind])
                    for kind in kinds}
    writers = [each["node"] for each in messages["batch"] if bytes(each["keys"]) == b"hits"]
    expect(writers == [1] * given.rounds + [2] * given.rounds, f"expected a batch for each INCR, found those of {writers}")
    acknowledged = {entry["number"] for each in messages["ack"] for entry in each.get("has", [])}
    expect(acknowledged >= {each["last"] for each in messages["batch"]}, f"expected a report for each batch, found {acknowledged}")
    say(f"flatc has printed {len(frames)} frames: {', '.join(sorted(kinds))}")
    with Cluster(given.program) as cluster:
        # The ack for a single write stays plain, so the first compact one may be a periodic report.
        record(cluster, "auto", given.rounds, "compact_ack")


if __name__ == "__main__":
    judge.run(judge_frames, __doc__, rounds=1000, short_rounds=20,
              add_options=lambda parser: parser.add_argument("--flatc", default="flatc"))
