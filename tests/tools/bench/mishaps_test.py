#!/usr/bin/env python3
"""phoenix-bench reports a full disk, a missing reader, a suspended client and other mishaps, and recovers from them.

  mishaps_test.py PHOENIX_BENCH

Each scene (a function below) runs programs in a shell. Most mishaps are caused with redirections, pipes and `ulimit`.
"""

import argparse
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "scripts"))

from peers.processes import ENDS_WITH_US, Failed, best_of, claim, expect_timely, free_ports, within  # noqa: E402

HOST = "127.0.0.1"
CERTS = Path(__file__).resolve().parents[3] / "scripts" / "certs"
BRIEF = "-t 0.1 -O 0"
LOST = "did not arrive ("


class Shell:
    """Runs shell commands in a temporary folder. In these commands, $BENCH is the path of phoenix-bench. Kills all
    commands at the end of a `with` block."""

    def __init__(self, program):
        self.folder = tempfile.TemporaryDirectory()
        self.environment = {**os.environ, "BENCH": str(program)}
        self.processes = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.wait()
        self.folder.cleanup()

    def start(self, command):
        made = subprocess.Popen([*ENDS_WITH_US, "bash", "-c", f"set -o pipefail; {command}"], cwd=self.folder.name,
                                env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True)
        self.processes.append(made)
        return made

    def serve(self, before="", options=""):
        """Runs the shell commands in `before`, then starts a server. Returns the options that a client needs."""
        port, = free_ports(1)
        while not claim(port + 1): # for the node of the server
            port, = free_ports(1)
        server = self.start(f"{before} exec $BENCH -s -B {HOST} -p {port} {options}")
        expect("listens at", server.stdout.readline())
        return f"-c {HOST} -p {port}"

    def run(self, command, status=0, seconds=30):
        """Runs a command and returns its output. The command must exit with `status` within `seconds`."""
        process = self.start(command)
        try:
            output, _ = process.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            raise Failed(f"expected an end within {seconds} s: {command}") from None
        expect_timely(status != 0 or LOST not in output, f"expected all messages to arrive: {command}\n{output}")
        if process.returncode != status:
            raise Failed(f"expected exit status {status}, found {process.returncode}: {command}\n{output}")
        return output


def expect(text, output):
    if text not in output:
        raise Failed(f"expected '{text}', found: {output}")


def lost_results_are_an_error(shell):
    """Each client has its own server, since a server stays busy until it notices that a client has failed."""
    for options in f"{BRIEF} > /dev/full", f"{BRIEF} --json > /dev/full", "-t 60 -i 0.1 | head -1":
        expect("cannot write the results", shell.run(f"$BENCH {shell.serve()} {options}", status=1))


def results_do_not_reach_a_connection(shell):
    """If standard output is closed, a connection could get descriptor 1, and would then receive the results."""
    server = shell.serve()
    client = shell.start(f"exec $BENCH {server} -t 60 >&-")
    files = Path(f"/proc/{client.pid}/fd")
    within(30, lambda: len(list(files.iterdir())) > 6, "the client to connect")
    expect("/dev/null", os.readlink(files / "1"))


def a_failed_test_leaves_no_report(shell):
    port, = free_ports(1)
    expect("connection refused", shell.run(f"$BENCH -c {HOST} -p {port} --report new.html", status=1))
    if (Path(shell.folder.name) / "new.html").exists():
        raise Failed("expected no report of a test that has failed")


def limits_on_open_files_are_raised_or_explained(shell):
    server = shell.serve("ulimit -Sn 64;")
    shell.run(f"ulimit -Sn 64; $BENCH {server} -P 100 {BRIEF}")
    expect("--parallel: expected at most 32, since this process",
           shell.run(f"ulimit -n 64; $BENCH {server} -P 100 {BRIEF}", status=1))
    expect("--parallel: expected at most 32, since the server",
           shell.run(f"$BENCH {shell.serve('ulimit -n 64;')} -P 100 {BRIEF}", status=1, seconds=5))


