#!/usr/bin/env python3
"""phoenix-bench measures correctly over a network, and its server survives clients that fail.

  network_test.py PHOENIX_BENCH [--own PROGRAM | --rivals [--rounds N] | --limits]

The client and the server run in two network namespaces, connected by a virtual Ethernet link of 1 Gbit/s. Each
scene (a function below) checks something that a user relies on. With --rivals, the test instead compares the results
with those of iperf3 and sockperf on links of 100 Mbit/s and 1 Gbit/s. With --limits, it checks that no workload reports
more than these links have carried. Both take minutes. The test is skipped (exit status 77) if it cannot create
namespaces.
"""

import argparse
import functools
import itertools
import json
import os
import re
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "scripts"))

from peers.processes import ENDS_WITH_US, Failed, best_of, expect_timely, interrupt, within  # noqa: E402

SKIPPED = 77
CLIENT, SERVER, SILENT = "10.0.0.1", "10.0.0.2", "10.0.0.9"
MTU = 1500
HEADERS = 20 + 32 # IPv4, and TCP with timestamps
FRAME = 14 # the header of an Ethernet frame
WIRE_FRAME = FRAME + 24 # adds the bytes that the kernel does not count: checksum, preamble and gap between frames
GIGABIT = 1e9
# Limits of the link: the rate in bits per second, and the burst (the bytes that may be sent at once after a pause).
# `FAST` simulates a wire of 1 Gbit/s. The rate of `FAST` is slightly lower, because the kernel does not count all the
# bytes that a wire transports. Its burst is large, to make up for pauses on a busy machine.
FAST = (GIGABIT * (MTU + FRAME) / (MTU + WIRE_FRAME), 512 << 10)
SLOW = (50e6, 8 << 10)
SPEEDS = {"100 Mbit/s": (FAST[0] / 10, 64 << 10), "1 Gbit/s": FAST}
LOST_SECONDS = 12 # the kernel notices after 6 s that the other machine does not answer
# One pause of the client or the server spoils a measurement, so it may be repeated. A wrong result stays wrong.
ATTEMPTS = 12


def say(text):
    print(text, flush=True)


def expect(holds, what):
    if not holds:
        raise Failed(what)


def skip(why):
    say(f"skipped: {why}")
    sys.exit(SKIPPED)


def need(package, *tools):
    for tool in tools:
        if not shutil.which(tool):
            skip(f"{tool} is not installed (Debian: {package})")


def quietly(*command):
    """Runs a command, shielded from Ctrl-C. Returns an error message, or an empty string if the command succeeds."""
    done = subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True,
                          start_new_session=True)
    return done.stderr.strip() or f"exit status {done.returncode}" if done.returncode else ""


