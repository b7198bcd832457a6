"""The installed headers: replication/headers.txt lists the headers that users include, and those that they need in turn.

Users include the headers directly in replication/, those that the examples or the guides include, and `FURTHER`. CMake
and Meson read the list; --fix updates it.
"""

import re
import sys

import tree

LIST = "replication/headers.txt"
LIMIT = 131
FURTHER = ("admin/comparison.hpp", "causal/pure_store.hpp", "raft/group/lease_table.hpp", "shard/repair/merkle_tree.hpp")
INCLUDE = re.compile(r"^ *#include <phoenix/replication/(.+)>", re.MULTILINE)


def wanted(root, files):
    pending = [name for name in FURTHER if f"replication/{name}" in files]
    for path in files:
        if re.fullmatch(r"replication/\w+\.hpp", path):
            pending.append(path.removeprefix("replication/"))
        elif path.startswith(("examples/", "docs/", "tests/guides/")) and path.endswith((*tree.CODE, ".md")):
            pending += INCLUDE.findall(tree.read(root, path))
    found = set()
    while pending:
        name = pending.pop()
        if name not in found and f"replication/{name}" in files:
            found.add(name)
            pending += INCLUDE.findall(tree.read(root, f"replication/{name}"))
    return sorted(found)


def check(root, files):
    listed, needed = tree.read(root, LIST).splitlines(), wanted(root, files)
    findings = [tree.Finding(LIST, number, f"expected a header that users need, found '{name}'")
                for number, name in enumerate(listed, 1) if name not in needed]
    findings += [tree.Finding(f"replication/{name}", 1, f"expected this header in {LIST} (--fix adds it)")
                 for name in needed if name not in listed]
    if len(needed) > LIMIT:
        findings.append(tree.Finding(LIST, 1, f"expected at most {LIMIT} public headers, found {len(needed)}"))
    for name in needed:
        text = tree.read(root, f"replication/{name}")
        findings += [tree.Finding(f"replication/{name}", tree.line_of(text, advice.start()),
                                  "expected this header to include everything that its users need")
                     for advice in re.finditer(r"\b[Ii]nclude[\s/]+[\w/]+\.hpp", text)]
    return findings


if __name__ == "__main__":
    if sys.argv[1:] == ["--fix"]:
        content = "".join(name + "\n" for name in wanted(tree.root(), tree.list_files(tree.root())))
        if tree.read(tree.root(), LIST) != content:
            (tree.root() / LIST).write_text(content)
        sys.exit(0)
    sys.exit(tree.main(__doc__, check))
