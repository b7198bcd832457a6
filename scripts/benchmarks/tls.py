"""The suite `tls`: throughput and round trips of tls_stream against a plain OpenSSL loop, and the memory of idle connections."""

from benchmarks.programs import Programs, measure_lines
from benchmarks.protection import measure_links
from benchmarks.result import Measured, of_ratios, of_values

PROGRAM = "phoenix_bench_tls"


def measure(_, given, find_programs):
    programs = Programs(find_programs().resolve(), 300)
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s")
    options = ("--seconds", str(given.seconds), *(["--only", given.only] if given.only else []))
    # The handshakes of the idle connections take long, and their memory is the same in every round.
    found = measure_lines(programs, PROGRAM, given.repeat, measured, lambda number: (
        *options, "--idle", "no" if number else "yes"))
    values = {(*name.split(": "), unit): [line["value"] for line in lines] for (name, unit, _), lines in found.items()}
    for (scene, label, unit), own in values.items():
        if label == "phoenix":
            measured.results.append(of_ratios(scene, own, unit, "OpenSSL", values[scene, "openssl", unit], scene=scene,
                                              label="tls_stream", aim=">= 0.95"))
        elif label == "openssl over a stream":
            measured.results.append(of_ratios(f"{scene}, same driver", values[scene, "phoenix", unit], unit, "OpenSSL over net::stream",
                                              own, scene=f"{scene}, same driver", label="tls_stream", aim=">= 0.95"))
        elif label != "openssl":
            measured.results.append(of_values(f"{scene}: {label}", own, unit, scene=scene, label=label, aim="< 24"))
    measure_links(programs, given, measured)
    return measured
