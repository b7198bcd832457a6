"""The suite `compile`: the cost of a user's file at -O2, as a ratio to that of an Asio echo server."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks.programs import progress
from benchmarks.result import Measured, of_ratios

ROOT = Path(__file__).resolve().parents[2]
RIVAL = "tests/bench/compile/asio_echo.cpp"
# The name, the source, and the highest ratios of time and of memory.
SCENES = (("the first program", "examples/embed/hits.cpp", 1.1, 1.1),
          ("five common types", "tests/bench/compile/five_types.cpp", 3.8, 1.8),
          ("five types of the user", "tests/bench/compile/five_own_types.cpp", 3.8, 1.8))


def cost_of(command, source):
    """Compiles a source. Returns the CPU seconds, and the peak memory in MiB."""
    progress(source)
    compiler = subprocess.Popen([*command, "-c", ROOT / source, "-o", os.devnull], env={**os.environ, "CCACHE_DISABLE": "1"})
    _, status, usage = os.wait4(compiler.pid, 0)
    compiler.returncode = os.waitstatus_to_exitcode(status)
    if compiler.returncode != 0:
        sys.exit(f"{source} does not compile")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def measure(given):
    scenes = [scene for scene in SCENES if (given.only or "") in scene[0]]
    costs = {name: [] for name, *_ in scenes}
    with tempfile.TemporaryDirectory() as generated:
        subprocess.run([sys.executable, "-B", ROOT / "codec/schema/generate.py", Path(generated, "phoenix/codec/detail/generated")],
                       check=True)
        command = [os.environ.get("CXX", "g++"), "-std=c++23", "-O2", "-DASIO_HAS_CO_AWAIT=1", f"-I{generated}",
                   *(f"-I{folder}" for folder in sorted(ROOT.glob("*/include")))]
        # The rival is compiled before and after each file, since the speed of a machine drifts.
        before = cost_of(command, RIVAL)
        for _ in range(given.repeat):
            for name, source, *_ in scenes:
                cost, after = cost_of(command, source), cost_of(command, RIVAL)
                costs[name].append((cost, [(one + other) / 2 for one, other in zip(before, after)]))
                before = after
    measured = Measured(rounds=str(given.repeat), note=f"compiler: {command[0]}")
    for name, _, *aims in scenes:
        for index, (label, unit) in enumerate((("time", "s"), ("memory", "MiB"))):
            values, rival_values = ([each[side][index] for each in costs[name]] for side in (0, 1))
            measured.results.append(of_ratios(f"{name}, {label}", values, unit, "Asio", rival_values,
                                              scene=name, label=label, aim=f"<= {aims[index]}"))
    return measured
