"""The words law: comments, documents and messages are in plain English. No file contains notes about unfinished work,
or a name that was replaced.

To pass its own check, this file writes forbidden words with brackets, as in `T[O]DO`, or splits them in two.
"""

import re
import sys
import tempfile
from pathlib import Path

import tree

UNFINISHED = re.compile(r"\bT[O]DO\b|\bF[I]XME\b|\bX[X]X\b|\b[Nn]ot i[m]plemented\b|\b[Pp]l[a]ceholder")
TEXT = re.compile(
    r"[\w./-]*\.(?:hpp|cpp|h|c|md|py|txt|cmake|in|json|build|fbs|supp|yml|toml|js|mjs|css|sh|conf|php)"
    r"|[\w/-]*/[\w-]+|\.[\w-]+|LICENSE")
EXEMPT = ("LICENSE",)
QUOTED = "do ya want"  # the data of a test in RFC 4231
BASELINES = "tests/compatibility/"
RELEASED = "codec/schema/released/"  # copies of the schemas
# Names that were replaced. docs/reference/glossary.md has the terms to use.
OLD_NAMES = (
    (re.compile(r"\bpl[a]cement::|::pl[a]cement\b|\bpl[a]cement_(?:options|service|copies|frames|request|reply)\b"
                r"|phoenix_pl[a]cement_|\bsp[a]ce_(?:options|status|counters|id)\b|\b[Kk]ey[ -]sp[a]ce"), "'keyspace'"),
    (re.compile(r"\b[Kk]ey gr[o]up|\breplication d[o]main"), "'shard'"),
    (re.compile(r"""["`_]overt[a]ken["`]"""), "'fenced'"),
    (re.compile(r"`forg[e]tting`|\bforg[e]tting_(?:share|used)\b|phoenix_forg[e]tting"), "'gc'"),
    (re.compile(r"/vis[i]tor\b|`vis[i]tor`"), "'admin'"),
    (re.compile(r"(?<!NOT )\bF[O]UND\b|phoenix\.(?:raft|members)[ |]f[o]und\b"), "'bootstrap'"),
    (re.compile(r"agr[e]ed-members|\bagr[e]ed (?:member )?list"), "'member list'"),
)

SLASHES = (".hpp", ".cpp", ".h", ".c", ".fbs", ".js", ".mjs", ".css", ".cpp.in", ".hpp.in")
HASH_LITERALS = re.compile(
    r"""#[^\n]*|\"{3}.*?\"{3}|'{3}.*?'{3}|"(?:\\.|[^"\\\n])*"|(?<!\w)'(?:\\.|[^'\\\n])*'""", re.DOTALL)
MARK = re.compile(r"[ \t]*(?://|#) red: .*")  # an expectation in a fixture
LIST_ITEM = re.compile(r"(?:[-*+]|\d+[.)])\s+")
SENTENCE_END = re.compile(r"""(?<=[.!?])[)"'*]*\s+(?=[("'*]*[A-Z`])|(?<=;)\s+(?=wh)""")
RELATIVE = re.compile(r"(?:what|who|whom)(?:ever|'s)?\s+(?!to\b)\S+\s+\S", re.IGNORECASE)  # but not "what to do"
TEST_NAME = re.compile(r"_(?:CASE|DRIVER)\w*\(\s*((?:what|who)(?:ever)?_\w+)")
PARAPHRASES = (
    (re.compile(r"\b(?:known )?to be h[a]d\b"), "'acknowledged' or 'available'"),
    (re.compile(r"\bwho (?:is|are|was|were) t[o]ld\b"), "'subscriber' or 'receiver'"),
    (re.compile(r"\b(?:for|by|to|from|with|as|at|on|than) wh[o] "), "a noun"),
    (re.compile(r"\bwh[o]m?ever\b", re.IGNORECASE), "a noun"),
)


class Passage:
    """Several lines joined into one text, together with their original line numbers."""

    def __init__(self, kind):
        self.kind = kind
        self.text = ""
        self.lines = []  # (offset in text, line number)

    def add(self, number, words):
        self.text += " " if self.text else ""
        self.lines.append((len(self.text), number))
        self.text += words

    def line_at(self, offset):
        return max((start, number) for start, number in self.lines if start <= offset)[1]


def split_passages(kind, lines):
    """Splits a list of (line number, text) pairs into passages, at empty lines, list items and indented code."""
    passages = [Passage(kind)]
    for number, line in lines:
        item = LIST_ITEM.match(line.strip())
        if item or not line.strip() or line.startswith("    "):
            passages.append(Passage(kind))
        if line.strip() and not line.startswith("    "):
            passages[-1].add(number, line.strip()[item.end() if item else 0:])
    return passages


def read_markdown(text):
    """Returns the paragraphs, list items and table cells of a document, but no headings, table headers or code."""
    passages, prose, fenced = [], [], False
    lines = text.splitlines()
    for number, line in enumerate(lines, 1):
        fenced ^= line.lstrip().startswith("```")
        if line.startswith("|"):
            if not re.match(r"\|[\s:|-]+$", lines[number] if number < len(lines) else ""):
                for cell in line.strip("| ").split(" | "):
                    passages += split_passages("cell", [(number, cell.strip())])
            line = ""
        prose.append((number, "" if fenced or line.startswith(("#", "```")) else line))
    return passages + split_passages("paragraph", prose)


