"""The coroutine law: no code has a form of co_await that g++ 16 miscompiles, and no lambda with captures is a coroutine.

An expression with co_await or co_yield must contain no `?:`, `&&` or `||`, except in the body of a lambda, since g++ may
run the side that should be skipped. The condition of `do` must not await, since `continue` would skip it.
tests/findings/gcc-miscompiles-co-await.sh shows both faults, and tests/net/await_forms_test.cpp runs the allowed forms.
"""

import functools
import itertools
import re
import sys

import tree

# Some of these file extensions do not occur in this tree, but other projects run this law on their own sources.
CPLUSPLUS = (".hpp", ".cpp", ".h", ".cc", ".hh", ".cxx", ".hxx", ".cppm", ".ixx", ".ipp", ".inl")

AWAIT = re.compile(r"(?<!operator )\bco_(?:await|yield)\b")
COROUTINE_WORD = re.compile(r"(?<!operator )\bco_(?:await|return|yield)\b")
DIRECTIVE = re.compile(r"^[ \t]*#(?:\\\n|[^\n])*", re.MULTILINE)
CONDITIONAL = re.compile(r"^[ \t]*#[ \t]*(if 0 *$|if|el|endif)(?:\\\n|[^\n])*", re.MULTILINE)
DEFINITION = re.compile(r"\s*#\s*define\s+\w+(?:\([^)]*\))?")
BRACKET = re.compile(r"[][(){}]")
PUNCTUATION = re.compile(r"[][(){};]")

# After these, `[` starts a subscript, a declarator or a structured binding. A keyword is no name.
BEFORE_SUBSCRIPT = re.compile(r"(?:\b(?!(?:co_\w+|return|else|do|and|or|not)\Z)\w+|[])]|\bauto(?:\s+const)?\s*&+)\Z")
SURELY_CAPTURES = re.compile(r"\[(?:[&=]?\]|[&=],|this\b)")
AFTER_CAPTURES = re.compile(r"\s*(?:[<({]|\[\[|->|(?:mutable|noexcept|constexpr|static)\b)")

# PHOENIX_ASSERT expands to `?:`. In a type, `&&` precedes one of the listed tokens.
BRANCH = re.compile(r"\?|\|\||&&(?!\s*(?:[>),]|\.\.\.\s*[>,]))|\b(?:and|or|PHOENIX_ASSERT)\b")

# The following patterns match the text of outline().
CONTROL = r"\b(?:if(?:\s+constexpr)?|for|while|switch|catch)\s*"
HEADER = re.compile(CONTROL + r"\Z")
BEFORE_STATEMENT = re.compile(
    rf"(?:\s*(?:{CONTROL}\(\s*\)|(?:else|do|try)\b|\{{\s*\}}|\[\s*\]|(?:case\b(?:[^:]|::)*|\w+\s*):(?!:)))*")
# A type and a name, as in `T&& name =`, `auto& [key, value] :` or `auto&& name{`.
DECLARATION = re.compile(r"(?!\s*(?:co_\w+|throw)\b)[^=?]*?(?:[\w>)]\s+\w+|[\w>)\s][*&]+\s*\w+|\bauto[\s&]*\[\s*\])\s*(?:=(?!=)|:(?!:))"
                         r"|[\w\s]*\bauto\s*&&")
NEXT_DECLARATOR = re.compile(r",[\s*&]*\w+\s*=(?!=)")
DO_LOOP = re.compile(r"\bdo\b.*?[;}]\s*while\s*(?=\()", re.DOTALL)


@functools.lru_cache
def matching(code, position):
    """Returns the position of the bracket that closes the one at `position`, or the end of the code."""
    depth = 0
    for bracket in BRACKET.finditer(code, position):
        depth += 1 if bracket[0] in "([{" else -1
        if depth == 0:
            return bracket.start()
    return len(code) - 1


def enclosing(code, position):
    """Yields the positions of the open brackets around `position`, from the inside out."""
    depth = 0
    for place in range(position - 1, -1, -1):
        if code[place] in ")]}":
            depth += 1
        elif code[place] in "([{" and depth > 0:
            depth -= 1
        elif code[place] in "([{":
            yield place


def blanked(code, start, end):
    return code[:start] + tree.blank(code[start:end]) + code[end:]


@functools.lru_cache
def outline(code):
    """Blanks the contents of all brackets. A block that holds statements becomes a single `;`."""
    text, place = "", 0
    while opening := BRACKET.search(code, place):
        start, end = opening.start(), matching(code, opening.start())
        is_block = opening[0] == "{" and ";" in code[start:end]
        text += code[place:start] + (" " * (end - start) + ";" if is_block else opening[0].ljust(end - start) + code[end])
        place = end + 1
    return text + code[place:]


