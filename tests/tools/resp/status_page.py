#!/usr/bin/env python3
"""Watches the status page in a headless Chromium while three peers are partitioned and healed, and while the page's own
peer is frozen. Then gives the page invented reports of 1 and 30 nodes. Too slow for CI."""

import json
import signal
import sys
import time
from pathlib import Path

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import HOST, ROOT, Cluster, free_ports, within
from raft_group import ask

sys.path.append(str(ROOT / "tests/tools/bench"))
from chromium import Chromium  # noqa: E402

SHARDS = 64
MARKUP = "<img src=x onerror=alert(1)>"
READ_PAGE = """(() => {
    const all = selector => [...document.querySelectorAll(selector)];
    const states = name => Object.fromEntries(all(`[data-${name}]`).map(each => [each.dataset[name], [...each.classList].pop()]));
    return {level: all("#level")[0].textContent, summary: all("#summary")[0].textContent,
            margin: all("#margin")[0].textContent, stale: document.body.classList.contains("stale"),
            nodes: states("node"), links: states("link"), has_leader: all(".badge.leader").length > 0,
            equal_roots: all(".label").filter(each => each.textContent.endsWith("=")).length,
            shards: ["ok", "degraded", "down"].map(state => all(`.shards .${state}`).length),
            fits: document.documentElement.scrollWidth <= document.documentElement.clientWidth};
})()"""
HEALTHY = dict(level="✓ Healthy", margin="1 node may still fail", stale=False, nodes=dict.fromkeys("123", "ok"),
               links=dict.fromkeys(("1-2", "1-3", "2-3"), "ok"), has_leader=True, equal_roots=3, shards=[SHARDS, 0, 0])


def until_shown(browser, **wanted):
    """Waits until the page has the wanted values of READ_PAGE, and returns all values."""
    def matches():
        shown = browser.evaluate(READ_PAGE)
        return shown if wanted.items() <= shown.items() else time.sleep(0.2)

    return within(60, matches, lambda: f"the page to show {wanted}, not {browser.evaluate(READ_PAGE)},")


def open_page(browser, peer):
    """Fails if the previous page has had a script error, broken its policy, or asked another host."""
    errors = [text for text in browser.complaints if "status of 503" not in text]
    expect(not errors, f"expected no complaints of the browser, found {errors}")
    browser.show("about:blank")  # or a last poll of the previous page would count as a foreign request
    browser.show(f"http://{HOST}:{peer.metrics}/")


def check_partition(browser, peers, screenshot):
    one, _, three = peers
    open_page(browser, one)
    until_shown(browser, **HEALTHY)
    ask(one, "SET", "p:private-key", "private-value")

    ask(three, "PHOENIX.LINK", "DOWN", 1)
    until_shown(browser, links={"1-2": "ok", "1-3": "relayed", "2-3": "ok"})
    ask(three, "PHOENIX.LINK", "DOWN", 2)
    shown = until_shown(browser, level="! Degraded", margin="0 nodes may still fail", shards=[0, SHARDS, 0],
                        links={"1-2": "ok", "1-3": "missing", "2-3": "missing"}, has_leader=True)
    expect(shown["nodes"]["3"] == "silent" and "3" in shown["summary"], f"expected node 3 to be named, found {shown}")
    expect("private-" not in browser.evaluate("document.body.outerHTML"), "expected no keys or values")
    say(f"the majority's side: {shown['summary']}")
    if screenshot:
        ask(one, "PHOENIX.LINK", "DOWN", 3)  # or the verdict would quote the refusal of node 3 at length
        within(60, lambda: "reports" not in browser.evaluate(READ_PAGE)["summary"], "a short verdict")
        browser.picture(screenshot)
        ask(one, "PHOENIX.LINK", "UP", 3)

    open_page(browser, three)
    shown = until_shown(browser, level="✕ Down", links={"1-2": "unknown", "1-3": "missing", "2-3": "missing"},
                        has_leader=False)
    expect(shown["nodes"]["1"] == shown["nodes"]["2"] == "silent", f"expected two silent nodes, found {shown}")
    say(f"the other side: {shown['summary']}")
    for other in (1, 2):
        ask(three, "PHOENIX.LINK", "UP", other)
    until_shown(browser, **HEALTHY)


