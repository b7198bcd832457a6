#!/usr/bin/env python3
"""The examples and the guides' code of the released commit build against an installation, and behave as they did.

  run.py PREFIX WORK

The programs and the scripts that judge them come from git. They are built in WORK, with the compiler in CXX.

If a change must break one of them, put its upgrade step into this folder as NAME.patch, with paths from the root of the
tree. The patch begins with a line "Changelog: TEXT", and a section "Upgrading" of CHANGELOG.md must contain this text.
"""

import io
import os
import re
import shutil
import socket
import subprocess
import sys
import tarfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
sys.path[1:1] = [str(ROOT / "tests/lint"), str(ROOT / "scripts")]

import release  # noqa: E402
from peers.processes import ENDS_WITH_US, HOST, within  # noqa: E402

PATIENCE_SECONDS = 600
SYSTEM_PYTHON = "/usr/bin/python3"  # has the system's packages
# The guides that show a CMakeLists.txt, and the examples that they copy beside it.
PROJECTS = {"tutorial.md": ("embed/hits.cpp", "peer/catalog.cpp", "peer/catalog.fbs"),
            "guides/writing-a-peer.md": ("peer/roster.cpp",), "guides/benchmarking.md": ("own-types/bench-mine.cpp",)}
# The released scripts in tests/examples, and the example that each takes.
JUDGES = {"agent_example": "agent", "catalog_example": "catalog", "gateway_example": "gateway", "presence_example": "presence",
          "quoted_examples": "hits", "session_store_example": "session-store", "tls_example": "tls-echo"}
SELF_CHECKING = ("guides", "durable-log", "echo-demo", "embed-asio", "simulate-mine")


def run(*command, seconds=PATIENCE_SECONDS, **options):
    done = subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=seconds, **options)
    if done.returncode != 0:
        sys.exit(f"{done.stdout[-20_000:]}\nexpected this to succeed: {' '.join(map(str, command))}")
    return done.stdout


def code_in(page, language):
    return "".join(re.findall(rf"^```{language}\n(.*?)^```$", page.read_text(), re.DOTALL | re.MULTILINE))


def take_sources(released):
    with tarfile.open(fileobj=io.BytesIO(release.git(ROOT, "archive", release.COMMIT))) as archive:
        archive.extractall(released)
    changelog = " ".join(" ".join(re.findall(r"^### Upgrading.*?(?=^#)", (ROOT / "CHANGELOG.md").read_text(), re.S | re.M)).split())
    for patch in sorted(HERE.glob("*.patch")):
        entry = re.match(r"Changelog: (\S+(?: \S+){4,})", patch.read_text())
        if not entry or entry[1].strip() not in changelog:
            sys.exit(f"expected {patch.name} to begin with 'Changelog: ', and five or more words of its upgrade step in CHANGELOG.md")
        run("patch", "-p1", "--force", "--fuzz=0", "--input", patch, cwd=released)
    for page, sources in PROJECTS.items():
        folder = released / Path(page).stem
        folder.mkdir()
        (folder / "CMakeLists.txt").write_text(code_in(released / "docs" / page, "cmake"))
        for source in sources:
            shutil.copy(released / "examples" / source, folder)


# --- Programs that no released script runs. Some have fixed ports, so they get a network of their own.

@contextmanager
def running(work, *commands):
    """Starts examples, and yields a function that waits until their common output contains a text."""
    log = work / "output"
    with ExitStack() as stack:
        output = stack.enter_context(log.open("w"))
        for name, *arguments in commands:
            command = [*ENDS_WITH_US, work / "build/examples" / name, *arguments]
            stack.callback(stack.enter_context(subprocess.Popen(command, stdout=output, stderr=output, cwd=work)).kill)
        yield lambda text, count=1: within(60, lambda: log.read_text().count(text) >= count,
                                           lambda: f"{text!r} in: {log.read_text()}")


def run_isolated(work):
    run("ip", "link", "set", "lo", "up")
    with running(work, *(("lock-service", str(number), "ann") for number in (1, 2, 3))) as until_printed:
        until_printed("it is my turn", 2)
    with running(work, ("chat", f"{HOST}:7000")) as until_printed:
        until_printed("chat on")
        with socket.create_connection((HOST, 7000), 60) as member:
            member.sendall(b"tea\n")
            if "tea" not in (line := member.makefile().readline()):
                sys.exit(f"expected the chat to repeat a line, found {line!r}")
    with running(work, ("bench-mine", "-s")) as until_printed:
        until_printed("listens at")
        run(work / "build/examples/bench-mine", "-c", HOST, "-t", 1, cwd=work)
    addresses = [f"{HOST}:791{number}" for number in (1, 2, 3)]
    with running(work, *(("hits", str(number), address, *addresses) for number, address in enumerate(addresses, 1))) as until_printed:
        until_printed("\n3\n", 2)
        until_printed("has caught up", 3)  # until then, the program would log its retries
        program = code_in(work / "released/docs/guides/writing-a-peer.md", "python").replace(":790", ":791")
        printed = run(SYSTEM_PYTHON, "-c", program, env={**os.environ, "PYTHONPATH": str(work / "python")})
        if printed != "6\n":
            sys.exit(f"expected the guide's Python program to print 6, found {printed!r}")


def main(prefix, work):
    released, build = work / "released", work / "build"
    for folder in released, build, work / "python":
        shutil.rmtree(folder, ignore_errors=True)
    take_sources(released)
    run("cmake", "-S", HERE, "-B", build, "-G", "Ninja", f"-DCMAKE_PREFIX_PATH={prefix}", f"-DRELEASED={released}")
    run("cmake", "--build", build, "--parallel", os.cpu_count(), seconds=None)
    run(SYSTEM_PYTHON, "-m", "pip", "install", "--no-index", "--no-deps", "--no-build-isolation", "--target", work / "python",
        prefix / "share/phoenix/python")
    # The released scripts look for phoenix-admin where a build has it.
    (build / "tools/admin").mkdir(parents=True, exist_ok=True)
    shutil.copy(prefix / "bin/phoenix-admin", build / "tools/admin")

    for name in SELF_CHECKING:
        run(build / "examples" / name, cwd=work)
        print(f"{name}: passed", flush=True)
    for judge, name in JUDGES.items():
        run(sys.executable, "-B", released / f"tests/examples/{judge}.py", build / "examples" / name, cwd=released)
        print(f"{judge}: passed", flush=True)
    run("unshare", "--map-root-user", "--net", sys.executable, "-B", __file__, "--isolated", work)
    print("lock-service, chat, bench-mine and the guide's Python program: passed")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    if sys.argv[1] == "--isolated":
        run_isolated(Path(sys.argv[2]))
    else:
        main(*(Path(path).resolve() for path in sys.argv[1:]))
