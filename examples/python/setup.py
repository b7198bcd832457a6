"""Adds the module phoenix_generated, which flatc makes from the schemas, to the package of pyproject.toml."""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

# Relative to this folder, in an installed Phoenix and in the source tree.
SCHEMAS = [Path("../schema/phoenix.fbs"), Path("../../codec/schema/phoenix.fbs")]


class BuildWithSchema(build_py):
    def run(self):
        super().run()
        schema = next(filter(Path.exists, SCHEMAS), None)
        if not schema:
            sys.exit(f"expected {SCHEMAS[0]} or {SCHEMAS[1]}: install this folder where it is, instead of a copy")
        if not shutil.which("flatc"):
            sys.exit("expected flatc in PATH: install it (Debian: flatbuffers-compiler)")
        # flatc also writes an __init__.py, which must stay out of the package.
        subprocess.run(["flatc", "--python", "--gen-object-api", "--gen-all", "--gen-onefile", "-o", scratch, schema],
                       check=True)
        shutil.copy(Path(scratch, "phoenix_generated.py"), self.build_lib)


# By default, setuptools builds in this folder, which may be read-only.
with tempfile.TemporaryDirectory() as scratch:
    setup(cmdclass={"build_py": BuildWithSchema},
          options={"build": {"build_base": scratch}, "egg_info": {"egg_base": scratch}})
