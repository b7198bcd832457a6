"""The suite `levels`: p50 and p99 of a write at each consistency level, and of a majority read, against the round trip of a
raw socket."""

import contextlib
import tempfile

from benchmarks.latency import measure_program

PROGRAM = "phoenix_bench_levels"


def measure(_, given, find_programs):
    folder = find_programs().resolve()
    # The program keeps its data in the current directory.
    with tempfile.TemporaryDirectory(prefix="phoenix-bench-") as scratch, contextlib.chdir(scratch):
        return measure_program(folder, PROGRAM, given)
