"""`scripts/bench report`: measures the parts of selection.py, and writes the results into the documents.

The saved results have the value of each round: {"about": {...}, "parts": {part: {row: {"unit": ..., "values": {contestant:
[...]}}}}}. In a page, the text between `<!-- measured: NAME -->` and `<!-- end -->` is replaced."""

import hashlib
import json
import re
import subprocess
import sys
import time
from pathlib import Path
from statistics import median

from benchmarks import etcd, raft
from benchmarks.programs import ProgramFailed, progress
from benchmarks.report import machine
from benchmarks.resp import PEER, output_of
from benchmarks.selection import MEMORY_COURSE, OURS, PARTS, PROGRAMS, Setup
from benchmarks.valkey import Redis, Valkey
from peers.processes import ROOT, Failed
from peers.resp import ReplyError

PAGES = ("README.md", "docs/reference/performance.md")
RESULTS = "docs/reference/performance.json"
IMAGES = "docs/images"
BLOCK = re.compile(r"(<!-- measured: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)
# The rows of the README, each with the part and the row that it repeats.
SUMMARY = {"replication delay, median at 10,000 writes/s": ("delay", "10,000 writes/s: p50"),
           "embedded write in a burst, CPU time": ("embedded", "bursts of 100 writes, 500/s: CPU time"),
           "replicated SET, pipelined, CPU time": ("requests", "SET: CPU time"),
           "SET on a million keys, CPU time": ("steady", "CPU time for a SET"),
           "memory for a key, under load": ("steady", "memory for a key, under load"),
           "durable SETs, 64 clients": ("durable", "64 clients: rate"),
           "Raft writes, 256 in flight": ("raft", "256 in flight: rate")}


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


def table(rows):
    rows = {label: row for label, row in rows.items() if label != MEMORY_COURSE}
    rivals = rivals_of(next(iter(rows.values())))
    return markdown(["", OURS, *(cell for rival in rivals for cell in (rival, "ratio"))],
                    [[label, amount(row, OURS), *(cell for rival in rivals for cell in (amount(row, rival), ratio_cell(row, rival)))]
                     for label, row in rows.items()])


def summary(parts):
    rows = {label: parts[part][row] for label, (part, row) in SUMMARY.items()}
    return markdown(["workload", OURS, "ratio to"],
                    [[label, amount(row, OURS), ", ".join(f"{rival}: {factor(median(ratios(row, rival)))}" for rival in rivals_of(row))]
                     for label, row in rows.items()])


def write_documents(results, root):
    blocks = {part: table(rows) for part, rows in results["parts"].items()}
    blocks["summary"] = summary(results["parts"])
    blocks["about"] = "".join(f"- {name}: {text}\n" for name, text in results["about"].items())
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
    if cache.get("CMAKE_UNITY_BUILD") == "ON":
        words.append("unity build")
    return ", ".join(words)


def describe(setup):
    peer = setup.folder / PEER
    return {"Machine": machine(),
            "Program": f"{output_of([peer, '--version']).splitlines()[0]}, SHA-256 {hashlib.sha256(peer.read_bytes()).hexdigest()[:12]}…",
            "Build": describe_build(setup.folder),
            "Rivals": ", ".join([*(rival.name for rival in setup.rivals.values()), etcd.name_and_version()]),
            "Rounds": str(setup.rounds)}


def save(results, file):
    file.write_text(re.sub(r"\[[^][]*\]", lambda found: " ".join(found[0].split()), json.dumps(results, indent=1, ensure_ascii=False)) + "\n")


def measure(given, find_programs, file):
    """Saves the results after each part, so that a failure loses only its own part."""
    raft.tools()
    setup = Setup(find_programs(PROGRAMS), {"Valkey": Valkey(given.valkey), "Redis": Redis(given.redis)},
                  2 if given.quick else given.repeat, 0.05 if given.quick else 1)
    about = describe(setup)
    results = json.loads(file.read_text()) if given.only and file.exists() else {"about": about, "parts": {}}
    if results["about"] != about:
        sys.exit(f"--only: expected the machine and the programs of the saved run, {results['about']}, found {about}")
    for part in [given.only] if given.only else PARTS:
        rows, begun = {}, time.monotonic()
        results["parts"].pop(part, None)
        try:
            for label, unit, name, value in PARTS[part](setup):
                progress(f"{part}: {label}")
                rows.setdefault(label, {"unit": unit, "values": {}})["values"].setdefault(name, []).append(float(f"{value:.4g}"))
            results["parts"][part] = rows
            progress("")
            print(f"{part}, in {time.monotonic() - begun:.0f} s\n\n{table(rows)}", flush=True)
        except (ProgramFailed, Failed, ReplyError, OSError, EOFError, subprocess.SubprocessError) as failure:
            print(f"FAILED: {part}: {failure}", file=sys.stderr)
        save(results, file)


def report(given, find_programs):
    if given.only and given.only not in PARTS:
        sys.exit(f"--only: expected one of {', '.join(PARTS)}, found '{given.only}'")
    root = ROOT / "build" / "report" if given.quick else ROOT
    for folder in (Path(RESULTS).parent, IMAGES):
        (root / folder).mkdir(parents=True, exist_ok=True)
    if not given.redraw:
        measure(given, find_programs, root / RESULTS)
    results = json.loads((root / RESULTS).read_text())
    if missing := [part for part in PARTS if part not in results["parts"]]:
        sys.exit(f"the documents are unchanged, since these parts have no results: {', '.join(missing)}. Repeat each with --only PART")
    write_documents(results, root)
    return 0
