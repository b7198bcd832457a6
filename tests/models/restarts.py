#!/usr/bin/env python3
"""A model of the rules by which a write starts an expired object anew, although a renewal may be on its way.
Usage: restarts.py [--long | SCHEDULES [FIRST_SEED]]

The modelled code is in crdt/include/phoenix/crdt/expiring.hpp and replication/src/shard/gc/expiry_sweeper.hpp.
watermarks.py explains dots, shares, floors and spares. The scenario `removals` of tests/simulation judges the code.

A node's *overlap time* is a time until which it has all changes that a majority had. A node that is cut off cannot know
whether the others have renewed an object, but its rate limits must keep working. So it hides the old content by a
*restart*: an entry among the deadlines with the deadline `due`, the time `at` of the write, and a *mask*, which has the
dots of each writer up to its highest one in the object. Like any start, it replaces the deadlines and spares by an
*initial* deadline. All later deadlines are *renewals*.

Each rule has a name, by which it can be switched off.

Writes.
- restart: A write to an expired object removes the old content only if the overlap time has reached the deadline.
  Otherwise, it makes a restart.
- ripe: It also makes one unless the node may settle the restarts that the object has.
- keep: A restart replaces no other restart.
- by_share: An entry of a counter is hidden by the dot with which its share began, so that a late total is hidden, too.
- visible: A write sees only the visible content. In a counter, it therefore begins a new share.
- after_floor: A writer never adds to a share that has a floor. That share may be from before the latest start.
- emptied: A write that empties the visible content clears the deadlines, but keeps the restarts.
- remove_hidden: The removal of the whole object includes the hidden content, and the restarts.

Renewals. A restart is *in force* unless it is void. Readers do not see the dots under its mask then.
- void: A restart is *void* while the object has a renewal that began before `due`, and lasts beyond `at`.
- began_before: A renewal that began later belongs to new content.
- lasts: A renewal that ends by `at` has expired, too.
- inherit: A renewal began (`since`) when the earliest renewal began that it replaces, or else at the writer's time.
- ignore: That leaves out the renewals that end by the `at` of a restart in force.
- not_before: The writer's time counts as no earlier than the `at` of any restart, since clocks differ.

Settling. Any node may *settle* restarts: it removes them, and the hidden content. Several may do so concurrently.
- overlap: Its overlap time must have reached `at`.
- together: That must hold for all restarts of the object. A later one may have replaced the renewal that voids another.
- has_mask: It must have the dots under the masks, or it could not leave their floors.
- floors: It leaves floors for the hidden shares of other writers.
- new_floors: It gives their hidden floors new dots, since the masks may cover the old ones.
- carry: Its delta repeats the renewals that make a restart void, since it may overtake them.
- expiry_waits: An object with restarts does not expire for good.
- tidy_waits: Nor is it tidied or folded.

The bound.
- bound: If an object has RESTARTS_MAX restarts, a write removes the expired visible content, and adds no restart.
- minority: That applies only to a node that is not linked to a majority.
- steady: None of its links may have come or gone since the latest restart. So no majority has seen that content.

Three to five nodes share one object, a set or a counter. They are cut off, batches keep only the order of each writer,
and clocks differ. Content must not be lost while it is covered by a chain of renewals, each of which a majority had
before the previous deadline. A write must add exactly itself to the writer's view, and never count twice. In the end,
all nodes must be equal and without restarts, and must show no hidden content again that nobody has renewed in time.
The run passes if no random schedule fails with all rules, and if each rule's own schedule fails without that rule.
A passing run is not a proof.

Limits of the rules:
- A renewal is safe only from deadlines before which a majority had it. A cut-off node may set an earlier deadline.
- A node that has a write, but not yet the start before it, takes that write for old content.
- A restart also ends the later increments of a masked share, if their writer knew of neither the deadline nor a floor.
- A write from before the deadline survives if it arrives after the settling. It survives a start in the same way.
- Hidden content shows again if a node that still lacks it removes the object.
- A void restart leaves its own deadline, and the later one applies. Without one, the old content has none either.
- An expired renewal that is left beside a later start passes its `since` on. That can void the restart of a third node.
- At the bound, a minority of several nodes can remove renewed content that one of them has passed on only just then.

Simplifications: no node crashes or forgets tombstones, and there are no folds, transfers or nested types.
"""
import functools
import math
import random
import re
import sys
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from watermarks import TWICE, Failure, shrink

