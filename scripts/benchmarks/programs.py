"""Starts the programs of tests/bench and reads the lines of JSON that they print."""

import json
import os
import resource
import subprocess
import sys
import tempfile
from pathlib import Path


class ProgramFailed(Exception):
    pass


def progress(text):
    if sys.stderr.isatty():
        print(f"\r\033[K{text}", end="", file=sys.stderr, flush=True)


class Programs:
    def __init__(self, folder, patience_seconds):
        self.folder = folder
        self.patience_seconds = patience_seconds # timeout of a program
        self.cpus = sorted(os.sched_getaffinity(0))[:2]

    def lines(self, program, *options):
        """Runs a program to its end, and returns the measurements that it prints, one per line."""
        command = [str(self.folder / program), "--cpu", str(self.cpus[0]), *options]
        output, _ = self.wait(self.start(command), command)
        return [json.loads(line) for line in output.splitlines()]

    def lines_and_cpu(self, program, *options):
        """Like lines(), but also returns the processor time in seconds of the program and its children."""
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        lines = self.lines(program, *options)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return lines, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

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

    def round_trip(self, seconds):
        """Returns the line of a ping-pong of 64 bytes between blocking sockets on two CPUs. It has `p50_us` and `p99_us`."""
        with tempfile.TemporaryDirectory() as scratch:
            command = [str(self.folder / "rival_blocking"), "pingpong", "--seconds", str(seconds), "--port-file", f"{scratch}/port"]
            with self.start([*command, "--role", "server", "--cpu", str(self.cpus[-1])]) as server:
                try:
                    return self.finish(self.start([*command, "--role", "client", "--cpu", str(self.cpus[0])]), command)
                finally:
                    server.kill()


def measure_lines(programs, name, rounds, measured, options=lambda number: ()):
    """Runs a program `rounds` times, and returns its output lines, grouped by measurement. Stops at the first failure,
    and adds that failure to `measured`."""
    found = {}
    try:
        for number in range(rounds):
            progress(f"{name}: round {number + 1} of {rounds}")
            for line in programs.lines(name, *options(number)):
                found.setdefault((line["name"], line["unit"], line.get("rival")), []).append(line)
    except ProgramFailed as failure:
        measured.failures.append(str(failure))
    return found


def by_measure(lines):
    """Returns the values in a program's output lines, keyed by scene, label and unit."""
    return {(*line["name"].partition(": ")[::2], line["unit"]): line["value"] for line in lines}
