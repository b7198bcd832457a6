#!/usr/bin/env python3
"""A model of the rules by which each node forgets removals on its own.
Usage: watermarks.py [--long | SCHEDULES [FIRST_SEED]]

The modelled code is in crdt/include/phoenix/crdt/gc.hpp, replication/src/shard/gc and shard/delta/watermarks.hpp.
The scenario `removals` of tests/simulation judges that code in the same way.

A write creates *dots* and removes others. It travels in a batch, and a node's *vector* says which batches of each
origin (an incarnation of a node) it has. A writer's dots rise across all objects, so a vector also says which dots it
covers. A node's *watermark* is its vector at the time when it last dropped a tombstone. A dot under the watermark that
the node does not store was therefore removed, and the watermark stands for all dropped tombstones.

Each rule has a name, by which it can be switched off.

Forgetting. It needs no other node.
- covered: A node drops the tombstones of an object only once it has the batches of all changes in that object.
- quiet: It drops none while it sends a transfer.
- own_kept: It keeps the tombstones of its own dots while it has a live dot in the object.
- gap: A write removes its writer's dots since the last one in the object, so that the tombstones form one range. If the
  writer has no live dot there, it omits those under its watermark, whose replacements the receiver may lack.

Whole objects, in transfers and repairs. A node *lacks* a watermark unless its vector covers it.
- their_mark: A receiver that lacks the sender's watermark removes the dots under it that the sender's object lacks.
- keep_mark: The object keeps that watermark as a tombstone, since the transfer may break off.
- own_mark: A sender that lacks the receiver's watermark creates no dots under it.
- only_behind: Between other nodes, a missing dot means nothing, so that a repair still restores a lost object.
- complete: A transfer to a receiver that lacks the watermark includes the objects that have not changed.
- sweep: At its end, the receiver treats all other objects as if they had arrived empty.
- sweep_new: That includes the objects that appear during the sweep.
- adopt: The receiver then adopts the watermark with the vector.
- whole_mark: A node that *publishes* an object, in a batch, adds its watermark to the tombstones in it.
- batch_mark: A batch creates no dots under the receiver's watermark.
- salvage: A node that has lost an object from its disk gives up its vector. Its other objects keep its watermark.

Slices of large objects.
- last_slice: The last slice has all changes that the others have missed.
- assembled: The receiver applies the watermark to the join of all slices, not to each.
- all_slices: A receiver that lacks the watermark keeps even the slices that its own copy contains.

Counters. Each writer has a *share*, whose dot carries a running total.
- floors: A reset leaves a *floor* for each share of another writer: the total that it has seen.
- repeat: Only that writer drops the floor, or else a fold does. Both repeat the removal that the floor stands for.
- anchor: A *fold* replaces the shares of closed origins by a sum, in one write. It keeps one of them as an *anchor*,
  and the sum counts only while that exists. So a concurrent reset removes the sum, too.
- sum_names: A sum names the shares that it has replaced, and a reset repeats their removal.
- one_folder: Only the process that has run the latest closing folds.
- stop_folding: It stops when it answers another closing.

Closings. A *closing* is the only step that needs all holders of the shard. It consists of two barriers, and closes the
origins that have ended. Each node has *rows*: the latest incarnation that it knows of each node, and whether that has
left the shard. The closer's rows are the closing's *view*. Rows, closings and promises precede all data on a link.
- fence: A node takes nothing from a process that its rows show to have ended.
- same_view: A node answers a barrier only while its rows equal the view.
- publish: Before its first answer, it publishes the objects with changes whose batches it lacks.
- idle: It does not answer while it receives a transfer.
- joined: A barrier passes once the closer has the batches that each holder had when it answered.
- fresh_list: Between the barriers, the closer reads the record of holders anew, and gives up if its view lacks one.
- horizon: The closer's vector is then the *horizon*. A holder needs that for its second answer, which is a *promise*.
- one_closing: A process promises or completes only the closing whose first barrier it has answered last.
- saved: A promise is on the disk, with the data, before it is sent.
- ends: A node that has the horizon of a completed closing counts all batches of the closed origins as joined.
- dotless: A tombstone without a dot waits for a closing whose first barrier the node has answered while it had it.
- second_closing: It then waits for a further closing, which brings the writes that were concurrent with it.

Nodes that have missed a closing. A node is *new* to a closing if its incarnation is later than the view.
- refused: A completed closing passes only to a node that has its promise, or is new. Others are refused.
- old_directory: A node is not new if its directory is older than the view, even if that holds no objects.
- old_data: Nor is it new if it has changes of an origin that is no later than the view.
- inherit: A new node inherits the promise of its peer.
- no_prefix: Until it has the horizon, it takes no batches of such origins. It needs a transfer.
- void: A node loses its promise when it meets a peer that lacks it, unless that peer is new, or may still give it.
- spoiled: A peer may still give it only while its rows equal the view. Otherwise, it may have met an old disk.
- all_deny: If the closer has ended, a node gives its promise up only once no holder has heard of a completion.

Moves. A new copy is recorded as a holder before it stores anything, and has a new incarnation.
- hand_over: A copy that leaves first publishes like one that answers. Another holder must then have its batches.

Deadlines. A renewal replaces the deadlines that it has seen. A write that empties the object removes them all.
- spare: A write under a deadline leaves a *spare* of it. The latest spare applies if no other deadline is left.
- new_spare: Each such write replaces its writer's spare by a new dot, even if the time is the same.
- own_spare: A renewal replaces no spare.
- all_heard: Expiry waits until each holder has reported a time after the deadline, with its batches until then.
- same_rows: These reports count only if they were made under the node's present rows.
- overlap: A node that is out of memory expires objects *early*. It needs only the reports of copies that overlap
  every majority, and counts itself.
- their_clock: The time of a report is read from its sender's clock.
- open: An emptied copy does not count among these copies until it has heard enough of them.

Two to five nodes have a counter, a set with deadlines, and a set that shares its object with a register without dots.
They are cut off, trim their logs, leave, are removed, join, and restart with their last disk, an older one or none.
The batches of a dead process arrive late, and a replaced process may go on running. Clocks differ by any amount.

A node is judged after each change. It must not show a write twice, show one whose removal it has had, or lack one that
it has had and nobody has removed. An element that was written under a deadline must have one. Expiry must not miss a
renewal that was made in time; early expiry, one that a majority had in time. No node may be refused unless an old
disk or a replaced process is used, and no directory may pass a closing that its node has answered later. In the end,
all nodes must be equal, closings must complete and leave no garbage, and a node that is alone must not grow.
The run passes if no random schedule fails with all rules, and if each rule's own schedule fails without that rule.
A passing run is not a proof.

Limits of the rules:
- A node that takes data from an old disk or a replaced process before it hears of a closing is refused along with it.
- A renewal can be confirmed after the others have expired the object, if they had missed an earlier renewal.
- If an object is removed, a concurrent write that saw no deadline has none afterwards, or the spare of another write.
- An element whose removal is still on its way can be without a deadline, if a later removal of the object overtakes it.

Simplifications: a disk is written in one step, no clock goes back, and the register's timestamps follow real time.
Expiry knows the present holders. Early expiry is judged only until they change (see holders.py). Nested maps,
sequences, remove-wins types, unknown types and the retirement of vector entries (see retirement.py) are left out.
A write to an expired object removes the old data at once; restarts.py has the rules by which it spares renewed data.
"""
import collections
import copy
import functools
import itertools
import math
import random
import re
import sys
from types import SimpleNamespace as Record

