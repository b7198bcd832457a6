"""Builds and tests Phoenix with other compilers, with the newest libraries, and for aarch64.

Each build treats warnings as errors, and is not optimized unless CXXFLAGS says so. Its peer must form one cluster with
the peer of this system's release build, and each must read the other's data.

Compilers and libraries come from conda-forge, through micromamba. For aarch64, only libstdc++ does; the rest comes from
this system's package sources, which must be Debian's. Downloads, builds and logs stay in build/matrix; delete it to get
newer versions.
"""

import argparse
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from dataclasses import dataclass

from peers.processes import ROOT, Failed, build

FOLDER = ROOT / "build" / "matrix"
RELEASE = ROOT / "build" / "release"
PEER = "tools/resp/phoenix-peer"
TOOLS = "cmake ninja meson pkg-config"
LIBRARIES = "asio flatbuffers fmt libboost-devel liburing openssl cli11 tomlplusplus xxhash zlib lz4-c snappy zstd rapidcheck"
ARM_LIBRARIES = "liburing-dev libssl-dev zlib1g-dev liblz4-dev libsnappy-dev libzstd-dev"


@dataclass(frozen=True)
class Scope:
    targets: str
    tests: str  # a regular expression for ctest


# The other end-to-end tests have time limits that need an optimized build.
UNIT_TESTS = Scope("all", "^(net|codec|crdt|replication|resp)/|^lint/(mistakes|char|package|service)"
                          "|^tools/resp/(config|arguments)")
RUNTIME = Scope("phoenix_tests_net phoenix_tests_codec", "^(net|codec)/")
CODEC = Scope("phoenix_tests_codec", "^codec/")
SIMULATION = Scope("phoenix_sim", "^simulation/(streams|files|stop|repair|raft|causal|tiers|relay_tls)$")


class Job:
    """The folder, environment and log of one row."""

    def __init__(self, name, jobs):
        self.folder, self.jobs, self.env = FOLDER / name, str(jobs), dict(os.environ)
        self.build, self.log = self.folder / "build", self.folder / "log"
        self.folder.mkdir(parents=True, exist_ok=True)
        self.log.write_text("")

    def run(self, step, *command):
        print(f"{self.folder.name}: {step}", flush=True)
        with self.log.open("a") as log:
            print("$", shlex.join(map(str, command)), file=log, flush=True)
            if subprocess.run(command, cwd=ROOT, env=self.env, stdout=log, stderr=log).returncode != 0:
                raise Failed(f"{step} failed, see {self.log}")

    def download(self, prefix, packages):
        """Installs packages of conda-forge, unless `prefix` has them, and prints their versions."""
        if not (prefix / "complete").exists():
            if not shutil.which("micromamba"):
                raise Failed("expected micromamba in PATH")
            self.run("downloading", "micromamba", "create", "--yes", "--quiet", "--prefix", prefix, "--override-channels",
                     "--channel", "conda-forge", *packages.split())
            (prefix / "complete").touch()
        names = {package.partition("=")[0].rstrip(">") for package in packages.split()}
        records = (json.loads(path.read_text()) for path in sorted(prefix.glob("conda-meta/*.json")))
        print(f"{self.folder.name}:", ", ".join(f"{each['name']} {each['version']}" for each in records if each["name"] in names))
        return prefix

    def use_toolchain(self, packages, flags=""):
        # The tools have a folder of their own, since they may need an older OpenSSL.
        tools = self.download(FOLDER / "tools", TOOLS)
        prefix = self.download(self.folder / "packages", f"{packages} {LIBRARIES}")
        c, cxx = ("clang", "clang++") if "clangxx" in packages else ("gcc", "g++")
        self.env.update(PATH=f"{prefix}/bin:{tools}/bin:{self.env['PATH']}", CC=c, CXX=cxx, CMAKE_PREFIX_PATH=str(prefix),
                        BOOST_ROOT=str(prefix), PKG_CONFIG_LIBDIR=f"{prefix}/lib/pkgconfig:{prefix}/share/pkgconfig",
                        CXXFLAGS=f"-isystem {prefix}/include {flags} {self.env.get('CXXFLAGS', '')}",
                        LDFLAGS=f"-L{prefix}/lib -Wl,-rpath,{prefix}/lib")

    def test_with_cmake(self, scope, *options):
        self.run("configuring", "cmake", "-B", self.build, "-G", "Ninja", "-DCMAKE_BUILD_TYPE=None", "-DPHOENIX_WERROR=ON",
                 f"-DCMAKE_CXX_FLAGS={self.env.get('CXXFLAGS', '')}",
                 *(f"-DPHOENIX_{name}=ON" for name in ("URING", "LZ4", "SNAPPY", "ZSTD")),
                 *options)
        self.run("compiling", "ninja", "-C", self.build, "-j", self.jobs, "-k0", "phoenix-peer", *scope.targets.split())
        self.run("testing", "ctest", "--test-dir", self.build, "--parallel", self.jobs, "--output-on-failure",
                 "--no-tests=error", "--tests-regex", scope.tests)

    def compare_peers(self, other=None):
        self.run("two_builds_agree", sys.executable, "-B", "tests/tools/resp/two_builds_agree.py", RELEASE / PEER,
                 other or self.build / PEER)