class Link:
    """Two network namespaces, `client` and `server`, and the link between them. At the end of a `with` block, the
    processes in the namespaces are killed, and the namespaces are removed."""

    def __init__(self, program):
        self.program = os.path.abspath(program)
        name = f"phoenix-{os.getpid()}-{id(self):x}"
        self.spaces = {"client": f"{name}-client", "server": f"{name}-server"}
        self.processes = []
        self.folder = tempfile.TemporaryDirectory(prefix="phoenix-") # for the data of programs that are killed

    def __enter__(self):
        try:
            self.make()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for each in signal.SIGINT, signal.SIGTERM:
            signal.signal(each, signal.SIG_IGN) # another signal must not interrupt the cleanup
        for process in self.processes:
            process.kill()
            process.wait()
        for space in self.spaces.values():
            quietly("ip", "netns", "del", space)
        self.folder.cleanup()

    def make(self):
        client, server = self.spaces.values()
        steps = [("ip", "netns", "add", client), ("ip", "netns", "add", server),
                 ("ip", "link", "add", "eth0", "netns", client, "type", "veth",
                  "peer", "name", "eth0", "netns", server)]
        for space, address in ((client, CLIENT), (server, SERVER)):
            steps += [("ip", "-n", space, "address", "add", f"{address}/24", "dev", "eth0"),
                      ("ip", "-n", space, "link", "set", "lo", "up"),
                      ("ip", "-n", space, "link", "set", "eth0", "mtu", str(MTU), "up")]
        # Packets to this address are dropped without an answer, as a firewall may do.
        steps.append(("ip", "-n", client, "neighbour", "add", SILENT, "lladdr", "02:00:00:00:00:09", "dev", "eth0"))
        for step in steps:
            if error := quietly(*step):
                skip(f"this test needs root and network namespaces, but `{' '.join(step)}` failed: {error}")
        self.limit(*FAST)

    def limit(self, rate, burst, queue="50ms"):
        for space in self.spaces.values():
            if error := quietly("tc", "-n", space, "qdisc", "replace", "dev", "eth0", "root", "tbf",
                                "rate", f"{rate:.0f}bit", "burst", str(burst), "latency", queue):
                skip(f"this test needs the packet scheduler tbf, but tc failed: {error}")

    def sent_bytes(self, side):
        """Returns the bytes that have left a side, with all headers."""
        return json.loads(subprocess.check_output(["tc", "-n", self.spaces[side], "-s", "-j", "qdisc", "show", "dev", "eth0"]))[0]["bytes"]

    def retransmissions(self, side):
        """Returns the kernel's count for all connections of a side."""
        counters = self.start(side, "nstat", "-aszj", "TcpRetransSegs").communicate()[0]
        return json.loads(counters)["kernel"]["TcpRetransSegs"]

    def unplug(self):
        expect(not quietly("ip", "-n", self.spaces["client"], "link", "set", "eth0", "down"), "the link stays up")

    def start(self, side, *command):
        """Starts a program in a namespace. Its output and errors are read from `stdout` of the returned process."""
        made = subprocess.Popen([*ENDS_WITH_US, "ip", "netns", "exec", self.spaces[side], *map(str, command)],
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                text=True, start_new_session=True, cwd=self.folder.name)
        self.processes.append(made)
        return made

    def serve(self, side="server"):
        """Starts a phoenix-bench server, and waits until it listens."""
        made = self.start(side, self.program, "-s")
        expect("listens at" in made.stdout.readline(), "expected the server to listen")
        return made

    def ask(self, *options, host=SERVER, side="client"):
        """Runs a phoenix-bench client. Returns its exit status and output."""
        made = self.start(side, self.program, "-c", host, *options)
        try:
            output, _ = made.communicate(timeout=60)
        except subprocess.TimeoutExpired:
            raise Failed(f"expected the client to end within 60 s: {' '.join(map(str, options))}") from None
        return made.returncode, output

    def measure(self, *options):
        """Runs a test, and returns its result in the form that --json prints."""
        status, output = self.ask(*options)
        expect_timely("did not arrive (" not in output, f"expected all messages to arrive, found: {output}")
        expect(status == 0, f"expected the test {' '.join(map(str, options))} to succeed, found: {output}")
        return json.loads(output) if "--json" in options else read_table(output)


SCALES = {"ns": 1e-3, "us": 1, "ms": 1e3, "s": 1e6, "bit/s": 1, "kbit/s": 1e3, "Mbit/s": 1e6, "Gbit/s": 1e9}
RATES, TIMES = ("messages_per_s", "bits_per_s"), ("p50_us", "p99_us", "max_us")
INTERVAL = re.compile(r"\s*([\d.,]+) -\s*([\d.,]+) s (.*)")


def values(text):
    """Returns the numbers in a text such as "1,999  1.02 Mbit/s  88.1 us", converted to bits per second and microseconds."""
    return [float(number.replace(",", "")) * SCALES.get(unit, 1)
            for number, unit in re.findall(r"([\d.,]+)(?: ([a-zA-Z/]+))?", text)]


def read_table(output):
    """Converts the results that a terminal shows to the form that --json prints. Adds `rounding_s`, the largest
    rounding error of the times at which the intervals end."""
    read = {"intervals": [], "latency_us": {}, "rounding_s": 0.05}
    for line in output.splitlines():
        if interval := INTERVAL.match(line):
            begin, end, rest = interval.groups()
            read["intervals"].append({"from_s": float(begin), "to_s": float(end),
                                      **dict(zip((*RATES, "retransmissions", *TIMES), values(rest)))})
        elif line.startswith("total"):
            read["totals"] = dict(zip(RATES, values(line)))
        elif "arrived after the end" in line:
            read["totals"]["overdue"] = values(line.split(" that ")[0])[0]
        elif latency := re.match(r"  (min|mean|p[\d.]+|max) (.*)", line):
            read["latency_us"][latency[1]], = values(latency[2])
    expect("totals" in read, f"expected a line with the total, found: {output}")
    return read


def is_near(found, wanted, part):
    return abs(found - wanted) <= part * wanted


