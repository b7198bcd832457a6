"""The suite `crdt`: the CPU time and memory of replicated types, compared with those of plain containers."""

from benchmarks.against import Step, side_by_side
from benchmarks.programs import Programs, by_measure, measure_lines
from benchmarks.result import Measured, of_ratios, of_values

PROGRAM = "phoenix_bench_crdt"
QUICK_MOST = 10_000  # maximum number of elements with --quick

# The scenes for --against. Each has a type, the noun for its elements, and the element counts to measure.
SIZES = (1_000, 10_000, 100_000, 1_000_000)
COMPARED = (("or_set", "elements", SIZES), ("or_set's flatness", "elements", SIZES), ("lww_map", "keys", SIZES),
            ("or_map", "keys", SIZES), ("sequence", "edits", SIZES[1:3]))

# The target of each result, by name. It applies to the ratio, or to the value if there is no rival.
AIMS = {
    "or_set, 100,000 elements: join of two sets half shared, an element": "<= 50",
    "sequence, 100,000 edits: at random places, all": "< 1",
}
for _size in ("1,000", "10,000", "100,000", "1,000,000"):
    AIMS |= {
        f"or_set, {_size} elements: add / flat set's insert": "<= 2.5",
        f"or_set, {_size} elements: join of a delta of 1 / flat set's insert": "<= 2.5",
        f"or_set, {_size} elements: join of a delta of 1,000, an element / flat set's insert": "<= 2.5",
        f"or_set, {_size} elements: memory an element, one writer / flat set": "<= 2.5",
    }


def result(name, unit, rival, lines):
    scene, _, label = name.partition(": ")
    values = [line["value"] for line in lines]
    if rival is None:
        return of_values(name, values, unit, scene=scene, label=label, aim=AIMS.get(name, ""))
    name = f"{name} / {rival}"
    return of_ratios(name, values, unit, rival, [line["rival_value"] for line in lines], scene=scene, label=label,
                     aim=AIMS.get(name, ""))


def options(given, number):
    """Returns the options for a round. The seed determines the keys, and whether Phoenix or the rival runs first."""
    return ("--seed", str(number + 1), *(["--only", given.only] if given.only else []),
            *(["--most", str(QUICK_MOST)] if given.quick else []))


def steps(given):
    """Returns a step for each scene. Steps are short, so that the two builds do the same work at about the same time."""
    def play(folder, number, scene):
        return by_measure(Programs(folder, 300).lines(PROGRAM, "--seed", str(number + 1), "--only", scene))

    scenes = [f"{kind}, {size:,} {of}" for kind, of, sizes in COMPARED for size in sizes if size <= QUICK_MOST or not given.quick]
    return [Step(scene, PROGRAM, lambda folder, number, scene=scene: play(folder, number, scene), side_by_side)
            for scene in scenes if not given.only or given.only in scene]


def measure(_, given, find_programs):
    measured = Measured(rounds=f"{given.repeat}; all times are CPU times of one thread")
    found = measure_lines(Programs(find_programs(), 300), PROGRAM, given.repeat, measured,
                          lambda number: options(given, number))
    measured.results = [result(*key, lines) for key, lines in found.items()]
    return measured
