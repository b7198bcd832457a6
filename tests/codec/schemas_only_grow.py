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
# Schemas without messages of the wire protocol.
NOT_INCLUDED = {"phoenix.fbs", "common.fbs", "compressed.fbs", "recording.fbs"}

sys.path.insert(0, str(SCHEMAS))
import fbs

# Test edits of common.fbs and delta.fbs. Each has a pattern, a replacement, and part of the expected error ("" for an allowed edit).
CHANGES = (
    (r"  is_atomic: bool;\n", "", "TransferBegin.is_atomic is gone"),
    (r"  first: ulong;\n", "", "Batch.first is gone"),
    (r"messages: ulong", "messages: uint", "types differ"),
    (r"types: \[ulong\]", "types: [uint]", "types differ"),
    (r"(?s)  first: ulong;(.*?)  last: ulong;", r"  last: ulong;\1  first: ulong;", "offset"),
    (r"first: ulong", "foremost: ulong", "is gone"),
    (r"  origin: Identity;\n", "  origin: Identity;\n  more: ulong;\n", "offset"),
    (r"  number: ulong;\n", "  number: ulong;\n  more: ulong;\n", "struct VectorEntry has changed"),
    (r"struct VectorEntry \(", "struct VectorEntry (force_align: 16, ", "struct VectorEntry has changed"),
    (r"table Behind", 'file_identifier "PHNX";\ntable Behind', "file identifier"),
    (r"table TransferCancel [^}]*\}\n", "", "TransferCancel is gone"),
    (r"table Behind \(kind: 19", "table Behind (kind: 99", "Behind has another kind"),
    (r"messages: ulong", "messages: ulong = 5", "default"),
    (r"(is_held: bool;\n)\}", r"\1  bytes: ulong;\n}", ""),
    (r"keys: \[ubyte\];", 'keys: [ubyte] (nested_flatbuffer: "Behind");', "nested buffer"),
    (r"(can_resume: bool;\n)\}", r"\1  inner: Behind;\n}", "TransferRequest.inner holds tables"),
    (r"(can_resume: bool;\n)\}", r"\1  inner: [string];\n}", "TransferRequest.inner holds tables"),
    (r"table Behind", "table Ahead {\n  has: [VectorEntry];\n}\n\ntable Behind", ""),
)


def definitions(path):
    return {each.name: each for each in fbs.parse(path).definitions}


def layout(struct):
    return struct.attributes.get("force_align"), [(each.name, each.type) for each in struct.fields]


def trap_nested_verifier_options(current):
    """Yields an error for each field that holds tables or a list of strings, and for nested buffers. docs/reference/wire.md bans
    all three from messages. It also bans file identifiers, which some generators demand of every table in a file."""
    text = current.read_text()
    if "nested_flatbuffer" in text:
        yield f"{current.name}: expected one table for each message, found a nested buffer"
    if "file_identifier" in text:
        yield f"{current.name}: expected no file identifier"
    tables = {name: each for name, each in definitions(current).items() if each.category == "table"}
    for name, table in tables.items():
        for field in table.fields:
            if field.type in tables or (field.is_list and field.type == "string"):
                yield f"{current.name}: {name}.{field.name} holds tables or a list of strings, expected structs and pools"


def complaints(flatc, released, current):
    """Returns a list of errors in `current`."""
    found, new = list(trap_nested_verifier_options(current)), definitions(current)
    for name, old in definitions(released).items():
        if name not in new:
            found.append(f"{current.name}: {name} is gone, expected all released tables to stay")
            continue
        for field in sorted({each.name for each in old.fields} - {each.name for each in new[name].fields}):
            found.append(f"{current.name}: {name}.{field} is gone, expected all released fields to stay")
        if old.kind != new[name].kind:
            found.append(f"{current.name}: {name} has another kind, expected {old.kind}")
        if old.category == "struct" and layout(old) != layout(new[name]):
            found.append(f"{current.name}: struct {name} has changed, expected its size to stay: add a list to the table instead")
    result = subprocess.run([flatc, "--conform", str(released), str(current)], capture_output=True, text=True)
    if result.returncode != 0:
        found.append((result.stdout + result.stderr).strip() or f"{flatc} failed with status {result.returncode}")
    return found


def prove(flatc):
    """Returns a message for each of the CHANGES that does not have the expected result."""
    wrong = []
    text = (SCHEMAS / "common.fbs").read_text() + (SCHEMAS / "delta.fbs").read_text().replace('include "common.fbs";', "")
    with tempfile.TemporaryDirectory() as folder:
        released, changed = Path(folder) / "released.fbs", Path(folder) / "changed.fbs"
        released.write_text(text)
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
        if current.name not in NOT_INCLUDED and f'include "{current.name}";' not in ALL.read_text():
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