def check_intervals(result, least, most):
    """Checks that the intervals cover the measured time, which is between `least` and `most` seconds."""
    intervals, rounding = result["intervals"], result.get("rounding_s", 1e-6)
    ends = [0, *(each["to_s"] for each in intervals)]
    expect([each["from_s"] for each in intervals] == ends[:-1] and least - rounding <= ends[-1] <= most + rounding,
           f"expected intervals from 0 to between {least:.2f} and {most:.2f} s, found {ends}")


def check_agreement(result):
    """Checks that the intervals agree with the totals and latencies."""
    intervals, totals, rounding = result["intervals"], result["totals"], result.get("rounding_s", 0)
    seconds = intervals[-1]["to_s"]
    # The rates of a stream, which has no latencies, are timed by the server, and the intervals by the client. The two
    # agree only if neither side was paused.
    expect_rate = expect if result.get("latency_us") else expect_timely
    for name in RATES:
        mean = sum(each[name] * (each["to_s"] - each["from_s"]) for each in intervals) / seconds
        # A rounded end attributes some time to the wrong interval. That matters as much as the two rates differ.
        rates = [*(each[name] for each in intervals), totals[name]]
        blur = rounding * sum(abs(one - other) for one, other in itertools.pairwise(rates)) / seconds
        expect_rate(abs(mean - totals[name]) <= 0.03 * totals[name] + blur,
                    f"{name}: the intervals have a mean of {mean:.0f}, the total is {totals[name]:.0f}")
    if latencies := result.get("latency_us"):
        ascending = [latency for name, latency in latencies.items() if name != "mean"]
        expect(ascending == sorted(ascending), f"expected ascending latencies, found {ascending}")
        longest = max(each.get("max_us", 0) for each in intervals)
        expect(longest == latencies["max"] or (longest < latencies["max"] and totals.get("overdue")),
               f"the intervals have a maximum of {longest} us, the table has {latencies['max']} us")
    if histogram := result.get("histogram_ns"):
        counted = sum(count for _, count in histogram)
        due = sum(totals[name] for name in ("messages", "overwritten", "overdue", "missing"))
        expect(counted == due, f"the histogram has {counted} latencies of {due} messages")


def measure_rate(link, seconds, options, name, least, most):
    """Runs a test, and returns its rate `name`, which must be between `least` and `most`. A pause lowers the rate. A
    pause just before the measurement raises it, since the backlog is counted."""
    begun = time.monotonic()
    result = link.measure(*options, "-t", seconds, "-O", 0.3, "-i", 0.5)
    check_intervals(result, seconds, time.monotonic() - begun)
    check_agreement(result)
    end, rate = result["intervals"][-1]["to_s"], result["totals"][name]
    expect_timely(end <= 1.1 * seconds, f"expected the test to end after {seconds} s, found {end:.2f} s")
    expect_timely(least <= rate <= most, f"{' '.join(options)}: expected {least:,.0f} to {most:,.0f} {name}, found {rate:,.0f}")
    return rate


def measure_both(link, seconds, options, *limits):
    """Measures a rate twice, once with table output and once with JSON output. Returns both rates."""
    return [best_of(ATTEMPTS, measure_rate, link, seconds, each, *limits) for each in (options, (*options, "--json"))]


def stream_fills_the_link(link):
    possible = (MTU - HEADERS) / (MTU + WIRE_FRAME)
    found = [rate / GIGABIT for rate in measure_both(link, 1.5, ("stream",), "bits_per_s", 0.9 * GIGABIT, 0.95 * GIGABIT)]
    say(f"stream: {found[0]:.1%} and {found[1]:.1%} of 1 Gbit/s; {possible:.1%} are possible")


def offered_rates_are_kept(link):
    for workload, option, name, wanted in (("stream", "200M", "bits_per_s", 200e6),
                                           ("ping", "2k", "messages_per_s", 2000)):
        found = measure_both(link, 1, (workload, "-b", option, "--arrivals", "even"), name, 0.97 * wanted, 1.03 * wanted)
        say(f"{workload} -b {option}: {found[0]:,.0f} and {found[1]:,.0f} {name}")


