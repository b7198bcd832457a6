#!/usr/bin/env python3
"""A model of the rules by which a write starts an expired object anew, although a renewal may be on its way.
Usage: restarts.py [--long | SCHEDULES [FIRST_SEED]]

The modelled code is in crdt/include/phoenix/crdt/expiring.hpp and replication/src/shard/gc/restart_settler.hpp.
watermarks.py explains dots, shares, floors and spares. The scenario `removals` of tests/simulation judges the code.

A node's *overlap time* is a time until which it has all changes that a majority had. A node that is cut off cannot know
whether the others have renewed an object, but its rate limits must keep working. So it hides the old content by a
*restart*: an entry among the deadlines with the deadline `due`, the time `at` of the write, and a *mask*. That is the
delta of an ordinary removal of the visible content. Readers and writes see the join of the state and the masks in
force. Like any start, a restart replaces the deadlines and spares by an *initial* deadline. A deadline that is set in
the same batch is initial, too, unless older entries are left. All other deadlines are *renewals*.

Each rule has a name, by which it can be switched off.

Writes.
- restart: A write to an expired or empty object removes the old content only if the overlap time has reached the
  deadline. Otherwise, it makes a restart, unless there is nothing to hide.
- ripe: The overlap time must also have reached the `at` of all restarts that the object has.
- keep: A restart replaces no restart that is in force.
- floors: A mask has floors for the shares of other writers, so a late total shows only its excess.
- cumulative: It includes the masks that are in force, since a renewal may void only the earlier restarts.
- keep_floors: While a restart is in force, a writer neither absorbs nor drops its floors. They may belong to a mask.
- emptied: A write that empties the visible content clears the deadlines, but keeps the restarts that are in force.
- remove_hidden: The removal of the whole object includes the hidden content, and the restarts.
- carry_out: That removal, like a start without a restart, first joins the masks. They may cover content that it lacks.
- unended: A start keeps the renewals that have not ended. They may have overtaken their content.
- in_order: A restart's `at` is no earlier than that of any other. A hidden renewal could otherwise void it at once.

Renewals. A restart is *in force* unless it is void.
- void: A restart is *void* while the object has a renewal that began before `due`, and lasts beyond `at`.
- began_before: A renewal that began later belongs to new content.
- lasts: A renewal that ends by `at` has expired, too. The restart *hides* it, even while it is void.
- inherit: A renewal began (`since`) when the earliest renewal began that it replaces, or else at the writer's time.
- not_before: The writer's time counts as no earlier than the `at` of any restart, since clocks differ.
- ignore: A hidden renewal does not count as a deadline, and passes no `since` on.
- keep_hidden: Restarts, renewals and emptying writes keep it, since it may void an earlier restart.
- in_force_only: They keep it only for a restart that is in force. Otherwise, it would count again.
- drop_void: They remove the void restarts.

Settling. Any node may *settle* a restart: it removes it, and joins its mask if it is in force. Several may do so.
- overlap: Its overlap time must have reached `at`.
- new_floors: It gives the mask's floors new dots, since a watermark may include the old ones.
- drop_hidden: It removes the renewals that a restart in force hides.
- transfer: The tombstones that a transfer adds for the sender's watermark leave out the dots of the masks.
- expiry_waits: An object with restarts does not expire for good.
- tidy_waits: Nor is it tidied or folded.

The bound.
- bound: If an object has RESTARTS_MAX restarts in force, a write removes the expired visible content, and adds none.
- minority: That applies only to a node that is not linked to a majority.
- steady: None of its links may have come or gone since the latest restart. So no majority has seen that content.

Three to five nodes share one object, a set or a counter. They are cut off, batches keep only the order of each writer,
and clocks differ. Content must not be lost while it is covered by a chain of renewals, each of which a majority had
before the previous deadline. A write must add exactly itself to the writer's view, and never count twice. In the end,
all nodes must be equal and without restarts, and must show no hidden content again that nobody has renewed in time.
The run passes if no race and no random schedule fails with all rules, and if each rule's own schedule fails without
that rule. A passing run is not a proof.

Limits of the rules:
- A renewal is safe only from deadlines before which a majority had it. A cut-off node may set an earlier deadline.
- A node that has a write, but not yet the start before it, takes that write for old content.
- A write from before the deadline survives unless a mask covers it. It survives a start in the same way.
- The reset of a share that has grown beyond its mask also removes the hidden part of that share.
- If a renewal reaches a node too late, and voids a restart only there, that node's hidden share may count again.
- A void restart leaves its own deadline, and the later one applies. Without one, the old content has none either.
- An expired renewal that is left beside a later start passes its `since` on. That can void the restart of a third node.
- At the bound, a minority of several nodes can remove renewed content that one of them has passed on only just then.

Simplifications: no node crashes or forgets tombstones, and there are no folds or nested types.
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
    """A dot is a bit, and a set of dots is a number. An element of a set is a share that never grows."""

    kind: str  # share, floor, initial, renewal, spare or restart
    share: int = 0  # the dot with which the share began; 0 in the first entry of a share, until that has its dot
    total: int = 0  # Write number i adds 4**i, so a total is a set of writes.
    floor: int = 0
    time: float = 0  # a deadline, or the `at` of a restart
    since: float = 0
    due: float = 0
    mask: "State | None" = None
    named: int = 0  # the dot whose removal a floor stands for


Entries = dict[int, Entry]
Step = tuple[Any, ...]  # a name, and numbers


class State(NamedTuple):
    """A state, a delta or a mask."""

    entries: Entries
    seen: int  # all dots, including the tombstones

    def join(self, other: "State") -> "State":
        return State({dot: each for dot, each in self.entries.items() if dot in other.entries or not dot & other.seen} |
                     {dot: each for dot, each in other.entries.items() if not dot & self.seen}, self.seen | other.seen)


BOTTOM = State({}, 0)


@dataclass
class Node:
    index: int
    vector: list[int]
    reports: list[float]
    state: State = BOTTOM
    pending: State = BOTTOM
    received: int = 0  # the dots that its batches have created, including those in masks
    own: int = 0
    batches: list[tuple[State, int]] = field(default_factory=list)  # a delta, and the writer's dots until then
    clock: int = 0
    side: int = 0
    links_changed: int = -1

    @property
    def entries(self) -> Entries:
        return self.state.entries


@dataclass
class Lifetime:
    """Only for judging: a deadline, the writes that its writer saw, and since when the object had been alive there."""

    time: float
    writes: int
    alive_since: float
    ancestors: int
    confirmed: float = NEVER


class Hiding(NamedTuple):
    """Only for judging: a restart, the writes that its mask removes, and the dots that this node had seen."""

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


def hides(restart: Entry, each: Entry) -> bool:
    return each.kind == "renewal" and each.since < restart.due and each.time <= restart.time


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
        self.revived = 0  # the writes that a node has sent again while their restart was void

    def _on(self, rule: str) -> bool:
        return rule in self.rules

    # --- Batches, links and time.

    def _delta(self, p: Node, new: Iterable[Entry] = (), gone: int = 0) -> State:
        """Returns a delta that adds `new` under new dots, and removes the dots `gone`."""
        minted = {}
        for each in new:
            minted[self.next_dot] = each._replace(share=each.share or self.next_dot) if each.kind == "share" else each
            self.next_dot *= 2
        p.own |= sum(minted)
        return State(minted, gone | sum(minted))

    def _apply(self, p: Node, delta: State) -> None:
        p.state, p.pending = p.state.join(delta), p.pending.join(delta)

    def _write(self, p: Node, new: Iterable[Entry] = (), gone: int = 0) -> None:
        self._apply(p, self._delta(p, new, gone))

    def _publish(self, p: Node) -> None:
        if p.pending.seen:
            p.batches.append((p.pending, p.own))
            p.pending = BOTTOM
            self._join(p, p)

    def _join(self, p: Node, writer: Node) -> None:
        """The node's watermark is as high as it can be, so an entry counts only in the batch that has made its dot."""
        delta, minted = writer.batches[p.vector[writer.index]]
        known = State(p.entries, p.state.seen | sum(delta.entries) & p.received)
        p.state, p.received = known.join(delta), p.received | minted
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

    def transfer(self, p: Node, q: Node) -> None:
        """q loads the object from p, whose watermark includes all batches."""
        if all(node.vector == p.vector for node in self.nodes):
            masks = [each.mask for each in select(p.entries, "restart").values() if self._on("transfer")]
            q.state = q.state.join(State({}, p.received & ~functools.reduce(State.join, masks, p.state).seen))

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

    def _hidden(self, p: Node, restarts: Entries) -> int:
        """Returns the dots of the renewals that these restarts hide."""
        return sum(dot for dot, each in p.entries.items() if any(hides(restart, each) for restart in restarts.values()))

    def _deadlines(self, p: Node) -> Entries:
        hidden = self._hidden(p, select(p.entries, "restart")) if self._on("ignore") else 0
        return {dot: each for dot, each in select(p.entries, *DEADLINES).items() if not dot & hidden}

    def _deadline(self, p: Node) -> float:
        return max((each.time for each in (self._deadlines(p) or select(p.entries, "spare")).values()), default=NEVER)

    def _latest_restart(self, p: Node) -> float:
        return max((each.time for each in select(p.entries, "restart").values()), default=0)

    def _visible(self, p: Node) -> Entries:
        masks = (each.mask for each in self._in_force(p).values())
        return select(functools.reduce(State.join, masks, p.state).entries, *CONTENT)

    def _shown(self, p: Node) -> int:
        return value(self._visible(p)) if p.clock < self._deadline(p) else 0

    # --- Writes.

    def _own_floors(self, p: Node, content: Entries) -> int:
        """Returns the dots that go when p drops the floors of its shares."""
        return functools.reduce(int.__or__, (dot | each.named for dot, each in select(content, "floor").items()
                                             if each.share & p.own), 0)

    def _is_masked(self, p: Node) -> bool:
        return bool(self._in_force(p)) and self._on("keep_floors")

    def _removal(self, p: Node, content: Entries, is_masked: bool) -> State:
        removed = select(content, "share")
        floors = [Entry("floor", each.share, floor=each.total, named=dot) for dot, each in removed.items()
                  if self.is_counter and not dot & p.own]
        return self._delta(p, floors, sum(removed) | (self._own_floors(p, content) if removed and not is_masked else 0))

    def _absorb(self, p: Node, content: Entries) -> None:
        """Moves the floors of own shares into these."""
        if floors := self._own_floors(p, content):
            own = {dot: each for dot, each in content.items() if each.share & p.own}
            rest = [Entry("share", share, total, low) for share, (total, low) in shares(own).items() if total > low]
            self._write(p, rest, sum(own) | floors)

    def _replaced(self, p: Node) -> int:
        """Returns the dots of the deadlines, spares and restarts that a restart or an emptying write removes."""
        restarts, in_force = select(p.entries, "restart"), self._in_force(p)
        kept = sum(in_force if self._on("drop_void") else restarts)
        if self._on("keep_hidden"):
            kept |= self._hidden(p, in_force if self._on("in_force_only") else restarts)
        return sum(select(p.entries, *DEADLINES, "spare", "restart")) & ~kept

    def _carry_out(self, p: Node, restarts: Entries) -> None:
        for restart in restarts.values():
            floors = {dot: each for dot, each in restart.mask.entries.items() if not dot & p.state.seen}
            self._apply(p, restart.mask)
            if self._on("new_floors"):
                begun = {each.share for each in select(p.entries, "share").values()}
                needed = [each for each in floors.values() if not each.share & p.own or each.share in begun]
                self._write(p, needed, sum(restart.mask.entries))

    def _clear(self, p: Node, kept: int = 0) -> None:
        """Removes everything but the dots `kept`."""
        if self._on("carry_out"):
            self._carry_out(p, self._in_force(p))
        self._apply(p, self._removal(p, p.entries, False))
        self._write(p, (), sum(select(p.entries, *DEADLINES, "spare", "restart")) & ~kept)

    def _is_at_bound(self, p: Node) -> bool:
        return (self._on("bound") and len(self._in_force(p)) >= RESTARTS_MAX and
                (2 * len(self._side_of(p)) < len(self.nodes) or not self._on("minority")) and
                (p.links_changed < self._latest_restart(p) or not self._on("steady")))

    def _restart(self, p: Node) -> None:
        """Ends the content of an object that has expired or is empty."""
        content, due, in_force = self._visible(p), self._deadline(p), self._in_force(p)
        doubted = max(due if value(content) else 0, self._latest_restart(p) if self._on("ripe") else 0)
        at = max(p.clock, self._latest_restart(p)) if self._on("in_order") else p.clock
        kept = sum(dot for dot, each in select(p.entries, "renewal").items()
                   if each.time > at and self._on("unended"))
        if self._overlap_time(p) >= doubted or not self._on("restart"):
            self._judge_expiry(value(content), due)
            self._judge_settling(in_force)
            self._clear(p, kept)
        elif self._is_at_bound(p):
            is_excused = 1 < len(self._side_of(p)) < len(self.nodes) / 2
            self._judge_expiry(value(select(content, "share")) & value(p.entries), -NEVER if is_excused else due)
            self._apply(p, self._removal(p, content, self._is_masked(p)))
        elif value(content):
            mask = self._removal(p, content, self._is_masked(p))
            mask = mask if self._on("floors") else mask._replace(entries={})
            if self._on("cumulative"):
                mask = functools.reduce(State.join, (each.mask for each in in_force.values()), mask)
            restart = Entry("restart", time=at, due=due, mask=mask)
            self.hidings[self.next_dot] = Hiding(restart, value(content) | self._masked_writes(in_force), p.state.seen)
            self._write(p, [restart], 0 if self._on("keep") else sum(in_force))
        self.lifetimes[self.next_dot] = Lifetime(NEVER, 0, p.clock, 0)
        self._write(p, [Entry("initial", time=NEVER)], self._replaced(p) & ~kept)

    def write(self, p: Node, lifetime: int) -> None:
        """Adds an element, or increments. A start has the deadline never, or in `lifetime` ticks."""
        amount, self.next_amount = self.next_amount, 4 * self.next_amount
        if not (before := self._shown(p)):
            self._restart(p)
        if sum(select(p.entries, "restart")) & p.own & ~sum(self._in_force(p)):
            self.revived |= before
        if not self._is_masked(p):
            self._absorb(p, self._visible(p))
        content = self._visible(p)
        own = max((dot for dot in select(content, "share") if dot & p.own and self.is_counter), default=0)
        self._write(p, [content[own]._replace(total=content[own].total + amount) if own else
                        Entry("share", total=amount)], own)
        if (due := self._deadline(p)) < NEVER:
            self._write(p, [Entry("spare", time=due)], sum(select(p.entries, "spare")) & p.own)
        if self._shown(p) != before | amount:
            raise Failure("a writer does not see exactly its new content")
        if lifetime and not before:
            self._set_deadline(p, p.clock + lifetime)
        self._publish(p)

    def _set_deadline(self, p: Node, time: float) -> None:
        content, replaced = self._visible(p), self._deadlines(p)
        now = max(p.clock, self._latest_restart(p))
        inherited = [each.since for each in select(replaced, "renewal").values() if self._on("inherit")]
        since = min(inherited, default=now if self._on("not_before") else p.clock)
        alive_since = min([now, *(self.lifetimes[dot].alive_since for dot in replaced)])
        is_initial = replaced and not sum(select(p.entries, *DEADLINES, "spare", "restart")) & p.received
        self._revoke(p, time)
        self.lifetimes[self.next_dot] = Lifetime(time, 0 if is_initial else value(content), alive_since,
                                                 self._with_ancestors(replaced))
        self._write(p, [Entry("initial", time=time) if is_initial else Entry("renewal", time=time, since=since)],
                    self._replaced(p) & ~sum(select(p.entries, "spare")))
        if self._visible(p) != content:
            raise Failure("a new deadline changes the content")

    def renew(self, p: Node, choice: int) -> None:
        if self._shown(p):
            self._set_deadline(p, p.clock + (1, 3, NEVER)[choice])
            self._publish(p)

    def shrink(self, p: Node) -> None:
        """Removes the oldest element, or resets the counter."""
        if self._shown(p):
            content = self._visible(p)
            content = content if self.is_counter else {min(content): content[min(content)]}
            self.removed |= value(select(content, "share"))
            self._apply(p, self._removal(p, content, self._is_masked(p)))
            if not value(self._visible(p)):
                self._revoke(p, p.clock)
                self._write(p, (), self._replaced(p) | (0 if self._on("emptied") else sum(self._in_force(p))))
                if self._deadline(p) < NEVER:
                    raise Failure("an emptied object keeps a deadline")
            self._publish(p)

    def remove(self, p: Node) -> None:
        """Removes the whole object."""
        if self._shown(p):
            self.removed |= value(select(p.entries, "share")) | self._masked_writes(self._in_force(p))
            self._revoke(p, p.clock)
            if not self._on("remove_hidden"):
                self._apply(p, self._removal(p, self._visible(p), True))
                self._write(p, (), sum(select(p.entries, *DEADLINES, "spare", "restart")))
            else:
                self._clear(p)
            self._publish(p)

    # --- Background work.

    def settle(self, p: Node) -> None:
        ripe = {dot: each for dot, each in select(p.entries, "restart").items()
                if self._overlap_time(p) >= each.time or not self._on("overlap")}
        if ripe:
            before = value(self._visible(p)), self._deadline(p)
            in_force = {dot: each for dot, each in self._in_force(p).items() if dot in ripe}
            self._judge_settling(in_force)
            self._carry_out(p, in_force)
            self._write(p, (), sum(ripe) | (self._hidden(p, in_force) if self._on("drop_hidden") else 0))
            self._publish(p)
            if (value(self._visible(p)), self._deadline(p)) != before:
                raise Failure("readers notice a settling")

    def expire(self, p: Node) -> None:
        """Removes an expired object as early as a node may that is out of memory."""
        due, writes = self._deadline(p), value(self._visible(p))
        if writes and due <= self._overlap_time(p) and not (select(p.entries, "restart") and self._on("expiry_waits")):
            self._judge_expiry(writes, due)
            self._judge_settling(self._in_force(p))
            self._clear(p)
            self._publish(p)

    def tidy(self, p: Node) -> None:
        """Absorbs floors. If nothing shows, removes all deadlines but others' renewals."""
        if select(p.entries, "restart") and self._on("tidy_waits"):
            return
        self._absorb(p, select(p.entries, *CONTENT))
        if not value(self._visible(p)):
            renewals = [dot for dot in select(p.entries, "renewal") if dot & p.own]
            self.revoked |= self._with_ancestors(renewals)
            self._write(p, (), sum(select(p.entries, "initial", "spare", "restart")) | sum(renewals))
        self._publish(p)

    # --- Judging.

    def _with_ancestors(self, deadlines: Iterable[int]) -> int:
        return functools.reduce(int.__or__, (dot | self.lifetimes[dot].ancestors for dot in deadlines), 0)

    def _revoke(self, p: Node, time: float) -> None:
        """Notes that a user lets the object end at `time`, in place of the deadlines that p has."""
        replaced = self._with_ancestors(self._deadlines(p))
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

    def _masked_writes(self, restarts: Entries) -> int:
        return functools.reduce(int.__or__, (self.hidings[dot].writes for dot in restarts), 0)

    def _judge_settling(self, in_force: Entries) -> None:
        # Of two restarts that hide a write, the one with the earlier deadline decides.
        for dot, each in sorted(in_force.items(), key=lambda item: item[1].due):
            self._judge_expiry(self.hidings[dot].writes, each.due)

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
        if kept & (self.removed | self.ended) & ~self.revived:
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
             transfer=("pp", 1), tick=("", 5), drift=("p", 1))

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
    ripe="RENEWED, WINDOW, shrink 2, write 2 0",
    keep="OLD, WINDOW, send 2 0, renew 0 2, WINDOW",
    floors="OLD, write 0 0, WINDOW",
    cumulative="RENEWED, WINDOW, tick, WINDOW",
    keep_floors="OLD, renew 1 1, report 1 3, report 1 4, write 0 0, WINDOW, send 2 0, write 0 0",
    emptied="OLD, WINDOW, shrink 2",
    remove_hidden="OLD, WINDOW, remove 2",
    carry_out="write 0 1, send 0 2, WINDOW, send 2 1, tick, report 3 1, report 4 1, write 1 0",
    unended="write 0 1, send 0 1, renew 1 1, send 1 2, report 2 1, write 2 0, tick, write 0 0",
    in_order="RENEWED, drift 2, drift 2, drift 2, write 2 0, send 2 0, renew 0 0, tick, write 0 0",
    void="RENEWED, WINDOW",
    began_before="OLD, WINDOW, renew 2 1",
    lasts="RENEWED, tick, tick, WINDOW",
    inherit="RENEWED, WINDOW, renew 0 2, report 0 1",
    not_before="OLD, drift 2, write 2 0, send 2 0, renew 0 1",
    ignore="RENEWED, tick, tick, WINDOW, send 0 2, renew 2 1",
    keep_hidden="RENEWED, report 0 4, tick, write 3 0, BEHIND, send 2 3, settle 3",
    in_force_only="OLD, renew 1 2, renew 0 1, send 0 2, tick, tick, WINDOW, send 1 2, shrink 2",
    drop_void="RENEWED, drift 2, drift 2, write 2 0, send 2 0, renew 0 0",
    overlap="RENEWED, WINDOW, settle 2",
    new_floors="OLD, write 0 0, WINDOW, report 1 2, settle 2",
    drop_hidden="RENEWED, tick, tick, WINDOW, report 0 2, shrink 2, settle 2",
    transfer="OLD, write 0 0, WINDOW, sync 0, transfer 0 1, settle 1",
    expiry_waits="RENEWED, write 3 0, tick, BEHIND, shrink 2, send 2 3, expire 3",
    tidy_waits="OLD, WINDOW, shrink 2, tidy 2",
    bound="OLD",
    minority="OLD, WINDOW, WINDOW, WINDOW, send 2 0, renew 0 2, send 0 1, report 0 1, WINDOW",
    steady="OLD, WINDOW, WINDOW, WINDOW, send 2 0, renew 0 2, report 0 1, move 2 1, WINDOW")