def a_suspended_client_does_not_occupy_the_server(shell):
    server = shell.serve()
    client = shell.start(f"exec $BENCH {server} -t 60 -O 0 -i 0.1")
    while " s " not in client.stdout.readline():
        pass
    client.send_signal(signal.SIGSTOP)
    expect("the server is busy", shell.run(f"$BENCH {server} {BRIEF}", status=1))
    within(30, lambda: shell.start(f"$BENCH {server} {BRIEF}").wait() == 0 or time.sleep(0.2),
           "the server to end the test")
    client.send_signal(signal.SIGCONT)
    output, _ = client.communicate(timeout=30)
    expect("phoenix-bench: ", output)


def used_ports_are_named(shell):
    port = int(shell.serve().split()[-1])
    while not claim(port - 1):
        port = int(shell.serve().split()[-1])
    expect("--port: expected a free port", shell.run(f"$BENCH -s -B {HOST} -p {port}", status=1))
    other = shell.start(f"exec $BENCH -s -B {HOST} -p {port - 1}")
    expect("listens at", other.stdout.readline())
    expect(f"also needs port {port} of the server", shell.run(f"$BENCH -c {HOST} -p {port - 1} delta", status=1))


def link_local_addresses_need_an_interface(shell):
    if Path("/proc/net/if_inet6").exists():
        expect("needs its interface", shell.run("$BENCH -c fe80::1", status=1))
        expect("needs its interface", shell.run("$BENCH -s -B fe80::1", status=1))
        expect("expected the name or the index of an interface", shell.run("$BENCH -c fe80::1%absent", status=1))
    else:
        print("left out: link-local addresses, since this machine has no IPv6", flush=True)


def a_silent_redis_server_is_reported(shell):
    with socket.create_server((HOST, 0)) as silent:
        port = silent.getsockname()[1]
        expect("the server does not reply", shell.run(f"$BENCH -c {HOST} -p {port} resp", status=1))


def a_test_without_messages_has_no_latencies(shell):
    """The only message is sent at the start of the warm-up. It is counted only if its reply is delayed beyond that."""
    output = shell.run(f"$BENCH {shell.serve()} -b 0.01 --arrivals even -t 0.1 -O 0.2 --json")
    result = json.loads(output)
    expect_timely(result["totals"]["messages"] + result["totals"]["overdue"] == 0, f"expected no messages, found: {output}")
    if "latency_us" in result:
        raise Failed(f"expected no latencies, found: {output}")


def link_settings_are_stated_or_refused(shell):
    def files(name):
        return f"--node-certificate certs/{name}.crt --node-key certs/{name}.key --node-authorities certs/authority.crt"

    shell.run(f"'{CERTS}' certs server=phoenix://phoenix-bench/node/1 client=phoenix://phoenix-bench/node/2")
    server = shell.serve(options=files("server"))
    delta = f"$BENCH {server} delta {BRIEF}"
    expect("TLS off, encryption on, compression auto.", shell.run(delta))
    expect("TLS on, compression auto.", shell.run(f"{delta} {files('client')}"))
    output = shell.run(f"{delta} --frame-authentication off --compression zlib --json")
    for setting in ('"tls":false', '"frame_authentication":false', '"compression":"zlib"', "encryption off, compression zlib"):
        expect(setting, output)
    expect("phoenix://phoenix-bench/node/2", shell.run(f"{delta} {files('server')}", status=1))
    expect("start it with --node-certificate", shell.run(f"$BENCH {shell.serve()} delta {files('client')}", status=1))
    expect("expected a workload with nodes", shell.run(f"$BENCH {server} ping {files('client')}", status=1))
    expect("--compression: expected auto", shell.run(f"{delta} --compression gzip", status=1))


def values_for_disks_are_incompressible(shell):
    """Complements the simulated test bench_faster_than_cable, since these workloads need real folders."""
    server = shell.serve()
    for workload in ("durable", "raft"):
        # On a busy disk, a short run can end before its first write is durable.
        for seconds in (0.3, 2, 10):
            result = json.loads(shell.run(f"$BENCH {server} {workload} -t {seconds} -O 0 -l 4K --compression zlib --json"))
            if sent := result["client"].get("sent_bytes_per_message", 0):
                break
        expect_timely(sent > 3000, f"{workload}: expected about 4 KiB per message, found {sent} bytes")


