"""The recordings law: no commit changes, moves or removes a recording of stored data or of a user's program.

A later format adds a recording beside them. The recordings of the wire and of names may still change.
"""

import re
import sys

import release
import tree

FROZEN = re.compile(r"tests/compatibility/[^/]+/(?!(?:link\.|frames\.|names\.txt))")


def check(root, commit=release.COMMIT):
    """A change that was undone does no harm, so this compares each file with its first version."""
    first = {path: commit for path in release.git(root, "ls-tree", "-r", "--name-only", commit).decode().splitlines()}
    added = release.git(root, "log", "--reverse", "--no-renames", "--diff-filter=A", "--name-only", "--format=%x00%H",
                        f"{commit}..HEAD", "--", "tests/compatibility")
    for entry in added.decode().split("\0")[1:]:
        adding, *paths = filter(None, entry.splitlines())
        first = dict.fromkeys(paths, adding) | first
    return [tree.Finding(path, 1, f"expected the file of commit {since[:9]}: restore it, and add a new recording instead")
            for path, since in first.items() if FROZEN.match(path)
            if not (root / path).is_file() or (root / path).read_bytes() != release.git(root, "show", f"{since}:{path}")]


if __name__ == "__main__":
    sys.exit("\n".join(map(str, check(tree.root()))) or None)