# Further schedules that must pass.
RACES = (
    # A later restart reaches a node at which the same renewal voids an earlier one.
    "RENEWED, report 0 4, tick, write 3 0, BEHIND, send 2 3, settle 3",
    # The settling of that later restart overtakes the renewal that has made it void.
    "RENEWED, report 0 4, tick, write 3 0, BEHIND, report 2 1, report 0 1, settle 1, send 1 3, send 2 3, settle 3",
    # A node settles a restart without the content under its mask, and a late total follows.
    "write 0 1, send 0 2, write 0 0, WINDOW, send 2 1, report 3 1, report 4 1, settle 1",
    # A share goes on through a start, and a cut-off node masks its beginning.
    "OLD, write 0 0, tick, report 2 1, write 1 0, send 1 0, write 0 0, write 2 0")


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
        if len(steps) < 12:  # This is slow, and hardly depends on the schedule.
            world._judge_growth()
    except Failure as failure:
        return str(failure)
    return None


def schedule(seed: int) -> tuple[bool, int, list[Step]]:
    """Returns a seed's type, cluster size and steps: mostly a story, with random omissions, swaps and insertions."""
    rng = random.Random(seed)
    size, steps = parse(rng.choice([*STORIES.values(), *RACES])) if rng.randrange(4) else (3, [])
    size = max(size, rng.choice((3, 3, 4, 5)))
    for _ in range(rng.choice((0, 0, 1, 3)) if len(steps) > 3 else 0):
        index = rng.randrange(len(steps))
        steps[index:index + 2] = rng.choice((steps[index:index + 2][::-1], steps[index:index + 2][-1:]))
    weights = [weight * rng.choice((0, 1, 1, 1, 3)) + 0.01 for _, weight in STEPS.values()]
    for name in rng.choices(list(STEPS), weights, k=rng.choice((3, 8, 15, 30)) if steps else 60):
        numbers = (rng.randrange(3 if kind == "x" else size) for kind in STEPS[name][0])
        steps.insert(rng.choice((rng.randrange(len(steps) + 1), len(steps))), (name, *numbers))
    return seed % 2 == 0, size, steps


def main(count: int = 1000, first: int = 0) -> str | int:
    seeds = [seed for seed in range(first, first + count) if run(*schedule(seed))]
    print(f"All rules: {len(seeds)} failures in {count} schedules from seed {first}")
    failures = [f"seed {seed}, {size} nodes, a {'counter' if is_counter else 'set'}: "
                f"{shrink(steps, functools.partial(run, is_counter, size))}"
                for seed in seeds[:10] for is_counter, size, steps in [schedule(seed)]]
    failures += [f"{story} => {failure}" for story in (*STORIES.values(), *RACES)
                 for is_counter in (False, True) if (failure := run(is_counter, *parse(story)))]
    for rule in RULES:
        if failure := run(True, *parse(STORIES[rule]), rule):
            print(f"  without {rule}: {failure}")
        else:
            failures.append(f"expected the schedule of {rule} to fail without that rule")
    return "\n".join(f"FAILED: {failure}" for failure in failures) or 0


if __name__ == "__main__":
    sys.exit(main(100000) if sys.argv[1:] == ["--long"] else main(*map(int, sys.argv[1:])))
