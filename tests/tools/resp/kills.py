#!/usr/bin/env python3
"""Peers that keep their data on disk are killed again and again, without losing an acknowledged write.

  kills.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Clients write to three peers that were started with `--durability disk`. In each round, one of the peers is killed by SIGKILL at a random time, and
started again. In some rounds, all peers are killed at the same time instead. When they have started again, each must have all writes that were
acknowledged to any client.
"""

import threading
import time

import search_path  # noqa: F401
import judge
from judge import say
from peers.processes import Cluster, free_ports, within
from peers.resp import ReplyError

PEERS = 3


class Writer(threading.Thread):
    """Adds numbers to a set at one peer, whenever the peer accepts them."""

    def __init__(self, peer):
        super().__init__(daemon=True)
        self.peer, self.key = peer, f"kept:{peer.number}"
        self.acknowledged = []
        self.may_end = threading.Event()

    def run(self):
        number = 0
        while not self.may_end.is_set():
            try:
                with self.peer.client(timeout=5) as client:
                    while not self.may_end.is_set():
                        number += 1
                        client("SADD", self.key, number)
                        self.acknowledged.append(str(number))
            except (OSError, ReplyError, EOFError):
                time.sleep(0.02) # the peer was killed, or is loading


def check(peers, writers):
    """Waits until each peer has all writes that have been acknowledged so far. No client sends a number twice, so a lost
    write cannot arrive later."""
    for writer in writers:
        wanted = set(writer.acknowledged)
        for peer in peers:
            with peer.client() as client:
                def missing():
                    return wanted - set(client("SMEMBERS", writer.key))

                within(30, lambda: not missing() or time.sleep(0.05),
                       lambda: f"{peer.name} to have all {len(wanted)} acknowledged writes of {writer.peer.name}, "
                       f"including {sorted(missing(), key=int)[:5]},")


def judge_kills(given, random):
    with Cluster(given.program) as cluster:
        ports = free_ports(PEERS)
        for place, port in enumerate(ports):
            options = ("--data", cluster.folder / f"data-{place + 1}", "--durability", "disk")
            cluster.add(place + 1, port, ports[:place] + ports[place + 1:], options=options)
        peers = cluster.start()
        writers = [Writer(peer) for peer in peers]
        for writer in writers:
            writer.start()
        within(30, lambda: all(writer.acknowledged for writer in writers), "each peer to acknowledge a write")
        power_cuts = 0
        for number in range(1, given.rounds + 1):
            time.sleep(random.uniform(0, 0.3))
            if number % max(given.rounds // 10, 4) == 0 or number == given.rounds:
                for peer in peers:
                    peer.kill()
                for peer in peers:
                    peer.start()
                power_cuts += 1
                within(60, lambda: all(peer.answers() for peer in peers), "all peers to open again")
                check(peers, writers)
            else:
                chosen = random.choice(peers)
                chosen.kill()
                chosen.start()
        for writer in writers:
            writer.may_end.set()
        total = sum(len(writer.acknowledged) for writer in writers)
        say(f"{given.rounds} kills, {power_cuts} times all peers at once: all {total:,} acknowledged writes are at all peers")


if __name__ == "__main__":
    judge.run(judge_kills, __doc__, rounds=1000, short_rounds=12)
