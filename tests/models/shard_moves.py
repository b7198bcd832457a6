#!/usr/bin/env python3
"""A model of the rules by which a shard moves between nodes. Usage: shard_moves.py [SCHEDULES [FIRST_SEED]]

The modelled code is in replication/keyspace/detail. This model extends garbage_collection.py, which supplies barriers,
watermarks, reloads and folds. One shard moves among four nodes with disks. The map names the members of the cluster and
the replicas of the shard. Nodes learn maps late, skip some, are cut off and lose power. Each node announces its map,
and whether it has a copy; its peers rely on an announcement until the next one arrives.

1. Listing. Each copy has a gossiped list of its own, for whose members its barriers wait. The replicas and all nodes
   that announce a copy are always listed. Rows precede all other frames, and are saved before their node is fed.
2. Unlisting. A node that is no replica and has no copy is removed for good. A node that the cluster has removed is
   removed in the same way. Both need a census: all members have announced this node's map, so all copies are listed.
   A removal does not apply to later incarnations. (The library has no `bound`; it asks again when the row changes.)
3. Leaving. A former replica accepts no writes, and does not count towards their durability. It drops its copy once each
   replica has confirmed that it is one, has loaded, and has the copy's batches on disk. The drop is durable before it
   is announced.
4. Absence. A node that is removed for now keeps its data. Collection goes on without it, but folding waits. If it is
   stale on its return, it reloads, and keeps its old disk until the new state has all of that disk's batches.

In the end, all nodes return. No durable write may be lost, nothing removed may return, no increment may count twice,
and the replicas must be equal. All moves must end, and all tombstones must be collected. No two copies may ever be
stale for each other. Unless a node was removed for now, no barrier may skip a copy that has some of the asker's data.
The run passes if no random schedule fails with all switches on, and if each switch's own schedule fails with that
switch off. A passing run is not a proof.

Limits of the rules:
- Two copies can become stale for each other if each collects while the other's node is removed. Removed data can then
  return, as for ordinary objects. So a schedule removes only one of the nodes for now.
- Each node folds only its own former shares, so a counter keeps the shares of its former replicas.
- The library lacks `save_rows`. Instead, a copy that loads without an unreachable member counts it as removed for now.
- The rules `pin`, `load_first` and `reset_seen` of the base model are on, although the library lacks them. `pin`
  applies only while a node is removed for now.

Simplifications, beyond those of the base model: a transfer is copied in one step and joined in another, and a disk is
written in one step. Backups, expiry, exclusions and retired incarnations are not modelled. Lost disks and quorums are
in holders.py; here, a former replica stops serving at once.
"""
import collections
import copy
import itertools
import random
import sys
from types import SimpleNamespace as Record

import garbage_collection as base
from garbage_collection import covers, merge

