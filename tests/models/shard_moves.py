#!/usr/bin/env python3
"""A model of the rules by which a shard moves between nodes. Usage: shard_moves.py [SCHEDULES [FIRST_SEED]]

Keyspaces (replication/keyspace) do not implement these rules yet: they have no committed map, no disks and no
collection. This model extends garbage_collection.py, which supplies barriers, watermarks, reloads and folds.

One shard moves among four nodes with disks. Its map is committed in numbered epochs, and lists each copy as staying,
leaving or absent. A copy has ended once the map no longer lists it. Nodes learn maps late, skip epochs and lose power.

1. Epochs. A node saves a map before it uses it. Its copy then begins a new incarnation: it closes its channels, ignores
   their late frames, and abandons its barriers. Channels connect only staying and leaving copies in the same epoch.
   Barriers wait for all of these copies, and for their disks.
2. Joining. A new copy accepts writes once it has passed a barrier. If a copy is absent, one of the answers must come
   from a copy that has finished joining.
3. Leaving. A leaving copy accepts no writes, and does not count towards their durability. It passes a barrier, and then
   asks for its removal. The request applies only in the epoch of that barrier.
4. Dropping. The generation of a copy is the epoch that added it. A node drops a copy whose generation is not in its
   map, and checks this again during recovery. So a drop need not be durable, and a shard that moves back starts empty.
5. Absence. A replica that is removed without a handover stays in the map as absent, and keeps its data. Collection goes
   on without it, but folding waits. A later epoch readmits it, to stay or to leave. If it is stale, it hands over its
   batches and reloads. It keeps its old disk until the new state has all of that disk's batches.
6. Folding. A copy folds the former shares of its own generation. The oldest copy, called the heir, also folds the
   shares of all ended copies. An unfinished fold and its sources thus always belong to the same copy.

In the end, all absent copies return. No durable write may be lost, nothing removed may return, no increment may count
twice, and the replicas must be equal. All moves must end, all tombstones must be collected, and ended copies may leave
only one share. The run passes if no random schedule fails with all switches on, and if each switch's own schedule fails
with that switch off. A passing run is not a proof.

Limits of the rules:
- Removing a copy for good, without a handover, loses the writes that only this copy had, even if its node returns.
- Two copies can collect independently if each is absent in the other's map. That is harmless here only because logs are
  unbounded. In the library, removed data could return.
- A fold that was abandoned is repeated only in the next incarnation.
- The rules `pin` and `reset_seen` of the base model are on, although the library lacks them. `pin` applies only while a
  copy is absent. It makes `repeat_removals` unnecessary, so that rule is left out.

Simplifications, beyond those of the base model: a transfer is copied in one step and joined in another, and a disk is
written in one step. Backups, failed disks, expiry, quorums and the retirement of incarnations are not modelled.
"""
import collections
import copy
import itertools
import random
import sys

import garbage_collection as base
from garbage_collection import covers, merge

