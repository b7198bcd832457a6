"""The options law: the reference explains each supported option of a node. Guides and short examples do without
`tuning`.

An option is a field of node_options, or of a struct of options.hpp that is reachable from there.
"""

import re
import sys

import tree

HEADER = "replication/include/phoenix/replication/options.hpp"
TUNING_HEADER = "replication/include/phoenix/replication/detail/tuning.hpp"
SUPPORTED_HEADER = re.compile(r"\w+/include/(?!.*/detail/).*\.hpp")
PAGE = "docs/reference/options.md"
WITHOUT_TUNING = ("README.md", "docs/tutorial.md", "docs/guides/", "examples/", "tests/guides/")

STRUCT = re.compile(r"^struct (\w+) \{$(.*?)^\};", re.MULTILINE | re.DOTALL)
FIELD = re.compile(r"^    (?!void )(\w[^=;\n]*?) (\w+)(?: =[^;]*|\{[^;]*\})?;", re.MULTILINE)
TUNING = re.compile(r"(?:\.|->|::|`)tuning\b|\btuning\.\w|\w_tuning\b")


def options_of(structs, name, path=""):
    """Yields the path and the position in the header of each option of a struct."""
    for field in FIELD.finditer(structs[name][2]):
        if nested := [word for word in re.findall(r"\w+", field[1]) if word in structs]:
            yield from options_of(structs, nested[0], f"{path}{field[2]}.")
        elif path + field[2] != "tuning":
            yield path + field[2], structs[name].start(2) + field.start(2)


def check(root, files):
    header, page = tree.strip_comments(tree.read(root, HEADER)), tree.read(root, PAGE)
    options = dict(options_of({match[1]: match for match in STRUCT.finditer(header)}, "node_options"))
    for option, position in options.items():
        if f"`{option}`" not in page:
            yield tree.Finding(HEADER, tree.line_of(header, position), f"expected `{option}` in {PAGE}")
    tuning = tree.strip_comments(tree.read(root, TUNING_HEADER)) if TUNING_HEADER in files else ""
    unstable = set(re.findall(r"(?m)^    \w[^=;\n]* (\w+_\w+) =", tuning))
    for path in files:
        if SUPPORTED_HEADER.fullmatch(path):
            unstable -= set(re.findall(r"\w+", tree.strip_comments(tree.read(root, path))))
    pattern = re.compile("|".join([TUNING.pattern, *(f"`{name}`" for name in unstable)]))
    for path in files:
        text = tree.read(root, path) if path.startswith(WITHOUT_TUNING) else ""
        for match in pattern.finditer(text):
            yield tree.Finding(path, tree.line_of(text, match.start()), "expected a supported option, found tuning")


if __name__ == "__main__":
    sys.exit(tree.main(__doc__, check))
