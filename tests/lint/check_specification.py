"""The specification law: every header, C++ name and test in the tables of the specification page exists.

A row has four cells: functions of the specification, C++ names, tests, and a note. A name is a link to its header,
whose code must contain each part of the name. A test is a link to the file that defines the test case.
Likewise, each numbered promise on the page of guarantees ends with links to its tests.
"""

import posixpath
import re
import sys

import tree

PAGE = "docs/reference/specification.md"
GUARANTEES = "docs/reference/guarantees.md" # in the same folder
LINK = re.compile(r"\[`?([^\]`]+)`?\]\(([^)]+)\)")
LAST_LINKS = re.compile(rf"(?:{LINK.pattern}(?:, )?)+$")


def has_name(code, name):
    return all(re.search(rf"\b{re.escape(part)}\b", code) for part in name.split("::"))


def has_test(code, name):
    return re.search(rf"\bBOOST_\w+_TEST_CASE\w*\(\s*{re.escape(name)}\b", code)


def check_cell(root, files, cell, kind, exists):
    """Yields a message for each fault in a cell."""
    links = LINK.findall(cell)
    if not links or LINK.sub("", cell).strip(", "):
        yield f"expected a link for each {kind}, found '{cell.strip()}'"
    for name, target in links:
        path = posixpath.normpath(posixpath.join(posixpath.dirname(PAGE), target))
        if path not in files:
            yield f"expected the file {path}, found none"
        elif not exists(tree.strip_literals(tree.read(root, path)), name):
            yield f"expected the {kind} {name} in {path}, found none"


def check_promises(root, files):
    text = tree.read(root, GUARANTEES)
    for promise in re.finditer(r"^\d+\. .*(?:\n +\S.*)*", text, re.MULTILINE):
        tests = LAST_LINKS.search(" ".join(promise[0].split()))
        for message in check_cell(root, files, tests[0] if tests else "", "test", has_test):
            yield tree.Finding(GUARANTEES, tree.line_of(text, promise.start()), message)


def check(root, files):
    if PAGE not in files:
        return [tree.Finding(PAGE, 1, "expected this page, found none")]
    findings = list(check_promises(root, files)) if GUARANTEES in files else []
    for number, line in enumerate(tree.read(root, PAGE).splitlines(), 1):
        if not line.startswith("|") or line.startswith(("| function |", "| --- |")):
            continue
        cells = line.split("|")[1:-1]
        if len(cells) != 4:
            messages = [f"expected four cells, found {len(cells)}"]
        else:
            messages = [*check_cell(root, files, cells[1], "name", has_name),
                        *check_cell(root, files, cells[2], "test", has_test)]
        findings += [tree.Finding(PAGE, number, message) for message in messages]
    return findings


if __name__ == "__main__":
    sys.exit(tree.main(__doc__, check))