RULES = re.findall(r"^- (\w+): ", __doc__, re.MULTILINE)
KEYS = SET, SESSION, COUNTER = range(3)
NEVER = math.inf
# Write number i adds 4**i, so a sum is a set of writes, in which these bits show the ones that count twice.
TWICE = int("2" * 400, 4)

# An origin is (node, incarnation), and a row is (incarnation, has_left). A dot is a bit, and a set of dots is a mask.
# `entries` maps the live dots to their entries, and `seen` has all dots, so that the others in it are tombstones.
# `needs` is a vector of the batches that have changed the object. `stamp` is the register: (time, has_value).
Object = collections.namedtuple("Object", "entries seen needs stamp", defaults=({}, 0, {}, (0, False)))
# The kinds are share, floor, sum, deadline and spare. An element of a set is a share that never grows.
# `share` is (origin, a number). `names` has the dots whose removal a floor or a sum stands for.
Entry = collections.namedtuple("Entry", "kind total share floor names anchor time", defaults=(0, None, 0, 0, 0, 0))
# Only for judging: the writes and the removals that a node has had, and the latest stamp.
History = collections.namedtuple("History", "added removed stamp", defaults=(0, 0, (0, False)))
EMPTY = Object()


class Failure(Exception):
    pass


def merge(a, b):
    return {**a, **{key: each for key, each in b.items() if key not in a or each > a[key]}} if b else a


def covers(a, b):
    return all(a.get(origin, 0) >= number for origin, number in b.items())


def join(a, b):
    entries = {dot: each for dot, each in a.entries.items() if dot in b.entries or not dot & b.seen}
    entries.update((dot, each) for dot, each in b.entries.items() if not dot & a.seen)
    return Object(entries, a.seen | b.seen, merge(a.needs, b.needs), max(a.stamp, b.stamp))


def combine(a, b):
    return History(a.added | b.added, a.removed | b.removed, max(a.stamp, b.stamp))


def select(entries, *kinds):
    return {dot: each for dot, each in entries.items() if each.kind in kinds}


def shares(entries):
    """Returns the total and the floor of each share."""
    found = {}
    for each in entries:
        total, floor = found.get(each.share, (0, 0))
        found[each.share] = max(total, each.total), max(floor, each.floor)
    return found


def value(entries):
    sums = {each.anchor: each.total for each in entries.values() if each.kind == "sum"}
    plain = (each for dot, each in entries.items() if each.kind != "sum" and dot not in sums)
    return (sum(max(0, total - floor) for total, floor in shares(plain).values()) +
            sum(total for anchor, total in sums.items() if anchor in entries or not anchor))


def deadline(entries):
    applying = select(entries, "deadline") or select(entries, "spare")
    return max((each.time for each in applying.values()), default=NEVER)


def number_of(closing):
    return closing.number if closing else 0


class Closing:
    def __init__(self, closer, view):
        self.closer, self.view, self.answers = closer, view, {}
        self.holders = {node for node, (_, has_left) in view.items() if not has_left}
        self.number, self.horizon, self.ends = 0, None, {}  # These are set between the barriers.

    def is_before(self, origin):
        return origin[0] not in self.view or self.view[origin[0]][0] < origin[1]

    def has_in_view(self, origin):
        return self.view.get(origin[0]) == (origin[1], False)


class Process:
    """One incarnation of a node's copy. A disk is a copy of a process."""

    def __init__(self, origin, disk=None):
        self.objects, self.vector, self.mark, self.log, self.rows = {}, {}, {}, frozenset(), {}
        self.closing, self.promise, self.is_open = None, None, False
        self.first_origin = origin  # the one that has created the directory
        self.history, self.missed = History(), ()  # only for judging
        if disk:
            vars(self).update(vars(disk), objects=dict(disk.objects))
        # The rest is lost in a restart.
        self.origin, self.node, self.row = origin, origin[0], (origin[1], False)
        self.rows = merge(self.rows, {self.node: self.row})
        self.incoming, self.reports = None, {}
        self.asked, self.answered = None, None  # its own closing, and the last one whose first barrier it has answered
        self.noted, self.ripe = None, None  # its stamp at that answer, and at its answer to the last completed closing

    def state(self, key):
        return self.objects.get(key, EMPTY)


