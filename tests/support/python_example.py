"""Makes the package in examples/python available to a test. Import this module before it.

The first argument of the test must be phoenix-peer in a build tree, which also has the code that flatc has generated.
"""

import os
import sys
from importlib.util import find_spec
from pathlib import Path

import judge  # noqa: F401
from peers.processes import ROOT

SYSTEM_PYTHON = "/usr/bin/python3"

if missing := [name for name in ("flatbuffers", "crc32c", "cryptography") if not find_spec(name)]:
    if sys.executable == SYSTEM_PYTHON or not os.path.exists(SYSTEM_PYTHON):
        # Continuous integration never gets here, since `scripts/install-dependencies all` requires the modules.
        print(f"skipped: expected the Python modules {', '.join(missing)}")
        sys.exit(77)
    # Only the system's interpreter finds the system's packages.
    os.execv(SYSTEM_PYTHON, [SYSTEM_PYTHON, "-B", *sys.argv])

if len(sys.argv) < 2 or not Path(sys.argv[1]).is_file():
    sys.exit(sys.modules["__main__"].__doc__)
SOURCES = ROOT / "examples" / "python"
BUILT_EXAMPLES = Path(sys.argv[1]).resolve().parents[2] / "examples"
BUILT_TESTS = BUILT_EXAMPLES.parent / "tests" / "examples"
GENERATED = BUILT_EXAMPLES / "python"
# These come first, so that an installed package cannot take their place.
sys.path[1:1] = [str(SOURCES), str(GENERATED)]
