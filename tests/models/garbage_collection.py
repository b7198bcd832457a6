#!/usr/bin/env python3
"""A model of the rules by which nodes forget removals and fold the counter shares of former incarnations.
Usage: garbage_collection.py [SCHEDULES [FIRST_SEED]]

The modelled code is in crdt/include/phoenix/crdt/detail/share_table.hpp, replication/shard/gc and replication/cluster. Three or four
nodes replicate one add-wins set and one counter. A node can restart empty. It can also be cut off and taken off the
member list, go on writing, and return. A batch of a dead process can arrive at any later time. A ghost state, which
never forgets, gives the values that all nodes must read in the end. Increment number `i` adds `10**i`, so each digit of
the counter shows whether one increment was lost or doubled. A counter reset by a dead or dismissed process is allowed
to miss folded increments. Each rule has an on/off switch. The run passes if no random schedule fails with all switches
on, and if each rule's own schedule fails with that rule switched off. A passing run is not a proof.

Known gaps of the implementation. The model has rules that prevent the following failures, but the library does not.
- pin: a removal overtakes its addition, the remover restarts, and the adder is taken off the list; the element returns
    add 0, send 0 1 0, remove 1, send 1 2 1, unlist 0, restart 1, load 2 1, FORGET 2
- load_first: a node's loading times out, and it resets a counter before it has caught up; the reset misses a fold
    SHARES, FOLD 0, restart 2, send_one 1 2 0, reset 2
- reset_seen: unseen increments are lost if a node resets a prepared share that sums them, then dies or is dismissed
    UNEVEN, fold 0, send_own 0 2, reset 2, restart 2, PASS 0, poll 0, fold 0

Simplifications:
- The library's pinned objects (replication/src/shard/gc/tombstone_collector.hpp) are not modelled. They are unrelated to the gap `pin`.
- Logs are unbounded, all nodes see the same list, nodes have no disks, and a counter has one lane.
  shard_moves.py adds disks, and lists that nodes learn late.
- Two nodes that lack each other's watermarks exchange batches here. In the library, they use state transfers.
- A node that lacks a watermark of the receiver sends no transfer here. In the library, a stale node sends a filtered one.
- A fold checks only the sum of its sources for changes. With the amounts used here, a reset and a late increment never
  cancel out. If they did, the fold would complete, and a concurrent reset could remove that increment unseen.
"""
import collections, itertools, math, random, re, sys
from types import SimpleNamespace as Record

