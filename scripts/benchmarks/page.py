"""`scripts/bench report`: measures the parts of library.py and selection.py, and writes the results into the documents.

The parts form two groups, each of which comes from one run of the same programs. The saved results have the value of each
round: {"about": {group: {...}}, "parts": {part: {row: {"unit": ..., "values": {contestant: [...]}}}}}. In a page, the text
between `<!-- measured: NAME -->` and `<!-- end -->` is replaced."""

import hashlib
import json
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path
from statistics import median

from benchmarks import etcd, library, raft, selection
from benchmarks.library import OURS
from benchmarks.programs import ProgramFailed, progress
from benchmarks.report import machine
from benchmarks.resp import PEER, output_of
from benchmarks.selection import MEMORY_COURSE, Setup
from benchmarks.valkey import Redis, Valkey
from peers.processes import ROOT, Failed
from peers.resp import ReplyError

PAGES = ("README.md", "docs/reference/performance.md")
RESULTS = "docs/reference/performance.json"
IMAGES = "docs/images"
BLOCK = re.compile(r"(<!-- measured: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)
GROUPS = {"library": library.PARTS, "servers": selection.PARTS}
PARTS = {**library.PARTS, **selection.PARTS}
# The rows of the README, each with the part and the row that it repeats.
SUMMARY = {"write in a burst, CPU time": ("embedded", "100,000 keys, bursts of 100: CPU time"),
           "lone write, CPU time": ("embedded", "100,000 keys, lone writes: CPU time"),
           "lone write until visible, median": ("delay", "100,000 keys, lone writes: p50"),
           "lone write until visible, p99": ("delay", "100,000 keys, lone writes: p99"),
           "memory for a key": ("embedded", "100,000 keys: memory for a key"),
           "longest pause, snapshot of 200,000 keys": ("pauses", "snapshot: longest pause"),
           "Raft writes, 256 in flight": ("raft", "256 in flight: rate"),
           "gateway: pipelined SET, CPU time": ("requests", "SET: CPU time")}


def rounded(value):
    return f"{float(f'{value:.3g}'):,.10g}"


def amount(row, name):
    return rounded(median(row["values"][name])) + ("" if row["unit"] == "/s" else " ") + row["unit"]


def rivals_of(row):
    return [name for name in row["values"] if name != OURS]


def ratios(row, rival):
    return [ours / theirs for ours, theirs in zip(row["values"][OURS], row["values"][rival])]


def factor(ratio):
    return f"{ratio:.{2 if ratio < 3 else 1 if ratio < 10 else 0}f}"


def ratio_cell(row, rival):
    """Returns the median ratio and the range. The median is bold if Phoenix was worse in every round."""
    found = ratios(row, rival)
    has_lost = max(found) < 1 if row["unit"] == "/s" else min(found) > 1
    text = f"**{factor(median(found))}**" if has_lost else factor(median(found))
    return f"{text} ({factor(min(found))}–{factor(max(found))})" if len(found) > 1 else text


def markdown(head, rows):
    return "".join(f"| {' | '.join(cells)} |\n" for cells in (head, ["---"] + ["---:"] * (len(head) - 1), *rows))


def grid(rows):
    """Returns a table without rivals, from labels of the form "line: column"."""
    lines = {}
    for label, row in rows.items():
        line, column = label.split(": ")
        lines.setdefault(line, {})[column] = amount(row, OURS)
    return markdown(["", *next(iter(lines.values()))], [[line, *cells.values()] for line, cells in lines.items()])


def table(part, rows):
    if part == "pauses":
        return grid(rows)
    rows = {label: row for label, row in rows.items() if label != MEMORY_COURSE}
    rivals = rivals_of(next(iter(rows.values())))
    return markdown(["", OURS, *(cell for rival in rivals for cell in (rival, "ratio"))],
                    [[label, amount(row, OURS), *(cell for rival in rivals for cell in (amount(row, rival), ratio_cell(row, rival)))]
                     for label, row in rows.items()])


def summary(parts):
    rows = {label: parts[part][row] for label, (part, row) in SUMMARY.items()}
    return markdown(["workload", OURS, "ratio to"],
                    [[label, amount(row, OURS), ", ".join(f"{rival}: {ratio_cell(row, rival)}" for rival in rivals_of(row))]
                     for label, row in rows.items()])


def write_documents(results, root):
    blocks = {part: table(part, rows) for part, rows in results["parts"].items()}
    blocks["summary"] = summary(results["parts"])
    for group, about in results["about"].items():
        blocks[group] = "".join(f"- {name}: {text}\n" for name, text in about.items())
    for page in PAGES:
        (root / page).write_text(BLOCK.sub(lambda found: f"{found[1]}\n{blocks[found[2]]}\n{found[3]}", (ROOT / page).read_text()))
    # Debian's Matplotlib belongs to the system's interpreter, which need not be this one.
    for python in (sys.executable, "/usr/bin/python3"):
        if subprocess.run([python, "-c", "import matplotlib"], stderr=subprocess.DEVNULL).returncode == 0:
            subprocess.run([python, "-B", "-m", "benchmarks.plots", root / RESULTS, root / IMAGES], cwd=ROOT / "scripts", check=True)
            return
    sys.exit("the plots need Matplotlib: run scripts/install-dependencies bench, and then scripts/bench report --redraw")


def describe_build(folder):
    cache = dict(re.findall(r"^(\w+):\w+=(.*)$", (folder.parents[1] / "CMakeCache.txt").read_text(), re.MULTILINE))
    flags = f"{cache['CMAKE_CXX_FLAGS']} {cache.get('CMAKE_CXX_FLAGS_' + cache['CMAKE_BUILD_TYPE'].upper(), '')}"
    words = [output_of([cache["CMAKE_CXX_COMPILER"], "--version"]).splitlines()[0],
             *(f"`{flag}`" for flag in flags.split() if flag.startswith(("-O", "-m", "-f", "-D")))]
    if cache.get("CMAKE_UNITY_BUILD") == "OFF":
        words.append("each source on its own")
    return ", ".join(words)


def digest(*programs):
    return f"SHA-256 {hashlib.sha256(b''.join(program.read_bytes() for program in programs)).hexdigest()[:12]}…"


def prepare(group, given, find_programs):
    """Returns the setup of a group, and its description for the page."""
    rounds, scale = (2, 0.05) if given.quick else (given.repeat, 1)
    if group == "library":
        if not shutil.which("valgrind"):
            sys.exit("scripts/bench report needs Valgrind: run scripts/install-dependencies bench")
        setup = Setup(find_programs(library.PROGRAMS), {}, rounds, scale)
        program = f"the benchmarks of tests/bench, {digest(*(setup.folder / program for program in library.PROGRAMS))}"
        rivals = [f"Cyclone DDS {output_of(['pkg-config', '--modversion', 'CycloneDDS']).strip()}"]
    else:
        raft.tools()
        setup = Setup(find_programs(selection.PROGRAMS), {"Valkey": Valkey(given.valkey), "Redis": Redis(given.redis)}, rounds, scale)
        program = f"{output_of([setup.folder / PEER, '--version']).splitlines()[0]}, {digest(setup.folder / PEER)}"
        rivals = [*(rival.name for rival in setup.rivals.values()), etcd.name_and_version()]
    return setup, {"Machine": machine(), "Program": program, "Build": describe_build(setup.folder), "Rivals": ", ".join(rivals),
                   "Rounds": str(rounds)}


def save(results, file):
    file.write_text(re.sub(r"\[[^][]*\]", lambda found: " ".join(found[0].split()), json.dumps(results, indent=1, ensure_ascii=False)) + "\n")


def measure_part(part, setup):
    """Prints the table of a part, and returns its rows; None if it has failed."""
    rows, begun = {}, time.monotonic()
    try:
        for label, unit, name, value in PARTS[part](setup):
            progress(f"{part}: {label}")
            rows.setdefault(label, {"unit": unit, "values": {}})["values"].setdefault(name, []).append(float(f"{value:.4g}"))
    except (ProgramFailed, Failed, ReplyError, OSError, EOFError, subprocess.SubprocessError) as failure:
        print(f"FAILED: {part}: {failure}", file=sys.stderr)
        return None
    progress("")
    print(f"{part}, in {time.monotonic() - begun:.0f} s\n\n{table(part, rows)}", flush=True)
    return rows


def measure(given, find_programs, results, file):
    """Saves the results after each part, so that a failure loses only its own part."""
    groups = {group: prepare(group, given, find_programs) for group, parts in GROUPS.items() if given.only in (None, group, *parts)}
    for group, (setup, about) in groups.items():
        if given.only in PARTS and results["about"].get(group) != about:
            print("The documents stay unchanged, since the saved run had another machine, other programs or other rounds.\n")
            sys.exit(0 if measure_part(given.only, setup) else 1)
        parts = [given.only] if given.only in PARTS else GROUPS[group]
        results["about"][group] = about
        results["parts"] = {part: rows for part, rows in results["parts"].items() if part not in parts}
        for part in parts:
            if rows := measure_part(part, setup):
                results["parts"][part] = rows
            save(results, file)


def report(given, find_programs):
    if given.only not in (None, *GROUPS, *PARTS):
        sys.exit(f"--only: expected one of {', '.join([*GROUPS, *PARTS])}, found '{given.only}'")
    root = ROOT / "build" / "report" if given.quick else ROOT
    for folder in (Path(RESULTS).parent, IMAGES):
        (root / folder).mkdir(parents=True, exist_ok=True)
    results = json.loads((root / RESULTS if (root / RESULTS).exists() else ROOT / RESULTS).read_text())
    if not given.redraw:
        measure(given, find_programs, results, root / RESULTS)
    if missing := [part for part in PARTS if part not in results["parts"]]:
        sys.exit(f"the documents are unchanged, since these parts have no results: {', '.join(missing)}. Repeat each with --only PART")
    write_documents(results, root)
    return 0
