#!/usr/bin/env python3
"""Values of up to 16 MiB arrive unchanged on every path, and no turn of a peer's event loop is long.

  large.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Three peers form a line, and the last one keeps its data on disk. A client of the first peer writes, overwrites and deletes
large strings and fields. All peers are then killed. The last one must restore the values from its disk, and pass them on to
the others. The test measures the CPU time of each peer's longest turn in each round. Without --short, the median of
these times must not exceed 5 ms.
"""

import re
import statistics

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import Cluster, free_ports, within
from peers.resp import encode

MIB = 1 << 20
TURN_MS = 5


def read(client, *command):
    """Returns a string reply as bytes."""
    client.socket.sendall(encode(command))
    size = int(client.line()[1:])
    return None if size < 0 else client.take(size)


def expect_contents(peer, contents):
    with peer.client() as client:
        for command, value in contents.items():
            expect(read(client, *command) == value, f"expected {peer.name} to answer {' '.join(command)} with the last value")


def write(client, random, largest):
    """Sends all writes before it reads a reply. Returns the expected replies to reads, by command."""
    values = [random.randbytes(size) for size in (largest, largest, MIB // 4, *(random.randrange(MIB // 4, MIB) for _ in range(4)))]
    client.pipeline([("SET", "string", values[0]), ("SET", "small", "before"), ("SET", "string", values[1]),
                     ("HSET", "hash", "one", values[2], "small", "tea", "two", values[3]),
                     ("SET", "gone", values[4]), ("DEL", "gone"), ("MSET", "pair", values[5], "small", "after"),
                     ("SET", "longer", values[6]), ("APPEND", "longer", "!")])
    return {("GET", "string"): values[1], ("HGET", "hash", "one"): values[2], ("HGET", "hash", "two"): values[3],
            ("HGET", "hash", "small"): b"tea", ("GET", "gone"): None, ("GET", "pair"): values[5],
            ("GET", "small"): b"after", ("GET", "longer"): values[6] + b"!"}


def turns(peer, what):
    with peer.client() as client:
        client("HELLO", 3)
        return client("PHOENIX.TURNS", what)


def judge_large(given, random):
    with Cluster(given.program) as cluster:
        ports = free_ports(3)
        first = cluster.add(1, ports[0], [ports[1]])
        cluster.add(2, ports[1], [ports[0], ports[2]], "asio")
        last = cluster.add(3, ports[2], [ports[1]], options=("--data", cluster.folder / "data", "--durability", "disk"))
        longest_ms = {peer: [] for peer in cluster.start()}
        with first.client(90) as client:
            for _ in range(given.rounds):
                for peer in cluster.peers:
                    turns(peer, "START")
                contents = write(client, random, (3 if given.short else 16) * MIB)
                expect(client("WAIT", 2, 60_000) == 2, "expected both other peers to acknowledge the writes")
                for peer in cluster.peers:
                    expect_contents(peer, contents)
                    longest_ms[peer].append(turns(peer, "STOP")["longest_ns"] / 1e6)
        with last.client(90) as client:
            client("SET", "durable", "yes")
        for peer in cluster.peers:
            # Pauses of a virtual CPU count as CPU time, so single rounds can have long turns.
            longest = statistics.median(longest_ms[peer])
            say(f"{peer.name}: the longest turn took {longest:.1f} ms")
            expect(longest > 0 and (given.short or longest <= TURN_MS), f"expected turns of at most {TURN_MS} ms")

        for peer in cluster.peers:
            peer.kill()
        cluster.start()
        expect_contents(last, contents)
        with last.client() as client:
            used = int(re.search(r"used_memory:(\d+)", client("INFO", "memory"))[1])
        expect(used > sum(len(value or b"") for value in contents.values()), f"expected used_memory to count the values, found {used}")
        within(60, lambda: first.status()["vector"] == last.status()["vector"], "the first peer to catch up")
        expect_contents(first, contents)
        with last.client() as client:
            client("PHOENIX.REPAIR")
        within(60, lambda: [row["keys"] for row in last.status()["compared"]] == ["equal"] * 2, "equal hashes")


if __name__ == "__main__":
    judge.run(judge_large, __doc__, rounds=4, short_rounds=1)