def latency_includes_the_network(link):
    """On a slow link, a message of 100 packets takes a known time in each direction. The test does not use netem to
    add a delay, since many kernels lack it."""
    rate, burst = SLOW
    packets = 100
    least = 2 * (packets * (MTU + FRAME) - burst) * 8 / rate * 1e3
    link.limit(*SLOW)
    result = link.measure("ping", "-l", packets * (MTU - HEADERS), "-t", 1, "-O", 0.2, "--json")
    link.limit(*FAST)
    expect_timely("latency_us" in result, "expected round trips on the slow link")
    shortest, median = (result["latency_us"][name] / 1e3 for name in ("min", "p50"))
    expect(shortest >= 0.99 * least, f"expected a latency of at least {least:.1f} ms, found {shortest:.1f} ms")
    expect_timely(median <= 1.5 * least, f"expected a latency of not much more than {least:.1f} ms, found {median:.1f} ms")
    say(f"ping on a slow link: {median:.1f} ms; {least:.1f} ms are possible")


def retransmissions_are_counted_at_the_sender(link):
    """A short queue drops packets. The kernel's count also covers the start and the end of the connections."""
    link.limit(*SLOW, queue="1ms")
    for sender, receiver, *options in ("client", "server"), ("server", "client", "-R"):
        before = link.retransmissions(sender)
        result = link.measure("stream", *options, "-P", 8, "-t", 0.5, "-O", 0, "--json")
        found, counted = result[sender]["retransmissions"], link.retransmissions(sender) - before
        expect(found <= counted, f"expected at most {counted} retransmissions at the {sender}, found {found}")
        expect_timely(found > 10 * result[receiver]["retransmissions"], f"expected retransmissions at the {sender}, found {result}")
        say(f"retransmissions at the {sender}: {found}; its kernel has counted {counted}")


def nodes_exchange_state(link, workload):
    """The workload runs a node on each side, and links the nodes through the server's port number plus one."""
    for seconds in 0.5, 2, 8, 20: # a busy disk can delay the first writes for seconds
        result = link.measure(workload, "-t", seconds, "-O", 0, "-n", 1000, "--json")
        if rate := result["totals"]["messages_per_s"]:
            break
    expect(rate > 0, f"{workload}: expected some {result['unit']}, found none")
    each = result["client"]["received_bytes_per_message"]
    expect(each >= 64, f"{workload}: expected values of 64 bytes, found {rate:.0f} /s of {each:.1f} bytes")
    say(f"{workload}: {rate:,.0f} {result['unit']}/s, {each:.0f} bytes each")


def start_long_test(link):
    """Starts a client, and waits until it measures."""
    client = link.start("client", link.program, "-c", SERVER, "-t", 60, "-O", 0, "-i", 0.2)
    until_measuring(client)
    return client


def busy_server_refuses(link):
    """The server refuses a second client during the first client's test, but not after the first client is killed."""
    first = start_long_test(link)
    status, output = link.ask("-t", 0.1)
    expect(status == 1 and f"the server is busy with a test of {CLIENT}:" in output,
           f"expected a refusal, found: {output}")
    first.kill()
    next_test_after(link, time.monotonic(), 2, "the client was killed")


def next_test_after(link, since, seconds, event):
    within(seconds, lambda: link.ask("-t", 0.1, "-O", 0, host="127.0.0.1", side="server")[0] == 0,
           f"the server to accept the next test after {event}")
    say(f"after {event}, the server accepts the next test within {time.monotonic() - since:.1f} s")


def until_measuring(client):
    """Reads the output of a client up to its first interval, and returns this output."""
    output = line = ""
    while not INTERVAL.match(line):
        line = client.stdout.readline()
        expect(line, f"expected the client to show an interval, found: {output}")
        output += line
    return output


def an_interrupted_test_has_results(link):
    begun = time.monotonic()
    client = link.start("client", link.program, "-c", SERVER, "-t", 0, "-O", 0, "-i", 0.5)
    output = until_measuring(client)
    client.send_signal(signal.SIGINT)
    status = client.wait(30)
    took = time.monotonic() - begun
    output += client.stdout.read()
    expect(status == 0, f"expected the client to succeed, found exit status {status}: {output}")
    result = read_table(output)
    expect(len(result["intervals"]) > 1, f"expected the interrupted interval to be shown, found: {output}")
    check_intervals(result, 0.5, took)
    check_agreement(result)


def error_is_clear(link, host, port, seconds, error):
    begun = time.monotonic()
    status, output = link.ask("-p", port, host=host)
    took = time.monotonic() - begun
    expect(status == 1 and error in output and output.count("\n") == 1, f"expected the error '{error}', found: {output}")
    expect_timely(took <= seconds, f"expected the error '{error}' within {seconds} s, found it after {took:.1f} s")
    say(f"{took:.1f} s: {output.strip()}")


