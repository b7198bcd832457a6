"""The suite `resp`: runs redis-benchmark against two linked phoenix-peers, and against redis-server with one replica.

The measured server runs on one core; redis-benchmark, the other peer and the replica run on another. phoenix-peer and redis-server
alternate within a round.
SET and INCR choose among 100,000 keys. SADD and HSET use one key, and choose among 100,000 elements or fields."""

import os
import re
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack

from benchmarks.against import Step, in_one_call
from benchmarks.programs import ProgramFailed, progress
from benchmarks.result import Measured, of_ratios
from peers.processes import HOST, Cluster, Failed, Process, free_ports, within

COMMANDS = ("set", "incr", "sadd", "hset")
PIPELINES = (1, 32)  # commands in flight on each connection (-P of redis-benchmark)
KEYS = 100_000
RATE_AIM = ">= 0.7"
REQUESTS = {1: 60_000, 32: 640_000}  # for each of PIPELINES; a run takes about a second
QUICK_REQUESTS = {1: 10_000, 32: 64_000}
PEER = "../../examples/resp/phoenix-peer" # relative to the folder tests/bench of a build


def tools():
    missing = [name for name in ("redis-server", "redis-benchmark") if shutil.which(name) is None]
    if missing:
        sys.exit(f"the suite resp needs {' and '.join(missing)} (Debian: redis-server, redis-tools)")


CPUS = sorted(os.sched_getaffinity(0))
SERVER_CPU, OTHER_CPU = CPUS[0], CPUS[-1]


def on(cpu, process):
    process.command = pinned(cpu, process.command)
    return process


def pinned(cpu, command):
    return ["taskset", "-c", str(cpu), *command]


class RedisPair:
    """A redis-server with one replica and without persistence."""

    name = "redis-server"

    def __init__(self, folder):
        first, second = free_ports(2)
        options = ("--bind", HOST, "--save", "", "--appendonly", "no", "--repl-diskless-sync-delay", "0")
        command = ["redis-server", "--dir", folder, *options, "--port"]
        self.server = on(SERVER_CPU, Process("redis-server", [*command, first], first, folder / "redis-server.log"))
        self.other = on(OTHER_CPU, Process("the replica", [*command, second, "--replicaof", HOST, first], second,
                                           folder / "redis-replica.log"))

    def start(self):
        self.server.start().ready()
        self.other.start().ready()
        with self.other.client() as client:
            within(20, lambda: "master_link_status:up" in client("INFO", "replication"), "the replica to be linked")

    def empty(self):
        with self.server.client() as client, self.other.client() as other:
            client("FLUSHALL")
            within(20, lambda: other("DBSIZE") == 0, "the replica to be empty")

    def sent_bytes(self):
        with self.server.client() as client:
            return int(re.search(r"master_repl_offset:(\d+)", client("INFO", "replication"))[1])


class PeerPair:
    """Two linked peers; the first one is measured."""

    name = "phoenix-peer"

    def __init__(self, cluster):
        ports = free_ports(2)
        self.server = on(SERVER_CPU, cluster.add(1, ports[0], [ports[1]], level="warning"))
        self.other = on(OTHER_CPU, cluster.add(2, ports[1], [ports[0]], level="warning"))

    def start(self):
        # Starts both peers before waiting for either, since a peer refuses commands until it has the keys of the other.
        for peer in (self.other, self.server):
            peer.start()
        for peer in (self.other, self.server):
            peer.ready()
        with self.server.client() as client, self.other.client() as other:
            client("SET", "linked", "yes")
            within(20, lambda: other("GET", "linked") == "yes", "the peers to be linked")

    def empty(self):
        """Empties both peers by restarting them, since deleted keys would leave metadata. Uses SIGKILL: after
        SIGTERM, a peer would not exit until it had handed its data over to another peer."""
        for peer in (self.server, self.other):
            if peer.is_running():
                peer.kill()
        self.start()

    def sent_bytes(self):
        return sum(link["sent_bytes"] for link in self.server.status()["links"])


def cpu_seconds(process):
    """Returns the CPU time of a process and its io_uring threads. The clock ID is as in clock_getcpuclockid()."""
    return time.clock_gettime(~process.pid << 3 | 2)


