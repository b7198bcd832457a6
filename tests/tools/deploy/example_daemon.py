#!/usr/bin/env python3
"""The files of tools/deploy fit a daemon other than phoenix-peer, namely examples/peer/catalog.cpp. It accepts the sample
configuration and the manifest's arguments. With a real Prometheus, each panel of the dashboard has data, no alert is
even pending while the nodes are healthy, and the right ones fire for a dead node and for a lost majority."""

import json
import math
import re
import subprocess
import time
from pathlib import Path

import search_path  # noqa: F401
import judge
from dashboard import panels
from judge import expect, say
from metrics import ALERTS, query
from peers.catalog import start_nodes
from peers.processes import HOST, ROOT, Cluster, Process, free_ports, within
from systemd_unit import check_sample_configuration


def check_manifest(cluster):
    """Edits the manifest with the command of the guide, but not in place."""
    guide = (ROOT / "docs/operating/kubernetes.md").read_text()
    edit = "sed " + re.search(r"^    sed -i (.*\\\n.*\.yaml)$", guide, re.M)[1]
    manifest = subprocess.run(edit, shell=True, cwd=ROOT, capture_output=True, text=True, check=True).stdout
    containers = re.findall(r"^ +args:\n((?: +(?:- --|#).*\n)+)", manifest, re.M)
    expect(len(containers) == 2, f"expected the arguments of members and of guests, found {containers}")
    for container in containers:
        arguments = [each.replace("/etc/phoenix", str(cluster.folder)).replace("$(POD_NAME)", "phoenix-0")
                     .replace("--id-from-hostname", "--id=1") for each in re.findall(r"- (--\S+)$", container, re.M)]
        done = subprocess.run([cluster.program, *arguments, "--check-config"], capture_output=True, text=True)
        expect(done.returncode == 0, f"expected the example to accept {arguments}, found {done.stderr}")


def start_prometheus(cluster, nodes):
    """The rules are the shipped ones, except that an alert waits for one second instead of minutes."""
    rules, config = cluster.folder / "alerts.yml", cluster.folder / "prometheus.yml"
    rules.write_text(re.sub(r"(?m)^( +for:) \w+$", r"\1 1s", ALERTS.read_text()))
    job = {"job_name": "phoenix", "scrape_interval": "1s",
           "static_configs": [{"targets": [f"{HOST}:{node.metrics}" for node in nodes]}]}
    config.write_text(json.dumps({"global": {"evaluation_interval": "1s"}, "scrape_configs": [job], "rule_files": [str(rules)]}))
    port, = free_ports(1)
    command = ["prometheus", f"--config.file={config}", f"--storage.tsdb.path={cluster.folder / 'tsdb'}",
               f"--web.listen-address={HOST}:{port}"]
    cluster.others.append(Process("prometheus", command, port, cluster.folder / "prometheus.log").start())
    return cluster.others[-1]


def until(done, what):
    within(90, lambda: done() or time.sleep(0.25), what)


def alerts(server, state="firing|pending"):
    return {row["metric"]["alertname"] for row in query(server, f'ALERTS{{alertstate=~"{state}"}}')}


def until_firing(server, names):
    until(lambda: alerts(server, "firing") == names, lambda: f"the alerts {sorted(names)}, found {sorted(alerts(server))},")
    say(f"firing: {sorted(names)}")


def check_panels(server):
    missing = panels()

    def has_data(expression):
        return any(math.isfinite(float(row["value"][1])) for row in query(server, expression))

    def has_all_data():
        for title in [title for title, expressions in missing.items() if has_data(expressions[0])]:
            del missing[title]
        return not missing

    until(has_all_data, lambda: f"data for {list(missing)}")
    say(f"all {len(panels())} panels and variables have data")


def main(given, _):
    with Cluster(given.catalog, "phoenix") as cluster:
        check_sample_configuration(cluster)
        check_manifest(cluster)
        judge.tool("prometheus", "prometheus")
        one, two, three = nodes = start_nodes(cluster, judge.program_beside(given.program, "admin"), "--bootstrap-expect=3")
        server = start_prometheus(cluster, nodes)
        one.until_ok("put web1 10.0.0.1:8080 blue 1")
        one.until_ok("activate blue")
        check_panels(server)
        until(lambda: len(query(server, "catalog_backends == 1")) == 3, "the example's own metric")
        # A verdict from before the group's first commit tolerates one failure, too, and its alert may not have begun yet.
        healthy = "phoenix_health_tolerated_failures == 1 and ignoring (area) phoenix_health_level == 0"
        until(lambda: len(query(server, healthy)) == 3 and not alerts(server),
              lambda: f"a healthy cluster without alerts, found {sorted(alerts(server))},")
        for _ in range(3):
            time.sleep(1)  # one evaluation of the rules
            expect(not (found := alerts(server)), f"expected no alert while the nodes are healthy, found {found}")
        three.kill()
        until_firing(server, {"PhoenixPeerDown", "PhoenixClusterDegraded", "PhoenixNoFailureTolerated"})
        two.kill()
        until_firing(server, {"PhoenixPeerDown", "PhoenixClusterDown", "PhoenixClusterDegraded", "PhoenixNoFailureTolerated"})


if __name__ == "__main__":
    judge.run(main, __doc__, 1, 1, lambda parser: parser.add_argument("catalog", type=Path, help="the example catalog"))
