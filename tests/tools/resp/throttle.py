#!/usr/bin/env python3
"""With --lag-max, the replies to writes wait for a peer that has fallen behind. Reads do not wait.

  throttle.py PHOENIX_PEER [--rounds N] [--short]
"""

import signal

import search_path  # noqa: F401
import judge
from judge import expect
from peers.processes import Cluster, within


def is_held_up(peer):
    with peer.client(timeout=1.0) as client:
        try:
            client("INCR", "hits")
        except TimeoutError:
            return True
    return False


def judge_throttle(given, _random):
    with Cluster(given.program) as cluster:
        writer, follower = cluster.mesh(("auto", "auto"), options=("--lag-max", 50))
        for _ in range(given.rounds):
            with writer.client() as client:
                expect(client.pipeline([("INCR", "hits"), ("WAIT", 1, 20_000)])[1] == 1, "expected a linked peer")
                follower.process.send_signal(signal.SIGSTOP)
                try:
                    within(4, lambda: is_held_up(writer), "a write to wait for the paused peer")
                    hits = int(client("GET", "hits"))
                    expect(is_held_up(writer), "expected a read to be answered while writes still wait")
                finally:
                    follower.process.send_signal(signal.SIGCONT)
                expect(client("INCR", "hits") == hits + 2, "expected the writes to go on, and none to be lost")


if __name__ == "__main__":
    judge.run(judge_throttle, __doc__, rounds=3, short_rounds=1)
