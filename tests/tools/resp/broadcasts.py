#!/usr/bin/env python3
"""The broadcasts of socket.io's Redis adapter work on three peers, one of which is killed.

  broadcasts.py PHOENIX_PEER [--install] [--rounds N] [--seed N] [--short]

A worker process at each peer broadcasts in a loop. Each round kills and restarts a peer: the Raft leader and a follower in turn.
Broadcasts arrive at most once and in order, and none is lost between running peers.
--install works as in programs.py.
"""

import json
import time
from itertools import pairwise
from types import SimpleNamespace

import search_path  # noqa: F401
import judge
import programs
from judge import expect, say
from peers.processes import Cluster, Process, within
from raft_group import leader_of, start_group

NEEDED = SimpleNamespace(name="socket.io", packages=(), modules=("ioredis", "socket.io", "socket.io-client", "@socket.io/redis-adapter"))
WAIT_SECONDS = 60


class Worker(Process):
    """A process that broadcasts at one peer. Its log has the events "ready" and "error", and those of judge_broadcasts()."""

    def __init__(self, peer):
        super().__init__(f"the worker at {peer.name}", [*programs.node_command("broadcast.mjs"), peer.port], peer.port,
                         peer.log.with_suffix(".worker.log"))

    def events(self, kind):
        expect(not self.process.poll(), f"{self.name} failed: {self.log_text()[-3000:]}")
        lines = self.log_text().split("\n")[:-1] # the last one may be incomplete
        return [json.loads(line)[kind] for line in lines if line.startswith(f'{{"{kind}"')]

    def until(self, done, what):
        within(WAIT_SECONDS, lambda: done() or time.sleep(0.1),
               lambda: f"{self.name} {what} (last errors: {self.events('error')[-3:]})")


class Trial:
    """Within a `with` block, runs a worker at each peer."""

    def __init__(self, given, random, cluster):
        self.given, self.random, self.peers = given, random, cluster.peers
        self.workers = [Worker(peer) for peer in self.peers]
        cluster.others += self.workers

    def __enter__(self):
        for worker in self.workers:
            worker.start()
        for worker in self.workers:
            worker.until(lambda: worker.events("ready"), "to start")
        return self

    def __exit__(self, failure, *_):
        if failure is None:
            for worker in self.workers:
                worker.stop(WAIT_SECONDS)

    def events(self, kind):
        return [event for worker in self.workers for event in worker.events(kind)]

    def served_workers(self):
        return [worker for worker, peer in zip(self.workers, self.peers) if peer.is_running()]

    def advance(self, steps=50):
        """Waits until each worker whose peer runs has completed this many more steps, or a fifth of them in a short run."""
        steps //= 5 if self.given.short else 1
        for worker, goal in [(worker, len(worker.events("done")) + steps) for worker in self.served_workers()]:
            worker.until(lambda: len(worker.events("done")) >= goal, f"to complete {steps} more steps")

    def kill(self, round_number):
        """Kills a peer while the workers are busy, lets the others work on, and returns the killed peer."""
        self.advance()
        leader = leader_of(self.peers)
        victim = self.random.choice([peer for peer in self.peers if (peer is leader) == (round_number % 2 == 0)])
        victim.kill()
        self.advance()
        return victim


def judge_broadcasts(trial):
    """The event "done" has the number of a sent message, "received" has the sender's port and the number, and "sockets" has the
    number of clients that fetchSockets() found at all workers."""
    def received(worker, sender):
        return [number for port, number in worker.events("received") if port == sender.port]

    def until_all_are_found():
        workers = trial.served_workers()
        for worker in workers:
            earlier = len(worker.events("sockets"))
            worker.until(lambda: len(workers) in worker.events("sockets")[earlier:], f"to find {len(workers)} clients")

    def expect_delivery(sent_before):
        for sender in trial.served_workers():
            sent = set(sender.events("done")[sent_before[sender]:])
            for worker in trial.served_workers():
                worker.until(lambda: sent <= set(received(worker, sender)), f"to get all messages of {sender.name}")

    with trial:
        for number in range(trial.given.rounds + 1):
            until_all_are_found()
            sent_before = {worker: len(worker.events("done")) for worker in trial.workers}
            trial.advance()
            expect_delivery(sent_before)
            if number < trial.given.rounds:
                victim = trial.kill(number)
                until_all_are_found()
                expect_delivery(sent_before)
                victim.start().ready()
    for worker in trial.workers:
        for sender in trial.workers:
            wrong = [pair for pair in pairwise(received(worker, sender)) if pair[0] >= pair[1]]
            expect(not wrong, f"expected {worker.name} to get the messages of {sender.name} once and in order, found {wrong[:10]}")
    say(f"{len(trial.events('received'))} messages arrived once and in order")


def check(given, random):
    if given.install:
        programs.install([NEEDED])
    if not programs.is_available(NEEDED):
        judge.skip("socket.io is not installed")
    with Cluster(given.program, "broadcasts") as cluster:
        start_group(cluster)
        judge_broadcasts(Trial(given, random, cluster))


def add_options(parser):
    parser.add_argument("--install", action="store_true", help="install missing libraries first, with npm")


if __name__ == "__main__":
    judge.run(check, __doc__, rounds=4, short_rounds=1, add_options=add_options)