def check_frozen_peer(browser, peer):
    open_page(browser, peer)
    until_shown(browser, **HEALTHY)
    peer.process.send_signal(signal.SIGSTOP)
    shown = until_shown(browser, level="? Unknown", margin="", stale=True)
    expect("does not answer" in shown["summary"] and "stale" in shown["summary"], f"expected a warning, found {shown}")
    peer.process.send_signal(signal.SIGCONT)
    until_shown(browser, **HEALTHY)


def invented(count, silent):
    """Returns a report in which the links, the group and the shards still count on the member `silent`."""
    ids = list(range(1, count + 1))
    members = [dict(id=id, address=MARKUP, zone="a", answered=True, phase="open", may_stop=True, memory_used=1 << 20,
                    memory_max=1 << 30, disk="ok",
                    links=[dict(peer=peer, lag_seconds=0, lag_changes=0, roots="equal") for peer in ids if peer != id])
               if id != silent else dict(id=id, address="", answered=False, may_stop=True) for id in ids]
    shards = [dict(replicas=[1 + shard % count], serving=[1 + shard % count]) for shard in range(1024)]
    return dict(cluster=MARKUP, asked=1, level="ok", summary=MARKUP, tolerated_failures=0, problems=[], members=members,
                groups=[dict(name=MARKUP, leader=count, term=1, voters=ids[-5:], up=ids[-5:])],
                keyspaces=[dict(name=MARKUP, factor=1, shards=shards)])


def check_invented_reports(browser, peer):
    open_page(browser, peer)
    browser.resize(360)
    for count, silent, shards in ((1, None, [1024, 0, 0]), (30, 30, [990, 0, 34])):
        browser.evaluate(f"window.fetch = async () => new Response(JSON.stringify({json.dumps(invented(count, silent))}))")
        shown = until_shown(browser, summary=MARKUP, shards=shards, has_leader=not silent, fits=True,
                            nodes={str(id): "silent" if id == silent else "ok" for id in range(1, count + 1)})
        expect(list(shown["links"].values()).count("unknown") == count - 1, "expected no healthy link to a silent node")
    relayed = invented(3, None)
    relayed["members"][0]["links"][0]["relay"] = 3
    browser.evaluate(f"window.fetch = async () => new Response(JSON.stringify({json.dumps(relayed)}))")
    until_shown(browser, links={"1-2": "relayed", "1-3": "ok", "2-3": "ok"})
    expect("to 2 via 3" in browser.evaluate("document.body.innerText"), "expected the page to name the relay")
    injected = "document.body.append(Object.assign(document.createElement('style'), {textContent: 'h1 {top: 1px}'}))"
    open_page(browser, peer)
    expect(browser.evaluate(f"{injected}; document.styleSheets.length") == 1, "expected the policy to block a foreign style")


def main(given, _):
    with Chromium(judge.tool("chromium", "chromium")) as browser, Cluster(given.program) as cluster:
        listens = free_ports(3)
        for number, listen in enumerate(listens, 1):
            (port,) = free_ports(1)
            options = ("--metrics", f"{HOST}:{port}", "--data", cluster.folder / f"data-{number}", "--bootstrap-expect", 3,
                       "--placed-prefix", "p:", "--placed-shards", SHARDS)
            cluster.add(number, listen, [other for other in listens if other != listen], options=options).metrics = port
        peers = cluster.start()
        browser.resize(1000)
        check_partition(browser, peers, given.screenshot)
        check_frozen_peer(browser, peers[0])
        check_invented_reports(browser, peers[0])


def add_options(parser):
    parser.add_argument("--screenshot", type=Path, metavar="FILE", help="save a PNG of the page during the partition")


if __name__ == "__main__":
    judge.run(main, __doc__, 1, 1, add_options)
