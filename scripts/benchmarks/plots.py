"""Draws the plots of docs/reference/performance.md. `scripts/bench report` runs it:

  python3 -m benchmarks.plots RESULTS.json FOLDER
"""

import json
import sys
from pathlib import Path
from statistics import median

import matplotlib
from matplotlib.figure import Figure

from benchmarks.selection import MEMORY_COURSE

COLOURS = {"Phoenix": "#d55e00", "Valkey": "#0072b2", "Redis": "#8fc7e8"}
OTHER_COLOUR = "#999999"
# Text stays text, and the same results give the same file.
matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "phoenix", "font.size": 9, "legend.frameon": False,
                            "axes.spines.top": False, "axes.spines.right": False})


def bars(axes, rows, suffix, title):
    """Draws the median and the range of each contestant, for the rows whose labels end in `suffix`."""
    rows = {label.removesuffix(suffix): row["values"] for label, row in rows.items() if label.endswith(suffix)}
    names = list(next(iter(rows.values())))
    height = 0.8 / len(names)
    for index, name in enumerate(names):
        rounds = [values[name] for values in rows.values()]
        axes.barh([row + (index + 0.5) * height - 0.4 for row in range(len(rows))], [median(each) for each in rounds], height,
                  xerr=[[median(each) - min(each) for each in rounds], [max(each) - median(each) for each in rounds]],
                  error_kw={"linewidth": 0.8}, color=COLOURS.get(name, OTHER_COLOUR), label=name)
    axes.set(yticks=range(len(rows)), yticklabels=list(rows), ylim=(len(rows) - 0.5, -0.5), xlabel=title)
    axes.locator_params(axis="x", nbins=5)
    axes.xaxis.set_major_formatter("{x:,g}")


def delay(figure, parts):
    left, right = figure.subplots(1, 2, sharey=True)
    bars(left, parts["delay"], ": p50", "p50 of the delay, µs")
    bars(right, parts["delay"], ": p99", "p99 of the delay, µs (logarithmic)")
    # One pause of the machine can multiply the p99 of a round by a hundred.
    right.set(xscale="log", xlim=10)
    right.xaxis.set_major_formatter("{x:,.0f}")


def requests(figure, parts):
    pipelined = {label: row for label, row in parts["requests"].items() if "not pipelined" not in label}
    left, right = figure.subplots(1, 2)
    bars(left, pipelined, ": CPU time", "CPU time for a pipelined request, µs")
    bars(right, pipelined, ": sent to the replica", "bytes sent to the replica")


def memory(figure, parts):
    axes = figure.subplots()
    for name, values in parts["steady"][MEMORY_COURSE]["values"].items():
        axes.plot(values, color=COLOURS[name], label=name)
    axes.set(xlabel="seconds under load", ylabel="resident bytes for a key", xlim=0, ylim=(0, 1.1 * axes.get_ylim()[1]))


def raft(figure, parts):
    left, right = figure.subplots(1, 2, sharey=True)
    bars(left, parts["raft"], ": rate", "writes a second")
    bars(right, parts["raft"], ": p99", "p99 of the latency, ms")


def main(results, folder):
    parts = json.loads(Path(results).read_text())["parts"]
    for draw, inches in ((delay, 2.4), (requests, 2.4), (memory, 2.0), (raft, 1.7)):
        figure = Figure(figsize=(7.5, inches), layout="constrained")
        draw(figure, parts)
        figure.axes[-1].legend(loc="upper left", bbox_to_anchor=(1, 1))
        figure.savefig(Path(folder, f"performance-{draw.__name__}.svg"), metadata={"Date": None, "Creator": None})


if __name__ == "__main__":
    main(*sys.argv[1:])
