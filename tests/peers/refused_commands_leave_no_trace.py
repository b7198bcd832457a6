#!/usr/bin/env python3
"""Refused commands show in INFO, the metrics and the log, without their arguments. Monitoring tools cause no errors.

The part on prometheus-redis-exporter is left out if that program is not installed.
"""

import contextlib
import http.client
import re
import shutil

import judge
from judge import expect, say
from peers.processes import HOST, Cluster, Process, free_ports, within
from peers.resp import ReplyError, encode
from raft_group import ask, until_served


def info(peer):
    return dict(re.findall(r"^([^#:\s]+):(.*)\r", ask(peer, "INFO", "all"), re.M))


def scrape(port):
    with contextlib.suppress(ConnectionError), contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=30)) as server:
        server.request("GET", "/metrics")
        return server.getresponse().read().decode()


def expect_errors(peer, count, *commands, **fields):
    """Sends a pipeline. Afterwards, the `fields` of INFO must match their patterns."""
    before = int(info(peer)["total_error_replies"])
    with peer.client() as client, contextlib.suppress(ReplyError):
        client.pipeline(each.split() for each in commands)
    found = info(peer)
    for name, pattern in {"total_error_replies": before + count, **fields}.items():
        expect(re.fullmatch(str(pattern), found.get(name, "")), f"{commands[:6]}: expected {name}:{pattern}, found {found.get(name)}")


def calls(count, rejected=0, failed=0):
    return rf"calls={count},usec=\d+,usec_per_call=[\d.]+,rejected_calls={rejected},failed_calls={failed}"


def check_keys(peer):
    for times, key in enumerate(("sesame", "raft:sesame"), 1):
        expect_errors(peer, 0, f"GET {key}", f"SET {key} -sesame", f"MGET {key} {key}2 {key}",
                      keyspace_hits=2 * times, keyspace_misses=2 * times)
        expect_errors(peer, 1, f"HLEN {key}", cmdstat_hlen=calls(times, failed=times))
        expect_errors(peer, 2, f"INCR {key}", f"INCR {key}2", f"INCR {key}", cmdstat_incr=calls(3 * times, failed=2 * times))
        expect_errors(peer, 1, "MULTI", f"GETRANGE {key} 0 -1", f"HSCAN {key}3 0", f"SADD {key} a", "EXEC",
                      cmdstat_sadd=calls(times, failed=times), cmdstat_hscan=calls(times))
        expect_errors(peer, 2, "MULTI", f"HGET {key}", "EXEC", cmdstat_hget=calls(0, rejected=times),
                      errorstat_EXECABORT=f"count={times}")


def check_scripts(peer):
    try:
        ask(peer, "EVAL", "return 1", 0)
    except ReplyError as error:
        return say(f"scripts are left out: {error}")
    for times, key in enumerate(("sesame", "raft:sesame"), 1):
        expect_errors(peer, 2, f"EVAL redis.pcall('zadd');redis.pcall('scard',KEYS[1]) 1 {key}",
                      cmdstat_scard=calls(times, failed=times))
        expect_errors(peer, 1, f"EVAL return{{err='SESAME\\32x'}} 1 {key}", errorstat_OTHER=f"count={times}")
        expect_errors(peer, 1, f"INCR {key}2", f"EVALSHA {'0' * 40} 1 {key}", errorstat_NOSCRIPT=f"count={times}")
    expect_errors(peer, 1, "EVAL redis.pcall('del',KEYS[1]) 1 sesame")
    expect("command=del,reason=script_overwrites,count=1" in info(peer).values(), "expected the reason in INFO")


def check_monitors(cluster, peer):
    expect_errors(peer, 0, "SLOWLOG LEN", "SLOWLOG GET 1", "LATENCY LATEST", "LATENCY HISTOGRAM", "SET brief 1 PX 50",
                  blocked_clients=0, tcp_port=peer.port, process_id=peer.process.pid)
    for name, *_, subcommands in ask(peer, "COMMAND"):
        for subcommand, *_ in () if name.startswith("phoenix.") else subcommands:
            expect(subcommand.split("|")[1].upper() in str(ask(peer, name, "HELP")), f"expected help on {subcommand}")
    with peer.client() as client:
        client.socket.sendall(encode(("WAIT", 1, 0)))
        within(20, lambda: info(peer)["blocked_clients"] == "1", "a blocked client")
    within(20, lambda: info(peer)["blocked_clients"] == "0", "the blocked client to leave")
    within(20, lambda: info(peer)["expired_keys"] == "1", "an expired key")
    before, _, after = info(peer), ask(peer, "ECHO", "x" * 500_000), info(peer)
    for name in "total_net_input_bytes", "total_net_output_bytes":
        expect(500_000 < int(after[name]) - int(before[name]) < 550_000, f"expected {name} to count an ECHO once")
    if not (program := shutil.which("prometheus-redis-exporter")):
        return say("prometheus-redis-exporter is not installed")
    port = free_ports(1)[0]
    exporter = Process("exporter", [program, "-redis.addr", f"{HOST}:{peer.port}", "-web.listen-address", f"{HOST}:{port}"],
                       port, cluster.folder / "exporter.log")
    cluster.others.append(exporter.start())
    text = within(20, lambda: scrape(port), "the exporter to answer")
    for line in "redis_up 1", 'redis_commands_failed_calls_total{cmd="sadd"} 2', 'redis_errors_total{err="EXECABORT"} 2':
        expect(line in text.splitlines(), f"expected {line} from the exporter")
    expect(info(peer)["total_error_replies"] == after["total_error_replies"] and "level=error" not in exporter.log_text(),
           f"expected a scrape without errors: {exporter.log_text()}")


def check(given, _):
    with Cluster(given.program) as cluster:
        listen, metrics = free_ports(2)
        peer = cluster.add(1, listen, [], options=("--metrics", f"{HOST}:{metrics}", "--data", cluster.folder / "data"))
        cluster.start()
        ask(peer, "PHOENIX.RAFT", "BOOTSTRAP")
        until_served(peer, "DEL", "raft:first")
        expect_errors(peer, 100, *["JSON.GET sesame"] * 100)
        expect_errors(peer, 100, *(f"sesame{number}" for number in range(100)))
        expect_errors(peer, 4, "AUTH sesame sesame", "CLIENT sesame", "PHOENIX.RAFT sesame", "PHOENIX.SYNC 9")
        expect_errors(peer, 1, "SCAN sesame", cmdstat_scan=".*(rejected|failed)_calls=1.*")
        check_keys(peer)
        check_scripts(peer)
        check_monitors(cluster, peer)
        text = scrape(metrics)
        for name in "json.*", "other":
            series = f'phoenix_resp_refused_commands_total{{command="{name}",reason="unknown_command"}} 100'
            expect(series in text.splitlines(), f"expected {series}")
        peer.stop()
        expect(peer.log_text().count("'json.*'") == 1, f"expected one warning on JSON.GET: {peer.log_text()}")
        expect("sesame" not in (text + peer.log_text()).lower(), "expected no arguments in the metrics or the log")


if __name__ == "__main__":
    judge.run(check, __doc__, 1, 1)
