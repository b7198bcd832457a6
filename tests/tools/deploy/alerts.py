#!/usr/bin/env python3
"""Each alert has an entry in the runbook, and alerts fire when one peer or all peers are gone. Needs promtool."""

import json
import re
import subprocess
import tempfile
from pathlib import Path

import search_path  # noqa: F401
import judge
from judge import expect
from metrics import ALERTS
from peers.processes import ROOT

RUNBOOK = ROOT / "docs/operating/README.md"
# The values of `up` and of one of the peer's own series, for each minute.
RUNS = ("1x30", "1x30")
DIES = ("1x4 0x25", "1x4 stale")
VANISHES = ("1x4 stale", "1x4 stale") # the target is no longer discovered
RESTARTS = ("1x4 0 1x24", "1x4 stale 1x24")


def check_runbook():
    alerts = set(re.findall(r"- alert: (\w+)", ALERTS.read_text()))
    rows = re.findall(r"^\|([^|]+)\|", RUNBOOK.read_text().partition("\n## Runbook\n")[2], re.M)
    entries = set(re.findall(r"`(Phoenix\w+)`", " ".join(rows)))
    expect(alerts and alerts == entries, f"expected the runbook to agree with the alerts about {sorted(alerts ^ entries)}")


def case(name, peers, minute, firing, more=()):
    """Returns a test for promtool. `firing` has the number of alerts of each name that must fire at `minute`.
    `more` has further series of the first peer, each with its labels and its values."""
    series = [{"series": 'up{job="other",instance="unrelated"}', "values": "0x30"}]
    for number, values in enumerate(peers):
        series += [{"series": f'{metric}{{job="tea",instance="{number}"}}', "values": each}
                   for metric, each in zip(("up", "phoenix_loop_responsive"), values)]
    series += [{"series": f'{metric}{{job="tea",instance="0",{labels}}}', "values": values} for metric, labels, values in more]
    samples = [{"labels": f'{{alertname="{alert}"}}', "value": count} for alert, count in firing.items()]
    check = {"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": f"{minute}m", "exp_samples": samples}
    return {"name": name, "interval": "1m", "input_series": series, "promql_expr_test": [check]}


def backup_case(name, firing, *peers):
    """Each peer has the time of its last backup for each hour. `firing` is the number of alerts after 27 hours."""
    metric = "phoenix_last_backup_timestamp_seconds"
    series = [{"series": f'{metric}{{job="tea",instance="{number}"}}', "values": each} for number, each in enumerate(peers)]
    check = {"expr": 'count(ALERTS{alertname="PhoenixBackupOld",alertstate="firing"}) or vector(0)', "eval_time": "27h",
             "exp_samples": [{"labels": "{}", "value": firing}]}
    return {"name": name, "interval": "1h", "input_series": series, "promql_expr_test": [check]}


def loading(moved_bytes):
    return [("phoenix_keyspace_shards", 'keyspace="keys",role="loading"', "2x30"),
            ("phoenix_keyspace_copies_total", 'keyspace="keys",event="loaded"', "7x30"),
            ("phoenix_keyspace_moved_bytes_total", 'keyspace="keys"', moved_bytes)]


def check_cases(promtool, cases, interval):
    with tempfile.TemporaryDirectory() as folder:
        tests = Path(folder) / "tests.yml"
        tests.write_text(json.dumps({"rule_files": [str(ALERTS)], "evaluation_interval": interval, "tests": cases}))
        done = subprocess.run([promtool, "test", "rules", tests], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    expect(done.returncode == 0, f"expected the alerts to pass their tests, found:\n{done.stdout}")


def main(*_):
    check_runbook()
    promtool = judge.tool("promtool", "prometheus")
    cases = [case("all run", [RUNS] * 3, 10, {}),
             case("all restart", [RESTARTS] * 3, 5, {}),
             case("one dies", [RUNS, RUNS, DIES], 10, {"PhoenixPeerDown": 1}),
             case("all die", [DIES] * 3, 10, {"PhoenixPeerDown": 3, "PhoenixAllPeersGone": 1}),
             case("all vanish", [VANISHES] * 3, 10, {"PhoenixAllPeersGone": 1}),
             case("shards arrive", [RUNS] * 3, 20, {}, loading("0+100x30")),
             case("shards have no copy", [RUNS] * 3, 20, {"PhoenixClusterDown": 1, "PhoenixClusterDegraded": 1},
                  [("phoenix_health_level", 'area="shards"', "2x30")]),
             case("a pair is healthy", [RUNS] * 2, 20, {},
                  [("phoenix_health_level", 'area="none"', "0x30"), ("phoenix_health_tolerated_failures", "", "0x30")]),
             case("a member stays down", [RUNS] * 2, 20, {"PhoenixClusterDegraded": 1, "PhoenixNoFailureTolerated": 1},
                  [("phoenix_health_level", 'area="members"', "_x4 1x25"), ("phoenix_health_tolerated_failures", "", "1x4 0x25")]),
             case("the first problem keeps changing", [RUNS] * 3, 19, {"PhoenixClusterDegraded": 1},
                  [("phoenix_health_level", 'area="members"', "1 1 stale _ " * 5),
                   ("phoenix_health_level", 'area="links"', "_ _ " + "1 1 stale _ " * 5)]),
             case("shards stop arriving", [RUNS] * 3, 20, {"PhoenixShardsStuck": 1}, loading("0+100x5 500x25")),
             case("a renewal comes too late", [RUNS] * 3, 10, {"PhoenixRenewalsLost": 1},
                  [("phoenix_gc_late_renewals_total", "", "0x4 1x25")]),
             case("fenced", [RUNS] * 3, 10, {"PhoenixClusterDown": 1, "PhoenixClusterDegraded": 1}, [("phoenix_health_level", 'area="members"', "0x4 2x25")])]
    check_cases(promtool, cases, "1m")
    # An evaluation for each minute of a day would take several seconds for each case.
    check_cases(promtool, [backup_case("no backup yet", 0, "0x30", "0x30"),
                           backup_case("one peer has a recent backup", 0, "60x30", "0x9 36000x20", "0x30"),
                           backup_case("the peer with the recent backup is gone", 0, "60x30", "0x9 36000 stale"),
                           backup_case("backups have stopped", 1, "60x30", "0x30"),
                           backup_case("the peer with the only backup has lost its disk", 1, "60 0x29")], "1h")


if __name__ == "__main__":
    judge.run(main, __doc__, 1, 1)
