"""The suite `delta`: the workloads delta and join of phoenix-bench. Measures the writes and the values received per second, the time
until a write is visible at the other node, the time until a new node has all entries, and the cost of scraping metrics."""

import os

from benchmarks.against import Step
from benchmarks.programs import ProgramFailed, Programs, by_measure, progress
from benchmarks.resp import LOADER
from benchmarks.result import Measured, of_values
from benchmarks.workloads import run_workload

KEYS = {"1 key": 1, "100 keys": 100, "10,000 keys": 10_000}
WINDOW = 20_000 # writes in flight when there is no fixed rate
NEWCOMER = "newcomer, 100,000 entries"
# The arguments of phoenix-bench for each scene.
SCENES = {**{f"at will, {name}": ("delta", "-P", keys, "--pipeline", min(WINDOW // keys, 10_000)) for name, keys in KEYS.items()},
          **{f"{rate:,}/s, {name}": ("delta", "-P", keys, "-b", rate) for name, keys in KEYS.items() for rate in (1_000, 10_000, 100_000)},
          NEWCOMER: ("join", "-n", 100_000),
          **{f"scraped, {rate:,} writes/s": ("delta", "-P", 100, "-b", rate) for rate in (1_000, 100_000)}}
AIMS = {"fed": "< 1", "CPU added by scrapes": "<= 1"}


def cost_of_scrapes(folder, run):
    """Relates one scrape per second to the CPU time of the writing node. Scrapes are timed on their own, since the
    difference between runs with and without them is far below the noise."""
    found = {key[1:]: value for key, value in by_measure(Programs(folder, 300).lines("phoenix_bench_scrapes")).items()}
    us_a_second = run["server"]["cpu_us_per_message"] * run["totals"]["messages_per_s"]
    return {**found, ("CPU added by scrapes", "%"): 100 * found["CPU per scrape", "us"] / us_a_second}


def play(scene, given, folder, client_options=(), server_options=()):
    """Returns the measurements of one run, by scene, label and unit."""
    run = run_workload(folder, *SCENES[scene], "-l", 16, "-t", given.seconds, "-O", 0 if scene == NEWCOMER else 0.2, *client_options,
                       server_options=server_options)
    if not run["totals"]["messages"]:
        raise ProgramFailed(f"{scene}: no write arrived within {given.seconds:g} s")
    totals = run["totals"]
    writes = totals["messages"] + totals.get("overwritten", 0)
    if scene == NEWCOMER:
        found = {("fed", "s"): run["latency_us"]["mean"] / 1e6}
    elif scene.startswith("scraped"):
        found = cost_of_scrapes(folder, run)
    elif run["loop"] == "closed":
        found = {("writes, sent or overwritten", "/s"): writes / totals["seconds"], ("values received", "/s"): totals["messages_per_s"]}
    else:
        found = {(f"write to visible, {name}", "us"): run["latency_us"][name] for name in ("p50", "p99")}
    found["CPU per write", "us"] = sum(run[side]["cpu_us_per_message"] for side in ("client", "server")) * totals["messages"] / writes
    return {(scene, *key): value for key, value in found.items()}


def steps(given):
    return [Step(scene, LOADER, lambda folder, _, scene=scene: play(scene, given, folder))
            for scene in SCENES if not given.only or given.only in scene]


def measure(_, given, find_programs):
    folder, found = find_programs(), {}
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s", note="each process on a core of its own"
                        if len(os.sched_getaffinity(0)) > 1 else "both processes on one core")
    try:
        for number in range(given.repeat):
            for step in steps(given):
                progress(f"{step.name}: round {number + 1} of {given.repeat}")
                for key, value in step.run(folder, number).items():
                    found.setdefault(key, []).append(value)
    except ProgramFailed as failure:
        measured.failures.append(str(failure))
    measured.results = [of_values(f"{scene}: {label}", values, unit, scene=scene, label=label, aim=AIMS.get(label, ""))
                        for (scene, label, unit), values in found.items()]
    return measured
