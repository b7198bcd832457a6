"""Runs the suite `net`. net_scenes.py lists the scenes, and the programs that are compared in each of them.
Every round runs these programs once."""

import os
import re
import resource
import sys
import tempfile
import time
from dataclasses import replace
from operator import sub
from pathlib import Path
from statistics import mean

from benchmarks.net_scenes import net_scenes
from benchmarks.programs import ProgramFailed, Programs, progress
from benchmarks.result import Measured, of_ratios, of_values

# The target of each result. It applies to the ratio, or to the value if there is no rival.
AIMS = {
    "ping-pong, one core: uring driver / C uring loop": ">= 0.98",
    "ping-pong, one core: uring driver / C uring loop, CPU": "<= 1.05",
    "ping-pong, one core: Asio driver / bare Asio": ">= 1.0",
    "ping-pong, two cores: Asio driver / bare Asio": ">= 0.95",
    "50 x 1, one core: uring driver / C uring loop": ">= 0.9",
    "50 x 32, one core: uring driver / C uring loop": ">= 0.95",
    "50 x 1, two cores: uring driver / C uring loop": ">= 0.9",
    "50 x 32, two cores: uring driver / C uring loop": ">= 0.95",
    "50 x 1, one core: uring driver / bare Asio": ">= 1.2",
    "50 x 32, one core: uring driver / bare Asio": ">= 1.2",
    "50 x 1, two cores: uring driver / bare Asio": ">= 0.95",
    "50 x 32, two cores: uring driver / bare Asio": ">= 0.95",
    "50 x 1, one core: Asio driver / bare Asio": ">= 0.95",
    "50 x 32, one core: Asio driver / bare Asio": ">= 0.95",
    "50 x 1, two cores: Asio driver / bare Asio": ">= 0.95",
    "50 x 32, two cores: Asio driver / bare Asio": ">= 0.95",
    "5,000 connections, 100 busy: uring driver / C uring loop": ">= 0.9",
    "5,000 connections, 100 busy: uring driver, memory per connection": "< 4096",
    "5,000 connections, 100 busy: Asio driver, memory per connection": "< 4096",
    "spawn and complete": "<= 25",
    "await a child": "<= 15",
    "post, same thread": "<= 15",
}
ALLOCATIONS_AIM = "0" # for all results whose names end in "allocations"


def aim_of(name):
    return ALLOCATIONS_AIM if name.endswith("allocations") else AIMS.get(name, "")


WITHOUT_RIVALS = ("phoenix_bench_micro", "phoenix_bench_steps")
DISTURBED_CORES = 0.1 # a run is disturbed if other programs use more cores than this


def needs_uring(contestant):
    return contestant.program.endswith("_uring") or contestant.options[:2] == ("--driver", "uring")


def built_without_uring(folder):
    """Returns True if `folder` belongs to a build without io_uring."""
    for parent in folder.parents:
        cache = parent / "CMakeCache.txt"
        if cache.exists():
            option = re.search(r"^PHOENIX_HAS_URING:\w+=(.*)$", cache.read_text(), re.MULTILINE)
            return option is not None and option[1] == "0"
    return not (folder / "rival_uring").exists()


def without_uring(scene, left_out):
    """Returns the scene without contestants that need io_uring, and adds their names to `left_out`."""
    left_out += [one.name for one in scene.contestants if needs_uring(one) and one.name not in left_out]
    return replace(scene, comparisons=tuple(pair for pair in scene.comparisons if not any(map(needs_uring, pair))))


def busy_seconds():
    """Returns the CPU time used since boot by the whole machine, and the CPU time of this script and its children."""
    fields = [int(word) for word in Path("/proc/stat").read_text().split("\n", 1)[0].split()[1:]]
    everybody = sum(fields[:3] + fields[5:8]) / os.sysconf("SC_CLK_TCK")
    return everybody, sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))


