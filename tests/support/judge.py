"""Shared code of the end-to-end tests: parses the command line, sets the length of a run, and reports the result.

Each test prints its random seed. To repeat a run, pass its seed with --seed. A test that fails exits with a
one-sentence error. A test is skipped (exit status 77) if it needs a tool that is not installed.

A short run must pass on a busy machine. So it is repeated if it misses one of the few time limits that are too tight to
allow for a paused process (see `Delayed`). No other failure is repeated.
"""

import argparse
import random
import shutil
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
# A test may import scripts/peers, and the tests of the tools.
sys.path[1:1] = [str(Path(__file__).resolve().parents[2] / folder)
                 for folder in ("scripts", "tests/tools/resp", "tests/tools/admin", "tests/tools/deploy")]

from peers.processes import Failed, best_of  # noqa: E402

SKIPPED = 77
SHORT_ATTEMPTS = 3


def skip(why):
    print(f"skipped: {why}")
    sys.exit(SKIPPED)


def tool(name, package="redis-tools"):
    return shutil.which(name) or skip(f"{name} is not installed (Debian: {package})")


def program_beside(peer, name):
    """Returns the path of phoenix-NAME in the build tree or the installation that `peer` belongs to."""
    folder = Path(peer).parent
    found = shutil.which(f"phoenix-{name}", path=f"{folder}:{folder.parent / name}")
    expect(found, f"expected phoenix-{name} in the same build as {peer}")
    return Path(found)


def say(text):
    print(text, flush=True)


def run(judge, description, rounds, short_rounds, add_options=lambda parser: None, unit="rounds"):
    """Parses the command line and calls `judge(given, random)`. The argument `given` has the attributes `program`,
    `rounds`, `seed` and `short`, and one attribute for each of the test's own options."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, metavar="PHOENIX_PEER", help="the program phoenix-peer")
    parser.add_argument(f"--{unit}", type=int, metavar="N", help=f"number of {unit} (default: {rounds}; {short_rounds} with --short)")
    parser.add_argument("--seed", type=int, metavar="N",
                        help="repeat the random choices of the run that printed this seed")
    parser.add_argument("--short", action="store_true", help="run for a few seconds, with generous time limits for a busy "
                        "machine")
    add_options(parser)
    given = parser.parse_args()
    given.program = given.program.resolve()
    setattr(given, unit, getattr(given, unit) or (short_rounds if given.short else rounds))
    given.seed = random.SystemRandom().randrange(1 << 32) if given.seed is None else given.seed
    say(f"seed {given.seed}")
    begun = time.monotonic()
    try:
        best_of(SHORT_ATTEMPTS if given.short else 1, lambda: judge(given, random.Random(given.seed)))
    except Failed as failure:
        sys.exit(f"FAILED: {failure}\n(seed {given.seed}, after {time.monotonic() - begun:.1f} s)")
    say(f"passed in {time.monotonic() - begun:.1f} s")


def run_timed(judge, description, seconds, short_seconds):
    """Like run(), with `seconds` instead of `rounds`."""
    run(judge, description, seconds, short_seconds, unit="seconds")


def expect(holds, what):
    if not holds:
        raise Failed(what)
