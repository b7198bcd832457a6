#!/usr/bin/env python3
"""Every peer shows a MULTI block as a whole or not at all.

  blocks.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Three peers are linked in a line. A client of the first peer and a client of the last peer have 300 keys each. Each
client repeatedly sets all of its keys to a new value, in a MULTI block too large to be replicated in one message.
Meanwhile, links are cut and healed. Whenever the 300 keys of one client are read from any peer, they must all have the
same value.

Writers regularly wait for the peers, since a lagging peer would get a state transfer, which may expose part of a block.
"""

import threading
import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import Cluster, free_ports, within

DRIVERS = ("uring", "asio", "auto")
KEYS = 300
VALUE_BYTES = 2000
BLOCKS_AHEAD = 20  # a writer waits for the other peers after this many blocks (12 MB)


def write(peer, name, until, written):
    with peer.client() as client:
        while time.monotonic() < until:
            value = f"{written[name] + 1}:".ljust(VALUE_BYTES, "x")
            commands = [("MULTI",)] + [("SET", f"{name}:{i}", value) for i in range(KEYS)] + [("EXEC",)]
            replies = client.pipeline(commands)
            expect(replies[-1] == ["OK"] * KEYS, f"expected EXEC to set {KEYS} keys, found {str(replies[-1])[:200]}")
            written[name] += 1
            if written[name] % BLOCKS_AHEAD == 0:
                expect(client("WAIT", 2, 20_000) == 2, f"expected both other peers to receive the blocks of writer {name}")


def judge_blocks(given, random):
    with Cluster(given.program) as cluster:
        ports = free_ports(3)
        for place, driver in enumerate(DRIVERS):
            cluster.add(place + 1, ports[place], ports[max(place - 1, 0):place], driver,
                        options=("--delta-buffer-bytes", str(1024**3)))
        first, middle, last = cluster.start()
        readers = [peer.client() for peer in cluster.peers]
        written = {"a": 0, "b": 0}
        until = time.monotonic() + 5 * given.rounds
        writers = [threading.Thread(target=write, args=(peer, name, until, written))
                   for peer, name in ((first, "a"), (last, "b"))]
        for writer in writers:
            writer.start()
        reads, seen = 0, set()

        def transfers():
            return [int(peer.status()["transfers_sent"]) for peer in cluster.peers]

        def read(client, name):
            values = client("MGET", *(f"{name}:{i}" for i in range(KEYS)))
            found = {value and value.split(":")[0] for value in values}
            expect(len(found) == 1, f"expected all keys of writer {name} to have the same value, found {found} "
                   f"after {reads} reads; state transfers so far: {transfers()}")
            return found.pop()

        cut_again = time.monotonic() + 1
        while any(writer.is_alive() for writer in writers):
            for place, client in enumerate(readers):
                for name in written:
                    seen.add((place, name, read(client, name)))
                    reads += 1
            if time.monotonic() > cut_again:
                cut_again = time.monotonic() + random.uniform(0.1, 0.6)
                neighbour = random.choice((1, 3))
                with middle.client() as client:
                    client("PHOENIX.LINK", "DOWN", neighbour)
                    client("PHOENIX.LINK", "UP", neighbour)
        for writer in writers:
            writer.join()
        within(30, lambda: all(read(client, name) == str(count) for client in readers for name, count in written.items()),
               "the last block at all peers")
        say(f"{sum(written.values())} blocks of {KEYS} keys written; {reads} reads found {len(seen)} different "
            "states of the peers, none with only a part of a block")


if __name__ == "__main__":
    judge.run(judge_blocks, __doc__, rounds=6, short_rounds=1)
