#!/usr/bin/env python3
"""A model of the rules for guests: nodes that hold all objects, but never become members. It extends watermarks.py.
Usage: guests.py [--long | SCHEDULES [FIRST_SEED]]

Guests crash all the time, and one that is absent is expelled only after a while. So some guest is always absent, and no
closing can wait for all of them. A closing therefore runs among the members alone. It also closes the origins of the
guests that were expelled. Each rule has a name, by which it can be switched off.

Loans. A member *lends* a guest its id and incarnation. The record of the loan has the lender's vector: the *floor*.
- majority: The lender has first read from a majority of the members, all of them open.
- floor: A guest writes nothing until it has its floor.

Batches that a closing has missed. They are *extra*: they stem from a closed origin, and lie beyond the horizon.
- exact: A member with extra batches gives no promise.
- ended: A node refuses a guest that its closing has closed, or that has extra batches. That guest ends.
- promised: A member treats its promise in the same way, but the guest may try again.
- members_first: An emptied member takes nothing from a guest until it is open.

The steps that need all holders. Each closing names a *base*: an earlier closing, whose horizon every guest has had in
its floor, or has reported to the closer. The guests that the present closing closes need not have it.
- base: Only the origins that the base has closed are folded.
- reports: A report counts only with the batches that the guest had made by then.
- dotless_base: A tombstone without a dot is dropped only if the horizon of the base has it.

Expiry.
- uncounted: The time of a guest counts for no expiry. So its renewal is safe only once a majority has confirmed it.

The nodes 0 to 2 are members, and 3 to 5 are guests. All steps and judges of watermarks.py apply. In addition, garbage
must stay bounded while guests keep crashing.

Simplifications: the record of the loans is never lost, and the members stay the same. The retirement of vector entries
and the takeover of rights are left out; they must wait for the base like folds. A passing run is not a proof.

The libraries call the base the *settled* closing, and choose the previous one: their closer waits until all guests have
its horizon. In place of the floor, a guest loads from a majority.
"""
import math
import random
import re
import sys
from types import SimpleNamespace as Record

import watermarks
from watermarks import COUNTER, KEYS, SET, Closing, Failure, Process, World, covers, merge, number_of

RULES = re.findall(r"^- (\w+): ", __doc__, re.MULTILINE)
MEMBERS, GUESTS = range(3), range(3, 6)


class MembersClosing(Closing):
    def __init__(self, closer, loans):
        super().__init__(closer, closer.rows)
        self.loans, self.previous = loans, closer.closing
        # These are set between the barriers. `finals` has the number of the last batch of each closed origin.
        self.base, self.finals = None, {}

    def is_before(self, origin):
        loan = self.loans.get(origin[0])
        return super().is_before(origin) if not loan else loan.origin < origin

    def has_in_view(self, origin):
        loan = self.loans.get(origin[0])
        return super().has_in_view(origin) if not loan else loan.origin == origin and not loan.is_expelled


