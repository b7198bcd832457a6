"""Tests the command line of programs that run simulated scenarios: command_line.py PHOENIX_SIM ODD_SCENARIOS. The
arguments are the paths of two such programs."""

import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import time
import unittest

ODD = sys.argv.pop()
PROGRAM = sys.argv.pop()


def run(*words, program=PROGRAM, **environment):
    done = subprocess.run([program, *words], capture_output=True, text=True, timeout=300, env=os.environ | environment)
    return done.returncode, done.stdout + done.stderr


class CommandLine(unittest.TestCase):
    def test_the_error_for_an_invalid_argument_says_what_was_expected(self):
        for words, expected in {
            ("--scenario", "nothing"): "there is no scenario \"nothing\"; there are:\n  delta",
            ("--seeds", "9..3"): "expected the smaller seed first",
            ("--seeds", "1-3"): "a range such as 1..1000",
            ("--jobs", "0"): "--jobs",
            ("--jobs", "010", "--seeds", "1"): "--jobs: expected a whole number from 1 to 1024",
            ("--timeout", "0x10", "--seeds", "1"): "--timeout: expected a whole number",
            ("--seeds", "010"): "expected a seed",
            ("--plan", "/"): "cannot read /",
            ("--journal", "/dev/null/no"): "/dev/null/no",
        }.items():
            with self.subTest(words):
                status, said = run(*words)
                self.assertEqual(status, 2, said)
                self.assertIn(expected, said)

    def test_invalid_settings_are_named(self):
        with tempfile.TemporaryDirectory() as folder:
            plan = pathlib.Path(folder, "plan")
            for text, expected in {'latence = "1 s"': "there is no setting \"latence\"", "latency = 3": "a whole number and ns",
                                   "short_rate = 2000000": "short_rate", "short_rate = 010": "plan:1: short_rate",
                                   "# slow\nlatency": "plan:2: expected name = value",
                                   "disk.sync = '1 ms' # fast\n[disk]\nsync = '2 ms'":
                                       'plan:3: disk.sync = "2 ms": expected each setting only once'}.items():
                with self.subTest(text):
                    plan.write_text(text)
                    status, said = run("--plan", str(plan))
                    self.assertEqual(status, 2, said)
                    self.assertIn(expected, said)

    def test_the_printed_command_repeats_a_red_seed(self):
        with tempfile.TemporaryDirectory() as folder:
            # With this latency, no answer arrives in time, so all seeds are red.
            plan = pathlib.Path(folder, "plan")
            plan.write_text('latency = "1 min"\n')
            status, said = run("--scenario", "streams", "--seeds", "1..5", "--plan", str(plan), "--journal", folder)
            self.assertEqual(status, 1, said)
            self.assertIn("streams: 0 green, 5 red", said)
            seed, wrong = re.search(r"^RED seed (\d): (.+)$", said, re.M).groups()
            for name in (f"streams-{seed}.log", f"streams-{seed}.html"):
                self.assertIn(wrong, pathlib.Path(folder, name).read_text())
            again = subprocess.run(shlex.split(re.search(r"replay: (.*)$", said, re.M)[1]), capture_output=True, text=True)
            self.assertEqual(again.returncode, 1)
            self.assertIn(wrong, again.stdout)

    def test_for_each_reason_the_summary_shows_the_red_seed_with_the_fewest_events(self):
        with tempfile.TemporaryDirectory() as folder:
            status, said = run("--scenario", "fail", "--seeds", "1..99", "--jobs", "2", "--journal", folder, program=ODD)
            self.assertEqual(status, 1, said)
            self.assertEqual(re.findall(r"^RED (.*)$", said, re.M), ["seed 99: key 99 is lost", "seed 95: key 95 exists twice"])
            self.assertIn("80 seeds are red for this reason", said)
            self.assertIn("19 seeds are red for this reason", said)
            self.assertEqual({path.name for path in pathlib.Path(folder).iterdir()},
                             {"fail-99.log", "fail-99.html", "fail-95.log", "fail-95.html"})
            self.assertLess(said.count("\n"), 20, said)

    def test_many_kinds_of_failures_take_few_lines(self):
        with tempfile.TemporaryDirectory() as folder:
            status, said = run("--scenario", "fail", "--seeds", "200..299", "--journal", folder, program=ODD)
            self.assertEqual(status, 1, said)
            self.assertEqual(re.findall(r"^RED seed (\d+)", said, re.M), ["200", "299", "298"], "expected the fewest events first")
            self.assertIn("87 more seeds are red for other reasons", said)
            self.assertLess(said.count("\n"), 35, said)

    def test_the_files_of_a_red_seed_are_removed_once_it_is_green(self):
        with tempfile.TemporaryDirectory() as folder:
            def left_after(*words, **environment):
                run("--scenario", "fail", "--journal", folder, *words, program=ODD, **environment)
                return sorted(path.name for path in pathlib.Path(folder).iterdir())

            both = ["fail-7.html", "fail-7.log"]
            self.assertEqual(left_after("--seeds", "7"), both)
            # A run with other options does not touch the files.
            self.assertEqual(left_after("--seeds", "6..8", "--no-faults", PHOENIX_ODD_IS_MENDED="1"), both)
            self.assertEqual(left_after("--seeds", "6..8", PHOENIX_ODD_IS_MENDED="1"), [])

    def test_an_endless_seed_is_red_and_shows_its_last_event(self):
        with tempfile.TemporaryDirectory() as folder:
            begun = time.monotonic()
            status, said = run("--scenario", "hang", "--seeds", "1", "--timeout", "2", "--journal", folder, program=ODD)
            self.assertLess(time.monotonic() - begun, 30, "the program waits for a seed that never ends")
            self.assertEqual(status, 1, said)
            self.assertIn("seed 1 is slow", said)
            self.assertIn("RED seed 1: did not end within 2 s", said)
            self.assertRegex(said, r"--timeout 2 --seeds 1\n")
            self.assertRegex(said, r"last event: 0\.000000 +2 +note +goes to sleep")
            self.assertIn("goes to sleep", pathlib.Path(folder, "hang-1.log").read_text())

    def test_a_crash_makes_only_its_own_seed_red(self):
        with tempfile.TemporaryDirectory() as folder:
            status, said = run("--scenario", "crash", "--seeds", "1..9", "--journal", folder, program=ODD)
            self.assertEqual(status, 1, said)
            self.assertIn("RED seed 3: died: Aborted", said)
            self.assertIn("crash: 8 green, 1 red", said)
            log = pathlib.Path(folder, "crash-3.log").read_text()
            self.assertRegex(log, r"(?s)seed 3 aborts.*died: Aborted")

    def test_a_seed_that_is_not_deterministic_is_reported(self):
        status, said = run("--scenario", "differ", "--seed", "1", "--twice", program=ODD)
        self.assertEqual(status, 1, said)
        self.assertIn("the same seed behaved differently", said)
        with tempfile.TemporaryDirectory() as folder:
            status, said = run("--scenario", "differ", "--seed", "2", "--journal", folder, program=ODD)
            self.assertEqual(status, 1, said)
            self.assertIn("seed 2 behaved differently when it ran again", said)


if __name__ == "__main__":
    unittest.main()
