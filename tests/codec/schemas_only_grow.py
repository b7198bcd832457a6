"""Checks that codec/schema/*.fbs keep all fields of their baseline in released/, and that no table contains tables or lists of strings.

`flatc --conform` detects fields whose type or number has changed. The script adds checks for missing and renamed
fields, and for structs that have grown. Before checking the schemas, it tests itself by making changes to a temporary copy.
With --refresh, the current schemas become the baseline.
"""

import argparse
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

SCHEMAS = Path(__file__).resolve().parents[2] / "codec" / "schema"
ALL = SCHEMAS / "phoenix.fbs"
RECORDING = SCHEMAS / "recording.fbs" # a file format, not a part of the wire protocol

# Test edits of delta.fbs. Each has a pattern, a replacement, and part of the expected error ("" for an allowed edit).
CHANGES = (
    (r"  objects: ulong \(id: 4\);\n", "", "TransferBegin.objects is gone"),
    (r"  first: ulong \(id: 2\);\n  last: ulong \(id: 3\);\n", "  last: ulong (id: 3);\n", "consecutive"),
    (r"messages: ulong \(id: 1\)", "messages: uint (id: 1)", "types differ"),
    (r"flags: \[ubyte\] \(id: 1\)", "flags: [ushort] (id: 1)", "types differ"),
    (r"  first: ulong \(id: 2\);\n  last: ulong \(id: 3\);\n", "  first: ulong (id: 3);\n  last: ulong (id: 2);\n", "offset"),
    (r"first: ulong \(id: 2\)", "foremost: ulong (id: 2)", "is gone"),
    (r"  origin: Identity;\n", "  origin: Identity;\n  more: ulong;\n", "offset"),
    (r"  number: ulong;\n", "  number: ulong;\n  more: ulong;\n", "struct VectorEntry has changed"),
    (r"struct VectorEntry", "struct VectorEntry (force_align: 16)", "struct VectorEntry has changed"),
    (r"table Behind", 'file_identifier "PHNX";\ntable Behind', "file identifier"),
    (r"table TransferCancel \{[^}]*\}\n", "", "TransferCancel is gone"),
    (r"messages: ulong \(id: 1\)", "messages: ulong = 5 (id: 1)", "default"),
    (r"(messages: ulong \(id: 1\);\n)\}", r"\1  bytes: ulong (id: 2);\n}", ""),
    (r"(keys: \[ubyte\] \(id: 9)\)", r"\1, nested_flatbuffer: \"Behind\")", "nested buffer"),
    (r"(since: ulong \(id: 3\);\n)\}", r"\1  inner: Behind (id: 4);\n}", "TransferRequest.inner holds tables"),
    (r"(since: ulong \(id: 3\);\n)\}", r"\1  inner: [string] (id: 4);\n}", "TransferRequest.inner holds tables"),
    (r"table Behind", "table Ahead {\n  has: [VectorEntry] (id: 0);\n}\n\ntable Behind", ""),
)


def definitions(text, kinds="table|struct"):
    """Returns {name of a table or struct: {name of a field: its type}}."""
    code = re.sub(r"//[^\n]*", "", text)
    return {name: dict(re.findall(r"^\s*(\w+)\s*:\s*([\w\[\]]+)", body, re.MULTILINE))
            for name, body in re.findall(rf"(?:{kinds})\s+(\w+)[^{{]*\{{([^}}]*)\}}", code)}


def structs(text):
    """Returns {name of a struct: its attributes and fields, without comments and spaces}."""
    return {name: "".join(rest.split()) for name, rest in re.findall(r"struct\s+(\w+)([^}]*)", re.sub(r"//[^\n]*", "", text))}


def trap_nested_verifier_options(current):
    """Yields an error for each field that holds tables or a list of strings, and for nested buffers. docs/reference/wire.md bans
    all three from messages. It also bans file identifiers, which some generators demand of every table in a file."""
    text = current.read_text()
    if "nested_flatbuffer" in text:
        yield f"{current.name}: expected one table for each message, found a nested buffer"
    if "file_identifier" in text:
        yield f"{current.name}: expected no file identifier"
    tables = definitions(text, "table")
    for name, members in tables.items():
        for member, kind in members.items():
            if kind.strip("[]") in tables or kind == "[string]":
                yield f"{current.name}: {name}.{member} holds tables or a list of strings, expected columns of numbers or structs"


def complaints(flatc, released, current):
    """Returns a list of errors in `current`."""
    found = list(trap_nested_verifier_options(current))
    old, new = definitions(released.read_text()), definitions(current.read_text())
    for name, members in old.items():
        if name not in new:
            found.append(f"{current.name}: {name} is gone, expected all released tables to stay")
            continue
        for member in sorted(members.keys() - new[name].keys()):
            found.append(f"{current.name}: {name}.{member} is gone, expected all released fields to stay")
    layouts = structs(current.read_text())
    for name, layout in structs(released.read_text()).items():
        if layouts.get(name) != layout:
            found.append(f"{current.name}: struct {name} has changed, expected its size to stay: add a column to the table instead")
    result = subprocess.run([flatc, "--conform", str(released), str(current)], capture_output=True, text=True)
    if result.returncode != 0:
        found.append((result.stdout + result.stderr).strip() or f"{flatc} failed with status {result.returncode}")
    return found


def prove(flatc):
    """Returns a message for each of the CHANGES that does not have the expected result."""
    wrong = []
    released = SCHEMAS / "delta.fbs"
    text = released.read_text()
    with tempfile.TemporaryDirectory() as folder:
        changed = Path(folder) / "delta.fbs"
        for pattern, replacement, words in CHANGES:
            changed.write_text(re.sub(pattern, replacement, text, count=1))
            if changed.read_text() == text:
                wrong.append(f"expected '{pattern}' to be found in {released.name}")
                continue
            said = complaints(flatc, released, changed)
            if (words and not any(words in sentence for sentence in said)) or (not words and said):
                wrong.append(f"'{pattern}' replaced by '{replacement}': expected {repr(words) if words else 'no error'}, found {said}")
    return wrong


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--flatc", default="flatc")
    parser.add_argument("--refresh", action="store_true", help="replace the baseline, at a release or with a new wire version")
    given = parser.parse_args()
    flatc = given.flatc
    wrong = prove(flatc)
    schemas = sorted(SCHEMAS.glob("*.fbs"))
    if not schemas:
        wrong.append(f"{SCHEMAS}: expected schemas")
    if given.refresh:
        shutil.rmtree(SCHEMAS / "released")
        (SCHEMAS / "released").mkdir()
        for current in set(schemas) - {ALL}:
            shutil.copy(current, SCHEMAS / "released")
    for current in schemas:
        if current not in (ALL, RECORDING) and f'include "{current.name}";' not in ALL.read_text():
            wrong.append(f"{ALL.name}: expected it to include {current.name}")
        released = SCHEMAS / "released" / current.name
        wrong += complaints(flatc, released, current) if released.exists() else trap_nested_verifier_options(current)
    for released in (SCHEMAS / "released").glob("*.fbs"):
        if not (SCHEMAS / released.name).exists():
            wrong.append(f"{released.name} is gone, expected all released schemas to stay")
    print("\n".join(wrong), end="\n" if wrong else "")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
