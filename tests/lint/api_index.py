"""The API index: the end of docs/reference/api.md lists each supported header, with its purpose and its names.

The purpose is the first sentence of the header. The names are those that it declares at namespace scope, outside
`detail`; the check relies on clang-format, which begins them in the first column. --fix updates the index.
Guides and short examples may use nothing else.
"""

import re
import sys

import tree

PAGE = "docs/reference/api.md"
HEADING = """## All headers and names

`scripts/format` generates this index. The members of a class are documented in its header, and in the HTML reference.
"""
FOR_USERS = re.compile(r"docs/guides/|docs/tutorial|examples/|tests/guides/|README")
UNSUPPORTED = re.compile(r"\bdetail(/|::)\w+|\bunstable(::|\.hpp)|\.\./(net|codec|crdt|replication)/src/")
NAMESPACE = re.compile(r"(inline )?namespace ([\w:]+) \{$")
# Matches no forward declaration, specialization, operator or definition of a member.
DECLARATION = re.compile(
    r"(?:class|struct|enum class|concept|using) (?:\[\[.*?\]\] |alignas\(.*?\) )?(\w+)(?= [{:=f]|$)"
    r"|(?!(?:template|static_assert|extern|using|class|struct|enum)\b|.*\boperator\b)(?:[\w\[][^(=]*? )?(\w+)(?:\(| =|\{)")


def purpose_of(header):
    comment = re.match(r"(?://.+\n)*", header)[0]
    return re.split(r"(?<=\.) ", " ".join(line[3:] for line in comment.splitlines()))[0]


def names_in(header):
    names, scopes, depth = re.findall(r"(?m)^#define (\w+)", header), [], 0
    for line in map(str.rstrip, tree.strip_literals(header).splitlines()):
        if opened := NAMESPACE.match(line):
            scopes.append([] if opened[1] else opened[2].split("::"))
        elif depth == 0 and line == "}":
            scopes.pop()
        else:
            path = sum(scopes, [])
            if depth == 0 and path and "detail" not in path and (declared := DECLARATION.match(line)):
                names.append("::".join([*path[2:], declared[1] or declared[2]]))
            depth += line.count("{") - line.count("}")
    return list(dict.fromkeys(names))


def index(root, files):
    text = f"{HEADING}\n| header | purpose | names |\n| --- | --- | --- |\n"
    for name, path in sorted((match[1], path) for path in files if (match := tree.SUPPORTED.fullmatch(path))):
        header = tree.read(root, path)
        purpose = re.sub(r"[\w:]+<\w+>", r"`\g<0>`", purpose_of(header))
        text += f"| [`{name}`](../../{path}) | {purpose} | {', '.join(f'`{each}`' for each in names_in(header))} |\n"
    return text


def updated_page(root, files):
    return tree.read(root, PAGE).partition(HEADING)[0].rstrip() + "\n\n" + index(root, files)


def check(root, files):
    page = tree.read(root, PAGE)
    findings = []
    if page != updated_page(root, files):
        findings.append(tree.Finding(PAGE, 1, "expected an index of the present headers (--fix updates it)"))
    for path in filter(FOR_USERS.match, files):
        findings += [tree.Finding(path, number, f"expected only supported headers and names, found {found[0]}")
                     for number, line in enumerate(tree.read(root, path).splitlines(), 1)
                     if (found := UNSUPPORTED.search(line))]
    return findings


def prove():
    header = ("namespace phoenix::net {\nclass loop;\ntemplate <class T>\nclass [[nodiscard]] task {\n    void run();\n};\n"
              "namespace detail {\nstruct hidden {};\n}\nnamespace sim {\n[[nodiscard]] task<int>\nrun(int seed);\n}\n"
              "inline void loop::stop() {\n}\ninline constexpr int lanes = 2;\n} // namespace phoenix::net\n")
    expected, found = ["task", "sim::run", "lanes"], names_in(header)
    return [] if found == expected else [f"expected the names {expected}, found {found}"]


if __name__ == "__main__":
    if sys.argv[1:] == ["--fix"]:
        (tree.root() / PAGE).write_text(updated_page(tree.root(), tree.list_files(tree.root())))
    else:
        sys.exit(tree.main(__doc__, check, prove))
