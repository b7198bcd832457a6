"""Compiles files with mistakes, and expects the errors that are quoted in them after `says:`, and no others.

Only a "no matching function" may follow such an error. The output for each mistake must be short.

    try_mistakes.py COMPILER [FILE...]
"""

import math
import re
import resource
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1]))
import tree

MEMORY_MAX = 4 << 30  # an error can send a compiler into an endless search
# The files, and the lines of output that one of their mistakes may cause. Clang prints three lines for each step of a
# backtrace. So does g++, but its quotations of the source are not counted. Other versions word their notes differently, so
# only their errors are checked.
LINES_MAX = {
    "mistakes.cpp": {"g++ 16": 7, "clang 22": 15},
    "node_mistakes.cpp": {"g++ 16": 20, "clang 22": 37},
    "field_mistakes.cpp": {"g++ 16": 22, "clang 22": 45},
    "char_order_differs_on_arm.cpp": {"g++ 16": 16, "clang 22": 53},
}


def find_errors(lines):
    """Returns the index and the text of each error, except for those that belong to the error beside them."""
    errors, may_be_consequence = [], False
    for index, line in enumerate(lines):
        if found := re.match(r"\S+ (?:fatal )?error: (.*)", line):
            text = found[1]
            # g++ reports a failed consteval call in two lines; the second has the advice.
            if errors and errors[-1][1].startswith("call to consteval function"):
                errors.pop()
            if not (may_be_consequence and text.startswith("no matching ")):
                errors.append((index, text))
            may_be_consequence = text.startswith(("static assertion failed", "static_assert failed"))
    return errors


def check(name):
    compiler = sys.argv[1]
    family = "clang" if "clang" in Path(compiler).name else "g++"
    version = subprocess.check_output([compiler, "-dumpversion"], text=True).strip().split(".")[0]
    lines_max = LINES_MAX[name].get(f"{family} {version}", math.inf)
    source = Path(__file__).parent / name
    output = subprocess.run([compiler, "-std=c++23", "-fsyntax-only", *tree.include_flags(),
                             *(["-ferror-limit=0"] if family == "clang" else []), str(source)],
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
    # The chains of includes depend on the order of the headers, not on the mistake.
    lines = [line for line in output.splitlines() if not re.match(r"(In file included| +) from ", line)]
    if family == "g++":
        lines = [line for line in lines if not re.match(r" *(\d* \||[•*]$)", line)]
    errors = find_errors(lines)
    starts = [0, *(index for index, _ in errors), len(lines)]
    too_long = [lines[start] for start, end in zip(starts, starts[1:]) if end - start > lines_max]
    unexpected = [text for _, text in errors]
    expected = re.findall(r"// says: (.*)", source.read_text())
    missing = []
    for words in expected:
        if found := next((error for error in unexpected if words in error), None):
            unexpected.remove(found)
        else:
            missing.append(words)
    if missing or unexpected or too_long or not expected:
        sys.exit(f"{output}\n{name}: missing errors: {missing}\nunexpected errors: {unexpected}\n"
                 f"more than {lines_max} lines after: {too_long}")


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_MAX, MEMORY_MAX))
    for file in sys.argv[2:] or ("mistakes.cpp", "node_mistakes.cpp", "field_mistakes.cpp"):
        check(file)