# Each switch has a part of a rule, and a schedule that fails without it. A step names a method of `World`, or (in
# capitals) an entry of `PHRASES`. At first, all nodes are members, and nodes 1 and 2 are the replicas.
RULES = dict(
    relay_rows=("the rows of a list precede all other frames",
                "add 1, sync, assign 0, learn 0, send 2 0 1, forget 1, answer 1 2"),
    list_announced=("a node that announces a copy is listed",
                    "BYPASS, assign 1, release 0, LEARN, forget 1, forget 1"),
    save_rows=("a copy saves the row of a peer before it sends data to that peer",
               "add 1, sync, save 2, assign 0, learn 0, send 2 0 1, crash 2, forget 1, answer 1 2"),
    census=("a row is removed only while all members have announced the same map",
            "BYPASS, assign 1, release 0, learn 1, announce 2 1, forget 1, forget 1"),
    dismiss=("a node that is no replica, and has no copy, is removed for good",
             "add 1, remove 1, LEAVE 2"),
    bound=("that announcement does not apply to later incarnations",
           "add 1, LEAVE 2, JOIN 0, assign 2, learn 2, send 0 2 1, forget 1, answer 1 0"),
    new_listing=("the row of a later incarnation replaces a removal",
                 "add 1, JOIN 0, LEAVE 2, assign 2, learn 1, release 2, learn 1, learn_next 2, send 0 2 1, unlink 0 2, "
                 "forget 1, answer 1 0"),
    freeze=("a former replica accepts no writes", "release 1, LEARN, HAND 1, add 1, save 1, drop 1"),
    no_promises=("a former replica does not count towards the durability of a write",
                 "release 1, LEARN, HAND 1, add 2, sync, save 1, drop 1, crash 2"),
    durable_handover=("a replica confirms only batches that are on its disk",
                      "add 1, save 1, release 1, LEARN, give_up 1, sync, confirm 1 2, drop 1, blackout"),
    still_replica=("it confirms only while it is a replica by its own map",
                   "add 1, sync, SAVE, release 1, learn 1, assign 1, release 2, learn 2, HAND 1, HAND 2, "
                   "drop 1, drop 2"),
    restart_handover=("a shard that moves back abandons its handover",
                      "release 1, LEARN, HAND 1, assign 1, LEARN, OPEN 1, add 1, save 1, release 1, LEARN, drop 1"),
    empty_handover=("a copy without objects is handed over, too, since it may have a watermark",
                    "add 1, sync, SAVE, evict 2, LEARN, remove 1, FORGET 1, assign 0, release 1, LEARN, "
                    "give_up 1, drop 1"),
    durable_drop=("a node announces that it has no copy only once the drop is durable",
                  "add 1, LEAVE 2, crash 2, forget 1, forget 1"),
    keep_disk=("a reload replaces the disk, or gives it up, only with a state that has all of the disk's batches",
               "add 1, sync, add 2, save 2, evict 2, LEARN, remove 1, FORGET 1, assign 2, LEARN, sync, "
               "reload 1 2, save 2, blackout"),
    await_absent=("nothing is folded while a node is removed for now",
                  "SHARES, evict 2, learn 0, learn 1, learn 3, gossip, reset 2, FOLD 1"))
# The rules of the base model that an old disk depends on, with schedules in which the shard moves meanwhile.
BASE_RULES = dict(
    stale_reloads="add 1, sync, save 2, evict 2, JOIN 0, remove 0, FORGET 0, FORGET 1, crash 2, assign 2",
    adopt="add 1, sync, save 2, evict 2, LEARN, remove 1, FORGET 1, JOIN 0, LEAVE 1, assign 2, LEARN, load 0 2",
    pin="JOIN 0, add 2, save 2, send 2 0 2, remove 0, send 0 1 0, crash 0, evict 2, LEARN, OPEN 0, FORGET 1, FORGET 0")
SWITCHES = {**RULES, **{name: (base.SWITCHES[name][0], story) for name, story in BASE_RULES.items()}}
PHRASES = dict(
    LEARN="learn 0, learn 1, learn 2, learn 3, gossip",
    SAVE="save 0, save 1, save 2, save 3",
    OPEN="gossip, exchange, open {0}",
    JOIN="assign {0}, LEARN, OPEN {0}",
    HAND="give_up {0}, exchange, SAVE, confirm {0} 0, confirm {0} 1, confirm {0} 2, confirm {0} 3",
    LEAVE="release {0}, LEARN, HAND {0}, drop {0}, gossip",
    BYPASS="add 1, sync, isolate 1, assign 0, release 1, release 2, learn 0, learn 2, OPEN 0, HAND 2, drop 2, rejoin",
    FORGET=base.PHRASES["FORGET"],
    FOLD="fold {0}, sync, poll {0}, fold {0}",
    RESTART="save {0}, crash {0}, OPEN {0}",
    SHARES="increment 1, RESTART 1, increment 1, RESTART 1")
SIZE = 4

# The members of the cluster, the nodes that it has removed for now, and the replicas of the shard.
Map = collections.namedtuple("Map", "members away replicas")
# A node's row in the list of a copy. An odd listing means that the node is removed.
Row = collections.namedtuple("Row", "incarnation listing is_dismissed", defaults=(0, 0, False))
# All earlier copies of the sender have an incarnation of at most `incarnation`, and all later ones a higher one.
Announcement = collections.namedtuple("Announcement", "map has_copy incarnation")


