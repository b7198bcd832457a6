"""The suite `raft`: groups of three nodes on this machine, against etcd with its default settings.

All contestants do the same work. Each client writes 256 random bytes to a random one of 100,000 existing keys, and waits
until a majority has the write on disk and the leader has applied it. The contestants use the same disk, and take turns
within a round. Phoenix is measured twice: embedded, with clients in the leader's process, and as phoenix-peer, whose
clients use sockets as etcd's do. etcd is measured with several numbers of connections, and its best result counts.

The suite `raft-sockets` compares only phoenix-peer and etcd. Both get the same writes from the same loop in this process,
over the same number of connections, with the same number of requests in flight."""

import collections
import contextlib
import random
import resource
import shutil
import statistics
import subprocess
import sys
import time

from benchmarks.durable import BARE_DISK
from benchmarks.etcd import Etcd, drive
from benchmarks.programs import ProgramFailed, Programs, progress
from benchmarks.resp import LOADER, PEER, write_random_values
from benchmarks.result import Measured, of_ratios, of_values
from peers.processes import Cluster, Failed, free_ports, within
from peers.resp import ReplyError, encode

PROGRAM = "phoenix_bench_raft"
CLIENTS = (1, 16, 64, 256, 1024)
SHAPES = ((1, 256), (8, 32), (256, 1)) # connections, and requests in flight on each
KEYS, VALUE_BYTES = 100_000, 256 # as in tests/bench/phoenix_bench_raft.cpp
PERCENTILES = {"p50": 0.5, "p99": 0.99, "p99.9": 0.999}


def tools():
    if shutil.which("etcd") is None:
        sys.exit("scripts/bench raft needs etcd (Debian: etcd-server)")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)


def entry(number):
    return b"raft:%012d" % number, random.randbytes(VALUE_BYTES)


def counted(number, noun):
    return f"{number} {noun}{'s' if number > 1 else ''}"


def run_etcd(etcd, clients, seconds):
    """Returns a result for each number of connections that the clients share."""
    requests = max(int(min(1_000 * clients ** 0.5, 15_000) * seconds), 10 * clients)
    return {connections: etcd.put(map(entry, random.choices(range(KEYS), k=requests)), clients, connections)
            for connections in sorted({1, min(clients, 4), min(clients, 64)})}


class PeerConnection:
    """Keeps up to `depth` SETs in flight, like etcd.Connection."""
    REPLY = b"+OK\r\n"

    def __init__(self, peer, depth):
        client = peer.client()
        client("PING") # waits until the peer has accepted the connection
        self.socket, self.depth, self.received = client.socket, depth, b""
        self.socket.settimeout(None)
        self.began = collections.deque()

    def send(self, requests):
        if count := min(len(requests), self.depth - len(self.began)):
            self.began += [time.monotonic()] * count
            self.socket.sendall(b"".join(requests.pop() for _ in range(count)))

    def receive(self, latencies_us):
        data = self.socket.recv(1 << 16)
        self.received += data
        count = len(self.received) // len(self.REPLY)
        if not data or not self.received.startswith(self.REPLY * count):
            raise ProgramFailed(f"phoenix-peer has refused a SET: {self.received.replace(self.REPLY, b'')[:200]!r}")
        self.received = self.received[count * len(self.REPLY):]
        latencies_us += ((time.monotonic() - self.began.popleft()) * 1e6 for _ in range(count))


