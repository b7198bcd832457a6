"""Compiles mistakes.cpp, and expects exactly the errors that are quoted in that file after `says:`."""

import re
import subprocess
import sys
from pathlib import Path


def main():
    compiler, include = sys.argv[1:]
    source = Path(__file__).parent / "mistakes.cpp"
    expected = re.findall(r"// says: (.*)", source.read_text())
    result = subprocess.run([compiler, "-std=c++20", "-fsyntax-only", f"-I{include}", str(source)],
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    errors = re.findall(r"error: (.*)", result.stdout)
    missing = [words for words in expected if not any(words in error for error in errors)]
    if missing or not expected or len(errors) != len(expected):
        sys.exit(f"{result.stdout}\nexpected these errors and no others: {expected}")


if __name__ == "__main__":
    main()
