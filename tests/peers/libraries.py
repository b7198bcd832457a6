#!/usr/bin/env python3
"""Third-party rate limiters, locks and broadcasts work on three peers, one of which is killed.

  libraries.py PHOENIX_PEER [--install] [--only NAME] [--rounds N] [--seed N] [--short]

The libraries are rate-limiter-flexible, redlock and socket.io's adapter from npm, and django-redis and redis-py's Lock from Debian.
A worker process at each peer uses the library in a loop. Each round kills and restarts a peer: the Raft leader and a follower in turn.

On consensus keys, no confirmed count is lost, and no lock has two holders. On ordinary keys, counts are exact without a kill, and
locks fail with an error that names the remedy. Broadcasts arrive at most once and in order, and none is lost between running peers.
--install works as in programs.py.
"""

import json
import time
from collections import Counter
from itertools import pairwise

import judge
import programs
from judge import expect, say
from peers.processes import Cluster, Process, within
from raft_group import ask, leader_of, start_group, until_served

CONSENSUS, ORDINARY = "strict", "loose" # the names that the workers pass to the libraries
PREFIXES = [prefix + CONSENSUS for prefix in ("rlflx:", ":1:", "locks:")]
WAIT_SECONDS = 60


class Worker(Process):
    """A process that uses a library at one peer. Its log has the events "ready", "done" and "error", and those of the library."""

    def __init__(self, library, peer, name):
        super().__init__(f"the worker at {peer.name}", [*library.command(), library.option, peer.port, name], peer.port,
                         peer.log.with_suffix(f".{name}.log"))

    def events(self, kind):
        expect(not self.process.poll(), f"{self.name} failed: {self.log_text()[-3000:]}")
        lines = self.log_text().split("\n")[:-1] # the last one may be incomplete
        return [json.loads(line)[kind] for line in lines if line.startswith(f'{{"{kind}"')]

    def until(self, done, what):
        within(WAIT_SECONDS, lambda: done() or time.sleep(0.1),
               lambda: f"{self.name} {what} (last errors: {self.events('error')[-3:]})")


class Trial:
    """Within a `with` block, runs a worker at each peer."""

    def __init__(self, given, random, cluster, library, name):
        self.given, self.random, self.peers = given, random, cluster.peers
        self.workers = [Worker(library, peer, name) for peer in self.peers]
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

    def run_with_kills(self):
        for number in range(self.given.rounds):
            self.kill(number).start().ready()
        self.advance()


def judge_counts(new_trial):
    """The event "done" has a key and its new count."""
    with new_trial(ORDINARY) as trial:
        trial.advance(500 * trial.given.rounds)
    expect(not trial.events("error"), f"expected no errors on ordinary keys, found {trial.events('error')[:3]}")
    hits = Counter(key for key, _ in trial.events("done"))
    expected = [str(count) for count in hits.values()]
    for peer in trial.peers:
        within(10, lambda: ask(peer, "MGET", *hits) == expected,
               lambda: f"the counts {expected} at {peer.name} (found {ask(peer, 'MGET', *hits)})")
        expect(all(ask(peer, "TTL", key) > 0 for key in hits), f"expected all counters at {peer.name} to have an expiry")
    yield f"ordinary keys: {hits.total()} hits on {len(hits)} keys were counted exactly"

    with new_trial(CONSENSUS) as trial:
        trial.run_with_kills()
    confirmed = Counter(map(tuple, trial.events("done")))
    repeated = [count for count, times in confirmed.items() if times > 1]
    expect(not repeated, f"expected each count to be returned once, found these more often: {repeated[:10]}")
    highest = dict(sorted(confirmed))
    for peer in trial.peers:
        stored = {key: int(count or 0) for key, count in zip(highest, until_served(peer, "MGET", *highest))}
        expect(all(stored[key] >= highest[key] for key in highest), f"expected at least {highest} at {peer.name}, found {stored}")
        unconfirmed = sum(stored.values()) - len(confirmed)
        expect(unconfirmed <= trial.given.rounds, f"expected at most one unconfirmed hit for each kill, found {unconfirmed}")
    yield f"consensus keys: all {len(confirmed)} confirmed hits were counted, and {unconfirmed} unconfirmed ones"


def judge_locks(new_trial):
    """The event "done" has the times between which the worker held the lock, in seconds of the machine's monotonic clock."""
    with new_trial(ORDINARY) as trial:
        within(WAIT_SECONDS, lambda: any("--consensus-prefix" in error for error in trial.events("error")),
               lambda: f"an error that names --consensus-prefix (found {trial.events('error')[:3]})")
    grants, errors = len(trial.events("done")), len(trial.events("error"))
    expect(errors >= grants, f"expected each use of a lock on an ordinary key to fail, found {errors} errors in {grants} uses")
    yield f"ordinary keys: {'releasing' if grants else 'acquiring'} the lock fails with an error"

    with new_trial(CONSENSUS) as trial:
        trial.run_with_kills()
    held = sorted((begin, end) for begin, end in trial.events("done") if begin < end) # a late reply grants nothing
    overlaps = [(first, second) for first, second in pairwise(held) if second[0] < first[1]]
    expect(held and not overlaps, f"expected one holder at a time, found {len(overlaps)} overlaps in {len(held)} uses: {overlaps[:3]}")
    yield f"consensus keys: the lock was held {len(held)} times, never by two workers"


def judge_broadcasts(new_trial):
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

    with new_trial(ORDINARY) as trial:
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
    yield f"{len(trial.events('received'))} messages arrived once and in order"


class Library:
    """`check` runs the trials, and yields a sentence for each. A library without npm `modules` is used by the Python worker."""

    def __init__(self, option, name, check, modules=()):
        self.option, self.name, self.check, self.modules = option, name, check, modules
        self.packages = () if modules else ("python3-django-redis", "python3-redis")

    def command(self):
        return programs.node_command("worker.mjs") if self.modules else ["/usr/bin/python3", "-B", programs.APPS / "worker.py"]


LIBRARIES = (Library("limiter", "rate-limiter-flexible", judge_counts, ("ioredis", "rate-limiter-flexible")),
             Library("django", "django-redis", judge_counts),
             Library("redlock", "redlock", judge_locks, ("ioredis", "redlock")),
             Library("redispy", "redis-py's Lock", judge_locks),
             Library("socketio", "socket.io", judge_broadcasts, ("ioredis", "socket.io", "socket.io-client", "@socket.io/redis-adapter")))


def judge_library(given, random, library):
    """Returns True if the library works, False if not, and None if it is not installed."""
    if not programs.is_available(library):
        return None
    with Cluster(given.program, "libraries") as cluster:
        start_group(cluster, options=[word for prefix in PREFIXES for word in ("--consensus-prefix", prefix)])
        try:
            for result in library.check(lambda name: Trial(given, random, cluster, library, name)):
                say(f"passed   {library.name}: {result}")
            return True
        except judge.Failed as failure:
            say(f"FAILED   {library.name}: {failure}")
            return False


def judge_libraries(given, random):
    if given.install:
        programs.install(LIBRARIES)
    results = [judge_library(given, random, library) for library in LIBRARIES if given.only in (None, library.option)]
    expect(False not in results, f"expected all libraries to work, but {results.count(False)} did not")
    if True not in results:
        judge.skip("none of the libraries is installed")


def add_options(parser):
    parser.add_argument("--install", action="store_true", help="install missing libraries first, with apt-get and npm")
    parser.add_argument("--only", choices=[library.option for library in LIBRARIES], help="run only one library")


if __name__ == "__main__":
    judge.run(judge_libraries, __doc__, rounds=4, short_rounds=1, add_options=add_options)
