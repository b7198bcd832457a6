"""Code shared by the laws. A law is a script in this folder that checks a convention of the source tree.

Each law defines a function `check(root, files)`, which returns a list of `Finding`, and ends with
`sys.exit(tree.main(__doc__, check))`. When a law is run, it first tests itself on fixtures/<law>/ and then checks the
tree. Each folder in fixtures/<law>/ is a small source tree. There, a line that must be rejected ends with
`// red:` or `# red:`, followed by some words of the expected message. The law must accept all other lines.
"""

import functools
import os
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

CODE = (".hpp", ".cpp", ".h", ".c")
FIXTURES = "tests/lint/fixtures/"
GENERATED = "phoenix/codec/detail/generated/"
FLOORS = ("net", "codec", "crdt", "replication") # the four folders that are compiled as libraries
SUPPORTED = re.compile(r"\w+/include/phoenix/(?!(?:.*/)?detail/|replication/unstable\.hpp)(.*\.hpp)")


@dataclass(frozen=True, order=True)
class Finding:
    path: str  # relative to the root, with forward slashes
    line: int
    message: str

    def __str__(self):
        return f"{self.path}:{self.line}: {self.message}"


def list_files(root):
    """Returns the sorted relative paths of all files that git tracks or would track, except for the fixtures."""
    try:
        names = subprocess.run(
            ["git", "-C", str(root), "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
            capture_output=True, check=True).stdout.decode().split("\0")
    except (FileNotFoundError, subprocess.CalledProcessError): # git is not installed, or this is an unpacked archive
        names = []
        for folder, subfolders, files in os.walk(root):
            subfolders[:] = [name for name in subfolders if name not in (".git", ".cache", "build")]
            names += [str((Path(folder) / name).relative_to(root)) for name in files]
    return sorted({name for name in names
                   if name and not name.startswith(FIXTURES) and (Path(root) / name).is_file()})


@functools.cache
def generated_headers():
    """Returns a temporary folder with the headers that are generated from the schemas."""
    folder = tempfile.TemporaryDirectory()
    subprocess.run([sys.executable, root() / "codec/schema/generate.py", Path(folder.name, GENERATED)], check=True)
    return folder


def include_flags():
    """Returns the compiler's flags for the public headers of this tree."""
    return [f"-I{generated_headers().name}", *(f"-I{root() / folder / 'include'}" for folder in ("common", *FLOORS))]


def read(root, path):
    return (Path(root) / path).read_text(encoding="utf-8", errors="replace")


def line_of(text, position):
    return text.count("\n", 0, position) + 1


LITERALS = re.compile(
    r"""(?=[/"'uULR])(?:""" # rejects most positions at once, which makes a search three times as fast
    r"""//(?:\\\n|[^\n])*"""
    r"""|/\*.*?\*/"""
    r"""|(?:u8|[uUL])?R"(?P<tag>[^()\\\s]{0,16})\(.*?\)(?P=tag)\""""
    r"""|"(?:\\.|[^"\\\n])*\""""
    r"""|(?<![0-9A-Za-z_])(?:u8|[uUL])?'(?:\\.|[^'\\\n])+')""",
    re.DOTALL)


def blank(text):
    """Replaces everything except line ends by spaces."""
    return re.sub(r"[^\n]", " ", text)


def strip_comments(text):
    """Returns C++ code with comments replaced by spaces. All other characters keep their positions."""
    return LITERALS.sub(lambda m: blank(m[0]) if m[0].startswith(("//", "/*")) else m[0], text)


def strip_literals(text):
    """Returns C++ code with comments and the contents of literals replaced by spaces. The rest of the code keeps its position."""
    def replacement(match):
        literal = match[0]
        if literal.startswith(("//", "/*")):
            return blank(literal)
        return literal[0] + blank(literal[1:-1]) + literal[-1]
    return LITERALS.sub(replacement, text)


def root():
    return Path(__file__).resolve().parents[2]


def prove_on_fixtures(law, check):
    """Runs a law on its fixtures. Returns a message for each line with an unexpected result."""
    wrong = []
    fixtures = root() / FIXTURES / law
    cases = sorted(path for path in fixtures.iterdir() if path.is_dir()) if fixtures.is_dir() else []
    if not cases:
        wrong.append(f"{fixtures}: expected at least one fixture folder")
    for case in cases:
        files = sorted(str(path.relative_to(case)) for path in case.rglob("*") if path.is_file())
        expected, found = {}, {}
        for name in files:
            for number, line in enumerate(read(case, name).splitlines(), 1):
                mark = re.search(r"(?://|#) red: (.*)$", line)
                if mark:
                    expected[(name, number)] = mark[1].strip()
        for finding in check(case, files):
            found.setdefault((finding.path, finding.line), []).append(finding.message)
        for (name, number), words in expected.items():
            messages = found.get((name, number), [])
            if not any(words in message for message in messages):
                wrong.append(f"{case / name}:{number}: expected a message with '{words}', found {messages or 'nothing'}")
        for (name, number), messages in found.items():
            if (name, number) not in expected:
                wrong.append(f"{case / name}:{number}: expected no message, found {messages}")
    return wrong


def main(what, check, prove=None):
    """Tests a law with `prove`, if given, or else on its fixtures. Then checks the tree, and returns the exit status.
    If the command line names files, skips the tests and checks only those files, which may belong to another
    project."""
    law = Path(sys.argv[0]).stem
    named = sys.argv[1:]
    missing = [path for path in named if not Path(path).is_file()]
    if missing:
        print(f"{law}: expected files, found none at {', '.join(missing)}")
        return 2
    wrong = prove() if prove and not named else [] if named else prove_on_fixtures(law, check)
    findings = sorted(set(check(Path.cwd(), named) if named else check(root(), list_files(root()))))
    for line in wrong + findings:
        print(line)
    if wrong or findings:
        print(f"{law}: {len(findings)} violations, {len(wrong)} failures of the law's own tests. "
              + " ".join(what.split("\n\n")[0].split()))
        return 1
    return 0
