#!/usr/bin/env python3
"""Peers converge without losing an acknowledged write, even when peers are killed and the proxies between them drop data.

  partitions.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

There are two scenes with random rounds: `mesh` (three peers) and `line` (four peers, each linked to its neighbours). In
each round, clients write to all peers. Meanwhile some links are cut, and one peer may be killed and restarted. Then the
links are healed, and the test checks that
- all peers have the same contents;
- each counter has grown by at least the sum of its acknowledged increments, and by at most the sum of all increments;
- elements whose addition was acknowledged are present, unless a client removed them;
- elements whose removal was acknowledged are absent, and elements that were removed in earlier rounds are still absent.
A write counts as acknowledged once WAIT 1 confirms that one other peer has it. That is enough, since a round kills at
most one peer. In the third scene, `last_words`, peer 1 is linked only to peer 2. Peer 1 writes, and is killed once peer
2 has the write. Peer 3 must then receive the write from peer 2.
"""

import threading
import time
from collections import Counter
from random import Random

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.contents import until_equal
from peers.processes import Cluster, free_ports, within
from proxies import Proxies

OPERATIONS = 150 # the number of operations that each writer performs per round
HEALING_SECONDS = 30 # a silent connection is closed after 5 s, and dialled again within 2 s


class Ledger:
    """The contents of the peers at the last check, and the writes that have been sent or acknowledged since then."""

    def __init__(self):
        self.lock = threading.Lock()
        self.counters, self.elements = Counter(), set()
        self.elements_made = 0
        self.begin()

    def begin(self):
        self.sent, self.counted = Counter(), Counter()
        self.added, self.kept = set(), set()  # sent, acknowledged
        self.perhaps_removed, self.removed = set(), set()
        self.operations = 0

    def new_element(self):
        with self.lock:
            self.elements_made += 1
            return f"element:{self.elements_made}"

    def settle(self, contents):
        """Checks the contents that all peers have now, and records them as the starting point of the next round."""
        counters = Counter({key: int(content) for key, (kind, content) in contents.items() if kind == "string"})
        counters.update({f"hash {field}": int(count) for field, count in contents.get("hash", (0, ()))[1]})
        for name in counters.keys() | self.counters.keys() | self.counted.keys():
            least, most = self.counters[name] + self.counted[name], self.counters[name] + self.sent[name]
            expect(least <= counters[name] <= most,
                   f"expected {name} to be between {least} (acknowledged) and {most} (sent), "
                   f"found {counters[name]}")
        elements = contents.get("set", ("set", frozenset()))[1]
        came_back = elements - self.elements - self.added
        expect(not came_back, f"expected removed elements to stay absent, found {sorted(came_back)[:5]}")
        undone = elements & self.removed
        expect(not undone, f"expected no element whose removal was acknowledged, found {sorted(undone)[:5]}")
        lost = (self.elements | self.kept) - self.perhaps_removed - elements
        expect(not lost, f"expected acknowledged elements to be present, missing are {sorted(lost)[:5]}")
        self.counters, self.elements = counters, set(elements)
        self.begin()


class Writer(threading.Thread):
    """A client that writes to one peer until all operations are done or the peer is killed."""

    def __init__(self, peer, ledger, random, operations):
        super().__init__(daemon=True)
        self.peer, self.ledger, self.random, self.operations = peer, ledger, random, operations
        self.counted, self.added, self.removed = Counter(), set(), set() # writes that WAIT has not confirmed yet
        self.failure = None

    def run(self):
        try:
            with self.peer.client() as client:
                for _ in range(self.operations):
                    self.write(client)
                    self.ledger.operations += 1
                self.wait(client)
        except OSError:
            pass # the peer was killed: unacknowledged writes may be lost
        except Exception as failure:
            self.failure = failure

    def write(self, client):
        what = self.random.random()
        if what < 0.35:
            self.count(f"counter:{self.random.randrange(4)}", lambda name, by: client("INCRBY", name, by))
        elif what < 0.55:
            self.count(f"hash field:{self.random.randrange(4)}",
                       lambda name, by: client("HINCRBY", "hash", name.removeprefix("hash "), by))
        elif what < 0.8:
            element = self.ledger.new_element()
            self.ledger.added.add(element)
            client("SADD", "set", element)
            self.added.add(element)
        elif what < 0.95:
            self.remove(client)
        else:
            self.wait(client)

    def count(self, name, send):
        by = self.random.randint(1, 9)
        with self.ledger.lock:
            self.ledger.sent[name] += by
        send(name, by)
        self.counted[name] += by

    def remove(self, client):
        element = self.candidate()
        if element is None:
            return
        self.ledger.perhaps_removed.add(element)
        if client("SREM", "set", element) == 1:
            self.removed.add(element)

    def candidate(self):
        """Returns a random element that no writer has tried to remove, or None. The peer may lack the element."""
        with self.ledger.lock:
            known = sorted((self.ledger.elements | self.ledger.added) - self.ledger.perhaps_removed)
        return self.random.choice(known) if known else None

    def wait(self, client):
        if client("WAIT", 1, 20) < 1:
            return
        with self.ledger.lock:
            self.ledger.counted.update(self.counted)
            self.ledger.kept |= self.added
            self.ledger.removed |= self.removed
        self.counted, self.added, self.removed = Counter(), set(), set()


