"""The suite `raft`: groups of three nodes on this machine, against etcd with its default settings.

Phoenix and etcd use the same disk and take turns within a round. Phoenix's clients are coroutines in the leader's
process, as in a service that embeds the library. etcd's clients are gRPC connections from h2load, so only etcd pays for
client connections. To show that cost, the suite also runs redis-benchmark against three phoenix-peer processes."""

import contextlib
import re
import resource
import shutil
import statistics
import struct
import subprocess
import sys
import time

from benchmarks.durable import BARE_DISK
from benchmarks.programs import ProgramFailed, Programs, progress
from benchmarks.resp import PEER
from benchmarks.result import Measured, of_ratios, of_values
from peers.processes import HOST, Failed, Process, UnprotectedCluster, free_ports, within

PROGRAM = "phoenix_bench_raft"
CLIENTS = (1, 16, 64, 256, 1024)
VALUE_BYTES = 256
PERCENTILES = {"p50": 0.5, "p99": 0.99, "p99.9": 0.999}


def tools():
    missing = [tool for tool in ("etcd", "etcdctl", "h2load", "redis-benchmark") if shutil.which(tool) is None]
    if missing:
        sys.exit(f"scripts/bench raft needs {', '.join(missing)} (Debian: etcd-server, etcd-client, nghttp2-client and redis-tools)")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)


def length_delimited(field, content):
    """Encodes a length-delimited protobuf field. `content` must be shorter than 16 KiB."""
    size = bytes([len(content)]) if len(content) < 128 else bytes([len(content) & 127 | 128, len(content) >> 7])
    return bytes([field << 3 | 2]) + size + content


def put_request():
    """Returns the body of a gRPC request for `KV.Put`."""
    message = length_delimited(1, b"bench") + length_delimited(2, b"x" * VALUE_BYTES)
    return b"\0" + struct.pack(">I", len(message)) + message


class Etcd:
    """Three members of an etcd cluster."""

    def __init__(self, cluster):
        self.folder = cluster.folder
        ports = free_ports(6)
        self.clients = ports[:3]
        urls = [f"http://{HOST}:{port}" for port in ports]
        members = ",".join(f"n{place}={urls[place + 3]}" for place in range(3))
        for place in range(3):
            command = ["etcd", "--name", f"n{place}", "--data-dir", self.folder / f"etcd{place}", "--initial-cluster", members,
                       "--listen-peer-urls", urls[place + 3], "--initial-advertise-peer-urls", urls[place + 3],
                       "--listen-client-urls", urls[place], "--advertise-client-urls", urls[place], "--logger", "zap", "--log-level", "error"]
            cluster.others.append(Process(f"etcd {place}", command, ports[place], self.folder / f"etcd{place}.log").start())
        self.body = self.folder / "put"
        self.body.write_bytes(put_request())
        self.leader = within(20, self.find_leader, "etcd to elect a leader")

    def find_leader(self):
        for port in self.clients:
            done = subprocess.run(["etcdctl", "--endpoints", f"{HOST}:{port}", "endpoint", "status"], stdout=subprocess.PIPE,
                                  stderr=subprocess.DEVNULL, text=True, env={"ETCDCTL_API": "3", "PATH": "/usr/bin:/bin"})
            fields = done.stdout.split(", ")
            if len(fields) > 4 and fields[4] == "true":
                return port
        return None

    def run(self, clients, seconds):
        """Returns the committed puts per second, and a sorted list of their latencies in microseconds."""
        log = self.folder / "h2load.log"
        log.unlink(missing_ok=True)
        requests = int((1_000 if clients == 1 else 6_000) * seconds)
        command = ["h2load", "-c", str(clients), "-m", "1", "-n", str(max(requests, clients)), "-d", str(self.body), "--log-file", str(log),
                   "-H", "content-type: application/grpc", "-H", "te: trailers", f"http://{HOST}:{self.leader}/etcdserverpb.KV/Put"]
        begun = time.monotonic()
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120)
        took = time.monotonic() - begun
        rows = [line.split("\t") for line in log.read_text().splitlines()] if log.exists() else []
        if done.returncode != 0 or not rows or any(row[1] != "200" for row in rows):
            raise ProgramFailed(f"h2load: status {done.returncode}: {done.stdout[-300:]}")
        times = sorted(int(row[2]) for row in rows)
        starts = [int(row[0]) for row in rows]
        span = (max(starts) - min(starts)) / 1e6 + statistics.median(times) / 1e6
        return len(rows) / min(span, took), times