class World:
    """The methods without a leading underscore are the steps. `p` and `q` are processes."""

    def __init__(self, size, without=None):
        self.on = Record(**{rule: rule != without for rule in RULES})
        self.running, self.former, self.away, self.clocks = {}, {}, set(), [0] * size
        self.holders, self.departures = {}, {}  # the record of holders: the latest process of each, and rows
        self.disks, self.last_disk = collections.defaultdict(list), {}
        # For each origin and number n, the dots of its first n batches; and the batch of each dot.
        self.batches, self.dots, self.batch_of = {}, {}, {}
        # Only for judging.
        self.amounts = (4 ** index for index in itertools.count())
        self.written, self.removed, self.mortal, self.renewals = [0] * len(KEYS), 0, 0, []
        # A schedule is regular until an old disk or a replaced process is used.
        self.promises, self.is_regular, self.has_moved = collections.defaultdict(list), True, False
        for node in range(size):
            self._start(node).is_open = True
        for process in self.running.values():
            process.rows = {each.node: each.row for each in self.running.values()}
        self.has_moved = False

    def _under(self, vector):
        return sum(self.dots[origin][min(number, len(self.dots[origin]) - 1)] for origin, number in vector.items())

    def _with_mark(self, state, mark):
        """Turns the dots under the watermark that the object lacks into tombstones."""
        return state._replace(seen=state.seen | self._under(mark), needs=merge(state.needs, mark))

    def _lacks(self, process, peer):
        return not covers(process.vector, peer.mark)

    # --- Links.

    def _link(self, p, q):
        """Returns true if the two can exchange data. They have then exchanged their rows, closings and promises."""
        is_reachable = p is not q and (p.node in self.away) == (q.node in self.away)
        if is_linked := is_reachable and self._accepts(p, q) and self._accepts(q, p):
            self._learn(p, q, is_mutual=True)
        return is_linked

    def _hears(self, receiver, sender):
        """Like _link(), for data that was sent earlier. The sender may be dead by now."""
        if is_accepted := self._accepts(receiver, sender):
            self._learn(receiver, sender, is_mutual=False)
        return is_accepted

    def _accepts(self, process, peer):
        if self.on.fence and process.rows.get(peer.node, peer.row) > peer.row:
            return False
        if process.closing is peer.closing:
            return True
        behind, ahead = sorted((process, peer), key=lambda each: number_of(each.closing))
        may_adopt = behind.promise is ahead.closing or self._is_new(behind, ahead.closing)
        if may_adopt and number_of(behind.closing) < ahead.closing.number or not self.on.refused:
            return True
        if self.is_regular:
            raise Failure("a node is refused without cause")
        return False

    def _is_new(self, process, closing):
        origins = [process.first_origin if self.on.old_directory else process.origin]
        if self.on.old_data:
            origins += [*process.vector, *(origin for state in process.objects.values() for origin in state.needs)]
        return all(map(closing.is_before, origins))

    def _learn(self, p, q, is_mutual):
        if (p.rows, p.closing, p.promise) == (q.rows, q.closing, q.promise):
            return
        # This comes first, since a node that adopts an earlier closing may count its closed origins as joined.
        is_new = {p: q.promise and self._is_new(p, q.promise), q: p.promise and self._is_new(q, p.promise)}
        directions = [(p, q), (q, p)] if is_mutual else [(p, q)]
        for process, peer in directions:
            process.rows = merge(process.rows, peer.rows)
            if number_of(process.closing) < number_of(peer.closing):
                self._complete(process, peer.closing)
        for process, peer in directions:
            if (promise := process.promise) and promise is not peer.promise and not is_new[peer] and self.on.void:
                if not (peer.rows == promise.view if self.on.spoiled else promise.has_in_view(peer.origin)):
                    process.promise = None
        for process, peer in directions:
            has_own = process.promise and process.promise.has_in_view(process.origin)
            if peer.promise and is_new[process] and not has_own and self.on.inherit:
                process.promise = peer.promise

    # --- Batches.

    def _write(self, p, key, new=(), gone=0, history=History(), base=EMPTY):
        """Makes a batch with the entries `new`, which removes the dots `gone`, and includes the state `base`."""
        own = self.dots[p.origin]
        name = p.origin, len(own)
        entries = {1 << len(self.batch_of) + index: each for index, each in enumerate(new)}
        needs = merge(base.needs, dict(sorted([name, *(each for dot, each in self.batch_of.items() if dot & gone)])))
        if entries:
            known = p.state(key).seen
            if self.on.gap and not sum(p.state(key).entries) & own[-1]:
                known |= self._under(p.mark)
            last = (known & own[-1]).bit_length()
            gone |= own[-1] >> last << last
        self.batch_of.update(dict.fromkeys(entries, name))
        own.append(own[-1] | sum(entries))
        delta = Object({**base.entries, **entries}, base.seen | gone | sum(entries), needs, base.stamp)
        self.batches[name] = key, delta, history
        self.removed |= history.removed
        self._join_batch(p, p.origin)

    def _join_batch(self, p, origin):
        number = p.vector.get(origin, 0) + 1
        key, delta, history = self.batches[origin, number]
        mine = p.state(key)
        forgotten = self._under(p.mark) if self.on.batch_mark else 0
        p.objects[key] = join(mine._replace(seen=mine.seen | forgotten), delta)._replace(seen=mine.seen | delta.seen)
        p.log |= {(origin, number)}
        self._advance(p, {origin: number}, history, [key])

    def _advance(self, p, vector, history, keys):
        p.vector, p.history = merge(p.vector, vector), combine(p.history, history)
        if p.closing and self.on.ends and covers(p.vector, p.closing.horizon):
            p.vector = merge(p.vector, p.closing.ends)
        for key in keys:
            self._judge(p, key)

    def _offered(self, p, q):
        """Returns the origins whose next batch q takes from the log of p."""
        unmet = [each for each in (q.closing, q.promise) if each and not covers(q.vector, each.horizon)]
        return [origin for origin in p.vector if (origin, q.vector.get(origin, 0) + 1) in p.log and
                (not self.on.no_prefix or all(each.is_before(origin) for each in unmet))]

    def send(self, p, q):
        if self._link(p, q):
            while origins := self._offered(p, q):
                self._join_batch(q, origins[0])

    def send_one(self, p, q, choice):
        """Batches keep only the order of each origin."""
        if self._link(p, q) and (origins := self._offered(p, q)):
            self._join_batch(q, origins[choice % len(origins)])

    def late(self, node, q, choice):
        """A batch arrives that the node's former process had sent."""
        p = self.former.get(node)
        if p and p.rows.get(q.node) == q.row and p is not q and self._hears(q, p) and (origins := self._offered(p, q)):
            self._join_batch(q, origins[choice % len(origins)])

    def publish(self, p, key):
        whole = self._with_mark(p.state(key), p.mark if self.on.whole_mark else {})
        self._write(p, key, history=History(value(whole.entries)), base=whole)

    def _publish_uncovered(self, p):
        for key, state in list(p.objects.items()):
            if not covers(p.vector, state.needs):
                self.publish(p, key)

    # --- Sets, the register and the counter.

    def _new_share(self, p, key):
        amount = next(self.amounts)
        self.written[key] |= amount
        return Entry("share", amount, (p.origin, amount))

    def add(self, p):
        element = self._new_share(p, SET)
        self._write(p, SET, [element], history=History(element.total))

    def remove(self, p, key, is_whole):
        """Removes the oldest element of a set, or its whole object."""
        entries = p.state(key % 2).entries
        elements = sorted(select(entries, "share"))
        if gone := entries if is_whole or len(elements) < 2 else {elements[0]: entries[elements[0]]}:
            self._write(p, key % 2, gone=sum(gone), history=History(removed=value(gone)))

    def assign(self, p, has_value):
        stamp = len(self.batches) + 1, bool(has_value % 2)
        self._write(p, SET, history=History(stamp=stamp), base=Object(stamp=stamp))

    def _written_by(self, p, origins):
        return {dot: each for dot, each in p.state(COUNTER).entries.items() if each.share[0] in origins}

    def _with_repeats(self, entries):
        dots = sum(entries)
        for each in entries.values():
            dots |= each.names if (self.on.repeat if each.kind == "floor" else self.on.sum_names) else 0
        return dots

    def increment(self, p):
        own, share = select(self._written_by(p, [p.origin]), "share"), self._new_share(p, COUNTER)
        grown = [each._replace(total=each.total + share.total) for each in own.values()]
        self._write(p, COUNTER, grown or [share], sum(own), History(share.total))

    def reset(self, p):
        entries = p.state(COUNTER).entries
        floors = [Entry("floor", 0, each.share, each.total, dot) for dot, each in select(entries, "share").items()
                  if each.share[0] != p.origin and self.on.floors]
        # A sum that has lost its anchor stays. Otherwise, a node that still has the anchor would count it in full.
        removed = {dot: each for dot, each in select(entries, "share", "sum").items()
                   if each.anchor in entries or not each.anchor}
        if gone := self._with_repeats(removed):
            self._write(p, COUNTER, floors, gone, History(removed=value(entries)))

    def absorb(self, p):
        """A writer moves the floors of its own share into that share."""
        own = self._written_by(p, [p.origin])
        if select(own, "floor"):
            rest = [Entry("share", total, share, floor) for share, (total, floor) in shares(own.values()).items()
                    if total > floor]
            self._write(p, COUNTER, rest, self._with_repeats(own))

    def _foldable(self, closing):
        return closing.ends

    def fold(self, p):
        if not p.closing or not covers(p.vector, p.closing.horizon):
            return
        if self.on.one_folder and (p.closing.closer is not p or self.on.stop_folding and p.answered is not p.closing):
            return
        old = self._written_by(p, self._foldable(p.closing))
        total, kept = value(old), max(select(old, "share"), default=0)
        if old and not total:
            self._write(p, COUNTER, gone=self._with_repeats(old))
        elif kept and any(kept not in (dot, each.anchor) for dot, each in old.items()):
            anchor = kept if self.on.anchor else 0
            folded = Entry("sum", total, old[kept].share, names=sum(old) & ~anchor, anchor=anchor)
            self._write(p, COUNTER, [folded], self._with_repeats(old) & ~anchor)

    # --- Deadlines.

    def tick(self, node):
        self.clocks[node] += 1

    def _exists(self, p):
        entries = p.state(SESSION).entries
        return value(entries) and self.clocks[p.node] < deadline(entries)

    def touch(self, p):
        """Adds an element to the set with deadlines."""
        entries, element = p.state(SESSION).entries, self._new_share(p, SESSION)
        if not self._exists(p):
            new, history = [element, Entry("deadline", time=NEVER)], History(element.total, value(entries))
            return self._write(p, SESSION, new, sum(entries), history)
        time, spares, gone = deadline(entries), [], 0
        if time < NEVER:
            self.mortal |= element.total
            own = [dot for dot in select(entries, "spare") if dot & self.dots[p.origin][-1]]
            if self.on.spare and (self.on.new_spare or all(entries[dot].time != time for dot in own)):
                spares, gone = [Entry("spare", time=time)], sum(own)
        self._write(p, SESSION, [element, *spares], gone, History(element.total))

    def renew(self, p, choice):
        if self._exists(p):
            entries, now = p.state(SESSION).entries, self.clocks[p.node]
            time = now + (1, 3, NEVER)[choice]
            self.renewals.append(Record(dot=1 << len(self.batch_of), time=time, elements=value(entries), keeper=p,
                                        made=now, confirmed=NEVER))
            replaced = select(entries, "deadline", "deadline" if self.on.own_spare else "spare")
            self._write(p, SESSION, [Entry("deadline", time=time)], sum(replaced))

    def confirm(self, p):
        """The holders that p reaches save their batches. A renewal is confirmed if a majority has it."""
        reached = [q for q in self.running.values() if q is p or self._link(p, q)]
        for q in reached:
            self.save(q)
        for renewal in self.renewals:
            times = sorted(self.clocks[q.node] for q in reached if renewal.dot & self._under(q.vector))
            renewal.confirmed = min([renewal.confirmed, *times[len(self.holders) // 2:]])

    def report(self, q, p):
        """p hears the time of q."""
        if self.feed(q, p):
            time = self.clocks[q.node if self.on.their_clock else p.node]
            p.reports[q.node] = Record(time=time, rows=q.rows, is_open=q.is_open)
            p.is_open |= 2 * sum(each.is_open for each in p.reports.values()) >= len(self.holders)

    def _reports(self, p):
        return {**p.reports, p.node: Record(time=self.clocks[p.node], rows=p.rows, is_open=p.is_open)}

    def _overlap_time(self, p):
        times = sorted(each.time for each in self._reports(p).values() if each.is_open or not self.on.open)
        count = (len(self.holders) + 1) // 2 if self.on.overlap else 1
        return times[-count] if len(times) >= count else 0

    def expire(self, p):
        p.rows = merge(p.rows, self.departures)
        times = {node: each.time for node, each in self._reports(p).items()
                 if each.rows == p.rows or not self.on.same_rows}
        time = min(times.get(node, 0) for node in self.holders) if self.on.all_heard else self._overlap_time(p)
        self._expire(p, time, is_early=False)

    def expire_early(self, p):
        self._expire(p, self._overlap_time(p), is_early=True)

    def _expire(self, p, time, is_early):
        state = p.state(SESSION)
        if (due := deadline(state.entries)) > time:
            return
        known, elements = state.seen | self._under(p.vector), value(state.entries)
        for each in self.renewals if self.is_regular else ():
            if not each.dot & known and each.elements & elements and each.time > due:
                if each.confirmed < due and is_early and not self.has_moved:
                    raise Failure("a confirmed renewal is lost")
                if each.made < due and not is_early and each.keeper in self.holders.values():
                    raise Failure("a renewal is lost")
        self.remove(p, SESSION, True)

    # --- Forgetting, transfers and repair.

    def forget(self, p):
        for key in list(p.objects):
            self.forget_one(p, key, p.vector)

    def forget_one(self, p, key, mark=None):
        """Raises the watermark to `mark`, or else no further than necessary."""
        state, transfers = p.state(key), [q.incoming for q in self.running.values() if q.incoming]
        if self.on.quiet and any(each.source is p and each.unread for each in transfers):
            return
        if key in p.objects and (covers(p.vector, state.needs) or not self.on.covered):
            if garbage := self._garbage(p, state):
                p.objects[key] = state._replace(seen=state.seen & ~garbage)
                p.mark = merge(p.mark, state.needs if mark is None else mark)
            if not state.entries and state.stamp == EMPTY.stamp:
                del p.objects[key]
        if not self.on.dotless:
            self._drop_stamp(p, p.state(SET).stamp)

    def _garbage(self, p, state):
        live, own = sum(state.entries), self.dots[p.origin][-1]
        return state.seen & ~live & ~(own if live & own and self.on.own_kept else 0)

    def _drop_stamp(self, p, stamp):
        """Drops the register's tombstone, if that is still `stamp`."""
        if SET in p.objects and p.objects[SET].stamp == stamp and not stamp[1]:
            p.objects[SET] = p.objects[SET]._replace(stamp=EMPTY.stamp)

    def _join_whole(self, q, key, theirs, sender):
        """`sender` has the vector and the watermark with which its transfer began."""
        mine = q.state(key)
        kept = mine.seen | theirs.seen
        if self.on.their_mark and (self._lacks(q, sender) or not self.on.only_behind):
            theirs = self._with_mark(theirs, sender.mark)
            kept |= theirs.seen if self.on.keep_mark else 0
        if self.on.own_mark and (self._lacks(sender, q) or not self.on.only_behind):
            mine = mine._replace(seen=mine.seen | self._under(q.mark))
        q.objects[key] = join(mine, theirs)._replace(seen=kept)
        self._judge(q, key)

    def repair(self, p, q, key):
        """Joins one object of p into q."""
        if self._link(p, q):
            self._join_whole(q, key, p.state(key), p)

    def begin(self, p, q):
        """Begins a transfer. Any other transfer to q breaks off."""
        if self._link(p, q):
            is_complete = self.on.complete and self._lacks(q, p)
            unread = [key for key in sorted(p.objects) if is_complete or not covers(q.vector, p.state(key).needs)]
            q.incoming = Record(source=p, vector=p.vector, mark=p.mark, history=p.history, unread=unread, sliced=None,
                                frames=[], staged=EMPTY, done=set(), unswept=None)

    def read(self, q, is_large):
        """The sender of the transfer to q reads an object, or one of its two slices."""
        transfer = q.incoming
        if not transfer or not transfer.unread:
            return
        if (p := transfer.source) not in self.running.values() or not self._link(p, q):
            return
        key, state = transfer.unread[0], p.state(transfer.unread[0])
        if is_large and state.entries and not transfer.sliced:
            first = min(state.entries)
            transfer.sliced = Record(taken=first, seen=state.seen)
            return transfer.frames.append((key, Object({first: state.entries[first]}, first, state.needs), False))
        if sliced := transfer.sliced:
            omitted = sum(state.entries) & (sliced.taken if self.on.last_slice else sliced.taken | ~sliced.seen)
            entries = {dot: each for dot, each in state.entries.items() if not dot & omitted}
            state = state._replace(entries=entries, seen=state.seen & ~omitted)
        transfer.frames.append((key, state, True))
        transfer.unread, transfer.sliced = transfer.unread[1:], None

    def receive(self, q):
        """Handles one frame of the transfer to q, or sweeps one object, or ends the transfer."""
        if not (transfer := q.incoming):
            return
        if not self._hears(q, transfer.source):
            q.incoming = None
        elif transfer.frames:
            key, part, is_last = transfer.frames.pop(0)
            if is_last or not self.on.assembled:
                self._join_whole(q, key, join(transfer.staged, part), transfer)
                transfer.staged = EMPTY
                transfer.done.add(key)
            elif part.seen & ~q.state(key).seen or self.on.all_slices and self._lacks(q, transfer):
                transfer.staged = part
        elif not transfer.unread:
            if transfer.unswept is None or self.on.sweep_new:
                transfer.unswept = sorted(q.objects.keys() - transfer.done)
            if transfer.unswept and self.on.sweep and self._lacks(q, transfer):
                transfer.done.add(key := transfer.unswept.pop())
                return self._join_whole(q, key, EMPTY, transfer)
            q.incoming, q.mark = None, merge(q.mark, transfer.mark) if self.on.adopt else q.mark
            self._advance(q, transfer.vector, transfer.history, KEYS)

    def finish(self, q):
        """Goes on with the transfer to q until it ends. It breaks off if the sender is gone."""
        while transfer := q.incoming:
            self.read(q, False)
            if transfer.unread and not transfer.frames:
                q.incoming = None
            self.receive(q)

    def load(self, p, q):
        self.begin(p, q)
        self.finish(q)

    def feed(self, p, q):
        """Gives q all batches of p, by a transfer if necessary. Returns false if the two have no link."""
        if not self._link(p, q):
            return False
        self.send(p, q)
        if not covers(q.vector, p.vector):
            self.load(p, q)
        return True

    def sync(self, p):
        for q in self.running.values():
            self.feed(q, p)
        for q in self.running.values():
            self.feed(p, q)

    # --- Closings.

    def ask(self, p):
        """Begins a closing. Any holder may do that, since two can take themselves for the first one."""
        p.rows = merge(p.rows, self.departures)
        p.asked = Closing(p, p.rows)
        self.answer(p, p)

    def answer(self, p, q):
        """q answers the present barrier of p."""
        closing = p.asked
        if not closing or p is not q and not self._link(p, q) or q.incoming and self.on.idle:
            return
        if q.node in closing.answers or self.on.same_view and (q.rows != closing.view or q.rows[q.node] != q.row):
            return
        if closing.horizon is None:
            if self.on.publish:
                self._publish_uncovered(q)
            q.answered, q.noted = closing, q.state(SET).stamp
        elif (self.on.one_closing and q.answered is not closing or
              self.on.horizon and not covers(q.vector, closing.horizon)):
            return
        else:
            q.promise = closing
            self.promises[q.node].append((q.origin, closing))
            if self.on.saved:
                self.save(q)
        closing.answers[q.node] = q.vector

    def conclude(self, p):
        """Ends the present barrier of p, if it has passed."""
        closing = p.asked
        if not closing or not closing.holders <= closing.answers.keys():
            return
        if self.on.joined and not all(covers(p.vector, each) for each in closing.answers.values()):
            return
        if self.on.one_closing and p.answered is not closing:
            p.asked = None
        elif closing.horizon is not None:
            p.asked = None
            if p.promise is closing:
                self._complete(p, closing)
        elif self.holders.keys() <= closing.holders or not self.on.fresh_list:
            closing.number, closing.horizon, closing.answers = number_of(p.closing) + 1, p.vector, {}
            closing.ends = {origin: math.inf for origin in self.dots
                            if not closing.is_before(origin) and not closing.has_in_view(origin)}
            self.answer(p, p)

    def abandon(self, p):
        """Gives up a promise whose closer has ended."""
        if not (promise := p.promise) or p.rows[promise.closer.node] == promise.closer.row:
            return
        peers = [q for q in self.holders.values() if q is not p]
        if not self.on.all_deny or all(q in self.running.values() and self._link(p, q) for q in peers):
            p.promise = None

    def _complete(self, p, closing):
        if closing in p.missed:
            raise Failure("a directory from the past is accepted")
        p.closing, p.promise = closing, None
        if p.answered is closing:
            self._drop_stamp(p, p.ripe if self.on.second_closing else p.noted)
            p.ripe = p.noted
        self._advance(p, {}, History(), [SET])

    def barrier(self, p):
        """Runs the present barrier of p without interruption."""
        for q in self.running.values():
            self.feed(p, q)
            self.answer(p, q)
            self.feed(q, p)
        self.conclude(p)

    def close(self, p):
        self.sync(p)
        self.ask(p)
        self.barrier(p)
        self.barrier(p)

    # --- Disks, moves and faults.

    def _start(self, node, disk=None):
        origin = node, len(self.dots)
        self.dots[origin], self.last_disk[node] = [0], disk
        self.has_moved |= node not in self.holders
        self.former[node] = self.running.get(node) or self.former.get(node)
        process = self.running[node] = self.holders[node] = Process(origin, disk)
        if disk:
            later = self.promises[node][disk.promises_made:]
            process.missed += tuple(closing for giver, closing in later if giver >= disk.first_origin)
        return process

    def save(self, p):
        disk = copy.copy(p)
        disk.objects, disk.promises_made = dict(p.objects), len(self.promises[p.node])
        self.disks[p.node].append(disk)
        self.last_disk[p.node] = disk

    def restart(self, node):
        """Restarts from the last disk. A node that is no holder becomes one."""
        self._start(node, self.last_disk[node])

    def wipe(self, node):
        """Restarts without data."""
        self._start(node)

    def roll_back(self, node, choice):
        if disks := self.disks[node]:
            self.is_regular = False
            self._start(node, disks[choice % len(disks)])

    def salvage(self, p, key):
        """Restarts from a disk on which one object is damaged."""
        self.save(p)
        disk, mark = self.last_disk[p.node], p.mark if self.on.salvage else {}
        disk.objects = {each: self._with_mark(state, mark) for each, state in p.objects.items() if each != key}
        disk.vector, disk.mark, disk.log, disk.is_open, disk.history = {}, {}, frozenset(), False, History()
        self.is_regular &= p is self.holders.get(p.node)
        self.restart(p.node)

    def damage(self, p, q, key):
        """One of two equal nodes loses an object, and the next comparison finds that."""
        if self._link(p, q):
            self.load(p, q)
            self.load(q, p)
            p.objects.pop(key, None)
            self.repair(q, p, key)

    def leave(self, p, q):
        """The copy p hands over to q, and is dropped."""
        if p is self.holders.get(p.node) and q is self.holders.get(q.node) and self._link(p, q):
            if self.on.hand_over:
                self._publish_uncovered(p)
            self.feed(p, q)
            self._advance(q, {}, History(p.history.added), KEYS)
            self.save(q)
            for renewal in self.renewals:
                renewal.keeper = q if renewal.keeper is p else renewal.keeper
            self.dismiss(p.node)

    def dismiss(self, node):
        """Removes a holder for good."""
        if node in self.holders and len(self.holders) > 1:
            self.former[node], self.last_disk[node], self.has_moved = self.holders.pop(node), None, True
            self.departures = {**self.departures, node: (self.former[node].origin[1], True)}
            self.running.pop(node, None)

    def revive(self, node):
        """The node's former process turns out to be alive. It takes the node's steps until the next call."""
        if former := self.former.get(node):
            self.is_regular, self.former[node], self.running[node] = False, self.running.get(node), former

    def split(self, node):
        self.away ^= {node}

    def trim(self, p):
        p.log = frozenset()

    # --- Judging.

    def _judge(self, p, key):
        state, (added, removed, stamp) = p.state(key), p.history
        shown = value(state.entries)
        missing = added & self.written[key] & ~shown
        if shown & TWICE:
            raise Failure("a write counts twice")
        if shown & removed:
            raise Failure("a removed write is back")
        if missing & ~self.removed or shown & ~self.written[key]:
            raise Failure("a write is lost")
        if shown & self.mortal & ~self.removed and not select(state.entries, "deadline", "spare"):
            raise Failure("an element has lost its deadline")
        if key == SET and state.stamp < stamp and (state.stamp[1] or stamp[1]):
            raise Failure("the register has gone back")
        p.history = History(added | shown, removed | missing, max(stamp, state.stamp))

    def _judge_end(self):
        self.away, self.running = set(), dict(self.holders)
        first = max(self.running.values(), key=lambda each: number_of(each.closing))
        for node, p in self.running.items():
            if p is not first and not self._link(first, p):
                self.wipe(node)  # as the operator does with a node that is refused
        everyone = list(self.running.values())
        for p in everyone:
            self.finish(p)
            self.absorb(p)
        for _ in range(2):
            before = first.closing
            self.close(first)
            if first.closing is before:
                raise Failure("a closing does not complete")
            self.sync(first)
            for p in everyone:
                self.absorb(p)
            self.fold(first)
        self.sync(first)
        for p in everyone:
            self.forget(p)
        if any(p.state(key).entries != first.state(key).entries for p in everyone for key in KEYS):
            raise Failure("the nodes differ")
        if (any(self._garbage(p, state) for p in everyone for state in p.objects.values()) or
                select(first.state(COUNTER).entries, "floor") or len(self._written_by(first, first.closing.ends)) > 2):
            raise Failure("garbage stays for good")
        if self._size_after_traffic(first) < self._size_after_traffic(first):
            raise Failure("a node that is alone grows")

    def _size_after_traffic(self, p):
        for key, write in (SET, self.add), (SESSION, self.touch):
            write(p)
            self.remove(p, key, True)
        self.increment(p)
        self.reset(p)
        self.forget(p)
        return sum(len(state.entries) + bin(self._garbage(p, state)).count("1") for state in p.objects.values())


# The arguments and the weight of each step. `p` is a node's running process, `n` is a node, and `x` is 0, 1 or 2.
STEPS = dict(add=("p", 4), remove=("pxx", 5), assign=("px", 3), increment=("p", 6), reset=("p", 4), absorb=("p", 2),
             fold=("p", 4), touch=("p", 4), renew=("px", 3), tick=("n", 3), confirm=("p", 1), report=("pp", 3),
             expire=("p", 2), expire_early=("p", 2), send=("pp", 6), send_one=("ppx", 8), late=("npx", 3),
             publish=("px", 1), forget=("p", 4), forget_one=("px", 6), repair=("ppx", 3), begin=("pp", 4),
             read=("px", 6), receive=("p", 6), finish=("p", 2), load=("pp", 3), feed=("pp", 2), sync=("p", 2),
             abandon=("p", 1), ask=("p", 1), answer=("pp", 4), conclude=("p", 2), barrier=("p", 3), close=("p", 2),
             save=("p", 2), restart=("n", 1.5), wipe=("n", 1), roll_back=("nx", 0.5), salvage=("px", 0.3),
             damage=("ppx", 0.3), leave=("pp", 0.7), dismiss=("n", 0.2), revive=("n", 0.3), split=("n", 1),
             trim=("p", 1))

PHRASES = dict(
    CLOSED="increment 0, increment 1, sync 0, wipe 0, wipe 1, close 0",
    UNEVEN="increment 1, sync 0, increment 0, save 0, save 1, restart 0, restart 1, send 0 1",
    FORGOTTEN="add 1, add 1, send 1 0, remove 0 0 0, forget 0",
    REFOLD="increment 2, sync 0, wipe 2, close 2, fold 2, send 2 0",
    SESSION="touch 0, renew 0 0, sync 0",
    BARRIER="answer 0 1, answer 0 2, conclude 0")
# For each rule, a schedule that fails without it. Words in capitals are `PHRASES`.
STORIES = dict(
    covered="add 0, send 0 1, remove 1 0 1, send_one 1 2 1, forget 2, send 0 2",
    quiet="add 0, send 0 1, remove 0 0 1, begin 0 2, send 1 2, forget 0, finish 2",
    own_kept="CLOSED, increment 0, fold 0, REFOLD, forget 0, increment 0, send_one 0 1 2",
    gap="CLOSED, fold 0, REFOLD, forget 0, increment 0, send_one 0 1 2",
    their_mark="FORGOTTEN, load 0 1",
    keep_mark="FORGOTTEN, begin 0 2, read 2 0, receive 2, send 1 2, finish 2",
    own_mark="add 0, send 0 1, remove 0 0 1, forget 0, repair 1 0 0",
    only_behind="FORGOTTEN, damage 0 1 0",
    complete="increment 0, sync 0, add 0, remove 0 0 1, forget 0, load 0 1",
    sweep="add 0, sync 0, remove 0 0 1, forget 0, load 0 1",
    sweep_new="increment 2, add 0, send 0 1, remove 0 0 1, forget 0, begin 0 2, receive 2, send 1 2, finish 2",
    adopt="add 0, send 0 1, remove 0 0 1, forget 0, load 0 2, repair 1 2 0",
    whole_mark="CLOSED, fold 0, send 0 1, forget 1, publish 1 2, send_one 1 2 1",
    batch_mark="add 0, sync 0, publish 1 0, remove 0 0 1, forget 0, send 1 0",
    salvage="CLOSED, fold 0, forget 0, salvage 0 0, repair 0 2 2",
    last_slice="increment 1, send 1 0, increment 0, begin 0 2, read 2 1, increment 0, finish 2",
    assembled="add 1, FORGOTTEN, begin 0 2, read 2 1, finish 2",
    all_slices="add 1, FORGOTTEN, send 1 2, begin 0 2, read 2 1, finish 2",
    floors="increment 0, sync 0, reset 1, increment 0, sync 0",
    repeat="increment 0, sync 0, reset 1, increment 0, send 0 2, reset 2, send 1 0, send 2 0, absorb 0, "
           "send_one 0 1 0, send_one 0 1 0",
    anchor="CLOSED, fold 0, reset 2, sync 0",
    sum_names="CLOSED, fold 0, send 0 1, reset 1, send_one 1 2 1",
    one_folder="UNEVEN, ask 0, BARRIER, reset 2, send 0 2, BARRIER, send 2 0, conclude 0, repair 0 1 0, fold 1, sync 0",
    stop_folding="increment 2, CLOSED, wipe 2, close 1, fold 1, fold 0, sync 0",
    fence="add 0, wipe 0, close 0, sync 0, late 0 1 0",
    same_view="dismiss 2, wipe 1, save 1, ask 0, barrier 0, barrier 0, roll_back 1 0",
    publish="add 0, repair 0 1 0, wipe 0, close 2",
    idle="assign 0 1, begin 0 1, read 1 0, assign 0 0, close 0, close 0, sync 0, receive 1",
    joined="add 1, save 1, restart 1, repair 1 0 2, ask 0, BARRIER, BARRIER",
    fresh_list="add 0, sync 0, leave 2 0, wipe 2, load 1 2, wipe 1, split 2, close 0",
    horizon="UNEVEN, ask 0, BARRIER, BARRIER, fold 0, reset 2, sync 0",
    one_closing="ask 0, BARRIER, close 1, answer 0 2",
    saved="add 0, sync 0, save 1, close 0, restart 1",
    ends="add 0, repair 0 1 0, wipe 0, remove 1 0 1",
    dotless="assign 0 1, assign 1 0, forget 1, send 0 1",
    second_closing="ask 0, answer 0 1, assign 1 1, assign 2 0, answer 0 2, send 2 0, conclude 0, send 0 1, "
                   "answer 0 1, answer 0 2, send 1 0, conclude 0, send 0 2",
    refused="save 1, close 0, roll_back 1 0",
    old_directory="save 1, close 0, roll_back 1 0",
    old_data="add 0, wipe 0, close 0, sync 0, wipe 1, revive 0, send 0 1",
    inherit="add 0, close 0, wipe 1, load 2 1",
    no_prefix="CLOSED, fold 0, wipe 1, send_one 2 1 0, reset 1, sync 0",
    void="add 1, save 1, wipe 1, close 0, roll_back 1 0, send 1 2, wipe 1",
    spoiled="add 1, save 1, wipe 1, close 0, roll_back 1 0, send 1 2, send 2 3",
    all_deny="add 0, close 0, send 0 1, split 1, wipe 0, send 0 2, abandon 2",
    hand_over="add 0, repair 0 1 0, wipe 0, leave 1 2",
    spare="SESSION, touch 1, remove 0 1 1, sync 0",
    new_spare="SESSION, touch 0, sync 0, touch 0, remove 1 1 1, sync 0",
    own_spare="SESSION, touch 1, send 1 0, renew 0 1, send_one 0 2 0, remove 2 1 1, send 2 0",
    all_heard="SESSION, renew 2 1, tick 0, tick 1, report 1 0, expire 0",
    same_rows="SESSION, renew 2 1, tick 0, tick 1, report 1 0, leave 2 1, expire 0",
    overlap="SESSION, split 0, renew 1 1, send 1 2, confirm 1, tick 0, expire_early 0",
    their_clock="SESSION, tick 0, report 1 0, split 0, renew 1 1, send 1 2, confirm 1, expire_early 0",
    open="SESSION, split 0, renew 1 1, send 1 2, confirm 1, wipe 1, split 1, tick 0, tick 1, report 1 0, "
         "expire_early 0")
# Further races, which chance rarely finds.
RACES = [
    "CLOSED, fold 0, increment 2, sync 0, wipe 2, close 1, fold 1, reset 0, send_one 1 2 1, forget 2",
    "CLOSED, begin 0 1, read 1 1, fold 0, finish 1, wipe 0",
    "close 0, wipe 0, close 0",
    "ask 0, barrier 0, answer 0 1, restart 1, send 1 2, answer 0 2, conclude 0",
    "SESSION, touch 1, sync 0, touch 1, remove 2 1 1, sync 1, remove 0 1 1, wipe 2",
    "wipe 0, close 0, close 2, wipe 1, send 0 1",
    "add 0, ask 0, barrier 0, answer 0 1, wipe 1, load 2 1, answer 0 2, conclude 0",
    "add 0, ask 0, barrier 0, barrier 0, restart 0, close 1, late 0 2 0",
    "increment 0, sync 0, leave 0 1, close 1, fold 1, restart 0, begin 2 0, read 0 1, finish 0, leave 1 0",
    "increment 0, sync 0, save 0, leave 0 1, reset 1, close 1, fold 1, forget 1, roll_back 0 0, sync 0",
    "SESSION, split 1, touch 1, tick 0, tick 2, report 2 0, expire_early 0, forget 0, split 1, load 0 1, load 1 0"]


def parse(story):
    """Returns the cluster size and the steps of a story."""
    steps = ", ".join(PHRASES.get(step, step) for step in story.split(", ")).split(", ")
    return 4 if "3" in story else 3, [(name, *map(int, numbers)) for name, *numbers in map(str.split, steps)]


def run(size, steps, without=None):
    """Returns a description of the failure, or None."""
    world = World(size, without)
    try:
        for name, *numbers in steps:
            arguments = [world.running.get(number) if kind == "p" else number
                         for kind, number in zip(STEPS[name][0], numbers)]
            if None not in arguments:
                getattr(world, name)(*arguments)
        world._judge_end()
    except Failure as failure:
        return str(failure)
    return None


def schedule(seed):
    """Returns a seed's cluster size and steps: up to two stories, with random omissions, swaps and insertions."""
    rng = random.Random(seed)
    stories = [parse(story) for story in rng.choices([*STORIES.values(), *RACES], k=rng.choice((0, 1, 1, 2)))]
    size, steps = max([rng.choice((2, 3, 3, 3, 4, 5)), *(least for least, _ in stories)]), []
    for _, story in stories:
        nodes = rng.sample(range(size), size) if steps else range(size)
        steps += [(name, *(number if kind == "x" else nodes[number] for kind, number in zip(STEPS[name][0], numbers)))
                  for name, *numbers in story]
    for _ in range(rng.choice((0, 0, 1, 3)) if steps else 0):
        index = rng.randrange(len(steps))
        steps[index:index + 2] = rng.choice((steps[index:index + 2][::-1], steps[index:index + 2][-1:]))
    weights = [weight * rng.choice((0, 0, 1, 1, 4)) + 0.01 for _, weight in STEPS.values()]
    for name in rng.choices(list(STEPS), weights, k=rng.choice((2, 6, 15, 40)) if steps else 100):
        numbers = (rng.randrange(3 if kind == "x" else size) for kind in STEPS[name][0])
        steps.insert(rng.randrange(len(steps) + 1), (name, *numbers))
    return size, steps


def shrink(steps, judge):
    """Returns the text of a failing schedule without its needless steps. `judge` returns the failure of a schedule."""
    failure = judge(steps)
    for width in 16, 4, 2, 1, 1, 1:
        for index in reversed(range(0, len(steps), width)):
            if judge(steps[:index] + steps[index + width:]) == failure:
                steps = steps[:index] + steps[index + width:]
    return f"{', '.join(' '.join(map(str, step)) for step in steps)} => {failure}"


def main(count=2000, first=0):
    seeds = [seed for seed in range(first, first + count) if run(*schedule(seed))]
    print(f"All rules: {len(seeds)} failures in {count} schedules from seed {first}")
    failures = [f"seed {seed}, {size} nodes: {shrink(steps, functools.partial(run, size))}"
                for seed in seeds[:10] for size, steps in [schedule(seed)]]
    failures += [f"{story} => {failure}" for story in (*STORIES.values(), *RACES) if (failure := run(*parse(story)))]
    for rule in RULES:
        if failure := run(*parse(STORIES[rule]), rule):
            print(f"  without {rule}: {failure}")
        else:
            failures.append(f"expected the schedule of {rule} to fail without that rule")
    return "\n".join(f"FAILED: {failure}" for failure in failures) or 0


if __name__ == "__main__":
    sys.exit(main(100000) if sys.argv[1:] == ["--long"] else main(*map(int, sys.argv[1:])))
