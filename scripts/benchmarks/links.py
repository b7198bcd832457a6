"""The suite `links`: two nodes over links of limited speed, with and without automatic compression. Measures how many
JSON values per second one node receives from the other, and how long a new node takes to receive 100,000 values."""

from benchmarks.against import Step
from benchmarks.programs import ProgramFailed, Programs, by_measure, progress
from benchmarks.result import Measured, of_ratios

PROGRAM = "phoenix_bench_links"
SPEEDS = {"100 Mbit/s": 100, "1 Gbit/s": 1000, "10 Gbit/s": 10_000}
AIMS = {"100 Mbit/s": ">= 2.5", "1 Gbit/s": ">= 0.98", "10 Gbit/s": ">= 0.98"}
LABELS = {"delta": "values received", "join": "starts of a new node"}


def play(folder, seconds, speed, scene, compression):
    """Returns the values received per second for the scene "delta"; for "join", the inverse of the time to join."""
    programs = Programs(folder, 300)
    lines = programs.lines(PROGRAM, "--far-cpu", str(programs.cpus[-1]), "--seconds", str(seconds), "--only", scene,
                           "--mbit", str(SPEEDS[speed]), "--compression", compression)
    found = {label: value for (_, label, _), value in by_measure(lines).items()}
    return 1 / found["fed"] if scene == "join" else found["values applied"]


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

    return [Step(f"{speed}, {scene}", PROGRAM, run(speed, scene)) for speed, scene in scenes(given)]
