#!/usr/bin/env python3
"""Keys that begin with `raft:` stay linearizable even when random peers are killed and frozen.

  agreement.py PHOENIX_PEER [--seconds N] [--seed N] [--short]

Several clients at each of three peers increment and read one counter. Meanwhile, one, two or all peers are repeatedly killed (SIGKILL) and restarted, or
frozen (SIGSTOP) and resumed. The history of all calls must be linearizable, so no acknowledged increment may be lost. The test also measures the time from a
SIGKILL of the leader until a write at another peer succeeds.
"""

import math
import signal
import statistics
import time
from collections import namedtuple

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import Cluster
from peers.resp import ReplyError
from raft_group import Clients, leader_of, start_group, until_served

KEY = "raft:count"
CLIENTS_PER_PEER = 4
FAILOVER_AIM = 0.4

# `value` is None if the outcome of an INCR is unknown. Such an INCR may take effect any time after `began`, or never.
Call = namedtuple("Call", "command began ended value")


def violation_in(history):
    """Returns the reason why a history is not linearizable, or None. The results allow only one order: the INCR that
    returned `n`, the GETs that returned `n`, the INCR that returned `n + 1`, and so on. This order must agree with real
    time. If no INCR returned some number, then an INCR with an unknown outcome must have begun in time to produce
    that number."""
    known = sorted((call for call in history if call.value is not None), key=lambda call: (call.value, call.command == "GET", call.began))
    unknown = sorted((call.began for call in history if call.value is None), reverse=True)
    # `first_ended[i]` is the call that ended first among `known[i:]`.
    first_ended = list(known)
    for place in reversed(range(len(known) - 1)):
        first_ended[place] = min(known[place], first_ended[place + 1], key=lambda call: call.ended)
    count = 0
    for call, first in zip(known, first_ended):
        if first.ended < call.began:
            return f"{call} began after {first} had ended"
        before = call.value - (call.command == "INCR")
        if before < count:
            return f"{call.value} was handed out twice"
        for missing in range(count + 1, before + 1):
            if not unknown or unknown.pop() > first.ended:
                return f"no INCR can have produced {missing} before {first}"
        count = call.value
    return None


def test_checker():
    one, lost = Call("INCR", 0, 1, 1), Call("INCR", 2, math.inf, None)
    for history in ([one, Call("GET", 0, 2, 0), Call("GET", 3, 4, 1), Call("GET", 5, 6, 1)],
                    [one, lost, Call("GET", 3, 4, 1), Call("INCR", 5, 6, 3)]):
        expect(violation_in(history) is None, f"expected the checker to accept {history}")
    for history in ([one, Call("INCR", 0, 1, 1)],
                    [one, Call("GET", 2, 3, 0)],
                    [one, Call("GET", 2, 3, 2)],
                    [Call("INCR", 0, 1, 2), Call("INCR", 2, 3, 1)],
                    [one, lost, Call("GET", 1, 1.5, 2)],
                    [one, lost, Call("GET", 3, 4, 2), Call("GET", 5, 6, 1)]):
        expect(violation_in(history), f"expected the checker to refuse {history}")


def record_call(connection, command, history):
    began = time.monotonic()
    try:
        value = int(connection(command, KEY) or 0)
    except (OSError, ReplyError) as error:
        # CLUSTERDOWN promises that the command was not applied.
        if command == "INCR" and not str(error).startswith("CLUSTERDOWN"):
            history.append(Call(command, began, math.inf, None))
        raise
    history.append(Call(command, began, time.monotonic(), value))


def disturb(peers, random):
    """Kills or freezes random peers, then revives them. Returns the failover time if only the leader was killed."""
    leader = leader_of(peers)
    victims = random.sample(peers, random.choices((1, 2, 3), (8, 1, 1))[0])
    killed = [peer for peer in victims if random.random() < 0.65]
    signalled = time.monotonic()
    for peer in victims:
        peer.process.send_signal(signal.SIGKILL if peer in killed else signal.SIGSTOP)
    took = None
    if len(victims) == 1:
        until_served(random.choice([peer for peer in peers if peer not in victims]), "SET", "raft:probe", "1")
        took = time.monotonic() - signalled if killed == [leader] else None
    time.sleep(random.uniform(0, 1.5))
    for peer in victims:
        if peer in killed:
            peer.process.wait()
            peer.start()
        else:
            peer.process.send_signal(signal.SIGCONT)
    for peer in victims:
        peer.ready(40)
    return took


def judge_agreement(given, random):
    test_checker()
    history, failovers, rounds = [], [], 0

    def step(connection):
        record_call(connection, "INCR" if len(history) % 3 else "GET", history)
        time.sleep(0.03 if given.short else 0.002)

    with Cluster(given.program) as cluster:
        peers = start_group(cluster)
        end = time.monotonic() + given.seconds
        with Clients(peers, CLIENTS_PER_PEER, step) as clients:
            while time.monotonic() < end:
                time.sleep(random.uniform(0.2, 1))
                if took := disturb(peers, random):
                    failovers.append(took)
                rounds += 1
                clients.check()
        for peer in peers:
            began = time.monotonic()
            value = int(until_served(peer, "GET", KEY) or 0)
            history.append(Call("GET", began, time.monotonic(), value))
    violation = violation_in(history)
    expect(violation is None, f"expected a linearizable history, but {violation}")
    expect(value > rounds, f"expected increments between the faults, found {value} in {rounds} rounds")
    unknown = sum(call.value is None for call in history)
    say(f"{len(history)} calls in {rounds} rounds of faults are linearizable; {unknown} had an unknown outcome, and the counter is {value}")
    if failovers:
        median = statistics.median(failovers)
        say(f"writes succeeded {median:.3f} s after a SIGKILL of the leader (median of {len(failovers)}, at most {max(failovers):.3f} s)")
        limit = 10 * FAILOVER_AIM if given.short else FAILOVER_AIM
        expect(median <= limit, f"expected a median of at most {limit} s")


if __name__ == "__main__":
    judge.run_timed(judge_agreement, __doc__, seconds=600, short_seconds=60)
