#!/usr/bin/env python3
"""A cluster of another build is upgraded to the current phoenix-peer and back, peer by peer, while clients write.

  upgrade.py PHOENIX_PEER --old PHOENIX_PEER [--rounds N] [--seed N] [--short]

From version 1.0.0 on, run this test before each release, with the phoenix-peer of the one before. The cluster has
three peers, which all dial each other. A round has four parts:
- upgrade: every peer is stopped with SIGTERM and replaced by a current one;
- downgrade: every peer is switched back to the old release;
- mixed: one or two peers are replaced by current ones. Then one current peer and one old peer are killed with
  SIGKILL and restarted;
- back: every peer is restarted with the old release.
Between two replacements, the cluster works for a while with both releases. As soon as a restarted peer answers, it must
have all keys that existed before the first round. Within 5 more seconds, it must be linked to both other peers. After
the last round, one peer is stopped for good and the others are upgraded. One of them must then accept PHOENIX.FORGET
for the stopped peer. After each part, all peers must have the same contents, with every acknowledged write that was
not removed. During the mixed part, a write counts as acknowledged only when a second peer has it (WAIT 1), since a
killed peer cannot hand over its writes.
"""

import time
from pathlib import Path

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.contents import until_equal
from peers.processes import Cluster, within
from rolling import DRIVERS, Client, Reader, fill

WRITERS = 3
OPEN_SECONDS = 30
LINK_SECONDS = 5
EQUAL_SECONDS = 10
REMOVED_AFTER = 20 # rounds of writes
LARGE_BYTES = 50_000 # three such values do not fit in one frame, and travel as a group of batches
PARTS_BYTES = 150_000 # more than a frame holds: such a value travels in parts


class Book:
    """The writes of one writer, in numbered rounds. All peers must have the writes of the rounds in `present`, and no
    peer may have the writes of the rounds in `removed`. The writes of all other rounds may or may not exist."""

    def __init__(self, number):
        self.number = number
        self.rounds = 0
        self.increments = 0 # sent, including retries
        self.present, self.removed, self.clean = set(), set(), set() # `clean`: written through a single peer

    def names(self):
        return [f"{kind}:{self.number}" for kind in ("count", "set", "hash")]

    def check(self, contents, peer):
        """Checks the contents of a peer, as returned by read_all()."""
        count, members, fields = (contents.get(name, (None, ()))[1] for name in self.names())
        expect(self.rounds <= int(count or 0) <= self.increments,
               f"expected {self.names()[0]} at {peer} to be {self.rounds} to {self.increments}, found {count}")
        fields = dict(fields)
        for name, found in (("member", set(members)), ("field", {place for place, value in fields.items() if place == value}),
                            ("key", {key.split(":")[2] for key, (_, value) in contents.items()
                                     if key == f"new:{self.number}:{value}"})):
            for places, lost in ((self.present - found, "every acknowledged"), (self.removed & found, "no removed")):
                expect(not places, f"expected {lost} {name} of writer {self.number} at {peer}, "
                       f"but found {len(places)} exceptions, for example in round {min(places, default=0)}")


