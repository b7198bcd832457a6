#!/usr/bin/env python3
"""Builds the first program of the README in projects outside this tree, and runs two nodes of it. Too slow for CI.

  try_outside.py installed      installs the libraries with CMake, and uses them by find_package and by pkg-config
  try_outside.py fetch          a CMake project that gets this repository's last commit with FetchContent
  try_outside.py meson          a Meson project that has it as a subproject
  try_outside.py shared         installs shared libraries with Meson. Also starts the installed programs
  try_outside.py debian BUILD   makes the Debian packages of a build, and installs them into a fresh root. There, it also
                                starts the three peers of the operating guide. Needs root, debootstrap and
                                micromamba, and a build that is linked with -static-libstdc++

Nothing is optimized, to save time. CXX chooses the compiler, except for `debian`. With --conda FOLDER before the other
arguments, the compiler, the tools and the libraries come from that environment of conda-forge. Create it with:

  micromamba create -p FOLDER -c conda-forge gxx=16 cmake ninja meson pkg-config asio fmt flatbuffers \\
      libboost-devel xxhash openssl zlib lz4-c snappy zstd liburing cli11 tomlplusplus
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "tests/tools/deploy"))

from machine import make_root  # noqa: E402

CMAKE_PROJECT = """cmake_minimum_required(VERSION 4.4)
project(hits LANGUAGES CXX)
{}
add_executable(hits hits.cpp)
target_link_libraries(hits PRIVATE phoenix::replication)
"""
MESON_PROJECT = """project('hits', 'cpp')
add_project_arguments('-std=c++23', language: 'cpp')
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


def build_with_cmake(source, build, *options):
    run("cmake", "-S", source, "-B", build, "-G", "Ninja", "-DCMAKE_BUILD_TYPE=None", *options)
    run("cmake", "--build", build, "--parallel", len(os.sched_getaffinity(0)))


def try_pkg_config(work, libraries):
    search = os.pathsep.join(filter(None, [f"{libraries}/pkgconfig", os.environ.get("PKG_CONFIG_PATH")]))
    flags = run("pkg-config", "--cflags", "--libs", "phoenix_replication", env={**os.environ, "PKG_CONFIG_PATH": search})
    if macros := re.findall(r"(?<!\S)-D(?!BOOST_)\S+", flags):
        sys.exit(f"expected the pkg-config files to pass on no macro, found {macros}")
    # With --as-needed, the program names only some of the shared libraries, and these must find the others.
    run(os.environ.get("CXX", "c++"), "-std=c++23", work / "hits.cpp", "-o", work / "hits",
        f"-Wl,--as-needed,-rpath,{libraries}", *flags.split(), *os.environ.get("LDFLAGS", "").split())
    run_isolated(COUNT_TO_TWO.format(work / "hits"))


def try_installed(work):
    prefix = work / "prefix"
    build_with_cmake(ROOT, work / "library", "-DPHOENIX_TESTS=OFF", "-DPHOENIX_EXAMPLES=OFF", "-DPHOENIX_BENCHMARKS=OFF",
                     "-DCMAKE_INSTALL_LIBDIR=lib")
    run("cmake", "--install", work / "library", "--prefix", prefix)
    (work / "CMakeLists.txt").write_text(CMAKE_PROJECT.format("find_package(phoenix REQUIRED)"))
    build_with_cmake(work, work / "build", f"-DCMAKE_PREFIX_PATH={prefix}")
    run_isolated(COUNT_TO_TWO.format(work / "build/hits"))
    try_pkg_config(work, prefix / "lib")


def try_fetch(work):
    commit = run("git", "-C", ROOT, "rev-parse", "HEAD").strip()
    (work / "CMakeLists.txt").write_text(CMAKE_PROJECT.format(
        f"include(FetchContent)\nFetchContent_Declare(phoenix GIT_REPOSITORY {ROOT} GIT_TAG {commit})\n"
        "FetchContent_MakeAvailable(phoenix)"))
    build_with_cmake(work, work / "build")
    run_isolated(COUNT_TO_TWO.format(work / "build/hits"))


def try_meson(work):
    run("git", "clone", ROOT, work / "subprojects/phoenix")
    (work / "meson.build").write_text(MESON_PROJECT)
    run("meson", "setup", work / "build", work, "--buildtype=plain")
    run("ninja", "-C", work / "build", "-j", len(os.sched_getaffinity(0)), "hits")
    run_isolated(COUNT_TO_TWO.format(work / "build/hits"))


