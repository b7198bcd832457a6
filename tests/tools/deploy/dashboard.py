#!/usr/bin/env python3
"""Each query of the Grafana dashboard returns data from a real Prometheus that scrapes three peers under load. Takes
about 15 s, and is not part of CI. example_daemon.py checks each panel with another daemon."""

import json
import math
import re
import time

import search_path  # noqa: F401
import judge
from diagnostics import PLACED, start_peers
from judge import expect, say
from metrics import query, start_prometheus
from peers.processes import ROOT, Cluster, within

DASHBOARD = ROOT / "tools/deploy/dashboard.json"
VARIABLES = {"$__rate_interval": "10s", "$job": "phoenix", "$instance": ".*"}


def panels():
    """Returns the queries of each panel and variable, by its name."""
    dashboard = json.loads(DASHBOARD.read_text())
    found = {panel["title"]: [target["expr"] for target in panel["targets"]] for panel in dashboard["panels"]}
    # label_values() is a function of Grafana.
    for variable in dashboard["templating"]["list"]:
        if match := re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]):
            found[variable["name"]] = [f'count by ({match[2]}) ({match[1]})']
    return {name: [re.sub(r"\$\w+", lambda used: VARIABLES[used[0]], each) for each in expressions]
            for name, expressions in found.items()}


def queries():
    return [each for expressions in panels().values() for each in expressions]


def make_load(peers):
    for peer in peers:
        with peer.client() as client:
            client.pipeline([("SET", "tea", 1), ("INCR", "raft:cups"), ("KEYS", "t*"), *(("INCR", key) for key in PLACED)])
    time.sleep(0.5)


def check(given, _):
    judge.tool("prometheus", "prometheus")
    with Cluster(given.program) as cluster:
        peers = start_peers(cluster, 3, 2)
        server = start_prometheus(cluster, *peers)
        missing = queries()
        expect(missing, "expected queries in the dashboard")

        def has_all_data():
            make_load(peers)
            missing[:] = [each for each in missing if not any(math.isfinite(float(row["value"][1])) for row in query(server, each))]
            return not missing

        within(60, has_all_data, lambda: f"data for {missing}")
        say(f"all {len(queries())} queries return data")


if __name__ == "__main__":
    judge.run(check, __doc__, 1, 1)