class Run:
    """One measurement of a pair of servers, in one or several slices."""

    def __init__(self, pair, command, pipeline):
        pair.empty()
        self.pair, self.command, self.pipeline = pair, command, pipeline
        self.sent_before, self.cpu_before = pair.sent_bytes(), cpu_seconds(pair.server.process)
        self.requests, self.seconds = 0, 0.0

    def send(self, requests):
        words = pinned(OTHER_CPU, ["redis-benchmark", "-p", str(self.pair.server.port), "-t", self.command, "-r", str(KEYS),
                                   "-n", str(requests), "-P", str(self.pipeline), "--csv"])
        done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300)
        found = re.search(rf'^"{self.command}[^"]*","([\d.]+)"', done.stdout, re.MULTILINE | re.IGNORECASE)
        if done.returncode != 0 or not found:
            raise ProgramFailed(f"{' '.join(words)}: status {done.returncode}: {done.stdout.strip()[-300:]}")
        with self.pair.server.client() as client:
            # WAIT covers only writes on its own connection, so add one. It is acknowledged after all earlier writes.
            client("SET", "last", "")
            if client("WAIT", 1, 20_000) < 1:
                raise ProgramFailed(f"the second {self.pair.name} did not acknowledge all writes of the first within 20 s")
        self.requests += requests
        self.seconds += requests / float(found[1])
        return self

    def results(self):
        """Returns requests per second, bytes sent to the other server per write, and the processor time per request in microseconds."""
        cpu_us = (cpu_seconds(self.pair.server.process) - self.cpu_before) * 1e6 / self.requests
        return self.requests / self.seconds, (self.pair.sent_bytes() - self.sent_before) / self.requests, cpu_us


def scenes(given):
    return [(pipeline, command) for pipeline in PIPELINES for command in COMMANDS
            if not given.only or given.only in f"{command}, -P {pipeline}"]


def requests_of(given):
    return QUICK_REQUESTS if given.quick else REQUESTS


def play_in_turns(folders, pipeline, command, requests):
    """Measures a command with a new pair of peers for each build. The pairs take turns, so that a change in the speed of
    the machine affects all builds alike."""
    slices = 2 * (requests // QUICK_REQUESTS[pipeline])
    try:
        with ExitStack() as clusters:
            runs = [Run(PeerPair(clusters.enter_context(Cluster(folder / PEER, "bench"))), command, pipeline) for folder in folders]
            for number in range(slices):
                for run in runs if number % 2 == 0 else runs[::-1]:
                    run.send(requests // slices)
            results = [run.results() for run in runs]
    except (Failed, OSError) as failure:
        raise ProgramFailed(str(failure)) from None
    scene = f"-P {pipeline}"
    return [{(scene, command, "requests/s"): rate, (scene, f"{command}, CPU per request", "us"): cpu_us,
             (scene, f"{command}, sent per write", "bytes"): size} for rate, size, cpu_us in results]


def steps(given):
    tools()
    return [Step(f"{command}, -P {pipeline}", PEER,
                 lambda folders, _, pipeline=pipeline, command=command:
                 play_in_turns(folders, pipeline, command, requests_of(given)[pipeline]), in_one_call)
            for pipeline, command in scenes(given)]


def measure(_, given, find_programs):
    tools()
    program = find_programs() / PEER
    requests = requests_of(given)
    measured = Measured(rounds=f"{given.repeat}, with {KEYS:,} keys, elements or fields, and 50 connections",
                        note="The measured server has one core, and all other processes share another. "
                             "-P is the number of commands in flight on each connection.")
    chosen = scenes(given)
    rates, sizes = {}, {}
    try:
        with Cluster(program, "bench") as cluster:
            pairs = [PeerPair(cluster), RedisPair(cluster.folder)]
            cluster.others += [pairs[1].server, pairs[1].other]
            for pair in pairs:
                pair.start()
            for number in range(given.repeat):
                for place, (pipeline, command) in enumerate(chosen):
                    for pair in pairs if (number + place) % 2 == 0 else pairs[::-1]:
                        progress(f"{command}, -P {pipeline}: round {number + 1} of {given.repeat}, {pair.name}")
                        rate, size, _ = Run(pair, command, pipeline).send(requests[pipeline]).results()
                        rates.setdefault((pipeline, command, pair.name), []).append(rate)
                        sizes.setdefault((pipeline, command, pair.name), []).append(size)
    except (ProgramFailed, Failed, OSError) as failure:
        measured.failures.append(str(failure))
    for pipeline, command in chosen:
        ours, theirs = ((pipeline, command, pair) for pair in (PeerPair.name, RedisPair.name))
        if len(rates.get(ours, [])) == 0 or len(rates.get(theirs, [])) == 0:
            continue
        scene = f"-P {pipeline}"
        measured.results.append(of_ratios(f"{scene}: {command} / {RedisPair.name}", rates[ours], "requests/s", RedisPair.name,
                                          rates[theirs], scene=scene, label=command, aim=RATE_AIM))
        measured.results.append(of_ratios(f"{scene}: {command} / {RedisPair.name}, sent per write",
                                          sizes[ours], "bytes", RedisPair.name, sizes[theirs], scene=scene,
                                          label=f"{command}, sent per write"))
    return measured
