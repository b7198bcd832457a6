"""The tables of the wire reference show the schemas: the messages that clients use, and the kinds of frames.

A table stands between `<!-- schema: NAME ... -->` and `<!-- end -->`. A struct follows the first message of the page
that uses it. --fix updates the tables.
"""

import re
import sys

import tree

sys.path.insert(0, str(tree.root() / "codec" / "schema"))
import fbs

FOLDER = "docs/reference/"
PAGES = ("wire.md", "wire-clients.md")
BLOCK = re.compile(r"(<!-- schema: ([\w ]+) -->\n).*?(<!-- end -->)", re.DOTALL)
HEADING = re.compile(r"^#+ (.*)", re.MULTILINE)
SCHEMAS = fbs.Schemas()
TABLES = {each.snake_name: each for each in SCHEMAS.tables}
FILE_OF = {each: f"{file.name}.fbs" for file in SCHEMAS.files for each in file.definitions}


def sections(pages):
    """Returns {name in a marker: (its page, the anchor above it)}. `pages` maps file names to texts."""
    def anchor(text):
        return re.sub(r"[^\w -]", "", HEADING.findall(text)[-1].lower()).replace(" ", "-")

    return {name: (page, anchor(text[:block.start()])) for page, text in pages.items()
            for block in BLOCK.finditer(text) if block[2] != "kinds" for name in block[2].split()}


def text_and_checks(doc):
    text, _, checks = " ".join(doc).partition("Checks: ")
    return text.strip(), checks


def type_text(field):
    enum = SCHEMAS.type_of(field, "enum")
    name = fbs.SCALARS.get(enum.base if enum else field.type, field.type)
    return f"[{name}]" if field.is_list else name


def meaning(field, pools):
    parts = [text_and_checks(field.doc)[0]]
    if "ends" in field.attributes:
        parts.insert(0, f"Ends in `{field.attributes['ends']}`.")
    if field.name in pools:
        parts.insert(0, f"The pool of `{pools[field.name].name}`.")
    if enum := SCHEMAS.type_of(field, "enum"):
        parts += enum.doc + [f"{number} `{each.name}`" + (": " + " ".join(each.doc) if each.doc else ".")
                             for number, each in enumerate(enum.fields)]
    return " ".join(filter(None, parts))


def checks(field):
    attributes = field.attributes
    at_most = "Size at most" if field.has_size else "At most"
    return " ".join(filter(None, [
        "max" in attributes and f"{at_most} {attributes['max']}.",
        "limit" in attributes and f"{at_most} the limit `{attributes['limit']}`.",
        "size" in attributes and f"Exactly {attributes['size']} bytes{', or none' * ('may_be_absent' in attributes)}.",
        "ascending" in attributes and "Ascending, each once.",
        "version_vector" in attributes and "A version vector.",
        field.name.endswith("_ns") and "Below 2^63.",
        text_and_checks(field.doc)[1]]))


def describe(definition):
    is_table = definition.category == "table"
    pools = SCHEMAS.pools(definition) if is_table else {}
    title = f"`{definition.snake_name}`" if is_table else f"struct {definition.name}"
    rows = [(f"**{title}**", "", *text_and_checks(definition.doc))]
    rows += [(f"`{each.name}`", type_text(each), meaning(each, pools), checks(each)) for each in definition.fields]
    return "".join(f"| {' | '.join(row)} |\n".replace("|  ", "| ") for row in rows)


def messages(names, shown):
    """Returns the table for a marker. `shown` collects the definitions that the page already has."""
    tables = [TABLES[name] for name in names.split() if name in TABLES]
    fresh = dict.fromkeys(each for table in tables for each in (table, *SCHEMAS.structs_in(table)) if each not in shown)
    shown.update(fresh)
    return "| field | type | meaning | checks |\n| --- | --- | --- | --- |\n" + "".join(map(describe, fresh))


def kinds(page, section_of):
    """Returns the table of all kinds. Each links to its section, or else to its schema."""
    def target(frame):
        if frame.snake_name not in section_of:
            return f"../../codec/schema/{FILE_OF[frame]}"
        other, anchor = section_of[frame.snake_name]
        return f"{other * (other != page)}#{anchor}"

    cells = [f"[`{each.snake_name}`]({target(each)}) | {each.kind} | {each.attributes['lane']}"
             for each in SCHEMAS.frames]
    half = (len(cells) + 1) // 2
    return "| kind | number | lane | | kind | number | lane |\n|" + " --- |" * 7 + "\n" + "".join(
        f"| {left} | | {right} |\n" for left, right in zip(cells[:half], cells[half:] + ["| |"]))


def updated(pages):
    """Returns the pages with new tables."""
    def refill(page):
        shown = set()

        def block(found):
            table = kinds(page, sections(pages)) if found[2] == "kinds" else messages(found[2], shown)
            return f"{found[1]}\n{table}\n{found[3]}"

        return BLOCK.sub(block, pages[page])

    return {page: refill(page) for page in pages}


def problems(pages):
    """Yields pairs of a page and a complaint."""
    for page, text in updated(pages).items():
        if text != pages[page]:
            yield page, "expected the tables of the present schemas (--fix updates them)"
    section_of = sections(pages)
    for name, table in TABLES.items():
        if FILE_OF[table] == "client.fbs" and name not in section_of:
            yield PAGES[-1], f"expected a marker that names {name}"
    for name, (page, _) in section_of.items():
        if name not in TABLES:
            yield page, f"expected only names of tables, found {name}"


def read_pages(root):
    return {page: tree.read(root, FOLDER + page) for page in PAGES}


def check(root, _files):
    return [tree.Finding(FOLDER + page, 1, complaint) for page, complaint in problems(read_pages(root))]


def prove():
    def section(title, names):
        return f"## {title}\n<!-- schema: {names} -->\nstale\n<!-- end -->\n"

    pages = {"a.md": section("Kinds", "kinds") + section("Records", "ping behind"),
             "b.md": section("TLS", "hello nonsense")}
    first = updated(pages)["a.md"]
    complaints = str(list(problems(pages)))
    expected = [(first, "`token`"), (first, "struct VectorEntry"), (first, "[`ping`](#records)"),
                (first, "[`hello`](b.md#tls)"), (first, "[`batch`](../../codec/schema/delta.fbs)"),
                (complaints, "--fix"), (complaints, "found nonsense"), (complaints, "names client_write")]
    return ([f"expected {part}, found {text}" for text, part in expected if part not in text]
            + [f"expected no stale text, found {first}"] * ("stale\n" in first))


if __name__ == "__main__":
    if sys.argv[1:] == ["--fix"]:
        for name, content in updated(read_pages(tree.root())).items():
            (tree.root() / FOLDER / name).write_text(content)
    else:
        sys.exit(tree.main(__doc__, check, prove))
