#!/usr/bin/env python3
"""Scrapes the metrics of peers, by hand and with Prometheus. Checks the output with promtool and against the table in
docs/reference/metrics.md, and evaluates the alerts. Also tests the HTTP server while the event loop is stuck, while clients are
silent, and while the peer stops."""

import ctypes
import gzip
import http.client
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import HOST, ROOT, Cluster, Process, expect_timely, free_ports, within
from raft_group import ask

ALERTS = ROOT / "tools/deploy/alerts.yml"
TABLES = (ROOT / "docs/reference/metrics.md", ROOT / "docs/reference/peer-commands.md")
# These series exist only briefly. tests/replication/telemetry covers the series of transfers.
FLEETING = ("phoenix_transfer_", "phoenix_gc_blocked")
# The metrics of features that the peers of this test do not use.
UNUSED = ("phoenix_keyspace_", "phoenix_field_", "phoenix_fields_", "phoenix_cache_", "phoenix_causal_")
CLUSTER_NAME = os.fsdecode(b'tea "\\\n\xff')


def get(port, path="/metrics", headers=None):
    connection = http.client.HTTPConnection(HOST, port, timeout=20)
    try:
        connection.request("GET", path, headers=headers or {})
        reply = connection.getresponse()
        return reply.status, reply.read()
    finally:
        connection.close()


def scrape(peer):
    """Returns the value of each series, by its name with labels."""
    lines = get(peer.metrics)[1].decode().splitlines()
    samples = [line.rpartition(" ") for line in lines if not line.startswith("#")]
    found = {series: float(value) for series, _, value in samples}
    expect(len(found) == len(samples), f"expected each series of {peer.name} once")
    return found


def until_series(peer, series, value=1):
    within(30, lambda: scrape(peer).get(series) == value or time.sleep(0.05), f"{series} to be {value} at {peer.name}")


