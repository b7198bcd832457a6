#!/usr/bin/env python3
"""Near --memory-max, peers free expired keys at once. Then they refuse writes, and drop no key.

  full_memory.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Each round writes about as much as the limit, to ordinary and to placed keys.
"""

import time

import search_path  # noqa: F401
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


def check_refusal(peers):
    """Fills the peers, and returns the number of keys that they have accepted."""
    with peers[0].client() as client:
        for count in range(2 * LIMIT // 200_000):
            try:
                client.pipeline([("SET", f"kept:{count}", "x" * 200_000, "EX", 3600), ("WAIT", 2, 10_000)])
            except ReplyError as refused:
                expect(str(refused).startswith("OOM"), f"expected OOM, found {refused}")
                break
    expect(LIMIT / 4 < count * 200_000 < LIMIT, f"expected the keys to take much of the limit, found {count}")
    within(10, lambda: all(len(ask(peer, "KEYS", "kept:*")) == count for peer in peers), "all peers to keep all keys")
    expect(info(peers[0], "maxmemory_policy") == "noeviction", "expected the policy that drops no keys")
    say(f"{count} keys were accepted before the first refusal")
    return count


def check_new_limit(peers, count):
    """The status explains the resident memory of a full peer, which keeps its keys under a lower limit."""
    def is_explained():
        found = dict(line.split(":", 1) for line in ask(peers[0], "INFO", "memory").splitlines() if ":" in line)
        purposes = {name: int(size) for name, size in found.items() if name.startswith("mem_")}
        return (sum(purposes.values()) == int(found["used_memory_rss"]) and purposes["mem_other"] < LIMIT / 4 and
                min(purposes["mem_raft_logs"], purposes["mem_batch_logs"]) > 0)

    within(10, is_explained, lambda: f"the lines mem_* to add up, found {ask(peers[0], 'INFO', 'memory')}")
    for peer in peers:
        ask(peer, "CONFIG", "SET", "maxmemory", "16mb")
    for peer in peers:
        expect(ask(peer, "CONFIG", "GET", "maxmemory")[-1] == str(16 << 20), "expected the new limit")
        expect(len(ask(peer, "KEYS", "kept:*")) == count, "expected all keys to remain")


def judge_memory(given, _):
    with Cluster(given.program) as cluster:
        peers = start_group(cluster, options=OPTIONS)
        within(30, lambda: all(info(peer, "placed_settled") == "1" for peer in peers), "the shards to be placed")
        for prefix in "brief:", "placed:":
            check_expiry(peers, prefix, given.rounds)
        # Sanitizers replace the allocator, so that the peer cannot count its memory.
        if int(info(peers[0], "used_memory")) < 1 << 20:
            judge.skip("this build does not count its memory")
        expect(until_served(peers[0], "SET", "raft:lock", "me", "NX") == "OK", "expected room for a lock")
        check_new_limit(peers, check_refusal(peers))


if __name__ == "__main__":
    judge.run(judge_memory, __doc__, rounds=10, short_rounds=1)
