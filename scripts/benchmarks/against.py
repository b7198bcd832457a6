"""Compares two builds of Phoenix, for `scripts/bench SUITE --against BUILD_DIR`.

A suite consists of steps: short runs of one program. In each round, the two builds run each step back to back, and
alternate in going first. If a step measures only one thread's CPU time, both builds run it concurrently on one core
instead, so that they see the same machine speed. Each ratio compares the two results of one round."""

import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Callable

from benchmarks.programs import ProgramFailed, progress
from benchmarks.result import Measured, of_ratios

BENCHMARKS = Path("tests", "bench") # folder of the programs within a build folder


@dataclass(frozen=True)
class Step:
    name: str
    program: str  # relative to BENCHMARKS
    run: Callable # called with a build's BENCHMARKS folder and the number of the round; returns {(scene, label, unit): value}
    is_side_by_side: bool = False


def find_programs(option, build_dir, programs):
    """Returns the folder of a build's benchmarks. Exits if one of the programs is missing."""
    build_dir = Path(build_dir).resolve()
    for program in programs:
        path = (build_dir / BENCHMARKS / program).resolve()
        if not path.is_file():
            sys.exit(f"{option} {build_dir}: expected a build folder of Phoenix with benchmarks, but there is no {path}\n"
                     f"To build them: cmake --build {build_dir} --target phoenix_benchmarks")
    return build_dir / BENCHMARKS


def measure(steps, given, ours, theirs):
    """Runs the steps with both builds; `ours` and `theirs` are their folders of benchmarks."""
    measured = Measured(rounds=f"{given.repeat}, each with both builds",
                        note=f"The other build is {given.against}. Each ratio is this build's value divided by the other's.")
    pairs = {}  # (scene, label, unit) -> the values of both builds in each round
    broken = set()
    for number in range(given.repeat):
        for place, step in enumerate(steps):
            if step in broken:
                continue
            progress(f"{step.name}: round {number + 1} of {given.repeat}")
            try:
                if step.is_side_by_side:
                    with ThreadPoolExecutor(2) as both:
                        mine, other = both.map(step.run, (ours, theirs), (number, number))
                elif (number + place) % 2 == 0:
                    mine, other = step.run(ours, number), step.run(theirs, number)
                else:
                    other, mine = step.run(theirs, number), step.run(ours, number)
            except ProgramFailed as failure:
                measured.failures.append(str(failure))
                broken.add(step)
                continue
            for key, value in mine.items():
                if value and other.get(key):
                    pairs.setdefault(key, []).append((value, other[key]))
    for (scene, label, unit), values in pairs.items():
        measured.results.append(of_ratios(f"{scene}: {label}", [mine for mine, _ in values], unit, "other build",
                                          [other for _, other in values], scene=scene, label=label))
    return measured
