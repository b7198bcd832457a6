"""Generates the C++ structs of the messages, and the code that copies them to and from FlatBuffers.

  generate.py FOLDER     writes the files; FOLDER must be reachable as <phoenix/codec/detail/generated/>
  generate.py --list     prints their names
  generate.py --schemas  prints the names of the schemas

flatc generates the accessors, structs and verifiers that this code calls. Its object API is not used, for three
reasons. Its structs need flatbuffers.h, which would then be part of the installed headers and of every source of
replication. They have no std::byte, durations, fixed arrays or views. And they cannot turn pools back into rows.
"""

import re
import sys
from pathlib import Path

sys.dont_write_bytecode = True
import fbs

SCHEMAS = fbs.Schemas()
MESSAGES = [each for each in SCHEMAS.tables if not each.attributes.keys() & {"handwritten", "compressed"}]
# For each generated table or struct, a table that has the pools to which it refers.
TABLE_OF = {each: table for table in MESSAGES for each in (table, *SCHEMAS.structs_in(table))}
READ = "read(std::span<const std::byte> payload, const limits& bounds)"
NUMBERS = {name: "bool" if name == "bool" else f"std::uint{bits[1:]}_t" for name, bits in fbs.SCALARS.items()}


def indented(lines):
    return ["    " + line if line else "" for line in lines]


def block(head, lines, end="}"):
    return [head + " {", *indented(lines), end]


def comment(doc):
    return ["/// " + line for line in doc]


def source(includes, lines, namespace="phoenix::codec", is_header=True):
    return "\n".join(["// Generated from codec/schema by generate.py. Do not edit.", *["#pragma once"] * is_header, "",
                      *(f"#include {each}" for each in includes), "", f"namespace {namespace} {{", "", *lines, "",
                      f"}} // namespace {namespace}", ""])


def generated(name):
    return f"<phoenix/codec/detail/generated/{name}.hpp>"


# --- The C++ members that stand for fields.

def members(definition):
    """Returns the fields that have a member. A pool has none: its parts are the members of rows."""
    pools = SCHEMAS.pools(definition) if definition.category == "table" else {}
    return [each for each in definition.fields if each.name not in pools and "unused" not in each.attributes]


def pool_of(field, table):
    return table.field(field.attributes["ends"]) if "ends" in field.attributes else None


def is_duration(field):
    return field.name.endswith("_ns")


def is_bytes(field):
    return field.is_list and field.type == "ubyte" and "numbers" not in field.attributes


def member_name(field):
    if field.is_list and "ends" in field.attributes:
        return field.attributes["ends"]
    return field.attributes.get("cpp_name") or re.sub(r"_(end|ns)$", "", field.name)


def member_of(row, struct, field):
    """Returns the expression for a field of the C++ object `row`."""
    is_pair = "pair" in struct.attributes
    return f"{row}.{('first', 'second')[struct.fields.index(field)] if is_pair else member_name(field)}"


def member_type(field, table):
    attributes, struct = field.attributes, SCHEMAS.type_of(field, "struct")
    if pool := pool_of(field, table):
        return f"std::vector<{member_type(pool, table)}>" if field.is_list else member_type(pool, table)
    if field.type == "string" or "text" in attributes:
        return "std::string_view" if "view" in attributes else "std::string"
    if "size" in attributes:
        return f"std::array<std::byte, {attributes['size']}>"
    if is_bytes(field):
        return "std::span<const std::byte>" if "view" in attributes else "std::vector<std::byte>"
    if is_duration(field):
        return "std::chrono::nanoseconds"
    if struct and "pair" in struct.attributes:
        return f"std::map<{', '.join(member_type(each, table) for each in struct.fields)}>"
    element = NUMBERS.get(field.type) or "codec::" + SCHEMAS.definitions[field.type].snake_name
    return f"std::vector<{element}>" if field.is_list else f"std::optional<{element}>" if field.is_optional else element


def has_views(definition, table):
    fields = [pool_of(each, table) or each for each in definition.fields]
    return any("view" in each.attributes or ((struct := SCHEMAS.type_of(each, "struct")) and has_views(struct, table))
               for each in fields)