class Peers:
    """Three phoenix-peer processes that form a Raft group."""

    def __init__(self, cluster):
        ports = free_ports(3)
        for place, port in enumerate(ports):
            cluster.add(place + 1, port, [other for other in ports if other != port], options=("--data", cluster.folder / f"peer{place}"))
        cluster.start()
        self.leader = cluster.peers[0]
        with self.leader.client() as client:
            for words in (["FOUND"], ["ADD", 2], ["ADD", 3]):
                client("PHOENIX.RAFT", *words)

    def run(self, clients, seconds):
        """Returns the rate of the committed SETs."""
        requests = int(min(1_500 * clients, 40_000) * seconds)
        words = ["redis-benchmark", "-p", str(self.leader.port), "-c", str(clients), "-n", str(requests), "--csv", "SET", "raft:bench",
                 "x" * VALUE_BYTES]
        done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120)
        found = re.search(r'^"SET[^"]*","([\d.]+)"', done.stdout, re.MULTILINE)
        if done.returncode != 0 or not found:
            raise ProgramFailed(f"redis-benchmark: status {done.returncode}: {done.stdout.strip()[-300:]}")
        return float(found[1])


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


def run_round(number, programs, etcd, peers, seconds):
    """Returns the results of one round by name."""
    found = {"core": programs.lines(PROGRAM, "--only", "core", "--seconds", str(seconds))[0]["value"],
             "memory": embedded(programs, "memory", CLIENTS[-1], seconds)["rate"],
             "sync": sync_rate(programs, 1, seconds),
             "floor": 1e6 / sync_rate(programs, 3, seconds) + round_trip(programs, seconds)}
    contestants = {"embedded": lambda clients: embedded(programs, "disk", clients, seconds),
                   "etcd": lambda clients: etcd.run(clients, seconds),
                   "peer": lambda clients: peers.run(clients, seconds)}
    for clients in CLIENTS:
        for name in list(contestants)[::-1 if number % 2 else 1]:
            found[name, clients] = contestants[name](clients)
    return found


def compare(rounds, clients):
    scene = f"{clients} client{'s' if clients > 1 else ''}"
    ours = [each["embedded", clients] for each in rounds]
    rates = [each["rate"] for each in ours]
    etcd_rates, etcd_times = zip(*(each["etcd", clients] for each in rounds))
    yield of_ratios(f"{scene}: commits / etcd", rates, "commits/s", "etcd", etcd_rates, scene=scene, label="commits",
                    aim=">= 10" if clients == 256 else "")
    yield of_ratios(f"{scene}: commits / bare disk", rates, "commits/s", "fdatasync", [each["sync"] for each in rounds], scene=scene,
                    label="commits")
    yield of_ratios(f"{scene}: phoenix-peer / etcd", [each["peer", clients] for each in rounds], "commits/s", "etcd", etcd_rates, scene=scene,
                    label="through phoenix-peer")
    for name, share in PERCENTILES.items():
        theirs = [times[min(int(len(times) * share), len(times) - 1)] for times in etcd_times]
        yield of_ratios(f"{scene}: {name} / etcd", [each[name] for each in ours], "us", "etcd", theirs, scene=scene, label=name)
    if clients == 1:
        yield of_ratios(f"{scene}: p50 / floor", [each["p50"] for each in ours], "us", "3 concurrent fdatasyncs + round trip",
                        [each["floor"] for each in rounds], scene=scene, label="p50", aim="<= 1.3")


def measure(_, given, find_programs):
    tools()
    programs = Programs(find_programs().resolve(), 120)
    measured = Measured(rounds=f"{given.repeat}, values of {VALUE_BYTES} bytes", note="All processes share the processors.")
    rounds = []
    try:
        # The programs keep their data in the current directory.
        with UnprotectedCluster(programs.folder / PEER) as cluster, contextlib.chdir(cluster.folder):
            idle = programs.lines(PROGRAM, "--only", "idle", "--seconds", str(5 * given.seconds))[0]["value"]
            etcd, peers = Etcd(cluster), Peers(cluster)
            for number in range(given.repeat):
                progress(f"round {number + 1} of {given.repeat}")
                rounds.append(run_round(number, programs, etcd, peers, given.seconds))
    except (ProgramFailed, Failed, OSError, subprocess.SubprocessError) as failure:
        measured.failures.append(str(failure))
        return measured
    measured.results = [
        of_values("core, 1024 clients", [each["core"] for each in rounds], "puts/s", scene="core", label="1024 clients", aim=">= 3e6"),
        of_values("memory, 1024 clients", [each["memory"] for each in rounds], "commits/s", scene="memory", label="1024 clients", aim=">= 1e5"),
        of_values("idle, 1000 groups", [idle], "% of a core", scene="idle", label="1000 groups", aim="<= 1")]
    for clients in CLIENTS:
        measured.results += compare(rounds, clients)
    return measured
