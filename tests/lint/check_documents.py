"""The documents law: links and the names of pages resolve, C++ in a page is quoted from a source that a test runs, and
the front page is short. Each top-level folder with code has a README, and each public header of the libraries starts
with a comment about its purpose. Guides and examples use only supported headers and names.

A quotation consists of consecutive whole lines; only their indentation may differ. Code that needs a library which the
tests lack is exempt if its first line begins with "// Not compiled".
"""

import functools
import posixpath
import re
import sys
from collections import Counter
from pathlib import Path

import tree

FRONT_PAGE_WORDS_MAX = 700
# The sources that pages may quote. The examples are run from tests/examples and tests/simulation.
QUOTABLE = re.compile(
    r"tests/(guides|net/foreign)/.*\.[ch]pp"
    r"|examples/[\w-]+/(agent|all-cores|bench-mine|catalog|custom-state|discover|echo|embed-node|hits|gateway|presence"
    r"|roster|rpc|session-store|simulate-mine|tls-echo)\.cpp")
NOT_COMPILED = "// Not compiled"
FOR_USERS = re.compile(r"docs/guides/|docs/tutorial|examples/|tests/guides/|README")
UNSUPPORTED = re.compile(r"\bdetail(/|::)\w+|\bunstable(::|\.hpp)|\.\./(net|codec|crdt|replication)/src/")

FENCED = re.compile(r"^ *```(?P<language>\S*)[^\n]*\n(?P<code>.*?)^ *```$", re.DOTALL | re.MULTILINE)
LINK = re.compile(r"\]\((?!\w+:)([^\s)]+)\)")
PAGE_NAME = re.compile(r"(?<![\w/.:-])[\w./-]+\.md\b(?:#[\w-]+)?")
COMMENT = re.compile(r'//[^\n]*|#[^\n]*|"{3}.*?"{3}', re.DOTALL)
COMMENTED = (*tree.CODE, ".py", ".fbs", ".cmake", ".txt", ".build", ".yml", ".sh")


def without(pattern, text):
    return re.sub(pattern, lambda match: tree.blank(match[0]), text)


@functools.cache
def anchors(root, page):
    """Returns the anchors that GitHub makes of a page's headings."""
    headings = re.findall(r"^#+ (.*)", without(FENCED, tree.read(root, page)), re.MULTILINE)
    slugs = Counter(re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings)
    return {f"{slug}-{index}" if index else slug for slug, count in slugs.items() for index in range(count)}


def check_target(root, target, path, line):
    name, _, anchor = target.partition("#")
    if not (Path(root) / name).exists():
        yield tree.Finding(path, line, f"expected a file at {name}, found none")
    elif anchor and name.endswith(".md") and anchor not in anchors(root, name):
        yield tree.Finding(path, line, f"expected a heading for #{anchor} in {name}, found none")


def unindented(code):
    return "".join(f"\n{line.strip()}" for line in code.splitlines()) + "\n"


def check_page(root, path, sources):
    text = tree.read(root, path)
    if path == "README.md" and (words := len(without(FENCED, text).split())) > FRONT_PAGE_WORDS_MAX:
        yield tree.Finding(path, 1, f"expected at most {FRONT_PAGE_WORDS_MAX} words beside the code, found {words}")
    for link in LINK.finditer(without(r"`[^`\n]*`", without(FENCED, text))):
        target = path + link[1] if link[1].startswith("#") else posixpath.join(posixpath.dirname(path), link[1])
        yield from check_target(root, posixpath.normpath(target), path, tree.line_of(text, link.start()))
    for block in FENCED.finditer(text):
        if block["language"] in ("cpp", "c++") and not block["code"].startswith(NOT_COMPILED):
            if not any(unindented(block["code"]) in source for source in sources):
                yield tree.Finding(path, tree.line_of(text, block.start()),
                                   "expected an excerpt of tests/guides or of a tested example, found other code")


def check_comments(root, path):
    """Comments name pages by their paths from the root."""
    text = tree.read(root, path)
    for comment in COMMENT.finditer(text) if ".md" in text else ():
        for name in PAGE_NAME.finditer(text, *comment.span()):
            yield from check_target(root, name[0], path, tree.line_of(text, name.start()))


def check_supported(root, path):
    for number, line in enumerate(tree.read(root, path).splitlines(), 1):
        if found := UNSUPPORTED.search(line):
            yield tree.Finding(path, number, f"expected only supported headers and names, found {found[0]}")


def check(root, files):
    findings, known = [], set(files)
    folders = {path.split("/")[0] for path in files if path.endswith(tree.CODE) and "/" in path}
    for folder in sorted(folders):
        readme = f"{folder}/README.md"
        if readme not in known:
            findings.append(tree.Finding(readme, 1, "expected a README, found none"))
    sources = [unindented(tree.read(root, path)) for path in files if QUOTABLE.fullmatch(path)]
    for path in files:
        if path.endswith(".md"):
            findings += check_page(root, path, sources)
        elif path.endswith(COMMENTED) or path.startswith("scripts/"):
            findings += check_comments(root, path)
        if FOR_USERS.match(path):
            findings += check_supported(root, path)
        if path.endswith(".hpp") and path.split("/")[0] in tree.FLOORS:
            start = re.sub(r"\A\s*#pragma once\s*", "", tree.read(root, path)).lstrip()
            if not re.match(r"//[/!]?\s*\w|/\*[*!]?\s*\w", start):
                findings.append(tree.Finding(path, 1, "expected a comment that says what the header is for, before any code"))
    return findings


if __name__ == "__main__":
    sys.exit(tree.main(__doc__, check))