def read_literals(text, pattern):
    """Returns the comments and strings of a source. Merges a comment's lines, and merges adjacent strings."""
    passages, comment, string, end = [], [], [], 0
    previous = None  # marker, column and line of the previous `//` or `#` comment

    def finish():
        passages.extend(split_passages("comment", comment) + split_passages("string", string))
        comment.clear()
        string.clear()

    for match in pattern.finditer(text):
        literal, number = match[0], tree.line_of(text, match.start())
        between = text[end:match.start()]
        end = match.end()
        line_comment = re.match(r"//[/!]?<?|#+", literal)
        if line_comment:
            here = (line_comment[0], match.start() - text.rfind("\n", 0, match.start()), number)
            if between.strip() or previous != (here[0], here[1], number - 1):
                finish()
            previous = here
            comment.append((number, re.sub(r"^ |^[-=\s]{3,}", "", literal[line_comment.end():])))
            continue
        previous = None
        if between.strip() or not string:
            finish()
        if literal.startswith("/*"):
            comment += [(number + i, re.sub(r"^\s*\*+ ?|^/\*+ ?", "", line))
                        for i, line in enumerate(literal[:-2].splitlines())]
        else:
            body = re.sub(r"^\w*(\"{3}|'{3}|R?\"\w*\(|[\"'])|(\"{3}|'{3}|\)\w*\"|[\"'])$", "", literal)
            string += [(number + i, line.strip()) for i, line in enumerate(re.split(r"\n|\\n", body))]
    finish()
    return passages


def read_passages(path, text):
    if path.endswith(".md"):
        return read_markdown(text)
    return read_literals(text, tree.LITERALS if path.endswith(SLASHES) else HASH_LITERALS)


def check_english(path, text):
    """Yields a `Finding` for each match of `PARAPHRASES`, each comment that begins with `Whether`, and each sentence or
    test name that begins with a clause (such as `what the caller wants`) instead of a noun."""
    text = MARK.sub("", text)
    for match in TEST_NAME.finditer(text):
        yield tree.Finding(path, tree.line_of(text, match.start()), f"expected a test named after the behaviour, found '{match[1]}'")
    for passage in read_passages(path, text):
        start = 0
        for sentence in SENTENCE_END.split(passage.text):
            start = passage.text.index(sentence, start)
            words = sentence.lstrip(" *_(\"'")
            first = start == 0
            if RELATIVE.match(words) and not sentence.rstrip(" *_)\"'").endswith("?") and QUOTED not in words:
                yield tree.Finding(path, passage.line_at(start),
                                   f"expected a sentence that names its subject, found '{' '.join(words.split()[:6])}'")
            if first and passage.kind == "comment" and words.startswith("Whether "):
                yield tree.Finding(path, passage.line_at(start),
                                   f"expected 'True if', found '{' '.join(words.split()[:6])}'")
            start += len(sentence)
        for pattern, expected in PARAPHRASES:
            for match in pattern.finditer(passage.text):
                yield tree.Finding(path, passage.line_at(match.start()), f"expected {expected}, found '{match[0].strip()}'")


def check(root, files):
    findings = []
    for path in files:
        if path in EXEMPT or not TEXT.fullmatch(path):
            continue
        text = tree.read(root, path)
        old_names = () if path.startswith((RELEASED, BASELINES)) else OLD_NAMES
        for number, line in enumerate(text.splitlines(), 1):
            for pattern, expected in ((UNFINISHED, "no note about unfinished work"), *old_names):
                match = pattern.search(line)
                if match:
                    findings.append(tree.Finding(path, number, f"expected {expected}, found '{match[0]}'"))
        if not path.startswith(RELEASED):
            findings += check_english(path, text)
    return findings


def prove():
    """Tests `UNFINISHED` and `OLD_NAMES` on a temporary file, and tests all other rules on fixtures."""
    refused = ["// T" "ODO: later", "F" "IXME", "throw error(\"not i" "mplemented\")"]
    refused += ["pl" "acement::keyspace", "a key sp" "ace", "key gr" "oups", "`overt" "aken`", "`forg" "etting`",
                "phoenix://tea/vis" "itor", "PHOENIX.RAFT F" "OUND", "--agr" "eed-members"]
    accepted = ["a keyspace_id", "Zstd_FOUND", "an overtaken frame", "mastodon", "implemented"]
    with tempfile.TemporaryDirectory() as folder:
        (Path(folder) / "notes.md").write_text("\n".join(refused + accepted))
        lines = {finding.line for finding in check(folder, ["notes.md"])}
    expected = set(range(1, len(refused) + 1))
    wrong = [] if lines == expected else [f"expected the lines {sorted(expected)} to be refused, found {sorted(lines)}"]
    return wrong + tree.prove_on_fixtures("check_words", check)


if __name__ == "__main__":
    sys.exit(tree.main(__doc__, check, prove))
