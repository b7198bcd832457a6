#!/usr/bin/env python3
"""A model of the rules by which nodes agree on the cluster time.
Usage: cluster_time.py [SCHEDULES [FIRST_SEED]]

The modelled code is in replication/src/cluster/clock_rules.cpp and clock_exchange.cpp. Two to five nodes have agreed on
a time. They stop, start, lose links, and have their wall clocks set while they run. One node is faulty: it boots with
a wrong clock, loses its disk, is suspended without noticing it, or reports a wrong time. Each time is kept as its
distance from the true time, in seconds. These properties are checked:
- early: no node that may delete keys is ahead of the true time, unless it had only the liar to ask.
- rewound: no node agrees on a time before the last one at which all nodes ran.
- apart: in the end, all honest nodes have one time, which is not provisional.
- moved: that time is the true one if a healthy node has run throughout, and its word was always available.
Each rule has a switch. The run passes if no random schedule fails with all switches on, and if each rule's own schedule
fails with that rule switched off. A passing run is not a proof.

Simplifications: readings are exact and fresh, steady clocks do not drift, all nodes know the members, and a dispute
lasts until every node has had a turn. A borrowed time is not saved, and the standing `founded` is left out.
Memory never runs short (clock_poll::is_urgent). There is no liar in a cluster of two.
Guests and operators are left out.
"""
import itertools, random, sys
from types import SimpleNamespace as Record

TOLERANCE = 2
PROVISIONAL, BORROWED, AGREED = range(3)

# Each switch has a rule, a number of nodes, and a schedule that fails without the rule. Node 0 is the faulty one.
RULES = dict(
    offset=('the offset from the wall clock is kept on disk', 3, 'set 0 3600, set 1 3600, set 2 3600, outage'),
    majority=('the time is provisional until a majority agrees', 3, 'outage, set 0 3600, start 0, judge 0'),
    all_compared=('the median holds once all members have compared', 2, 'outage, set 0 3600'),
    slower=('of two clocks, the slower one holds', 2, 'outage, set 0 3600'),
    floor=('a node never starts before the time on its disk', 2, 'outage, set 0 -3600'),
    witness=('a running node outweighs the clocks of starting nodes', 3, 'stop 0, stop 1, set 0 3600, set 1 3600'),
    borrowed=('a time taken from one peer is no second vote for that time', 3,
        'lie 3600, cut 0 2, cut 1 2, stop 1, start 1, judge 1'),
    overrule=('a majority of disks outweighs one running node that is ahead', 3, 'lie 3600, stop 1, stop 2'),
    second_thought=('the disk of a node that has taken its time from one peer still counts', 3,
        'lie 3600, stop 1, stop 2, start 1, judge 1'),
    cap=('nodes without an offset cannot move the time beyond all nodes that have one', 3,
        'set 0 3600, set 1 3600, set 2 3600, outage, wipe 0, wipe 1'),
    suspension=('a node follows a peer that confirms a jump of its own wall clock', 2, 'suspend 3600'),
    outvoted=('a running node follows a majority', 3, 'suspend 3600, set 0 -3600'),
)


class Violation(Exception):
    pass


def close(one, other):
    return abs(one - other) <= TOLERANCE


