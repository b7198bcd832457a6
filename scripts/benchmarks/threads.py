"""The suite `threads`: views and queued increments against posted calls, and the cost of publishing one change."""

import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from benchmarks.programs import ProgramFailed, Programs, measure_lines, progress
from benchmarks.result import Measured, of_ratios, of_values

PROGRAM = "phoenix_bench_threads"


def results(name, unit, rival, lines):
    scene, _, label = name.partition(": ")
    ours, theirs = [line["value"] for line in lines], [line["rival_value"] for line in lines]
    is_posted = rival == "posted call"
    yield of_ratios(name, ours, unit, rival, theirs, scene=scene, label=label, aim="" if is_posted else "<= 1.5")
    if is_posted:
        yield of_values(f"{name}, cheaper by", [b / a for a, b in zip(ours, theirs)], "times", scene=scene,
                        label=f"{label}, cheaper by", aim=">= 50" if label.startswith("read") else ">= 25")


def instructions_per_change(program, keys):
    """Counts the instructions of all threads for a write to one key of a viewed map, its flush and its read."""
    progress(f"{PROGRAM}: a map of {keys:,} keys, under callgrind")
    with tempfile.TemporaryDirectory(prefix="phoenix-bench-") as scratch:
        counts = Path(scratch) / "counts"
        command = ["valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={counts}",
                   program, "--map-keys", str(keys)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            for action in ("--instr=on", "--dump"):
                if not (line := process.stdout.readline()):
                    raise ProgramFailed(f"{PROGRAM} --map-keys {keys}: status {process.wait()}")
                subprocess.run(["callgrind_control", action, str(process.pid)], check=True, capture_output=True)
                print(file=process.stdin, flush=True)
            process.kill()
        return int(re.search(r"^totals: (\d+)", counts.with_suffix(".1").read_text(), re.MULTILINE)[1]) / int(line)


def measure(_, given, find_programs):
    programs = Programs(find_programs().resolve(), 300)
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s",
                        note="CPU time for each operation of one busy worker, on 1,000 keys. Two linked nodes share the "
                             "process, and 'all threads' includes both. Instructions are counted once, on a lone node.")
    found = measure_lines(programs, PROGRAM, given.repeat, measured, lambda _: ("--seconds", str(given.seconds)))
    measured.results = [result for key, lines in found.items() for result in results(*key, lines)]
    try:
        if not shutil.which("valgrind"):
            raise ProgramFailed("counting instructions: expected the program valgrind (apt install valgrind)")
        keys = 10_000 if given.quick else 1_000_000
        large, small = (instructions_per_change(programs.folder / PROGRAM, each) for each in (keys, 1000))
        scene, label = f"a viewed map of {keys:,} keys", "change one key"
        measured.results.append(of_ratios(f"{scene}: {label}", [large], "instructions", "1,000 keys", [small],
                                          scene=scene, label=label, aim="<= 5"))
    except ProgramFailed as failure:
        measured.failures.append(str(failure))
    return measured
