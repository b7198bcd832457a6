"""Compiles examples/hello-peer.cpp, and fails if the compiler needs more than 300 MiB.

If it fails, look for a new include in a public header, or for a template that could be compiled once (`extern template`).
"""

import os
import resource
import subprocess
import sys
from pathlib import Path

MIB_MAX = 300


def main():
    compiler, include = sys.argv[1:]
    source = Path(__file__).parents[2] / "examples" / "hello-peer.cpp"
    for level in ("-O0", "-O2"):
        subprocess.run([compiler, "-std=c++20", level, f"-I{include}", "-c", str(source), "-o", os.devnull],
                       env={**os.environ, "CCACHE_DISABLE": "1"}, check=True)
        mib = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss / 1024 # the peak of all compiler runs so far
        print(f"{level}: {mib:.0f} MiB")
        if mib > MIB_MAX:
            sys.exit(f"{source.name} at {level}: expected at most {MIB_MAX} MiB, found {mib:.0f}")


if __name__ == "__main__":
    main()