def errors_are_clear(link):
    for case in ((SERVER, 7802, 2, "connection refused"),
                 ("no-such-host.invalid", 7801, 2, "resolve no-such-host.invalid"),
                 ("10.1.1.1", 7801, 2, "no route to that address"),
                 (SILENT, 7801, LOST_SECONDS, "no firewall drops packets")):
        best_of(3, error_is_clear, link, *case)


def own_type_stays_within_the_link(program):
    """A user's benchmark overloads a slow link, and writes its report."""
    with Link(program) as link:
        link.limit(*SLOW)
        link.serve()
        result = link.measure("-l", "1K", "-P", 64, "-t", 0.5, "-O", 0.1, "--json", "--report", "own.html")
        totals, carried = result["totals"], link.sent_bytes("server")
        expect_timely(totals["messages"] > 0, f"expected some writes, found {totals}")
        expect_timely(totals["bits_per_s"] <= SLOW[0], f"expected at most the speed of the link, found {totals}")
        expect(totals["messages"] * 1024 <= carried, f"expected at most {carried:,} bytes, found {totals}")
        expect("offer" in Path(link.folder.name, "own.html").read_text(), "expected the report to name the type")
        say(f"{result['options']['type']}: {totals['bits_per_s'] / 1e6:.1f} of {SLOW[0] / 1e6:.0f} Mbit/s")


def check_all(program):
    with Link(program) as link, Link(program) as unplugged:
        unplugged.serve()
        client = start_long_test(unplugged)
        unplugged.unplug()
        since = time.monotonic()
        link.serve()
        errors_are_clear(link)
        next_test_after(unplugged, since, LOST_SECONDS, "a client was unplugged")
        output, _ = client.communicate(timeout=LOST_SECONDS)
        expect(client.returncode == 1 and "phoenix-bench: " in output,
               f"expected an error of the client, found: {output}")
        busy_server_refuses(link)
        an_interrupted_test_has_results(link)
        stream_fills_the_link(link)
        offered_rates_are_kept(link)
        best_of(ATTEMPTS, latency_includes_the_network, link)
        for workload in "delta", "join", "durable", "raft":
            best_of(3, nodes_exchange_state, link, workload)
        best_of(ATTEMPTS, retransmissions_are_counted_at_the_sender, link)


# The flags of the guide, with values that overload the link if they can.
LOADS = ("stream", "stream -R -P 8", "stream -b 5G", "ping -l 1K --pipeline 1000", "ping -l 4M -P 16", "ping -l 8K -b 30k",
         "delta -l 1K --pipeline 100", "delta -l 1K -b 50000", "delta -l 1K -P 256", "delta -l 8K -P 1000 -b 30k",
         "delta -l 1K -P 1000 --json-values --compression zstd", "delta -l 1K -P 1000 --compression zlib --frame-authentication off",
         "cluster -l 1K --pipeline 100", "cluster -l 1K -b 50000", "cluster -l 1K -P 256", "cluster -l 1K -P 1000 --json-values",
         "join -l 1K -n 20000", "join -l 1K -n 20000 --json-values", "converge -l 8K -n 10000", "repair -l 8K -n 10000",
         "durable -l 16K -P 64", "durable -l 16K -P 64 -b 20k", "raft -l 16K -P 64", "raft -l 16K -P 64 -b 20k",
         "resp -l 16K -n 100 -P 16 --pipeline 16", "resp -l 1M -n 100 --command PING --pipeline 100")


def stays_within_the_link(link, rate, load):
    """Compares the reported payload with the link's speed, and with the bytes that the kernels have sent. A cluster has
    a node at each end."""
    workload, *options = load.split()
    host = f"{SERVER},{CLIENT}" if workload == "cluster" else SERVER
    before = sum(map(link.sent_bytes, link.spaces))
    status, output = link.ask(workload, *options, "-t", 3, "--json", host=host)
    carried = sum(map(link.sent_bytes, link.spaces)) - before
    expect(output.startswith("{"), f"{load}: expected a result, found: {output}")
    result = json.loads(output.splitlines()[0])
    totals = result["totals"]
    say(f"  {load}: {totals['bits_per_s'] / 1e6:,.1f} Mbit/s, {totals['messages_per_s']:,.0f} /s; "
        f"{totals['overwritten']:,} overwritten, {totals['missing']:,} missing, exit status {status}")
    expect(status == ("failure" in result), f"{load}: expected the exit status to agree with the result")
    expect(totals["bits_per_s"] <= rate, f"{load}: expected at most the speed of the link")
    has_random_values = "--json-values" not in options and "PING" not in options
    payload = totals["messages"] * result["options"]["bytes"] if has_random_values else totals["bits_per_s"] / 8 * totals["seconds"]
    expect(payload <= carried, f"{load}: expected at most {carried:,} bytes, found {payload:,.0f}")


