"""The suite `raft`: groups of three nodes on this machine, against etcd with its default settings.

All contestants do the same work. Each client writes 256 random bytes to a random one of 100,000 existing keys, and waits
until a majority has the write on disk and the leader has applied it. The contestants use the same disk, and take turns
within a round. Phoenix is measured twice: embedded, with clients in the leader's process, and as phoenix-peer, whose
clients use sockets as etcd's do. etcd is measured with several numbers of connections, and its best result counts."""

import contextlib
import random
import resource
import shutil
import statistics
import subprocess
import sys

from benchmarks.durable import BARE_DISK
from benchmarks.etcd import Etcd
from benchmarks.programs import ProgramFailed, Programs, progress
from benchmarks.resp import LOADER, PEER, write_random_values
from benchmarks.result import Measured, of_ratios, of_values
from peers.processes import Cluster, Failed, free_ports
from peers.resp import ReplyError, encode

PROGRAM = "phoenix_bench_raft"
CLIENTS = (1, 16, 64, 256, 1024)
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


class Peers:
    """Three phoenix-peer processes that form a Raft group."""

    def __init__(self, cluster, loader):
        ports = free_ports(3)
        for place, port in enumerate(ports):
            cluster.add(place + 1, port, [other for other in ports if other != port], options=("--data", cluster.folder / f"peer{place}"))
        cluster.start()
        self.leader, self.loader = cluster.peers[0], loader
        with self.leader.client() as client:
            for words in (["FOUND"], ["ADD", 2], ["ADD", 3]):
                client("PHOENIX.RAFT", *words)

    def fill(self):
        """Creates all keys. Uses many connections, since a peer commits the requests of one connection one by one."""
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(self.leader.client()) for _ in range(250)]
            for first in range(0, KEYS, len(clients)):
                for number, client in enumerate(clients, first):
                    client.socket.sendall(encode(("SET", *entry(number))))
                for client in clients:
                    client.reply()

    def run(self, clients, seconds):
        """Returns the rate of the committed SETs."""
        return write_random_values([self.loader], self.leader.port, "SET raft:__rand_int__ __data__",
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


def round_trip(programs, seconds):
    """Returns the median round trip of a blocking socket between two threads, in microseconds."""
    command = [str(programs.folder / "rival_blocking"), "pingpong", "--seconds", str(seconds)]
    return programs.finish(programs.start(command), command)["p50_us"]


def run_round(number, programs, etcd, peers, client_counts, seconds):
    """Returns the results of one round by name."""
    found = {"core": programs.lines(PROGRAM, "--only", "core", "--seconds", str(seconds))[0]["value"],
             "memory": embedded(programs, "memory", CLIENTS[-1], seconds)["rate"],
             "sync": sync_rate(programs, 1, seconds),
             "floor": 1e6 / sync_rate(programs, 3, seconds) + round_trip(programs, seconds)}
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
            peers.fill()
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