RULES = re.findall(r"^- (\w+): ", __doc__, re.MULTILINE)
NEVER = math.inf
RESTARTS_MAX = 3  # The code allows 8.
CONTENT, DEADLINES = ("share", "floor"), ("initial", "renewal")


class Entry(NamedTuple):
    """A dot is a bit, and a set of dots is a mask. An element of a set is a share that never grows."""

    kind: str  # share, floor, initial, renewal, spare or restart
    share: int = 0  # the dot with which the share began; 0 in the first entry of a share, until that has its dot
    total: int = 0  # Write number i adds 4**i, so a total is a set of writes.
    floor: int = 0
    time: float = 0  # a deadline, or the `at` of a restart
    since: float = 0
    due: float = 0
    mask: int = 0


Entries = dict[int, Entry]
Step = tuple[Any, ...]  # a name, and numbers


@dataclass
class Node:
    index: int
    vector: list[int]
    reports: list[float]
    entries: Entries = field(default_factory=dict)
    seen: int = 0  # all dots, including the tombstones
    received: int = 0  # the dots that its batches have created
    own: int = 0
    batches: list[tuple[Entries, int, int]] = field(default_factory=list)  # entries, all dots, new dots
    clock: int = 0
    side: int = 0
    links_changed: int = -1


@dataclass
class Lifetime:
    """Only for judging: a deadline, the writes that its writer saw, and since when the object had been alive there."""

    time: float
    writes: int
    alive_since: float
    ancestors: int
    confirmed: float = NEVER


class Hiding(NamedTuple):
    """Only for judging: a restart, the writes that it hid from its writer, and the dots that this node had seen."""

    restart: Entry
    writes: int
    seen: int


def select(entries: Entries, *kinds: str) -> Entries:
    return {dot: each for dot, each in entries.items() if each.kind in kinds}


def shares(entries: Entries) -> dict[int, tuple[int, int]]:
    """Returns the total and the floor of each share."""
    found: dict[int, tuple[int, int]] = {}
    for each in select(entries, *CONTENT).values():
        total, floor = found.get(each.share, (0, 0))
        found[each.share] = max(total, each.total), max(floor, each.floor)
    return found


def value(entries: Entries) -> int:
    return sum(max(0, total - floor) for total, floor in shares(entries).values())


def deadline(entries: Entries) -> float:
    applying = select(entries, *DEADLINES) or select(entries, "spare")
    return max((each.time for each in applying.values()), default=NEVER)


