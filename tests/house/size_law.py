"""The size law: one concept per file, most files under 400 lines, none over 900.

The script enforces 400 lines in replication/ and 900 elsewhere. With --long, it only lists all files over 400 lines.
"""

import sys

import tree

LIMIT = 900
LONG = 400
KINDS = tree.CODE + (".py", ".cmake", ".txt", ".fbs")


def lines(root, files):
    for path in files:
        if path.endswith(KINDS):
            yield path, tree.read(root, path).count("\n")


def limit_of(path):
    return LONG if path.startswith("replication/") else LIMIT


def check(root, files):
    return [tree.Finding(path, count, f"expected at most {limit_of(path)} lines, found {count}")
            for path, count in lines(root, files) if count > limit_of(path)]


def long_files(root, files):
    return sorted(((count, path) for path, count in lines(root, files) if count > LONG), reverse=True)


def prove():
    """Tests the law on temporary files, since fixtures of 900 lines would be too long."""
    import tempfile
    from pathlib import Path
    with tempfile.TemporaryDirectory() as folder:
        sizes = {"net/long.cpp": LIMIT + 1, "net/short.cpp": LIMIT, "replication/long.cpp": LONG + 1, "replication/short.cpp": LONG}
        for path, count in sizes.items():
            (Path(folder) / path).parent.mkdir(exist_ok=True)
            (Path(folder) / path).write_text("\n" * count)
        found = [finding.path for finding in check(folder, list(sizes))]
    return [] if found == ["net/long.cpp", "replication/long.cpp"] else [f"expected the two long files, found {found}"]


if __name__ == "__main__":
    if sys.argv[1:] == ["--long"]:
        root = tree.root()
        for count, path in long_files(root, tree.list_files(root)):
            print(f"{path}: {count} lines")
        sys.exit()
    sys.exit(tree.main(__doc__, check, prove))