class Writer(Client):
    """Writes rounds of changes to counters, sets, hashes and strings. Moves to another peer if its peer is
    stopped or killed, and then repeats the round."""

    def __init__(self, peers, seed, book, waits):
        super().__init__(peers, seed)
        self.book, self.waits = book, waits

    def work(self):
        book, moves = self.book, self.moves
        place = str(book.rounds)
        while not self.write(place):
            pass
        book.present.add(place)
        if moves == self.moves:
            book.clean.add(place)
        book.rounds += 1
        self.remove(str(book.rounds - REMOVED_AFTER))
        time.sleep(0.002) # leaves CPU time for the peers

    def write(self, place):
        """Returns False if the round must be repeated, because a peer was lost or WAIT timed out."""
        number, moves = self.book.number, self.moves
        count, members, fields = self.book.names()
        for command in (("SET", f"new:{number}:{place}", place), ("SADD", members, place), ("HSET", fields, place, place)):
            self.insist(*command)
        before = self.moves
        self.insist("INCR", count)
        self.book.increments += 1 + self.moves - before
        if int(place) % 100 == 50:
            self.write_large(place)
        return moves == self.moves and self.is_safe()

    def write_large(self, place):
        pad = place.rjust(8, "0")
        self.insist("MSET", *(word for part in range(3) for word in (f"large:{self.book.number}:{part}", pad * (LARGE_BYTES // 8))))
        self.insist("SET", f"parts:{self.book.number}", pad * (PARTS_BYTES // 8))

    def is_safe(self):
        if not self.waits:
            return True
        moves = self.moves
        return self.insist("WAIT", 1, 1000) >= 1 and moves == self.moves

    def remove(self, place):
        """Removes the writes of an even-numbered round. They count as removed only if each removal found its target,
        and the writer switched peers neither during the writes nor during the removals."""
        book = self.book
        if place not in book.present or int(place) % 2:
            return
        book.present.discard(place)
        moves = self.moves
        found = [self.insist("DEL", f"new:{book.number}:{place}"), self.insist("SREM", book.names()[1], place),
                 self.insist("HDEL", book.names()[2], place)]
        if place in book.clean and found == [1, 1, 1] and moves == self.moves and self.is_safe():
            book.removed.add(place)


class Upgrade:
    def __init__(self, cluster, programs, random, short):
        self.cluster, self.programs, self.random = cluster, programs, random
        self.pause = 0.3 if short else 3.0
        self.keys = 5_000 if short else 100_000
        self.peers = cluster.mesh(DRIVERS)
        self.books = [Book(number) for number in range(WRITERS)]
        self.clients = []
        fill(self.peers[0], self.keys)

    def part(self, name, work, waits=False):
        """Runs work() while clients write and read, and then compares the contents of all peers."""
        begun, before = time.monotonic(), sum(book.rounds for book in self.books)
        self.clients = [Writer(self.peers, self.random.getrandbits(64), book, waits) for book in self.books]
        self.clients.append(Reader(self.peers, self.random.getrandbits(64), self.keys))
        for client in self.clients:
            client.start()
        done = work()
        self.run_on()
        for client in self.clients:
            client.end()
        rounds = sum(book.rounds for book in self.books) - before
        expect(rounds > 0, "expected acknowledged writes")
        self.compare()
        say(f"{name}: {done}; {rounds:,} rounds of writes in {time.monotonic() - begun:.1f} s")

    def run_on(self):
        """Waits for a while, and raises the failure of any client that fails meanwhile."""
        end = time.monotonic() + self.pause
        while time.monotonic() < end:
            for client in self.clients:
                if client.failure:
                    raise client.failure
            time.sleep(0.01)

    def compare(self):
        clients = [peer.client() for peer in self.peers]
        _, contents = until_equal(clients, EQUAL_SECONDS)
        for client in clients:
            client.close()
        for book in self.books:
            book.check(contents, "all peers")
        old = sum(key.startswith("old:") for key in contents)
        expect(old == self.keys, f"expected {self.keys} old keys at all peers, found {old}")

    def start(self, peer, which):
        """Starts a peer with the program `which` ("current" or "old"). Once the peer answers, it must be linked
        to all others within LINK_SECONDS. Returns the seconds until it answered."""
        peer.command[0] = str(self.programs[which])
        begun = time.monotonic()
        peer.start().ready(OPEN_SECONDS)
        took = time.monotonic() - begun
        others = {other.number for other in self.peers} - {peer.number}
        within(LINK_SECONDS, lambda: {link["peer"] for link in peer.status()["links"]} == others,
               lambda: f"{peer.name} to be linked to {others} (its log ends with: {peer.log_text()[-2000:]})")
        return took

    def replace(self, peer, which):
        status = peer.stop(15)
        expect(status == 0, f"expected {peer.name} to exit with status 0, found {status}: {peer.log_text()[-1000:]}")
        return self.start(peer, which)

    def replace_all(self, which):
        times = []
        for peer in self.random.sample(self.peers, len(self.peers)):
            times.append(self.replace(peer, which))
            self.run_on()
        return f"peers answered after {', '.join(f'{each:.1f}' for each in times)} s"

    def mix_and_kill(self):
        """Replaces one or two peers by current ones. Then kills and restarts one current peer and one old peer."""
        current = self.random.sample(self.peers, self.random.choice((1, 2)))
        for peer in current:
            self.replace(peer, "current")
            self.run_on()
        times = []
        for which, some in (("current", current), ("old", [peer for peer in self.peers if peer not in current])):
            victim = self.random.choice(some)
            victim.kill()
            self.run_on()
            times.append(self.start(victim, which))
            self.run_on()
        return f"{len(current)} current; killed peers answered after {', '.join(f'{each:.1f}' for each in times)} s"


    def forget(self, gone):
        client = self.peers[0].client()
        reply = client("PHOENIX.FORGET", gone.number)
        client.close()
        expect(reply == "OK", f"expected {self.peers[0].name} to forget {gone.name}, found {reply}")


def judge_upgrade(given, random):
    programs = {"current": given.program, "old": given.old.resolve()}
    with Cluster(programs["old"], "upgrade") as cluster:
        state = Upgrade(cluster, programs, random, given.short)
        for number in range(1, given.rounds + 1):
            say(f"round {number}")
            state.part("upgrade", lambda: state.replace_all("current"))
            state.part("downgrade", lambda: state.replace_all("old"))
            state.part("mixed", state.mix_and_kill, waits=True)
            state.part("back", lambda: state.replace_all("old"))
        gone = state.peers.pop()
        gone.stop(15)
        state.part("upgrade without a peer", lambda: state.replace_all("current"))
        state.forget(gone)


if __name__ == "__main__":
    judge.run(judge_upgrade, __doc__, rounds=3, short_rounds=1,
              add_options=lambda parser: parser.add_argument("--old", type=Path, required=True, metavar="PHOENIX_PEER",
                                                             help="the phoenix-peer to upgrade from"))
