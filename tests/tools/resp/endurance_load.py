"""The clients of endurance.py, and their records of what the peers must contain."""

import contextlib
import itertools
import math
import threading
import time
from collections import Counter, defaultdict, namedtuple
from random import Random

import search_path  # noqa: F401
import agreement
import locks
import partitions
from judge import expect
from linearizable import Operation, contradiction_in
from peers.resp import ReplyError

KINDS = ("", "p:") # the prefixes of ordinary and placed keys
STRINGS_MAX = ELEMENTS_MAX = 200 # for each kind
COUNTERS = 4
REGISTERS = [f"raft:register:{number}" for number in range(3)]
PAUSE = 0.09 # the mean time between two steps of a client, in seconds
OUTAGES = ("CLUSTERDOWN", "UNKNOWN", "LOADING", "TRYAGAIN")
UNIQUE = itertools.count(1)

Grant = namedtuple("Grant", "fence granted valid_until")


class Ledger(partitions.Ledger):
    """The counters, the set and the strings of one kind of keys. A string or an element belongs to one connection
    between two checks, so its writes are never concurrent. No name is used again after its deletion."""

    def __init__(self, prefix):
        super().__init__()
        self.prefix = prefix
        self.allowed = {} # for each string, the last confirmed value and all later ones; None stands for a deletion
        self.strings = set() # all that were ever written, since placed keys cannot be listed
        self.unowned = {"string": [], "element": []}
        self.live = Counter()
        self.confirmed = 0

    def keys(self):
        names = ["hash", "set", *(f"counter:{number}" for number in range(COUNTERS)), *self.strings]
        return [f"{self.prefix}live:{name}" for name in names]

    def check(self, contents):
        contents = {key.removeprefix(self.prefix): value for key, value in contents.items() if key.startswith(self.prefix + "live:")}
        contents = {key.removeprefix("live:"): value for key, value in contents.items()}
        strings = {key: contents.pop(key)[1] for key in list(contents) if key.startswith("string:")}
        for key in strings.keys() | self.allowed.keys():
            allowed = self.allowed.get(key, [None])
            expect(strings.get(key) in allowed, f"expected {self.prefix}live:{key} to be one of {allowed}, found {strings.get(key)}")
        self.settle(contents)
        self.allowed = {key: [value] for key, value in strings.items()}
        self.unowned = {"string": sorted(strings), "element": sorted(self.elements)}
        self.live = Counter({sort: len(names) for sort, names in self.unowned.items()})


