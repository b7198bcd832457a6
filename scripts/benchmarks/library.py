"""The parts of `scripts/bench report` that measure the library in a user's program. selection.py describes a part."""

import re
import tempfile
from pathlib import Path

from benchmarks.programs import ProgramFailed, Programs, rotated

OURS = "Phoenix"
CONTESTANTS = {OURS: "phoenix_bench_embedded", "Cyclone DDS": "rival_cyclone"}
PAUSES = "phoenix_bench_pauses"
OPERATIONS = "phoenix_bench_operations"
PROGRAMS = (*CONTESTANTS.values(), PAUSES, OPERATIONS)
SMALL, LARGE = 1000, 100_000 # keys
PATIENCE_SECONDS = 300
REPAIR_INTERVAL = 30 # seconds; the default of anti_entropy_options::interval
# Callgrind would count each byte of a `rep movsb` or `rep stosb` as an instruction.
WITHOUT_REP = "GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=1000000000:glibc.cpu.x86_rep_stosb_threshold=1000000000"


def count_instructions(programs, program, *options):
    """Runs a program under callgrind, and returns its lines. Each line with "operations" has a profile in each process,
    and gains "instructions", for one operation."""
    with tempfile.TemporaryDirectory() as folder:
        lines = programs.output("env", WITHOUT_REP, "valgrind", "-q", "--tool=callgrind", "--instr-atstart=no",
                                f"--callgrind-out-file={folder}/profile-%p", programs.folder / program, *options)
        for number, line in enumerate((line for line in lines if "operations" in line), 1):
            profiles = [path.read_text() for path in Path(folder).glob(f"profile-*.{number}")]
            if not profiles:
                raise ProgramFailed(f"{program}: expected a profile, found none. Build it again, with Valgrind's headers installed")
            line["instructions"] = sum(int(re.search(r"^totals: (\d+)", text, re.MULTILINE)[1]) for text in profiles) / line["operations"]
    return lines


def load(programs, setup, measure, keys, burst, rate, seconds):
    """Returns the options of tests/bench/embedded_load.hpp."""
    return ("--measure", measure, "--cpu", programs.cpus[0], "--far-cpu", programs.cpus[-1], "--keys", max(SMALL, setup.scaled(keys)),
            "--burst", burst, "--rate", rate, "--seconds", seconds * setup.scale)


def scene_name(keys, burst):
    return f"{keys:,} keys, {'lone writes' if burst == 1 else f'bursts of {burst}'}"


def cpu_and_memory(setup):
    programs = Programs(setup.folder, PATIENCE_SECONDS)
    for number in range(setup.rounds):
        for keys in (SMALL, LARGE):
            for burst, rate in ((100, 300), (1, 1000)):
                for name, program in rotated(CONTESTANTS, number):
                    found, = programs.output(setup.folder / program, *load(programs, setup, "cpu", keys, burst, rate, 1))
                    yield f"{scene_name(keys, burst)}: CPU time", "µs", name, found["cpu_us"]
    # A node builds its index for repair at the first periodic comparison, so a short round would show too little memory.
    for name, program in CONTESTANTS.items():
        found, = programs.output(setup.folder / program, *load(programs, setup, "cpu", LARGE, 100, 300, REPAIR_INTERVAL + 5))
        yield f"{LARGE:,} keys: memory for a key", "bytes", name, found["key_bytes"]


def instructions(setup):
    """All rounds of a program share a process, since filling the keys under Valgrind takes long."""
    programs = Programs(setup.folder, PATIENCE_SECONDS)
    for keys in (SMALL, LARGE):
        for burst, bursts in ((100, 40), (1, 200)):
            for name, program in CONTESTANTS.items():
                options = load(programs, setup, "instructions", keys, burst, bursts, 1)
                for found in count_instructions(programs, program, *options, "--rounds", setup.rounds):
                    yield scene_name(keys, burst), "instructions", name, found["instructions"]


def delay(setup):
    programs = Programs(setup.folder, PATIENCE_SECONDS)
    # The keys, the writes in a burst, the bursts in a second, and the microseconds of busy polling.
    scenes = ((SMALL, 100, 300, 0), (SMALL, 1, 1000, 0), (LARGE, 100, 300, 0), (LARGE, 1, 1000, 0), (SMALL, 1, 1000, 10_000))
    for number in range(setup.rounds):
        for keys, burst, rate, polling in scenes:
            scene = scene_name(keys, burst) + (", busy polling" if polling else "")
            for name, program in rotated(CONTESTANTS, number):
                options = load(programs, setup, "delay", keys, burst, rate, 1.5)
                found, = programs.output(setup.folder / program, *options, "--busy-poll", polling)
                for percentile in ("p50", "p99"):
                    yield f"{scene}: {percentile}", "µs", name, found[f"{percentile}_us"]


def pauses(setup):
    programs = Programs(setup.folder, PATIENCE_SECONDS)
    command = (setup.folder / PAUSES, "--keys", setup.scaled(200_000))
    for _ in range(setup.rounds):
        with tempfile.TemporaryDirectory() as directory:
            jobs = programs.output(*command) + programs.output(*command, "--directory", directory)
        for found in jobs:
            for column, key in (("longest pause", "longest_us"), ("late", "late_us"), ("duration", "duration_us"), ("CPU time", "cpu_us")):
                yield f"{found['job']}: {column}", "ms", OURS, found[key] / 1000


def operations(setup):
    """One round is enough, since the simulator is deterministic."""
    for found in count_instructions(Programs(setup.folder, PATIENCE_SECONDS), OPERATIONS, "--only", "" if setup.scale == 1 else "4 KiB"):
        unit, key = ("instructions", "instructions") if "instructions" in found else ("µs", "p50_us")
        yield found["scene"], unit, OURS, found[key]


PARTS = {"embedded": cpu_and_memory, "instructions": instructions, "delay": delay, "pauses": pauses, "operations": operations}
