#!/usr/bin/env python3
"""A model of the rules by which one vector entry replaces those of former incarnations. Usage: retirement.py [SCHEDULES]

The modelled code is in replication/src/shard/gc/incarnation_pruner.hpp and replication/src/shard/rejoin/retired_origins.hpp. Node 0
of three writes and restarts, sometimes with a clock that was set back. Nodes lose their state, return with old disks,
and are taken off the member list. Beside its vector, each node keeps the set of the writes that it really has.

Safety: no node takes a write for joined or acknowledged that is not, and no token is reached wrongly. Availability: no
node is refused in a schedule in which all nodes keep their disks. The run passes if no random schedule fails with all
rules, and if some schedule fails without each rule. A passing run is not a proof.

Simplifications: hashes never collide, a transfer takes one step, and nothing is removed (see watermarks.py).
"""
import random
import sys

RULES = dict(
    compare="a node accepts a summary only if it has exactly the summarized entries, or none of them",
    reissue="a process repeats its unsent writes in a new batch if a summary covers their incarnation",
    old_tokens="a token is refused if a summary covers its entries, and does not match them",
    barrier="all members have the entries before they are retired",
    unchanged="the entries have not changed during the barrier",
    absent="retirement waits for removed nodes that may return")
NODES = range(3)


class Failure(Exception):
    pass


class State:
    """The entries up to the incarnation `last` are replaced by `hash`, which the rules only extend and compare."""

    def __init__(self, entries=(), last=0, hashed=frozenset(), writes=()):
        self.entries, self.last, self.hash, self.writes = dict(entries), last, hashed, set(writes)

    def copy(self):
        return State(self.entries, self.last, self.hash, self.writes)

    def summarize(self, last):
        return self.hash | {each for each in self.entries.items() if each[0] <= last}

    def retire(self, last, hashed):
        self.last, self.hash = last, hashed
        self.entries = {origin: number for origin, number in self.entries.items() if origin > last}

    def contradicts(self, other):
        return self.last <= other.last and self.summarize(other.last) not in (frozenset(), other.hash)

    def covers(self, other):
        return (other.last <= self.last or self.summarize(other.last) == other.hash) and all(
            origin <= self.last or number <= self.entries.get(origin, 0) for origin, number in other.entries.items())


