"""Compiles files with mistakes, and expects the errors that are quoted in them after `says:`."""

import re
import subprocess
import sys
from pathlib import Path


def compile_file(name):
    """Returns the expected texts, and the compiler's output without lines of source code."""
    compiler, include = sys.argv[1:]
    source = Path(__file__).parent / name
    result = subprocess.run([compiler, "-std=c++20", "-fsyntax-only", f"-I{include}",
                             *(["-ferror-limit=0"] if "clang" in Path(compiler).name else []), str(source)],
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return re.findall(r"// says: (.*)", source.read_text()), re.sub(r"(?m)^ +\d* \|.*$", "", result.stdout)


def main():
    expected, output = compile_file("mistakes.cpp")
    errors = re.findall(r"error: (.*)", output)
    missing = [words for words in expected if not any(words in error for error in errors)]
    if missing or not expected or len(errors) != len(expected):
        sys.exit(f"{output}\nexpected these errors and no others: {expected}")

    # The advice for an impossible policy is in a note that follows the error.
    expected, output = compile_file("field_mistakes.cpp")
    missing = [words for words in expected if words not in output]
    if missing or not expected:
        sys.exit(f"{output}\nexpected these texts, too: {missing}")


if __name__ == "__main__":
    main()
