"""Starts the programs of tests/bench and reads the lines of JSON that they print."""

import json
import os
import subprocess
import sys
from pathlib import Path


class ProgramFailed(Exception):
    pass


def progress(text):
    if sys.stderr.isatty():
        print(f"\r\033[K{text}", end="", file=sys.stderr, flush=True)


def rotated(contestants, number):
    """Returns the items of a dictionary in the order for the round `number`."""
    items = list(contestants.items())
    return items[number % len(items):] + items[:number % len(items)]


def find_programs(build_dir, programs):
    """Returns the folder of a build's benchmarks. Exits if one of the programs is missing."""
    build_dir = Path(build_dir).resolve()
    folder = build_dir / "tests" / "bench"
    for program in programs:
        path = (folder / program).resolve()
        if not path.is_file():
            sys.exit(f"--build-dir {build_dir}: expected a build folder of Phoenix with benchmarks, but there is no {path}\n"
                     f"To build them: cmake --build {build_dir} --target phoenix_benchmarks\n"
                     "A rival is built only if CMake has found its library: see scripts/install-dependencies bench")
    return folder


class Programs:
    def __init__(self, folder, patience_seconds):
        self.folder = folder
        self.patience_seconds = patience_seconds # timeout of a program
        self.cpus = sorted(os.sched_getaffinity(0))[:2]

    def lines(self, program, *options):
        """Like output(), for a program of the build, which is pinned to the first CPU."""
        return self.output(self.folder / program, "--cpu", self.cpus[0], *options)

    def output(self, *words):
        """Runs a command to its end, and returns the measurements that it prints, one per line."""
        command = [str(word) for word in words]
        output, _ = self.wait(self.start(command), command)
        return [json.loads(line) for line in output.splitlines()]

    @staticmethod
    def start(command):
        try:
            return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        except OSError as error:
            raise ProgramFailed(f"{Path(command[0]).name} cannot be started: {error.strerror}") from None

    def wait(self, process, command):
        try:
            output, errors = process.communicate(timeout=self.patience_seconds)
        except subprocess.TimeoutExpired:
            process.kill()
            process.communicate()
            output, errors = "", "did not end"
        if process.returncode != 0 or errors == "did not end":
            words = " ".join([Path(command[0]).name, *command[1:]])
            raise ProgramFailed(f"{words}: status {process.returncode}: {errors.strip()}")
        return output, errors

    def finish(self, process, command):
        """Returns the last line that a program printed."""
        output, _ = self.wait(process, command)
        return json.loads(output.splitlines()[-1])
