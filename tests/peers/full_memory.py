#!/usr/bin/env python3
"""Near --memory-max, peers free expired keys at once and evict cached ones, instead of refusing writes.

  full_memory.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Each round writes about as much as the limit, to ordinary and to placed keys.
"""

import time

import judge
from judge import expect, say
from peers.processes import Cluster, Delayed, within
from peers.resp import ReplyError, encode
from raft_group import ask, start_group, until_served

LIMIT = 32 << 20
OPTIONS = ("--memory-max", LIMIT, "--placed-prefix", "placed:", "--placed-shards", 4)


def info(peer, name):
    return dict(line.split(":", 1) for line in ask(peer, "INFO").splitlines() if ":" in line)[name]


def write(client, commands):
    """Waits for the other peers, too, so that a slow machine builds up no backlog."""
    client.socket.sendall(b"".join(map(encode, [*commands, ("WAIT", 2, 10_000)])))
    for reply in [client.element() for _ in range(len(commands) + 1)]:
        if isinstance(reply, ReplyError):
            raise Delayed(f"expected no refusal of {commands[0][1]} and the following keys, found {reply}")


def check_expiry(peers, prefix, rounds):
    """At most a tenth of the limit is alive."""
    with peers[1].client() as client:
        for step in range(40 * rounds):
            write(client, [("SET", f"{prefix}{step}.{each}", "x" * 50_000, "PX", 50) for each in range(20)])
            time.sleep(0.025)
    say(f"{40 * rounds} MB of short-lived keys with the prefix {prefix} were accepted")


def check_eviction(peers, rounds):
    count = 2000 * rounds
    with peers[0].client() as client, peers[1].client() as second, peers[2].client() as third:
        write(client, [("SET", "session", "kept"), ("SET", "cache:read", "kept")])
        for first in range(0, count, 20):
            write(client, [("SET", f"cache:{number}", "x" * 20_000, "EX", 3600) for number in range(first, first + 20)])
            for reader in client, second, third: # any peer may evict, and knows only its own reads
                expect(reader("GET", "cache:read") == "kept", "expected that a key which is read all the time stays")
        expect(client("INCR", "hits") == 1, "expected that a full cache leaves room for a counter")
        expect(until_served(peers[0], "SET", "raft:lock", "me", "NX", "PX", 5000) == "OK", "expected room for a lock")
    expect(ask(peers[2], "GET", "session") == "kept", "expected that other keys are never evicted")
    within(10, lambda: len({len(ask(peer, "KEYS", "cache:*")) for peer in peers}) == 1, "all peers to have the same keys")
    left = len(ask(peers[0], "KEYS", "cache:*")) - 1
    evictions = [int(info(peer, "evicted_keys")) for peer in peers]
    evicted = sum(evictions)
    expect(left * 20_000 > LIMIT / 4, f"expected the cache to keep much of the limit, found {left} keys")
    expect(count - left <= evicted < 2 * (count - left), f"expected about {count - left} evictions, found {evicted}")
    within(10, lambda: ask(peers[0], "DBSIZE") - ask(peers[0], "EXISTS", "raft:lock") == left + 3, "DBSIZE to omit evicted keys")
    expect(info(peers[0], "maxmemory_policy") == "allkeys-lru", "expected a policy that evicts")
    say(f"{left} of {count} cached keys are left after {evictions} evictions")


def check_new_limit(peers):
    """The status explains the resident memory of a full cache, which then shrinks to a lower limit."""
    def is_explained():
        found = dict(line.split(":", 1) for line in ask(peers[0], "INFO", "memory").splitlines() if ":" in line)
        purposes = {name: int(size) for name, size in found.items() if name.startswith("mem_")}
        return (sum(purposes.values()) == int(found["used_memory_rss"]) and purposes["mem_other"] < LIMIT / 4 and
                min(purposes["mem_consensus_keys"], purposes["mem_raft_logs"], purposes["mem_batch_logs"]) > 0)

    within(10, is_explained, lambda: f"the lines mem_* to add up, found {ask(peers[0], 'INFO', 'memory')}")
    for peer in peers:
        ask(peer, "CONFIG", "SET", "maxmemory", "16mb")
    within(10, lambda: all(int(info(peer, "used_memory")) <= 16 << 20 for peer in peers), "the cache to shrink")
    expect(ask(peers[1], "GET", "session") == "kept" and ask(peers[1], "KEYS", "cache:*"), "expected keys to remain")


def judge_memory(given, _):
    with Cluster(given.program) as cluster:
        peers = start_group(cluster, options=(*OPTIONS, "--cache-prefix", "cache:"))
        within(30, lambda: all(info(peer, "placed_settled") == "1" for peer in peers), "the shards to be placed")
        for prefix in "brief:", "placed:":
            check_expiry(peers, prefix, given.rounds)
        # Sanitizers replace the allocator, so that the peer cannot count its memory.
        if int(info(peers[0], "used_memory")) < 1 << 20:
            judge.skip("this build does not count its memory")
        check_eviction(peers, given.rounds)
        check_new_limit(peers)


if __name__ == "__main__":
    judge.run(judge_memory, __doc__, rounds=10, short_rounds=1)