def maximum(field):
    return re.sub(r"2\^(\d+)", r"(std::uint64_t{1} << \1)", field.attributes["max"])


def inlining(table):
    # Without inlining, each list costs several calls, even if it is absent.
    return "[[gnu::flatten]] " * ("hot" in table.attributes)


# --- Headers.

def encode_signature(table, with_defaults):
    result = "frame" if table.kind else "rpc_body"
    parameters = [f"const {table.snake_name}& message", "const limits& bounds" + " = {}" * with_defaults]
    if table.attributes.get("lane") == "either":
        parameters.append("lane on" + " = lane::control" * with_defaults)
    return f"{result} encode({', '.join(parameters)})"


def declare_enum(enum):
    values = [line for each in enum.fields for line in (*comment(each.doc), each.name + ",")]
    return block(f"enum class {enum.snake_name} : {NUMBERS[enum.base]}", values, "};")


def declare_struct(definition):
    name, table, lines, after = definition.snake_name, TABLE_OF[definition], [], []
    if definition.kind:
        lines.append(f"static constexpr frame_kind kind{{{definition.kind}}};")
    for each in members(definition):
        if "max_name" in each.attributes:
            constant = "std::size_t" if each.has_size else NUMBERS[each.type]
            lines.append(f"static constexpr {constant} {each.attributes['max_name']} = {maximum(each)};")
    for each in members(definition):
        initial = each.attributes.get("initial", "{}")
        is_view = "view" in (pool_of(each, table) or each).attributes
        doc = each.doc + ["After read(), a view of the payload."] * is_view
        lines += [*comment(doc), f"{member_type(each, table)} {member_name(each)} = {initial};"]
    lines += ["", *definition.code]
    if definition is table:
        lines.append(f"[[nodiscard]] static {name} {READ};")
        after.append(f"[[nodiscard]] {encode_signature(table, True)};")
    if "checked" in definition.attributes:
        after += block("namespace detail", [f"void check(const {name}& message, const limits& bounds);"])
    if not has_views(definition, table):
        operator = "auto operator<=>" if "ordered" in definition.attributes else "bool operator=="
        lines.append(f"friend {operator}(const {name}&, const {name}&) = default;")
    return block(f"struct {name}", lines, "};") + after


def header(file):
    lines = list(file.code)
    for each in file.definitions:
        if each.category == "enum":
            lines += ["", *comment(each.doc), *declare_enum(each)]
        elif each in TABLE_OF and not each.attributes.keys() & {"pair", "handwritten"}:
            lines += ["", *comment(each.doc), *declare_struct(each)]
    text = "\n".join(lines)
    own = ["<phoenix/codec/detail/message.hpp>"] * any(each.category == "table" for each in file.definitions)
    standard = [each for each in ("array", "chrono", "map", "optional", "span", "string", "string_view", "vector")
                if f"std::{each}" in text]
    return source([*map(generated, file.includes), *own,
                   *(f"<{each}>" for each in ("compare", "cstddef", "cstdint", *standard))], lines)


# --- Checks. `where` names a field in error messages.

def check_members(row, definition, table, where, depth=1):
    lines = []
    for field in members(definition):
        value, name = member_of(row, definition, field), f"{where}.{member_name(field)}"
        content, attributes = pool_of(field, table) or field, field.attributes
        amount = f"{value}.size()" if field.has_size else f"{value}.value_or(0)" if field.is_optional else value
        unit = " in bytes" * (field.type == "string" or is_bytes(field if field.is_list else content))
        if "max" in attributes:
            lines.append(f'require_at_most("{name}{unit}", {maximum(field)}, {amount});')
        if "limit" in attributes:
            lines.append(f'require_at_most("{name}{unit}", bounds.{attributes["limit"]}, {amount});')
        if "ascending" in attributes:
            lines.append(f'require_ascending("{name}", {value});')
        if "version_vector" in attributes:
            lines.append(f'require_version_vector("{name}", {value}, bounds);')
        if is_duration(field):
            lines.append(f'require_duration("{name}", {value});')
        if enum := SCHEMAS.type_of(field, "enum"):
            lines.append(f'require_enum("{name}", {value}, {enum.snake_name}::{enum.fields[-1].name});')
        if struct := SCHEMAS.type_of(content, "struct"):
            if not content.is_list:
                lines += check_members(value, struct, table, name, depth)
            elif inner := check_members(f"row{depth}", struct, table, name, depth + 1):
                lines += block(f"for (const auto& row{depth} : {value})", inner)
    return lines


