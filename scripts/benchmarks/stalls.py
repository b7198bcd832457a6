"""The suite `stalls`: the longest pause of a server that has millions of keys, or one large set or hash.

Two linked phoenix-peers report the CPU time of their turns (PHOENIX.TURNS), and run a Raft group meanwhile. Valkey has
no such figure. So both are also measured by their hold-up: the CPU time of the main thread between two replies."""

import random
import select
import time
from contextlib import contextmanager
from pathlib import Path

from benchmarks.large import longest_turn_ms
from benchmarks.memory import FAILURES, FIELD, MEMBER, NUMBER, STRING, compare, pour, started_pair
from benchmarks.programs import progress
from benchmarks.resp import OTHER_CPU, PEER, on
from benchmarks.result import Measured, Result, of_ratios, of_values
from benchmarks.valkey import Valkey
from peers.processes import Failed, Process, free_ports, within
from peers.resp import encode


def fields_of(reply):
    return dict(zip(reply[::2], reply[1::2]))


def raft_status(client):
    return fields_of(client("PHOENIX.RAFT", "STATUS"))


class Run:
    """One round of a scene. `figures` has the results of each step, by name."""

    def __init__(self, cluster, pair, clients, is_phoenix, count):
        self.cluster, self.pair, self.clients, self.is_phoenix, self.count = cluster, pair, clients, is_phoenix, count
        self.figures, self.last_ns, self.held_ns = {}, 0, 0
        clients[0]("FLUSHALL") # PeerPair has written a key
        if is_phoenix:
            clients[0]("PHOENIX.RAFT", "BOOTSTRAP")
            clients[0]("PHOENIX.RAFT", "ADD", 2)
            within(20, lambda: raft_status(clients[1])["role"] == "follower", "the second peer to vote")

    def tick(self):
        now = int(Path(f"/proc/{self.pair.server.process.pid}/schedstat").read_text().split()[0])
        self.held_ns, self.last_ns = max(self.held_ns, now - self.last_ns), now

    def term(self):
        return max(raft_status(client)["term"] for client in self.clients)

    @contextmanager
    def step(self, name):
        if self.is_phoenix:
            term = self.term()
            for client in self.clients:
                client("PHOENIX.TURNS", "START")
        self.tick()
        self.held_ns = 1
        yield
        self.figures[name] = {"hold-up": self.held_ns / 1e6}
        if self.is_phoenix:
            writer, follower = map(longest_turn_ms, self.clients)
            self.figures[name].update(writer=writer, follower=follower, elections=self.term() - term)

    def wait(self, done, what):
        """Sends a PING each millisecond until done() is true."""
        end = time.monotonic() + 180
        while time.monotonic() < end:
            is_done = done()
            self.clients[0]("PING")
            self.tick()
            if is_done:
                return
            time.sleep(0.001)
        raise Failed(f"expected {what} within 180 s")

    def fill(self, command):
        with self.step("fill"):
            pour(self.pair.server, command, range(self.count), self.tick)

    def execute(self, *command):
        with self.pair.server.client(90) as client:
            client.socket.sendall(encode(command))
            self.wait(lambda: select.select([client.socket], [], [], 0)[0], f"a reply to {command[0]}")
            if (line := client.line()).startswith(b"-"):
                raise Failed(f"{command[0]}: expected success, found {line}")

    def is_empty(self):
        if not self.is_phoenix:
            return all(client("DBSIZE") == 0 for client in self.clients)
        statuses = (fields_of(client("PHOENIX.STATUS")) for client in self.clients)
        return all(each["keys"] + each["deleted_keys"] + each["expired_keys"] == 0 for each in statuses)

    def wait_until_freed(self):
        self.wait(self.is_empty, "all keys to be forgotten")
        # The memory is returned to the system a little later.
        end = time.monotonic() + 2
        self.wait(lambda: time.monotonic() > end, "the end of a pause")

    def add_third(self):
        port, = free_ports(1)
        if self.is_phoenix:
            third = on(OTHER_CPU, self.cluster.add(3, port, [self.pair.server.listen, self.pair.other.listen], level="warning"))
        else:
            third = Process("the second replica", [*self.pair.other.command, "--port", port, "--dbfilename", "third.rdb"], port,
                            self.cluster.folder / "third.log")
            self.cluster.others.append(third)
        third.start()
        self.wait(third.answers, "the third server to answer")
        if not self.is_phoenix:
            with third.client() as client:
                self.wait(lambda: "master_link_status:up" in client("INFO", "replication"), "the third server to load")


