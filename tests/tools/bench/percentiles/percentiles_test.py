#!/usr/bin/env python3
"""Compares percentiles of phoenix::net::histogram with those of HdrHistogram for JavaScript, on the same samples.

  percentiles_test.py PROGRAM     PROGRAM is built from percentiles.cpp

Installs the npm package hdr-histogram-js in a temporary folder. Skipped (exit status 77) if that is not possible."""

import os
import random
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

PACKAGE = "hdr-histogram-js@3.0.1"
PERCENTILES = ("50", "75", "90", "99", "99.9", "99.99", "99.999", "100")
SAMPLES = 300_000
# The relative error is at most 1/32 for our histogram, and at most 1/1000 for HdrHistogram with 3 significant digits.
ERROR_MAX = 1 / 32 + 1 / 1000

SCRIPT = """
const hdr = require("hdr-histogram-js");
const all = hdr.build({ lowestDiscernibleValue: 1, highestTrackableValue: 1e12, numberOfSignificantValueDigits: 3, bitBucketSize: 64 });
for (const line of require("fs").readFileSync(0, "utf8").trim().split("\\n")) {
    all.recordValue(Number(line));
}
for (const percent of process.argv.slice(1)) {
    console.log(percent, all.getValueAtPercentile(Number(percent)));
}
"""


def distributions(draw):
    """Yields names and latencies in nanoseconds."""
    yield "log-normal", [int(draw.lognormvariate(10, 1)) for _ in range(SAMPLES)]
    yield "two peaks", [int(draw.gauss(*((20_000, 500) if draw.random() < 0.995 else (4_000_000, 90_000)))) for _ in range(SAMPLES)]
    yield "heavy tail", [int(10_000 * draw.paretovariate(1.2)) for _ in range(SAMPLES)]
    yield "small numbers", [draw.randrange(60) for _ in range(1000)]
    yield "one sample", [123_456_789]


def percentiles(command, samples, folder=None):
    done = subprocess.run([*command, *PERCENTILES], input="\n".join(map(str, samples)) + "\n", cwd=folder, check=True,
                          capture_output=True, text=True)
    return {percent: int(value) for percent, value in (line.split() for line in done.stdout.splitlines())}


def install(folder):
    if not shutil.which("npm") or not shutil.which("node"):
        return "Node.js is not installed"
    done = subprocess.run(["npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", PACKAGE], cwd=folder, capture_output=True,
                          text=True, timeout=120)
    return "" if done.returncode == 0 else f"npm cannot install {PACKAGE}: {done.stderr.strip()[-200:]}"


def main():
    program = Path(sys.argv[1]).resolve()
    seed = int(os.environ.get("PHOENIX_TEST_SEED", random.randrange(1 << 32)))
    print(f"PHOENIX_TEST_SEED={seed}")
    with tempfile.TemporaryDirectory() as folder:
        missing = install(folder)
        if missing:
            print(f"skipped: {missing}")
            return 77
        failures = 0
        for name, samples in distributions(random.Random(seed)):
            ours = percentiles([str(program)], samples)
            theirs = percentiles(["node", "-e", SCRIPT, "--"], samples, folder)
            for percent in PERCENTILES:
                if abs(ours[percent] - theirs[percent]) > theirs[percent] * ERROR_MAX:
                    print(f"{name}, {percent} %: expected about {theirs[percent]}, as HdrHistogram says, found {ours[percent]}")
                    failures += 1
        print(f"{failures} percentiles differ")
        return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
