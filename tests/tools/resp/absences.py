#!/usr/bin/env python3
"""Peers with little memory go on without an absent one. No write is refused, and no key outlives its deadline.

  absences.py PHOENIX_PEER [--seed N] [--short]
"""

import itertools
import time

import search_path  # noqa: F401
import judge
from client_memory import MIB, process_bytes
from full_memory import info
from judge import expect, say
from peers.processes import Cluster, Delayed, best_of, within
from peers.resp import ReplyError
from raft_group import ask, start_group, until_served

LIMIT = 16 * MIB
NUMBERS = itertools.count()


def set_links(state, peer, *others):
    for other in others:
        ask(peer, "PHOENIX.LINK", state, other.number)
        ask(other, "PHOENIX.LINK", state, peer.number)


def write_sessions(peer, total):
    """Writes `total` bytes at up to 5 MB/s, in keys that live for 0.2 s."""
    with peer.client() as client:
        for _ in range(total // 200_000):
            try:
                client.pipeline([("SET", f"session:{next(NUMBERS)}", "x" * 10_000, "PX", 200) for _ in range(20)])
            except ReplyError as refused:
                raise Delayed(f"expected room for short-lived keys, found {refused}") from None
            time.sleep(0.04)


def until_absent(peer, absent):
    within(20, lambda: peer.status()["gc"]["absent"] == [absent.number], f"{absent.name} to count as absent")


def the_survivor_of_a_pair_frees_expired_keys(given):
    with Cluster(given.program) as cluster:
        one, two = cluster.mesh(["auto"] * 2, options=("--memory-max", LIMIT))
        within(20, lambda: not one.status()["time_provisional"], "the cluster time to be confirmed")
        two.kill()
        until_absent(one, two)
        write_sessions(one, (2 if given.short else 10) * LIMIT)
        expect(int(info(one, "phoenix_early_expirations")) > 0, "expected the early expirations to be counted")


def an_expired_limit_does_not_return_without_a_deadline(given):
    with Cluster(given.program) as cluster:
        one, two, away = peers = cluster.mesh(["auto"] * 3, options=("--memory-max", LIMIT))
        with one.client() as client:
            client.pipeline([("SET", "deleted", "x"), ("INCR", "limit"), ("EXPIRE", "limit", 3)])
            expect(client("WAIT", 2, 10_000) == 2, "expected all peers to get the keys")
        set_links("DOWN", away, one, two)
        if ask(away, "INCR", "limit") != 2:
            raise Delayed("expected the second hit within the window")
        ask(one, "DEL", "deleted")
        until_absent(one, away)
        within(10, lambda: not ask(one, "EXISTS", "limit"), "the window to end")
        write_sessions(one, 2 * LIMIT)
        expect(one.status()["gc"]["early_collections"] > 0, "expected peer 1 to forget without peer 3")
        set_links("UP", away, one, two)
        ask(away, "SET", "healed", 1)
        ask(one, "SET", "answered", 1)
        # ask() fails if a peer answers -LOADING.
        within(30, lambda: all(ask(peer, "MGET", "healed", "answered", "deleted") == ["1", "1", None] for peer in peers),
               "both sides to merge")
        found = [ask(peer, "TTL", "limit") for peer in peers]
        expect(found == [-2] * 3, f"expected the limit to stay expired, found the TTLs {found}")


def a_restart_after_a_split_needs_little_more_than_the_keys(given):
    limit = (32 if given.short else 64) * MIB
    with Cluster(given.program) as cluster:
        peers = start_group(cluster, options=("--memory-max", limit))
        idle = max(process_bytes(peer, "VmHWM") for peer in peers)
        set_links("DOWN", *peers)
        set_links("DOWN", *peers[1:])
        for peer in peers:
            with peer.client() as client:
                try:
                    while True:
                        client.pipeline([*(("SET", f"key:{next(NUMBERS)}", "x" * 8000) for _ in range(50)), ("WAITAOF", 1, 0, 0)])
                except ReplyError as refused:
                    expect(str(refused).startswith("OOM"), f"expected OOM, found {refused}")
        keys = sum(ask(peer, "DBSIZE") for peer in peers)
        time.sleep(1 if given.short else 10)
        for peer in peers:
            peer.kill()
        cluster.start()
        within(90, lambda: all(until_served(peer, "DBSIZE") == keys for peer in peers), "all keys at all peers")
        rest = max(limit, min(time.sleep(0.2) or int(info(peer, "used_memory")) for peer in peers * 3))
        grown = max(process_bytes(peer, "VmHWM") for peer in peers) - idle
        expect(grown <= 1.3 * rest, f"expected a peer to grow by at most 1.3 times {rest:,} bytes, found {grown:,}")


def main(given, _):
    for check in (the_survivor_of_a_pair_frees_expired_keys, an_expired_limit_does_not_return_without_a_deadline,
                  a_restart_after_a_split_needs_little_more_than_the_keys):
        best_of(3, check, given)
        say(check.__name__.replace("_", " "))


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=1, short_rounds=1)