class GuestWorld(World):
    def __init__(self, without=None):
        super().__init__(len(MEMBERS))
        vars(self.on).update({rule: rule != without for rule in RULES})
        self.clocks += [0] * len(GUESTS)
        # The latest loan of each id; the floor of each origin; and the vector that a guest has reported to a process.
        self.loans, self.floors, self.reported = {}, {}, {}
        self.published = [{} for _ in KEYS]

    # --- Loans.

    def lend(self, p, node):
        if node in self.loans and not self.loans[node].is_expelled:
            return
        heard = [q for q in self.holders.values() if q.is_open and (q is p or self.feed(q, p))]
        if self.on.majority and (p not in heard or 2 * len(heard) <= len(self.holders)):
            return
        origin = node, len(self.dots)
        self.dots[origin], self.floors[origin] = [0], p.vector
        self.loans = {**self.loans, node: Record(origin=origin, is_expelled=False)}
        self.crash(node)
        guest = self.running[node] = Process(origin)
        guest.rows = {}

    def crash(self, node):
        self.former[node] = self.running.pop(node, None) or self.former.get(node)

    def expel(self, node):
        """The guest may be running, and hears of it only from a closing."""
        if node in self.loans:
            self.loans = {**self.loans, node: Record(origin=self.loans[node].origin, is_expelled=True)}

    def may_write(self, p):
        return p.node in MEMBERS or covers(p.vector, self.floors[p.origin]) or not self.on.floor

    # --- Links.

    def publish(self, p, key):
        self.published[key] = merge(self.published[key], p.state(key).needs)
        super().publish(p, key)

    def _has_extra(self, p, closing):
        """A change that was published counts by its new batch alone."""
        vectors = [(p.vector, {}), *((state.needs, self.published[key]) for key, state in p.objects.items())]
        return any(max(final, excused.get(origin, 0)) < vector.get(origin, 0) < math.inf
                   for vector, excused in vectors for origin, final in closing.finals.items())

    def _accepts(self, process, peer):
        if process.node in MEMBERS and peer.node in MEMBERS:
            return super()._accepts(process, peer)
        for guest, other in (process, peer), (peer, process):
            if guest.node in MEMBERS:
                continue
            if other.node in MEMBERS and not other.is_open and self.on.members_first:
                return False
            for closing, applies in (other.closing, self.on.ended), (other.promise, self.on.promised):
                if closing and applies and (guest.origin in closing.ends or self._has_extra(guest, closing)):
                    return False
        return True

    def _learn(self, p, q, is_mutual):
        """Guests give and inherit no promises. Members hear of a closing only from each other."""
        if p.node in MEMBERS and q.node in MEMBERS:
            return super()._learn(p, q, is_mutual)
        for process, peer in [(p, q), (q, p)] if is_mutual else [(p, q)]:
            may_adopt = process.node in GUESTS or process.promise is peer.closing
            if may_adopt and number_of(process.closing) < number_of(peer.closing):
                self._complete(process, peer.closing)

    # --- Closings.

    def ask(self, p):
        p.asked = MembersClosing(p, self.loans)
        self.answer(p, p)

    def answer(self, p, q):
        closing = p.asked
        if q.node in MEMBERS and not (closing and self.on.exact and self._has_extra(q, closing)):
            super().answer(p, q)

    def hear(self, p, guest):
        """A member gets the report of a guest."""
        if self.feed(guest, p) if self.on.reports else self._link(guest, p):
            self.reported[p.origin, guest.origin] = guest.vector

    def conclude(self, p):
        closing = p.asked
        is_first = closing and closing.horizon is None
        if is_first:
            # The closer promises within this step, and needs the last batches for that.
            closed = [each for each in self.dots if not closing.is_before(each) and not closing.has_in_view(each)]
            earlier = closing.previous.finals if closing.previous else {}
            closing.finals = {origin: p.vector.get(origin, 0) for origin in closed} | earlier
        super().conclude(p)
        if is_first and closing.horizon is None:
            closing.finals = {}
        elif is_first:
            closing.base = self._find_base(p, closing)

    def _find_base(self, p, closing):
        origins = [loan.origin for loan in closing.loans.values() if not loan.is_expelled]
        vectors = [self.reported.get((p.origin, origin), self.floors[origin]) for origin in origins]
        base = closing.previous
        while base and not all(covers(vector, base.horizon) for vector in vectors):
            base = base.previous
        return base

    def close(self, p):
        self.sync(p)
        for node in GUESTS:
            if node in self.running:
                self.hear(p, self.running[node])
        super().close(p)

    def _foldable(self, closing):
        return closing.ends if not self.on.base else closing.base.ends if closing.base else {}

    def _drop_stamp(self, p, stamp):
        if not self.on.dotless_base:
            return super()._drop_stamp(p, stamp)
        if stamp and stamp[0] and p.closing and p.closing.base and covers(p.vector, p.closing.horizon):
            batch = list(self.batches)[stamp[0] - 1]
            if covers(p.closing.base.horizon, dict([batch])) and not p.incoming:
                super()._drop_stamp(p, stamp)

    def forget_one(self, p, key, mark=None):
        super().forget_one(p, key, mark)
        if self.on.dotless_base:
            self._drop_stamp(p, p.state(SET).stamp)

    # --- Expiry.

    def report(self, q, p):
        if q.node in MEMBERS:
            super().report(q, p)
        elif not self.on.uncounted and self.feed(q, p):
            p.reports[q.node] = Record(time=self.clocks[q.node], rows=p.rows, is_open=True)

    def confirm(self, p):
        everyone, self.running = self.running, {node: q for node, q in self.running.items() if node in MEMBERS}
        super().confirm(p)
        self.running = everyone

    # --- Judging.

    def _judge_end(self):
        self.away = set()
        first = max(self.holders.values(), key=lambda each: number_of(each.closing))
        for _ in range(2):
            self.sync(first)
        for node in GUESTS:
            self.crash(node)
            self.expel(node)
        for p in self.holders.values():
            self.finish(p)
        self.close(first)
        super()._judge_end()


def garbage_after_crashes(guests):
    """Returns the size of a counter that so many guests have incremented. Each is expelled long after its crash."""
    world = GuestWorld()
    closer = world.running[0]
    for number in range(guests):
        node = GUESTS[number % len(GUESTS)]
        world.expel(node)
        world.close(closer)
        world.fold(closer)
        world.lend(closer, node)
        guest = world.running[node]
        world.load(closer, guest)
        world.increment(guest)
        world.sync(guest)
        world.crash(node)
    return len(closer.state(COUNTER).entries)


# As in watermarks.py. `m` is a member's process, `g` a guest's, and `w` one that may write. `M` and `G` are their ids.
STEPS = {name: step for name, step in watermarks.STEPS.items()
         if name not in ("roll_back", "salvage", "damage", "leave", "dismiss", "revive")}
STEPS.update({name: (STEPS[name][0].replace("p", "w"), STEPS[name][1])
              for name in ("add", "remove", "assign", "increment", "reset", "absorb", "touch", "renew")})
STEPS.update({name: (STEPS[name][0].replace("p", "m", 1), STEPS[name][1])
              for name in ("fold", "confirm", "expire", "expire_early", "abandon", "ask", "answer", "conclude",
                           "barrier", "close", "save")})