def a_cluster_is_measured_after_a_wrong_address(shell):
    servers = [f"{HOST}:{shell.serve().split()[-1]}" for _ in range(3)]
    bench, absent = f"$BENCH -c {','.join(servers)}", f"{HOST}:{free_ports(1)[0]}"
    expect(f"phoenix-bench: {absent}: ", shell.run(f"{bench},{absent}", status=1))
    within(30, lambda: shell.start(f"{bench} {BRIEF}").wait() == 0, "the servers to accept the next test")
    output = shell.run(f"{bench} {BRIEF}")
    for text in "per delivery", *(f"\n  {server} " for server in servers):
        expect(text, output)
    result = json.loads(shell.run(f"{bench} -t 0.3 -O 0 -l 4K --json"))
    expect(str(servers), str([node["address"] for node in result["nodes"]]))
    for part in result["totals"], *result["nodes"], *result["intervals"]:
        expect_timely(part.get("bytes_per_delivery", 0) > 3000, f"expected about 4 KiB per delivery, found {part}")


def an_overloaded_server_keeps_replying(shell):
    """No machine reaches this rate. Large values make each write slow."""
    output = shell.run(f"$BENCH {shell.serve()} delta -b 20M -l 64K {BRIEF} --json 2> errors", status=1)
    errors = Path(shell.folder.name, "errors").read_text()
    expect_timely("more than 50 million" not in errors, f"expected a test of 0.1 s, found: {errors}")
    expect(LOST, errors)
    result = json.loads(output)
    expect_timely(result["totals"]["seconds"] < 1, f"expected a test of 0.1 s, found {result['totals']}")


def missing_messages_fail_a_test_with_disks(shell):
    """Complements the simulated test bench_omits_missing_writes. One writer cannot reach this rate."""
    clients = [shell.start(f"$BENCH {shell.serve()} {workload} -b 10M {BRIEF} --report {workload}.html")
               for workload in ("durable", "raft")]
    for client in clients:
        expect("FAILED: ", client.communicate(timeout=60)[0])
        expect("status 1", f"status {client.returncode}")
    expect('{"failure":', shell.run("grep -o '{\"failure\":' raft.html"))


def each_side_states_how_it_uses_its_cpu(shell):
    cpu = max(os.sched_getaffinity(0))
    server = shell.serve(options=f"--cpu {cpu} --busy-poll 20")
    expect(f"The client busy-polls for 30 us. The server is pinned to CPU {cpu}. The server busy-polls for 20 us.",
           shell.run(f"$BENCH {server} {BRIEF} --busy-poll 30"))
    expect(f"Cpus_allowed_list:\t{cpu}\n", Path(f"/proc/{shell.processes[0].pid}/status").read_text())
    expect("1023", shell.run(f"$BENCH {server} --cpu 1023", status=1))


SCENES = (lost_results_are_an_error, results_do_not_reach_a_connection, a_failed_test_leaves_no_report,
          limits_on_open_files_are_raised_or_explained, a_suspended_client_does_not_occupy_the_server,
          used_ports_are_named, link_local_addresses_need_an_interface, a_silent_redis_server_is_reported,
          a_test_without_messages_has_no_latencies, link_settings_are_stated_or_refused, values_for_disks_are_incompressible,
          a_cluster_is_measured_after_a_wrong_address, an_overloaded_server_keeps_replying,
          missing_messages_fail_a_test_with_disks, each_side_states_how_it_uses_its_cpu)


def play(program, scene):
    """Runs a scene, and prints its result. Returns True if it has passed."""
    begun = time.monotonic()
    try:
        with Shell(program) as shell:
            best_of(5, scene, shell)
    except Failed as failure:
        print(f"FAILED: {scene.__name__}: {failure}", flush=True)
        return False
    print(f"{time.monotonic() - begun:4.1f} s  {scene.__name__}", flush=True)
    return True


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, metavar="PHOENIX_BENCH", help="the program phoenix-bench")
    program = parser.parse_args().program.resolve()
    # The scenes mostly wait for timeouts, so several run at the same time.
    with ThreadPoolExecutor(3) as pool:
        passed = list(pool.map(play, [program] * len(SCENES), SCENES))
    sys.exit(not all(passed))


if __name__ == "__main__":
    main()
