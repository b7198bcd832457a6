"""The parts of `scripts/bench report` that measure `phoenix-peer` beside other servers.

Each part is a generator that yields (row, unit, contestant, value) in each round. A rival has the name of its program,
without the version."""

import random
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from benchmarks import durable, memory, placed, raft, resp
from benchmarks.etcd import Etcd
from benchmarks.library import OURS, REPAIR_INTERVAL
from benchmarks.programs import ProgramFailed, rotated
from benchmarks.resp import cpu_us
from peers.processes import Cluster
from peers.resp import encode

PROGRAMS = (resp.PEER, resp.LOADER)
MEMORY_COURSE = "memory in each second" # a row for a plot, which no table shows


@dataclass
class Setup:
    folder: Path # of the benchmarks in the build
    rivals: dict # Valkey and Redis, by name; empty for the parts of library.py
    rounds: int
    scale: float # multiplies durations and counts; below 1 for --quick

    def cluster(self):
        return Cluster((self.folder / resp.PEER).resolve())

    def scaled(self, count):
        return int(count * self.scale)


def counted(number, noun):
    return f"{number} {noun}{'s' if number > 1 else ''}"


def start_pairs(setup, cluster):
    pairs = {OURS: resp.PeerPair(cluster)}
    for name, rival in setup.rivals.items():
        (cluster.folder / name).mkdir()
        pairs[name] = resp.ValkeyPair(rival, cluster.folder / name)
        cluster.others += [pairs[name].server, pairs[name].other]
    for pair in pairs.values():
        pair.start()
    return pairs


def fill_for_get(server):
    """Writes the keys that valkey-benchmark reads, which have twelve digits."""
    memory.pour(server, f"SET key:00000{memory.NUMBER} {'v' * resp.VALUE_BYTES}", range(resp.KEYS))


def requests(setup):
    load = resp.Load(setup.rivals["Valkey"].benchmark, setup.folder / resp.LOADER)
    scenes = {"SET, not pipelined": (resp.ONE_BY_ONE, "set"),
              **{command.upper(): (resp.PIPELINED, command) for command in ("set", "get", "incr", "sadd")}}
    with setup.cluster() as cluster:
        pairs = start_pairs(setup, cluster)
        for number in range(setup.rounds):
            names, order = zip(*rotated(pairs, number))
            for row, (scene, command) in scenes.items():
                results = resp.play_in_turns(load, order, scene, command, setup.scaled(scene.requests), 2,
                                             fill_for_get if command == "get" else None)
                for name, found in zip(names, results):
                    yield f"{row}: CPU time", "µs", name, found[resp.CPU_TIME]
                    if row == "SET":
                        yield f"{row}: rate", "/s", name, found[resp.RATE]
                    if scene is resp.PIPELINED and command != "get":
                        yield f"{row}: sent to the replica", "bytes", name, found[resp.SENT]


def set_everywhere(clients, numbers):
    """Sends the same pipeline of SETs to each server in turn."""
    pipeline = b"".join(encode(("SET", b"key:%07d" % number, random.randbytes(32))) for number in numbers)
    expected = b"+OK\r\n" * len(numbers)
    for name, client in clients:
        client.socket.sendall(pipeline)
        replies = b""
        while replies != expected:
            received = client.socket.recv(1 << 16)
            replies += received
            if not received or not expected.startswith(replies):
                raise ProgramFailed(f"{name}: expected OK for each SET, found {replies[-200:]}")


