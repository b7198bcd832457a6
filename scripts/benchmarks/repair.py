"""The suite `repair`: two nodes find which of a million keys differ. The rival is range-based set reconciliation.

Also measures how much CPU time such comparisons add under load. Clients write at full speed to one of two linked
phoenix-peers, which reports its own time spent on comparisons. (Timing runs with and without comparisons would not
work: the noise would exceed the difference.) This measurement takes up to six minutes, and runs only once."""

import subprocess
import time

from benchmarks.against import Step
from benchmarks.programs import ProgramFailed, Programs, by_measure, measure_lines, progress
from benchmarks.resp import OTHER_CPU, PEER, SERVER_CPU, cpu_seconds, on, pinned
from benchmarks.result import Measured, of_ratios, of_values
from benchmarks.valkey import Valkey
from peers.processes import Cluster, free_ports

PROGRAM = "phoenix_bench_repair"

AIMS = {"repair: heartbeat": "<= 96", "repair, 1 differing keys: bytes": "<= 1,200", "repair, 20 differing keys: bytes": "<= 1,200",
        "repair, 20 differing keys: round trips": "1", "repair, 100 differing keys: bytes": "<= 4,000",
        "repair, 10,000 differing keys: bytes": "<= 400,000",
        "repair: bytes for a node that missed 1 % of the changes, relative to a new node": "<= 3"}

# For each scene: the command, the number of different keys or members, and the longest duration in seconds.
WRITES = {"SET among a million keys": (("SET", "key:__rand_int__", "value"), 1_000_000, 300),
          "SADD to a set of 100,000 members": (("SADD", "basket", "member:__rand_int__"), 100_000, 65)}
# A peer counts as hashing during any second in which it spends more than this fraction on comparisons.
HASHING = 0.01


def options(given):
    return ["--keys", "10000"] if given.quick else []


def result(name, unit, rival, lines):
    scene, _, label = name.partition(": ")
    values = [line["value"] for line in lines]
    aim = AIMS.get(name, "")
    if rival is None:
        return of_values(name, values, unit, scene=scene, label=label, aim=aim)
    return of_ratios(f"{name} / {rival}", values, unit, rival, [line["rival_value"] for line in lines], scene=scene,
                     label=label, aim=aim)


def sample_times(server, seconds):
    """Returns a peer's total CPU time and the time that it spent on comparisons, both in seconds.

    A peer hashes the changed keys all at once, and then pauses for a time that depends on the key count. The result
    covers one such cycle, or the whole duration if no cycle completes."""
    samples, beginnings, was_hashing = [], [], True
    while len(samples) <= seconds and len(beginnings) < 2:
        samples.append((cpu_seconds(server.process), server.status()["repair_us"] / 1e6))
        if len(samples) > 1:
            is_hashing = samples[-1][1] - samples[-2][1] > HASHING
            beginnings += [samples[-2]] if is_hashing and not was_hashing else []
            was_hashing = is_hashing
        time.sleep(1)
    first, last = beginnings if len(beginnings) == 2 else (samples[0], samples[-1])
    return last[0] - first[0], last[1] - first[1]


def time_writes(valkey, program, command, different, seconds):
    """Returns sample_times() of a peer to which clients write."""
    first, second = free_ports(2)
    with Cluster(program) as cluster:
        server = on(SERVER_CPU, cluster.add(1, first, [second], level="warning"))
        on(OTHER_CPU, cluster.add(2, second, [first], level="warning"))
        cluster.start()
        words = pinned(OTHER_CPU, [valkey.benchmark, "-p", str(server.port), "-r", str(different), "-P", "32", "-c", "4", "-q"])
        # These writes create the keys.
        done = subprocess.run([*words, "-n", str(2 * different), *command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if done.returncode != 0:
            raise ProgramFailed(f"valkey-benchmark: status {done.returncode}: {done.stdout.strip()[-300:]}")
        with subprocess.Popen([*words, "-n", "1000000000", *command], stdout=subprocess.DEVNULL) as clients:
            try:
                times = sample_times(server, seconds)
                if clients.poll() is not None:
                    raise ProgramFailed(f"valkey-benchmark has ended early, with status {clients.returncode}")
                return times
            finally:
                clients.terminate()


def measure_writes(valkey, program, given):
    """Returns a peer's CPU time under a write load, divided by the CPU time that it did not spend on comparisons."""
    results = []
    for name, (command, different, seconds) in WRITES.items():
        if given.only and given.only not in name:
            continue
        progress(name)
        whole, comparing = time_writes(valkey, program, command, different, 2 if given.quick else seconds)
        results.append(of_ratios(f"{name} / without comparisons", [whole], "s", "without comparisons", [whole - comparing],
                                 scene="CPU time", label=name, aim="<= 1.02"))
    return results


def measure(_, given, find_programs):
    valkey = Valkey(given.valkey)
    measured = Measured(rounds=f"{given.repeat}; all times are CPU times of one thread",
                        note="Values are short, compressible texts. Bytes are counted without a link, so without compression or "
                             "authentication. The node that missed changes has a reduced delta buffer.")
    folder = find_programs()
    if not given.only:
        found = measure_lines(Programs(folder, 300), PROGRAM, given.repeat, measured, lambda number: options(given))
        measured.results = [result(*key, lines) for key, lines in found.items()]
    try:
        measured.results += measure_writes(valkey, folder / PEER, given)
    except ProgramFailed as failure:
        measured.failures.append(str(failure))
    return measured


def steps(given):
    return [Step(PROGRAM, PROGRAM, lambda folder, _: by_measure(Programs(folder, 300).lines(PROGRAM, *options(given))))]