# Each switch has a rule, and a schedule that fails without it. A step names a method of `World`, or (in capitals) an
# entry of `PHRASES`.
RULES = dict(
    start_above=('own dots and totals start above those that were dropped', 'increment 0, reset 0, FORGET 0, increment 0'),
    raise_own=('an own share that a join brings back is raised to that start, too',
        'increment 0, sync, unlist 2, increment 0, reset 2, reset 0, FORGET 0, relist 2, send 2 0 2, increment 0'),
    share_start=('a share counts only from its start', 'increment 0, sync, unlist 0, reset 1, FORGET 1, increment 0'),
    quiet=('a node forgets nothing while it sends or receives a transfer',
        'add 0, remove 0, sync, forget 0, poll 0, forget 0, poll 0, restart 2, send_one 1 2 0, request 2 0, forget 0, read 2 0'),
    check_at_end=('a node cancels a transfer if old batches have made it stale meanwhile',
        'add 0, remove 0, FORGET 0, restart 2, request 0 2, send_one 1 2 0, read 0 2, read 0 2'),
    hand_over=('a node that lacks a watermark of its peer sends only the changes that the peer lacks',
        'add 0, sync, unlist 2, remove 0, FORGET 0, relist 2, load 2 0'),
    adopt=('a node adopts the watermarks that it lacked once it has joined them',
        'add 0, sync, unlist 2, remove 0, FORGET 0, REBOOT 1 0, relist 2, load 1 2'),
    stale_reloads=('a stale node takes no transfer; it hands over its batches, drops its state and loads',
        'add 0, sync, unlist 2, remove 0, FORGET 0, relist 2, load 0 2'),
    repeat_removals=('a node that returns to the list sends its removals again',
        'add 0, send 0 1 0, remove 1, send 1 2 1, unlist 1, restart 0, load 2 0, FORGET 2, relist 1'),
    mutual_lack=("two nodes that lack each other's watermarks exchange their changes nevertheless",
        'add 0, unlist 1, unlist 2, FORGET 0, relist 2, unlist 0, add 2, FORGET 2'),
    answer_late=('a node answers a barrier only after it has joined the batches of the asker',
        'SHARES, fold 0, poll 0, reset 1, send 0 1 0, send 0 2 0, poll 0, fold 0'),
    relay_incarnations=('an answer comes with the latest incarnations that its sender knows',
        'SHARES, fold 0, send 0 1 0, answer 0 1, REBOOT 1 2, reset 1, send 0 2 0, answer 0 2, fold 0'),
    fold_barrier=('a fold is completed only after a barrier', 'SHARES, fold 0, reset 1, fold 0'),
    reset_prepared=('a reset includes prepared shares', 'SHARES, fold 0, sync, poll 0, reset 1, fold 0'),
    unchanged=('a fold is abandoned if its share was reset or the sum of its sources has changed', 'SHARES, reset 1, FOLD 0'),
    close_prepared=('a fold resets the prepared shares of former incarnations', 'SHARES, FOLD 0, REBOOT 0 1, FOLD 0'),
    bare_start=('the second write of a fold has no total for the folded share', 'SHARES, FOLD 0, restart 0, reset 1, FORGET 1'),
    fold_waits=('a fold waits for nodes that are off the list, unless they were dismissed', 'SHARES, unlist 2, reset 2, FOLD 0'),
    ask_again=('a fold passes another barrier if the members have changed',
        'SHARES, fold 0, send 0 1 0, answer 0 1, REBOOT 1 2, reset 1, dismiss 2, fold 0'))
GAPS = {name: (text, story) for name, text, story in re.findall(r'^- (\w+): (.+)\n {4}(.+)', __doc__, re.MULTILINE)}
SWITCHES, NO_START = {**RULES, **GAPS}, math.inf

def merge(a, b): return {**a, **{origin: number for origin, number in b.items() if number > a.get(origin, 0)}}
def covers(a, b): return all(a.get(origin, 0) >= number for origin, number in b.items())
def rest(share): return max(0, share[0] - max(share[1], share[2]))
def is_reset(share): return share[1] >= share[0]
def is_former(name, origin): return name[0] == origin[0] and name[1] < origin[1]

# An origin is (node, incarnation). A set maps each dot (origin, number) to its element, or to None once it is removed.
# A counter maps names (node, incarnation, is folded) to shares (total, floor, start). A prepared share has no start and reads 0.
def join_entry(key, a, b): return a and b if key == 'set' else (max(a[0], b[0]), max(a[1], b[1]), min(a[2], b[2]))
def floors(shares): return {name: (share[0], share[0], NO_START) for name, share in shares.items() if not is_reset(share)}
def removals(key, entries):
    if key == 'set': return {dot: None for dot, element in entries.items() if not element}
    return {name: (floor, floor, NO_START) for name, (_, floor, _) in entries.items() if floor}

# A state or a delta. `needs` is the version vector of the batches in it. `added` and `removed` are the ghost state.
Object = collections.namedtuple('Object', 'entries needs added removed', defaults=({}, {}, frozenset(), frozenset()))

class Node:
    def __init__(self, index, incarnation):
        self.index, self.origin, self.vector, self.watermarks = index, (index, incarnation), {}, []
        self.objects = {'set': Object(), 'counter': Object()}
        self.highest = {'set': 0, 'counter': 0}     # The highest dropped dot and total written by this node.
        self.content = []                           # Pairs: (a set of origins, the vector of their transfer).
        self.incarnations = {index: incarnation}    # The latest known incarnation of each node; 1 if it is missing.
        self.heard = []                             # The watermarks of peers that this node lacked.
        self.leftovers = {}                         # The batches whose changes may have arrived in transfers.
        self.round, self.fold, self.incoming, self.has_folded, self.loading = None, None, None, False, incarnation > 1
        self.excused = False                        # True if a fold may have ignored this node since its last catch-up.

    def lacks(self, peer): return [mark for mark in peer.watermarks if not covers(self.vector, mark)]
    def is_stale(self, peer):
        return any(origins & set(w) and not covers(base, w) for w in self.lacks(peer) for origins, base in self.content)
    def is_covered(self): return not self.incoming and covers(self.vector, self.leftovers)
    def adopt(self, marks): self.watermarks += [m for m in marks if m not in self.watermarks and covers(self.vector, m)]
    def barrier(self, **notes): return Record(vector=self.vector, answers={}, passed=False, **notes)
    def barriers(self): return self.round, self.fold