def define_check(table):
    lines = check_members("message", table, table, table.snake_name)
    lines += ["detail::check(message, bounds);"] * ("checked" in table.attributes)
    return block(f"static void check_fields([[maybe_unused]] const {table.snake_name}& message, "
                 "[[maybe_unused]] const limits& bounds)", lines)


# --- Encoding. A first pass measures each list, and a second one writes it into the frame.

def measure(value, field, table, depth=1):
    """Returns statements that add the size of a member to its columns."""
    lines = [f"{field.name}_column.count({value});"] * field.is_list
    row = f"row{depth}" if field.is_list else value
    inner = []
    if pool := pool_of(field, table):
        inner = measure(row, pool, table, depth + 1)
    elif struct := SCHEMAS.type_of(field, "struct"):
        inner = [line for each in struct.fields
                 for line in measure(member_of(row, struct, each), each, table, depth + 1)]
    return lines + (block(f"for (const auto& {row} : {value})", inner) if field.is_list and inner else inner)


def write_element(value, field, table, depth):
    """Returns the wire form of a single value, or of one element of a list."""
    if "unused" in field.attributes:
        return "0"
    if pool := pool_of(field, table):
        return write_list(value, pool, table, depth)
    if struct := SCHEMAS.type_of(field, "struct"):
        arguments = (write_element(member_of(value, struct, each), each, table, depth) for each in struct.fields)
        return f"wire::{struct.name}({', '.join(arguments)})"
    if SCHEMAS.type_of(field, "enum"):
        return f"static_cast<wire::{field.type}>({value})"
    return f"static_cast<std::uint64_t>({value}.count())" if is_duration(field) else value


def write_list(value, field, table, depth=1):
    """Returns an expression that appends to the field's column, and yields the new end position."""
    row = f"row{depth}"
    element = write_element(row, field, table, depth + 1)
    conversion = f", [&](const auto& {row}) {{ return {element}; }}" if element != row else ""
    return f"{field.name}_column.append({value}{conversion})"


def define_encode(table):
    name, lists = table.snake_name, [each for each in table.fields if each.is_list and "unused" not in each.attributes]
    lines = ["check_fields(message, bounds);"]
    lines += [f"column_writer<{NUMBERS.get(each.type) or 'wire::' + each.type}> {each.name}_column;" for each in lists]
    lines += [line for each in members(table) for line in measure("message." + member_name(each), each, table)]
    sizes = [f"{each.name}_column.bytes()" for each in lists]
    sizes += [f"message.{member_name(each)}.size()" for each in table.fields if each.type == "string"]
    label = f"{name}::kind" if table.kind else f'"{name}"'
    lines += [f"const std::size_t size = {' + '.join(sizes) or 0};",
              f'require_at_most("{name} in bytes", bounds.frame_bytes_max, size);',
              f"message_builder out({label}, bounds, size);"]
    lines += ["out.set_lane(on);"] * (table.attributes.get("lane") == "either")
    lines += [f"const auto {each.name}_text = out.text(message.{member_name(each)});" for each in table.fields
              if each.type == "string"]
    lines += [f"{each.name}_column.open(out);" for each in lists]
    arguments = []
    for each in table.fields:
        value = "message." + member_name(each)
        if "unused" in each.attributes:
            arguments.append("0")
        elif each.is_list:
            lines += [write_list(value, each, table) + ";"] * (each in members(table))
            arguments.append(f"{each.name}_column.offset()")
        elif each.type == "string":
            arguments.append(f"{each.name}_text")
        elif SCHEMAS.type_of(each, "struct"):
            lines.append(f"const auto {each.name}_struct = {write_element(value, each, table, 1)};")
            arguments.append(f"&{each.name}_struct")
        else:
            arguments.append(write_element(value, each, table, 1))
    if "identifier" in table.attributes:
        lines.append(f'out.set_identifier("{table.attributes["identifier"]}");')
    finish = "finish" if table.kind else "finish_body"
    lines.append(f"return out.{finish}<wire::Create{table.name}>({', '.join(arguments)});")
    return block(inlining(table) + encode_signature(table, False), lines)