def check_limits(program):
    need("redis-server", "redis-server")
    with Link(program) as link:
        link.serve()
        link.serve("client")
        link.start("server", "redis-server", "--protected-mode", "no", "--save", "")
        for speed, (rate, burst) in SPEEDS.items():
            say(speed)
            link.limit(rate, burst)
            for load in LOADS:
                stays_within_the_link(link, rate, load)


def compare(name, unit, rounds, limit, ours, theirs):
    """Measures alternately with the two programs, and compares their median results."""
    found = [(ours(), theirs()) if each % 2 else (theirs(), ours())[::-1] for each in range(rounds)]
    own, other = (statistics.median(column) for column in zip(*found))
    say(f"{name}: {own:,.4g} {unit}, ratio {own / other:.3f} (median of {rounds} rounds)")
    expect(is_near(own, other, limit),
           f"expected a difference of at most {limit:.0%}, found {own:g} and {other:g} {unit}")


def compare_rivals(program, rounds):
    need("iperf3", "iperf3")
    need("sockperf", "sockperf")
    with Link(program) as link:
        link.serve()
        link.start("server", "iperf3", "-s", "-p", 5201)
        link.start("server", "sockperf", "server", "--tcp", "-i", SERVER, "-p", 5202)
        for port in 5201, 5202:
            within(5, lambda port=port: link.start("server", "ss", "-Hltn", "sport", "=", port).communicate()[0],
                   "iperf3 and sockperf to listen")

        def iperf3(*options):
            output, _ = link.start("client", "iperf3", "-c", SERVER, "-p", 5201, "-t", 2, "-O", 1, *options,
                                   "--json").communicate(timeout=30)
            return json.loads(output)["end"]["sum_received"]["bits_per_second"] / 1e6

        def sockperf():
            output, _ = link.start("client", "sockperf", "ping-pong", "--tcp", "--full-rtt", "-i", SERVER, "-p", 5202,
                                   "-m", 64, "-t", 2).communicate(timeout=30)
            return float(re.search(r"percentile 50.000 = +([\d.]+)", output)[1])

        def stream(*options):
            return link.measure("stream", *options, "-t", 2, "--json")["totals"]["bits_per_s"] / 1e6

        for speed, limits in SPEEDS.items():
            link.limit(*limits)
            for options in (), ("-R",):
                compare(f"{' '.join(('stream', *options))} and iperf3 at {speed}", "Mbit/s", rounds, 0.03,
                        functools.partial(stream, *options), functools.partial(iperf3, *options))
        compare("ping and sockperf", "us", rounds, 0.15,
                lambda: link.measure("ping", "-t", 2, "--json")["latency_us"]["p50"], sockperf)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, metavar="PHOENIX_BENCH", help="the program phoenix-bench")
    parser.add_argument("--own", type=Path, metavar="PROGRAM", help="also check the example bench-mine")
    parser.add_argument("--rivals", action="store_true", help="compare with iperf3 and sockperf")
    parser.add_argument("--limits", action="store_true", help="check all workloads against the bytes on the link")
    parser.add_argument("--rounds", type=int, default=7, metavar="N", help="rounds of each comparison (default: 7)")
    given = parser.parse_args()
    need("iproute2", "ip", "tc")
    signal.signal(signal.SIGTERM, interrupt)
    begun = time.monotonic()
    try:
        if given.rivals:
            compare_rivals(given.program.resolve(), given.rounds)
        elif given.limits:
            check_limits(given.program.resolve())
        else:
            check_all(given.program.resolve())
            if given.own:
                best_of(3, own_type_stays_within_the_link, given.own.resolve())
    except Failed as failure:
        sys.exit(f"FAILED: {failure}\n(after {time.monotonic() - begun:.1f} s)")
    say(f"passed in {time.monotonic() - begun:.1f} s")


if __name__ == "__main__":
    main()
