"""The suite `links`: two nodes over links of limited speed, with and without automatic compression. Measures how many
JSON values per second one node receives from the other, and how long a new node takes to receive 100,000 values."""

from benchmarks.against import Step
from benchmarks.programs import ProgramFailed, progress
from benchmarks.resp import LOADER
from benchmarks.result import Measured, of_ratios
from benchmarks.workloads import run_workload

SPEEDS = {"100 Mbit/s": 100, "1 Gbit/s": 1000, "10 Gbit/s": 10_000}
AIMS = {"100 Mbit/s": ">= 2.5", "1 Gbit/s": ">= 0.98", "10 Gbit/s": ">= 0.98"}
LABELS = {"delta": "values received", "join": "starts of a new node"}


def play(folder, seconds, speed, scene, compression):
    """Returns the values received per second for the scene "delta"; for "join", the inverse of the time to join."""
    load = ("-n", 100_000) if scene == "join" else ("-P", 10_000, "-O", 0.5)
    run = run_workload(folder, scene, *load, "--json-values", "-l", 200, "-t", seconds, "--compression", compression, mbit=SPEEDS[speed])
    if not run["totals"]["messages"]:
        raise ProgramFailed(f"{speed}, {scene}: no value arrived within {seconds:g} s")
    return 1e6 / run["latency_us"]["mean"] if scene == "join" else run["totals"]["messages_per_s"]


def scenes(given):
    return [(speed, scene) for speed in SPEEDS for scene in LABELS if not given.only or given.only in f"{speed}, {scene}"]


def measure(_, given, find_programs):
    folder = find_programs()
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s", note="The values are compressible: JSON of 200 bytes.")
    for speed, scene in scenes(given):
        rates = {"auto": [], "none": []}
        try:
            for number in range(given.repeat):
                progress(f"{speed}, {scene}: round {number + 1} of {given.repeat}")
                for compression in sorted(rates, reverse=number % 2 == 1):
                    rates[compression].append(play(folder, given.seconds, speed, scene, compression))
        except ProgramFailed as failure:
            measured.failures.append(str(failure))
            continue
        measured.results.append(of_ratios(f"{speed}, {scene}", rates["auto"], "/s", "no compression", rates["none"], scene=speed,
                                          label=LABELS[scene], aim=AIMS[speed]))
    return measured


def steps(given):
    def run(speed, scene):
        return lambda folder, _: {(speed, LABELS[scene], "/s"): play(folder, given.seconds, speed, scene, "auto")}

    return [Step(f"{speed}, {scene}", LOADER, run(speed, scene)) for speed, scene in scenes(given)]
