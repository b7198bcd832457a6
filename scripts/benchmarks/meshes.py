"""The suite `meshes`: the traffic of simulated nodes in a tree and in a partial mesh, on the workloads of Enes et al. (ICDE 2019),
against state-based synchronization, classic deltas and BP+RR. It runs in virtual time, so one round is enough."""

from benchmarks.programs import Programs, measure_lines
from benchmarks.result import Measured, of_ratios

PROGRAM = "phoenix_bench_meshes"


def result(name, unit, rival, line):
    scene, _, label = name.partition(": ")
    has_aim = scene.startswith("GSet") and rival == "classic deltas" and unit == "elements"
    return of_ratios(f"{name} / {rival}", [line["value"]], unit, rival, [line["rival_value"]], scene=scene, label=label,
                     aim="<= 0.025" if has_aim else "")


def measure(_, given, find_programs):
    measured = Measured(rounds="1, in virtual time", note="Keys and elements are numbered names, as in the paper.")
    only = given.only or ("GSet" if given.quick else "")
    found = measure_lines(Programs(find_programs(), 1800), PROGRAM, 1, measured, lambda _: ["--only", only])
    measured.results = [result(*key, lines[0]) for key, lines in found.items()]
    return measured
