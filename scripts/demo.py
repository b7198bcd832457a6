"""Builds Phoenix and demonstrates it.

  scripts/demo [--stay]   starts three peers, which are servers for Redis clients. They count the words of three texts:
                          the first with a writer at each peer, the second while one peer is isolated, and the third
                          while one peer is killed. --stay keeps the peers running for redis-cli, and prints
                          the address of their status page
  scripts/demo net        exchanges messages between two event loops, one on io_uring and one on Asio

After each step, the first demo compares the content of the peers with its own count of the words, and fails if they
differ.
"""

import argparse
import signal
import subprocess
import sys
from pathlib import Path

from peers.processes import ROOT, Failed, build
from peers.words import demonstrate

# Build target, and path of the program in the build folder.
PROGRAMS = {"peers": ("phoenix-peer", "tools/resp/phoenix-peer"), "net": ("example_echo-demo", "examples/echo-demo")}


def arguments():
    parser = argparse.ArgumentParser(prog="scripts/demo", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", nargs="?", choices=PROGRAMS, default="peers")
    parser.add_argument("--stay", action="store_true", help="keep the peers running until Ctrl-C")
    parser.add_argument("--program", metavar="FILE", type=Path, help="run this program instead of building one")
    return parser.parse_args()


def main():
    given = arguments()
    target, name = PROGRAMS[given.what]
    program = given.program
    if program is None:
        # scripts/test builds on these libraries. The demo does without the dependencies of the tests.
        build(target, Path(name).name, "quick", "-DPHOENIX_TESTS=OFF")
        program = ROOT / "build" / "quick" / name
    if given.what == "net":
        return subprocess.run([program]).returncode
    demonstrate(program.resolve(), given.stay)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Failed, OSError) as failure:
        sys.exit(f"\nscripts/demo failed: {failure}")
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)
