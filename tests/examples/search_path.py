"""Lets the scripts of this folder import the modules of tests/support. Import it before them."""

import sys
from pathlib import Path

sys.path.insert(1, str(Path(__file__).resolve().parents[1] / "support"))