class World:
    """The methods without a leading underscore are the steps. `p` and `q` are nodes."""

    def __init__(self, size: int, is_counter: bool, without: str | None) -> None:
        self.rules, self.is_counter = set(RULES) - {without}, is_counter
        self.nodes = [Node(index, [0] * size, [0] * size) for index in range(size)]
        self.next_dot, self.next_amount = 1, 1
        # Only for judging.
        self.lifetimes: dict[int, Lifetime] = {}
        self.hidings: dict[int, Hiding] = {}
        self.revoked = 0  # the deadlines that a user has shortened or removed
        self.removed = 0  # the writes that a user has removed
        self.ended = 0  # the writes that expiry has removed
        self.after_floor: dict[int, int] = {}  # the dots and amounts of writes whose writer had a floor for its share

    def _on(self, rule: str) -> bool:
        return rule in self.rules

    # --- Batches, links and time.

    def _write(self, p: Node, new: Iterable[Entry] = (), gone: int = 0, repeated: Entries | None = None) -> Entries:
        """Makes a batch that adds `new` under new dots, and removes the dots `gone`. Returns the new entries."""
        minted = {}
        for each in new:
            minted[self.next_dot] = each._replace(share=each.share or self.next_dot) if each.kind == "share" else each
            self.next_dot *= 2
        entries = minted | (repeated or {})
        p.own |= sum(minted)
        p.batches.append((entries, gone | sum(entries), sum(minted)))
        self._join(p, p)
        return minted

    def _join(self, p: Node, writer: Node) -> None:
        entries, dots, minted = writer.batches[p.vector[writer.index]]
        p.entries = ({dot: each for dot, each in p.entries.items() if dot in entries or not dot & dots} |
                     {dot: each for dot, each in entries.items() if not dot & p.seen})
        p.seen, p.received = p.seen | dots, p.received | minted
        p.vector[writer.index] += 1
        if value(p.entries) & TWICE:
            raise Failure("a write counts twice")

    def _side_of(self, p: Node) -> list[Node]:
        return [q for q in self.nodes if q.side == p.side]

    def send(self, p: Node, q: Node) -> None:
        """q gets the batches that p itself has made."""
        while p.side == q.side and q.vector[p.index] < len(p.batches):
            self._join(q, p)

    def send_one(self, p: Node, q: Node) -> None:
        if p.side == q.side and q.vector[p.index] < len(p.batches):
            self._join(q, p)

    def report(self, p: Node, q: Node) -> None:
        """q gets all batches that p has, and hears its time."""
        if p.side == q.side:
            for writer in self.nodes:
                while q.vector[writer.index] < p.vector[writer.index]:
                    self._join(q, writer)
            q.reports[p.index] = p.clock
            for dot, each in self.lifetimes.items():
                if 2 * sum(bool(dot & node.received) for node in self.nodes) > len(self.nodes):
                    each.confirmed = min(each.confirmed, self._now())

    def sync(self, p: Node) -> None:
        for q in self.nodes:
            self.report(q, p)
        for q in self.nodes:
            self.report(p, q)

    def move(self, p: Node, side: int) -> None:
        """Cuts p off from its side of the network, and links it to the nodes of another one."""
        for q in self.nodes:
            if side != p.side and q.side in (side, p.side):
                q.links_changed = self._now()
        p.side = side

    def tick(self) -> None:
        for p in self.nodes:
            p.clock += 1

    def drift(self, p: Node) -> None:
        p.clock += 1

    def _now(self) -> int:
        return max(p.clock for p in self.nodes)

    def _overlap_time(self, p: Node) -> float:
        p.reports[p.index] = p.clock
        return sorted(p.reports)[-((len(self.nodes) + 1) // 2)]

    # --- Reads.

    def _voiding(self, p: Node, restart: Entry) -> Entries:
        return {dot: each for dot, each in select(p.entries, "renewal").items() if self._on("void") and
                (each.since < restart.due or not self._on("began_before")) and
                (each.time > restart.time or not self._on("lasts"))}

    def _in_force(self, p: Node) -> Entries:
        return {dot: each for dot, each in select(p.entries, "restart").items() if not self._voiding(p, each)}

    def _hidden(self, p: Node, restarts: Entries) -> Entries:
        return {dot: each for dot, each in select(p.entries, *CONTENT).items()
                if any(restart.mask & (each.share if self._on("by_share") else dot) for restart in restarts.values())}

    def _visible(self, p: Node) -> Entries:
        hidden = self._hidden(p, self._in_force(p))
        return {dot: each for dot, each in select(p.entries, *CONTENT).items() if dot not in hidden}

    def _shown(self, p: Node) -> int:
        return value(self._visible(p)) if p.clock < deadline(p.entries) else 0

    # --- Writes.

    def _floors(self, p: Node, content: Entries) -> list[Entry]:
        """Returns the floors that the removal of `content` leaves."""
        return [Entry("floor", share, floor=max(amounts)) for share, amounts in shares(content).items()
                if self.is_counter and not share & p.own]

    def _is_at_bound(self, p: Node) -> bool:
        times = [each.time for each in select(p.entries, "restart").values()]
        return (self._on("bound") and len(times) >= RESTARTS_MAX and
                (2 * len(self._side_of(p)) <= len(self.nodes) or not self._on("minority")) and
                (p.links_changed < max(times) or not self._on("steady")))

    def _start_anew(self, p: Node) -> tuple[list[Entry], int]:
        """Returns the new entries and the removed dots by which a write ends the expired content."""
        due, restarts = deadline(p.entries), select(p.entries, "restart")
        is_ripe = len(self._ripe(p)) == len(restarts) or not self._on("ripe")
        if self._overlap_time(p) >= due and is_ripe or not self._on("restart"):
            content = select(p.entries, *CONTENT)
            self._judge_expiry(value(self._visible(p)), due)
            self._judge_settling(p, self._in_force(p))
            return self._floors(p, content), sum(content) | sum(restarts)
        if self._is_at_bound(p):
            content = self._visible(p)
            is_excused = 1 < len(self._side_of(p)) <= len(self.nodes) // 2
            self._judge_expiry(value(content), -NEVER if is_excused else due)
            return self._floors(p, content), sum(content)
        mask = sum(q.own & (1 << (q.own & p.seen).bit_length()) - 1 for q in self.nodes)
        restart = Entry("restart", time=p.clock, due=due, mask=mask)
        self.hidings[self.next_dot] = Hiding(restart, value(self._visible(p)), p.seen)
        return [restart], 0 if self._on("keep") else sum(restarts)

    def write(self, p: Node, lifetime: int) -> None:
        """Adds an element, or increments. A start has the deadline never, or in `lifetime` ticks."""
        amount, self.next_amount = self.next_amount, 4 * self.next_amount
        before, due = self._shown(p), deadline(p.entries)
        content = self._visible(p) if self._on("visible") else select(p.entries, *CONTENT)
        new, gone = self._start_anew(p) if due <= p.clock else ([], 0)
        may_grow = self.is_counter and due > p.clock
        own = max((dot for dot in select(content, "share") if dot & p.own and may_grow), default=0)
        has_floor = own and shares(content)[content[own].share][1]
        replaced = 0 if has_floor and self._on("after_floor") else own
        share = content[own]._replace(total=content[own].total + amount) if replaced else Entry("share", total=amount)
        if due <= p.clock or not select(p.entries, *DEADLINES, "spare"):
            new.append(Entry("initial", time=p.clock + lifetime if lifetime else NEVER))
            gone |= sum(select(p.entries, *DEADLINES, "spare"))
        elif due < NEVER:
            new.append(Entry("spare", time=due))
            gone |= sum(select(p.entries, "spare")) & p.own
        minted = self._write(p, [*new, share], gone | replaced)
        self.lifetimes |= {dot: Lifetime(each.time, 0, p.clock, 0) for dot, each in select(minted, "initial").items()}
        if has_floor:
            self.after_floor[max(minted)] = amount
        if self._shown(p) & ~before != amount or before & ~self._shown(p) and not select(minted, "initial"):
            raise Failure("a writer does not see exactly its new content")

    def renew(self, p: Node, choice: int) -> None:
        if not (shown := self._shown(p)):
            return
        replaced, time = select(p.entries, *DEADLINES), p.clock + (1, 3, NEVER)[choice]
        now = max([p.clock, *(each.time for each in select(p.entries, "restart").values())])
        hidden_until = max((each.time for each in self._in_force(p).values()), default=-1)
        inherited = [each.since for each in select(replaced, "renewal").values()
                     if self._on("inherit") and (each.time > hidden_until or not self._on("ignore"))]
        since = min(inherited, default=now if self._on("not_before") else p.clock)
        alive_since = min([now, *(self.lifetimes[dot].alive_since for dot, each in replaced.items()
                                  if each.time > hidden_until)])
        self._revoke(p, time)
        self.lifetimes[self.next_dot] = Lifetime(time, shown, alive_since, self._with_ancestors(replaced))
        self._write(p, [Entry("renewal", time=time, since=since)], sum(replaced))

    def shrink(self, p: Node) -> None:
        """Removes the oldest element, or resets the counter."""
        if shown := self._shown(p):
            content = select(self._visible(p), "share")
            content = content if self.is_counter else {min(content): content[min(content)]}
            gone = sum(content)
            self.removed |= value(content)
            if not shown & ~value(content):
                self._revoke(p, p.clock)
                gone |= sum(select(p.entries, *DEADLINES, "spare"))
                gone |= 0 if self._on("emptied") else sum(select(p.entries, "restart"))
            self._write(p, self._floors(p, content), gone)

    def remove(self, p: Node) -> None:
        """Removes the whole object."""
        if self._shown(p):
            content = select(p.entries if self._on("remove_hidden") else self._visible(p), "share")
            self.removed |= value(content)
            self._revoke(p, p.clock)
            for dot, each in select(p.entries, "restart").items():
                if each.mask & ~p.received:
                    self.hidings[dot] = self.hidings[dot]._replace(writes=0)
            gone = sum(content) | sum(select(p.entries, *DEADLINES, "spare", "restart"))
            self._write(p, self._floors(p, content), gone)

    # --- Background work.

    def _ripe(self, p: Node) -> Entries:
        """Returns the restarts that p may settle."""
        restarts = select(p.entries, "restart")
        ripe = {dot: each for dot, each in restarts.items()
                if (self._overlap_time(p) >= each.time or not self._on("overlap")) and
                (not each.mask & ~p.received or not self._on("has_mask"))}
        return ripe if len(ripe) == len(restarts) or not self._on("together") else {}

    def settle(self, p: Node) -> None:
        if ripe := self._ripe(p):
            in_force = {dot: each for dot, each in self._in_force(p).items() if dot in ripe}
            hidden = self._hidden(p, in_force)
            self._judge_settling(p, in_force)
            kept = [kind for kind, rule in (("share", "floors"), ("floor", "new_floors")) if self._on(rule)]
            content = sum(dot for q in self.nodes for entries, _, _ in q.batches for dot in select(entries, *CONTENT))
            masked = functools.reduce(int.__or__, (each.mask & content for each in in_force.values()), 0)
            voiding = {dot: each for restart in ripe.values() for dot, each in self._voiding(p, restart).items()}
            self._write(p, self._floors(p, select(hidden, *kept)), sum(ripe) | sum(hidden) | masked,
                        voiding if self._on("carry") else None)

    def expire(self, p: Node) -> None:
        """Removes an expired object as early as a node may that is out of memory."""
        due = deadline(p.entries)
        if due <= self._overlap_time(p) and not (select(p.entries, "restart") and self._on("expiry_waits")):
            self._judge_expiry(value(self._visible(p)), due)
            self._judge_settling(p, self._in_force(p))
            gone = sum(p.entries) & ~sum(select(p.entries, "floor"))
            self._write(p, self._floors(p, select(p.entries, "share")), gone)

    def tidy(self, p: Node) -> None:
        """Moves the floors of own shares into these. If nothing shows, removes all deadlines but others' renewals."""
        if select(p.entries, "restart") and self._on("tidy_waits"):
            return
        floored = {each.share for each in select(p.entries, "floor").values() if each.share & p.own}
        own = {dot: each for dot, each in select(p.entries, *CONTENT).items() if each.share in floored}
        rest = [Entry("share", share, total, floor) for share, (total, floor) in shares(own).items() if total > floor]
        gone = sum(own)
        if not value(self._visible(p)):
            gone |= sum(select(p.entries, "initial", "spare", "restart")) | sum(select(p.entries, "renewal")) & p.own
            self.revoked |= self._with_ancestors(dot for dot in select(p.entries, "renewal") if dot & gone)
        if gone:
            self._write(p, rest, gone)

    # --- Judging.

    def _with_ancestors(self, deadlines: Iterable[int]) -> int:
        return functools.reduce(int.__or__, (dot | self.lifetimes[dot].ancestors for dot in deadlines), 0)

    def _revoke(self, p: Node, time: float) -> None:
        """Notes that a user lets the object end at `time`, in place of the deadlines that p has."""
        replaced = self._with_ancestors(select(p.entries, *DEADLINES))
        self.revoked |= sum(dot for dot, each in self.lifetimes.items() if dot & replaced and each.time > time)

    def _judge_expiry(self, writes: int, due: float) -> None:
        """Judges the removal of writes because of the deadline `due`."""
        judged = writes & ~self.removed & ~self.ended
        for write in (1 << bit for bit in range(judged.bit_length()) if judged >> bit & 1):
            reach = due
            for dot, each in sorted(self.lifetimes.items(), key=lambda item: item[1].confirmed):
                if write & each.writes and each.confirmed < reach and not dot & self.revoked:
                    reach = max(reach, each.time)
            if reach > self._now():
                raise Failure("a confirmed renewal is lost")
        self.ended |= writes

    def _judge_settling(self, p: Node, in_force: Entries) -> None:
        for write_dot, write in self.after_floor.items():
            masks = [each.mask for dot, each in in_force.items() if write & value(self._hidden(p, {dot: each}))]
            if masks and not any(write_dot & mask for mask in masks):
                raise Failure("a write after a start is lost to an earlier deadline")
        # Of two restarts that hide a write, the one with the earlier deadline decides.
        for dot, each in sorted(in_force.items(), key=lambda item: item[1].due):
            self._judge_expiry(value(self._hidden(p, {dot: each})), each.due)

    def _was_renewed(self, hiding: Hiding) -> bool:
        reach = hiding.restart.due
        for dot, each in sorted(self.lifetimes.items(), key=lambda item: item[1].alive_since):
            if not dot & hiding.seen and each.alive_since < reach:
                reach = max(reach, each.time)
        return reach > hiding.restart.time

    def _judge_end(self) -> None:
        first, now = self.nodes[0], self._now()
        for p in self.nodes:
            self.move(p, 0)
            p.clock = now
        for _ in range(2):
            self.sync(first)
            for p in self.nodes:
                self.settle(p)
        self.sync(first)
        kept, written = value(first.entries), (self.next_amount - 1) // 3
        if any(p.entries != first.entries for p in self.nodes) or select(first.entries, "restart"):
            raise Failure("the nodes differ, or keep a restart")
        if written & ~kept & ~self.removed & ~self.ended:
            raise Failure("a write is lost")
        if kept & (self.removed | self.ended):
            raise Failure("a removed write is back")
        if any(kept & each.writes and not self._was_renewed(each) for each in self.hidings.values()):
            raise Failure("expired content is back")

    def _judge_growth(self) -> None:
        self.move(first := self.nodes[0], 1)
        for _ in range(RESTARTS_MAX + 2):
            self.write(first, 1)
            self.renew(first, 0)
            self.tick()
        if len(select(first.entries, "restart")) > RESTARTS_MAX:
            raise Failure("a node that is alone grows")


# The arguments and the weight of each step. `p` is a node, and `x` is 0, 1 or 2.
STEPS = dict(write=("px", 8), renew=("px", 6), shrink=("p", 2), remove=("p", 1), settle=("p", 4), expire=("p", 2),
             tidy=("p", 2), send=("pp", 6), send_one=("pp", 4), report=("pp", 5), sync=("p", 2), move=("px", 1),
             tick=("", 5), drift=("p", 1))

PHRASES = dict(
    # All nodes have an object that expires at time 1.
    OLD="write 0 1, sync 0",
    # Nodes 0 and 1 have renewed it until time 3, without node 2.
    RENEWED="write 0 1, sync 0, renew 0 1, report 0 1",
    # Node 2 restarts it at time 1, with a short lifetime.
    WINDOW="tick, write 2 1",
    # Node 3 has the first of two renewals, and its overlap time is 1. Node 2 has restarted the object at time 3.
    BEHIND="report 0 2, report 1 3, report 2 3, tick, renew 0 2, report 0 1, report 0 4, tick, write 2 0")
# For each rule, a schedule with a counter that fails without it. Words in capitals are `PHRASES`.
STORIES = dict(
    restart="RENEWED, WINDOW",
    ripe="RENEWED, write 3 0, tick, BEHIND, shrink 2, send 2 3, write 3 0",
    keep="OLD, WINDOW, send 2 0, renew 0 2, WINDOW",
    by_share="OLD, write 0 0, WINDOW, send 0 2",
    visible="OLD, WINDOW, send 2 0, write 0 0",
    after_floor="OLD, write 0 0, tick, report 2 1, write 1 0, send 1 0, write 0 0, write 2 0",
    emptied="OLD, WINDOW, shrink 2",
    remove_hidden="OLD, WINDOW, remove 2",
    void="RENEWED, WINDOW",
    began_before="OLD, WINDOW, renew 2 1",
    lasts="RENEWED, tick, tick, WINDOW",
    inherit="RENEWED, WINDOW, renew 0 2, report 0 1",
    ignore="RENEWED, tick, tick, WINDOW, send 0 2, renew 2 1",
    not_before="OLD, drift 2, write 2 0, send 2 0, renew 0 1",
    overlap="RENEWED, WINDOW, settle 2",
    together="RENEWED, report 0 4, tick, write 3 0, BEHIND, send 2 3, settle 3",
    has_mask="write 0 1, send 0 2, write 0 0, WINDOW, send 2 1, report 3 1, report 4 1, settle 1",
    floors="OLD, write 0 0, WINDOW, report 1 2, settle 2",
    new_floors="OLD, write 0 0, write 1 0, shrink 1, write 1 1, send 1 2, WINDOW, report 1 2, settle 2",
    carry="RENEWED, report 0 4, tick, write 3 0, BEHIND, report 2 1, report 0 1, settle 1, send 1 3, send 2 3, "
          "settle 3",
    expiry_waits="RENEWED, write 3 0, tick, BEHIND, shrink 2, send 2 3, expire 3",
    tidy_waits="OLD, WINDOW, shrink 2, tidy 2",
    bound="OLD",
    minority="OLD, WINDOW, WINDOW, WINDOW, send 2 0, renew 0 2, send 0 1, report 0 1, WINDOW",
    steady="OLD, WINDOW, WINDOW, WINDOW, send 2 0, renew 0 2, report 0 1, move 2 1, WINDOW")


def parse(story: str) -> tuple[int, list[Step]]:
    """Returns the cluster size and the steps of a story."""
    steps = ", ".join(PHRASES.get(step, step) for step in story.split(", ")).split(", ")
    return 5 if "3" in "".join(steps) else 3, [(name, *map(int, numbers)) for name, *numbers in map(str.split, steps)]


def run(is_counter: bool, size: int, steps: list[Step], without: str | None = None) -> str | None:
    """Returns a description of the failure, or None."""
    world = World(size, is_counter, without)
    try:
        for name, *numbers in steps:
            getattr(world, name)(*(world.nodes[number] if kind == "p" else number
                                   for kind, number in zip(STEPS[name][0], numbers, strict=True)))
        world._judge_end()
        world._judge_growth()
    except Failure as failure:
        return str(failure)
    return None


def schedule(seed: int) -> tuple[bool, int, list[Step]]:
    """Returns a seed's type, cluster size and steps: mostly a story, with random omissions, swaps and insertions."""
    rng = random.Random(seed)
    size, steps = parse(rng.choice([*STORIES.values()])) if rng.randrange(4) else (3, [])
    size = max(size, rng.choice((3, 3, 4, 5)))
    for _ in range(rng.choice((0, 0, 1, 3)) if len(steps) > 3 else 0):
        index = rng.randrange(len(steps))
        steps[index:index + 2] = rng.choice((steps[index:index + 2][::-1], steps[index:index + 2][-1:]))
    weights = [weight * rng.choice((0, 1, 1, 1, 3)) + 0.01 for _, weight in STEPS.values()]
    for name in rng.choices(list(STEPS), weights, k=rng.choice((3, 8, 15, 30)) if steps else 60):
        numbers = (rng.randrange(3 if kind == "x" else size) for kind in STEPS[name][0])
        steps.insert(rng.choice((rng.randrange(len(steps) + 1), len(steps))), (name, *numbers))
    return seed % 2 == 0, size, steps


def main(count: int = 1500, first: int = 0) -> str | int:
    seeds = [seed for seed in range(first, first + count) if run(*schedule(seed))]
    print(f"All rules: {len(seeds)} failures in {count} schedules from seed {first}")
    failures = [f"seed {seed}, {size} nodes, a {'counter' if is_counter else 'set'}: "
                f"{shrink(steps, functools.partial(run, is_counter, size))}"
                for seed in seeds[:10] for is_counter, size, steps in [schedule(seed)]]
    failures += [f"{story} => {failure}" for story in STORIES.values() for is_counter in (False, True)
                 if (failure := run(is_counter, *parse(story)))]
    for rule in RULES:
        if failure := run(True, *parse(STORIES[rule]), rule):
            print(f"  without {rule}: {failure}")
        else:
            failures.append(f"expected the schedule of {rule} to fail without that rule")
    return "\n".join(f"FAILED: {failure}" for failure in failures) or 0


if __name__ == "__main__":
    sys.exit(main(200000) if sys.argv[1:] == ["--long"] else main(*map(int, sys.argv[1:])))
