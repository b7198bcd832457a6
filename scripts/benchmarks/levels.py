"""The suite `levels`: p50 and p99 of a write at each consistency level, and of a majority read, against the round trip of a
raw socket."""

import contextlib
import tempfile

from benchmarks.programs import Programs, measure_lines
from benchmarks.result import Measured, of_ratios

PROGRAM = "phoenix_bench_levels"


def measure(_, given, find_programs):
    programs, raw = Programs(find_programs().resolve(), 300), []
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s")

    def begin_round(_):
        raw.append(programs.round_trip(given.seconds))
        return "--far-cpu", str(programs.cpus[-1]), "--seconds", str(given.seconds), "--only", given.only or ""

    # The program keeps its data in the current directory.
    with tempfile.TemporaryDirectory(prefix="phoenix-bench-") as scratch, contextlib.chdir(scratch):
        found = measure_lines(programs, PROGRAM, given.repeat, measured, begin_round)
    for (name, unit, _), lines in found.items():
        scene, _, label = name.partition(": ")
        measured.results.append(of_ratios(f"{name} / raw round trip", [line["value"] for line in lines], unit, "raw round trip",
                                          [each[f"{label}_us"] for each in raw], scene=scene, label=label))
    return measured
