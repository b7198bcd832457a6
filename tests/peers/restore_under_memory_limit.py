#!/usr/bin/env python3
"""A cluster restores its own backup under the same memory limit, and its resident memory stays near that limit.

  restore_under_memory_limit.py PHOENIX_PEER [--rounds N] [--seed N] [--short] [--limit MIB] [--only NAME]

The data is one hash or set of half the limit, or as many small keys as the cluster takes. It is restored after
a FLUSHALL, and then again over itself. The short version has only the ordinary hash.
"""

import re
import time
from pathlib import Path

import judge
from judge import expect, say
from members import until
from peers.processes import Cluster
from peers.resp import ReplyError
from raft_group import Admin, ask, start_group, until_served
from restore_after_flushall import until_placed

MIB = 1 << 20
FLAGS = ("--placed-prefix", "p:", "--placed-shards", 4, "--placed-factor", 2)


def used_memory(peer):
    return int(re.search(r"used_memory:(\d+)", ask(peer, "INFO", "memory"))[1])


def peak_memory(peer):
    """Returns the highest resident size since the last call."""
    process = Path(f"/proc/{peer.process.pid}")
    peak = int(re.search(r"VmHWM:\s*(\d+)", (process / "status").read_text())[1]) << 10
    (process / "clear_refs").write_text("5")
    return peak


def write(client, command, first):
    """Sends 200 commands, from command(first) on. Returns false if the peer is full."""
    try:
        client.pipeline([*map(command, range(first, first + 200)), ("WAIT", 1, 20_000)])
    except ReplyError as refused:
        expect("OOM" in str(refused), f"expected only OOM errors, found {refused}")
        return False
    return True


def one_collection(key, is_hash):
    def fill(peers, limit, random):
        words = lambda number: (number, random.randbytes(1000)) if is_hash else (f"{number}:{'x' * 200}",)
        command = lambda number: ("HSET" if is_hash else "SADD", key, *words(number))
        with peers[0].client() as client:
            for first in range(0, limit // 2 // (1000 if is_hash else 250), 200):
                until(lambda: write(client, command, first), "room for the collection")
        if not is_hash:
            return [("SCARD", key), ("SISMEMBER", key, words(7)[0]), ("TTL", key)]
        # A counter and its register may be saved in different parts.
        with peers[0].client() as client:
            client.pipeline([("HSET", key, 0, 5), ("HINCRBY", key, 0, 3), ("HINCRBY", key, "n", 2), ("WAIT", 1, 20_000)])
        return [("HLEN", key), ("HMGET", key, 0, "n"), ("HSTRLEN", key, 7), ("TTL", key)]
    return fill


def many_counters(peers, limit, random):
    with peers[0].client() as client:
        client.pipeline(("HSET", "votes", number, 5) for number in range(0, 6000, 2))
        client.pipeline(("HINCRBY", "votes", number, number - 5) for number in range(6000))
        client.pipeline([("EXPIREAT", "votes", 4_000_000_000), ("WAIT", 1, 20_000)])
    return [("HLEN", "votes"), ("HMGET", "votes", *range(6000)), ("EXPIRETIME", "votes")]


def small_keys(prefix, size):
    def fill(peers, limit, random):
        command = lambda number: ("SET", f"{prefix}k{number}", "x" * size)
        with peers[0].client() as client:
            # Buffers that come free after the first refusal leave room for more.
            refusals, first = 0, 0
            while refusals < 5:
                if write(client, command, first):
                    first += 200
                else:
                    refusals += 1
                    time.sleep(0.3)
        return [("DBSIZE",), ("GET", f"{prefix}k7")]
    return fill


DATA = {"hash": one_collection("carts", True),
        "placed_set": one_collection("p:tags", False),
        "counters": many_counters,
        "consensus_hash": one_collection("raft:carts", True),
        "consensus_set": one_collection("raft:tags", False),
        "small_keys": small_keys("", 300),
        "small_placed_keys": small_keys("p:", 1000),
        "small_consensus_keys": small_keys("raft:", 1000)}


def save_and_restore(given, random, name):
    is_bounded = not re.search(rb"__[at]san_init", given.program.read_bytes())
    admin, limit = Admin(given), given.limit * MIB
    with Cluster(given.program) as cluster:
        peers = start_group(cluster, options=(*FLAGS, "--memory-max", limit))
        until_placed(peers)
        empty = [peer.memory_bytes() for peer in peers]
        queries = DATA[name](peers, limit, random)
        answers = lambda peer: [until_served(peer, *query) for query in queries]
        until(lambda: answers(peers[0]) == answers(peers[1]) == answers(peers[2]), "the peers to agree")
        saved = answers(peers[0])
        say(f"{name}: {saved[0]} entries in {max(map(used_memory, peers)) / MIB:.1f} of {given.limit} MiB")

        def run(text, verb, *flags):
            for peer in peers:
                peak_memory(peer)
            admin.expect(0, text, verb, cluster.folder / "night", *flags, at=peers[0])
            until(lambda: all(answers(peer) == saved for peer in peers), "all peers to have the saved data")
            ratio = max((peak_memory(peer) - before) / limit for peer, before in zip(peers, empty))
            say(f"  {' '.join((verb, *flags))}: at most {ratio:.2f} times the limit above an empty peer")
            expect(ratio <= 1.3 or not is_bounded, "expected at most 1.3 times the limit")

        run("Saved", "backup")
        ask(peers[0], "FLUSHALL")
        until(lambda: not any(until_served(peer, "DBSIZE") for peer in peers), "the FLUSHALL to reach all peers")
        run(" restored, 0 present", "restore")
        run(" restored, 0 present", "restore", "--overwrite")


def add_options(parser):
    parser.add_argument("--limit", type=int, metavar="MIB", help="the limit of each peer (default: 64; 24 with --short)")
    parser.add_argument("--only", choices=DATA, help="try only this kind of data")


def main(given, random):
    given.limit = given.limit or (24 if given.short else 64)
    for _ in range(given.rounds):
        for name in [given.only] if given.only else ["hash"] if given.short else DATA:
            save_and_restore(given, random, name)


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=1, short_rounds=1, add_options=add_options)