def promtool(*arguments, text=b""):
    done = subprocess.run(["promtool", *arguments], input=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    expect(done.returncode == 0, f"expected promtool {arguments[1]} to pass, found:\n{done.stdout.decode()}")


def start_peers(cluster):
    ports = free_ports(2)
    for number, driver in enumerate(("auto", "asio"), 1):
        port = free_ports(1)[0]
        options = ("--metrics", f"{HOST}:{port}", "--data", cluster.folder / f"data{number}", "--memory-max", "256MiB",
                   "--repair-interval", 1)
        cluster.add(number, ports[number - 1], ports, driver, options=options).metrics = port
    one, two = cluster.start()
    ask(one, "PHOENIX.RAFT", "BOOTSTRAP")
    ask(one, "PHOENIX.RAFT", "ADD", 2)
    return one, two


def metrics_of_leader(peers):
    """Waits until a peer leads the Raft group, and returns its metrics. Some series exist only at the leader, and
    the verdict's only after an earlier scrape."""
    late = (b"phoenix_raft_follower_", b"phoenix_health_level")

    def find():
        texts = (get(peer.metrics)[1] for peer in peers)
        return next((text for text in texts if all(name in text for name in late)), None) or time.sleep(0.05)

    return within(30, find, "a peer with metrics about its Raft followers")


def check_output(peer, text):
    promtool("check", "metrics", text=text)
    expect(b"phoenix_node_info" in gzip.decompress(get(peer.metrics, headers={"Accept-Encoding": "gzip"})[1]),
           "expected compressed metrics")
    expect(get(peer.metrics, "/secret")[0] == 404, "expected an unknown path to be refused")
    expect(get(peer.metrics, "/")[1] == (ROOT / "replication/src/daemon/page/page.html").read_bytes(), "expected the status page")
    expect(get(peer.metrics, "/metrics?a=b")[0] == 200, "expected a query to be ignored")
    with socket.create_connection((HOST, peer.metrics)) as client:
        client.sendall(b"DELETE /metrics HTTP/1.1\r\n\r\n")
        expect(client.makefile().read().startswith("HTTP/1.1 405 "), "expected only GET and HEAD to be allowed")
    with socket.create_connection((HOST, peer.metrics)) as client:
        client.sendall(b"HEAD /readyz HTTP/1.1\r\n\r\n")
        reply = client.makefile("rb").read()
        expect(reply.startswith(b"HTTP/1.1 200 ") and reply.endswith(b"\r\n\r\n"), f"expected a head without a body, found {reply}")
    served = dict(re.findall(r"^# TYPE ((?:phoenix|process)_\w+) (\w+)", text.decode(), re.M))
    tables = "".join(page.read_text() for page in TABLES)
    rows = dict(re.findall(r"^\| `((?:phoenix|process)_\w+)` \| (\w+) \|", tables, re.M))
    differing = {name for name, _ in served.items() ^ rows.items() if not name.startswith(FLEETING + UNUSED)}
    expect(not differing, f"expected the tables of metrics to agree with the peer about {sorted(differing)}")
    unknown = set(re.findall(r"phoenix_\w+", ALERTS.read_text())) - set(rows)
    expect(not unknown, f"expected the alerts to use only known metrics, found {sorted(unknown)}")
    say(f"promtool accepts {len(served)} metrics in {len(text)} bytes, and all are documented")


def check_values(one):
    before = scrape(one)
    with one.client() as client:
        client.pipeline([("SET", f"key{number}", "x") for number in range(100)])
        after = scrape(one)
    expect(after['phoenix_resp_keys{state="live"}'] == 100, "expected 100 keys")
    expect(after["phoenix_resp_commands_total"] - before["phoenix_resp_commands_total"] == 100, "expected 100 commands")
    expect(after["phoenix_resp_clients"] >= 1 and after["phoenix_memory_used_bytes"] > 0, "expected a client, and memory")


def check_lag(one, server):
    """Cuts the link. The metrics, PHOENIX.STATUS, INFO and Prometheus must all name the cause."""
    sent = 'phoenix_link_sent_bytes_total{peer="2"}'
    until_series(one, 'phoenix_peer_lag_reason{peer="2",reason="idle"}')
    before = scrape(one)[sent]
    ask(one, "PHOENIX.LINK", "DOWN", 2)
    ask(one, "SET", "tea", "green")
    until_series(one, 'phoenix_peer_backlog_batches{peer="2"}')
    expect(sent not in scrape(one), "expected the series of the link to vanish")
    lag = one.status()["peers"][0]["lag"]
    expect(lag["reason"] == "cut" and lag["backlog_batches"] == 1 and lag["backlog_bytes"] > 0, f"expected a backlog, found {lag}")
    expect("phoenix_peer0:peer=2,linked=0,reason=cut,backlog_batches=1," in ask(one, "INFO"), "expected the lag in INFO")

    # The expression of the first alert, with a shorter wait.
    lags = re.search(r"expr: (.*)", ALERTS.read_text())[1].replace("[1m]) > 10", "[1s]) > 0")
    found = within(60, lambda: query(server, lags) or time.sleep(0.1), lambda: f"a result from Prometheus:\n{server.log_text()}")
    labels = found[0]["metric"]
    expect((labels["peer"], labels["reason"]) == ("2", "cut"), f"expected the alert to name the cause, found {found}")
    # A series has no current value after a scrape that has timed out.
    name = within(60, lambda: query(server, "phoenix_node_info"), "a successful scrape")[0]["metric"]["cluster"]
    expect(name == r'tea "\\x0a\xff', f"expected the escaped name of the cluster, found {name}")
    say("Prometheus has scraped a peer, and its alert names the cut link")

    ask(one, "PHOENIX.LINK", "UP", 2)
    until_series(one, 'phoenix_peer_linked{peer="2"}')
    expect(scrape(one)[sent] > before, "expected the counters of the link to continue")


def start_prometheus(cluster, *peers):
    config = cluster.folder / "prometheus.yml"
    job = {"job_name": "phoenix", "scrape_interval": "250ms", "static_configs": [{"targets": [f"{HOST}:{peer.metrics}" for peer in peers]}]}
    config.write_text(json.dumps({"global": {"evaluation_interval": "5s"}, "scrape_configs": [job], "rule_files": [str(ALERTS)]}))
    port = free_ports(1)[0]
    command = ["prometheus", f"--config.file={config}", f"--storage.tsdb.path={cluster.folder / 'tsdb'}",
               f"--web.listen-address={HOST}:{port}"]
    cluster.others.append(Process("prometheus", command, port, cluster.folder / "prometheus.log").start())
    return cluster.others[-1]


def query(server, expression):
    try:
        status, body = get(server.port, "/api/v1/query?" + urllib.parse.urlencode({"query": expression}))
    except ConnectionError:
        return []
    return json.loads(body)["data"]["result"] if status == 200 else []


def http_threads(peer):
    return [task for task in Path(f"/proc/{peer.process.pid}/task").iterdir() if (task / "comm").read_text() == "metrics\n"]


def check_signals(peer):
    masks = [int(re.search(r"SigBlk:\s*(\w+)", (task / "status").read_text())[1], 16) for task in http_threads(peer)]
    wanted = 1 << (signal.SIGTERM - 1) | 1 << (signal.SIGINT - 1)
    expect(masks and all(mask & wanted == wanted for mask in masks), f"expected HTTP threads that block signals, found {masks}")


def check_stuck_loop(peer):
    """Freezes only the loop's thread, as a debugger does."""
    seize, interrupt, detach = 0x4206, 0x4207, 17
    libc, pid = ctypes.CDLL(None), peer.process.pid
    if libc.ptrace(seize, pid, None, None) != 0:
        return say("ptrace is not permitted, so a stuck loop is not tested")
    libc.ptrace(interrupt, pid, None, None)
    os.waitpid(pid, 0)
    begun = time.monotonic()
    with ThreadPoolExecutor(8) as pool:
        replies = list(pool.map(scrape, [peer] * 8))
    took = time.monotonic() - begun
    libc.ptrace(detach, pid, None, None)
    expect(all(each["phoenix_loop_responsive"] == 0 and "phoenix_objects" not in each for each in replies),
           "expected the scrapes to report the stuck loop, without stale values")
    expect_timely(took < 8, f"expected 8 scrapes to share one timeout of 2 s, found {took:.1f} s")
    until_series(peer, "phoenix_loop_responsive")
    say(f"8 scrapes of a stuck loop took {took:.1f} s")


def check_silent_clients(peer):
    """If each of these clients kept an HTTP thread until its timeout, the scrape would wait for more than two minutes."""
    with ExitStack() as stack:
        for start in (b"", b"GET /met", b"POST /metrics HTTP/1.1\r\nContent-Length: 9\r\n\r\n") * 100:
            stack.enter_context(socket.create_connection((HOST, peer.metrics))).sendall(start)
        try:
            expect("phoenix_loop_responsive" in scrape(peer), "expected metrics beside silent clients")
        except OSError as error:
            expect(False, f"expected a scrape beside silent clients, found {error!r}")


def check_stop_during_scrapes(peer):
    def scrape_until_gone():
        while peer.is_running():
            try:
                get(peer.metrics)
            except (OSError, http.client.HTTPException):
                time.sleep(0.01)

    with socket.create_connection((HOST, peer.metrics)) as silent, ThreadPoolExecutor(2) as pool:
        silent.sendall(b"GET /met")
        scrapes = scrape(peer)["exposer_scrapes_total"]
        running = [pool.submit(scrape_until_gone) for _ in range(2)]
        try:
            within(30, lambda: scrape(peer)["exposer_scrapes_total"] > scrapes + 10, "scrapes beside a silent client")
        finally:
            begun = time.monotonic()
            status = peer.stop(20)
        for each in running:
            each.result()
    expect(status == 0, f"expected exit status 0, found {status}:\n{peer.log_text()}")
    say(f"a stop during scrapes took {time.monotonic() - begun:.1f} s")


def check_lone_peer(cluster):
    """The HTTP threads of a pinned peer are not pinned."""
    port, cpus = free_ports(1)[0], os.sched_getaffinity(0)
    # The peer dials an address at which nothing listens, so it keeps loading.
    listen, dead = free_ports(2)
    alone = cluster.add(8, listen, [dead], options=("--metrics", f"{HOST}:{port}", "--cpu", min(cpus))).start()
    alone.metrics = port
    within(20, lambda: "metrics at" in alone.log_text(), "the address of the metrics in the log")
    expect(scrape(alone)['phoenix_node_phase{phase="loading"}'] == 1, "expected metrics during loading")
    expect(os.sched_getaffinity(alone.process.pid) == {min(cpus)}, "expected the loop to stay pinned")
    expect(all(os.sched_getaffinity(int(task.name)) == cpus for task in http_threads(alone)), "expected unpinned HTTP threads")
    alone.kill()


def stops_at_once(cluster, number):
    """Returns True if a lone peer stops without waiting for a timeout of its HTTP thread."""
    listen, metrics = free_ports(2)
    alone = cluster.add(number, listen, [], options=("--metrics", f"{HOST}:{metrics}")).start()
    within(20, lambda: "metrics at" in alone.log_text(), "the address of the metrics in the log")
    begun = time.monotonic()
    expect(alone.stop() == 0, "expected exit status 0")
    return time.monotonic() - begun < 1.5


def run_peer(cluster, *options):
    command = [cluster.program, "--id", "9", "--cluster", "c", "--secret-file", cluster.secret_file, "--resp", f"{HOST}:0", *options]
    return subprocess.run(command, capture_output=True, text=True, timeout=30)


def run(given, _):
    if not (shutil.which("promtool") and shutil.which("prometheus")):
        judge.skip("promtool or prometheus is not installed (Debian: prometheus)")
    with Cluster(given.program, CLUSTER_NAME) as cluster, ThreadPoolExecutor(1) as pool:
        refused = run_peer(cluster, "--metrics", "unix:/metrics", "--check-config")
        expect(refused.returncode == 2 and "--metrics: expected" in refused.stderr, f"expected an error, found {refused}")
        one, two = start_peers(cluster)
        server = start_prometheus(cluster, one)
        occupied = pool.submit(run_peer, cluster, "--metrics", f"{HOST}:{one.metrics}")
        promtool("check", "rules", ALERTS)
        check_values(one)
        check_output(one, metrics_of_leader([one, two]))
        check_signals(one)
        check_silent_clients(two)
        check_stuck_loop(two)
        check_lone_peer(cluster)
        # On a busy machine, a single stop can be slow for other reasons.
        expect(any(stops_at_once(cluster, number) for number in (20, 21, 22)), "expected a lone peer to stop at once")
        check_lag(one, server)
        failed = occupied.result()
        expect(failed.returncode == 1 and "in use" in failed.stderr and failed.stderr.count("\n") == 1,
               f"expected one line about the address, found {failed}")
        check_stop_during_scrapes(one)


if __name__ == "__main__":
    judge.run(run, __doc__, 1, 1)
