"""The tables of docs/reference/wire.md show the schemas: each message once, and the kinds of frames.

A table stands between `<!-- schema: NAME ... -->` and `<!-- end -->`. The structs of a message follow its first use.
--fix updates the tables.
"""

import re
import sys

import tree

sys.path.insert(0, str(tree.root() / "codec" / "schema"))
import fbs

PAGE = "docs/reference/wire.md"
BLOCK = re.compile(r"(<!-- schema: ([\w ]+) -->\n).*?(<!-- end -->)", re.DOTALL)
SCHEMAS = fbs.Schemas()


def text_and_checks(doc):
    text, _, checks = " ".join(doc).replace("](docs/", "](../../docs/").partition("Checks: ")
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
    text, rules = text_and_checks(definition.doc)
    rows = [(f"**{title}**", "", text, rules)]
    rows += [(f"`{each.name}`", type_text(each), meaning(each, pools), checks(each)) for each in definition.fields]
    return "".join(f"| {' | '.join(row)} |\n".replace("|  ", "| ") for row in rows)


def kinds():
    cells = [f"`{each.snake_name}` | {each.kind} | {each.attributes['lane']}" for each in SCHEMAS.frames]
    half = (len(cells) + 1) // 2
    return "| kind | number | lane | | kind | number | lane |\n|" + " --- |" * 7 + "\n" + "".join(
        f"| {left} | | {right} |\n" for left, right in zip(cells[:half], cells[half:] + ["| |"]))


def updated(page):
    """Returns the page with new tables, and the names of the messages that they show."""
    tables, shown, structs = {each.snake_name: each for each in SCHEMAS.tables}, [], set()

    def block(found):
        if found[2] == "kinds":
            return f"{found[1]}\n{kinds()}\n{found[3]}"
        text = "| field | type | meaning | checks |\n| --- | --- | --- | --- |\n"
        for name in found[2].split():
            shown.append(name)
            if name in tables:
                fresh = [each for each in SCHEMAS.structs_in(tables[name]) if each not in structs]
                structs.update(fresh)
                text += "".join(map(describe, [tables[name], *fresh]))
        return f"{found[1]}\n{text}\n{found[3]}"

    return BLOCK.sub(block, page), shown


def check(root, _files):
    page = tree.read(root, PAGE)
    fresh, shown = updated(page)
    expected = {each.snake_name for each in SCHEMAS.tables if (each.kind or 0) < fbs.FIRST_APPLICATION_KIND
                and not each.attributes.keys() & {"compressed", "handwritten"}}
    known = {each.snake_name for each in SCHEMAS.tables}
    problems = ["expected the tables of the present schemas (--fix updates them)"] * (fresh != page)
    problems += [f"expected a marker that names {name}" for name in expected - set(shown)]
    problems += [f"expected only names of tables, each once, found {name}" for name in shown
                 if name not in known or shown.count(name) > 1]
    return [tree.Finding(PAGE, 1, each) for each in problems]


def prove():
    page, shown = updated("<!-- schema: ping -->\nstale\n<!-- end -->")
    return [] if shown == ["ping"] and "`token`" in page and "stale" not in page else [f"expected a ping, found {page}"]


if __name__ == "__main__":
    if sys.argv[1:] == ["--fix"]:
        (tree.root() / PAGE).write_text(updated(tree.read(tree.root(), PAGE))[0])
    else:
        sys.exit(tree.main(__doc__, check, prove))
