#!/usr/bin/env python3
"""Builds the first program of the README in projects outside this tree, and runs two nodes of it. Too slow for CI.

  try_outside.py fetch          a CMake project that gets this repository's last commit with FetchContent
  try_outside.py meson          a Meson project that has it as a subproject
  try_outside.py shared         installs shared libraries with Meson. Also starts the installed programs
  try_outside.py debian BUILD   makes the Debian packages of a build, and installs them into a fresh root. There, it also
                                starts the three peers of the operating guide. Needs root and debootstrap

try_package.py covers find_package and pkg-config. CXX chooses the compiler of the first three.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "tests/tools/deploy"))

from machine import make_root  # noqa: E402

CMAKE_PROJECT = """cmake_minimum_required(VERSION 3.25)
project(hits LANGUAGES CXX)
{}
add_executable(hits hits.cpp)
target_link_libraries(hits PRIVATE phoenix::replication)
"""
MESON_PROJECT = """project('hits', 'cpp', default_options: ['cpp_std=c++20'])
executable('hits', 'hits.cpp', dependencies: dependency('phoenix_replication', fallback: 'phoenix'))
"""
COUNT_TO_TWO = """ip link set lo up
timeout 10 {0} 1 127.0.0.1:7901 127.0.0.1:7902 > /dev/null &
timeout 10 {0} 2 127.0.0.1:7902 127.0.0.1:7901 | grep -qx 2
"""


def run(*command, **options):
    result = subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)
    if result.returncode != 0:
        sys.exit(f"{result.stdout[-5000:]}\nexpected this to succeed: {' '.join(map(str, command))}")
    return result.stdout


def run_isolated(script, *wrapper):
    """Runs a script in a network of its own. All of its processes end with it."""
    return run("unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", *wrapper, "bash", "-ec", script,
               timeout=120)


def try_fetch(work):
    commit = run("git", "-C", ROOT, "rev-parse", "HEAD").strip()
    (work / "CMakeLists.txt").write_text(CMAKE_PROJECT.format(
        f"include(FetchContent)\nFetchContent_Declare(phoenix GIT_REPOSITORY {ROOT} GIT_TAG {commit})\n"
        "FetchContent_MakeAvailable(phoenix)"))
    run("cmake", "-S", work, "-B", work / "build", "-G", "Ninja", "-DCMAKE_UNITY_BUILD=ON", "-DCMAKE_UNITY_BUILD_BATCH_SIZE=128")
    run("cmake", "--build", work / "build", "--parallel", len(os.sched_getaffinity(0)))
    run_isolated(COUNT_TO_TWO.format(work / "build/hits"))


def try_meson(work):
    run("git", "clone", ROOT, work / "subprojects/phoenix")
    (work / "meson.build").write_text(MESON_PROJECT)
    run("meson", "setup", work / "build", work, "--buildtype=plain", "--unity=on", "--unity-size=128")
    run("ninja", "-C", work / "build", "-j", len(os.sched_getaffinity(0)), "hits")
    run_isolated(COUNT_TO_TWO.format(work / "build/hits"))


def try_shared(work):
    build, prefix = work / "build", work / "prefix"
    run("meson", "setup", build, ROOT, "--buildtype=plain", "--unity=on", "--unity-size=128", "--default-library=shared",
        f"--prefix={prefix}", "--libdir=lib64", "-Dtests=false", "-Dbenchmarks=false")
    run("ninja", "-C", build, "-j", len(os.sched_getaffinity(0)), "install")
    for program in ("peer", "bench", "admin"):
        run(prefix / f"bin/phoenix-{program}", "--help")
    search = os.pathsep.join(filter(None, [f"{prefix}/lib64/pkgconfig", os.environ.get("PKG_CONFIG_PATH")]))
    flags = run("pkg-config", "--cflags", "--libs", "phoenix_replication", env={**os.environ, "PKG_CONFIG_PATH": search})
    # With --as-needed, the program names only some of the libraries, and these must find the others.
    run(os.environ.get("CXX", "c++"), "-std=c++20", work / "hits.cpp", "-o", work / "hits",
        f"-Wl,--as-needed,-rpath,{prefix}/lib64", *flags.split())
    run_isolated(COUNT_TO_TWO.format(work / "hits"))


def try_debian(work, build):
    root = work / "root"
    make_root(root)
    run("cpack", "--config", Path(build).resolve() / "CPackConfig.cmake", "-B", work / "packages")
    for package in (work / "packages").glob("*.deb"):
        shutil.copy(package, root / "srv")
    install = "DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends"

    run("chroot", root, "bash", "-c", f"{install} /srv/phoenix-peer_*.deb redis-tools iproute2")
    guide = (ROOT / "docs/operating/README.md").read_text()
    # The lines before the secret build the peer from the sources.
    recipe = re.search(r"^\(umask 077.*?^```", guide, re.M | re.S)[0].removesuffix("```")
    output = run_isolated(f"ip link set lo up; cd /srv\n{{ {recipe} }} 2> log", "chroot", root)
    if output.splitlines()[-4:] != ["1", "1", "OK", ""]:
        sys.exit(f"expected the replies that the guide names, found:\n{output}")

    run("chroot", root, "bash", "-c", f"{install} /srv/libphoenix-dev_*.deb g++ cmake make pkg-config")
    shutil.copy(work / "hits.cpp", root / "srv")
    (root / "srv/CMakeLists.txt").write_text(CMAKE_PROJECT.format("find_package(phoenix REQUIRED)"))
    run("chroot", root, "env", "-u", "CXX", "bash", "-ec", "cd /srv; cmake -B build; cmake --build build; "
        "g++ -std=c++20 hits.cpp -o hits $(pkg-config --cflags --libs phoenix_replication)")
    for program in ("/srv/build/hits", "/srv/hits"):
        run_isolated(COUNT_TO_TWO.format(program), "chroot", root)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ways = parser.add_subparsers(required=True)
    ways.add_parser("fetch").set_defaults(check=try_fetch)
    ways.add_parser("meson").set_defaults(check=try_meson)
    ways.add_parser("shared").set_defaults(check=try_shared)
    debian = ways.add_parser("debian")
    debian.add_argument("build")
    debian.set_defaults(check=try_debian)
    arguments = vars(parser.parse_args())
    with tempfile.TemporaryDirectory(prefix="phoenix-outside-") as folder:
        shutil.copy(ROOT / "examples/embed/hits.cpp", folder)
        arguments.pop("check")(Path(folder), **arguments)
    print("right")


if __name__ == "__main__":
    main()
