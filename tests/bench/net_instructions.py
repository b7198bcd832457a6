"""Compares the cost of sockets in several installations: net_instructions.py PREFIX...

Prints the instructions of a round trip, or of 64 KiB of a stream, for both ends and without the kernel. The last row is
the CPU time by which a timer of 1 ms is late at worst, beside a saturated UDP socket and a saturated TCP stream.
Needs g++ and Valgrind. An installation of net alone is enough.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median


def output_of(*command, **options):
    return subprocess.run(list(map(str, command)), check=True, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          **options).stdout


def build(prefix, program):
    flags = output_of("pkg-config", "--cflags", "--libs", "phoenix_net",
                      env={**os.environ, "PKG_CONFIG_PATH": f"{prefix}/lib/pkgconfig"})
    output_of("g++", "-std=c++23", "-O2", Path(__file__).with_suffix(".cpp"), "-o", program, *flags.split())
    return program


def instructions(*command):
    """Subtracts a short run from a long one, which leaves out the start and the end."""
    def count(repetitions):
        report = output_of("valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null", *command,
                           repetitions)
        return int(re.search(r"I +refs: +([\d,]+)", report)[1].replace(",", ""))

    # The sizes in which a stream arrives vary from run to run.
    return median((count(2500) - count(500)) / 2000 for _ in range(3 if "stream" in command else 1))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as folder:
        programs = [build(prefix, f"{folder}/{index}") for index, prefix in enumerate(sys.argv[1:])]
        for driver in ("uring", "asio"):
            for work in ("ping-pong", "when_any", "stream", "udp"):
                counts = [instructions(each, driver, work) for each in programs]
                print(f"{driver:6}{work:10}", *(f"{each:8.0f} ({each / counts[0]:.3f})" for each in counts), flush=True)
            print(f"{driver:6}{'lateness':10}", *(f"{float(output_of(each, driver, 'lateness', 300)):13.2f} ms" for each in programs))