class Copy(base.Node):
    """A node's copy of the shard. `birth` is its first incarnation, or None if the node has no copy."""

    def __init__(self, index, birth=None):
        super().__init__(index, 1)
        self.birth, self.rows, self.handover = birth, {}, None
        # A copy serves requests once it is open. It stays `loading` if it has opened without hearing from all members.
        self.is_open, self.loading = False, True

    def snapshot(self):
        saved = Copy(self.index, self.birth)
        for name in "vector", "watermarks", "objects", "content", "rows":
            setattr(saved, name, copy.copy(getattr(self, name)))
        return saved

    def restore(self, q):
        row = self.rows.get(q, Row())
        self.rows[q] = Row(row.incarnation, row.listing + row.listing % 2)

    def remove(self, q, is_for_good):
        row = self.rows.get(q, Row())
        self.rows[q] = Row(row.incarnation, row.listing | 1, row.is_dismissed or is_for_good)

    def has_absent(self):
        return any(row.listing % 2 and not row.is_dismissed for row in self.rows.values())


class World(base.World):
    def __init__(self, size, without):
        super().__init__(size, without)
        vars(self.on).update({rule: rule not in without for rule in RULES})
        self.maps = [Map(frozenset(self.indexes), frozenset(), frozenset({1, 2}))]
        self.known, self.clock = [0] * size, itertools.count(2)     # The index of each node's map.
        self.nodes, self.disks = ([Copy(p) for p in self.indexes] for _ in range(2))
        self.announced = [{} for _ in self.indexes]     # The latest announcements that each node has received.
        self.isolated = set()
        # Ghost state: the batches that were reported as durable, and the first violation by a single step.
        self.durable, self.violation = {}, None
        for step in self.learn, lambda p: self.gossip(), self.open, self.save:
            for p in self.maps[0].replicas:
                step(p)

    # --- The map. It always has a replica.

    def assign(self, p):
        """Makes a node a member and a replica."""
        members, away, replicas = self.maps[-1]
        self.maps.append(Map(members | {p}, away - {p}, replicas | {p}))

    def release(self, p):
        """Makes a node a member that is no replica."""
        members, away, replicas = self.maps[-1]
        if replicas - {p}:
            self.maps.append(Map(members | {p}, away - {p}, replicas - {p}))

    def evict(self, p):
        """Removes a member for now, without a handover."""
        members, away, replicas = self.maps[-1]
        if p in members and replicas - {p} and all(each.away <= {p} for each in self.maps):
            self.maps.append(Map(members - {p}, away | {p}, replicas - {p}))

    def depart(self, p):
        """Removes a member for good, once it has no copy."""
        members, away, replicas = self.maps[-1]
        if p in members - replicas and not self.nodes[p].birth:
            self.maps.append(Map(members - {p}, away, replicas))
            self.learn(p)

    def view(self, p):
        return self.maps[self.known[p]]

    def is_replica(self, p):
        return p in self.view(p).replicas

    def learn_next(self, p):
        self.learn(p, min(self.known[p] + 1, len(self.maps) - 1))

    def learn(self, p, index=None):
        """Adopts a map. The default is the latest, so the node may skip some."""
        was_replica, self.known[p], node = self.is_replica(p), index or len(self.maps) - 1, self.nodes[p]
        for q in self.indexes:
            if not {p, q} <= self.view(p).members:
                self.unlink(p, q)
        if self.is_replica(p) and not node.birth:
            self.begin_incarnation(Copy(p, next(self.clock)))
        elif self.is_replica(p) and not was_replica:
            node.is_open, node.loading = False, True
            if self.on.restart_handover:
                node.handover = None
        self.review(p)

    # --- Links, and the list of each copy.

    def announce(self, p, q):
        """Delivers the present announcement of `p` to `q`. Returns false if the two cannot be linked."""
        is_cut = len({p, q} & self.isolated) == 1
        if p == q or is_cut or not {p, q} <= self.view(p).members & self.view(q).members:
            return False
        announcement = Announcement(self.view(p), bool(self.nodes[p].birth), self.nodes[p].origin[1])
        if self.announced[q].get(p) != announcement:
            self.announced[q][p] = announcement
            self.review(q)
        return True

    def gossip(self):
        for p, q in itertools.permutations(self.indexes, 2):
            self.announce(p, q)

    def unlink(self, p, q):
        """Ends a link at `p`. The other node still relies on the last announcement."""
        self.announced[p].pop(q, None)
        self.cut(q, p)

    def isolate(self, p):
        """Moves a node to the other side of a partition. No node notices this at once."""
        self.isolated ^= {p}

    def rejoin(self):
        self.isolated = set()

    def has_census(self, p):
        view, announced = self.view(p), self.announced[p]
        return p in view.members and all(q in announced and announced[q].map == view for q in view.members - {p})

    def merge_row(self, node, q, row):
        known = node.rows.get(q, row)
        if self.on.new_listing:
            node.rows[q] = max(known, row)
        else:
            node.rows[q] = Row(max(known.incarnation, row.incarnation), *max(known[1:], row[1:]))

    def review(self, p):
        """Adapts the list of a copy to the map and the announcements."""
        node, view, announced = self.nodes[p], self.view(p), self.announced[p]
        if not node.birth:
            return
        for q in self.indexes:
            row, last = node.rows.get(q), announced.get(q)
            if q == p or q in view.replicas or last and last.has_copy and self.on.list_announced:
                node.restore(q)
            elif not row or self.on.census and not self.has_census(p):
                continue
            elif q not in view.members:
                node.remove(q, q not in view.away)
            elif last and not last.has_copy and (row.incarnation <= last.incarnation or not self.on.bound):
                if self.on.dismiss:
                    node.remove(q, True)
        node.incarnations = {q: row.incarnation for q, row in node.rows.items()}

    def meet(self, p, q):
        if not (self.announce(p, q) and self.announce(q, p) and self.nodes[p].birth and self.nodes[q].birth):
            return False
        for a, b in itertools.permutations((self.nodes[p], self.nodes[q])):
            if a.rows != b.rows:
                for z in a.rows if self.on.relay_rows else [a.index]:
                    self.merge_row(b, z, a.rows[z])
                b.restore(a.index)
                self.review(b.index)
            if self.on.save_rows and self.disks[b.index].birth:
                self.disks[b.index].rows[a.index] = b.rows[a.index]
            b.heard += [mark for mark in b.lacks(a) if mark not in b.heard]
            if self.on.adopt:
                b.adopt(b.heard)
        if self.nodes[p].is_stale(self.nodes[q]) and self.nodes[q].is_stale(self.nodes[p]):
            self.violation = self.violation or "two copies are stale for each other"
        return True

    def request(self, p, q):
        """Sends a whole transfer, which arrives at the step `read`."""
        super().request(p, q)
        self.copy(p, q)

    def read(self, p, q):
        if (transfer := self.transfers.get((p, q))) and not self.refuses(self.nodes[q], transfer):
            super().read(p, q)
            super().read(p, q)
        self.cut(p, q)

    def exchange(self):
        self.sync()
        for p, q in itertools.permutations(self.indexes, 2):
            if self.nodes[q].birth and self.nodes[q].lacks(self.nodes[p]):
                self.load(p, q)

    # --- Incarnations and disks.

    def begin_incarnation(self, node):
        p = node.index
        for q in self.indexes:
            self.cut(q, p)
        node.origin, self.nodes[p] = (p, next(self.clock)), node
        node.rows[p] = node.rows.get(p, Row())._replace(incarnation=node.origin[1])
        self.review(p)

    def renew(self, p):
        empty = Copy(p, self.nodes[p].birth)
        empty.rows = self.nodes[p].rows
        self.begin_incarnation(empty)

    def can_save(self, p):
        return self.nodes[p].birth and (covers(self.nodes[p].vector, self.disks[p].vector) or not self.on.keep_disk)

    def save(self, p):
        """Makes the copy durable. Returns false if the disk must keep its present state."""
        if not self.can_save(p):
            return False
        node = self.nodes[p]
        self.disks[p] = node.snapshot()
        counts = self.is_replica(p) or not self.on.no_promises
        promised = {origin: number for origin, number in node.vector.items() if counts or origin == node.origin}
        self.durable = merge(self.durable, promised)
        return True

    def crash(self, p):
        """Cuts the power of a node, and restarts it from its disk."""
        self.announced[p] = {}
        self.begin_incarnation(self.disks[p].snapshot())
        if self.is_replica(p) and not self.nodes[p].birth:
            self.begin_incarnation(Copy(p, next(self.clock)))

    def blackout(self):
        for p in self.indexes:
            self.crash(p)

    # --- Loading and handing over.

    def open(self, p):
        """Ends loading if the copy has caught up with the linked ones. The wait for other members has timed out."""
        node = self.nodes[p]
        for q in list(self.announced[p]):
            if not self.announce(q, p):
                self.unlink(p, q)
        peers = [self.nodes[q] for q in list(self.announced[p]) if self.meet(p, q)]
        if node.birth and all(covers(node.vector, peer.vector) for peer in peers):
            node.is_open, node.loading = True, node.loading and not self.has_census(p)

    def give_up(self, p):
        node = self.nodes[p]
        if not self.is_replica(p) and not node.handover and node.is_covered() and self.can_save(p):
            node.handover = Record(owed=node.vector, confirmed=set())

    def confirm(self, p, q):
        handover, peer = self.nodes[p].handover, self.nodes[q]
        if handover and self.meet(p, q) and peer.is_open and (self.is_replica(q) or not self.on.still_replica):
            if covers((self.disks[q] if self.on.durable_handover else peer).vector, handover.owed):
                handover.confirmed.add(q)

    def drop(self, p):
        node = self.nodes[p]
        skips = not self.on.empty_handover and not any(state.entries for state in node.objects.values())
        if node.handover and not self.is_replica(p) and (skips or self.view(p).replicas <= node.handover.confirmed):
            self.begin_incarnation(Copy(p))
            if self.on.durable_drop:
                self.disks[p] = Copy(p)

    # --- Writes, barriers and folds.

    def is_writable(self, p):
        return self.nodes[p].is_open and (self.is_replica(p) or not self.on.freeze)

    def write(self, node, *arguments, **named):
        if self.is_writable(node.index):
            super().write(node, *arguments, **named)

    def members(self, node):
        return {q for q, row in node.rows.items() if row.listing % 2 == 0}

    def answer(self, p, q):
        if any(self.nodes[p].barriers()) and self.meet(p, q) and self.save(q):
            super().answer(p, q)

    def ask(self, p, step):
        """Runs a step that may ask for a barrier. Notes the copies that have some of the asker's data."""
        node, before = self.nodes[p], self.nodes[p].barriers()
        if node.is_open and self.can_save(p):
            step(p)
            for old, new in zip(before, node.barriers()):
                if new and new is not old:
                    self.save(p)
                    new.sharers = [each for each in self.nodes if each.vector.keys() & node.vector.keys()]

    def has_passed(self, node, barrier):
        if not barrier.passed and super().has_passed(node, barrier) and not any(each.away for each in self.maps):
            for each in barrier.sharers:
                if each is self.nodes[each.index] and each is not node and each.origin not in barrier.answers:
                    self.violation = self.violation or "a barrier skips the copy of a member"
        return barrier.passed

    def pins(self, node):
        return self.on.pin and node.has_absent()

    def forget(self, p):
        self.ask(p, super().forget)

    def fold(self, p):
        if self.is_writable(p) and not (self.on.await_absent and self.nodes[p].has_absent()):
            self.list_changes = dict(self.nodes[p].rows)    # Any change of the rows causes another barrier.
            self.ask(p, super().fold)

    # --- The invariants.

    def replicas(self):
        return [self.nodes[p] for p in sorted(self.maps[-1].replicas)]

    def heal(self):
        """Lets all nodes learn the map and exchange everything. Returns false if their vectors stay different."""
        for link in list(self.transfers):
            self.cut(*link)
        for p in self.indexes:
            self.learn(p)
            if self.nodes[p].birth and not self.can_save(p):
                self.crash(p)
        self.gossip()
        for _ in range(8):
            if all(node.vector == self.replicas()[0].vector for node in self.nodes if node.birth):
                return True
            self.exchange()
        return False

    def compare(self):
        vector = self.replicas()[0].vector
        if not covers(vector, self.durable):
            return "a durable write is lost"
        for key in "set", "counter":
            added, removed, in_doubt = set(), set(), set()
            for origin, log in self.log.items():
                for number, batch in enumerate(log, 1):
                    if batch.key == key and number <= vector.get(origin, 0):
                        added, removed = added | batch.delta.added, removed | batch.deletes
                    elif batch.key == key == "counter":
                        in_doubt |= batch.deletes       # Later writes can carry the floors of a lost reset.
            value_of = base.rest if key == "counter" else lambda element: 10 ** element[0] if element else 0
            value, *others = {sum(map(value_of, node.objects[key].entries.values())) for node in self.replicas()}
            if others:
                return f"the replicas of the {key} differ"
            for item in range(len(self.writers)):
                found, expected = value // 10 ** item % 10, int(item in added - removed)
                if found > expected or found < expected and item not in in_doubt:
                    fault = "is lost" if not found else "counts twice" if expected else "has returned"
                    return f"write {item} to the {key} {fault}"

    def verify(self):
        return (self.compare() if self.heal() else "the vectors never converge") or self.violation

    def play(self, steps):
        for name, *arguments in steps:
            getattr(self, name)(*arguments)

    def check(self):
        """Readmits the removed nodes, and lets all work finish. Returns a description of the failure, or None."""
        for p in self.maps[-1].away:
            self.release(p)
        self.rejoin()
        if failure := self.verify():
            return failure
        for p in self.indexes:
            self.open(p)
        for p in self.indexes:
            if self.nodes[p].birth and not self.is_replica(p):
                self.play(parse(f"HAND {p}, drop {p}, gossip"))
        if any(bool(node.birth) != self.is_writable(node.index) for node in self.nodes):
            return "a move never ends"
        for phrase in "FOLD", "FOLD", "FORGET", "FORGET", "FORGET":     # Earlier rounds may still be under way.
            for p in self.maps[-1].replicas:
                self.play(parse(f"{phrase} {p}"))
        return self.verify() or self.find_garbage()

    def find_garbage(self):
        for node in self.replicas():
            elements, shares = node.objects["set"].entries, node.objects["counter"].entries
            if elements and not any(elements.values()) or any(map(base.is_reset, shares.values())):
                return "a tombstone is never collected"


