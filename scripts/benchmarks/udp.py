"""The suite `udp`: the CPU time of an echo server for each datagram, against bare Asio and a C loop."""

from benchmarks.programs import Programs, measure_lines
from benchmarks.result import Measured, of_ratios

RIVALS = ("bare Asio", "C loop")


def measure(_, given, find_programs):
    programs = Programs(find_programs().resolve(), 60 + 15 * given.seconds)
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s",
                        note="32 datagrams of 64 bytes are in flight. The C loop uses recvmmsg and sendmmsg.")
    found = measure_lines(programs, "phoenix_bench_udp", given.repeat, measured, lambda number: (
        "--seconds", str(given.seconds), "--rotate", str(number)))
    values = {(*name.split(": "), unit): [line["value"] for line in lines] for (name, unit, _), lines in found.items()}
    for (scene, label, unit), own in values.items():
        for rival in RIVALS if label not in RIVALS and (given.only or "") in f"{scene}: {label}" else ():
            aim = "<= 1.0" if rival == "bare Asio" else "<= 1.1" if label.endswith("batches") else ""
            measured.results.append(of_ratios(f"{scene}: {label} / {rival}", own, unit, rival, values[scene, rival, unit],
                                              scene=scene, label=label, aim=aim))
    return measured
