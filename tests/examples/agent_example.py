#!/usr/bin/env python3
"""The example `agent` prints the lines that docs/guides/agents.md shows.

  agent_example.py AGENT
"""

import re
import subprocess
import sys
import textwrap
from pathlib import Path

import search_path  # noqa: F401
import judge
from peers.processes import ENDS_WITH_US, free_ports

DOCUMENT = Path(__file__).resolve().parents[2] / "docs/guides/agents.md"

if __name__ == "__main__":
    expected = textwrap.dedent(re.search(r"^    Three nodes start\.\n(    .*\n)+", DOCUMENT.read_text(), re.MULTILINE)[0])
    found = subprocess.run([*ENDS_WITH_US, sys.argv[1], *map(str, free_ports(3))], stdout=subprocess.PIPE, text=True,
                           timeout=120, check=True).stdout
    judge.say(found)
    if found != expected:
        sys.exit(f"expected:\n{expected}")
