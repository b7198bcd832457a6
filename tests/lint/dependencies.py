"""Tests scripts/install-dependencies on imitated systems, whose compiler and package manager are small shell scripts."""

import os
import pty
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SCRIPT = ROOT / "scripts/install-dependencies"
# The compiler lacks the headers that match $LACKS, until apt-get has installed something.
PROGRAMS = {
    "g++": 'case $* in *print-file-name*) echo "$0" ;; *) ! grep "$LACKS" || [ -f installed ] ;; esac',
    "cmake": "echo cmake version 4.4.0",
    "ninja": "", "python3": "", "flatc": "", "pkg-config": "", "setpriv": "", "dnf": "", "pacman": "",
    "id": 'echo "${USER_ID:-1000}"',
    "sudo": ': >asked_for_root; exec "$@"',
    "apt-cache": r'''case $2 in libboost-dev) v=$BOOST ;; libboost1.81-dev) v=$BOOST_181 ;; g++) v=$GXX ;;
                     ccache | *-"$LLVM") v=4 ;; esac
                     printf '%s:\n  Installed: (none)\n  Candidate: %s\n' "$2" "${v:-(none)}"''',
    "apt-get": 'case $* in *--simulate*) echo "$PLAN" ;; *--yes*) [ -z "$OFFLINE" ] && echo "$*" >>installed ;; esac',
}
DEBIAN_12 = {"BOOST": "1.74.0.3", "BOOST_181": "1.81.0-5"}


def run(*arguments, without=(), answer=None, **system):
    """Returns the finished script, with the arguments of the installation, and whether it used sudo."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        for tool in ("bash", "env", "grep", "sed", "sort", "tr"):
            (folder / tool).symlink_to(shutil.which(tool))
        for program in PROGRAMS.keys() - without:
            (folder / program).write_text(f"#!/bin/sh\n{PROGRAMS[program]}\n")
            (folder / program).chmod(0o755)
        terminal = subprocess.DEVNULL
        if answer:
            try:
                keyboard, terminal = pty.openpty()
            except OSError as error:
                raise unittest.SkipTest(f"no pseudo-terminal: {error}")
            os.write(keyboard, answer)
        done = subprocess.run([SCRIPT, *arguments], cwd=folder, env={"PATH": name, "LACKS": "nothing", **system},
                              stdin=terminal, capture_output=True, text=True, timeout=60)
        done.installed = (folder / "installed").read_text().split() if (folder / "installed").exists() else []
        done.asked_for_root = (folder / "asked_for_root").exists()
        return done


class Dependencies(unittest.TestCase):
    def test_nothing_asks_for_root_if_only_optional_packages_are_missing(self):
        for without in ((), ("apt-get", "apt-cache", "sudo")):
            done = run("tests", without=without, LACKS=r"uring\|lz4\|snappy\|zstd\|httplib")
            self.assertEqual((done.returncode, done.asked_for_root), (0, False), done.stderr)
            self.assertRegex(done.stderr, r"optional packages: .*snappy.* clang ")

    def test_the_demo_needs_no_library_of_the_tests(self):
        self.assertEqual([run(use, "--check", LACKS="rapidcheck").returncode for use in ("demo", "tests")], [0, 1])

    def test_continuous_integration_requires_the_optional_packages(self):
        self.assertRegex(run("all", "--check", LACKS="snappy").stderr, r"missing or too old.*\n +libsnappy-dev patch ")

    def test_missing_packages_are_listed_if_they_cannot_be_installed(self):
        debian = "zlib1g-dev libboost-dev libboost-test-dev"
        for arguments, without, names in (((), ("apt-get", "apt-cache", "dnf", "pacman"), debian), ((), ("sudo",), debian),
                                          (("--check",), (), debian), ((), ("apt-get",), "zlib-devel boost-devel"),
                                          ((), ("apt-get", "dnf"), "zlib boost")):
            done = run("tests", *arguments, without=without, LACKS=r"zlib\|boost")
            self.assertEqual((done.returncode, done.asked_for_root), (1, False))
            self.assertIn(f"\n    {names}\n", done.stderr)

    def test_first_commands_on_a_fresh_system(self):
        done = run("tests", LACKS="boost", BOOST="1.83.0.2+b2", LLVM="22")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(" ".join(done.installed),
                         "--no-remove libboost-dev libboost-test-dev -.* --no-remove clang-22 lld-22 ccache clang-format-22$")

    def test_root_gets_clang_if_apt_has_it(self):
        self.assertEqual(run("demo", USER_ID="0", LLVM="23").installed[-3:], ["clang-23", "lld-23", "ccache"])
        self.assertEqual(run("demo", USER_ID="0", LLVM="21").installed[-2:], ["--no-remove", "ccache"])
        self.assertEqual(run("demo", USER_ID="0", LLVM="23", OFFLINE="yes").returncode, 0)

    def test_debian_12_gets_a_newer_boost_than_its_default(self):
        self.assertIn("libboost-test1.81-dev", run("tests", LACKS="boost", **DEBIAN_12).installed)

    def test_nothing_is_installed_if_the_compiler_would_still_be_too_old(self):
        done = run(LACKS="GNUC", GXX="4:14.2.0-1")
        self.assertEqual((done.returncode, done.installed), (1, []))
        self.assertIn("Put a newer g++ into PATH", done.stderr)
        self.assertIn("g++", run(LACKS="GNUC", GXX="4:16.1.0-3").installed)

    def test_packages_are_removed_only_with_consent(self):
        for answer, agrees in ((None, False), (b"\n", False), (b"y\n", True)):
            done = run(answer=answer, LACKS="boost", PLAN="Remv libboost1.74-dev [1.74.0]", **DEBIAN_12)
            self.assertEqual((done.returncode == 0, bool(done.installed)), (agrees, agrees))
            self.assertIn("would remove: libboost1.74-dev", done.stderr)


if __name__ == "__main__":
    unittest.main()