def steady(setup):
    """The rounds follow each other without a pause, and together span several intervals of repairs."""
    keys, seconds = setup.scaled(1_000_000), setup.scaled(REPAIR_INTERVAL)
    pipelines, depth = 100, 100 # in a second, and the SETs in each
    with setup.cluster() as cluster, ExitStack() as stack:
        pairs = start_pairs(setup, cluster)
        clients = {name: stack.enter_context(pair.server.client()) for name, pair in pairs.items()}
        empty = {name: pair.server.memory_bytes() for name, pair in pairs.items()}

        def memory_as(row):
            return [(row, "bytes", name, (pair.server.memory_bytes() - empty[name]) / keys) for name, pair in pairs.items()]

        def used_us():
            return {name: cpu_us((pair.server, pair.other)) for name, pair in pairs.items()}

        for first in range(0, keys, 1000):
            set_everywhere(clients.items(), range(first, first + 1000))
        memory.compare(pairs[OURS])
        yield from memory_as("memory for a key, after loading") + memory_as(MEMORY_COURSE)
        for _ in range(setup.rounds):
            before, begun = used_us(), time.monotonic()
            for sent in range(1, seconds * pipelines + 1):
                set_everywhere(rotated(clients, sent), random.choices(range(keys), k=depth))
                time.sleep(max(0, begun + sent / pipelines - time.monotonic()))
                if sent % pipelines == 0:
                    yield from memory_as(MEMORY_COURSE)
            if time.monotonic() - begun > 1.1 * seconds and setup.scale == 1:
                raise ProgramFailed(f"expected the machine to keep up with {pipelines * depth:,} SETs a second for each server")
            yield from memory_as("memory for a key, under load")
            for name, used in used_us().items():
                yield "CPU time for a SET", "µs", name, (used - before[name]) / (seconds * pipelines * depth)


def placed_keys(setup):
    loader = setup.folder / resp.LOADER
    with setup.cluster() as small, setup.cluster() as large:
        peers = {"3 peers": placed.start_peers(small, 3), "6 peers": placed.start_peers(large, 6)}
        groups = {**peers, **{name: placed.start_valkey(small, rival) for name, rival in setup.rivals.items()}}
        for servers in groups.values():
            placed.cpu_per_write(loader, servers, 50, 2 * setup.scale) # creates the keys
        for number in range(setup.rounds):
            for connections in (50, 1):
                found = {name: placed.cpu_per_write(loader, servers, connections, setup.scale)
                         for name, servers in rotated(groups, number)}
                for size in peers:
                    for name in (OURS, *setup.rivals):
                        yield f"{size}, {counted(connections, 'client')}: CPU time", "µs", name, found[size if name == OURS else name]


def durable_writes(setup):
    with setup.cluster() as cluster:
        servers = {OURS: durable.start_peer(cluster), **{name: durable.start_valkey(rival, cluster) for name, rival in setup.rivals.items()}}
        for number in range(setup.rounds):
            for clients, count in durable.CLIENTS.items():
                for name, server in rotated(servers, number):
                    rate = durable.writes(setup.rivals["Valkey"], server, clients, setup.scaled(count))
                    yield f"{counted(clients, 'client')}: rate", "/s", name, rate


def raft_writes(setup):
    keys = setup.scaled(raft.KEYS)
    scenes = {"1 in flight": (1, 1500), "256 in flight": (256, 20_000)} # with the connections and the writes
    with setup.cluster() as cluster:
        groups = {OURS: raft.Peers(cluster), "etcd": Etcd(cluster)}
        processes = {OURS: cluster.peers, "etcd": cluster.others}
        for group in groups.values():
            group.put(map(raft.entry, range(keys)), clients=256, connections=256)
        for number in range(setup.rounds):
            for scene, (clients, writes) in scenes.items():
                entries = [raft.entry(key) for key in random.choices(range(keys), k=setup.scaled(writes))]
                for name, group in rotated(groups, number):
                    before = cpu_us(processes[name])
                    # A peer runs the commands of a connection on consensus keys one by one.
                    puts = group.put(entries, clients, connections=clients)
                    yield f"{scene}: CPU time", "µs", name, (cpu_us(processes[name]) - before) / len(entries)
                    yield f"{scene}: rate", "/s", name, puts.rate
                    yield f"{scene}: p99", "ms", name, puts.latencies_us[len(entries) * 99 // 100] / 1000


PARTS = {"requests": requests, "steady": steady, "placed": placed_keys, "durable": durable_writes, "raft": raft_writes}