# The number of arguments and the weight of each step.
STEPS = dict(
    add=(1, 4), remove=(1, 4), increment=(1, 6), reset=(1, 4), send=(3, 8), send_one=(3, 3), sync=(0, 3),
    request=(2, 2), read=(2, 3), load=(2, 4), reload=(2, 2), answer=(2, 5), poll=(1, 3), forget=(1, 5), fold=(1, 4),
    save=(1, 4), crash=(1, 3), blackout=(0, 1), assign=(1, 3), release=(1, 3), evict=(1, 1), depart=(1, 1),
    learn=(1, 5), learn_next=(1, 3), announce=(2, 4), unlink=(2, 2), open=(1, 4), give_up=(1, 2), confirm=(2, 3),
    drop=(1, 3), LEARN=(0, 2), OPEN=(1, 2), JOIN=(1, 2), HAND=(1, 2), LEAVE=(1, 2), FORGET=(1, 3), FOLD=(1, 3),
    RESTART=(1, 2), isolate=(1, 4), rejoin=(0, 2))


def parse(story):
    return list(base.parse(story, PHRASES))


def schedule(seed):
    """Returns a seed's steps: up to two schedules of `SWITCHES`, with random insertions and omissions."""
    rng, steps = random.Random(seed), []
    for _, story in rng.sample(list(SWITCHES.values()), rng.choice((0, 1, 1, 2))):
        names = rng.sample(range(SIZE), SIZE) if steps else range(SIZE)
        steps += [(name, *(names[p] for p in nodes)) for name, *nodes in parse(story)]
    weights = [weight * rng.choice((0, 1, 1, 3)) + 0.01 for _, weight in STEPS.values()]
    for name in rng.choices(list(STEPS), weights, k=rng.choice((3, 10, 25)) if steps else 70):
        index = rng.choice((rng.randint(0, len(steps)), len(steps)))
        steps[index:index] = parse(" ".join([name, *(str(rng.randrange(SIZE)) for _ in range(STEPS[name][0]))]))
    omitted = rng.choice((0, 0.02, 0.1))
    return [step for step in steps if rng.random() >= omitted]


def run(size, steps, without=()):
    world = World(size, without)
    world.play(steps)
    return world.check()


def main(count=300, first=0):
    seeds = [seed for seed in range(first, first + count) if run(SIZE, schedule(seed))]
    print(f"All rules: {len(seeds)} failures in {count} schedules from seed {first}")
    failures = [f"seed {seed}, {base.shrink(SIZE, schedule(seed), (), run)}" for seed in seeds[:10]]
    for name, (text, story) in SWITCHES.items():
        failure = run(SIZE, parse(story), [name])
        if failure and not run(SIZE, parse(story)):
            print(f"  {name}: {text}\n    {story} => {failure}")
        else:
            failures.append(f"expected the schedule of {name} to fail if and only if that switch is off")
    return "\n".join(f"FAILED: {failure}" for failure in failures) or 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
