#!/usr/bin/env python3
"""A model of the rules by which a majority goes on without an absent member. Usage: absence.py [SCHEDULES]

The modelled code is in replication/src/shard/gc/absence_monitor.hpp and replication/src/shard/rejoin/unsent_changes.hpp. Five nodes
with disks replicate an add-wins set, and one session whose deadline passes unless a node renews it. The network splits
into two sides again and again. In the end, no removed element may have returned and no other may be lost. A renewal
may be lost only if no majority had it, and if a majority has excluded its author. The run passes if no random schedule
fails with all rules, and if some schedule fails without each rule. A passing run is not a proof.

A second world has a shard with two or three copies, which follow the cluster's exclusions. No two copies may each forget
removals that the other lacks, since both would then be stale, and removed data would return.

Simplifications: a side synchronizes in one step, so barriers are not modelled (see garbage_collection.py), and disks lose nothing.
"""
import random
import sys

RULES = dict(
    members_from_disk="expiry waits for members that a node knows only from its disk",
    majority="only a majority excludes members",
    excluded_count="excluded members still count when the majority is computed",
    only_unjoined="a returning node hands over only the changes that the others never joined")
SHARD_RULES = dict(
    confirmed="a copy follows an exclusion only after a barrier of the cluster",
    caught_up="a copy whose node was excluded excludes nobody until it has caught up")
ALL = frozenset(range(5))


class Node:
    def __init__(self, index):
        self.joined, self.live, self.tombstones, self.watermark = set(), set(), set(), set()
        self.exclusions, self.met = [0] * len(ALL), {index}


class World:
    def __init__(self, without):
        self.without, self.nodes, self.side = without, [Node(index) for index in ALL], ALL
        self.authors, self.added, self.removed = [], set(), set()
        self.renewal, self.has_expired, self.failure = None, False, None

    def side_of(self, index):
        return self.side if index in self.side else ALL - self.side

    def write(self, index):
        self.authors.append(index)
        self.nodes[index].joined.add(len(self.authors) - 1)
        return len(self.authors) - 1

    def add(self, index):
        self.added.add(change := self.write(index))
        self.nodes[index].live.add(change)

    def remove(self, index):
        node = self.nodes[index]
        self.write(index)
        self.removed |= node.live
        node.tombstones, node.live = node.tombstones | node.live, set()

    def renew(self, index):
        if self.renewal is None and not self.has_expired:
            self.renewal = self.write(index)

    def restart(self, index):
        self.nodes[index].met = {index}

    def sync(self, index):
        side = self.side_of(index)
        nodes = [self.nodes[each] for each in sorted(side)]
        source = max(nodes, key=lambda node: len(node.watermark))
        live = set()
        for node in nodes:
            unjoined = node.joined - source.joined
            if source.watermark <= node.joined:
                live |= node.live
            elif self.without == "only_unjoined":
                live |= {each for each in node.live if self.authors[each] in {self.authors[c] for c in unjoined}}
            else:
                live |= node.live & unjoined
            if not node.watermark <= source.joined:
                self.failure = "two sides have forgotten removals independently"
        joined, tombstones = (set().union(*(getattr(node, name) for node in nodes)) for name in ("joined", "tombstones"))
        counters = [max(node.exclusions[each] for node in nodes) for each in sorted(ALL)]
        for node in nodes:
            node.joined, node.tombstones, node.live = set(joined), set(tombstones), live - tombstones
            node.watermark, node.met = source.watermark, node.met | side
            node.exclusions = [count + count % 2 * (each in side) for each, count in enumerate(counters)]

    def awaited(self, index):
        return {each for each in ALL if self.nodes[index].exclusions[each] % 2 == 0}

    def exclude(self, index):
        self.sync(index)
        side = self.side_of(index)
        electorate = self.awaited(index) if self.without == "excluded_count" else ALL
        if 2 * len(side) > len(electorate) or self.without == "majority":
            for each in ALL - side:
                self.nodes[index].exclusions[each] |= 1

    def forget(self, index, forgetting):
        self.sync(index)
        for each in forgetting if self.awaited(index) <= self.side_of(index) else ():
            self.nodes[each].tombstones, self.nodes[each].watermark = set(), set(self.nodes[each].joined)

    def expire(self, index):
        self.sync(index)
        self.has_expired, node, side = True, self.nodes[index], self.side_of(index)
        awaited = self.awaited(index) & (node.met if self.without == "members_from_disk" else ALL)
        if awaited <= side and self.renewal is not None and self.renewal not in node.joined:
            if 2 * len(side) <= len(ALL) or self.authors[self.renewal] in self.awaited(index):
                self.failure = "a renewed session was deleted without the evidence of a majority"