def with_cmake(job, packages, standard, scope, flags=""):
    job.use_toolchain(packages, flags)
    job.test_with_cmake(scope, f"-DCMAKE_CXX_STANDARD={standard}")
    job.compare_peers()


def with_meson(job, packages):
    job.use_toolchain(packages)
    job.run("configuring", "meson", "setup", "--reconfigure", job.build, "--werror", "--buildtype=plain", "--unity=on",
            "--unity-size=128", "-Dbenchmarks=false", "-Dtest_folders=codec")
    job.run("compiling", "ninja", "-C", job.build, "-j", job.jobs, "-k0", PEER, "tests/codec/phoenix_tests_codec")
    job.run("testing", job.build / "tests/codec/phoenix_tests_codec")
    job.compare_peers()


def in_a_service(job):
    headers = job.download(job.folder / "packages", "asio libboost-headers") / "include"
    job.run("testing", sys.executable, "-B", "tests/lint/service/try_service.py", RELEASE, f"-DSERVICE_ASIO={headers}",
            f"-DSERVICE_BOOST={headers}")


def unpack_arm_libraries(job, root):
    """Unpacks this system's libraries for arm64. apt gets its own state, so the system's packages do not change."""
    state = job.folder / "apt"
    for part in ("lists", "archives"):
        (state / part / "partial").mkdir(parents=True, exist_ok=True)
    apt = ["apt-get", "-oAPT::Architecture=arm64", "-oAPT::Architectures=arm64", f"-oDir::State={state}",
           f"-oDir::Cache={state}", "-oDir::State::status=/dev/null", "-oDebug::NoLocking=true", "-oAPT::Sandbox::User=root"]
    owner = subprocess.check_output(["dpkg-query", "--search", "*/libboost_unit_test_framework.so"], text=True)
    job.run("reading package lists", *apt, "update")
    job.run("downloading", *apt, "install", "--yes", "--download-only", "--no-install-recommends", *ARM_LIBRARIES.split(),
            owner.partition(":")[0])
    for package in state.glob("archives/*.deb"):
        # The headers of the C and C++ libraries come from elsewhere, and may be of another version.
        if not re.match(r"(libc6|linux-libc|libgcc-\d+|libstdc\+\+-\d+)-dev_", package.name):
            subprocess.run(["dpkg-deb", "--extract", package, root], check=True)
    for link in [path for path in root.rglob("*") if path.is_symlink() and path.readlink().is_absolute()]:
        target = root / link.readlink().relative_to("/")
        link.unlink()
        link.symlink_to(target)
    (root / "complete").touch()