STEPS.update(report=("pm", 3), restart=("M", 1), wipe=("M", 1), lend=("mG", 4), crash=("G", 1), expel=("G", 2),
             hear=("mg", 3))
CHOICES = dict(m=MEMBERS, M=MEMBERS, g=GUESTS, G=GUESTS, x=range(3))

PHRASES = dict(
    watermarks.PHRASES,
    GUESTS="lend 0 3, lend 0 4, sync 0",
    FOLDED="split 3, split 4, expel 3, expel 4, close 0, close 0, fold 0, split 3, split 4",
    STRAY="GUESTS, increment 3, sync 3, increment 3, send 3 4, crash 3, expel 3")
STORIES = dict(
    majority="GUESTS, increment 3, sync 3, increment 4, send 4 2, FOLDED, wipe 1, split 1, lend 1 5, split 1, "
             "send 3 5, reset 5, sync 5",
    floor="GUESTS, increment 3, sync 3, increment 4, send 4 2, FOLDED, lend 1 5, send 3 5, reset 5, sync 5",
    exact="STRAY, ask 0, BARRIER, send 4 1, answer 0 2, answer 0 1, send 1 0, conclude 0",
    ended="GUESTS, increment 3, send 3 4, crash 3, expel 3, split 4, close 0, split 4, sync 0, load 4 2",
    promised="STRAY, ask 0, BARRIER, answer 0 1, send 4 1, answer 0 2, conclude 0, sync 1",
    members_first="STRAY, split 4, close 0, split 4, wipe 1, send 4 1, sync 0",
    base="lend 0 5, GUESTS, increment 3, sync 3, split 5, increment 4, sync 4, FOLDED, reset 5, split 5, sync 5",
    reports="lend 0 5, GUESTS, increment 3, sync 3, increment 4, send 4 0, reset 5, crash 3, crash 4, expel 3, "
            "expel 4, split 5, close 0, split 5, feed 0 5, hear 0 5, split 5, close 0, fold 0, split 5, sync 5",
    dotless_base="GUESTS, split 3, assign 3 1, assign 0 0, close 0, close 0, split 3, sync 3",
    uncounted="GUESTS, SESSION, split 0, split 3, renew 1 1, send 1 2, confirm 1, tick 0, tick 3, report 3 0, "
              "expire_early 0")


def parse(story):
    steps = ", ".join(PHRASES.get(step, step) for step in story.split(", ")).split(", ")
    if any(step in PHRASES for step in steps):
        return parse(", ".join(steps))
    return [(name, *map(int, numbers)) for name, *numbers in map(str.split, steps)]


def run(steps, without=None):
    """Returns a description of the failure, or None."""
    world = GuestWorld(without)
    try:
        for name, *numbers in steps:
            kinds = STEPS[name][0]
            arguments = [world.running.get(each) if kind in "pmgw" else each for kind, each in zip(kinds, numbers, strict=True)]
            if None not in arguments and (kinds[0] != "w" or world.may_write(arguments[0])):
                getattr(world, name)(*arguments)
        world._judge_end()
    except Failure as failure:
        return str(failure)
    return None


def schedule(seed):
    """Returns a seed's steps: up to two stories, with random omissions, swaps and insertions."""
    rng = random.Random(seed)
    stories = rng.choices(list(STORIES.values()), k=rng.choice((0, 1, 1, 2))) or ["GUESTS"]
    steps = [step for story in stories for step in parse(story)]
    for _ in range(rng.choice((0, 0, 1, 3))):
        index = rng.randrange(len(steps))
        steps[index:index + 2] = rng.choice((steps[index:index + 2][::-1], steps[index:index + 2][-1:]))
    weights = [weight * rng.choice((0, 0, 1, 1, 4)) + 0.01 for _, weight in STEPS.values()]
    for name in rng.choices(list(STEPS), weights, k=rng.choice((2, 6, 15, 40, 80))):
        numbers = (rng.choice(CHOICES.get(kind, range(GUESTS.stop))) for kind in STEPS[name][0])
        steps.insert(rng.randrange(len(steps) + 1), (name, *numbers))
    return steps


def main(count=1000, first=0):
    seeds = [seed for seed in range(first, first + count) if run(schedule(seed))]
    print(f"All rules: {len(seeds)} failures in {count} schedules from seed {first}")
    failures = [f"seed {seed}, {watermarks.shrink(schedule(seed), run)}" for seed in seeds[:10]]
    failures += [f"{story} => {failure}" for story in STORIES.values() if (failure := run(parse(story)))]
    if garbage_after_crashes(30) > garbage_after_crashes(15):
        failures.append("expected a counter not to grow while guests keep crashing")
    for rule in RULES:
        if failure := run(parse(STORIES[rule]), rule):
            print(f"  without {rule}: {failure}")
        else:
            failures.append(f"expected the schedule of {rule} to fail without that rule")
    return "\n".join(f"FAILED: {failure}" for failure in failures) or 0


if __name__ == "__main__":
    sys.exit(main(100000) if sys.argv[1:] == ["--long"] else main(*map(int, sys.argv[1:])))
