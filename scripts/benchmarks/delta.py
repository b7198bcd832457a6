"""The suite `delta`: two nodes in two processes. Measures the changes received per second, the time until a write is
visible at the other node, the time until a new node has all entries, and the cost of scraping metrics."""

from benchmarks.against import Step
from benchmarks.programs import Programs, by_measure, measure_lines
from benchmarks.result import Measured, of_values

PROGRAM = "phoenix_bench_delta"

AIMS = {"newcomer, 100,000 entries: fed": "< 1",
        "scraped, 1,000 writes/s: CPU added by scrapes": "<= 1", "scraped, 100,000 writes/s: CPU added by scrapes": "<= 1"}


KEYS = {"1 key": 1, "100 keys": 100, "100,000 keys": 100_000}
RATES = {"1,000/s": 1_000, "10,000/s": 10_000, "100,000/s": 100_000}
NEWCOMER = "newcomer, 100,000 entries"


def changes(scene, seconds, found):
    """Returns the number of changes in one run of a scene, including the initial write to each key."""
    pace, _, keys = scene.partition(", ")
    if scene == NEWCOMER:
        return 100_000
    rate = RATES.get(pace) or found[scene, "changes applied", "/s"]
    return KEYS[keys] + rate * seconds


def play(scene, given, folder):
    """Returns the measurements of one run, including the CPU time that the two processes use per change."""
    programs = Programs(folder, 300)
    lines, cpu_seconds = programs.lines_and_cpu(PROGRAM, "--far-cpu", str(programs.cpus[-1]), "--seconds", str(given.seconds),
                                                "--only", scene)
    found = by_measure(lines)
    found[scene, "CPU per change", "us"] = cpu_seconds * 1e6 / changes(scene, given.seconds, found)
    return found


def steps(given):
    scenes = [f"{pace}, {keys}" for pace in ("at will", *RATES) for keys in KEYS] + [NEWCOMER]
    return [Step(scene, PROGRAM, lambda folder, _, scene=scene: play(scene, given, folder))
            for scene in scenes if not given.only or given.only in scene]


def result(name, unit, lines):
    scene, _, label = name.partition(": ")
    return of_values(name, [line["value"] for line in lines], unit, scene=scene, label=label, aim=AIMS.get(name, ""))


def measure(_, given, find_programs):
    programs = Programs(find_programs(), 300)
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s", note="each process on a core of its own"
                        if len(programs.cpus) > 1 else "both processes on one core")
    options = ["--far-cpu", str(programs.cpus[-1]), "--seconds", str(given.seconds)]
    found = measure_lines(programs, PROGRAM, given.repeat, measured,
                          lambda _: (*options, *(["--only", given.only] if given.only else [])))
    measured.results = [result(name, unit, lines) for (name, unit, _), lines in found.items()]
    return measured
