"""The suite `codec`: the CPU time for frames, batches and checksums. The baseline is a copy of the same bytes."""

from benchmarks.against import Step
from benchmarks.programs import Programs, by_measure, measure_lines
from benchmarks.result import Measured, of_ratios, of_values

PROGRAM = "phoenix_bench_codec"


def result(name, unit, rival, lines):
    scene, _, label = name.partition(": ")
    values = [line["value"] for line in lines]
    if rival is None:
        return of_values(name, values, unit, scene=scene, label=label)
    return of_ratios(f"{name} / {rival}", values, unit, rival, [line["rival_value"] for line in lines], scene=scene,
                     label=label)


def measure(_, given, find_programs):
    measured = Measured(rounds=f"{given.repeat}; all times are CPU times of one thread")
    found = measure_lines(Programs(find_programs(), 300), PROGRAM, given.repeat, measured, lambda number: ())
    measured.results = [result(*key, lines) for key, lines in found.items()]
    return measured


def steps(given):
    return [Step(PROGRAM, PROGRAM, lambda folder, _: by_measure(Programs(folder, 300).lines(PROGRAM)))]