class World:
    """The cluster. STEPS names the methods that a schedule calls; their arguments are node indexes."""
    def __init__(self, size, without):
        self.on = Record(**{rule: rule not in without for rule in SWITCHES})
        self.indexes, self.nodes = range(size), [Node(index, 1) for index in range(size)]
        self.unlisted, self.dismissed, self.list_changes, self.transfers = set(), set(), 0, {}
        self.sources = {}       # For each folded share, the batches that were summed into it.
        self.log = {}           # All batches, by origin. A node can send those that its vector covers.
        self.spread = {}        # The batches that have affected a node other than their writer.
        self.writers, self.folded = [], set()   # The origin of each element and increment; all folded increments.

    def join(self, node, key, delta):
        old = node.objects[key]
        entries = {**old.entries, **{n: join_entry(key, old.entries.get(n, e), e) for n, e in delta.entries.items()}}
        node.objects[key] = Object(entries, merge(old.needs, delta.needs), old.added | delta.added, old.removed | delta.removed)
        self.spread = merge(self.spread, {origin: number for origin, number in delta.needs.items() if origin != node.origin})
    def join_next(self, node, origin):
        number = node.vector.get(origin, 0) + 1
        self.join(node, self.log[origin][number - 1].key, self.log[origin][number - 1].delta)
        node.vector = {**node.vector, origin: number}
        if number == 1: node.content.append(({origin}, {}))
    def write(self, node, key, entries, needs={}, added=frozenset(), removed=frozenset(), deletes=frozenset()):
        log = self.log.setdefault(node.origin, [])
        delta = Object(entries, {**needs, node.origin: len(log) + 1}, added, removed)
        log.append(Record(key=key, delta=delta, deletes=deletes, excused=node.excused))
        self.join_next(node, node.origin)

    def add(self, p):
        node, item = self.nodes[p], len(self.writers)
        self.writers.append(node.origin)
        used = [number for origin, number in node.objects['set'].entries if origin == node.origin]
        self.write(node, 'set', {(node.origin, max(used + [node.highest['set']]) + 1): (item,)}, added={item})
    def remove(self, p):
        state = self.nodes[p].objects['set']
        entries, items = {dot: None for dot, e in state.entries.items() if e}, state.added - state.removed
        if entries: self.write(self.nodes[p], 'set', entries, state.needs, removed=items, deletes=items)

    def increment(self, p):
        node, item = self.nodes[p], len(self.writers)
        self.writers.append(node.origin)
        state, name, above = node.objects['counter'], (*node.origin, False), node.highest['counter']
        total, floor, _ = share = state.entries.get(name, (0, 0, NO_START))
        start = total if self.on.share_start and rest(share) else 0
        if not rest(share): total = floor = max(total, above) if self.on.raise_own or name not in state.entries else total
        removed = {i for i in state.removed if self.writers[i] == node.origin}
        self.write(node, 'counter', {name: (total + 10 ** item, floor, start)}, added={item}, removed=removed)
    def reset(self, p):
        node, state = self.nodes[p], self.nodes[p].objects['counter']
        unseen = [name for name, batches in self.sources.items() if self.on.reset_seen and not covers(node.vector, batches)]
        entries = floors({n: s for n, s in state.entries.items() if rest(s) or self.on.reset_prepared and n not in unseen})
        if not any(map(rest, state.entries.values())) or node.loading and self.on.load_first: return
        self.write(node, 'counter', entries, state.needs, set(), state.added | state.removed, state.added - state.removed)

    # Links. Nodes that are off the list reach only each other.
    def meet(self, p, q):
        """Exchanges the gossip that precedes all other traffic. Returns false if the nodes cannot reach each other."""
        if p == q or (p in self.unlisted) != (q in self.unlisted): return False
        for a, b in (self.nodes[p], self.nodes[q]), (self.nodes[q], self.nodes[p]):
            b.incarnations = merge(b.incarnations, a.incarnations if self.on.relay_incarnations else dict([a.origin]))
            b.heard += [mark for mark in b.lacks(a) if mark not in b.heard]
            if self.on.adopt: b.adopt(b.heard)
            if (b.loading or b.excused) and not a.loading and covers(b.vector, a.vector):
                b.excused = b.index in self.dismissed or a.excused or b.excused and p in self.unlisted
                b.loading = False
        return True

    def send(self, p, q, z=None, limit=math.inf, since=1):
        """Sends batches from `p` to `q`. If `z` is given, sends only the batches that node `z` wrote."""
        a, b = self.nodes[p], self.nodes[q]
        if not self.meet(p, q) or b.lacks(a) and not (self.on.mutual_lack and a.lacks(b)): return
        for origin in sorted(origin for origin in a.vector if z in (None, origin[0]) and origin[1] >= since):
            while limit and b.vector.get(origin, 0) < a.vector[origin]:
                self.join_next(b, origin)
                limit -= 1
    def send_one(self, p, q, z): self.send(p, q, z, 1)
    def send_own(self, p, q): self.send(p, q, p, since=self.nodes[p].origin[1])
    def sync(self):
        for a, b in itertools.permutations(self.nodes, 2):
            if not covers(b.vector, a.vector): self.send(a.index, b.index)

    def late(self, q, z):
        """Delivers to `q` the next batch that was written by a dead process of node `z`."""
        for origin, log in sorted(self.log.items()):
            dead = origin[0] == z and origin != self.nodes[z].origin
            if dead and self.nodes[q].vector.get(origin, 0) < len(log): return self.join_next(self.nodes[q], origin)

    def request(self, p, q):
        """Begins a transfer from `p` to `q`. The sender's vector is captured now; its objects are copied later."""
        source, node = self.nodes[p], self.nodes[q]
        if node.incoming or not self.meet(p, q) or self.refuses(node, source) or self.on.hand_over and source.lacks(node): return
        transfer = Record(source=source, vector=source.vector, watermarks=source.watermarks[:], objects=None, read=False)
        node.incoming = self.transfers[p, q] = transfer

    def copy(self, p, q):
        if not (transfer := self.transfers.get((p, q))) or transfer.objects: return
        transfer.objects, transfer.has = dict(transfer.source.objects), transfer.source.vector
        transfer.origins = set(transfer.has).union(*(state.needs for state in transfer.objects.values()))

    def read(self, p, q):
        """Reads the next part of a transfer: its objects or its end."""
        transfer, node = self.transfers.get((p, q)), self.nodes[q]
        if not transfer: return
        if not transfer.read:
            self.copy(p, q)
            for key, state in transfer.objects.items(): self.join(node, key, state)
            node.content.append((transfer.origins, transfer.vector))
            node.leftovers, transfer.read = merge(node.leftovers, transfer.has), True
            return
        if not (self.on.check_at_end and self.refuses(node, transfer)):
            node.vector = merge(node.vector, transfer.vector)
            if self.on.adopt: node.adopt(node.heard)
        self.cut(p, q)
    def refuses(self, node, source): return self.on.stale_reloads and node.is_stale(source)
    def cut(self, p, q):
        if self.transfers.pop((p, q), None): self.nodes[q].incoming = None

    def reload(self, p, q):
        """Drops the state of `q` if it is stale and `p` has all of its batches."""
        source, node = self.nodes[p], self.nodes[q]
        if self.meet(p, q) and self.refuses(node, source) and covers(source.vector, node.vector): self.renew(q)
    def load(self, p, q):
        """Runs a whole transfer."""
        for step in self.reload, self.request, self.read, self.read, self.meet: step(p, q)

    # Membership. There is always at least one listed node that has finished loading and is not excused.
    def can_spare(self, p): return any(n.index not in self.unlisted | {p} and not (n.loading or n.excused) for n in self.nodes)
    def renew(self, p):
        for (a, b), transfer in list(self.transfers.items()):
            if b == p or a == p and not transfer.objects: self.cut(a, b)
        self.nodes[p] = Node(p, self.nodes[p].origin[1] + 1)
    def restart(self, p): return self.can_spare(p) and self.renew(p)
    def set_unlisted(self, nodes):
        self.list_changes += nodes != self.unlisted
        self.unlisted, self.dismissed = nodes, self.dismissed & nodes
    def unlist(self, p):
        if self.can_spare(p): self.set_unlisted(self.unlisted | {p})
        for link in [link for link in self.transfers if p in link]: self.cut(*link)
    def dismiss(self, p):
        self.unlist(p)
        if p in self.unlisted: self.dismissed, self.nodes[p].excused = self.dismissed | {p}, True
    def relist(self, p):
        node = self.nodes[p]
        for key, state in node.objects.items() if p in self.unlisted and self.on.repeat_removals else ():
            if entries := removals(key, state.entries): self.write(node, key, entries, state.needs)
        self.set_unlisted(self.unlisted - {p})

    # Barriers. A node starts or answers a barrier only if all changes to the node's objects are in batches it has.
    def answer(self, p, q):
        asker, peer = self.nodes[p], self.nodes[q]
        for barrier in filter(None, asker.barriers() if self.meet(p, q) and peer.is_covered() else ()):
            if (joined := covers(peer.vector, barrier.vector)) or not self.on.answer_late:
                barrier.answers.setdefault(peer.origin, Record(has=peer.vector)).joined = joined
                self.has_passed(asker, barrier)
    def poll(self, p):
        for q in self.indexes: self.answer(p, q)

    def members(self, node): return {*self.indexes} - self.unlisted
    def has_passed(self, node, barrier):
        """Returns true if the barrier has passed. A barrier stays passed, even if the members change."""
        answers = [barrier.answers.get((q, node.incarnations.get(q, 1))) for q in self.members(node) - {node.index}]
        barrier.passed |= node.index not in self.unlisted and all(a and a.joined and covers(node.vector, a.has) for a in answers)
        return barrier.passed

    def forget(self, p):
        """Runs one step of forgetting: notes the state, passes the first barrier, or passes the second and erases."""
        node, current = self.nodes[p], self.nodes[p].round
        asks = not current or current.is_first
        if current and not self.has_passed(node, current) or asks and not node.is_covered(): return
        if asks:
            node.round = node.barrier(noted=current.noted if current else dict(node.objects), is_first=not current)
        elif not (self.on.quiet and (node.incoming or any(t.source is node and not t.objects for t in self.transfers.values()))):
            node.adopt([current.vector])
            node.round = None
            for key, noted in current.noted.items():
                if covers(current.vector, noted.needs) or not self.pins(node): self.erase(node, key, noted.entries)
    def pins(self, node): return self.on.pin
    def erase(self, node, key, noted):
        state = node.objects[key]
        if key == 'set':
            gone = noted if noted == state.entries and not any(noted.values()) else {}
            own = [number for origin, number in gone if origin == node.origin]
        else:
            gone = {name: share for name, share in noted.items() if is_reset(share) and state.entries.get(name) == share}
            own = [share[0] for name, share in gone.items() if name == (*node.origin, False)]
        if self.on.start_above: node.highest[key] = max(own + [node.highest[key]])
        entries = {name: entry for name, entry in state.entries.items() if name not in gone}
        node.objects[key] = state._replace(entries=entries, needs=state.needs if entries else {})

    def may_fold(self, node, name): return is_former(name, node.origin)
    def fold(self, p):
        """Prepares a fold, repeats its barrier, or completes it. Each incarnation folds at most once."""
        node, members = self.nodes[p], (self.list_changes, [self.nodes[p].incarnations.get(q, 1) for q in self.indexes])
        if node.has_folded or not node.is_covered() or self.on.fold_waits and self.unlisted - self.dismissed: return
        former = {name: share for name, share in node.objects['counter'].entries.items() if self.may_fold(node, name)}
        if not node.fold:
            if self.prepare(node, former): node.fold = node.barrier(members=members)
        elif self.on.fold_barrier and not self.has_passed(node, node.fold): return
        elif self.on.ask_again and members != node.fold.members: node.fold = node.barrier(members=members)
        else: self.complete(node, former)

    def prepare(self, node, former):
        """Writes the total of the folded share, like share_table::prepare_fold(). Returns true if it wrote anything."""
        if sum(1 if rest(share) else 2 * (name[2] and not is_reset(share)) for name, share in former.items()) < 2: return False
        state, name, total = node.objects['counter'], (*node.origin, True), sum(map(rest, former.values()))
        self.sources[name] = {origin: number for origin, number in node.vector.items() if self.may_fold(node, origin)}
        self.write(node, 'counter', {name: (total, 0, NO_START)} if total else floors(former), state.needs)
        return True

    def complete(self, node, former):
        """Like share_table::complete_fold(): replaces the former shares by the folded one, or resets the folded one."""
        state, name, node.fold, node.has_folded = node.objects['counter'], (*node.origin, True), None, True
        total, floor, _ = prepared = state.entries.get(name, (0, 0, NO_START))
        if is_reset(prepared): return
        if self.on.unchanged and (floor or total != sum(map(rest, former.values()))):
            return self.write(node, 'counter', floors({name: prepared}), state.needs)
        entries = floors({n: share for n, share in former.items() if self.on.close_prepared or rest(share)})
        entries[name] = (0 if self.on.bare_start else total, 0, 0)
        items = {i for i in state.added if self.may_fold(node, self.writers[i])}
        self.write(node, 'counter', entries, state.needs, items, state.removed & items)
        self.folded |= items
        for origin, log in self.log.items():    # No barrier can wait for the resets of a dead or dismissed process.
            if origin != self.nodes[origin[0]].origin or origin[0] in self.dismissed:
                for batch in log[node.vector.get(origin, 0):]: batch.excused = True

    def heal(self):
        """Connects all nodes and lets them exchange everything. Returns false if their vectors stay different."""
        for link in list(self.transfers): self.cut(*link)
        for p in sorted(self.unlisted): self.relist(p)
        for _ in range(8):
            if all(node.vector == self.nodes[0].vector for node in self.nodes): return True
            self.sync()
            for p, q in itertools.permutations(self.indexes, 2):
                if self.nodes[q].lacks(self.nodes[p]): self.load(p, q)
        return False

    def compare(self):
        batches = [batch for origin, number in self.nodes[0].vector.items() for batch in self.log[origin][:number]]
        for key in 'set', 'counter':
            own = [batch for batch in batches if batch.key == key]
            added = {i for batch in own for i in batch.delta.added}
            right = added - {i for batch in own for i in batch.deletes}
            # An excused reset may be without effect on folded increments.
            allowed = right | (added & self.folded) - {i for batch in own if not batch.excused for i in batch.deletes}
            states = [node.objects[key].entries.values() for node in self.nodes]
            if key == 'set': values, expected = [sorted(e[0] for e in state if e) for state in states], sorted(right)
            else: values, expected = [sum(map(rest, state)) for state in states], sum(10 ** i for i in right)
            tolerated = sum(10 ** i for i in allowed - right if values[0] // 10 ** i % 10) if key == 'counter' else []
            if any(value != expected + tolerated for value in values): return f'the {key} reads {values}, expected {expected}'

    def check(self):
        """Returns a description of the failure, or None. Checks before and after delivering the lost batches."""
        if not self.heal(): return 'the vectors never converge'
        failure = covers(self.nodes[0].vector, self.spread) and self.compare()
        for node, (origin, log) in itertools.product(self.nodes, self.log.items()):
            while node.vector.get(origin, 0) < len(log): self.join_next(node, origin)
        return failure or self.compare()

# The number of arguments and the weight of each step.
STEPS = dict(add=(1, 3), remove=(1, 3), increment=(1, 5), reset=(1, 5), send=(3, 6), send_one=(3, 4), sync=(0, 3), late=(2, 3),
             request=(2, 2), copy=(2, 2), read=(2, 4), cut=(2, 1), load=(2, 4), restart=(1, 2), unlist=(1, 1), dismiss=(1, 1),
             relist=(1, 2), meet=(2, 1), answer=(2, 3), poll=(1, 4), forget=(1, 4), fold=(1, 4), send_own=(2, 3))
PHRASES = dict(
    FORGET='forget {0}, sync, poll {0}, forget {0}, sync, poll {0}, forget {0}',
    FOLD='fold {0}, PASS {0}', PASS='sync, poll {0}, fold {0}', REBOOT='restart {0}, load {1} {0}',
    SHARES='increment 0, sync, REBOOT 0 1, increment 0, sync, REBOOT 0 1',
    UNEVEN='increment 0, sync, REBOOT 0 1, increment 0, send 0 1 0, REBOOT 0 1')
STORIES = [story for _, story in SWITCHES.values()] + [
    'add 0, increment 0, sync, request 1 0, copy 1 0, remove 1, reset 1, FORGET 0, add 0, increment 0, load 1 0',
    'SHARES, FOLD 0, increment 0, REBOOT 0 2, FOLD 0, reset 2, FORGET 2', 'SHARES, increment 0, REBOOT 0 1, FOLD 0, reset 2']

def parse(story, phrases=PHRASES):
    for name, *arguments in map(str.split, story.split(', ')):
        yield from parse(phrases[name].format(*arguments), phrases) if name in phrases else [(name, *map(int, arguments))]

def schedule(seed):
    """Returns a seed's cluster size and steps: up to three `STORIES`, with random omissions, swaps and insertions."""
    rng = random.Random(seed)
    size, steps = rng.choice((3, 3, 4)), []
    for _ in range(rng.choice((0, 1, 1, 1, 1, 2, 2, 3))):
        names = rng.sample(range(size), size) if rng.random() < 0.5 else range(size)
        steps += [(name, *(names[x] for x in xs)) for name, *xs in parse(rng.choice(STORIES)) if max(xs, default=0) < size]
    for i in sorted(rng.sample(range(len(steps) - 1), rng.choice((0, 0, 1, 3))) if steps else [], reverse=True):
        steps[i:i + 2] = rng.choice((steps[i + 1:i + 2], steps[i:i + 2][::-1]))
    weights = [weight * rng.choice((0, 1, 1, 3)) + 0.01 for _, weight in STEPS.values()]    # Weights vary by seed.
    for name in rng.choices(list(STEPS), weights, k=rng.choice((0, 2, 5, 10, 25)) if steps else 80):
        steps.insert(rng.randrange(len(steps) + 1), (name, *(rng.randrange(size) for _ in range(STEPS[name][0]))))
    return size, steps

def run(size, steps, without=()):
    world = World(size, without)
    for name, *arguments in steps: getattr(world, name)(*arguments)
    return world.check()

def shrink(size, steps, without, run=run):
    """Returns the text of a failing schedule without its needless steps."""
    for width in 8, 4, 2, 1, 2, 1, 1:
        for i in reversed(range(len(steps))):
            if run(size, steps[:i] + steps[i + width:], without): steps = steps[:i] + steps[i + width:]
    return f'{size} nodes: ' + ', '.join(' '.join(map(str, step)) for step in steps) + f' => {run(size, steps, without)}'

def main(count=2000, first=0):
    failures = [f'seed {seed}, {shrink(*schedule(seed), ())}' for seed in range(first, first + count) if run(*schedule(seed))]
    print(f'All switches on: {len(failures)} failures in {count} schedules from seed {first}')
    for title, switches in ('Implemented rules:', RULES), ('Known gaps of the implementation:', GAPS):
        print(title)
        for name, (text, story) in switches.items():
            # The switch `pin` would hide the failure that `repeat_removals` prevents.
            steps, others = list(parse(story)), ['pin'] if name == 'repeat_removals' else []
            without = [name, *others]
            if run(3, steps, without) and not run(3, steps, others): print(f'  {name}: {text}\n    {shrink(3, steps, without)}')
            else: failures.append(f'expected the schedule of {name} to fail if and only if that switch is off')
    return '\n'.join(f'FAILED: {failure}' for failure in failures) or 0

if __name__ == '__main__': sys.exit(main(*map(int, sys.argv[1:])))
