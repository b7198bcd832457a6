"""The suite `latency`: the time from a write until it is visible at another node, against the round trip of a raw socket.
Shows what pinning and busy polling gain, and what they cost."""

from benchmarks.programs import Programs, measure_lines
from benchmarks.result import Measured, of_ratios, of_values

PROGRAM = "phoenix_bench_latency"


def result(name, unit, rival, lines, aim):
    scene, _, label = name.partition(": ")
    values = [line["value"] for line in lines]
    if rival is None:
        return of_values(name, values, unit, scene=scene, label=label)
    return of_ratios(f"{name} / {rival}", values, unit, rival, [line["rival_value"] for line in lines], scene=scene, label=label,
                     aim=aim if label.endswith("p50") else "")


def measure_program(folder, program, given, aim=""):
    """Measures with a program that has the command line of tests/bench/round_trip.hpp. `aim` applies to medians."""
    programs = Programs(folder, 300)
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s")
    options = ["--far-cpu", str(programs.cpus[-1]), "--seconds", str(given.seconds), "--only", given.only or ""]
    found = measure_lines(programs, program, given.repeat, measured, lambda _: options)
    measured.results = [result(name, unit, rival, lines, aim) for (name, unit, rival), lines in found.items()]
    return measured


def measure(_, given, find_programs):
    return measure_program(find_programs(), PROGRAM, given, aim="<= 1.3")
