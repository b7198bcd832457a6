#!/usr/bin/env python3
"""The example trace-write prints the spans that docs/guides/tracing.md shows. Only the times may differ.

  trace_example.py TRACE_WRITE
"""

import re
import subprocess
import sys
from pathlib import Path

DOCUMENT = Path(__file__).resolve().parents[2] / "docs/guides/tracing.md"


def without_times(text):
    return re.sub(r"^ *\d+ us", "", text, flags=re.MULTILINE)


if __name__ == "__main__":
    expected = re.search(r"^```\n(node 1, .*?)^```", DOCUMENT.read_text(), re.DOTALL | re.MULTILINE)[1]
    found = subprocess.run([sys.argv[1]], capture_output=True, text=True, check=True, timeout=60).stdout
    if without_times(found) != without_times(expected):
        sys.exit(f"expected\n{expected}\nfound\n{found}")
