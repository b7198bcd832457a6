"""Checks how Phoenix fits into a parent project. Only configures, and compiles none of Phoenix.

  configuring.py CMAKE [CMAKE_OPTION...]
"""

import json
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PARENT = f"""cmake_minimum_required(VERSION 4.4)
project(parent LANGUAGES CXX)
list(APPEND CMAKE_MODULE_PATH ${{PROJECT_SOURCE_DIR}})
foreach(name IN ITEMS fmt::fmt asio::asio flatbuffers::flatbuffers xxHash::xxhash Boost::headers ZLIB::ZLIB zstd::libzstd)
  string(MAKE_C_IDENTIFIER ${{name}} own)
  add_library(${{own}} INTERFACE)
  target_include_directories(${{own}} INTERFACE ${{PROJECT_SOURCE_DIR}}/${{own}})
  file(MAKE_DIRECTORY ${{PROJECT_SOURCE_DIR}}/${{own}})
  add_library(${{name}} ALIAS ${{own}})
endforeach()
target_compile_definitions(fmt__fmt INTERFACE FMT_SHARED)
# This package of Snappy lacks its library.
add_library(Snappy::snappy INTERFACE IMPORTED)
add_subdirectory("{ROOT}" phoenix)
add_executable(service service.cpp)
target_link_libraries(service PRIVATE phoenix::replication)
"""


class Configuring(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.folder = Path(folder.name)
        (cls.folder / "CMakeLists.txt").write_text(PARENT)
        (cls.folder / "service.cpp").touch()
        for package in ("CLI11", "lz4", "liburing"):
            (cls.folder / f"Find{package}.cmake").write_text('message(FATAL_ERROR "This module belongs to the parent")')
        cls.done, cls.commands = cls.configure()
        assert cls.done.returncode == 0, cls.done.stderr

    @classmethod
    def configure(cls, *options, source=None):
        """Returns the finished CMake, and the command that compiles each source."""
        build = cls.folder / ("alone" if source else "build")
        done = subprocess.run([*sys.argv[1:], "-S", source or cls.folder, "-B", build, "-G", "Ninja", "-UPHOENIX_SNAPPY",
                               "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON", *options], capture_output=True, text=True)
        entries = json.loads((build / "compile_commands.json").read_text()) if done.returncode == 0 else []
        return done, {entry["file"]: entry["command"] for entry in entries}

    def command_of(self, part):
        return next(command for file, command in self.commands.items() if part in file)

    def test_the_targets_of_the_parent_are_used(self):
        for target, names in (("net", ("fmt__fmt", "asio__asio")), ("crdt", ("xxHash__xxhash", "Boost__headers")),
                              ("codec", ("flatbuffers__flatbuffers", "ZLIB__ZLIB", "zstd__libzstd"))):
            command = self.command_of(f"phoenix_{target}.dir")
            self.assertEqual([name for name in names if name not in command], [])
            self.assertNotIn("FMT_SHARED", command)

    def test_the_parent_gets_no_macro_and_no_batches(self):
        self.assertNotRegex(self.command_of("service.cpp"), " -D|fmt__fmt")

    def test_a_missing_optional_library_is_left_out(self):
        self.assertIn("Phoenix leaves out Snappy compression", self.done.stdout)
        self.assertIn("-DPHOENIX_HAS_SNAPPY=0", self.command_of("phoenix_codec.dir"))

    def test_a_missing_library_that_was_asked_for_is_an_error(self):
        self.assertIn("PHOENIX_SNAPPY is ON, but", self.configure("-DPHOENIX_SNAPPY=ON")[0].stderr)

    def test_a_subproject_is_compiled_in_batches(self):
        self.assertLess(len(self.commands), 50)

    def test_the_user_chooses_batches_and_the_launcher(self):
        _, commands = self.configure("-DPHOENIX_NET_ONLY=ON", "-DCMAKE_UNITY_BUILD=OFF",
                                     "-DCMAKE_CXX_COMPILER_LAUNCHER=own-launcher", source=ROOT)
        self.assertIn(str(ROOT / "net/src/default_driver.cpp"), commands)
        self.assertTrue(any("own-launcher" in file.read_text() for file in (self.folder / "alone").rglob("*.ninja")))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    unittest.main(argv=sys.argv[:1])
