"""Finds Valkey and Redis, the rivals of phoenix-peer. Distributions have older versions, so PATH is not searched."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

from benchmarks.programs import progress

NEWEST = "9.1.0"
NEWEST_REDIS = "8.8.0"
BUILD = Path(__file__).resolve().parents[2] / "build"


def install(name, version):
    """Returns the path of the server of "valkey" or "redis". Installs it below build/ if it is missing."""
    prefix, program = BUILD / f"{name}-{version}", f"{name}-server"
    server = prefix / "bin" / program
    if not server.exists():
        if shutil.which("micromamba") is None:
            sys.exit(f"the report needs {name.title()}: pass --{name} PATH/{program}, or install micromamba, which then fetches {version}")
        progress(f"installing {name.title()} {version} in {prefix}")
        done = subprocess.run(["micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", f"{program}={version}"],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if done.returncode != 0:
            sys.exit(f"{done.stdout}\nmicromamba could not install {name.title()} {version}: pass --{name} PATH/{program} instead")
    return server


def name_of(server, name):
    """Returns a name with a version, such as "Valkey 9.1.0"."""
    output = subprocess.run([server, "--version"], stdout=subprocess.PIPE, text=True).stdout
    version = re.match(rf"{name.title()} server v=(\S+)", output)
    if not version:
        sys.exit(f"--{name}: expected {name}-server, found a program with the version '{output.strip()}'")
    return f"{name.title()} {version[1]}"


class Valkey:
    """The paths `server` and `benchmark`, and a `name` such as "Valkey 9.1.0"."""

    def __init__(self, path=None):
        server = Path(path).absolute() if path else install("valkey", NEWEST)
        self.server, self.benchmark = str(server), str(server.with_name("valkey-benchmark"))
        for program in (self.server, self.benchmark):
            if shutil.which(program) is None:
                sys.exit(f"--valkey: expected valkey-server with valkey-benchmark beside it, but there is no program {program}")
        self.name = name_of(server, "valkey")


class Redis:
    """The path `server`, and a `name`. Can stand in for Valkey as a server."""

    def __init__(self, path=None):
        self.server = str(Path(path).absolute() if path else install("redis", NEWEST_REDIS))
        if shutil.which(self.server) is None:
            sys.exit(f"--redis: expected redis-server, but there is no program {self.server}")
        self.name = name_of(self.server, "redis")