class Writer:
    """One connection that writes ordinary or placed keys."""

    def __init__(self, client, random, ledger):
        self.client, self.random, self.ledger = client, random, ledger
        self.owned = {"string": [], "element": []}
        self.unconfirmed = [] # for each write, a function that records its confirmation

    def key(self, name):
        return f"{self.ledger.prefix}live:{name}"

    def step(self):
        steps = (self.count, self.write_string, self.write_element, self.write_expiring, self.read, self.confirm)
        self.random.choices(steps, (2, 3, 2, 1, 1, 2))[0]()

    def confirm(self):
        """A write is confirmed once it is on a disk. The test loses no disk, so a single one must be enough."""
        others = self.random.choice((0, 0, 1))
        if self.unconfirmed and self.client("WAITAOF", 1, others, 1000)[0] == 1:
            with self.ledger.lock:
                for record in self.unconfirmed:
                    record()
                self.ledger.confirmed += len(self.unconfirmed)
            self.unconfirmed = []

    def count(self):
        number, amount = self.random.randrange(COUNTERS), self.random.randint(1, 9)
        counter = f"counter:{number}"
        name, command = self.random.choice(((counter, ("INCRBY", self.key(counter), amount)),
                                            (f"hash {number}", ("HINCRBY", self.key("hash"), number, amount))))
        with self.ledger.lock:
            self.ledger.sent[name] += amount
        self.client(*command)
        self.unconfirmed.append(lambda: self.ledger.counted.update({name: amount}))

    def choose(self, sort, limit):
        """Returns a name that belongs to this connection, and whether to delete it. Keeps about `limit` names alive."""
        ledger, owned = self.ledger, self.owned[sort]
        with ledger.lock:
            unowned = ledger.unowned[sort]
            if ledger.live[sort] < limit or not (owned or unowned):
                ledger.live[sort] += 1
                owned.append(f"{sort}:{next(UNIQUE)}")
                return owned[-1], False
            if unowned and (not owned or self.random.random() < 0.2):
                owned.append(unowned.pop(self.random.randrange(len(unowned))))
            name = self.random.choice(owned)
            if sort == "string" and self.random.random() < 0.5:
                return name, False
            ledger.live[sort] -= 1
            owned.remove(name)
            return name, True

    def write_string(self):
        name, deletes = self.choose("string", STRINGS_MAX)
        value = None if deletes else f"value {next(UNIQUE)} ".ljust(self.random.randrange(100), ".")
        allowed = self.ledger.allowed.setdefault(name, [None])
        allowed.append(value)
        self.ledger.strings.add(name)
        key = self.key(name)
        if deletes:
            self.client("DEL", key)
        elif self.random.random() < 0.7:
            self.client("SET", key, value)
        elif self.ledger.prefix: # placed keys cannot be in a block
            self.client("SET", key, value, "EX", 30 * 86400)
        else:
            for reply in self.client.pipeline([("MULTI",), ("SET", key, value), ("EXPIRE", key, 30 * 86400), ("EXEC",)])[-1]:
                if isinstance(reply, ReplyError):
                    raise reply
        self.unconfirmed.append(lambda: allowed.pop(0))

    def write_element(self):
        ledger = self.ledger
        name, deletes = self.choose("element", ELEMENTS_MAX)
        (ledger.perhaps_removed if deletes else ledger.added).add(name)
        self.client("SREM" if deletes else "SADD", self.key("set"), name)
        self.unconfirmed.append(lambda: (ledger.removed if deletes else ledger.kept).add(name))

    def write_expiring(self):
        self.client("SET", f"{self.ledger.prefix}brief:{next(UNIQUE)}", "x" * 200, "PX", self.random.randint(100, 2000))

    def read(self):
        self.client("HGETALL", self.key("hash"))


class Histories:
    """All calls on consensus keys."""

    def __init__(self):
        self.registers = {key: [] for key in REGISTERS}
        self.counter, self.grants = [], []
        self.last_seen = dict.fromkeys(REGISTERS, "")

    def step(self, client, random):
        choice = random.random()
        if choice < 0.6:
            self.use_register(client, random.choice(REGISTERS), random.choice(("read", "read", "write", "swap")))
        elif choice < 0.9:
            agreement.record_call(client, random.choice(("INCR", "GET")), self.counter)
        else:
            self.use_lock(client)

    def use_register(self, client, key, action):
        written = None if action == "read" else f"value {next(UNIQUE)}"
        seen = self.last_seen[key] if action == "swap" else None
        began = time.monotonic()
        try:
            if action == "read":
                seen = client("GET", key) or ""
            elif action == "write":
                client("SET", key, written)
            elif not client("SET", key, written, *(("IFEQ", seen) if seen else ("NX",))):
                written = None # the swap has failed, so the operation becomes a read
                seen = client("GET", key) or ""
        except (OSError, ReplyError) as error:
            # CLUSTERDOWN promises that the command was not applied.
            if written and not str(error).startswith("CLUSTERDOWN"):
                self.registers[key].append(Operation(began, math.inf, seen, written))
            raise
        self.registers[key].append(Operation(began, time.monotonic(), seen, written))
        self.last_seen[key] = written or seen

    def use_lock(self, client):
        token, asked = f"holder-{next(UNIQUE)}", time.monotonic()
        if fence := locks.acquire(client, token):
            granted = time.monotonic()
            time.sleep(0.05)
            self.grants.append(Grant(fence, granted, min(time.monotonic(), asked + locks.LEASE_MS / 1000)))
            locks.release(client, token)

    def read_all(self, client):
        for key in REGISTERS:
            self.use_register(client, key, "read")
        agreement.record_call(client, "GET", self.counter)

    def check(self):
        for key, history in self.registers.items():
            found = contradiction_in(history)
            expect(not found, f"expected the history of {key} to be linearizable, but no order gets past {found}")
        violation = agreement.violation_in(self.counter)
        expect(not violation, f"expected the history of {agreement.KEY} to be linearizable, but {violation}")
        valid_until = -math.inf
        for before, grant in itertools.pairwise(sorted(self.grants)):
            valid_until = max(valid_until, before.valid_until)
            expect(grant.fence > before.fence and grant.granted >= valid_until,
                   f"expected one holder of the lock at a time, found {grant} after {before}")

    def calls(self):
        return [*self.counter, *itertools.chain(*self.registers.values())]


