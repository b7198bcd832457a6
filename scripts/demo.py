"""Builds Phoenix and demonstrates it.

  scripts/demo [--stay]   starts three nodes of examples/peer/catalog.cpp, a service catalog. They show delta batches
                          through a partition and a crash, a Raft election, and a Merkle exchange that repairs a
                          damaged copy. The script checks each result, and fails if one is wrong
  scripts/demo net        exchanges messages between two event loops, one on io_uring and one on Asio
"""

import argparse
import signal
import subprocess
import sys
from pathlib import Path

from peers.processes import ROOT, Failed, build
from peers.story import demonstrate

# The build targets of each demo, with the paths of their programs in a build folder.
PROGRAMS = {"peers": {"example_catalog": "examples/catalog", "phoenix-admin": "tools/admin/phoenix-admin"},
            "net": {"example_echo-demo": "examples/echo-demo"}}
QUICK = ROOT / "build/quick"


def arguments():
    parser = argparse.ArgumentParser(prog="scripts/demo", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", nargs="?", choices=PROGRAMS, default="peers")
    parser.add_argument("--stay", action="store_true", help="keep the nodes running until Ctrl-C, and print the address "
                        "of their status page and some commands to try")
    parser.add_argument("--program", metavar="FILE", type=Path, help="build nothing, and use the programs of the build "
                        "or the installation that has FILE. Examples are not installed, so they then come from "
                        "build/quick")
    return parser.parse_args()


def find_built(path, known):
    """Returns the program that has `path` in a build folder, and belongs to the same build as the program `known`."""
    candidates = [known.with_name(Path(path).name), *(folder / path for folder in known.parents[:3]), QUICK / path]
    for each in candidates:
        if each.is_file():
            return each
    raise Failed(f"expected {path} in the build of {known}, or in {QUICK}: build it, or leave out --program")


def main():
    given = arguments()
    targets = PROGRAMS[given.what]
    if given.program is None:
        # scripts/test builds on these libraries. The demo does without the dependencies of the tests.
        build(" ".join(targets), "the demo", "quick", "-DPHOENIX_TESTS=OFF")
        programs = [QUICK / path for path in targets.values()]
    else:
        programs = [find_built(path, given.program.resolve(strict=True)) for path in targets.values()]
    if given.what == "net":
        return subprocess.run(programs).returncode
    demonstrate(*programs, given.stay)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Failed, OSError) as failure:
        sys.exit(f"\nscripts/demo failed: {failure}")
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)
