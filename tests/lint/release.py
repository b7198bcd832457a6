"""The released commit, and how the tree differs from it. docs/reference/stability.md has the promises that begin there."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

COMMIT = "8f47eee35393e4e7f2a47e0b26c02d5621f915f0"


def git(root, *words, env=None):
    done = subprocess.run(["git", "-C", root, *words], capture_output=True, env=env)
    if done.returncode != 0:
        sys.exit(f"{done.stderr.decode()}expected a clone with its whole history, but `git {' '.join(words)}` has failed")
    return done.stdout


def parse_changes(output):
    words = iter(output.decode().split("\0"))
    for status in words:
        if status := status.strip()[:1]:
            path = next(words)
            yield status, path, next(words) if status == "R" else path


def changes(root, commit=COMMIT):
    """Yields (status, old path, new path) for each file of each later commit, and then for the uncommitted files."""
    options = ("--name-status", "--find-renames", "-l0", "-z")
    yield from parse_changes(git(root, "log", "--reverse", "--topo-order", "--format=", *options, f"{commit}..HEAD"))
    # Git finds a moved file only in the index. This uses one of its own.
    with tempfile.TemporaryDirectory() as folder:
        env = {**os.environ, "GIT_INDEX_FILE": str(Path(folder, "index"))}
        git(root, "read-tree", "HEAD", env=env)
        git(root, "add", "--intent-to-add", ".", env=env)
        yield from parse_changes(git(root, "diff", *options, "HEAD", env=env))


def old_files(root, commit=COMMIT):
    """Returns the paths of the commit's files, and all paths to which they have moved since."""
    old = set(git(root, "ls-tree", "-r", "-z", "--name-only", commit).decode().split("\0"))
    for status, source, target in changes(root, commit):
        if status == "R" and source in old:
            old.add(target)
    return old
