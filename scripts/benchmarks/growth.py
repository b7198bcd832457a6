"""The suite `growth`: the CPU time and the traffic of a simulated full mesh of 3 to 100 nodes."""

from benchmarks.programs import Programs, measure_lines
from benchmarks.result import Measured, of_values

PROGRAM = "phoenix_bench_mesh_growth"


def result(name, unit, lines):
    scene, _, label = name.partition(": ")
    return of_values(name, [line["value"] for line in lines], unit, scene=scene, label=label,
                     aim="<= 1.3" if unit == "copies" else "")


def measure(_, given, find_programs):
    measured = Measured(rounds=f"{given.repeat}, in virtual time",
                        note="Each node increments a counter ten times a second. Placed writes: 10,000 a second in all.")
    sizes = (3, 10) if given.quick else (3, 5, 10, 25, 50, 100)
    options = [word for size in sizes if (given.only or "") in f"{size} nodes" for word in ("--nodes", str(size))]
    if options:
        found = measure_lines(Programs(find_programs(), 1800), PROGRAM, given.repeat, measured, lambda _: options)
        measured.results = [result(name, unit, lines) for (name, unit, _), lines in found.items()]
    return measured
