"""Compiles files with mistakes, and expects the errors that are quoted in them after `says:`, and no others.

    try_mistakes.py COMPILER [FILE...]
"""

import re
import resource
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1]))
import tree

MEMORY_MAX = 4 << 30  # an error can send a compiler into an endless search


def check(name):
    compiler = sys.argv[1]
    source = Path(__file__).parent / name
    output = subprocess.run([compiler, "-std=c++20", "-fsyntax-only", *tree.include_flags(),
                             *(["-ferror-limit=0"] if "clang" in Path(compiler).name else []), str(source)],
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
    errors = re.findall(r"(?m)^\S+ (?:fatal )?error: (.*)", output)
    expected = re.findall(r"// says: (.*)", source.read_text())
    missing = []
    for words in expected:
        if found := next((error for error in errors if words in error), None):
            index = errors.index(found)
            # Newer versions of g++ report a failed consteval call in two lines; the second has the advice.
            has_introduction = index > 0 and errors[index - 1].startswith("call to consteval function")
            del errors[index - has_introduction:index + 1]
        else:
            missing.append(words)
    if missing or errors or not expected:
        sys.exit(f"{output}\n{name}: missing errors: {missing}\nunexpected errors: {errors}")


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_MAX, MEMORY_MAX))
    for file in sys.argv[2:] or ("mistakes.cpp", "field_mistakes.cpp"):
        check(file)
