"""Checks which compilers and flags the headers refuse. Builds only the record of the libraries' flags, and no library.

    try_flags.py CMAKE COMPILER
"""

import functools
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent))
import tree

PARENT = f"""cmake_minimum_required(VERSION 4.4)
project(parent LANGUAGES CXX)
add_compile_options($<$<COMPILE_LANGUAGE:CXX>:-fsanitize=thread> -flto)
add_compile_definitions(_GLIBCXX_DEBUG)
set(PHOENIX_NET_ONLY ON)
add_subdirectory("{tree.root()}" phoenix)
add_library(service OBJECT service.cpp)
target_link_libraries(service PRIVATE phoenix_options)
"""
SERVICE = "#include <phoenix/config.hpp>\n"


def run(*command, **options):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)
    return (done.stdout or f"status {done.returncode}") if done.returncode != 0 else ""


class Flags(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.work = Path(folder.name)
        cls.cmake, cls.compiler = sys.argv[1:]
        cls.common = ["-std=c++23", f"-I{tree.root() / 'common/include'}"]

    def library(self, *flags):
        """Returns the facts of libraries with these flags."""
        probe = self.work / "probe.o"
        self.assertEqual(run(self.compiler, *self.common, *flags, "-c", tree.root() / "common/library_facts.cpp",
                             "-o", probe), "")
        return b"".join(re.findall(rb"^#define PHOENIX_LIBRARY_.*\n", probe.read_bytes(), re.MULTILINE)).decode()

    def errors(self, facts, *flags, compiler=None):
        header = self.work / "include/phoenix/detail/library_facts.hpp"
        header.parent.mkdir(parents=True, exist_ok=True)
        header.write_text(facts)
        return run(compiler or self.compiler, *self.common, f"-I{self.work / 'include'}", *flags, "-xc++", "-c", "-",
                   "-o", os.devnull, input=SERVICE).replace("\\'", "'")

    def test_another_compiler_is_refused_but_may_parse(self):
        other = shutil.which("g++" if "clang" in Path(self.compiler).name else "clang++-22")
        if not other:
            self.skipTest("only one compiler is installed")
        facts = self.library()
        self.assertRegex(self.errors(facts, compiler=other), r"was built by (g\+\+|clang) \d+ but .*-DCMAKE_CXX_COMPILER=")
        self.assertEqual(self.errors(facts, "-fsyntax-only", compiler=other), "")

    def test_another_major_version_is_refused(self):
        facts = re.sub(r"(GCC|CLANG) [1-9]\d*", r"\1 99", self.library())
        self.assertIn("was built by", self.errors(facts, "-O2"))

    def test_some_flags_must_be_the_same_on_both_sides(self):
        plain = self.library()
        for flags in ("-fsanitize=thread", "-D_GLIBCXX_DEBUG", "-D_GLIBCXX_USE_CXX11_ABI=0",
                      "-fsanitize=address -D_GLIBCXX_SANITIZE_VECTOR"):
            with self.subTest(flags):
                fitting = self.library(*flags.split())
                self.assertRegex(self.errors(plain, *flags.split()), f"-DCMAKE_CXX_FLAGS=' ?{flags}'")
                self.assertRegex(self.errors(fitting), f"was built with ' ?{flags}'")
                self.assertEqual(self.errors(fitting, *flags.split()), "")

    def test_some_flags_are_always_refused(self):
        for flag, advice in (("-fno-rtti", "-frtti"), ("-fno-exceptions", "-fexceptions"),
                             ("-fshort-enums", "-fshort-enums"), ("-fpack-struct", "-fpack-struct")):
            self.assertRegex(self.errors(self.library(flag), flag), f"phoenix: .*{advice}")

    def test_other_flags_are_free(self):
        self.assertEqual(self.errors(self.library(), "-fsanitize=address,undefined", "-DNDEBUG", "-funsigned-char",
                                     "-std=c++2b", "-Ofast", "-D_GLIBCXX_ASSERTIONS"), "")

    def test_headers_without_the_facts_are_refused(self):
        self.assertIn("BUILD_FOLDER/common/include",
                      run(self.compiler, *self.common, "-xc++", "-c", "-", "-o", os.devnull, input=SERVICE))

    def test_a_subproject_records_the_flags_of_its_parent(self):
        (self.work / "CMakeLists.txt").write_text(PARENT)
        (self.work / "service.cpp").write_text(SERVICE)
        build = self.work / "build"
        self.assertEqual(run(self.cmake, "-S", self.work, "-B", build, "-G", "Ninja",
                             f"-DCMAKE_CXX_COMPILER={self.compiler}"), "")
        self.assertEqual(run(self.cmake, "--build", build, "--target", "service"), "")
        self.assertIn('"-D_GLIBCXX_DEBUG -fsanitize=thread"', next(build.rglob("library_facts.hpp")).read_text())

    def test_each_supported_header_includes_the_check(self):
        paths = {path.split("/include/")[1]: path for path in tree.list_files(tree.root()) if "/include/" in path}

        @functools.cache
        def is_checked(name):
            text = tree.read(tree.root(), paths[name]) if name in paths else ""
            return name == "phoenix/config.hpp" or any(map(is_checked, re.findall(r"#include <(phoenix/.*)>", text)))

        self.assertEqual([name for name, path in paths.items() if tree.SUPPORTED.fullmatch(path) and not is_checked(name)], [])

    def test_fast_math_changes_no_bytes_and_no_order(self):
        program = self.work / "fast_math"
        self.assertEqual(run(self.compiler, "-std=c++23", "-O2", "-ffast-math", *tree.include_flags(),
                             HERE / "fast_math.cpp", "-o", program), "")
        self.assertEqual(run(program), "")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    unittest.main(argv=sys.argv[:1])