def try_shared(work):
    build, prefix = work / "build", work / "prefix"
    run("meson", "setup", build, ROOT, "--buildtype=plain", "--unity=on", "--unity-size=64", "--default-library=shared",
        f"--prefix={prefix}", "--libdir=lib64", "-Dtests=false", "-Dbenchmarks=false")
    run("ninja", "-C", build, "-j", len(os.sched_getaffinity(0)), "install")
    for program in ("peer", "bench", "admin"):
        run(prefix / f"bin/phoenix-{program}", "--help")
    try_pkg_config(work, prefix / "lib64")


def try_debian(work, build):
    root = work / "root"
    make_root(root)
    run("cpack", "--config", Path(build).resolve() / "CPackConfig.cmake", "-B", work / "packages")
    for package in (work / "packages").glob("*.deb"):
        shutil.copy(package, root / "srv")
    install = "DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends"

    run("chroot", root, "bash", "-c", f"{install} /srv/phoenix-peer_*.deb redis-tools iproute2")
    guide = (ROOT / "docs/gateway.md").read_text()
    recipe = re.search(r"^\(umask 077.*?^```", guide, re.M | re.S)[0].removesuffix("```")
    output = run_isolated(f"ip link set lo up; cd /srv\n{{ {recipe} }} 2> log", "chroot", root)
    if output.splitlines()[-4:] != ["1", "1", "OK", ""]:
        sys.exit(f"expected the replies that the guide names, found:\n{output}")

    run("chroot", root, "bash", "-c", f"{install} /srv/libphoenix-dev_*.deb libc6-dev make pkg-config")
    # Debian's g++ and CMake are too old.
    run("micromamba", "create", "--yes", "--prefix", root / "opt/tools", "--override-channels", "--channel", "conda-forge",
        "gxx=16", "cmake>=4.4")
    multiarch = sysconfig.get_config_var("MULTIARCH")
    flags = f"--sysroot=/ -B/usr/lib/{multiarch} -idirafter /usr/include/{multiarch} -static-libstdc++"
    shutil.copy(work / "hits.cpp", root / "srv")
    (root / "srv/CMakeLists.txt").write_text(CMAKE_PROJECT.format("find_package(phoenix REQUIRED)"))
    run("chroot", root, "env", "PATH=/opt/tools/bin:/usr/bin", "CXX=g++", f"CXXFLAGS={flags}", "bash", "-ec",
        f"cd /srv; cmake -B build -DCMAKE_LIBRARY_ARCHITECTURE={multiarch}; cmake --build build; "
        "g++ $CXXFLAGS -std=c++23 hits.cpp -o hits $(pkg-config --cflags --libs phoenix_replication)")
    for program in ("/srv/build/hits", "/srv/hits"):
        run_isolated(COUNT_TO_TWO.format(program), "chroot", root)


def use_conda(prefix):
    os.environ.update(PATH=f"{prefix}/bin:{os.environ['PATH']}", CC="gcc", CXX="g++", CMAKE_PREFIX_PATH=str(prefix),
                      BOOST_ROOT=str(prefix), PKG_CONFIG_LIBDIR=f"{prefix}/lib/pkgconfig:{prefix}/share/pkgconfig",
                      LDFLAGS=f"-L{prefix}/lib -Wl,-rpath,{prefix}/lib")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--conda", type=Path, metavar="FOLDER")
    ways = parser.add_subparsers(required=True)
    ways.add_parser("installed").set_defaults(check=try_installed)
    ways.add_parser("fetch").set_defaults(check=try_fetch)
    ways.add_parser("meson").set_defaults(check=try_meson)
    ways.add_parser("shared").set_defaults(check=try_shared)
    debian = ways.add_parser("debian")
    debian.add_argument("build")
    debian.set_defaults(check=try_debian)
    arguments = vars(parser.parse_args())
    if conda := arguments.pop("conda"):
        use_conda(conda.resolve())
    with tempfile.TemporaryDirectory(prefix="phoenix-outside-") as folder:
        shutil.copy(ROOT / "examples/embed/hits.cpp", folder)
        arguments.pop("check")(Path(folder), **arguments)
    print("right")


if __name__ == "__main__":
    main()