class World:
    def __init__(self, without):
        self.without, self.nodes, self.disks = without, [State() for _ in NODES], [State() for _ in NODES]
        self.incarnation, self.batches, self.tokens, self.removed = 1000, {}, [], set()
        self.unsent, self.request, self.has_lost_disk = None, None, False

    def add_batch(self, origin, writes=None):
        own = self.nodes[0]
        number = own.entries[origin] = own.entries.get(origin, 0) + 1
        self.batches[origin, number] = writes or {(origin, number)}
        own.writes |= self.batches[origin, number]

    def admit(self, index, theirs):
        """Returns False if the node refuses a peer's vector."""
        own = self.nodes[index]
        if index == 0 and self.unsent and self.unsent <= theirs.last:
            del own.entries[self.unsent]
            if self.without != "reissue":
                self.add_batch(self.incarnation, self.batches[self.unsent, 1])
            self.unsent = None
        if own.contradicts(theirs) and self.without != "compare":
            if not self.has_lost_disk:
                raise Failure(f"node {index} is refused")
            return False
        if own.last < theirs.last and own.summarize(theirs.last):
            own.retire(theirs.last, theirs.hash)
        return True

    def link(self, a, b):
        if a == b or {a, b} & self.removed or not (self.admit(a, self.nodes[b]) and self.admit(b, self.nodes[a])):
            return False
        for one, other in (a, b), (b, a):
            if self.nodes[one].covers(self.nodes[other]) and not self.nodes[one].writes >= self.nodes[other].writes:
                raise Failure(f"node {one} has acknowledged writes of node {other} that it lacks")
        self.unsent = None if a == 0 else self.unsent
        return True

    # --- The steps. Each takes two nodes, and may ignore them.

    def write(self, *_):
        self.add_batch(self.incarnation)

    def restart(self, *_):
        self.incarnation, self.request, self.unsent = self.incarnation + 1, None, None

    def send(self, a, b):
        if self.link(a, b):
            to = self.nodes[b]
            for origin, number in self.nodes[a].entries.items():
                if origin > to.last and number > to.entries.get(origin, 0):
                    to.entries[origin] = to.entries.get(origin, 0) + 1
                    to.writes |= self.batches[origin, to.entries[origin]]
                    return

    def transfer(self, a, b):
        if not self.link(a, b):
            return False
        source, to = self.nodes[a], self.nodes[b]
        to.writes |= source.writes
        for origin, number in source.entries.items():
            to.entries[origin] = max(number, to.entries.get(origin, 0))
        latest = source if source.last > to.last else to
        to.retire(latest.last, latest.hash)
        return True

    def ask(self, *_):
        former = [origin for origin in self.nodes[0].entries if origin < self.incarnation]
        if former and not self.request:
            self.request = max(former), self.nodes[0].summarize(max(former)), {0}

    def answer(self, a, _):
        if self.request and self.transfer(0, a) and self.transfer(a, 0):
            self.request[2].add(a)

    def retire(self, *_):
        if not self.request or (self.removed and self.without != "absent"):
            return
        last, hashed, answered = self.request
        if answered | self.removed == set(NODES) or self.without == "barrier":
            own, self.request = self.nodes[0], None
            if own.last < last and (own.summarize(last) == hashed or self.without == "unchanged"):
                own.retire(last, own.summarize(last))
                self.unsent = None

    def crash_after_sending(self, a, _):
        """A batch reaches one peer, but not the disk of its origin."""
        if self.transfer(0, a):
            on_disk = self.nodes[0].copy()
            self.write()
            self.transfer(0, a)
            self.nodes[0] = on_disk
            self.restart()

    def leave_or_return(self, a, _):
        self.removed ^= {a} - {0}

    def back_up(self, a, _):
        self.disks[a] = self.nodes[a].copy()

    def swap_disk(self, a, _):
        """A client keeps a token from before the swap."""
        self.tokens.append(self.nodes[a].copy())
        self.nodes[a], self.disks[a], self.has_lost_disk = self.disks[a], self.nodes[a], True
        if a == 0:
            self.restart()

    def start_with_slow_clock(self, *_):
        self.restart()
        self.nodes[0], self.has_lost_disk, self.unsent = State(), True, self.incarnation - 1000
        self.add_batch(self.unsent)

    def reach_tokens(self, a, _):
        own = self.nodes[a]
        for token in self.tokens:
            is_refused = token.contradicts(own) and self.without != "old_tokens"
            if not is_refused and own.covers(token) and not own.writes >= token.writes:
                raise Failure(f"node {a} has reached a token whose writes it lacks")


WEIGHTS = dict(write=3, restart=2, send=2, transfer=2, ask=4, answer=8, retire=4, crash_after_sending=2,
               leave_or_return=1, reach_tokens=1, back_up=1, swap_disk=1, start_with_slow_clock=1)


def run(schedule, without):
    world = World(without)
    try:
        for step, a, b in schedule:
            getattr(world, step)(a, b)
    except Failure as failure:
        return str(failure)
    return None


def find_failure(schedules, without):
    for seed in range(schedules):
        draw = random.Random(seed)
        # Each schedule does without some of the rare steps.
        weights = [weight if weight > 1 else draw.randrange(2) for weight in WEIGHTS.values()]
        schedule = list(zip(draw.choices(list(WEIGHTS), weights, k=80), *(draw.choices(NODES, k=80) for _ in "ab")))
        if run(schedule, without):
            for index in reversed(range(len(schedule))):
                shorter = schedule[:index] + schedule[index + 1:]
                schedule = shorter if run(shorter, without) else schedule
            return ", ".join(f"{step}({a}, {b})" for step, a, b in schedule) + ": " + run(schedule, without)
    return None


def main():
    schedules = int(sys.argv[1]) if len(sys.argv) > 1 else 1500
    failure = find_failure(schedules, None)
    print("with all rules:", failure or f"{schedules} schedules pass")
    is_right = not failure
    for rule, text in RULES.items():
        failure = find_failure(schedules, rule)
        print(f"unless {text}:\n   ", failure or "NO SCHEDULE FAILS")
        is_right = is_right and bool(failure)
    return 0 if is_right else 1


if __name__ == "__main__":
    sys.exit(main())