# Each switch has a part of a rule, and a schedule that fails without it. A step names a method of `World`, or (in
# capitals) an entry of `PHRASES`. At first, nodes 1 and 2 are the replicas.
RULES = dict(
    save_map=("a node saves a map before it uses it",
              "release 1, LEARN, PASS 1, commit 1, crash 1, add 1, save 1"),
    same_epoch=("a channel connects only copies in the same epoch",
                "SHARES, assign 0, learn 0, learn 2, PASS 0, reset 0, gossip, fold 1, send 1 2 1, poll 1, fold 1"),
    old_frames=("frames of a closed channel are ignored",
                "SHARES, reset 2, post 2 1, dismiss 2, LEARN, FOLD 1, deliver 2 1"),
    restart_barriers=("a new epoch abandons all barriers",
                      "release 1, LEARN, advance 1, poll 1, assign 1, LEARN, add 1, save 1, release 1, LEARN, "
                      "advance 1, commit 1"),
    new_incarnation=("a new epoch begins a new incarnation, which can fold again",
                     "SHARES, FOLD 1, ORPHANS"),
    durable_answers=("a copy saves its state before it asks for a barrier or answers one",
                     "add 1, save 1, LEAVE 1, blackout"),
    join_barrier=("a new copy accepts writes only after a barrier",
                  "ORPHANS, FOLD 1, assign 0, LEARN, send 1 0 2, reset 0"),
    joined_peer=("while a copy is absent, that barrier needs the answer of a copy that has finished joining",
                 "ORPHANS, FOLD 1, assign 0, evict 1, LEARN, PASS 0, assign 1, LEARN, send 1 0 2, reset 0"),
    freeze=("a leaving copy accepts no writes", "release 1, LEARN, PASS 1, add 1, save 1, commit 1"),
    no_promises=("a leaving copy does not count towards the durability of a write",
                 "release 1, LEARN, PASS 1, add 2, sync, save 1, commit 1, crash 2"),
    leave_barrier=("a copy asks for its removal only after a barrier",
                   "add 1, save 1, release 1, learn 1, advance 1, advance 1, commit 1"),
    current_request=("a request for removal applies only in the epoch of its barrier",
                     "release 1, LEARN, PASS 1, assign 1, LEARN, add 1, save 1, release 1, commit 1"),
    generation=("a node drops a copy of an earlier generation, even if the shard has moved back",
                "SHARES, release 2, LEARN, PASS 2, commit 2, learn 1, FOLD 1, assign 2, learn 2, reset 2"),
    check_disk=("recovery ignores a copy of an earlier generation",
                "SHARES, LEAVE 2, FOLD 1, assign 2, LEARN, crash 2, reset 2"),
    keep_absent=("an absent copy keeps its data", "add 2, save 2, evict 2, LEARN, save 2"),
    keep_disk=("a reload replaces the disk only with a state that has all of the disk's batches",
               "add 1, sync, add 2, save 2, evict 2, learn 1, remove 1, FORGET 1, assign 2, LEARN, sync, "
               "reload 1 2, save 2, blackout"),
    await_absent=("nothing is folded while a copy is absent", "SHARES, evict 2, learn 1, reset 2, FOLD 1"),
    inherit=("the shares of ended copies are folded", "ORPHANS"),
    one_heir=("only one copy folds them",
              "JOIN 0, ORPHANS, gossip, fold 0, fold 1, sync, poll 0, poll 1, fold 0, fold 1"),
    oldest_heir=("the heir is the oldest copy, not the one with the lowest node id",
                 "JOIN 3, ORPHANS, FOLD 1, send 1 3 1, crash 1, assign 0, LEARN, fold 1"),
    heir_keeps=("a node to which the shard moves back leaves its earlier shares to the heir",
                "JOIN 0, ORPHANS, FOLD 1, send 1 0 1, crash 1, assign 2, LEARN, fold 1"))
# The rules of the base model that an old disk depends on, with schedules in which the shard moves meanwhile.
BASE_RULES = dict(
    stale_reloads="add 1, sync, save 2, evict 2, JOIN 0, remove 0, FORGET 0, FORGET 1, crash 2",
    adopt="add 1, sync, save 2, evict 2, LEARN, remove 1, FORGET 1, JOIN 0, LEAVE 1, assign 2, LEARN, load 0 2",
    pin="JOIN 0, add 2, save 2, send 2 0 2, remove 0, send 0 1 0, crash 0, evict 2, LEARN, FORGET 1, FORGET 0")
SWITCHES = {**RULES, **{name: (base.SWITCHES[name][0], story) for name, story in BASE_RULES.items()}}
PHRASES = dict(
    LEARN="learn 0, learn 1, learn 2, learn 3",
    PASS="advance {0}, exchange, poll {0}, advance {0}",
    JOIN="assign {0}, LEARN, PASS {0}",
    LEAVE="release {0}, LEARN, PASS {0}, commit {0}, LEARN",
    FORGET=base.PHRASES["FORGET"],
    FOLD="gossip, fold {0}, sync, poll {0}, fold {0}",
    SHARES="increment 1, save 1, crash 1, increment 1, save 1, crash 1, sync",
    ORPHANS="increment 2, save 2, crash 2, increment 2, LEAVE 2")
SIZE = 4
# An incarnation is its epoch times this number, plus a count that never repeats.
PER_EPOCH = 10 ** 6
STAYING, LEAVING, ABSENT = "staying", "leaving", "absent"

# A map has a row for each node with a copy. The generation is the epoch that added the row.
Row = collections.namedtuple("Row", "generation role", defaults=(None, None))


class Copy(base.Node):
    """A node's copy of the shard. Its generation is None if the node has no copy."""

    def __init__(self, index, generation):
        super().__init__(index, 1)
        self.generation, self.has_joined = generation, False
        self.move = None    # The barrier for joining or leaving.

    def barriers(self):
        return *super().barriers(), self.move

    def snapshot(self):
        saved = Copy(self.index, self.generation)
        for name in "vector", "watermarks", "objects", "content", "incarnations", "has_joined":
            setattr(saved, name, copy.copy(getattr(self, name)))
        return saved


