#!/usr/bin/env python3
"""Measures the longest turn of three peers, in CPU time, while they handle collections of 100,000 elements.

  long_turns.py PHOENIX_PEER [--rounds N] [--seed N]

Work that goes in steps must stay below 30 ms. Atomic changes take one turn by design; their times are only printed.
Each figure is the lowest of the rounds, since a virtual core's pauses count as CPU time. Needs an optimized build.
"""

import time

import search_path  # noqa: F401
import judge
from full_memory import info
from judge import expect, say
from peers.processes import Cluster, within
from raft_group import Admin, start_group

ELEMENTS = 100_000
TURN_MS_MAX = 30


class Turns:
    def __init__(self, peers):
        self.clients = [peer.client() for peer in peers]
        for client in self.clients:
            client("HELLO", 3)

    def of(self, work, seconds=0):
        """Returns the longest turn of any peer, in ms, during work() and for some seconds after its replication."""
        for client in self.clients:
            client("PHOENIX.TURNS", "START")
        work()
        self.clients[0].pipeline([("INCR", "done"), ("WAIT", 2, 30_000)])
        time.sleep(seconds)
        return max(client("PHOENIX.TURNS", "STOP")["longest_ns"] for client in self.clients) / 1e6


def measure(given, random):
    """Yields the name of each piece of work, whether it goes in steps, and its longest turn."""
    with Cluster(given.program) as cluster:
        peers = start_group(cluster, options=("--placed-prefix", "p:", "--placed-shards", 2, "--placed-factor", 2))
        turns, clients = Turns(peers), [peer.client() for peer in peers]
        one = clients[0]
        names = [f"user:{n}" for n in random.sample(range(ELEMENTS), ELEMENTS)]

        def fill(command, key, *value):
            one.pipeline((command, key, *[word for name in names[at:at + 100] for word in (name, *value)])
                         for at in range(0, ELEMENTS, 100))

        def remove(*command):
            less = int(info(peers[0], "used_memory_dataset")) - 150 * ELEMENTS
            one(*command)
            within(60, lambda: int(info(peers[0], "used_memory_dataset")) < less, "the memory to be freed")

        def fill_journal():
            with peers[0].client() as client:  # `one` would also wait for the copies of its placed keys
                for _ in range(100):
                    client.pipeline([("SET", "filler", "x" * 1_000_000), ("WAIT", 1, 30_000)])

        def miss_entries():
            for other in 1, 2:
                clients[2]("PHOENIX.LINK", "DOWN", other)
            fill("HSET", "hash", "changed")
            fill_journal()
            for other in 1, 2:
                clients[2]("PHOENIX.LINK", "UP", other)

        def count(key):
            one.pipeline(("HINCRBY", key, name, 1) for name in names)

        for prefix, kind in ("", "ordinary"), ("p:", "placed"):
            yield f"HSET and SADD, {kind}", True, turns.of(
                lambda: (fill("HSET", prefix + "hash", "v"), fill("SADD", prefix + "set")))
            for command, key in ("HGETALL", "hash"), ("SMEMBERS", "set"):
                yield f"{command}, {kind}", not prefix, turns.of(lambda: [c(command, prefix + key) for c in clients])
        yield "a snapshot", True, turns.of(fill_journal, 1)
        yield "a transfer that changes all fields of a hash", False, turns.of(miss_entries, 1)
        yield "a backup", True, turns.of(
            lambda: Admin(given).expect(0, "Saved", "backup", cluster.folder / "all", at=peers[0]))
        for prefix, kind in ("", "ordinary"), ("p:", "placed"):
            yield f"DEL of a hash, {kind}", True, turns.of(lambda: one("DEL", prefix + "hash"), 2)
        yield "HINCRBY", True, turns.of(lambda: (count("expired"), count("deleted")), 3)
        yield "the expiry of a hash of counters", True, turns.of(lambda: remove("PEXPIRE", "expired", 1), 3)
        yield "DEL of a hash of counters", False, turns.of(lambda: remove("DEL", "deleted"), 3)


def main(given, random):
    lowest = {}
    for _ in range(given.rounds):
        for name, is_stepped, ms in measure(given, random):
            lowest[name, is_stepped] = min(ms, lowest.get((name, is_stepped), ms))
    for (name, is_stepped), ms in lowest.items():
        say(f"{ms:6.1f} ms  {name}{'' if is_stepped else ' (atomic)'}")
    long = [name for (name, is_stepped), ms in lowest.items() if is_stepped and ms > TURN_MS_MAX]
    expect(not long, f"expected turns of at most {TURN_MS_MAX} ms, found longer ones in: {'; '.join(long)}")


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=3, short_rounds=1)
