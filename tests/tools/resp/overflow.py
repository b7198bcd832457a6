#!/usr/bin/env python3
"""A peer catches up after it has missed more changes than its peers buffer. Writes stay fast and memory stays bounded.

  overflow.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Each of three peers keeps only the latest 1 MiB of changes for the others. Proxies cut one peer off from the other two.
Meanwhile, clients write 50 MiB to the other two, and remove keys that the disconnected peer still has. Clients write to
the disconnected peer, too. Then the proxies forward data again, while writing continues. No reply may take longer than
50 ms.
"""

import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from partitions import Scene
from peers.processes import Cluster, expect_timely, within
from proxies import Proxies
from writer import Writer

MIB = 1 << 20
BUFFER_BYTES = MIB
VALUE_BYTES = 1024
KEYS = 8192 # limits how much data a peer holds
STALL_SECONDS = 0.05
# The memory that a peer may use for its keys (including the overhead of sets and hashes), buffers and a state transfer.
MEMORY_BYTES = 64 * MIB + 6 * KEYS * VALUE_BYTES


def change(random, number):
    key, what = random.randrange(KEYS), random.random()
    if what < 0.8:
        return "SET", f"value:{key}", f"{random.getrandbits(64):016x}" * (VALUE_BYTES // 16)
    if what < 0.86:
        return "DEL", f"value:{key}"
    if what < 0.91:
        return "SADD", f"set:{key % 16}", f"element:{key}"
    if what < 0.95:
        return "SREM", f"set:{key % 16}", f"element:{key}"
    if what < 0.98:
        return "HSET", f"hash:{key % 16}", f"field:{key}", number
    return "HDEL", f"hash:{key % 16}", f"field:{key}"


def fill(peer):
    """Writes the initial keys, which reach all peers before the cut. Later, remove_old() removes half of these keys."""
    with peer.client() as client:
        client.pipeline(("SET", f"old:{number}", "x" * 100) for number in range(2000))
        client.pipeline(("SADD", "old", f"element:{number}") for number in range(2000))


def remove_old(peer):
    with peer.client() as client:
        client.pipeline(("DEL", f"old:{number}") for number in range(1000))
        client.pipeline(("SREM", "old", f"element:{number}") for number in range(1000))


def judge_overflow(given, random):
    total = (6 if given.short else 50) * MIB
    stall = 1.0 if given.short else STALL_SECONDS
    with Proxies(given.seed) as proxies, Cluster(given.program) as cluster:
        scene = Scene(cluster, proxies, ("auto", "asio", "auto"), ((1, 2), (1, 3), (2, 3)),
                      ("--delta-buffer-bytes", BUFFER_BYTES))
        here, also_here, away = scene.peers
        fill(here)
        scene.until_equal()
        for number in range(1, given.rounds + 1):
            scene.cut([(1, 3), (2, 3)])
            writers = [Writer(peer, change, random.getrandbits(64), size)
                       for peer, size in ((here, total // 2), (also_here, total // 2), (away, MIB // 4))]
            longest = max(writer.end()[1] for writer in writers)
            remove_old(also_here)
            late = Writer(here, change, random.getrandbits(64), MIB // 4, goes_on=True)
            scene.heal()
            healed = time.monotonic()
            # The test cannot wait for the peers to be equal, since they hardly ever are during writes. Instead,
            # it writes the key `mark`, and waits until the reconnected peer has the new value.
            with here.client() as client, away.client() as behind:
                client("SET", "mark", number)
                within(60, lambda: behind("GET", "mark") == str(number), "the reconnected peer to receive new writes")
            took = time.monotonic() - healed
            longest = max(longest, late.end()[1])
            expect(here.status()["evicted_batches"] > 0, "expected more changes than a peer keeps for the others")
            # The reconnected peer receives all changed keys from another peer, one by one (a state transfer).
            # The new value of `mark` may arrive before that transfer is complete.
            within(60, lambda: away.status()["transfers_joined"] >= number, "a state transfer to the reconnected peer")
            _, contents = scene.until_equal()
            expect(sum(key.startswith("old:") for key in contents) == 1000 and len(contents["old"][1]) == 1000,
                   "expected all peers to lack exactly the keys that were removed while a peer was disconnected")
            memory = [peer.memory_bytes() for peer in scene.peers]
            expect(max(memory) <= MEMORY_BYTES,
                   f"expected at most {MEMORY_BYTES // MIB} MiB of memory, found {[size // MIB for size in memory]} MiB")
            expect_timely(longest <= stall,
                          f"expected no reply to take longer than {stall * 1000:g} ms, found {longest * 1000:.1f} ms")
            say(f"round {number}: {total // MIB} MiB written while a peer was disconnected; "
                f"it caught up in {took:.2f} s; slowest reply after {longest * 1000:.1f} ms; "
                f"memory {' '.join(str(size // MIB) for size in memory)} MiB")


if __name__ == "__main__":
    judge.run(judge_overflow, __doc__, rounds=3, short_rounds=1)