class World(base.World):
    def __init__(self, size, without):
        super().__init__(size, without)
        vars(self.on).update({rule: rule not in without for rule in RULES})
        self.maps = [{1: Row(0, STAYING), 2: Row(0, STAYING)}]      # All committed maps, by epoch.
        self.epochs, self.saved_epochs, self.starts = [0] * size, [0] * size, itertools.count(2)
        self.nodes = [Copy(p, self.row(p).generation) for p in self.indexes]
        for p in self.maps[0]:
            self.nodes[p].has_joined = True
        self.disks = [node.snapshot() for node in self.nodes]
        self.frames, self.requests = {}, {}     # Batches and requests for removal that are in flight.
        # Ghost state, by (node, generation): the durable batches that depend on each copy; the copies declared lost.
        self.owed, self.lost = collections.defaultdict(dict), set()
        self.abandoned = set()      # The incarnations that have abandoned their fold.

    # --- The committed map. It always has a staying copy.

    def can_spare(self, p):
        return p in self.maps[-1] and any(q != p and row.role == STAYING for q, row in self.maps[-1].items())

    def set_role(self, p, role):
        rows = dict(self.maps[-1])
        generation = rows.pop(p, Row(len(self.maps))).generation
        if role:
            rows[p] = Row(generation, role)
        if rows != self.maps[-1]:
            self.maps.append(rows)

    def assign(self, p):
        """Adds a replica, cancels its departure, or readmits an absent one."""
        self.set_role(p, STAYING)

    def release(self, p):
        """Tells a replica to leave, or readmits an absent one only for its handover."""
        if self.can_spare(p):
            self.set_role(p, LEAVING)

    def evict(self, p):
        """Removes a replica that may return."""
        if self.can_spare(p):
            self.set_role(p, ABSENT)

    def dismiss(self, p):
        """Removes a replica for good, without a handover."""
        if self.can_spare(p):
            self.lost.add((p, self.maps[-1][p].generation))
            self.set_role(p, None)

    def commit(self, p):
        """Delivers the request of `p` for its removal. Its durable batches then depend on every staying copy."""
        epoch, rows = self.requests.pop(p, None), self.maps[-1]
        if epoch is None or rows.get(p, Row()).role != LEAVING:
            return
        if epoch == len(self.maps) - 1 or not self.on.current_request:
            owed = self.owed.pop((p, rows[p].generation), {})
            for q, row in rows.items():
                if row.role == STAYING:
                    self.owed[q, row.generation] = merge(self.owed[q, row.generation], owed)
            self.set_role(p, None)

    # --- The map as one node knows it.

    def view(self, p):
        return self.maps[self.epochs[p]]

    def row(self, p):
        return self.view(p).get(p, Row())

    def members(self, node):
        return {q for q, row in self.view(node.index).items() if row.role != ABSENT}

    def is_member(self, p):
        return self.row(p).role in (STAYING, LEAVING)

    def has_absent(self, p):
        return any(row.role == ABSENT for row in self.view(p).values())

    def learn_next(self, p):
        self.learn(p, min(self.epochs[p] + 1, len(self.maps) - 1))

    def learn(self, p, epoch=None):
        """Adopts a map. The default is the latest, so the node may skip epochs."""
        epoch = epoch or len(self.maps) - 1
        if epoch == self.epochs[p]:
            return
        self.epochs[p] = epoch
        if self.on.save_map:
            self.saved_epochs[p] = epoch
        node = self.keep_or_drop(self.nodes[p], self.on.generation)
        if self.row(p).role == ABSENT and not self.on.keep_absent:
            node = Copy(p, None)
        if self.on.restart_barriers:
            node.round = node.move = None
        node.fold = None
        self.close_channels(p)
        if self.on.new_incarnation or node is not self.nodes[p]:
            self.begin_incarnation(node)

    def keep_or_drop(self, node, compares_generations):
        """Returns the copy if the node's map names it, and otherwise an empty one. Leaves the disk as it is."""
        generation = self.row(node.index).generation
        if not compares_generations and None not in (generation, node.generation):
            node.generation = generation
        return node if node.generation == generation else Copy(node.index, generation)

    def begin_incarnation(self, node):
        p = node.index
        self.close_channels(p)
        node.origin, node.has_folded = (p, self.epochs[p] * PER_EPOCH + next(self.starts)), False
        node.incarnations, self.nodes[p] = merge(node.incarnations, dict([node.origin])), node

    # --- Disks.

    def can_save(self, p):
        node, disk = self.nodes[p], self.disks[p]
        return node.generation != disk.generation or covers(node.vector, disk.vector) or not self.on.keep_disk

    def save(self, p):
        """Makes the copy, or its drop, durable. Returns false if the disk must keep its present state."""
        if not self.can_save(p):
            return False
        node = self.nodes[p]
        self.disks[p] = node.snapshot()
        counts = self.row(p).role == STAYING or not self.on.no_promises
        promised = {origin: number for origin, number in node.vector.items() if counts or origin == node.origin}
        self.owed[p, node.generation] = merge(self.owed[p, node.generation], promised)
        return True

    def crash(self, p):
        """Cuts the power of a node, and restarts it from its disk."""
        self.epochs[p] = self.saved_epochs[p]
        self.begin_incarnation(self.keep_or_drop(self.disks[p].snapshot(), self.on.check_disk))

    def blackout(self):
        for p in self.indexes:
            self.crash(p)

    def renew(self, p):
        self.begin_incarnation(Copy(p, self.nodes[p].generation))

    # --- Channels.

    def meet(self, p, q):
        agree = self.epochs[p] == self.epochs[q] or not self.on.same_epoch
        return agree and self.is_member(p) and self.is_member(q) and super().meet(p, q)

    def gossip(self):
        for p, q in itertools.combinations(self.indexes, 2):
            self.meet(p, q)

    def close_channels(self, p):
        """Ends the channels at `p` only. Frames that `p` has sent can still arrive."""
        for q in self.indexes:
            self.cut(q, p)
            if self.on.old_frames:
                self.frames.pop((q, p), None)

    def is_replaced(self, sender, q):
        return self.on.old_frames and self.nodes[q].incarnations[sender[0]] > sender[1]

    def post(self, p, q):
        """Sends batches that arrive only at the step `deliver`."""
        if self.meet(p, q) and not self.nodes[q].lacks(self.nodes[p]):
            self.frames[p, q] = self.nodes[p].origin, self.nodes[p].vector

    def deliver(self, p, q):
        sender, vector = self.frames.pop((p, q), (None, {}))
        for origin, number in vector.items():
            while self.nodes[q].vector.get(origin, 0) < number and not self.is_replaced(sender, q):
                self.join_next(self.nodes[q], origin)

    def request(self, p, q):
        """Sends a whole transfer, which arrives at the step `read`."""
        if (p, q) not in self.transfers:
            super().request(p, q)
            self.copy(p, q)
            if transfer := self.transfers.get((p, q)):
                transfer.sender = self.nodes[p].origin

    def read(self, p, q):
        transfer = self.transfers.get((p, q))
        if transfer and not self.is_replaced(transfer.sender, q) and not self.refuses(self.nodes[q], transfer):
            super().read(p, q)
            super().read(p, q)
        self.cut(p, q)

    def exchange(self):
        self.sync()
        for p, q in itertools.permutations(self.indexes, 2):
            if self.is_member(q) and self.nodes[q].lacks(self.nodes[p]):
                self.load(p, q)

    # --- Writes, barriers and folds.

    def is_writable(self, p):
        role, has_joined = self.row(p).role, self.nodes[p].has_joined or not self.on.join_barrier
        return has_joined and (role == STAYING or role == LEAVING and not self.on.freeze)

    def write(self, node, *arguments, **named):
        if self.is_writable(node.index):
            super().write(node, *arguments, **named)

    def seal(self, p):
        """Returns true if the copy can take part in a barrier."""
        return self.is_member(p) and (not self.on.durable_answers or self.save(p))

    def answer(self, p, q):
        if any(self.nodes[p].barriers()) and self.meet(p, q) and self.seal(q):
            super().answer(p, q)
            if (move := self.nodes[p].move) and (answer := move.answers.get(self.nodes[q].origin)):
                vars(answer).setdefault("is_from_joined_copy", self.nodes[q].has_joined)

    def ask(self, p, step):
        """Runs a step that may ask for a barrier. Only such a request saves the copy."""
        if self.is_member(p) and self.can_save(p):
            before = self.nodes[p].barriers()
            step(p)
            if any(new and new is not old for old, new in zip(before, self.nodes[p].barriers())):
                self.seal(p)

    def advance(self, p):
        """Runs one step of joining or leaving: asks for the barrier, or acts on it."""
        node, is_leaving = self.nodes[p], self.row(p).role == LEAVING
        if not node.move:
            if (is_leaving or not node.has_joined) and node.is_covered() and self.seal(p):
                node.move = node.barrier()
        elif self.has_passed(node, node.move) or is_leaving and not self.on.leave_barrier:
            has_source = any(answer.is_from_joined_copy for answer in node.move.answers.values())
            node.has_joined |= has_source or not (self.on.joined_peer and self.has_absent(p))
            node.move = None
            if is_leaving:
                self.requests[p] = self.epochs[p]

    def pins(self, node):
        return self.on.pin and self.has_absent(node.index)

    def forget(self, p):
        self.ask(p, super().forget)

    def fold(self, p):
        if self.is_writable(p) and not (self.on.await_absent and self.has_absent(p)):
            self.ask(p, super().fold)

    def complete(self, node, former):
        super().complete(node, former)
        if any(base.rest(node.objects["counter"].entries[name]) for name in former):
            self.abandoned.add(node.origin)

    def may_fold(self, node, name):
        rows, (writer, incarnation) = self.view(node.index), name[:2]
        if writer in rows and (incarnation // PER_EPOCH >= rows[writer].generation or not self.on.heir_keeps):
            return super().may_fold(node, name)
        heir = min(rows, key=lambda q: (rows[q].generation, q) if self.on.oldest_heir else q)
        return self.on.inherit and (node.index == heir or not self.on.one_heir)

    # --- The invariants.

    def replicas(self):
        return [self.nodes[p] for p in sorted(self.maps[-1])]

    def heal(self):
        """Lets all nodes learn the map and exchange everything. Returns false if their vectors stay different."""
        for p in self.indexes:
            self.learn(p)
            self.close_channels(p)
            if not self.can_save(p):
                self.crash(p)
        for _ in range(8):
            first, *others = self.replicas()
            if all(node.vector == first.vector for node in others):
                return True
            self.exchange()
        return False

    def compare(self):
        vector = self.replicas()[0].vector
        if not all(covers(vector, owed) for holder, owed in self.owed.items() if holder not in self.lost):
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
        return self.compare() if self.heal() else "the vectors never converge"

    def finish(self, step, p):
        """Repeats a step until the barriers that it asks for have passed."""
        for _ in range(4):
            step(p)
            self.sync()
            if not any(self.nodes[p].barriers()):
                return
            self.poll(p)

    def check(self):
        """Readmits the absent copies, and lets all work finish. Returns a description of the failure, or None."""
        for p, row in self.maps[-1].items():
            if row.role == ABSENT:
                self.release(p)
        if failure := self.verify():
            return failure
        for p in self.maps[-1]:
            self.finish(self.advance, p)
            self.commit(p)
            self.heal()
        if not all(self.is_writable(p) and self.row(p).role == STAYING for p in self.maps[-1]):
            return "a move never ends"
        for p in self.maps[-1]:
            self.finish(self.fold, p)
            if self.nodes[p].origin in self.abandoned:
                self.save(p)
                self.crash(p)
                self.finish(self.fold, p)
        for p in 2 * list(self.maps[-1]):       # The first collection may have begun before the last removal.
            self.finish(self.forget, p)
        return self.verify() or self.find_garbage()

    def find_garbage(self):
        rows = self.maps[-1]
        for node in self.replicas():
            elements, shares = node.objects["set"].entries, node.objects["counter"].entries
            if elements and not any(elements.values()) or any(map(base.is_reset, shares.values())):
                return "a tombstone is never collected"
            if sum(p not in rows or start // PER_EPOCH < rows[p].generation for p, start, _ in shares) > 1:
                return "the shares of ended copies are never folded"


# The number of arguments and the weight of each step.
STEPS = dict(
    add=(1, 4), remove=(1, 4), increment=(1, 7), reset=(1, 4), send=(3, 8), send_one=(3, 4), sync=(0, 3),
    post=(2, 4), deliver=(2, 4), request=(2, 2), read=(2, 3), load=(2, 3), reload=(2, 2), answer=(2, 3), poll=(1, 3),
    forget=(1, 3), fold=(1, 4), advance=(1, 3), save=(1, 4), crash=(1, 3), blackout=(0, 1), assign=(1, 2),
    release=(1, 1), commit=(1, 2), evict=(1, 1), dismiss=(1, 1), learn=(1, 3), learn_next=(1, 3), LEARN=(0, 3),
    PASS=(1, 2), JOIN=(1, 3), LEAVE=(1, 2), FORGET=(1, 3), FOLD=(1, 3))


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
    for name, *arguments in steps:
        getattr(world, name)(*arguments)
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
