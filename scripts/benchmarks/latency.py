"""The suite `latency`: the time from a write until it is visible at another node, against round trips over plain TCP. Shows
what pinning and busy polling gain, and what they cost. Runs the workloads delta and ping of phoenix-bench."""

import collections

from benchmarks.programs import ProgramFailed, Programs, progress
from benchmarks.result import Measured, of_ratios, of_values
from benchmarks.workloads import run_workload

POLLS_US = {"default": None, "pinned": 0, "pinned, polls for 200 us": 200, "pinned, polls for 2 ms": 2000} # None: not pinned
SCENES = {f"{rate:,}/s, {name}": (rate, poll) for rate in (1_000, 10_000) for name, poll in POLLS_US.items()}
KEYS = 1000 # so that a late write is not hidden by the next one


def play(programs, rate, poll, seconds):
    """Returns the results of the writes, of pings at the same rate, and of raw round trips back to back."""
    paced = ("-b", rate, "--arrivals", "even", "-t", seconds, "-O", 0.2)
    server, client = (() if poll is None else ("--cpu", cpu, "--busy-poll", poll) for cpu in (programs.cpus[0], programs.cpus[-1]))
    writes = run_workload(programs.folder, "delta", "-P", KEYS, "-l", 16, *paced, *client, server_options=server, is_pinned=False)
    return writes, run_workload(programs.folder, "ping", "-l", 64, *paced), programs.round_trip(seconds)


def results(scene, rounds):
    writes, pings, raw = zip(*rounds)
    for name, rival, theirs in (("p50", "raw round trip, back to back", [each["p50_us"] for each in raw]),
                                ("p50", "ping at this rate", [each["latency_us"]["p50"] for each in pings]),
                                ("p99", "ping at this rate", [each["latency_us"]["p99"] for each in pings])):
        label = f"write to visible, {name}"
        yield of_ratios(f"{scene}: {label} / {rival}", [each["latency_us"][name] for each in writes], "us", rival, theirs,
                        scene=scene, label=label, aim="<= 1.3" if name == "p50" else "")
    for side, label in (("server", "CPU of the writing node"), ("client", "CPU of the other node")):
        shares = [each[side]["cpu_us_per_message"] * each["totals"]["messages_per_s"] / 1e4 for each in writes]
        yield of_values(f"{scene}: {label}", shares, "%", scene=scene, label=label)


def measure(_, given, find_programs):
    programs, rounds = Programs(find_programs(), 300), collections.defaultdict(list)
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s")
    try:
        for number in range(given.repeat):
            for scene in (name for name in SCENES if (given.only or "") in name):
                progress(f"{scene}: round {number + 1} of {given.repeat}")
                found = play(programs, *SCENES[scene], given.seconds)
                rounds[scene].append(found)
    except ProgramFailed as failure:
        measured.failures.append(str(failure))
    measured.results = [result for scene, found in rounds.items() for result in results(scene, found)]
    return measured