class ShardWorld(World):
    """The rows of the cluster, the rows of the shard and its data travel in separate steps."""

    def __init__(self, without, factor):
        super().__init__(without)
        self.copies, self.caught_up = {index: Node(index) for index in range(factor)}, [0] * factor

    def linked_copies(self, index):
        return {each: copy for each, copy in self.copies.items() if each in self.side_of(index)}

    def open_channels(self, index):
        self.sync(index)
        linked = self.linked_copies(index)
        counters = [max(copy.exclusions[each] for copy in linked.values()) for each in self.copies]
        for copy in linked.values():
            copy.exclusions = [count + count % 2 * (each in linked) for each, count in enumerate(counters)]

    def pass_barrier(self, index):
        self.open_channels(index)
        linked = self.linked_copies(index)
        joined = set().union(*(copy.joined for copy in linked.values()))
        for copy in linked.values():
            copy.joined = set(joined)
        return all(each in linked or self.copies[index].exclusions[each] % 2 for each in self.copies)

    def catch_up(self, index):  # with all copies, or with one that has caught up
        has_passed, known = self.pass_barrier(index), self.nodes[index].exclusions
        is_informed = 2 * len(self.side_of(index)) > len(ALL)
        if has_passed or (is_informed and any(self.caught_up[each] == known[each] for each in self.linked_copies(index))):
            self.caught_up[index] = self.nodes[index].exclusions[index]

    def follow(self, index):
        if self.without != "confirmed":
            self.sync(index)
            if not self.awaited(index) <= self.side_of(index):
                return
        if self.without == "caught_up" or self.caught_up[index] == self.nodes[index].exclusions[index]:
            for each in self.copies.keys() - self.awaited(index) - self.side_of(index):
                self.copies[index].exclusions[each] |= 1

    def remove_and_forget(self, index):
        self.authors.append(index)
        own = self.copies[index]
        own.joined.add(len(self.authors))
        if self.pass_barrier(index):
            own.watermark = set(own.joined)
        if any(own.watermark - other.joined and other.watermark - own.joined for other in self.copies.values()):
            self.failure = "two copies have forgotten removals independently"


def run_shard(seed, without=None):
    rng = random.Random(seed)
    world = ShardWorld(without, rng.choice((2, 3)))
    steps = [world.exclude, world.follow, world.follow, world.open_channels, world.catch_up, world.remove_and_forget]
    for _ in range(60):
        if rng.random() < 0.15:
            world.side = frozenset(each for each in ALL if rng.random() < 0.6)
        else:
            rng.choice(steps)(rng.randrange(len(world.copies)))
    return world.failure


def run(seed, without=None):
    """Returns a description of the failure, or None."""
    rng, world = random.Random(seed), World(without)
    steps = [world.add, world.add, world.remove, world.renew, world.restart, world.sync, world.exclude, world.expire]
    for _ in range(40):
        index, choice = rng.randrange(len(ALL)), rng.random()
        if choice < 0.15:
            world.side = frozenset(each for each in ALL if rng.random() < 0.6)
        elif choice < 0.3:
            world.forget(index, world.side_of(index) if choice < 0.25 else [index])
        else:
            rng.choice(steps)(index)
    world.side = ALL
    world.sync(0)
    return world.failure or (None if world.nodes[0].live == world.added - world.removed else "the set is wrong")


def main(count=2000):
    failures = []
    for runner, rules in ((run, RULES), (run_shard, SHARD_RULES)):
        found = [f"{runner.__name__}, seed {seed}: {failure}" for seed in range(count) if (failure := runner(seed))]
        print(f"All rules of {runner.__name__}: {len(found)} failures in {count} schedules")
        failures += found
        for rule, text in rules.items():
            seed = next((seed for seed in range(20000) if runner(seed, rule)), None)
            if seed is None:
                failures.append(f"expected a failure without the rule {rule}")
            else:
                print(f"  {rule}: {text}\n    seed {seed}: {runner(seed, rule)}")
    return "\n".join(f"FAILED: {failure}" for failure in failures[:10]) or 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
