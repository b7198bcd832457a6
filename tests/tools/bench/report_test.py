#!/usr/bin/env python3
"""The HTML report of a run has the right numbers, and is readable on phones, on desktops and on paper.

  report_test.py PHOENIX_BENCH [--pictures FOLDER]

`phoenix-bench report` turns each document in samples.py into a page. A headless Chromium opens each page at two widths.
Texts must not overlap or be cut off, and the page must neither load other files nor report errors. `--pictures` saves
pictures of all pages, so that you can inspect them after changing the design.
"""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True

import samples  # noqa: E402
from chromium import Chromium  # noqa: E402

SKIPPED = 77
PHONE, DESKTOP = 390, 1280

# For each sample: the headline, the number of dots in the latency chart, and the number of time-series charts.
EXPECTED = {
    "ping": ("41,203 round trips per second; 99 % take at most 41 µs", 5, 2),
    "open": ("Only 18,310 of 20,000 round trips per second; 99 % take at most 7.4 ms", 5, 2),
    "stream": ("9.41 Gbit/s in 17,950 messages per second", 0, 1),
    "delta": ("5,000 writes per second; 99 % take at most 412 µs", 4, 2),
    "cluster": ("5,000 writes per second; 99 % reach 5 nodes within 412 µs", 4, 3),
    "join": ("A new node has all 100,000 objects after 412 ms", 0, 0),
    "joins": ("A new node has all 100,000 objects after 411 ms", 12, 0),
    "resp": ("182,400 requests per second; 99 % take at most 480 µs", 6, 2),
    "long": ("39,870 round trips per second; 99 % take at most 41 µs", 6, 2),
    "short": ("40,950 round trips per second; 99 % take at most 41 µs", 5, 2),
    "moment": ("40,950 round trips per second; 90 % take at most 26 µs", 2, 0),
    "stalled": ("Failed: 59.2 % of the writes did not arrive", 4, 2),
    "sweep": ("Up to 128,000 round trips per second with a p99 of at most 1 ms", 5, 0),
    "strict sweep": ("No rate has a p99 of at most 50 µs", 3, 0),
}

# A script that returns the page's values in the format of EXPECTED, and a list of layout problems.
LOOK = """(() => {
    const problems = [], lines = [];
    const walker = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
    while (walker.nextNode()) {
        const node = walker.currentNode, range = document.createRange();
        range.selectNodeContents(node);
        const drawing = node.parentElement.closest("svg")?.getBoundingClientRect();
        for (const box of node.data.trim() ? range.getClientRects() : []) {
            const {left, right, top, bottom} = box;
            if (left < 0 || right > innerWidth || drawing && (right > drawing.right + 1 || left < drawing.left - 1 ||
                top < drawing.top - 3 || bottom > drawing.bottom + 3)) {
                problems.push(`'${node.data}' is cut off`);
            }
            lines.push({node, left, right, top, bottom});
        }
    }
    lines.forEach((one, index) => lines.slice(index + 1).forEach(other => {
        const width = Math.min(one.right, other.right) - Math.max(one.left, other.left);
        const height = Math.min(one.bottom, other.bottom) - Math.max(one.top, other.top);
        if (one.node !== other.node && width > 0 && height > 4) {
            problems.push(`'${one.node.data}' overlaps '${other.node.data}'`);
        }
    }));
    if (document.documentElement.scrollWidth > innerWidth) {
        problems.push(`the page is ${document.documentElement.scrollWidth} pixels wide`);
    }
    const count = selector => document.querySelectorAll(selector).length;
    const headline = document.querySelector("h1").textContent.replaceAll("\\u00a0", " ");
    return [headline, count("#latency .dot"), count("#course svg"), problems];
})()"""


class Failed(Exception):
    pass


def expect(found, expected, what):
    if found != expected:
        raise Failed(f"{what}: expected {expected!r}, found {found!r}")


def text_of(browser, selector):
    """Returns the text of an element, with normal spaces."""
    return browser.evaluate(f"document.querySelector({json.dumps(selector)}).textContent").replace("\u00a0", " ")


def judge_page(browser, name, width):
    """Checks the page that the browser shows."""
    where = f"{name} at {width} pixels"
    expect(browser.complaints, [], f"{where}, errors")
    expect(browser.evaluate(LOOK), [*EXPECTED[name], []], f"{where}: headline, marks, charts over time, problems")


