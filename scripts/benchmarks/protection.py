"""A part of the suite `tls`: scenes of the suite `delta` with TLS and with authenticated frames, against links with neither."""

import tempfile

from benchmarks import delta
from benchmarks.programs import ProgramFailed, progress
from benchmarks.resp import output_of
from benchmarks.result import of_ratios
from peers.processes import ROOT

SCENES = ("at will, 100 keys", "at will, 10,000 keys", "10,000/s, 100 keys", "newcomer, 100,000 entries")
PROTECTIONS = {"none": "unprotected", "tls": "TLS", "authenticated": "authenticated frames"}


def certify(folder, node):
    """Makes a certificate for a node of phoenix-bench, and returns the options that name it."""
    output_of([ROOT / "scripts" / "certs", folder, f"node{node}=phoenix://phoenix-bench/node/{node}"])
    return ("--node-certificate", f"{folder}/node{node}.crt", "--node-key", f"{folder}/node{node}.key",
            "--node-authorities", f"{folder}/authority.crt")


def play(programs, scene, given):
    """Returns the values of all rounds, by label, unit and protection. The protections take turns at going first."""
    found, order = {}, list(PROTECTIONS)
    with tempfile.TemporaryDirectory(prefix="phoenix-bench-") as scratch:
        server = certify(scratch, 1)
        clients = {"none": ("--frame-authentication", "off"), "tls": certify(scratch, 2), "authenticated": ()}
        for number in range(given.repeat):
            progress(f"{scene}: round {number + 1} of {given.repeat}")
            for protection in order:
                for (_, label, unit), value in delta.play(scene, given, programs.folder, clients[protection], server).items():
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
