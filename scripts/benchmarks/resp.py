"""Two linked phoenix-peers, a Valkey or Redis server with one replica, and the requests that both get.

The measured server runs on one core; the clients, the other peer and the replica run on another. The contestants take
turns several times within a measurement, so that a change in the speed of the machine affects all alike.
SET, GET and INCR choose among 100,000 keys. SADD uses one key, and chooses among 100,000 elements.

valkey-benchmark repeats one value, which the peers' link could compress, so phoenix-bench sends the SETs instead."""

import json
import os
import re
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from benchmarks.programs import ProgramFailed
from peers.processes import HOST, Process, free_ports, within

KEYS = 100_000
CONNECTIONS = 50
VALUE_BYTES = 64


@dataclass(frozen=True)
class Scene:
    pipeline: int
    requests: int # in a run, which takes about a second


ONE_BY_ONE = Scene(1, 60_000)
PIPELINED = Scene(32, 640_000)

RATE = "requests per second"
CPU_TIME = "microseconds of both servers per request"
SENT = "bytes sent to the second server per request"
PEER = "../../tools/resp/phoenix-peer" # relative to the folder tests/bench of a build
LOADER = "../../tools/bench/phoenix-bench"

CPUS = sorted(os.sched_getaffinity(0))
SERVER_CPU, OTHER_CPU = CPUS[0], CPUS[-1]


def on(cpu, process):
    process.command = pinned(cpu, process.command)
    return process


def pinned(cpu, command):
    return ["taskset", "-c", str(cpu), *command]


def output_of(command):
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, timeout=300)
    if done.returncode != 0:
        raise ProgramFailed(f"{' '.join(words)}: status {done.returncode}: {(done.stdout + done.stderr).strip()[-300:]}")
    return done.stdout


def write_random_values(loader, port, *options):
    """Sends SETs with phoenix-bench, whose command line starts with the words `loader`. Returns the requests per second."""
    request = "SET key:__rand_int__ __data__"
    output = output_of([*loader, "-c", HOST, "-p", port, "resp", "--command", request, "-O", 0, "--json", *options])
    return json.loads(output)["totals"]["messages_per_s"]


def commands_processed(server):
    with server.client() as client:
        return int(re.search(r"total_commands_processed:(\d+)", client("INFO", "stats"))[1])


@dataclass(frozen=True)
class Load:
    """The programs that send the requests."""
    valkey_benchmark: str
    phoenix_bench: Path

    def send(self, server, scene, command, requests):
        """Returns the number of requests sent, and their rate. phoenix-bench runs for a time, so its number differs from `requests`."""
        if command == "set":
            before = commands_processed(server)
            rate = write_random_values(pinned(OTHER_CPU, [self.phoenix_bench]), server.port, "-n", KEYS,
                                       "-l", VALUE_BYTES, "-P", CONNECTIONS, "--pipeline", scene.pipeline,
                                       "-t", requests / scene.requests)
            return commands_processed(server) - before, rate
        options = ("-r", KEYS, "-c", CONNECTIONS, "-P", scene.pipeline, "-t", command)
        output = output_of(pinned(OTHER_CPU, [self.valkey_benchmark, "-p", server.port, "-n", requests, "--csv", *options]))
        found = re.search(r'^"[^"]*","([\d.]+)"', output, re.MULTILINE)
        if not found:
            raise ProgramFailed(f"valkey-benchmark: expected the rate of {command}, found: {output.strip()[-300:]}")
        return requests, float(found[1])


class ValkeyPair:
    """A Valkey server with one replica and without persistence."""

    def __init__(self, valkey, folder):
        self.name = valkey.name
        first, second = free_ports(2)
        options = ("--bind", HOST, "--save", "", "--appendonly", "no", "--repl-diskless-sync-delay", "0")
        command = [valkey.server, "--dir", folder, *options, "--port"]
        self.server = on(SERVER_CPU, Process(valkey.name, [*command, first], first, folder / "valkey-server.log"))
        self.other = on(OTHER_CPU, Process("the replica", [*command, second, "--replicaof", HOST, first], second,
                                           folder / "valkey-replica.log"))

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


def cpu_us(servers):
    """Returns the CPU time of the servers and their io_uring threads. The clock ID is as in clock_getcpuclockid()."""
    return 1e6 * sum(time.clock_gettime(~server.process.pid << 3 | 2) for server in servers)


class Run:
    """One measurement of a pair of servers, in one or several slices."""

    def __init__(self, pair, scene, command, fill=None):
        pair.empty()
        if fill:
            fill(pair.server)
        self.pair, self.scene, self.command = pair, scene, command
        self.before = self.totals()
        self.requests, self.seconds = 0, 0.0

    def totals(self):
        return {CPU_TIME: cpu_us((self.pair.server, self.pair.other)), SENT: self.pair.sent_bytes()}

    def send(self, load, requests):
        requests, rate = load.send(self.pair.server, self.scene, self.command, requests)
        with self.pair.server.client() as client:
            # WAIT covers only writes on its own connection, so write something first. It is acknowledged after all earlier writes.
            client("SET", "last", "")
            if client("WAIT", 1, 20_000) < 1:
                raise ProgramFailed(f"the second {self.pair.name} did not acknowledge all writes of the first within 20 s")
        self.requests += requests
        self.seconds += requests / rate

    def results(self):
        """Returns the value of each measure: the rate, and the growth of each total per request."""
        found = {measure: (total - self.before[measure]) / self.requests for measure, total in self.totals().items()}
        return {RATE: self.requests / self.seconds, **found}


def play_in_turns(load, pairs, scene, command, requests, slices, fill=None):
    """Measures a command with each pair of servers. The pairs take turns. Returns the results of each pair.
    The servers begin without keys, unless `fill(server)` writes some."""
    runs = [Run(pair, scene, command, fill) for pair in pairs]
    for number in range(slices):
        for run in runs if number % 2 == 0 else runs[::-1]:
            run.send(load, requests // slices)
    return [run.results() for run in runs]
