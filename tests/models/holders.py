#!/usr/bin/env python3
"""A model of the rules by which a shard knows its holders. Usage: holders.py [SCHEDULES [RULE]]

The modelled code is in replication/src/keyspace/quorum_rules.hpp and shard_quorum.hpp. One shard of factor 1 to 3
moves among 3 to 6 nodes, some without a disk. Nodes crash, return with their disk or with an empty one, are cut off, join,
are removed, and learn of lists late. Raft records the *holders*, which may store data; or else every node
is one. The copies keep a record of the *counted* ones. Loading, a majority read, enrolling and retiring are all *rounds*
of questions, whose answers arrive one by one.

No round may miss a write that was confirmed before it began, and that some node still stores. The shard must serve when it
is new, after the faults, with one of three replicas down, after a removal or a loss, and after a restart without disks.
The run passes if no random schedule fails with all rules, and if some schedule fails without each rule.
With RULE, it only looks for failures without that rule; `none` keeps all rules. A passing run is not a proof.

Left out: deletions, collection, room, zones, and factors above 3. A write, and an answer with its data, take one step.
Disks are written at once, and never roll back. A census notices every copy that comes or goes before its end, for which
the library asks twice. All lists are numbered. A node that is removed is stopped and emptied at once.
"""
import random
import sys
from types import SimpleNamespace as Record

NONE, ENROLLING, CONFIRMING, RETIRING = range(4)

# Each rule has a description. Those whose races chance rarely finds also have a factor, and steps for five nodes of which
# the last are the members. A step names a method of `World`, and its arguments.
RULES = dict(
    no_guess=("not the rule by which a copy opens unless a majority of the replicas is silent",),
    record_first=("with Raft, a node is a holder before it stores anything, and knows the earlier holders",),
    emptied_closed=("an emptied node is closed: it does not vouch for the writes that it had confirmed",),
    all_counted=("any majority of the counted copies may have confirmed a write, not only one of the replicas",),
    enrol=("a copy confirms writes only after a quorum knows that it is counted",),
    vouch=("fewer open copies than a majority are no quorum, unless no counted copy is silent",),
    fence=("a former replica confirms nothing from the start of its retirement", 3,
           "join 0, learn 0, work 0, work 0, mark 0, begin 0, ask 0 0, ask 0 2, ask 0 3, write 3 3 4, "
           "ask 0 2, ask 0 0, ask 0 2, learn 2, read 2 3 4"),
    write_back=("the writes of a former replica are on a majority before it leaves the record", 3,
                "join 0, join 1, learn 0, learn 1, work 0, work 0, work 1, work 1, tell 1 0, write 3 3 4, mark 0, "
                "begin 0, ask 0 1, ask 0 2, ask 0 0, ask 0 3, tell 0 1, read 1 0 3 4"),
    steady=("a census starts again if a copy comes or goes", 3,
            "write 3 3 4, restart 4 1, restart 2 1, create 4, create 2, begin 4, ask 4 4, ask 4 2, push 3 2, restart 3 1, ask 4 3"),
    checked=("a removal needs a copy that has all confirmed writes without the node",))


