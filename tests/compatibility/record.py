#!/usr/bin/env python3
"""Records the frames that two peers of the latest release exchange, for the test replay.cpp.

  record.py COMMIT [--old PHOENIX_PEER]

Writes recording.txt, and stores COMMIT in release.txt. Peer 2 dials peer 1 through a proxy that records every frame.
Clients write only to peer 1, which evicts old batches before peer 2 starts. Peer 2 therefore gets a state transfer.
Single batches follow (one of them in parts), then a group of batches that become visible together. Finally, peer 1
stops cleanly. A recording begins with the commit, the secret and the cluster's name. Each further line starts with
`acceptor` (a frame from peer 1), `dialer` (a frame from peer 2) or `content` (a final value of both peers). Frames are
in hexadecimal; `76*99;` stands for 99 bytes with the value 0x76.
"""

import argparse
import re
import selectors
import socket
import sys
import threading
from pathlib import Path

import release
from judge import expect, say
from peers.contents import read_all, until_equal
from peers.processes import HOST, Failed, UnprotectedCluster, free_ports, within
from wire import crc32c, first_frame

RECORDING = release.HERE / "recording.txt"
RECORDING_BYTES_MAX = 100 << 10
SECRET = "the secret of the recording"
CLUSTER = "recording"
BUFFER_BYTES = 1 << 20 # limit on the total size of the batches that a peer keeps
FRAME_BYTES = 128 << 10 # a larger value is sent in parts; a larger MULTI block is sent as a group of batches
LONG = 40 # longer values are represented by their size and checksum
EXPIRES_AT = 4102444800 # in 2100
BYTE_OR_RUN = re.compile(rb"(.)\1{7,}|.", re.DOTALL)


class Recorder:
    """A proxy for one connection. `frames` lists the frames that it forwarded, as (side, bytes)."""

    def __init__(self, target):
        self.target = target
        self.door = socket.create_server((HOST, 0))
        self.port = self.door.getsockname()[1]
        self.frames = []
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def work(self):
        dialer, _ = self.door.accept()
        self.door.close()
        acceptor = socket.create_connection((HOST, self.target))
        ways = {dialer: ("dialer", acceptor), acceptor: ("acceptor", dialer)}
        incomplete = {"dialer": b"", "acceptor": b""}
        with selectors.DefaultSelector() as selector:
            for end in ways:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                selector.register(end, selectors.EVENT_READ)
            while ways:
                for key, _ in selector.select():
                    side, other = ways[key.fileobj]
                    try:
                        data = key.fileobj.recv(1 << 16)
                    except ConnectionResetError:
                        data = b""
                    if not data:
                        dialer.close()
                        acceptor.close()
                        return
                    incomplete[side] = self.keep(side, incomplete[side] + data)
                    other.sendall(data)

    def keep(self, side, stream):
        """Adds the complete frames of the stream to `frames`, and returns the incomplete rest."""
        while found := first_frame(stream):
            rest = found[2]
            self.frames.append((side, stream[:len(stream) - len(rest)]))
            stream = rest
        return stream