class Runner(Programs):
    def __init__(self, folder, seconds, patience):
        super().__init__(folder, seconds + 60)
        self.seconds = seconds
        self.patience = patience # maximum number of times that a disturbed run is repeated
        self.disturbance = [] # for each run in the results: how many cores other programs used

    def play(self, contestant, scene):
        """Runs a contestant, and repeats disturbed runs up to `patience` times. Returns the results of the least disturbed run."""
        best = None
        for _ in range(1 + self.patience):
            everybody, ours, clock = *busy_seconds(), time.monotonic()
            line = self.play_once(contestant, scene)
            everybody, ours, clock = *map(sub, busy_seconds(), (everybody, ours)), time.monotonic() - clock
            disturbance = max(0.0, everybody - ours) / clock
            if best is None or disturbance < best[0]:
                best = (disturbance, line)
            if disturbance < DISTURBED_CORES:
                break
        self.disturbance.append(best[0])
        return best[1]

    def play_once(self, contestant, scene):
        command = [str(self.folder / contestant.program), *scene.arguments, *contestant.options,
                   "--seconds", str(self.seconds)]
        if scene.arrangement == "one core":
            return self.finish(self.start(command + ["--cpu", str(self.cpus[0])]), command)
        server_cpu = self.cpus[1] if scene.arrangement == "two cores" else self.cpus[0]
        with tempfile.TemporaryDirectory() as scratch:
            command += ["--port-file", f"{scratch}/port"]
            server = self.start(command + ["--role", "server", "--cpu", str(server_cpu)])
            try:
                client = self.start(command + ["--role", "client", "--cpu", str(self.cpus[0])])
                line = self.finish(client, command)
                self.finish(server, command)
                return line
            finally:
                server.kill()
                server.communicate()


def compare(scene, ours, rival, runs, key, unit, suffix):
    name = f"{scene.name}: {ours.name} / {rival.name}{suffix}"
    return of_ratios(name, [run[key] for run in runs[ours]], unit, rival.name, [run[key] for run in runs[rival]],
                     scene=scene.name, label=ours.name + suffix, aim=aim_of(name))


def measure_scene(scene, runner, repeat, failures):
    runs = {contestant: [] for contestant in scene.contestants}
    broken = set()
    for number in range(repeat):
        start = number % len(scene.contestants)
        for contestant in scene.contestants[start:] + scene.contestants[:start]:
            if contestant in broken:
                continue
            progress(f"{scene.name}: round {number + 1} of {repeat}, {contestant.name}")
            try:
                runs[contestant].append(runner.play(contestant, scene))
            except ProgramFailed as failure:
                failures.append(str(failure))
                broken.add(contestant)
    results = []
    for ours, rival in scene.comparisons:
        if broken & {ours, rival}:
            continue
        results.append(compare(scene, ours, rival, runs, "rate", "messages/s", ""))
        results.append(compare(scene, ours, rival, runs, "cpu_ns_per_message", "ns/message", ", CPU"))
    for contestant in scene.contestants if scene.memory else ():
        if contestant not in broken:
            values = [run["rss_bytes_per_connection"] for run in runs[contestant]]
            label = f"{contestant.name}, memory per connection"
            name = f"{scene.name}: {label}"
            results.append(of_values(name, values, "bytes", scene=scene.name, label=label, aim=aim_of(name)))
    return results


def measure_alone(program, runner, repeat, failures):
    """Returns a result for each line that a program without a rival prints."""
    values = {}
    try:
        for number in range(repeat):
            progress(f"{program}: round {number + 1} of {repeat}")
            for line in runner.lines(program):
                values.setdefault((line["name"], line["unit"]), []).append(line["value"])
    except ProgramFailed as failure:
        failures.append(str(failure))
    return [of_values(name, found, unit, scene=program, label=name, aim=aim_of(name)) for (name, unit), found in values.items()]


def measure(given, find_programs):
    scenes = [scene for scene in net_scenes() if not given.only or given.only in scene.name]
    programs = [name for name in WITHOUT_RIVALS if not given.only or given.only in name]
    if not scenes and not programs:
        known = "; ".join([*(scene.name for scene in net_scenes()), *WITHOUT_RIVALS])
        sys.exit(f"no scene of net has '{given.only}' in its name; expected one of: {known}")
    folder = find_programs()
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s")
    runner = Runner(folder, given.seconds, 9 if given.patient else 0)
    if built_without_uring(folder):
        scenes = [without_uring(scene, measured.left_out) for scene in scenes]
    for scene in scenes:
        if scene.arrangement == "two cores" and len(runner.cpus) < 2:
            print(f"note: {scene.name} is left out, because it needs two CPUs", file=sys.stderr)
            continue
        measured.results += measure_scene(scene, runner, given.repeat, measured.failures)
    for program in programs:
        measured.results += measure_alone(program, runner, given.repeat, measured.failures)
    if runner.disturbance:
        measured.note = (f"Other work on the machine: {mean(runner.disturbance):.2f} cores on average, at most "
                         f"{max(runner.disturbance):.2f}.")
    return measured