class Peers:
    """Three phoenix-peer processes that form a Raft group."""

    def __init__(self, cluster, loader):
        ports = free_ports(3)
        for place, port in enumerate(ports):
            cluster.add(place + 1, port, [other for other in ports if other != port], options=("--data", cluster.folder / f"peer{place}"))
        cluster.start()
        self.peers, self.loader = cluster.peers, loader
        with self.peers[0].client() as client:
            for words in (["BOOTSTRAP"], ["ADD", 2], ["ADD", 3]):
                client("PHOENIX.RAFT", *words)

    def leader(self):
        def leads(peer):
            with peer.client() as client:
                return "raft_role:leader" in client("INFO", "raft")

        return within(20, lambda: next(filter(leads, self.peers), None), "the peers to elect a leader")

    def put(self, entries, clients, connections):
        """Like Etcd.put()."""
        requests, leader = [encode(("SET", *each)) for each in entries], self.leader()
        return drive(requests, [PeerConnection(leader, clients // connections) for _ in range(connections)])

    def run(self, clients, seconds):
        """Returns the rate of the committed SETs."""
        return write_random_values([self.loader], self.leader().port, "SET raft:__rand_int__ __data__",
                                   "-n", KEYS, "-l", VALUE_BYTES, "-P", clients, "-t", seconds)


def embedded(programs, kind, clients, seconds):
    """Returns the values of one run, keyed by names such as "rate" and "p50"."""
    lines = programs.lines(PROGRAM, "--only", kind, "--clients", str(clients), "--seconds", str(seconds), "--cpu", "-1")
    return {line["name"].rpartition(": ")[2]: line["value"] for line in lines}


def sync_rate(programs, writers, seconds):
    """Runs `writers` copies of `bare_disk` at once. Returns their mean rate, in durable records per second."""
    commands = [[str(programs.folder / BARE_DISK), f"bare{place}", "--seconds", str(seconds)] for place in range(writers)]
    started = [programs.start(command) for command in commands]
    return statistics.mean(programs.finish(process, command)["value"] for process, command in zip(started, commands))


def run_round(number, programs, etcd, peers, client_counts, seconds):
    """Returns the results of one round by name."""
    found = {"core": programs.lines(PROGRAM, "--only", "core", "--seconds", str(seconds))[0]["value"],
             "memory": embedded(programs, "memory", CLIENTS[-1], seconds)["rate"],
             "sync": sync_rate(programs, 1, seconds),
             "floor": 1e6 / sync_rate(programs, 3, seconds) + programs.round_trip(seconds)["p50_us"]}
    contestants = {"embedded": lambda clients: embedded(programs, "disk", clients, seconds),
                   "etcd": lambda clients: run_etcd(etcd, clients, seconds),
                   "peer": lambda clients: peers.run(clients, seconds)}
    for clients in client_counts:
        for name in list(contestants)[::-1 if number % 2 else 1]:
            found[name, clients] = contestants[name](clients)
    return found


def compare(rounds, clients, rival):
    scene = counted(clients, "client")
    ours = [each["embedded", clients] for each in rounds]
    rates = [each["rate"] for each in ours]
    setups = {connections: [each["etcd", clients][connections] for each in rounds] for connections in rounds[0]["etcd", clients]}
    best = max(setups.values(), key=lambda runs: statistics.median(run.rate for run in runs))
    etcd_rates, etcd_times = [run.rate for run in best], [run.latencies_us for run in best]
    yield of_ratios(f"{scene}: commits / etcd", rates, "commits/s", rival, etcd_rates, scene=scene, label="embedded",
                    aim=">= 10" if clients == 256 else "")
    yield of_ratios(f"{scene}: commits / bare disk", rates, "commits/s", "fdatasync", [each["sync"] for each in rounds], scene=scene,
                    label="embedded")
    yield of_ratios(f"{scene}: phoenix-peer / etcd", [each["peer", clients] for each in rounds], "commits/s", rival, etcd_rates, scene=scene,
                    label="through phoenix-peer")
    for name, share in PERCENTILES.items():
        theirs = [times[min(int(len(times) * share), len(times) - 1)] for times in etcd_times]
        yield of_ratios(f"{scene}: {name} / etcd", [each[name] for each in ours], "us", rival, theirs, scene=scene, label=name)
    for connections, runs in setups.items():
        label = f"etcd over {counted(connections, 'connection')}"
        yield of_values(f"{scene}: {label}", [run.rate for run in runs], "commits/s", scene=scene, label=label)
    yield of_values(f"{scene}: CPU of etcd's client", [100 * run.client_cores for run in best], "% of a core", scene=scene,
                    label="CPU of etcd's client")
    if clients == 1:
        yield of_ratios(f"{scene}: p50 / floor", [each["p50"] for each in ours], "us", "3 concurrent fdatasyncs + round trip",
                        [each["floor"] for each in rounds], scene=scene, label="p50", aim="<= 1.3")


def measure(_, given, find_programs):
    tools()
    programs = Programs(find_programs().resolve(), 120)
    measured = Measured(rounds=f"{given.repeat}, random values of {VALUE_BYTES} bytes in a map of {KEYS:,} keys",
                        note="All processes share the processors. Ratios compare with etcd's best number of connections. "
                             "The scene memory has no disks; core has no disks, network or map, and repeats one value.")
    client_counts = [clients for clients in CLIENTS if (given.only or "") in counted(clients, "client")]
    rounds = []
    try:
        # The programs keep their data in the current directory.
        with Cluster(programs.folder / PEER) as cluster, contextlib.chdir(cluster.folder):
            idle = programs.lines(PROGRAM, "--only", "idle", "--seconds", str(5 * given.seconds))[0]["value"]
            etcd, peers = Etcd(cluster), Peers(cluster, programs.folder / LOADER)
            progress("creating the keys")
            etcd.put(map(entry, range(KEYS)), clients=1024, connections=4)
            peers.put(map(entry, range(KEYS)), clients=1024, connections=4)
            for number in range(given.repeat):
                progress(f"round {number + 1} of {given.repeat}")
                rounds.append(run_round(number, programs, etcd, peers, client_counts, given.seconds))
    except (ProgramFailed, Failed, ReplyError, OSError, subprocess.SubprocessError) as failure:
        measured.failures.append(str(failure))
        return measured
    measured.results = [
        of_values("core, 1024 clients", [each["core"] for each in rounds], "puts/s", scene="core", label="1024 clients", aim=">= 3e6"),
        of_values("memory, 1024 clients", [each["memory"] for each in rounds], "commits/s", scene="memory", label="1024 clients", aim=">= 1e5"),
        of_values("idle, 1000 groups", [idle], "% of a core", scene="idle", label="1000 groups", aim="<= 1")]
    for clients in client_counts:
        measured.results += compare(rounds, clients, etcd.name)
    return measured


def measure_sockets(_, given, find_programs):
    tools()
    keys, writes = KEYS // (50 if given.quick else 1), int(30_000 * given.seconds)
    measured = Measured(rounds=f"{given.repeat}, each with {writes:,} random values of {VALUE_BYTES} bytes in a map of {keys:,} keys",
                        note="A scene is the number of connections x the requests in flight on each. All processes share the processors.")
    scenes = {name: shape for shape in SHAPES if (given.only or "") in (name := "%d x %d" % shape)}
    runs = collections.defaultdict(list)
    try:
        with Cluster((find_programs() / PEER).resolve()) as cluster:
            etcd, peers = Etcd(cluster), Peers(cluster, None)
            progress("creating the keys")
            for server in (etcd, peers):
                server.put(map(entry, range(keys)), clients=1024, connections=4)
            for number in range(given.repeat):
                progress(f"round {number + 1} of {given.repeat}")
                for scene, (connections, depth) in scenes.items():
                    entries = [entry(key) for key in random.choices(range(keys), k=writes)]
                    for server in (etcd, peers)[::-1 if number % 2 else 1]:
                        runs[scene, server].append(server.put(entries, connections * depth, connections))
    except (ProgramFailed, Failed, ReplyError, OSError, subprocess.SubprocessError) as failure:
        measured.failures.append(str(failure))
        return measured
    figures = (("rate", "commits/s", ">= 10", lambda run: run.rate),
               ("p99", "us", "", lambda run: run.latencies_us[int(writes * 0.99)]),
               ("client's CPU time for a write", "us", "", lambda run: 1e6 * run.client_cores / run.rate))
    for scene in scenes:
        for label, unit, aim, value in figures:
            ours, theirs = ([value(run) for run in runs[scene, server]] for server in (peers, etcd))
            measured.results.append(of_ratios(f"{scene}: {label} / etcd", ours, unit, etcd.name, theirs, scene=scene, label=label, aim=aim))
    return measured