def grow(run):
    run.fill(STRING)
    with run.step("FLUSHALL"):
        run.execute("FLUSHALL")
        run.wait_until_freed()


def expiry(run):
    run.fill(f"{STRING} EXAT {int(time.time()) + 2 + run.count // 50_000}")
    with run.step("all keys expire"):
        run.wait_until_freed()


def collection(run, add, remove, scan):
    run.fill(add)
    with run.step("changes"):
        for number in random.Random(1).sample(range(run.count), run.count // 2000):
            for command in (f"{remove} big mem:{NUMBER}", add):
                pour(run.pair.server, command, [number], run.tick)
            time.sleep(0.05)
    if run.is_phoenix:
        with run.step("comparison"):
            compare(run.pair)
    with run.step("a third node joins"):
        run.add_third()
    with run.step(scan):
        run.execute(scan, "big", 0, "COUNT", 10)
    with run.step("UNLINK"):
        run.execute("UNLINK", "big")
        run.wait_until_freed()


SCENES = {"grow": (4_000_000, grow),
          "expiry": (1_000_000, expiry),
          "set": (1_000_000, lambda run: collection(run, MEMBER, "SREM", "SSCAN")),
          "hash": (1_000_000, lambda run: collection(run, FIELD, "HDEL", "HSCAN"))}


def play(program, valkey, steps, count):
    with started_pair(program, valkey) as (cluster, pair), pair.server.client() as first, pair.other.client() as second:
        run = Run(cluster, pair, (first, second), not valkey, count)
        steps(run)
        return run.figures


def results_of(scene, ours, theirs, rival):
    for step in ours[0]:
        for name in ("writer", "follower"):
            label = f"{step}: longest turn, {name}"
            yield of_values(f"{scene}: {label}", [run[step][name] for run in ours], "ms", scene=scene, label=label, aim="<= 2")
        if step in theirs[0]:
            label = f"{step}: hold-up"
            yield of_ratios(f"{scene}: {label} / Valkey", [run[step]["hold-up"] for run in ours], "ms", rival,
                            [run[step]["hold-up"] for run in theirs], scene=scene, label=label)
    elections, label = sum(step["elections"] for run in ours for step in run.values()), "Raft elections in all rounds"
    yield Result(f"{scene}: {label}", elections, "terms", scene=scene, label=label, aim="<= 0")


def measure(_, given, find_programs):
    valkey = Valkey(given.valkey)
    program = find_programs() / PEER
    measured = Measured(rounds=str(given.repeat),
                        note="The writer has one core, and the other servers share another. All times are CPU times. A hold-up lasts "
                             "from one PING, or 500 writes, to the next. Values are numbered texts.")
    for scene, (count, steps) in SCENES.items():
        if given.only and given.only not in scene:
            continue
        count = 10_000 if given.quick else count
        ours, theirs = [], []
        try:
            for number in range(given.repeat):
                progress(f"{scene}: round {number + 1} of {given.repeat}")
                ours.append(play(program, None, steps, count))
                theirs.append(play(program, valkey, steps, count))
            measured.results += results_of(f"{scene}, {count:,}", ours, theirs, valkey.name)
        except FAILURES as failure:
            measured.failures.append(f"{scene}: {failure}")
    return measured