# --- Decoding.

def elements(field, table):
    """Returns the elements of a list in the payload, as a span."""
    where, vector = f'"{table.snake_name}.{field.name}"', f"flat.{field.name}()"
    if is_bytes(field):
        return f"detail::bytes({vector})"
    function = "column" if field.type in NUMBERS else f"rows<wire::{field.type}>"
    return f"detail::{function}({where}, {vector})"


def read_element(value, field, table, depth):
    """Returns the C++ form of a single value, or of one element of a list."""
    if pool := pool_of(field, table):
        return read_list(f"{pool.name}_column.take({value})", pool, table, depth)
    if struct := SCHEMAS.type_of(field, "struct"):
        arguments = ", ".join(read_element(f"{value}.{each.name}()", each, table, depth) for each in members(struct))
        return f"{'std::pair' if 'pair' in struct.attributes else 'codec::' + struct.snake_name}{{{arguments}}}"
    if enum := SCHEMAS.type_of(field, "enum"):
        return f"static_cast<codec::{enum.snake_name}>({value})"
    if field.type == "string":
        return f"{member_type(field, table)}(detail::text({value}))"
    return f"std::chrono::nanoseconds({value})" if is_duration(field) else value


def read_list(span, field, table, depth=1):
    attributes, where, row = field.attributes, f'"{table.snake_name}.{field.name}"', f"row{depth}"
    if "text" in attributes:
        return f"std::string(detail::text({span}))"
    if "size" in attributes:
        return f"to_array<{attributes['size']}>({where}, {span}, {str('may_be_absent' in attributes).lower()})"
    if (element := read_element(row, field, table, depth + 1)) == row:
        return span if "view" in attributes else f"owned({span})"
    rows = f"converted({span}, [&](const auto& {row}) {{ return {element}; }})"
    return f"to_map({where}, {rows})" if member_type(field, table).startswith("std::map") else rows


def define_read(table):
    name, pools = table.snake_name, SCHEMAS.pools(table)
    lines = [f'[[maybe_unused]] const auto& flat = verified<wire::{table.name}>("{name}", payload, bounds);']
    lines += [f'column_reader {each}_column("{name}.{each}", {elements(table.field(each), table)});' for each in pools]
    values = []
    for each in members(table):
        value = f"flat.{each.name}()"
        if each.is_list:
            values.append(read_list(elements(each, table), each, table))
        else:
            value = f"or_zeros({value})" if SCHEMAS.type_of(each, "struct") else value
            values.append(read_element(value, each, table, 1))
    lines += block(f"{name} message", [each + "," for each in values], "};")
    lines += [*(f"{each}_column.finish();" for each in pools), "check_fields(message, bounds);", "return message;"]
    return block(inlining(table) + f"{name} {name}::{READ}", lines)


# --- Lists for generic code.

def frame_kinds():
    values = [f"{each.snake_name} = {each.kind}," for each in SCHEMAS.frames]
    return source(["<cstdint>"], block("enum class frame_kind : std::uint8_t", values, "};"))