class World:
    def __init__(self, rng, raft, without, factor):
        self.rng, self.raft, self.on, self.failure = rng, raft, lambda rule: rule != without, None
        self.ids, self.factor = range(5 if factor else rng.randint(3, 6)), factor or rng.choice((1, 2, 2, 3, 3))
        self.majority = self.factor // 2 + 1
        # `record` has a step for each node. `life` counts the copies. `list` is the number of a list.
        self.nodes = [Record(up=True, has_disk=bool(factor) or rng.random() < 0.9, has_copy=False, is_open=False, data=set(),
                             record={}, list=0, oldest_list=0, life=0, round=None) for _ in self.ids]
        members = self.ids[-factor:] if factor else rng.choice((self.ids, self.ids[-self.factor:], rng.sample(self.ids, 3)))
        self.lists = [Record(members=set(members), holders=set())]
        self.side, self.confirmed, self.served = set(), set(), False

    # --- Lists and links.

    def commit(self, **changes):
        self.lists.append(Record(**{**vars(self.lists[-1]), **changes}))

    def members(self, number):
        return self.lists[number].members

    def replicas(self, number):
        return set(sorted(self.members(number))[:self.factor])  # the id stands for the rank in the shard map

    def in_reach(self, a):
        return [b for b in self.ids if self.nodes[b].up and (a in self.side) == (b in self.side)]

    def linked(self, a):
        return [b for b in self.in_reach(a) if a == b or {a, b} <= self.members(max(self.nodes[a].list, self.nodes[b].list))]

    def has_raft(self, a):
        return 2 * len(self.members(-1).intersection(self.in_reach(a))) > len(self.members(-1))

    def learn(self, a):
        if self.has_raft(a) or not self.raft:
            self.nodes[a].list = len(self.lists) - 1

    def join(self, a):
        if a not in self.members(-1):
            self.commit(members=self.members(-1) | {a})

    def split(self, _):
        self.side = {each for each in self.ids if self.rng.random() < 0.3}

    # --- The record.

    def step(self, a, b):
        return self.nodes[a].record.get(b, 0)

    def counted(self, a):
        return {b for b in self.ids if self.step(a, b) % 4 != NONE}

    def note(self, a, b, step):
        self.nodes[a].record[b] = max(self.step(a, b), step)

    def tell(self, a, b):  # the list and the record precede all other frames
        self.nodes[b].list = max(self.nodes[a].list, self.nodes[b].list)
        for c, step in self.nodes[a].record.items() if self.nodes[b].has_copy else ():
            self.note(b, c, step)

    def push(self, a, b=None):
        self.tell(a, b := self.rng.choice(self.linked(a)) if b is None else b)
        self.nodes[b].data |= self.nodes[a].data if self.nodes[b].has_copy else set()

    def create(self, a):
        node = self.nodes[a]
        if self.raft and self.has_raft(a) and not node.has_copy:
            self.learn(a)
        if not node.has_copy and a in self.replicas(node.list):
            if self.raft and self.has_raft(a):
                self.commit(holders=self.lists[-1].holders | {a})
                self.learn(a)
            if not self.raft or self.has_raft(a) or not self.on("record_first"):
                node.has_copy, node.life = True, node.life + 1

    def mark(self, a):
        replicas = self.replicas(self.nodes[a].list)
        if a in replicas and self.nodes[a].is_open:
            if self.step(a, a) % 4 in (NONE, RETIRING):
                self.note(a, a, (self.step(a, a) + 3) // 4 * 4 + (ENROLLING if self.on("enrol") else CONFIRMING))
            if all(self.step(a, b) % 4 == CONFIRMING for b in replicas):
                for b in self.counted(a) - replicas:
                    self.note(a, b, self.step(a, b) | RETIRING)

    # --- Rounds.

    def begin(self, a, is_read=False):
        node = self.nodes[a]
        node.round = Record(is_read=is_read, heard=set(), open=set(), due=set(self.confirmed), collected=False,
                            lives=[each.life for each in self.nodes],
                            steps={b: self.step(a, b) for b in self.ids}, was_open=node.is_open) if node.has_copy else None

    def ask(self, a, b=None):
        node, b = self.nodes[a], self.rng.choice(self.linked(a)) if b is None else b
        if not node.round or b not in self.linked(a):
            return self.begin(a)
        this = node.round
        self.push(b, a)
        if this.was_open and not this.is_read:  # a barrier also takes the record and the data to the other copy
            self.push(a, b)
        this.heard.add(b)
        this.open |= {b} if self.nodes[b].is_open else set()
        if this.collected:
            self.write_back(a, this)
        elif self.is_quorum(a, this) or (not this.is_read and self.is_census(a, this)):
            self.finish(a, this)

    def weigh(self, a, this):  # returns the number of silent copies, and the nodes that vouch for the record
        counted = self.counted(a) if self.on("all_counted") else self.replicas(self.nodes[a].list)
        return len(counted - this.open), {b for b in this.open if self.step(a, b) % 4 >= CONFIRMING}

    def is_quorum(self, a, this):
        if not self.on("no_guess") and not this.was_open:
            return len(self.replicas(self.nodes[a].list) - this.heard) < self.majority
        silent, vouching = self.weigh(a, this)
        return silent < self.majority and len(vouching) >= (self.majority if silent and self.on("vouch") else 1)

    def is_census(self, a, this):
        now = self.lists[self.nodes[a].list]
        holders = ((now.holders if self.raft else now.members) | self.counted(a)) & now.members
        return holders <= {b for b in this.heard if this.lives[b] == self.nodes[b].life or not self.on("steady")}

    def existing(self):
        return self.confirmed & set().union(*(node.data for node in self.nodes))

    def finish(self, a, this):
        node, self.nodes[a].round = self.nodes[a], None
        if (this.due & self.existing()) - node.data:
            self.failure = "a confirmed write was missed" if node.data else "the shard was served as empty"
        self.served |= this.is_read
        node.is_open |= not this.is_read
        if this.was_open and not this.is_read and this.steps[a] % 4 in (ENROLLING, CONFIRMING):
            self.note(a, a, this.steps[a] // 4 * 4 + CONFIRMING)
            if any(step % 4 == RETIRING for step in this.steps.values()):
                node.round, this.collected, this.heard = this, True, set()
                self.write_back(a, this)

    def write_back(self, a, this):
        reached = {b for b in this.heard if self.nodes[b].has_copy}
        staying = {b for b in self.counted(a) if self.step(a, b) % 4 != RETIRING}
        stored = {b for b in reached if self.step(a, b) % 4 == CONFIRMING}
        if (stored and (len(stored) >= self.majority or staying <= reached)) or not self.on("write_back"):
            self.nodes[a].round = None
            for b, step in this.steps.items():
                self.note(a, b, step + (step % 4 == RETIRING))

    def complete(self, a, deaf):  # the present round, without the answers of `deaf`
        for b in self.rng.sample(self.linked(a), len(self.linked(a))):
            if self.nodes[a].round and b not in deaf:
                self.ask(a, b)

    def work(self, a, *deaf):
        self.create(a), self.mark(a), self.begin(a), self.complete(a, deaf)
        if self.nodes[a].round and self.nodes[a].round.collected:
            self.complete(a, deaf)

    def read(self, a, *deaf):
        if self.nodes[a].is_open:
            self.begin(a, True), self.complete(a, deaf)

    def write(self, a, *among):
        able = [b for b in among or self.linked(a) if self.nodes[b].is_open and b in self.linked(a)]
        chosen = self.rng.sample(able, min(len(able), self.majority))
        for b in chosen:
            self.tell(b, a)
        counts = (CONFIRMING,) if self.on("fence") else (CONFIRMING, RETIRING)
        if self.nodes[a].is_open and sum(self.step(a, b) % 4 in counts for b in chosen) == self.majority:
            self.confirmed.add(write := len(self.confirmed))
            for b in chosen:
                self.tell(a, b), self.nodes[b].data.add(write)
            return True

    # --- The ends of copies.

    def erase(self, a):
        node = self.nodes[a]
        node.has_copy, node.is_open, node.data, node.record, node.round, node.life = False, False, set(), {}, None, node.life + 1

    def drop(self, a):
        replicas = self.replicas(self.nodes[a].list)
        if replicas <= {b for b in self.linked(a) if b != a and self.nodes[b].is_open and b in self.replicas(self.nodes[b].list)}:
            if a not in self.counted(a):
                [self.push(a, b) for b in replicas], self.erase(a)
        if not self.nodes[a].has_copy and a in self.lists[-1].holders and self.has_raft(a):
            self.commit(holders=self.lists[-1].holders - {a})

    def crash(self, a):
        self.nodes[a].up, self.nodes[a].round = False, None
        self.nodes[a].has_disk or self.erase(a)

    def restart(self, a, is_emptied=False):
        node, before = self.nodes[a], Record(**vars(self.nodes[a]))
        self.crash(a)
        if is_emptied:
            self.erase(a)
            node.list = self.rng.randint(node.oldest_list, node.list)
            if not self.on("emptied_closed"):
                node.has_copy, node.is_open, node.record = before.has_copy, before.is_open, before.record
        node.up = True
        self.learn(a)

    def accept_loss(self, a):
        if a in self.members(-1) and len(self.members(-1)) > self.factor:
            self.commit(members=self.members(-1) - {a}, holders=self.lists[-1].holders - {a})
            self.erase(a)
            self.nodes[a].list = self.nodes[a].oldest_list = len(self.lists) - 1

    def forget(self, a):
        present = {b for b in self.members(-1) - {a} if self.nodes[b].up and self.nodes[b].is_open}
        counted, before = set().union(*map(self.counted, present)), self.existing()
        vouching = {b for b in present if self.step(b, b) % 4 >= CONFIRMING}
        if (vouching and len(counted - present) < self.majority) or not self.on("checked"):
            self.accept_loss(a)
        self.failure = self.failure if before == self.existing() else "a removal dropped a last copy"

    # --- The adversary aims at the nodes that have the latest write.

    def keepers(self):
        return [b for b in self.ids if len(self.confirmed) - 1 in self.nodes[b].data]

    def hide(self, _):
        for b in self.rng.sample(self.ids, len(self.ids)):
            if self.nodes[b].up and b not in (deaf := self.keepers()) and self.rng.random() < 0.7:
                self.work(b, *deaf), self.read(b, *deaf)

    def hit(self, _):
        if len(keepers := self.keepers()) > 1:
            self.restart(self.rng.choice(keepers), True)

    def settle(self):  # lets the running nodes work without faults; returns true once a read and a write succeed
        replicas, self.side = [a for a in sorted(self.replicas(-1)) if self.nodes[a].up], set()
        for _ in range(50):
            [self.learn(a) for a in self.ids if self.nodes[a].up and a in self.members(-1)]
            [self.work(a) for a in replicas]
            self.served = False
            self.read(a := replicas[0])
            is_done = len(replicas) < self.factor or self.counted(a) == set(replicas)
            if self.served and is_done and all(self.step(a, b) % 4 == CONFIRMING for b in replicas) and self.write(a):
                return True

    def serves(self, when):
        self.failure = self.failure if self.settle() else self.failure or f"no progress {when}"


def run(seed, raft, without=None):  # returns a description of the failure, or None
    openings = [each[1:] for each in RULES.values() if each[1:]]
    factor, opening = openings[seed // 8 % len(openings)] if seed % 8 == 0 else (None, "")
    world, script = World(rng := random.Random(seed), raft, without, factor), [each.split() for each in opening.split(",") if each]
    (not script and rng.random() < 0.2) or world.serves("in a new keyspace")
    work = [world.work, world.ask, world.read, world.write, world.push, world.learn, world.drop, world.hide, world.hit]
    faults = [world.crash, world.restart, lambda a: world.restart(a, True), world.split, world.join, world.forget,
              world.accept_loss]
    weights = [rng.choice((1, 3, 12)) for _ in work] + [rng.choice((0, 0, 1, 3)) for _ in faults]
    for step in rng.choices(work + faults, weights, k=100):
        while script and rng.random() < 0.9:
            name, *arguments = script.pop(0)
            if name == "settle" and all(world.nodes[a].up for a in world.replicas(-1)) or arguments and world.nodes[int(arguments[0])].up:
                getattr(world, name)(*map(int, arguments))
        if world.nodes[a := rng.choice(world.ids)].up or step not in work:
            step(a)
    [world.restart(a) for a in world.ids if not world.nodes[a].up], world.serves("after the faults")
    for a in sorted(world.replicas(-1))[:2] if len(world.members(-1)) > 4 and seed % 2 else ():
        world.crash(a), world.accept_loss(a)
    world.serves("after an accepted loss")
    if len(world.members(-1)) > 3 and world.factor > 1:
        world.crash(dead := min(world.replicas(-1)))
        world.factor == 2 or world.serves("with one replica down")
        world.forget(dead)
        world.failure = world.failure if dead not in world.members(-1) else world.failure or "a harmless removal was refused"
        world.serves("after a removal")
    [world.restart(a, True) for a in world.ids], world.serves("after a restart without disks")
    return world.failure


def main(count="300", without=None):
    def failures(seeds, rule):
        return (f"seed {seed}, {'Raft' if raft else 'static'}: {failure}" for seed in range(seeds) for raft in (True, False)
                if (failure := run(seed, raft, rule)))
    found = list(failures(int(count), without))
    print(f"{without or 'All rules'}: {len(found)} failures in {2 * int(count)} schedules")
    for rule, (text, *_) in () if without else RULES.items():
        print(f"  {rule}: {text}\n    {(failure := next(failures(3000, rule), None))}")
        found += [] if failure else [f"expected a failure without the rule {rule}"]
    return "\n".join(f"FAILED: {failure}" for failure in found[:10]) or 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
