#!/usr/bin/env python3
"""The example `presence` prints the lines that docs/guides/messages.md shows.

  presence_example.py PRESENCE
"""

import re
import signal
import subprocess
import sys
from pathlib import Path

import search_path  # noqa: F401
import judge
from peers.processes import ENDS_WITH_US, free_ports

DOCUMENT = Path(__file__).resolve().parents[2] / "docs/guides/messages.md"


def start(*arguments):
    return subprocess.Popen([*ENDS_WITH_US, sys.argv[1], *map(str, arguments)], stdout=subprocess.PIPE,
                            stderr=subprocess.DEVNULL, text=True)


if __name__ == "__main__":
    signal.alarm(60)
    expected = re.findall(r"^    (\w+ on node .*? in the lobby)", DOCUMENT.read_text(), re.MULTILINE)
    first, second = free_ports(2)
    ann = start(1, first, second, "Ann")
    found = [ann.stdout.readline().strip()]
    for ending in (signal.SIGINT, signal.SIGKILL):
        bob = start(2, second, first, "Bob")
        found.append(ann.stdout.readline().strip())
        bob.send_signal(ending)
        found.append(ann.stdout.readline().strip())
        bob.wait()
    ann.kill()
    judge.say("\n".join(found))
    if found != expected:
        sys.exit(f"expected {expected}")
