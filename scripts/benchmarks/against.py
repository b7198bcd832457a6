"""Compares two builds of Phoenix, for `scripts/bench SUITE --against BUILD_DIR`.

A suite consists of steps: short runs of one program. In each round, both builds run each step. They take turns
at running first. Each ratio compares the two results of one round."""

import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Callable

from benchmarks.programs import ProgramFailed, progress
from benchmarks.result import Measured, of_ratios

DEFAULT_BUILD = Path(__file__).resolve().parents[2] / "build" / "bench"
BENCHMARKS = Path("tests", "bench") # folder of the programs within a build folder


def back_to_back(run, folders, number):
    return [run(folder, number) for folder in folders]


def side_by_side(run, folders, number):
    """Runs both builds at once, so machine speed affects them alike. For steps that measure one thread's CPU time."""
    with ThreadPoolExecutor(2) as both:
        return list(both.map(run, folders, (number, number)))


def in_one_call(run, folders, number):
    """For steps that interleave the builds themselves: `run` takes both folders and returns both results."""
    return run(folders, number)


@dataclass(frozen=True)
class Step:
    name: str
    program: str  # relative to BENCHMARKS
    run: Callable # called with a build's BENCHMARKS folder and the number of the round; returns {(scene, label, unit): value}
    schedule: Callable = back_to_back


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
                order = 1 if (number + place) % 2 == 0 else -1
                mine, other = step.schedule(step.run, (ours, theirs)[::order], number)[::order]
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
