"""The law of new code: each file that the released commit lacked passes the linters of its language.

C++ passes clang-tidy 22 with .clang-tidy. Python passes ruff with ruff.toml, and outside tests/ also mypy --strict.
A moved file counts as old. With files as arguments, this checks those, whether they are new or not.
"""

import functools
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import release
import tree

BUILD = tree.root() / "build/lint"
PYTHON_LINTERS = ("ruff=0.16", "mypy=2.3")
SOURCES = (".cpp", ".cc", ".cxx")
CPLUSPLUS = (*SOURCES, ".hpp", ".h", ".hh", ".hxx")
DIAGNOSTIC = re.compile(r"^(?P<path>\S[^:\n]*):(?P<line>\d+):(?:\d+:)? (?!note: )(?P<message>.*)$", re.MULTILINE)


def run(*command):
    done = subprocess.run(command, cwd=tree.root(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}\nexpected this to succeed: {shlex.join(map(str, command))}")
    return done.stdout


def findings_of(root, command, env=None):
    done = subprocess.run(command, cwd=root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=env)
    if done.returncode == 0:
        return []
    found = [tree.Finding(os.path.relpath(root / each["path"], root), int(each["line"]), each["message"])
             for each in DIAGNOSTIC.finditer(done.stdout)]
    return found or [tree.Finding(Path(command[0]).name, 1, f"ended with status {done.returncode}: {done.stdout}")]


# --- C++.

@functools.cache
def translation_units():
    """Returns the flags and the sources of each translation unit in a build. Also generates the build's headers."""
    # By default, a generated header waits for all libraries of its target.
    run("cmake", "--preset", "quick", "-B", BUILD, "-DCMAKE_CXX_COMPILER=clang++-22", "-DCMAKE_ADD_CUSTOM_COMMAND_DEPENDS_EXPLICIT_ONLY=ON")
    run("ninja", "-C", BUILD, *re.findall(r"^([^/].*\.h(?:pp)?): CUSTOM", run("ninja", "-C", BUILD, "-t", "targets", "all"), re.M))
    units = []
    for entry in json.loads((BUILD / "compile_commands.json").read_text()):
        words, file = shlex.split(entry["command"]), Path(entry["file"])
        if file.suffix == ".c":
            continue
        included = re.findall(r'^#include "(.*)"', file.read_text(), re.M) if file.parent.name == "Unity" else [file]
        units.append((words[1:words.index("-o")], {tree.root() / name for name in included}))
    return units


def group_by_unit(paths):
    """Returns (flags, paths) for each group of files that can be checked as one translation unit.

    Sources share a group if they share a batch of the unity build. Any other file takes the flags of the nearest source."""
    units = translation_units()
    groups = defaultdict(list)
    for path in paths:
        def nearness(index, path=path):
            return max(len(Path(os.path.commonpath([path, source])).parts) for source in units[index][1])

        index = max(range(len(units)), key=nearness)
        is_apart = path.suffix in SOURCES and path not in units[index][1]
        groups[index, path if is_apart else None].append(path)
    return [(units[index][0], members) for (index, _), members in groups.items()]


def tidy(root, flags, paths, reported):
    with tempfile.TemporaryDirectory() as folder:
        # The analyzer looks into included sources only if the main file has this name.
        unit = Path(folder, "UnifiedSource.cpp")
        unit.write_text("".join(f'#include "{path}" // NOLINT(bugprone-suspicious-include)\n' for path in paths))
        return findings_of(root, ["clang-tidy-22", "--quiet", f"--config-file={tree.root() / '.clang-tidy'}",
                                  f"--header-filter=^({reported})$", unit, "--", *flags, "-w"])


def check_cplusplus(root, files):
    paths = [(root / name).resolve() for name in files if name.endswith(CPLUSPLUS)]
    if not paths:
        return []
    # Each unit reports on all files, since a template shows its faults only where it is instantiated.
    reported = "|".join(re.escape(str(path)) for path in paths)
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        return [each for found in pool.map(lambda group: tidy(root, *group, reported), group_by_unit(paths)) for each in found]


# --- Python.

@functools.cache
def python_linters():
    prefix = BUILD / "-".join(PYTHON_LINTERS).replace("=", "")
    if not (prefix / "bin/mypy").exists():
        if not shutil.which("micromamba"):
            sys.exit("expected micromamba in PATH, to install ruff and mypy")
        run("micromamba", "create", "--yes", "--prefix", prefix, "--override-channels", "--channel", "conda-forge", *PYTHON_LINTERS)
    return prefix / "bin"


def is_python(root, name):
    return name.endswith(".py") or not Path(name).suffix and re.match(r"#!.*python", tree.read(root, name))


def check_python(root, files):
    names = [name for name in files if is_python(root, name)]
    if not names:
        return []
    found = findings_of(root, [python_linters() / "ruff", "check", "--no-cache", "--output-format=concise",
                               "--config", tree.root() / "ruff.toml", *names])
    env = {**os.environ, "MYPYPATH": f"{tree.root() / 'scripts'}:{tree.root() / 'examples/python'}"}
    for name in names:
        if not name.startswith("tests/"):
            # Old modules have no annotations, so new ones may call functions without them.
            found += findings_of(root, [python_linters() / "mypy", "--strict", "--allow-untyped-calls", "--follow-imports=silent",
                                        "--explicit-package-bases", "--python-version=3.10", f"--cache-dir={BUILD / 'mypy'}", name], env)
    return found


def check(root, files):
    if root == tree.root() and len(sys.argv) == 1:
        files = sorted(set(files) - release.old_files(root))
        print(f"new_code: {len(files)} files are new", flush=True)
    return check_python(root, files) + check_cplusplus(root, files)


def prove():
    """Runs the fixtures, and then moves a file in two steps, after which git no longer sees its origin."""
    wrong = tree.prove_on_fixtures("new_code", check)
    with tempfile.TemporaryDirectory() as name:
        def commit(**contents):
            for path in Path(name).glob("*.py"):
                path.unlink()
            for stem, numbers in contents.items():
                Path(name, f"{stem}.py").write_text("".join(f"print({number})\n" for number in numbers))
            if "uncommitted" not in contents:
                release.git(name, "add", "--all")
                release.git(name, "-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "--message=step")

        release.git(name, "init")
        commit(first=range(100))
        commit(second=range(30, 130), added=range(1000, 1100))
        commit(third=range(60, 160), uncommitted=range(1000, 1100))
        old = release.old_files(name, "HEAD~")
        if "third.py" not in old or "uncommitted.py" in old:
            wrong.append(f"expected only the file that has moved twice to be old, found {old}")
    return wrong


if __name__ == "__main__":
    sys.exit(tree.main(__doc__, check, prove))
