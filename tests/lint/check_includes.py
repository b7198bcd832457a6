"""The include law: which headers the files of each folder may include.

net/, crdt/ and codec/ do not include each other. replication/ includes all three, and has its own layers. Examples
include only public headers. A detail/ folder is private to its parent folder and the parent's tests. Its files are not
installed, so no public header may include them. In the libraries, only net/uring includes liburing, only net/asio
includes Asio, and a driver's headers are private to that driver and net/src/default_driver.cpp. Cycles are errors. Includes
have the form <phoenix/...>, but tests may use relative paths, and so may a multi-file example within its own folder.
"""

import posixpath
import re
import sys

import tree
from installed_headers import LIST

GROUND = ("net", "crdt", "codec")
# The layers of replication/, from the lowest to the highest. Layers on the same line must not include each other. Files directly in
# replication/, such as node.hpp, and those in its folders backup/ and detail/ are above all layers. Only threads/ is above them.
REPLICATION = (
    ("core",),
    ("telemetry",),
    ("transport", "storage"),
    ("cluster",),
    ("shard/store",),
    ("shard/progress",),
    ("shard/delta", "shard/repair"),
    ("shard/persistence",),
    ("shard/gc", "shard/consistency"),
    ("shard",),
    ("raft", "client"),
    ("keyspace",),
    ("presence", "causal", "admin"),
    ("agents", "pubsub"),
)
TOP = len(REPLICATION)
# Public headers beside node.hpp that belong to a layer, with their sources.
VOCABULARY = {"result": "core", "consistency_level": "core", "causal_token": "core", "peer_event": "core",
              "rpc": "transport", "change": "shard/store", "types": "shard/store", "object": "shard/store",
              "pubsub": "pubsub", "update_log": "shard", "node_status": "shard", "lag_status": "shard"}
# Files that define members of `node`, or parts of its backups, in the optional libraries. They are above all layers, like node.cpp.
NODE_MEMBERS = ("replication/src/node/agents/agent_service.cpp", "replication/src/node/causal/open_causal.cpp",
                "replication/src/node/keyspace/open_keyspace.cpp", "replication/src/node/keyspace/keyspace_backup.hpp",
                "replication/src/node/keyspace/keyspace_backup.cpp", "replication/src/node/agents/field_backup.hpp",
                "replication/src/node/agents/field_backup.cpp")
DRIVERS = ("uring", "asio", "sim")
DRIVER_FACTORY = "net/src/default_driver.cpp"
# Headers of other libraries, each with the only folder that may include them.
SYSTEM = (
    (re.compile(r"(boost/)?asio(\.hpp|/.*)"), "net/asio"),
    (re.compile(r"liburing(\.h|/.*)|linux/io_uring\.h"), "net/uring"),
)

INCLUDE = re.compile(r"^[ \t]*#[ \t]*(?:include|import)[ \t]*([<\"])([^>\"\n]+)[>\"]", re.MULTILINE)


def replication_layer(path):
    parts = path.split("/")
    if parts[1] == "threads":
        return TOP + 1, "threads"
    if len(parts) == 2 or parts[1] in ("backup", "detail") or path in NODE_MEMBERS:
        name = VOCABULARY.get(parts[1].partition(".")[0])
        if name is None:
            return TOP, "node"
    elif parts[-1] == "placement_status.hpp": # a part of node_status.hpp, and bound by the same rule
        name = VOCABULARY["node_status"]
    else:
        name = "/".join(parts[1:3]) if parts[1] == "shard" and len(parts) > 3 else parts[1]
    return next((layer for layer, names in enumerate(REPLICATION) if name in names), None), name


def driver_of(path):
    parts = path.split("/")
    return parts[1] if len(parts) > 2 and parts[0] == "net" and parts[1] in DRIVERS else None


def project_include(path, target, is_installed):
    """Returns an error message if `path` must not include the project's file `target`, or None."""
    here, there = path.split("/")[0], target.split("/")[0]
    private = "/detail/" in target
    mirrored = path.split("/")[1] if here == "tests" and path.count("/") >= 2 else here
    if target == "config.hpp":
        return None
    if here == "examples" and private:
        return "examples may include only public headers, but this one is in detail/"
    if private and mirrored != there:
        return f"the detail/ of {there} is included only from {there} and its tests"
    if here not in tree.FLOORS:
        return None

    owner = target.split("/detail/")[0]
    if private and not path.startswith(owner + "/"):
        return f"{owner}/detail is included only from {owner}"
    if private and path.endswith(".hpp") and "/detail/" not in path and is_installed:
        return "a public header may not include from detail/, which is not installed"
    if here in GROUND and there != here:
        return f"{here} includes only itself and <phoenix/config.hpp>"
    if driver_of(target) and driver_of(path) != driver_of(target) and path != DRIVER_FACTORY:
        return f"driver headers are included only from net/{driver_of(target)} and {DRIVER_FACTORY}"
    if here == there == "replication":
        (layer, name), (other_layer, other) = replication_layer(path), replication_layer(target)
        if layer is None or other_layer is None:
            return f"replication/{name if layer is None else other} is not a layer that this law knows"
        if other_layer > layer or (other_layer == layer and other != name):
            return f"replication/{name} must not include replication/{other}: a layer includes only those below it"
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
    installed = tree.read(root, LIST).split() if LIST in known else None
    for path in files:
        if not path.endswith(tree.CODE):
            continue
        folder = path.split("/")[0]
        edges = graph.setdefault(path, [])
        for line, kind, name in includes(root, path):
            say = lambda message: findings.append(tree.Finding(path, line, message))
            if name.startswith("phoenix/"):
                target = name[len("phoenix/"):]
                if kind == '"':
                    say(f'expected <{name}>, found "{name}"')
                if target != "config.hpp" and target not in known:
                    say(f"<{name}> does not exist: no file {target}")
                complaint = project_include(path, target, installed is None or folder != "replication"
                                            or path.removeprefix("replication/") in installed)
                if complaint:
                    say(complaint)
                edges.append((line, target))
            elif kind == '"':
                beside = posixpath.normpath(posixpath.join(posixpath.dirname(path), name))
                edges.append((line, beside))
                # An example that has a folder of its own may consist of several files.
                of_program = folder == "examples" and posixpath.dirname(beside) == posixpath.dirname(path) != folder
                if beside not in known or not (folder == "tests" or of_program):
                    say(f'expected <phoenix/...>, found "{name}"; only tests include files by relative paths, '
                        "except that an example with a folder of its own may include the files of that folder")
            else:
                if name in known:
                    say(f"expected <phoenix/{name}>, found <{name}>")
                for pattern, home in SYSTEM:
                    if folder in tree.FLOORS and pattern.fullmatch(name) and not path.startswith(home + "/"):
                        say(f"<{name}> is included only from {home}")
    return findings + find_cycles(graph)


if __name__ == "__main__":
    sys.exit(tree.main(__doc__, check))