class Scene:
    """Peers, linked through proxies. Each entry of `ways` holds the numbers of two peers that dial each other."""

    def __init__(self, cluster, proxies, drivers, ways, options=()):
        self.proxies = proxies
        listens = free_ports(len(drivers))
        self.ways = {way: [proxies.to(listens[number - 1]) for number in way] for way in ways}
        for number, driver in enumerate(drivers, 1):
            dials = [pair[way.index(number) ^ 1].port for way, pair in self.ways.items() if number in way]
            # Without addresses, the peers find no way around the proxies. So the ends of a line cannot both be founders.
            founders = () if (1, len(drivers)) in ways else ("--bootstrap-expect", 2)
            cluster.add(number, listens[number - 1], dials, driver, options=(*options, *founders, "--advertise", ""))
        self.peers = cluster.start()
        self.ledger = Ledger()

    def cut(self, ways):
        self.proxies.cut(*(proxy for way in ways for proxy in self.ways[way]))

    def heal(self, ways=None):
        self.proxies.heal(*(proxy for way in ways or self.ways for proxy in self.ways[way]))

    def until_equal(self, peers=None):
        clients = [peer.client() for peer in peers or self.peers]
        try:
            return until_equal(clients, HEALING_SECONDS)
        finally:
            for client in clients:
                client.close()

    def round(self, random, operations):
        """Starts a writer at each peer, cuts links, and may kill a peer. Then heals the links and checks the data."""
        cut = random.sample(sorted(self.ways), random.randint(1, len(self.ways)))
        victim = random.choice([None, *self.peers])
        writers = [self.writer(peer, random, operations) for peer in self.peers]
        self.after(writers, random.uniform(0, 0.4))
        self.cut(cut)
        if victim:
            self.after(writers, random.uniform(0.4, 0.8))
            victim.kill()
            if restarts_apart := random.random() < 0.5:
                # The empty peer may reach nobody, and is to take writes all the same.
                victim.command.append("--lenient-start")
                victim.start().ready()
                victim.command.pop()
                writers.append(self.writer(victim, random, operations // 2))
        for writer in writers:
            writer.join()
            if writer.failure:
                raise writer.failure
        self.heal()
        healed = time.monotonic()
        if victim and not restarts_apart:
            victim.start().ready()
        _, contents = self.until_equal()
        took = time.monotonic() - healed
        self.ledger.settle(contents)
        return took, (f"cut {' '.join(f'{near}-{far}' for near, far in cut)}"
                      + (f", killed {victim.number}" if victim else ""))

    def writer(self, peer, random, operations):
        made = Writer(peer, self.ledger, Random(random.getrandbits(64)), operations)
        made.start()
        return made

    def after(self, writers, part):
        """Waits until the writers have done the fraction `part` of their operations."""
        wanted = part * sum(writer.operations for writer in writers)
        within(60, lambda: self.ledger.operations >= wanted or not any(writer.is_alive() for writer in writers),
               "progress of the writers")

    def last_words(self, number):
        """Peer 1 writes while it is linked only to peer 2, and is killed. Peer 3 must receive the write from peer 2."""
        first, second, third = self.peers
        self.cut([(1, 3), (2, 3)])
        with first.client() as client:
            before = int(client("GET", "words") or 0)
            client.pipeline([("INCR", "words"), ("SADD", "said", f"word:{number}"), ("HSET", "last", "word", number)])
            expect(client("WAIT", 1, 10_000) == 1, "expected peer 2 to acknowledge the write of peer 1")
        first.kill()
        self.heal([(2, 3)])
        healed = time.monotonic()
        took, contents = self.until_equal([second, third])
        while contents.get("words") != ("string", str(before + 1)):
            expect(time.monotonic() < healed + HEALING_SECONDS, "expected peer 3 to receive the last write of peer 1")
            took, contents = self.until_equal([second, third])
        took = time.monotonic() - healed
        expect(f"word:{number}" in contents["said"][1] and ("word", str(number)) in contents["last"][1],
               f"expected all parts of the last write, found {contents}")
        first.start().ready()
        self.heal([(1, 3)])
        expect(self.until_equal()[1] == contents, "expected the restarted peer to receive the same contents")
        return took


MESH = (("uring", "asio", "auto"), ((1, 2), (1, 3), (2, 3)))
LINE = (("auto", "asio", "uring", "auto"), ((1, 2), (2, 3), (3, 4)))


def judge_partitions(given, random):
    for name, (drivers, ways), rounds in (("mesh", MESH, given.rounds), ("line", LINE, max(1, given.rounds // 4)),
                                          ("last_words", MESH, max(1, given.rounds // 4))):
        times = []
        with Proxies(given.seed) as proxies, Cluster(given.program) as cluster:
            scene = Scene(cluster, proxies, drivers, ways)
            for number in range(1, rounds + 1):
                if name == "last_words":
                    took, what = scene.last_words(number), "killed 1"
                else:
                    took, what = scene.round(random, OPERATIONS)
                times.append(took)
                if not given.short:
                    say(f"{name} {number}/{rounds}: {what}: equal {took:.2f} s after healing")
        times.sort()
        say(f"{name}: {rounds} rounds, equal {times[len(times) // 2]:.2f} s after healing (median), "
            f"{times[-1]:.2f} s (longest)")


if __name__ == "__main__":
    judge.run(judge_partitions, __doc__, rounds=100, short_rounds=4)
