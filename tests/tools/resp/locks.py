#!/usr/bin/env python3
"""A lock on a key that begins with `raft:` has one holder at a time, even though the leader is killed every 5 seconds.

  locks.py PHOENIX_PEER [--seconds N] [--seed N] [--short]

Clients at three peers take a lock (SET NX PX), use a resource that checks fencing numbers, and unlock (DELEX IFEQ).
Leases must not overlap. Some holders outstay their lease; they must then be unable to use the resource or to unlock.
"""

import itertools
import math
import threading
import time
from dataclasses import dataclass

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import Cluster
from raft_group import Clients, leader_of, start_group

KEY = "raft:lock"
LEASE_MS = 500
KILL_INTERVAL = 5


@dataclass
class Grant:
    token: str
    fence: int
    # The time at which the reply arrived.
    granted: float
    # The holder relies on the lock until this time: `LEASE_MS` after its request, or earlier if it starts to unlock.
    valid_until: float


class Resource:
    """The resource that the lock protects. It refuses any fencing number below the highest that it has seen."""

    def __init__(self):
        self.mutex = threading.Lock()
        self.fence = 0
        # The tokens of the accepted holders, in order.
        self.users = []

    def use(self, grant):
        with self.mutex:
            if grant.fence < self.fence:
                return False
            self.fence = grant.fence
            if self.users[-1:] != [grant.token]:
                expect(grant.token not in self.users, f"the resource accepted {grant} again after another holder")
                self.users.append(grant.token)
            return True


def acquire(connection, token):
    """Tries to take the lock. Returns its fencing number or None."""
    if not connection("SET", KEY, token, "NX", "PX", LEASE_MS):
        return None
    # The lock may have passed on already, and the fencing number is then that of another holder.
    holder, fence = connection("PHOENIX.RAFT", "REVISION", KEY)
    return fence if holder == token else None


def release(connection, token):
    """Returns True if the key contained `token`, and was deleted."""
    return connection("DELEX", KEY, "IFEQ", token) == 1


class Holders:
    def __init__(self, random):
        self.random = random
        self.tokens = itertools.count()
        self.resource = Resource()
        self.grants = []
        self.stale = 0
        self.end = math.inf

    def step(self, connection):
        time.sleep(self.random.uniform(0.01, 0.06))
        token, asked = f"holder-{next(self.tokens)}", time.monotonic()
        fence = acquire(connection, token)
        if fence is None:
            return
        grant = Grant(token, fence, time.monotonic(), asked + LEASE_MS / 1000)
        self.grants.append(grant)
        if not self.use(grant):
            return
        if len(self.grants) % 16 == 0:
            self.oversleep(connection, grant)
            return
        time.sleep(self.random.uniform(0, 0.04))
        self.use(grant)
        grant.valid_until = min(grant.valid_until, time.monotonic())
        release(connection, token)

    def use(self, grant):
        accepted = self.resource.use(grant)
        expect(accepted or time.monotonic() > grant.valid_until, f"the resource refused {grant} during its lease")
        return accepted

    def oversleep(self, connection, grant):
        """Pauses until the next holder has used the resource, and then acts as if it still had the lock."""
        def is_replaced():
            return self.resource.users[-1] != grant.token

        while not is_replaced() and time.monotonic() < self.end:
            time.sleep(0.01)
        if is_replaced():
            expect(not self.use(grant), f"the resource accepted the stale holder {grant}")
            self.stale += 1
            expect(not connection("SET", KEY, grant.token, "IFEQ", grant.token, "PX", LEASE_MS), f"the stale holder {grant} renewed the lock")
            expect(not release(connection, grant.token), f"the stale holder {grant} released the lock of another")


def judge_locks(given, random):
    holders, kills = Holders(random), 0
    with Cluster(given.program) as cluster:
        peers = start_group(cluster)
        holders.end = time.monotonic() + given.seconds
        next_kill = time.monotonic() + KILL_INTERVAL / 2
        with Clients(peers, 2, holders.step) as clients:
            while next_kill < holders.end:
                time.sleep(max(0, next_kill - time.monotonic()))
                leader = leader_of(peers)
                leader.kill()
                time.sleep(random.uniform(0, 1))
                leader.start().ready(40)
                kills, next_kill = kills + 1, next_kill + KILL_INTERVAL
                clients.check()
            time.sleep(max(0, holders.end - time.monotonic()))
    grants = sorted(holders.grants, key=lambda grant: grant.fence)
    longest = grants[0] if grants else None
    for before, grant in itertools.pairwise(grants):
        longest = max(longest, before, key=lambda each: each.valid_until)
        expect(grant.fence > before.fence, f"{before} and {grant} have the same fencing number")
        expect(grant.granted >= longest.valid_until, f"{grant} was granted during the lease of {longest}")
    expect(holders.stale > 0, f"expected some stale holders, found none among {len(grants)}")
    say(f"{len(grants)} locks were granted while the leader was killed {kills} times; the resource refused {holders.stale} holders that had paused")


if __name__ == "__main__":
    judge.run_timed(judge_locks, __doc__, seconds=120, short_seconds=15)
