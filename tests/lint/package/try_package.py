"""Installs a build into a temporary folder, and then builds a program that finds this installation with find_package(phoenix)."""

import argparse
import gzip
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path


def run(*command):
    result = subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if result.returncode != 0:
        sys.exit(f"{result.stdout}\nexpected this to succeed: {' '.join(map(str, command))}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for option in ("--cmake", "--build", "--compiler", "--work"):
        parser.add_argument(option, required=True)
    options = parser.parse_args()

    work = Path(options.work)
    shutil.rmtree(work, ignore_errors=True)
    prefix = work / "prefix"
    # `cmake --install` must first build any missing libraries. To test this, delete one library. Rebuilding that
    # library is fast, because its object files remain.
    (Path(options.build) / "net/sim/runner/libphoenix_sim_runner.a").unlink(missing_ok=True)
    run(options.cmake, "--install", options.build, "--prefix", prefix)

    for program in ("phoenix-peer", "phoenix-bench"):
        run(prefix / "bin" / program, "--version")
    for program, flag in (("peer", "check-config"), ("bench", "sweep"), ("admin", "repair")):
        page = gzip.decompress((prefix / f"share/man/man1/phoenix-{program}.1.gz").read_bytes()).decode()
        if f"--{flag}\\fR" not in page.replace("\\-", "-").replace("\\:", ""):
            sys.exit(f"expected an entry for --{flag} in the manual page of phoenix-{program}")

    if not (prefix / "share/phoenix/LICENSE").exists():
        sys.exit("expected the licence to be installed")

    include = prefix / "include"
    headers = sorted(str(path.relative_to(include)) for path in include.rglob("*.hpp") if "detail" not in path.parts)
    if "phoenix/config.hpp" not in headers or not any(header.startswith("phoenix/net/") for header in headers):
        sys.exit(f"expected config.hpp and the public headers of net to be installed, found {headers}")
    source = work / "user.cpp"
    # Some versions of Boost.Asio cannot share a source with standalone Asio.
    boost = "phoenix/net/asio/boost.hpp"
    (work / "boost_user.cpp").write_text(f"#include <{boost}>\n")
    source.write_text("".join(f"#include <{header}>\n" for header in headers if header != boost)
                      + """
int main(int count, char** arguments) {
    PHOENIX_ASSERT(PHOENIX_VERSION_STRING[0] != 0, "a version");
    const phoenix::net::tls_context needs_openssl(phoenix::net::tls_credentials{});
    const auto run = [](const phoenix::net::sim::run_options&) { return phoenix::net::sim::outcome(); };
    return phoenix::net::sim::run_scenarios(count, arguments, {{"none", "does nothing", run}});
}
""")
    (work / "mistaken.cc").write_text("""#include <phoenix/net/sleep.hpp>
phoenix::net::task<bool> is_ready();
phoenix::net::task<> wait(bool is_needed) { while (is_needed && !co_await is_ready()) {} }
""")
    # Conan prefers configuration files to modules. Snappy's own file names its target differently.
    run(options.cmake, "-S", Path(__file__).parent, "-B", work / "build", "-G", "Ninja",
        f"-DCMAKE_PREFIX_PATH={prefix}", f"-DCMAKE_CXX_COMPILER={options.compiler}", f"-DUSER_FOLDER={work}",
        "-DCMAKE_CXX_FLAGS=-Wall -Wextra -Werror", "-DCMAKE_FIND_PACKAGE_PREFER_CONFIG=ON")
    run(options.cmake, "--build", work / "build")
    run(work / "build" / "user", "--help")

    refused = subprocess.run([options.cmake, "--build", str(work / "build"), "--target", "mistaken"],
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if refused.returncode == 0 or "mistaken.cc:3: '&&' in an expression with co_await" not in refused.stdout:
        sys.exit(f"{refused.stdout}\nexpected phoenix_check_coroutines() to refuse line 3 of mistaken.cc")

    try_recorded_programs(options, include, headers, work / "build")
    try_pkg_config(options, prefix, work / "hits")
    try_net_only(options, work / "net")
    try_shared(options, work / "shared")


def try_recorded_programs(options, include, headers, build):
    """Compiles the program of each release. That of the present version must include all supported headers."""
    version = re.search(r'PHOENIX_VERSION_STRING "(\d+\.\d+)', (include / "phoenix/config.hpp").read_text())[1]
    for folder in filter(Path.is_dir, (Path(__file__).parents[2] / "compatibility").iterdir()):
        program = folder / "program.cpp"
        if not program.exists():
            sys.exit(f"expected {program}: see the README of the baselines")
        sources = "".join(path.read_text() for path in folder.glob("*.cpp"))
        included = re.findall(r"^#include <(.*)>", sources, re.MULTILINE)
        missing = sorted(set(headers) - {*included, "phoenix/replication/unstable.hpp"})
        if missing and folder.name == version:
            sys.exit(f"expected {program} to include {missing}. If {version} is released, raise the minor version instead")
    run(options.cmake, "--build", build, "--target", "recorded", "--parallel", "1")


def try_pkg_config(options, prefix, program):
    """Builds the first program of the README with the flags from pkg-config alone."""
    # A type with a name is instantiated in the program, which then needs the explicit instantiations of the libraries.
    named = program.with_name("named.cpp")
    named.write_text("""#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/types.hpp>
using namespace phoenix::replication;
void add_named(type_registry& types) {
    types.add<set<std::string>>("guests");
    types.add<phoenix::crdt::or_set<std::string>>("tags");
    types.add<counter>("visits");
    types.add<phoenix::crdt::pn_counter>("stock");
}
""")
    folder = next(prefix.rglob("phoenix_replication.pc")).parent
    search = os.pathsep.join(filter(None, [str(folder), os.environ.get("PKG_CONFIG_PATH")]))
    flags = subprocess.run(["pkg-config", "--cflags", "--libs", "phoenix_replication"], check=True, text=True,
                           stdout=subprocess.PIPE, env={**os.environ, "PKG_CONFIG_PATH": search}).stdout
    run(options.compiler, "-std=c++23", Path(__file__).parents[3] / "examples/embed/hits.cpp", named,
        "-o", program, *shlex.split(flags))
    refused = subprocess.run([options.compiler, "-std=c++23", "-D_GLIBCXX_DEBUG", "-xc++", "-c", "-", "-o", os.devnull,
                              *shlex.split(flags)], input="#include <phoenix/config.hpp>", capture_output=True, text=True)
    if refused.returncode == 0 or "but this file with" not in refused.stderr:
        sys.exit(f"{refused.stderr}\nexpected the installed headers to refuse -D_GLIBCXX_DEBUG")


def try_net_only(options, build):
    """Checks which libraries PHOENIX_NET_ONLY would install. Only configures the build, since compiling would take a minute."""
    run(options.cmake, "-S", Path(__file__).parents[3], "-B", build, "-G", "Ninja", "-DPHOENIX_NET_ONLY=ON",
        f"-DCMAKE_CXX_COMPILER={options.compiler}")
    exported = "".join(path.read_text() for path in build.rglob("phoenix-targets.cmake"))
    libraries = sorted(set(re.findall(r"add_library\((phoenix::\w+) (?:STATIC|SHARED)", exported)))
    if libraries != ["phoenix::common", "phoenix::net", "phoenix::net_sim", "phoenix::sim_runner", "phoenix::tls"]:
        sys.exit(f"expected PHOENIX_NET_ONLY to install phoenix::net, its TLS and its simulator, found {libraries}")


def try_shared(options, build):
    """Checks where installed programs and shared libraries would look for libraries. Only configures the build."""
    unused = re.findall(r"^PHOENIX_\w+:BOOL=OFF$", (Path(options.build) / "CMakeCache.txt").read_text(), re.MULTILINE)
    run(options.cmake, "-S", Path(__file__).parents[3], "-B", build, "-G", "Ninja", "-DBUILD_SHARED_LIBS=ON",
        "-DPHOENIX_TESTS=OFF", "-DPHOENIX_BENCHMARKS=OFF", "-DCMAKE_FIND_PACKAGE_PREFER_CONFIG=ON",
        "-DCMAKE_INSTALL_PREFIX=/opt/phoenix", "-DCMAKE_INSTALL_LIBDIR=/opt/phoenix/lib64",
        f"-DCMAKE_CXX_COMPILER={options.compiler}", *(f"-D{each}" for each in unused))
    script = (build / "cmake_install.cmake").read_text().replace("\\", "")
    # CMake 3 writes "path", and CMake 4.4 writes [[path]].
    paths = sorted({path.strip('"[]') for path in re.findall(r"NEW_RPATH (.*)\)", script)})
    if paths != ["$ORIGIN", "$ORIGIN/../lib64"]:
        sys.exit(f"expected the search paths $ORIGIN and $ORIGIN/../lib64, found {paths}")


if __name__ == "__main__":
    main()