def scope_of(code, position):
    """Returns the start and the end of the innermost block, or header of a statement, around `position`."""
    for opening in enclosing(code, position):
        closing = matching(code, opening)
        is_header = code[opening] == "(" and HEADER.search(code[:opening].rstrip()[-40:])
        if is_header or code[opening] == "{" and ";" in code[opening:closing]:
            return opening + 1, closing
    return 0, len(code)


def full_expression(code, position):
    """Returns the text that C++ evaluates as one unit with the code at `position`."""
    first, last = scope_of(code, position)
    code, position = code[first:last], position - first
    text = outline(code) + ";"
    end = text.index(";", position)
    start = BEFORE_STATEMENT.match(text, text.rfind(";", 0, position) + 1, position).end()
    if declaration := DECLARATION.match(text, start, position):
        start = declaration.end()
        for declarator in NEXT_DECLARATOR.finditer(text, start, end):
            if declarator.start() > position:
                return code[start:declarator.start()]
            start = declarator.end()
    return code[start:end]


def is_condition_of_do(code, position):
    header, _ = scope_of(code, position)
    if not code[:header].rstrip("( \t\n").endswith("while"):
        return False
    first, last = scope_of(code, header - 1)
    text = outline(code[first:last])
    loops = (DO_LOOP.match(text, word.start()) for word in re.finditer(r"\bdo\b", text))
    return any(loop and first + loop.end() + 1 == header for loop in loops)


def check_awaits(code):
    """Checks code whose lambdas are blanked."""
    for word in AWAIT.finditer(code):
        if branch := BRANCH.search(full_expression(code, word.start())):
            yield word.start(), (f"'{branch[0]}' in an expression with {word[0]}: g++ may run the side that should be skipped; "
                                 "write the branch as an `if` statement")
        elif is_condition_of_do(code, word.start()):
            yield word.start(), (f"{word[0]} in the condition of `do`: g++ skips it after `continue`; "
                                 "use `while`, or await in the body")


def lambdas(code):
    """Yields each lambda as the positions of the brackets around its captures and its body."""
    for match in re.finditer(r"(?<!\[)\[(?!\[)", code):
        start, end = match.start(), matching(code, match.start())
        if not AFTER_CAPTURES.match(code, end + 1):
            continue
        before = code[:start].rstrip()[-80:]
        if BEFORE_SUBSCRIPT.search(before) and not (before.endswith(")") and SURELY_CAPTURES.match(code, start)):
            continue
        mark = PUNCTUATION.search(code, end + 1)
        while mark and mark[0] in "([":
            mark = PUNCTUATION.search(code, matching(code, mark.start()) + 1)
        if mark and mark[0] == "{":
            yield start, end, mark.start(), matching(code, mark.start())


def check_code(code):
    """Checks the body of each lambda apart from the code around it. Its captures belong to that code."""
    outer = code
    end_of_last = -1
    for start, captures_end, opening, closing in lambdas(code):
        if start < end_of_last:
            continue  # inside another lambda
        end_of_last = closing
        outer = blanked(outer, captures_end + 1, closing + 1)
        body = code[opening:closing + 1]
        yield from ((opening + position, message) for position, message in check_code(body))
        captures = " ".join(code[start + 1:captures_end].split())
        for _, _, inner, inner_end in lambdas(body):
            body = blanked(body, inner, inner_end + 1)
        if captures and COROUTINE_WORD.search(body):
            yield start, (f"a capturing lambda [{captures}] is a coroutine: its captures die with the lambda; "
                          "pass parameters by value")
    yield from check_awaits(outer)


def without_other_branches(code):
    """Blanks `#if 0`, and each `#else` or `#elif` that opens or closes the same blocks as the branch before it."""
    opened_before = 0
    for first, last in itertools.pairwise(CONDITIONAL.finditer(code)):
        opened = code.count("{", first.end(), last.start()) - code.count("}", first.end(), last.start())
        is_dead = first[1].startswith("if 0") and opened == 0
        is_repeated = first[1] == "el" and opened == opened_before != 0
        if (is_dead or is_repeated) and last[1] in ("el", "endif"):
            code = blanked(code, first.end(), last.start())
        opened_before = opened
    return code


def check_text(source):
    code = without_other_branches(tree.strip_literals(source))
    for directive in DIRECTIVE.finditer(code):
        if name := DEFINITION.match(directive[0]):
            for position, message in check_code(directive[0][name.end():].replace("\\", " ")):
                yield directive.start() + name.end() + position, message
    yield from check_code(DIRECTIVE.sub(lambda directive: tree.blank(directive[0]), code))


def check(root, files):
    return [tree.Finding(path, tree.line_of(source, position), message)
            for path in files if path.endswith(CPLUSPLUS)
            for source in [tree.read(root, path)]
            if "await" in source or "co_return" in source or "co_yield" in source
            for position, message in check_text(source)]


if __name__ == "__main__":
    sys.exit(tree.main(__doc__, check))
