"""Checks that the simulator finds the bug in each patch of this folder.

A patch begins with a description, and a line "Scenario: NAME". It is applied to a copy of the tree in build/mutations.
That scenario must then have a red seed, which must be green without the patch. If chance rarely leads to the bug, the
patch also or only has a line "Test: FOLDER/SUITE". It is then enough that this suite fails.
"""

import argparse
import datetime
import filecmp
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
COPY = ROOT / "build" / "mutations"
SIMULATOR = COPY / "build/quick/tests/simulation/phoenix-sim"
SEEDS = 2000
sys.path.insert(0, str(ROOT / "tests" / "lint"))

import tree  # noqa: E402


def run(*command, folder=COPY):
    done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}\nexpected this to succeed: {' '.join(map(str, command))}")


def apply(patch, *options, folder=COPY):
    run("patch", "-p1", "--force", "--fuzz=0", "--no-backup-if-mismatch", "--input", patch, *options, folder=folder)


def restore_copy():
    """Makes the copy equal to the tree. Equal files are left alone, so that they are not compiled again."""
    for name in tree.list_files(ROOT):
        if not (COPY / name).exists() or not filecmp.cmp(ROOT / name, COPY / name, shallow=False):
            (COPY / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, COPY / name)


def configure():
    """Takes the patched files out of their batches, so that each patch compiles only one file again."""
    patched = {name for patch in HERE.glob("*.patch") for name in re.findall(r"^\+\+\+ b/(\S+)", patch.read_text(), re.MULTILINE)}
    script = COPY / "patched_files.cmake"
    script.write_text(f"cmake_language(DEFER CALL set_source_files_properties {' '.join(sorted(patched))}\n"
                      "  DIRECTORY crdt replication PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)\n")
    run("cmake", "--preset", "quick", f"-DCMAKE_PROJECT_INCLUDE={script}")


def build(target="phoenix_sim"):
    run("cmake", "--build", "--preset", "quick", "--target", target)


def find_red_seed(scenario, unchanged):
    build()
    search = [SIMULATOR, "--scenario", scenario, "--seeds", f"1..{SEEDS}", "--jobs", str(os.cpu_count()), "--stop"]
    output = subprocess.run(search, cwd=COPY, capture_output=True, text=True).stdout
    red = re.search(r"^RED seed (\d+): .*$", output, re.MULTILINE)
    if red:
        run(unchanged, "--scenario", scenario, "--seeds", red[1])
    return red and f"{scenario}: {red[0]}"


def find_red_test(folder, suite):
    def fails():
        build(f"phoenix_tests_{folder}")
        program = COPY / f"build/quick/tests/{folder}/phoenix_tests_{folder}"
        return subprocess.run([program, f"--run_test={suite}"], cwd=COPY, capture_output=True).returncode != 0

    if not fails():
        return None
    restore_copy()
    if fails():
        sys.exit(f"expected {folder}/{suite} to pass without the patch")
    return f"{folder}/{suite} fails"


def is_found(patch, unchanged):
    scenario = re.search(r"^Scenario: (\w+)$", patch.read_text(), re.MULTILINE)
    test = re.search(r"^Test: (\w+)/(\w+)$", patch.read_text(), re.MULTILINE)
    restore_copy()
    apply(patch)
    found = scenario and find_red_seed(scenario[1], unchanged) or test and find_red_test(*test.groups())
    print(f"{patch.stem}: {found or 'NOT FOUND'}", flush=True)
    return bool(found)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help="patches to try, without .patch (default: all)")
    parser.add_argument("--check", action="store_true", help="only check that the patches still apply")
    parser.add_argument("--sample", type=int, metavar="N", help="try only N patches; each day continues after the last one")
    given = parser.parse_args()
    patches = [HERE / f"{name}.patch" for name in given.names] or sorted(HERE.glob("*.patch"))
    if given.sample:
        first = datetime.date.today().toordinal() * given.sample % len(patches)
        patches = (patches[first:] + patches[:first])[:given.sample]
    if given.check and not shutil.which("patch"):
        print("skipped: expected the program patch")
        sys.exit(77)
    for patch in patches:
        apply(patch, "--dry-run", folder=ROOT)
    if given.check:
        return
    restore_copy()
    configure()
    build()
    unchanged = shutil.copy(SIMULATOR, COPY / "unchanged-sim")
    if missed := [patch.stem for patch in patches if not is_found(patch, unchanged)]:
        sys.exit(f"not found: {', '.join(missed)}")


if __name__ == "__main__":
    main()
