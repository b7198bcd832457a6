"""The suite `tiers`: the CPU time of an update in each tier of a field, beside the bare work of that tier."""

import contextlib
import tempfile

from benchmarks.programs import Programs, measure_lines
from benchmarks.result import Measured, of_values

PROGRAM = "phoenix_bench_tiers"


def result(name, unit, lines):
    scene, _, label = name.partition(": ")
    return of_values(name, [line["value"] for line in lines], unit, scene=scene, label=label,
                     aim="< 100" if label == "added" else "")


def measure(_, given, find_programs):
    programs = Programs(find_programs().resolve(), 300)
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s",
                        note="CPU time of one thread. There are no links, and one short text is repeated.")
    options = ("--seconds", str(given.seconds), *(["--only", given.only] if given.only else []))
    # The program keeps its data in the current directory.
    with tempfile.TemporaryDirectory(prefix="phoenix-bench-") as scratch, contextlib.chdir(scratch):
        found = measure_lines(programs, PROGRAM, given.repeat, measured, lambda _: options)
    measured.results = [result(name, unit, lines) for (name, unit, _), lines in found.items()]
    return measured
