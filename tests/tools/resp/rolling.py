#!/usr/bin/env python3
"""Three peers with 300,000 keys are restarted one after the other, and their secret is changed, while clients read and write.

  rolling.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Each peer is stopped with SIGTERM as soon as the previous one answers PING. When a client's peer is loading or stopped, the
client switches to another peer. The test checks that
- all peers have every acknowledged write in the end;
- as soon as a peer answers, it has all the keys that were written before the restarts (the old keys);
- each command is accepted within 5 s.
Each round restarts every peer once. Then the secret is changed, which takes three more restarts of each peer. Finally,
all peers are restarted at once. They lose their data, which is only in memory, but must accept clients within 10 s.
"""

import threading
import time
from random import Random

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import Cluster, within
from peers.resp import ReplyError

WRITERS = 4
DRIVERS = ("uring", "asio", "auto")
OPEN_SECONDS = 10 # time limit for all peers to answer after a simultaneous restart
WRITABLE_SECONDS = 5 # time limit for a command to be accepted, including all retries
VALUE = "v" * 100


def old_key(number):
    return f"old:{number}"


class Client(threading.Thread):
    """A client that switches to the next peer when its peer answers -LOADING, refuses the connection or is stopped."""

    def __init__(self, peers, seed):
        super().__init__(daemon=True)
        self.peers, self.random = peers, Random(seed)
        self.at = self.random.randrange(len(peers))
        self.connection = None
        self.is_ended, self.failure = False, None
        self.moves, self.longest = 0, 0.0

    def run(self):
        try:
            while not self.is_ended:
                self.work()
        except Exception as failure:
            self.failure = failure
        finally:
            self.leave()

    def end(self):
        self.is_ended = True
        self.join()
        if self.failure:
            raise self.failure

    def leave(self):
        if self.connection:
            self.connection.close()
            self.connection = None

    def insist(self, *command):
        """Sends the command to each peer in turn, until a peer accepts the command. Returns that peer's reply."""
        begun = time.monotonic()
        while True:
            try:
                self.connection = self.connection or self.peers[self.at].client(timeout=5)
                reply = self.connection(*command)
                waited = time.monotonic() - begun
                expect(waited < WRITABLE_SECONDS, f"expected a reply to {command[0]} within {WRITABLE_SECONDS} s, found {waited:.1f} s")
                self.longest = max(self.longest, waited)
                return reply
            except (OSError, ReplyError) as error:
                if isinstance(error, ReplyError) and not str(error).startswith(("LOADING", "TRYAGAIN")):
                    raise
                self.leave()
                self.at = (self.at + 1) % len(self.peers)
                self.moves += 1
                waited = time.monotonic() - begun
                expect(waited < WRITABLE_SECONDS, f"expected a peer to accept {command[0]} within {WRITABLE_SECONDS} s: {error}")
                time.sleep(0.001)


class Writer(Client):
    """A client with keys of its own. Each step creates a key, overwrites another key, and increments a counter."""

    def __init__(self, peers, seed, number):
        super().__init__(peers, seed)
        self.number = number
        self.acknowledged = 0 # number of acknowledged writes of each kind
        self.sent = 0 # number of increments that were sent, including retries

    def work(self):
        place = self.acknowledged
        self.insist("SET", f"new:{self.number}:{place}", place)
        self.insist("SET", f"last:{self.number}", place)
        moves = self.moves
        self.insist("INCR", f"count:{self.number}")
        self.sent += 1 + self.moves - moves
        self.acknowledged += 1

    def missing(self, client):
        """Checks that a peer has this writer's acknowledged writes. Returns a description of any loss, or None."""
        names = [f"new:{self.number}:{place}" for place in range(self.acknowledged)]
        found = read(client, names)
        lost = [name for place, name in enumerate(names) if found[place] != str(place)]
        if lost:
            return f"{len(lost)} of {len(names)} acknowledged writes are missing, the first is {lost[0]}"
        last, count = client("GET", f"last:{self.number}"), int(client("GET", f"count:{self.number}") or 0)
        if last != str(self.acknowledged - 1):
            return f"expected last:{self.number} to be {self.acknowledged - 1}, found {last}"
        if not self.acknowledged <= count <= self.sent:
            return (f"expected count:{self.number} to be between {self.acknowledged} and {self.sent}, "
                    f"found {count}")
        return None