def on_aarch64(job):
    if subprocess.run([ROOT / "scripts/install-dependencies", "matrix"]).returncode != 0:
        raise Failed("expected clang, the C library for aarch64, and QEMU")
    root = job.folder / "root"
    if not (root / "complete").exists():
        unpack_arm_libraries(job, root)
    # Debian's cross-compiler is too old, so clang compiles against the libstdc++ of conda-forge.
    prefix = job.download(job.folder / "packages", "libstdcxx-devel_linux-aarch64>=16 libgcc-devel_linux-aarch64>=16")
    gcc, = prefix.glob("lib/gcc/aarch64-*/*")
    target = f"--target=aarch64-linux-gnu --gcc-install-dir={gcc} -isystem /usr/aarch64-linux-gnu/include"
    libraries = f"{gcc}:{root}/usr/lib/aarch64-linux-gnu:{root}/lib/aarch64-linux-gnu"
    emulator = ["qemu-aarch64", "-L", str(root if (root / "lib").exists() else root / "usr"), "-E", f"LD_LIBRARY_PATH={libraries}"]
    job.env.update(CC="clang-22", CXX="clang++-22", CFLAGS=target, PKG_CONFIG_SYSROOT_DIR=str(root),
                   LDFLAGS="-fuse-ld=lld -B/usr/aarch64-linux-gnu/lib -L/usr/aarch64-linux-gnu/lib",
                   PKG_CONFIG_LIBDIR=f"{root}/usr/lib/aarch64-linux-gnu/pkgconfig",
                   CXXFLAGS=f"{target} -idirafter {root}/usr/include/aarch64-linux-gnu {job.env.get('CXXFLAGS', '')}")
    job.test_with_cmake(CODEC, "-DCMAKE_SYSTEM_NAME=Linux", "-DCMAKE_SYSTEM_PROCESSOR=aarch64", f"-DCMAKE_FIND_ROOT_PATH={root}",
                        f"-DCMAKE_CROSSCOMPILING_EMULATOR={';'.join(emulator)}", "-DCMAKE_LIBRARY_ARCHITECTURE=aarch64-linux-gnu",
                        # Debian's CMake package of Snappy has absolute paths, so pkg-config must find that library.
                        "-DCMAKE_DISABLE_FIND_PACKAGE_Snappy=ON", "-DPHOENIX_TEST_FOLDERS=codec")
    wrapper = job.folder / "phoenix-peer"
    wrapper.write_text(f'#!/bin/sh\nexec {shlex.join([*emulator, str(job.build / PEER)])} "$@"\n')
    wrapper.chmod(0o755)
    job.compare_peers(wrapper)


# For each row: a description, a function, and its arguments. conda-forge's Boost.Test needs libstdc++.
ROWS = {
    "gcc16": ("C++23; all programs and unit tests", with_cmake, "gxx=16", 23, UNIT_TESTS),
    "c++26": ("g++, OpenSSL 4; the tests of net and codec", with_cmake, "gxx>=16 openssl>=4", 26, RUNTIME),
    "clang": ("libstdc++, C++23, Meson; the tests of codec", with_meson, "clangxx gxx>=16"),
    "libc++": ("clang, C++23; simulated clusters", with_cmake, "clangxx libcxx-devel", 23, SIMULATION,
               "-stdlib=libc++"),
    "aarch64": ("cross-compiled by clang, under QEMU; the tests of codec", on_aarch64),
    "service": ("the release build, inside services with the newest Asio and Boost.Asio", in_a_service),
}


def main():
    parser = argparse.ArgumentParser(prog="scripts/test --matrix", description=__doc__,
                                     epilog="rows:\n" + "\n".join(f"  {name:10}{row[0]}" for name, row in ROWS.items()),
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", default=list(ROWS), help="default: all rows")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), metavar="N",
                        help="number of parallel compilers and tests")
    options = parser.parse_args()
    for name in set(options.rows) - set(ROWS):
        parser.error(f"expected one of {', '.join(ROWS)}, found {name}")
    build("phoenix_installed", "the release build")
    failures = 0
    for name in options.rows:
        _, check, *arguments = ROWS[name]
        started = time.monotonic()
        try:
            check(Job(name, options.jobs), *arguments)
            print(f"{name}: passed in {time.monotonic() - started:.0f} s", flush=True)
        except Failed as failure:
            print(f"{name}: FAILED: {failure}", flush=True)
            failures += 1
    print(f"{len(options.rows) - failures} passed, {failures} failed")
    return int(failures > 0)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failed as failure:
        sys.exit(str(failure))