def judge_reading(browser, document):
    """The page of the sample `ping` shows exact values when the user points at a chart or presses an arrow key."""
    place = browser.evaluate("document.querySelectorAll('#latency .dot')[2].getBoundingClientRect().toJSON()")
    browser("Input.dispatchMouseEvent", type="mouseMoved", x=place["x"] + 4, y=place["y"] + 60)
    expect(text_of(browser, "#latency p"), "99 % of the round trips took at most 41 µs; one in 100 took longer.",
           "the text for the mouse pointer at 99 %")
    browser("Input.dispatchMouseEvent", type="mouseMoved", x=1, y=1)
    browser.evaluate("document.querySelector('#course input').focus()")
    for _ in range(3):
        browser.press("ArrowRight")
    rate = document["intervals"][3]["messages_per_s"]
    expect(text_of(browser, "#course p"), f"Round trips per second {rate:,.0f} at 3 s",
           "the text after three arrow keys")
    spoken = browser.evaluate("document.querySelector('#course input').ariaValueText")
    expect(f"{rate:,.0f}" in spoken, True, "the value for screen readers")


def judge_nodes(browser):
    """The page of the sample `cluster` has three bars for each node that receives, and one for the writer."""
    expect(browser.evaluate("document.querySelectorAll('#nodes .bar').length"), 13, "bars")
    browser.evaluate("document.querySelector('#nodes input').focus()")
    browser.press("ArrowRight")
    expect(text_of(browser, "#nodes p"), "99 % arrived within 400 µs at 10.0.0.2:7801", "the text for the second node")


def judge_sweep(browser):
    """The page of the sample `sweep` has two dots for each step, and a ring around the best one."""
    expect(browser.evaluate("document.querySelectorAll('#sweep .dot').length"), 2 * 12 + 1, "dots")
    browser.evaluate("document.querySelector('#sweep input').focus()")
    browser.press("ArrowRight")
    expect(text_of(browser, "#sweep p"), "140,000 round trips per second with -b 140000: median 450 µs, p99 1.8 ms.",
           "the text for the step after the best one")


def judge_embedding(browser, show, document):
    """The page embeds the JSON document in a script element. No string in the document may close that element."""
    document["client"]["cpu"] = name = "</script><!-- <script> & \"quoted\" \\ \u2028 µ"
    browser.show(show("embedding", document))
    expect(browser.complaints, [], "errors after a string with tags")
    expect(text_of(browser, "#machines tbody td"), name, "a string with tags")


def judge(given, folder):
    def show(name, document):
        (folder / f"{name}.json").write_text(json.dumps(document))
        page = folder / f"{name}.html"
        subprocess.run([given.program, "report", folder / f"{name}.json", page], check=True, timeout=60)
        return page

    documents = samples.documents()
    documents["delta"]["settings"] = "TLS off, encryption on, compression auto. Values are random."
    with Chromium(given.chromium) as browser:
        for name, document in documents.items():
            browser.show(show(name, document))
            for width in (PHONE, DESKTOP):
                browser.resize(width, scale=2 if given.pictures else 1)
                judge_page(browser, name, width)
                for scheme in ("dark", "light") if given.pictures else ():
                    browser.picture(given.pictures / f"{name}-{width}-{scheme}.png", scheme)
            expect(text_of(browser, "#options").endswith(document.get("settings", ".")), True, f"{name} states its settings")
            if name == "cluster":
                judge_nodes(browser)
            if name == "sweep":
                judge_sweep(browser)
            if name == "stalled":
                expect("values of 1 KiB," in text_of(browser, "#options"), True, "1,024 bytes are 1 KiB")
            if name == "ping":
                judge_reading(browser, document)
                expect(browser.count_sheets(), 1, "sheets of paper")
        judge_embedding(browser, show, documents["join"])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, metavar="PHOENIX_BENCH", help="the program phoenix-bench")
    parser.add_argument("--pictures", type=Path, metavar="FOLDER", help="save pictures of all pages")
    given = parser.parse_args()
    given.program, given.chromium = given.program.resolve(), shutil.which("chromium")
    if not given.chromium:
        print("skipped: chromium is not installed (Debian: chromium)")
        sys.exit(SKIPPED)
    if given.pictures:
        given.pictures.mkdir(parents=True, exist_ok=True)
    begun = time.monotonic()
    with tempfile.TemporaryDirectory() as folder:
        try:
            judge(given, Path(folder))
        except Failed as failure:
            sys.exit(f"FAILED: {failure}")
    print(f"{len(EXPECTED)} reports passed in {time.monotonic() - begun:.1f} s")


if __name__ == "__main__":
    main()
