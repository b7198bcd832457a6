"""Checks that an installed Phoenix is a good guest in a service that has its own libraries.

  try_service.py BUILD [CMAKE_OPTION...]

Installs BUILD, and configures the service with the options. -DSERVICE_ASIO=FOLDER and -DSERVICE_BOOST=FOLDER select
other headers than those of the system.
"""

import json
import re
import shlex
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[2] / "scripts"))

from peers.processes import ENDS_WITH_US, free_ports  # noqa: E402


def run(*command):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == 0, f"{done.stdout}\nexpected this to succeed: {command}"
    return done.stdout


class Service(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.prefix, cls.build = Path(folder.name, "prefix"), Path(folder.name, "build")
        run("cmake", "--install", sys.argv[1], "--prefix", cls.prefix)
        run("cmake", "-S", HERE, "-B", cls.build, "-G", "Ninja", f"-Dphoenix_ROOT={cls.prefix}", "-DCMAKE_CXX_FLAGS=",
            "-DCMAKE_BUILD_TYPE=", *sys.argv[2:])

    def test_asio_macros_reach_the_service(self):
        """Phoenix adds only include folders, the language level and threads to the service's compiler flags."""
        for entry in json.loads((self.build / "compile_commands.json").read_text()):
            flags = [word for word in shlex.split(entry["command"]) if word.startswith("-")]
            allowed = r"-DSERVICE_\w+|-I.*|-isystem|-std=.*|-pthread|-[oc]"
            self.assertEqual([flag for flag in flags if not re.fullmatch(allowed, flag)], [])

    def test_dependencies_leak_symbols(self):
        """The linker cannot merge Phoenix's copy of a library of headers with that of the service."""
        # phoenix::bench contains Boost.JSON, and is no part of a service.
        libraries = [path for path in self.prefix.rglob("libphoenix_*") if "phoenix_bench" not in path.name]
        symbols = run("nm", "--defined-only", "--extern-only", "--demangle", *libraries)
        shared = re.findall(r"^.*(?<![\w:])(?:asio_|XXH|(?:asio|flatbuffers|fmt|CLI)::|boost::(?!phoenix_)).*$", symbols, re.MULTILINE)
        self.assertEqual(shared[:3], [], f"{len(shared)} symbols")
        self.assertTrue("phoenix_asio::" in symbols and "phoenix_fmt::" in symbols)

    def test_service_has_newer_fmt(self):
        """Phoenix takes neither fmt nor xxHash from the service's link line, which may have any version of them."""
        needed = run("nm", "--undefined-only", "--demangle", *self.prefix.rglob("libphoenix_*"))
        self.assertEqual(re.findall(r" U (?:XXH|.*(?<!\w)fmt::).*", needed)[:3], [])
        files = [*self.prefix.rglob("*.pc"), *self.prefix.rglob("*.cmake")]
        self.assertEqual([file.name for file in files if re.search("fmt|xxhash", file.read_text(), re.IGNORECASE)], [])

    def test_nodes_in_standalone_asio_and_in_boost_asio_replicate_a_counter(self):
        run("cmake", "--build", self.build, "--parallel", "1")
        ports = [str(port) for port in free_ports(2)]
        commands = {"service_asio": ["1", *ports], "service_boost": ["2", *reversed(ports)]}
        services = {name: subprocess.Popen([*ENDS_WITH_US, self.build / name, *arguments], stdout=subprocess.PIPE, text=True)
                    for name, arguments in commands.items()}
        for name, service in services.items():
            output = service.communicate(timeout=60)[0]
            print(f"{name}: {output}")
            self.assertEqual(service.returncode, 0)
            self.assertRegex(output, "reads 3$")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    unittest.main(argv=sys.argv[:1])
