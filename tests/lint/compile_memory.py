"""Compiles two short examples, and fails if the compiler needs too much memory.

If it fails, look for a new include in a public header, or for a template that could be compiled once (`extern template`).
"""

import itertools
import os
import resource
import subprocess
import sys
from pathlib import Path

import tree

MIB_MAX = {"embed/hits.cpp": 342, "peer/hello-peer.cpp": 362} # in ascending order


def main():
    compiler = sys.argv[1]
    for (name, mib_max), level in itertools.product(MIB_MAX.items(), ("-O0", "-O2")):
        source = Path(__file__).parents[2] / "examples" / name
        subprocess.run([compiler, "-std=c++20", level, *tree.include_flags(), "-c", str(source), "-o", os.devnull],
                       env={**os.environ, "CCACHE_DISABLE": "1"}, check=True)
        mib = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss / 1024 # the peak of all compiler runs so far
        print(f"{name} {level}: {mib:.0f} MiB")
        if mib > mib_max:
            sys.exit(f"{source.name} at {level}: expected at most {mib_max} MiB, found {mib:.0f}")


if __name__ == "__main__":
    main()
