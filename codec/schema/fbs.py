"""Parses the schemas in this folder, for generate.py and for the tests. common.fbs explains the attributes.

Only the part of FlatBuffers' language that these schemas use is known, with one field or enumerator on each line.
"""

import re
from dataclasses import dataclass, field
from pathlib import Path

FOLDER = Path(__file__).resolve().parent
FIRST_APPLICATION_KIND = 192
SCALARS = {"bool": "bool", "ubyte": "u8", "ushort": "u16", "uint": "u32", "ulong": "u64"}

ATTRIBUTES = r"(?: \((?P<attributes>.*)\))?"
HEAD = re.compile(rf"(?P<category>table|struct|enum) (?P<name>\w+)(?: : (?P<base>\w+))?{ATTRIBUTES} \{{(?P<end>\}})?")
FIELD = re.compile(rf"(?P<name>\w+): (?P<type>\w+|\[\w+\])(?: = (?P<default>\w+))?{ATTRIBUTES};")
ENUMERATOR = re.compile(r"(?P<name>\w+),")


@dataclass(eq=False)
class Field:
    """A field of a table or struct, or an enumerator."""
    name: str
    doc: list
    type: str = ""  # for a list, that of its elements
    is_list: bool = False
    is_optional: bool = False
    attributes: dict = field(default_factory=dict)
    default: str = ""

    @property
    def has_size(self):
        """True if the field stands for a list or a string."""
        return self.is_list or self.type == "string" or "ends" in self.attributes


@dataclass(eq=False)
class Definition:
    category: str  # "table", "struct" or "enum"
    name: str
    doc: list
    attributes: dict
    base: str  # the type of an enum's values
    fields: list = field(default_factory=list)
    code: list = field(default_factory=list)  # the lines after //c++

    @property
    def snake_name(self):
        return re.sub(r"(?<!^)(?=[A-Z])", "_", self.name).lower()

    @property
    def kind(self):
        return int(self.attributes["kind"]) if "kind" in self.attributes else None

    def field(self, name):
        found = [each for each in self.fields if each.name == name]
        if not found:
            raise SystemExit(f"{self.name}: expected a field named {name}")
        return found[0]


@dataclass
class File:
    name: str
    includes: list = field(default_factory=list)
    definitions: list = field(default_factory=list)
    code: list = field(default_factory=list)


def parse_attributes(text):
    return {name: value.strip('"') for name, value in re.findall(r'(\w+)(?:: ("[^"]*"|\w+))?', text or "")}


def parse(path):
    file, current, doc = File(path.stem), None, []
    for number, line in enumerate(map(str.strip, path.read_text(encoding="utf-8").splitlines()), 1):
        if line.startswith("///"):
            doc.append(line[4:])
            continue
        if line.startswith("//c++"):
            (current or file).code.append(line[6:])
        elif included := re.fullmatch(r'include "(\w+)\.fbs";', line):
            file.includes.append(included[1])
        elif head := HEAD.fullmatch(line):
            opened = Definition(head["category"], head["name"], doc, parse_attributes(head["attributes"]), head["base"])
            file.definitions.append(opened)
            current = None if head["end"] else opened
        elif current and (found := FIELD.fullmatch(line)):
            current.fields.append(Field(found["name"], doc, found["type"].strip("[]"), found["type"].startswith("["),
                                        found["default"] == "null", parse_attributes(found["attributes"]),
                                        found["default"] or ""))
        elif current and (found := ENUMERATOR.fullmatch(line)):
            current.fields.append(Field(found["name"], doc))
        elif line == "}":
            current = None
        elif line and not line.startswith(("//", "namespace ", "attribute ", "file_identifier ")):
            raise SystemExit(f"{path}:{number}: expected a definition or one of its fields, found '{line}'")
        doc = []
    return file


class Schemas:
    """All schemas of a folder."""

    def __init__(self, folder=FOLDER):
        self.files = [file for file in map(parse, sorted(folder.glob("*.fbs"))) if file.definitions]
        self.definitions = {each.name: each for file in self.files for each in file.definitions}
        self.tables = [each for each in self.definitions.values() if each.category == "table"]
        self.frames = sorted((each for each in self.tables if 0 < (each.kind or 0) < FIRST_APPLICATION_KIND),
                             key=lambda each: each.kind)
        for first, second in zip(self.frames, self.frames[1:]):
            if first.kind == second.kind:
                raise SystemExit(f"{first.name} and {second.name}: expected two kinds, found {first.kind} twice")

    def type_of(self, field, category):
        """Returns the definition of the field's type if it has this category; otherwise None."""
        found = self.definitions.get(field.type)
        return found if found and found.category == category else None

    def structs_in(self, definition):
        """Returns the structs that a table or struct contains, directly or not."""
        direct = [found for each in definition.fields if (found := self.type_of(each, "struct"))]
        return list(dict.fromkeys(each for struct in direct for each in (struct, *self.structs_in(struct))))

    def pools(self, table):
        """Returns {name of a field that is divided by end positions: the field with these positions}."""
        return {each.attributes["ends"]: each for owner in (table, *self.structs_in(table))
                for each in owner.fields if "ends" in each.attributes}
