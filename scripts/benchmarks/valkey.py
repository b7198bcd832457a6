"""Finds Valkey, the rival of phoenix-peer. Distributions have older versions, so PATH is not searched."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

from benchmarks.programs import progress

NEWEST = "9.1.0"
PREFIX = Path(__file__).resolve().parents[2] / "build" / f"valkey-{NEWEST}"


def install():
    """Returns the path of the newest valkey-server. Installs it below build/ if it is missing."""
    server = PREFIX / "bin" / "valkey-server"
    if not server.exists():
        if shutil.which("micromamba") is None:
            sys.exit(f"this suite needs Valkey: pass --valkey PATH/valkey-server, or install micromamba, which then fetches {NEWEST}")
        progress(f"installing Valkey {NEWEST} in {PREFIX}")
        done = subprocess.run(["micromamba", "create", "-y", "-p", PREFIX, "-c", "conda-forge", f"valkey-server={NEWEST}"],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if done.returncode != 0:
            sys.exit(f"{done.stdout}\nmicromamba could not install Valkey {NEWEST}: pass --valkey PATH/valkey-server instead")
    return server


class Valkey:
    """The paths `server` and `benchmark`, and a `name` such as "Valkey 9.1.0"."""

    def __init__(self, path=None):
        server = Path(path).absolute() if path else install()
        self.server, self.benchmark = str(server), str(server.with_name("valkey-benchmark"))
        for program in (self.server, self.benchmark):
            if shutil.which(program) is None:
                sys.exit(f"--valkey: expected valkey-server with valkey-benchmark beside it, but there is no program {program}")
        output = subprocess.run([server, "--version"], stdout=subprocess.PIPE, text=True).stdout
        version = re.match(r"Valkey server v=(\S+)", output)
        if not version:
            sys.exit(f"--valkey: expected valkey-server, found a program with the version '{output.strip()}'")
        self.name = f"Valkey {version[1]}"