class Load:
    """Four clients at each peer: for ordinary keys, placed keys, consensus keys and messages. They reconnect after an
    outage. Any other error fails the test."""

    def __init__(self, seed):
        self.random = Random(seed)
        self.ledgers, self.histories = [Ledger(prefix) for prefix in KINDS], Histories()
        self.may_end, self.threads, self.errors = threading.Event(), [], []
        self.outages, self.messages = Counter(), 0

    @contextlib.contextmanager
    def running(self, peers):
        self.may_end, self.threads = threading.Event(), []
        self.serve(peers)
        try:
            yield
        finally:
            self.may_end.set()
        for thread in self.threads:
            thread.join()
        expect(not self.errors, f"expected no errors but outages, found {self.errors[:3]}")

    def serve(self, peers):
        for peer, (work, *arguments) in itertools.product(peers, [*((self.write, ledger) for ledger in self.ledgers),
                                                                  (self.agree,), (self.publish,)]):
            self.threads.append(threading.Thread(target=self.run, args=(peer, Random(self.random.random()), work, arguments), daemon=True))
            self.threads[-1].start()

    def run(self, peer, random, work, arguments):
        while not self.may_end.is_set():
            try:
                with peer.client() as client:
                    work(client, random, *arguments)
            except Exception as error:
                is_refusal = isinstance(error, ReplyError) and (peer.is_leaving or str(error).startswith(OUTAGES))
                if not is_refusal and not isinstance(error, ConnectionError):
                    self.errors.append(f"{peer.name}, {work.__name__}: {error!r}")
                    return
                self.outages[str(error).split()[0] if is_refusal else "no connection"] += 1
                self.may_end.wait(0.5)

    def steps(self, random, pause=PAUSE):
        while not self.may_end.wait(random.uniform(0, 2 * pause)):
            yield

    def write(self, client, random, ledger):
        writer = Writer(client, random, ledger)
        for _ in self.steps(random):
            writer.step()
        writer.confirm()

    def agree(self, client, random):
        for _ in self.steps(random):
            self.histories.step(client, random)

    def publish(self, client, random):
        """Publishes numbered messages, and expects those of each publisher at most once and in order."""
        name, latest = next(UNIQUE), defaultdict(int)
        client("HELLO", 3)
        client("PHOENIX.PRESENCE", "JOIN", "publishers", name, "here")
        client("SUBSCRIBE", "news")
        for number, _ in enumerate(self.steps(random, 5 * PAUSE), 1):
            reply = client("PUBLISH", "news", f"{name} {number}")
            while isinstance(reply, list):
                publisher, received = map(int, reply[2].split())
                expect(received > latest[publisher], f"expected a message after number {latest[publisher]}, found {received}")
                latest[publisher] = received
                self.messages += publisher != name
                reply = client.reply()