class World:
    def __init__(self, size, without=None):
        self.rules = set(RULES) - {without}
        self.nodes = [Record(up=True, wall=0, time=0, standing=AGREED, offset=0, gain=0, lie=0, disk=(0, 0))
                      for _ in range(size)]
        self.cuts, self.now, self.may_move = set(), 0, False

    # --- Events.

    def wait(self, seconds):
        self.now += seconds

    def set(self, index, wall):
        node = self.nodes[index]
        node.gain, node.wall = node.gain + wall - node.wall, wall
        self.save(node)

    def stop(self, index):
        self.save(self.nodes[index])
        self.nodes[index].up = False

    def outage(self):
        for index in range(len(self.nodes)):
            self.stop(index)

    def wipe(self, index):
        self.stop(index)
        self.nodes[index].disk = None

    def start(self, index):
        node = self.nodes[index]
        if not node.up:
            node.offset = node.disk[0] if node.disk and 'offset' in self.rules else 0
            node.floor = node.disk[1] - self.now if node.disk and 'floor' in self.rules else -10**9
            node.up, node.time = True, self.clock(node)
            node.standing, node.is_restored = PROVISIONAL, node.disk and close(node.time, node.wall + node.offset)

    def cut(self, one, other):
        self.cuts ^= {frozenset((one, other))}

    def lie(self, seconds):
        self.nodes[0].lie = seconds

    def suspend(self, seconds):
        node = self.nodes[0]
        if node.up and node.standing == AGREED:
            self.wait(seconds)
            node.time, node.gain = node.time - seconds, node.gain + seconds

    # --- The rules.

    def save(self, node):
        if node.up and node.standing == AGREED:
            node.disk = (node.time - node.wall, self.now + node.time)

    def clock(self, node):
        return max(node.wall + node.offset, node.floor)

    def reach(self, index):
        """Returns the node, and then its peers: those with a direct link or a common neighbour."""
        def around(at):
            return {i for i, node in enumerate(self.nodes) if node.up and frozenset((at, i)) not in self.cuts}
        peers = set().union(*map(around, around(index))) - {index}
        return [self.nodes[i] for i in [index, *sorted(peers)]]

    def restored(self, index):
        highest = BORROWED if 'second_thought' in self.rules else PROVISIONAL
        return [self.clock(each) + each.lie for each in self.reach(index) if each.standing <= highest and each.is_restored]

    def readings(self, index):
        others = self.reach(index)[1:]
        return [(each.lie + (each.time if each.standing >= BORROWED else self.clock(each)), each.standing) for each in others]

    def median(self, times):
        return sorted(times)[(len(times) - ('slower' in self.rules)) // 2]

    def majority(self, times):
        group = max(([t for t in times if 0 <= t - first <= TOLERANCE] for first in sorted(times)), key=len, default=[])
        return self.median(group) if group and (2 * len(group) > len(self.nodes) or 'majority' not in self.rules) else None

    def overruling(self, node, time, others, restored):
        agreed = [each for each, standing in others if standing == AGREED]
        common = self.majority(restored + agreed)
        if 'overrule' not in self.rules or common is None or sum(close(each, time) for each in agreed) > 1:
            return None
        return None if node.floor - TOLERANCE <= time <= common + TOLERANCE else (common, AGREED)

    def judge_starting(self, node, others, restored):
        own = self.clock(node)
        votes = others + [(own, node.standing)]
        best = max(standing for _, standing in votes)
        if best >= BORROWED and 'witness' in self.rules:
            witnesses = sorted(time for time, standing in others if standing == best)
            time = min(witnesses[(len(witnesses) - 1) // 2], witnesses[len(witnesses) // 2], key=lambda t: abs(t - own))
            if verdict := self.overruling(node, time, others, restored):
                return verdict
            is_seconded = best == AGREED and sum(close(time, each) for each in witnesses + [own]) > 1
            return time, AGREED if is_seconded or 'borrowed' not in self.rules else BORROWED
        times = [time for time, _ in votes]
        time = self.majority(times)
        if time is None and len(votes) == len(self.nodes) and 'all_compared' in self.rules:
            time = self.median(times)
        if time is None:
            return max(self.median(times), node.floor), node.standing
        self.may_move = True
        return min(time, max(restored)) if restored and 'cap' in self.rules else time, AGREED

    def judge_running(self, node, others, restored, is_patient):
        if node.standing == BORROWED and (verdict := self.overruling(node, node.time, others, restored)):
            return verdict
        votes = [time for time, standing in others if standing == AGREED]
        if 'suspension' in self.rules and node.gain > TOLERANCE and any(close(t, node.time + node.gain) for t in votes):
            return node.time + node.gain, node.standing
        votes.append(self.clock(node) if node.standing == BORROWED else node.time)
        time = self.majority(votes)
        if time is not None and node.standing == BORROWED:
            return time, AGREED
        if node.standing == BORROWED:
            return node.time, AGREED if sum(s >= BORROWED for _, s in others) + 1 == len(self.nodes) else BORROWED
        if time is None and len(votes) == len(self.nodes):
            time = self.median(votes)
        return time if time is not None and not is_patient and 'outvoted' in self.rules else node.time, AGREED

    def judge(self, index, is_patient=True):
        node = self.nodes[index]
        if not node.up or node.lie:
            return
        others = self.readings(index)
        if node.standing < BORROWED:
            self.may_move |= all(time != 0 for time, standing in others if standing == AGREED)
            node.time, node.standing = self.judge_starting(node, others, self.restored(index))
            node.gain = 0
        else:
            time, node.standing = self.judge_running(node, others, self.restored(index), is_patient)
            node.time, node.gain = time, node.gain if time == node.time else 0
        self.save(node)
        if node.time > TOLERANCE and node.standing >= (AGREED if self.nodes[0].lie else BORROWED):
            raise Violation('early')
        if node.standing == AGREED and self.now + node.time < -TOLERANCE and self.has_all_disks:
            raise Violation('rewound')

    def run(self, steps):
        self.has_all_disks = all(name != 'wipe' for name, *_ in steps)
        for name, *arguments in steps:
            if name == 'correct':
                name = 'set' if self.nodes[arguments[0]].up and self.nodes[arguments[0]].standing == AGREED else None
            if name:
                getattr(self, name)(*arguments)
        self.cuts.clear()
        everyone = range(len(self.nodes))
        for index in everyone:
            self.start(index)
        for turn, index in itertools.product(range(5), everyone):
            self.judge(index, is_patient=turn < 2)
        honest = [node for node in self.nodes if not node.lie]
        if any(node.standing < BORROWED or not close(node.time, honest[0].time) for node in honest):
            raise Violation('apart')
        if not self.may_move and not close(honest[0].time, 0):
            raise Violation('moved')


def random_schedule(seed):
    draw = random.Random(seed)
    size = draw.randint(2, 5)
    fault = draw.choice(['set', 'wipe', 'suspend'] + ['lie'] * (size > 2))
    steps = [('lie', draw.choice([-7777, 7777]))] if fault == 'lie' else []
    for _ in range(draw.randint(5, 40)):
        one, other = draw.sample(range(size), 2)
        wall = draw.choice([-3600, -45, 0, 45, 3600])
        faults = dict(set=('set', 0, wall), wipe=('wipe', 0), suspend=('suspend', 1000), lie=('wait', 1))
        correction = ('correct', one, wall) if one or fault != 'suspend' else ('wait', 1)
        steps.append(draw.choice([('start', one), ('judge', one)] * 4 + [('stop', one), ('cut', one, other), faults[fault]] * 2 +
                                 [('outage',), ('wait', 100), correction]))
    return size, steps


def failure(size, steps, without=None):
    try:
        World(size, without).run(steps)
    except Violation as violation:
        return str(violation)
    return None


def shortened(size, steps):
    for index in reversed(range(len(steps))):
        if failure(size, steps[:index] + steps[index + 1:]):
            return shortened(size, steps[:index] + steps[index + 1:])
    return ', '.join(' '.join(map(str, step)) for step in steps)


def main(schedules=3000, first_seed=1):
    errors = []
    for name, (rule, size, text) in RULES.items():
        steps = [(words[0], *map(int, words[1:])) for words in map(str.split, text.split(','))]
        print(f'{rule}; otherwise: {failure(size, steps, name)}')
        if failure(size, steps) or not failure(size, steps, name):
            errors.append(f'{name}: expected a failure only without the rule')
    for seed in range(first_seed, first_seed + schedules):
        size, steps = random_schedule(seed)
        if len(errors) < 8 and (found := failure(size, steps)):
            errors.append(f'seed {seed}, {size} nodes: {found}: {shortened(size, steps)}')
    print('\n'.join(errors) or f'{schedules} schedules passed')
    return bool(errors)


if __name__ == '__main__':
    sys.exit(main(*map(int, sys.argv[1:])))