def catalog():
    kinds = [f'{{frame_kind::{each.snake_name}, "{each.snake_name}", '
             f'lane::{"bulk" if each.attributes["lane"] == "bulk" else "control"}, '
             f'{str(each.attributes["lane"] == "either").lower()}, {str("compressed" in each.attributes).lower()}}},'
             for each in SCHEMAS.frames]
    bodies = [f'{{frame_kind::rpc_{role}, "{method}", "{each.snake_name}"}},' for each in SCHEMAS.tables
              for role in ("request", "reply") for method in each.attributes.get(role + "_of", "").split()]
    secrets = [f'{{"{table.snake_name}", "{each.name}"}},' for table in SCHEMAS.tables
               for owner in (table, *SCHEMAS.structs_in(table)) for each in owner.fields if "secret" in each.attributes]
    pools = []
    for table in SCHEMAS.tables:
        for rows in filter(lambda each: each.is_list, table.fields):
            struct = SCHEMAS.type_of(rows, "struct")
            pools += [f'{{"{table.snake_name}", "{each.attributes["ends"]}", '
                      f'{{"{rows.name}", "{each.name if struct else ""}"}}}},'
                      for each in (struct.fields if struct else [rows]) if "ends" in each.attributes]
    return source(["<phoenix/codec/detail/reflection.hpp>", "<string_view>"], [
        *block("struct pool_use", ["std::string_view table;", "std::string_view pool;", "pool_ends ends;"], "};"),
        *block("inline constexpr pool_use pool_uses[] =", pools, "};"),
        *block("struct kind_traits", ["frame_kind kind = {};", "std::string_view name = {};", "lane on = {};",
                                      "bool has_either_lane = false;", "bool is_compressed = false;"], "};"),
        *block("inline constexpr kind_traits known_kinds[] =", kinds, "};"),
        *block("struct body_use", ["frame_kind envelope;", "std::string_view method;",
                                   "std::string_view table;"], "};"),
        *block("inline constexpr body_use body_uses[] =", bodies, "};"),
        *block("struct secret_field", ["std::string_view table;", "std::string_view field;"], "};"),
        *block("inline constexpr secret_field secret_fields[] =", secrets, "};")], "phoenix::codec::detail")


def message_list():
    sent = [each.snake_name for each in MESSAGES if (each.kind or 0) < fbs.FIRST_APPLICATION_KIND]
    lines = ["/// All generated messages that links carry, as frames or as the bodies of calls.",
             f"using generated_messages = std::tuple<{', '.join(sent)}>;"]
    for each in SCHEMAS.definitions.values():
        if each.category == "enum":
            lines += block(f"constexpr {each.snake_name} last_of({each.snake_name})",
                           [f"return {each.snake_name}::{each.fields[-1].name};"])
        elif each in TABLE_OF and "pair" not in each.attributes:
            lines += block(f"inline auto members_of([[maybe_unused]] {each.snake_name}& of)",
                           [f"return std::tie({', '.join('of.' + member_name(field) for field in members(each))});"])
    return source([*(generated(file.name) for file in SCHEMAS.files), "<tuple>"], lines)


def messages():
    # message_builder leaves out the fields that are 0, and a reader would take any other default for their value.
    if wrong := [each.name for table in SCHEMAS.tables for each in table.fields if each.default not in ("", "null")]:
        raise SystemExit(f"expected fields without a default other than null, found {', '.join(wrong)}")
    lines = [line for table in MESSAGES for define in (define_check, define_encode, define_read)
             for line in ("", *define(table))]
    layouts = [f'{{"{each.snake_name}", wire::{each.name}TypeTable}},' for each in SCHEMAS.tables
               if "compressed" not in each.attributes]
    lines += ["", *block("std::span<const table_layout> detail::table_layouts() noexcept",
                         [*block("static constexpr table_layout all[] =", layouts, "};"), "return all;"])]
    return source([*(generated(file.name) for file in SCHEMAS.files), '"flat.hpp"',
                   *(f"<{file.name}_generated.h>" for file in SCHEMAS.files)],
                  ["using namespace detail;", *lines], is_header=False)


def outputs():
    return {"messages.cpp": messages(), "frame_kind.hpp": frame_kinds(), "catalog.hpp": catalog(),
            "message_list.hpp": message_list(), **{f"{file.name}.hpp": header(file) for file in SCHEMAS.files}}


def write(folder):
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in outputs().items():
        # An unchanged header keeps its time, so that its users are not compiled again.
        if not (folder / name).exists() or (folder / name).read_text(encoding="utf-8") != text:
            (folder / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    if sys.argv[1] == "--list":
        print("\n".join(outputs()))
    elif sys.argv[1] == "--schemas":
        print("\n".join(file.name for file in SCHEMAS.files))
    else:
        write(Path(sys.argv[1]))
