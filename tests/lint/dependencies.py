"""Tests scripts/install-dependencies on imitated systems, whose compiler and package manager are small shell scripts."""

import os
import pty
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/install-dependencies"
# The compiler lacks the headers that match $LACKS, until apt-get has installed something.
PROGRAMS = {
    "g++": 'case $* in *print-file-name*) echo "$0" ;; *) ! grep "$LACKS" || [ -f installed ] ;; esac',
    "cmake": "echo cmake version 3.31.6",
    "ninja": "", "patch": "", "python3": "", "flatc": "", "pkg-config": "",
    "id": "echo 1000",
    "sudo": ': >asked_for_root; exec "$@"',
    "apt-cache": r'''case $2 in libboost-dev) v=$BOOST ;; libboost1.81-dev) v=$BOOST_181 ;; ccache) v=4 ;; esac
                     printf '%s:\n  Installed: (none)\n  Candidate: %s\n' "$2" "${v:-(none)}"''',
    "apt-get": 'case $* in *--simulate*) echo "$PLAN" ;; *--yes*) echo "$*" >installed ;; esac',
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
    def test_nothing_asks_for_root_if_only_optional_tools_are_missing(self):
        for without in ((), ("apt-get", "apt-cache", "sudo")):
            done = run(without=without)
            self.assertEqual((done.returncode, done.asked_for_root), (0, False), done.stderr)

    def test_missing_packages_are_listed_if_they_cannot_be_installed(self):
        for arguments, without in (((), ("apt-get", "apt-cache")), ((), ("sudo",)), (("--check",), ())):
            done = run(*arguments, without=without, LACKS=r"zstd\|boost")
            self.assertEqual((done.returncode, done.asked_for_root), (1, False))
            self.assertIn("\n    libzstd-dev libboost-dev libboost-test-dev\n", done.stderr)

    def test_first_commands_on_debian_13(self):
        done = run(LACKS="boost", BOOST="1.83.0.2+b2")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(done.installed[-4:], ["--no-remove", "libboost-dev", "libboost-test-dev", "ccache"])

    def test_debian_12_gets_a_newer_boost_than_its_default(self):
        self.assertIn("libboost-test1.81-dev", run(LACKS="boost", **DEBIAN_12).installed)

    def test_packages_are_removed_only_with_consent(self):
        for answer, agrees in ((None, False), (b"\n", False), (b"y\n", True)):
            done = run(answer=answer, LACKS="boost", PLAN="Remv libboost1.74-dev [1.74.0]", **DEBIAN_12)
            self.assertEqual((done.returncode == 0, bool(done.installed)), (agrees, agrees))
            self.assertIn("would remove: libboost1.74-dev", done.stderr)


if __name__ == "__main__":
    unittest.main()
