"""A part of the suite `tls`: scenes of the suite `delta` with TLS and with authenticated frames, against links with neither."""

from benchmarks.programs import ProgramFailed, by_measure, progress
from benchmarks.result import of_ratios

PROGRAM = "phoenix_bench_delta"
SCENES = ("at will, 100 keys", "at will, 100,000 keys", "10,000/s, 100 keys", "newcomer, 100,000 entries")
PROTECTIONS = {"none": "unprotected", "tls": "TLS", "authenticated": "authenticated frames"}


def play(programs, scene, given):
    """Returns the values of all rounds, by label, unit and protection. The protections take turns at going first."""
    found, order = {}, list(PROTECTIONS)
    for number in range(given.repeat):
        progress(f"{scene}: round {number + 1} of {given.repeat}")
        for protection in order:
            lines = programs.lines(PROGRAM, "--far-cpu", str(programs.cpus[-1]), "--seconds", str(given.seconds),
                                   "--only", scene, "--protection", protection)
            for (_, label, unit), value in by_measure(lines).items():
                found.setdefault((label, unit), {}).setdefault(protection, []).append(value)
        order.append(order.pop(0))
    return found


def measure_links(programs, given, measured):
    """Adds the results to `measured`."""
    try:
        for scene in SCENES:
            title = f"delta, {scene}"
            if given.only and given.only not in title:
                continue
            for (label, unit), values in play(programs, scene, given).items():
                for protection in ("tls", "authenticated"):
                    name = f"{label}, {PROTECTIONS[protection]}"
                    aim = ">= 0.8" if protection == "tls" and unit == "/s" else ""
                    measured.results.append(of_ratios(f"{title}: {name}", values[protection], unit, PROTECTIONS["none"],
                                                      values["none"], scene=title, label=name, aim=aim))
    except ProgramFailed as failure:
        measured.failures.append(str(failure))