def write_history(client, status):
    """Writes and removes keys of every type, and then writes more batches than the peer keeps."""
    client("MSET", "name", "ann", "city", "paris", "gone", "soon")
    client("INCRBY", "hits", 41)
    client("SADD", "fruits", "apple", "pear", "plum")
    client("SREM", "fruits", "pear")
    client("HSET", "user", "name", "ann", "age", 41)
    client("HINCRBY", "user", "age", 1)
    client("DEL", "gone")
    client("SET", "session", "open", "EXAT", EXPIRES_AT)
    client("SET", "long", "l" * (FRAME_BYTES * 3 // 2))
    for number in range(64):
        client("SET", "filler", str(number % 10) * (FRAME_BYTES // 2))
        # Without this wait, the next value would replace this one in the same batch.
        within(5, lambda: status()["pending_keys"] == 0, "a batch of its own for each value")
        if status()["evicted_batches"] > 0:
            break
    else:
        raise Failed("expected a peer to evict batches beyond --delta-buffer-bytes")
    client("SET", "filler", "short")


def write_live(client):
    """Runs write commands once peer 2 is linked. Waits for peer 2 after each command, so that no two share a batch."""
    for command in (("INCR", "hits"), ("SET", "name", "bob"), ("SADD", "fruits", "cherry"), ("SREM", "fruits", "apple"),
                    ("HSET", "user", "city", "rome"), ("HDEL", "user", "name"), ("DEL", "city"), ("PERSIST", "session"),
                    ("SET", "token", "t", "EXAT", EXPIRES_AT), ("SET", "large", "L" * (FRAME_BYTES * 3 // 2))):
        client(*command)
        expect(client("WAIT", 1, 5000) == 1, f"expected peer 2 to receive {command[0]}")
    client("MULTI")
    for number in range(3):
        client("SET", f"block:{number}", str(number) * (FRAME_BYTES // 2))
    client("INCR", "hits")
    client("EXEC")
    expect(client("WAIT", 1, 5000) == 1, "expected peer 2 to receive the MULTI block")


def text_of(value):
    return value if len(value) <= LONG else f"{len(value)}:{crc32c(value.encode()):08x}"


def describe(client):
    """Returns the content of a peer, with a line for each value. replay.cpp describes its node in the same format."""
    lines = []
    for key, (kind, content) in read_all(client).items():
        if kind == "string":
            lines.append(f"string {key} {text_of(content)}")
        elif kind == "set":
            lines += [f"member {key} {member}" for member in content]
        else:
            lines += [f"field {key} {name} {text_of(value)}" for name, value in content]
        if (deadline := client("EXPIRETIME", key)) >= 0:
            lines.append(f"deadline {key} {deadline}")
    return sorted(lines)


def hexadecimal(data):
    return "".join(f"{found[1].hex()}*{len(found[0])};" if found[1] else found[0].hex() for found in BYTE_OR_RUN.finditer(data))


def record(program):
    """Returns the frames between two peers, and the content that both have in the end."""
    with UnprotectedCluster(program, CLUSTER, SECRET) as cluster:
        listen, also_listen = free_ports(2)
        recorder = Recorder(listen)
        options = ("--delta-buffer-bytes", BUFFER_BYTES)
        first = cluster.add(1, listen, (), options=options)
        second = cluster.add(2, also_listen, (recorder.port,), options=options)
        with first.start().ready().client() as client:
            write_history(client, first.status)
            second.start().ready()
            write_live(client)
            with second.client() as other:
                until_equal((client, other), 5)
            content = describe(client)
        expect(second.status()["transfers_joined"] == 1, "expected peer 2 to receive a state transfer")
        first.stop()
        recorder.thread.join(5)
        return recorder.frames, content


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", metavar="COMMIT", help="the commit of the release")
    parser.add_argument("--old", type=Path, metavar="PHOENIX_PEER", help="the phoenix-peer of that commit, if it is already built")
    given = parser.parse_args()
    commit = release.full_hash(given.commit)
    frames, content = record(given.old or release.build_peer(commit))
    lines = [f"release {commit}", f"secret {SECRET}", f"cluster {CLUSTER}",
             *(f"{side} {hexadecimal(data)}" for side, data in frames), *(f"content {each}" for each in content)]
    text = "\n".join(lines) + "\n"
    expect(len(text) <= RECORDING_BYTES_MAX, f"expected a recording of at most {RECORDING_BYTES_MAX} bytes, found {len(text)}")
    release.NAME_FILE.write_text(commit + "\n")
    RECORDING.write_text(text)
    say(f"{RECORDING.name}: {len(frames)} frames and {len(content)} values of {commit}, {len(text):,} bytes")


if __name__ == "__main__":
    try:
        main()
    except Failed as failure:
        sys.exit(f"FAILED: {failure}")
