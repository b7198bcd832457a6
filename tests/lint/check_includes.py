"""The include law: which headers the files of each folder may include.

A library has its public headers in include/, as <phoenix/...>, and its private ones in src/, as "folder/name.hpp". The
build shows src/ only to the library itself, the tools and the tests. This law adds what a compiler cannot know:

- net, crdt and codec do not include each other, and a folder of replication/src includes only those below it.
- Public headers include no private ones. Examples include only supported headers: none of a detail/
  folder, of the tools or of the tests, and not unstable.hpp.
- Only the drivers include liburing and Asio.
- There are no cycles.
"""

import functools
import posixpath
import re
import sys

import tree

GROUND = ("net", "crdt", "codec")
# The folders of replication/src, from the lowest to the highest. Those on one line must not include each other.
LAYERS = (
    ("base",),
    ("telemetry",),
    ("transport", "storage"),
    ("cluster",),
    ("raft",),
    ("shard/store",),
    ("shard/progress",),
    ("shard/delta", "shard/repair"),
    ("shard/rejoin",),
    ("shard/transfer",),
    ("shard/replicator",),
    ("shard/persistence",),
    ("shard/gc", "shard/consistency"),
    ("shard",),
    ("services",),
    ("keyspace",),
    ("agents", "admin"),
    ("node",),
    ("threads", "daemon"),
)
# Headers of other libraries, each with the only folder of net that may include them.
SYSTEM = (
    (re.compile(r"(boost/)?asio(\.hpp|/.*)"), "asio"),
    (re.compile(r"liburing(\.h|/.*)|linux/io_uring\.h"), "uring"),
)

INCLUDE = re.compile(r"^[ \t]*#[ \t]*(?:include|import)[ \t]*([<\"])([^>\"\n]+)[>\"]", re.MULTILINE)


@functools.cache
def layer_of(path):
    """Returns the rank and the name of the layer of a file in replication/src; None if it has none."""
    folder = posixpath.dirname(path.removeprefix("replication/src/"))
    while folder:
        for rank, names in enumerate(LAYERS):
            for name in names:
                if folder == name:
                    return rank, name
        folder = posixpath.dirname(folder)
    return None


def resolve(path, kind, name, known):
    """Returns the project's file that an include names; None for a header of another project."""
    if name.startswith("phoenix/"):
        library = name.split("/")[1]
        folder = library if library in tree.FLOORS else "tools/bench" if library == "bench" else "common"
        return f"{folder}/include/{name}"
    if kind == "<":
        return f"tools/{name}" if f"tools/{name}" in known else None
    here = path.split("/")[0]
    choices = [f"{here}/src/{name}"] if here in tree.FLOORS else [
        posixpath.normpath(posixpath.join(posixpath.dirname(path), name)),
        *(f"{library}/src/{name}" for library in tree.FLOORS if here in ("tests", "tools"))]
    return next((choice for choice in choices if choice in known), choices[0])


def complaint(path, target):
    """Returns an error message if `path` must not include the project's file `target`, or None."""
    here, there = path.split("/")[0], target.split("/")[0]
    if here == "examples" and there != here and not tree.SUPPORTED.fullmatch(target):
        return "examples may include only supported headers"
    if here in GROUND and there not in (here, "common"):
        return f"{here} includes only itself and <phoenix/config.hpp>"
    if path.startswith(f"{here}/include/") and target.startswith(f"{there}/src/"):
        return "a public header may not include from src/, which is not installed"
    if path.startswith("replication/src/") and target.startswith("replication/src/"):
        own, other = layer_of(path), layer_of(target)
        if own is None or other is None:
            return f"{path if own is None else target} is in no layer that this law knows"
        if other != own and other[0] >= own[0]:
            return f"{own[1]} must not include {other[1]}: a layer includes only those below it"
    if path.startswith("replication/src/") and target.endswith("/replication/node.hpp") \
            and (layer_of(path) or (0,)) < layer_of("node/"):
        return "only the folder node and those above it may include node.hpp"
    return None


def includes(root, path):
    text = tree.strip_comments(tree.read(root, path))
    for match in INCLUDE.finditer(text):
        yield tree.line_of(text, match.start(2)), match[1], match[2]


def find_cycles(graph):
    """Returns one finding for each include that closes a cycle."""
    state, findings = {}, []

    def visit(path, trail):
        state[path] = "open"
        for line, target in graph.get(path, ()):
            if state.get(target) == "open":
                loop = trail[trail.index(target):] if target in trail else [path]
                findings.append(tree.Finding(path, line, "an include cycle: " + " -> ".join(loop + [target])))
            elif target not in state:
                visit(target, trail + [target])
        state[path] = "done"

    for path in sorted(graph):
        if path not in state:
            visit(path, [path])
    return findings


def check(root, files):
    findings, graph, known = [], {}, set(files)
    for path in files:
        for line, kind, name in includes(root, path) if path.endswith(tree.CODE) else ():
            say = lambda message: findings.append(tree.Finding(path, line, message))
            if target := resolve(path, kind, name, known):
                graph.setdefault(path, []).append((line, target))
                if name.startswith("phoenix/") and kind == '"':
                    say(f'expected <{name}>, found "{name}"')
                elif target not in known and not name.startswith((tree.GENERATED, tree.LIBRARY_FACTS)):
                    say(f"{name} does not exist: no file {target}")
                elif message := complaint(path, target):
                    say(message)
            for pattern, home in SYSTEM:
                if path.split("/")[0] in tree.FLOORS and pattern.fullmatch(name) \
                        and not (path.startswith("net/") and f"/{home}/" in path):
                    say(f"<{name}> is included only from the {home} driver")
    return findings + find_cycles(graph)


if __name__ == "__main__":
    sys.exit(tree.main(__doc__, check))