class Reader(Client):
    """Reads old keys from one peer after the other, each time on a new connection."""

    def __init__(self, peers, seed, keys):
        super().__init__(peers, seed)
        self.keys = keys
        self.reads = 0

    def work(self):
        names = [old_key(self.random.randrange(self.keys)) for _ in range(20)]
        found = self.insist("MGET", *names)
        lacks = sum(value is None for value in found)
        expect(not lacks, f"expected {self.peers[self.at].name} to have all old keys as soon as it answers, "
               f"but {lacks} of 20 are missing")
        self.reads += 1
        self.leave()
        self.at = (self.at + 1) % len(self.peers)


def read(client, names):
    found = []
    for first in range(0, len(names), 1000):
        found += client("MGET", *names[first:first + 1000])
    return found


def restart(peer):
    """Restarts a peer. Returns the seconds until it answers PING."""
    begun = time.monotonic()
    status = peer.stop(15)
    expect(status == 0, f"expected {peer.name} to exit with status 0, found {status}: {peer.log_text()[-1000:]}")
    peer.start().ready(30)
    return time.monotonic() - begun


def restart_all(peers, clients, what):
    times = []
    for peer in peers:
        times.append(restart(peer))
        for client in clients:
            if client.failure:
                raise client.failure
    say(f"{what}: restarted in {', '.join(f'{each:.1f}' for each in times)} s")


def change_secret(cluster, clients):
    old, new = cluster.secret_file.read_text().strip(), "the secret that comes after it"
    for lines, what in (([old, new], "new secret added"), ([new, old], "new secret preferred"), ([new], "old secret removed")):
        cluster.secret_file.write_text("".join(line + "\n" for line in lines))
        restart_all(cluster.peers, clients, what)


def fill(peer, keys):
    with peer.client() as client:
        for first in range(0, keys, 10_000):
            client.pipeline(("SET", old_key(number), VALUE) for number in range(first, min(first + 10_000, keys)))
        expect(client("WAIT", 2, 30_000) == 2, "expected both other peers to receive all keys within 30 s")


def check(peers, writers, keys):
    """Expects all acknowledged writes at every peer within 10 s."""
    for peer in peers:
        with peer.client() as client:
            lost = []

            def is_complete():
                lost[:] = filter(None, (writer.missing(client) for writer in writers))
                return not lost
            within(10, is_complete, lambda: f"{peer.name} to have all acknowledged writes ({'; '.join(lost)})")
            old = read(client, [old_key(number) for number in range(keys)])
            expect(old.count(VALUE) == keys, f"expected {peer.name} to have {keys} old keys, found {old.count(VALUE)}")


def judge_rolling(given, random):
    keys = 20_000 if given.short else 300_000
    with Cluster(given.program, "rolling") as cluster:
        peers = cluster.mesh(DRIVERS)
        fill(peers[0], keys)
        writers = [Writer(peers, random.getrandbits(64), number) for number in range(WRITERS)]
        readers = [Reader(peers, random.getrandbits(64), keys) for _ in range(2)]
        clients = writers + readers
        for client in clients:
            client.start()
        for number in range(given.rounds):
            restart_all(peers, clients, f"restart {number + 1}")
        change_secret(cluster, clients)
        for client in clients:
            client.end()
        check(peers, writers, keys)
        say(f"{sum(3 * writer.acknowledged for writer in writers):,} acknowledged writes and {keys:,} old keys are at all peers; "
            f"{sum(reader.reads for reader in readers):,} reads found all of their 20 keys; "
            f"the longest write took {max(writer.longest for writer in writers):.2f} s")
        restart_at_once(peers)


def restart_at_once(peers):
    for peer in peers:
        peer.process.terminate()
    for peer in peers:
        peer.process.wait(15)
    begun = time.monotonic()
    for peer in peers:
        peer.start()
    for peer in peers:
        peer.ready(OPEN_SECONDS)
    took = time.monotonic() - begun
    expect(took < OPEN_SECONDS, f"expected all peers to answer within {OPEN_SECONDS} s after a simultaneous restart, "
           f"but it took {took:.1f} s")
    say(f"simultaneous restart: all peers answered after {took:.1f} s")


if __name__ == "__main__":
    judge.run(judge_rolling, __doc__, rounds=2, short_rounds=1)
