#!/usr/bin/env python3
"""The resident size of a peer stays near its memory limit, with the largest values and with slow subscribers.

  memory_under_pressure.py PHOENIX_PEER [--rounds N] [--seed N]
"""

import itertools
import os
from contextlib import ExitStack, suppress

import search_path  # noqa: F401
import judge
from client_memory import MIB, process_bytes, reply_or_error
from full_memory import info
from judge import expect, say
from peers.processes import Cluster, within
from peers.resp import ReplyError, encode
from raft_group import ask
from restore import until_placed

LIMIT = 64 * MIB
NUMBERS = itertools.count()


def put(peer, size, total, others=2):
    """Writes `total` bytes in values of this size."""
    with peer.client() as client:
        for _ in range(total // 500_000):
            client.pipeline([*(("SET", f"key:{next(NUMBERS)}", os.urandom(size)) for _ in range(500_000 // size)),
                             ("WAIT", others, 10_000)])


def peak_ratio(peers, empty, limit):
    return max(process_bytes(peer, "VmHWM") - process_bytes(peer, "RssFile") - empty for peer in peers) / limit


def expect_peak(what, peers, empty, limit):
    peak = peak_ratio(peers, empty, limit)
    say(f"{what:18}{peak:.2f} times the limit")
    expect(peak <= 1.3, "expected at most 1.3 times the limit")


def largest_values(cluster):
    """A peer takes values of a third of its limit. A larger one is refused, and the connection stays."""
    limit = 2 * LIMIT
    peers = cluster.mesh(["auto"] * 3, options=("--memory-max", limit))
    empty, value = max(process_bytes(peer, "RssAnon") for peer in peers), "v" * (limit // 3)
    with peers[0].client() as client:
        for size in len(value) + 1, limit:
            client.socket.sendall(encode(("SET", "key:large", bytes(size))) + encode(("EXISTS", "key:large")))
            replies = reply_or_error(client), reply_or_error(client)
            expect(f"at most {len(value)} bytes" in replies[0] and replies[1] == 0, f"expected a refusal, found {replies}")
        for _ in range(2):
            client.pipeline([("SET", "key:large", value), ("WAIT", 2, 10_000)])
            expect(all(ask(peer, "STRLEN", "key:large") == len(value) for peer in peers), "expected the value at all peers")
        expect(ask(peers[1], "GET", "key:large") == value, "expected to read the value")
    expect_peak("largest_values", peers, empty, limit)


def largest_value_on_disk(cluster):
    """One value may be larger than the queue of the disk."""
    peer, = cluster.mesh(["auto"], options=("--memory-max", 2 * LIMIT, "--data", cluster.folder / "data"))
    with peer.client() as client:
        client.pipeline([("SET", "large", os.urandom(2 * LIMIT // 3)), ("SET", "small", 1), ("WAITAOF", 1, 0, 20_000)])
    expect("interrupted" not in peer.log_text(), "expected the journal to take both values")


def placed_values(cluster):
    """A placed value is copied on its way, and the copies count, too."""
    peers = cluster.mesh(["auto"] * 3, options=("--memory-max", LIMIT, "--placed-prefix", "key:",
                                                "--placed-shards", 8, "--placed-factor", 2))
    until_placed(peers)
    empty = max(process_bytes(peer, "RssAnon") for peer in peers)
    for number in range(4):
        put(peers[0], 50_000, LIMIT // 16, others=1)
        expect(ask(peers[0], "SET", f"key:large{number}", os.urandom(LIMIT // 9)) == "OK", "expected the value to be stored")
    expect_peak("placed_values", peers, empty, LIMIT)


def growing_set(cluster):
    """One set grows until it is refused, and its deletion makes room again."""
    peers = cluster.mesh(["auto"] * 3, options=("--memory-max", LIMIT))
    empty = max(process_bytes(peer, "RssAnon") for peer in peers)
    with peers[0].client() as client:
        try:
            while True:
                client.pipeline([*(("SADD", "index", os.urandom(500)) for _ in range(500)), ("WAIT", 2, 10_000)])
        except ReplyError as refused:
            expect(str(refused).startswith("OOM"), f"expected OOM, found {refused}")
    ask(peers[0], "DEL", "index")
    within(10, lambda: int(info(peers[0], "used_memory")) < LIMIT // 2, "the set to be freed")
    put(peers[0], 4000, LIMIT // 4)
    expect_peak("growing_set", peers, empty, LIMIT)


def many_subscribers(cluster):
    """Two hundred subscribers read nothing from a peer whose small limit is filled with keys."""
    limit = 16 * MIB
    peer, = cluster.mesh(["auto"], options=("--memory-max", limit))
    empty = process_bytes(peer, "RssAnon")
    with ExitStack() as stack:
        writer, *slow = (stack.enter_context(peer.client()) for _ in range(201))
        with suppress(ReplyError):
            put(peer, 50_000, 2 * limit, others=0)
        for client in slow:
            client("SUBSCRIBE", "news")
        for _ in range(800):
            writer("PUBLISH", "news", bytes(7000))
    expect_peak("many_subscribers", [peer], empty, limit)


def main(given, _):
    for situation in [largest_values, largest_value_on_disk, placed_values, growing_set, many_subscribers] * given.rounds:
        with Cluster(given.program) as cluster:
            situation(cluster)


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=1, short_rounds=1)
