#!/usr/bin/env python3
"""The present build reads the data directories, backups and frames of all releases, and keeps their public names.

  baseline.py PHOENIX_PEER [--agent-node AGENT_NODE] [--only PART] [--baselines FOLDER]
  baseline.py PHOENIX_PEER --agent-node AGENT_NODE --record VERSION

Each release has a baseline in tests/compatibility, whose README describes the files. With --record, the given programs
write the baseline of a release, which is then checked like the others. Of an existing one, only the wire and the names
are replaced. This also runs the program sample_frames in the folder of AGENT_NODE.
"""

import hmac
import json
import lzma
import re
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
from collections import defaultdict
from contextlib import contextmanager, suppress
from hashlib import sha256
from pathlib import Path

import search_path  # noqa: F401
import agent_kills
import judge
import wire
from copies import list_of
from judge import expect, say
from members import until
from metrics import scrape
from peers.contents import read_keys
from peers.processes import ENDS_WITH_US, HOST, ROOT, Cluster, Failed, free_ports, within
from peers.resp import ReplyError
from plain_frames import Recorder
from raft_group import Admin, ask, status_of, until_served
from restore import start_heir, until_placed

# The recorded files depend on these values.
CLUSTER, SECRET = "baseline", "the secret of the recorded baselines"
PLACED = ("--placed-prefix", "p:", "--placed-shards", 4, "--placed-factor", 2)
UNAUTHENTICATED = ("--frame-authentication", "off")
PREFIXES = ("", "p:", "raft:")

DEADLINE = 4_000_000_000 # in the year 2096
PATIENCE_SECONDS = 60
RUN_SECONDS_MAX = 600 # for which the recorded cluster runs in one check
SAMPLES, SAMPLE_BYTES_MAX = 8, 3000 # for each kind of frame
NOTE = 193 # the kind of a recording's notes


# --- Keys.

def on_prefix(prefix, commands):
    """Adds a prefix to the key of each command. Leaves out the commands that its kind of keys lacks."""
    return [(name, prefix + key, *rest) for name, key, *rest in commands
            if not prefix.startswith("raft:") or name in ("SET", "DEL", "INCR", "INCRBY", "DECRBY", "EXPIREAT", "PERSIST")]


def writes(prefix):
    """Returns commands that leave keys of all types, with deadlines and removals."""
    script = """SET text tea; APPEND text pot; INCRBY count 7; DECRBY count 2; SET sum 100; INCR sum;
        SADD set a b c; SREM set b; HSET hash a 1 b two c 3; HDEL hash c; HINCRBY hash a 4; HINCRBY hash n -2;
        SET timed-text x EXAT {0}; SADD timed-set x; EXPIREAT timed-set {0}; HSET timed-hash x y; EXPIREAT timed-hash {0};
        SET persisted x EXAT {0}; PERSIST persisted; SET removed x; DEL removed;
        SADD retyped x; SET retyped y; SET doomed x""".format(DEADLINE)
    commands = [line.split() for line in script.split(";")] + [["SET", "empty", ""], ["SET", "bytes", b"\0\xff\r\n"]]
    return on_prefix(prefix, commands)


def changes(prefix):
    """Returns commands that change the keys of writes(prefix)."""
    return on_prefix(prefix, [("INCRBY", "count", 10), ("SADD", "set", "d"), ("SREM", "set", "a"), ("HINCRBY", "hash", "n", 5),
                              ("DEL", "doomed")])


# Only ordinary keys can be listed.
ALL_KEYS = sorted({key for prefix in PREFIXES for name in ("", "snapshot:", "tail:", "block:") for _, key, *_ in writes(prefix + name)}
                  | {prefix + "new" for prefix in PREFIXES})


def write(peer, commands, copies=1):
    with peer.client() as client:
        client.pipeline(commands)
        expect(client("WAIT", copies, 30_000) >= copies, f"expected the writes of {peer.name} to be replicated")


def add_plain_peer(cluster, number, listen, dials, *options):
    """Adds a peer that serves metrics, as contents_of() requires."""
    port, = free_ports(1)
    peer = cluster.add(number, listen, dials, options=("--metrics", f"{HOST}:{port}", *options))
    peer.metrics = port
    return peer


def contents_of(peer, keys=ALL_KEYS):
    """Returns the type, the value and the deadline of each key, as they appear in JSON. None stands for all keys."""
    with peer.client() as client:
        found = read_keys(client, keys or client("KEYS", "*"))
        lifetimes = client.pipeline(("TTL", key) for key in found)
    now = within(PATIENCE_SECONDS, lambda: int(scrape(peer).get("phoenix_cluster_time_seconds", 0)), "the cluster time")
    # The deadline is a day of the cluster time. EXPIRETIME would differ on a machine whose date precedes the release.
    return json.loads(json.dumps({key: [kind, value if kind == "string" else sorted(value),
                                        None if lifetime < 0 else (now + lifetime) // 86_400]
                                  for (key, (kind, value)), lifetime in zip(found.items(), lifetimes)}))


def expect_contents(peer, expected, keys=ALL_KEYS):
    problem = None

    def is_equal():
        nonlocal problem
        try:
            found = contents_of(peer, keys)
        except ReplyError as error:
            problem = error
            return False
        problem = [f"{key}: {found.get(key)} instead of {expected.get(key)}"[:200]
                   for key in sorted(found.keys() | expected.keys()) if found.get(key) != expected.get(key)][:5]
        return not problem

    within(PATIENCE_SECONDS, is_equal, lambda: f"the recorded keys at {peer.name} (found {problem})")


def revisions_of(peer, keys):
    return {key: until_served(peer, "PHOENIX.RAFT", "REVISION", key)[1] for key in keys if key.startswith("raft:")}


def lifetimes_of(peer, keys):
    """Returns the value and the remaining seconds of each consensus key that has a deadline."""
    found = {key: [until_served(peer, command, key) for command in ("GET", "TTL")] for key in keys if key.startswith("raft:")}
    return {key: [value, seconds] for key, (value, seconds) in found.items() if seconds >= 0}


def expect_lifetimes(peer, recorded):
    """A group's time stops while its peers are down. So its keys keep their lifetimes, and their deadlines move."""
    found = lifetimes_of(peer, recorded)
    expect(found.keys() == recorded.keys() and all(found[key][0] == value and abs(found[key][1] - seconds) <= RUN_SECONDS_MAX
                                                   for key, (value, seconds) in recorded.items()),
           f"expected the lifetimes {recorded} at {peer.name}, found {found}")


# --- Files.

def save(path, value):
    """Writes a dictionary as JSON, with one line for each entry."""
    lines = ",\n".join(f"  {json.dumps(key)}: {json.dumps(value[key])}" for key in sorted(value))
    path.write_text(f"{{\n{lines}\n}}\n")


def load(path):
    return json.loads(path.read_text())


def pack(archive, folders):
    """Archives the files of the folders, without their owners and times."""
    with tarfile.open(archive, "w:xz", format=tarfile.USTAR_FORMAT) as packed:
        for folder in folders:
            for path in sorted(filter(Path.is_file, folder.rglob("*"))):
                entry = tarfile.TarInfo(str(path.relative_to(folder.parent)))
                entry.size, entry.mode = path.stat().st_size, 0o600
                with path.open("rb") as file:
                    packed.addfile(entry, file)


def unpack(archive, target):
    """Extracts an archive of pack(). Runs of zeros become holes, since most of a journal is unused."""
    zeros = bytes(1 << 14)
    with tarfile.open(archive, "r:xz") as packed:
        for entry in packed:
            path = target / entry.name
            path.parent.mkdir(parents=True, exist_ok=True)
            with packed.extractfile(entry) as source, path.open("wb") as file:
                while block := source.read(len(zeros)):
                    if block == zeros:
                        file.seek(len(block), 1)
                    else:
                        file.write(block)
                file.truncate()


def output_of(*command):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    expect(done.returncode == 0, f"expected {command[1]} to succeed, found: {done.stdout[-1000:]}{done.stderr}")
    return done.stdout


# --- Data directories and backups.

def add_peer(cluster, number, ports, *options):
    data = cluster.folder / f"data{number}"
    peer = add_plain_peer(cluster, number, ports[number - 1], ports, "--data", data, "--bootstrap-expect", 3, *PLACED, *options)
    peer.data = data
    return peer


def start_peers(peers, run=None):
    """Starts the peers. If the run has a name, they record their frames."""
    for peer in peers:
        plain = peer.command
        if run:
            peer.command = [*plain, "--record", f"{peer.data}.{run}.frames", "--record-hashes"]
        peer.start()
        peer.command = plain
    for peer in peers:
        peer.ready(PATIENCE_SECONDS)
        until_served(peer, "PHOENIX.RAFT", "BARRIER")
    until_placed(peers)


def until_voting(peers):
    until(lambda: all(len(status_of(peer)["voters"]) == len(list_of(peer)["voters"]) == 3 for peer in peers), "three voters")


def fill(peers, name):
    for prefix in PREFIXES:
        write(peers[0], writes(prefix + name))
        until(lambda: all(ask(peer, "EXISTS", f"{prefix}{name}{key}") for peer in peers for key in ("count", "bytes")),
              "the keys to reach all peers")


def force_snapshots(given, peers):
    """Overwrites keys with zeros, which take little room in the archive, until all peers have written snapshots."""
    def has_snapshots(peer):
        command = [judge.program_beside(given.program, "admin"), "journal", peer.data]
        return any(peer.data.glob("shard-*[0-9]")) and subprocess.run(command, capture_output=True).stdout.startswith(b"snapshot")

    def pad_until(keys, is_done):
        def pad():
            write(peers[0], [("SET", key, bytes(400_000)) for key in keys])
            return all(map(is_done, peers))

        within(PATIENCE_SECONDS, pad, "all peers to write snapshots")
        write(peers[0], [("DEL", key) for key in keys])

    pad_until(["raft:padding"], lambda peer: status_of(peer)["snapshots_saved"])
    pad_until([f"p:padding{number}" for number in range(8)], has_snapshots)


def record_cluster(given, folder):
    with Cluster(given.program, CLUSTER, SECRET) as cluster:
        ports = free_ports(4)
        # The advertised addresses end up on disk. They lead nowhere, so that a check cannot dial the peers of another test.
        peers = [add_peer(cluster, number, ports[:3], "--advertise", f"{HOST}:{number}") for number in (1, 2, 3)]
        start_peers(peers, "first")
        until_voting(peers)
        fill(peers, "snapshot:")
        for peer in peers:
            peer.stop()

        start_peers(peers)
        force_snapshots(given, peers)
        fill(peers[1:] + peers[:1], "tail:")
        for prefix in PREFIXES:
            write(peers[2], changes(prefix + "snapshot:") + changes(prefix + "tail:"))
        contents = contents_of(peers[2])
        for peer in peers:
            expect_contents(peer, contents)
        save(folder / "keys.json", contents)
        save(folder / "revisions.json", revisions_of(peers[0], contents))
        save(folder / "lifetimes.json", lifetimes_of(peers[0], contents))
        Admin(given).expect(0, "Raft group keys", "backup", folder / "backup.bin", at=peers[0])
        for peer in peers:
            peer.kill()
        pack(folder / "directories.tar.xz", [peer.data for peer in peers])

        start_peers(peers, "second")
        cause_frames(given, cluster, peers, ports)
        for peer in cluster.peers:
            peer.stop()
        record_frames(given, folder, sorted(cluster.folder.glob("*.frames")))


def check_directories(given, folder):
    recorded, lifetimes = load(folder / "keys.json"), load(folder / "lifetimes.json")
    keys = [key for key in ALL_KEYS if key not in lifetimes]
    contents = {key: value for key, value in recorded.items() if key not in lifetimes}
    with Cluster(given.program, CLUSTER, SECRET) as cluster:
        unpack(folder / "directories.tar.xz", cluster.folder)
        ports = free_ports(3)
        # Peers would repair each other, and thus hide a file that one of them has misread.
        peers = [add_peer(cluster, number, ports, "--copied-data", "moved", "--repair-interval", 0) for number in (1, 2, 3)]
        for peer in peers:
            Admin(given).expect(0, "journal:", "journal", peer.data)
        start_peers(peers)
        for peer in peers:
            expect_contents(peer, contents, keys)
            expect_lifetimes(peer, lifetimes)
        expect(revisions_of(peers[0], recorded) == load(folder / "revisions.json"), "expected the recorded revisions")
        until_voting(peers)
        for peer, prefix in zip(peers, PREFIXES):
            # These commands are idempotent, so they can be repeated after an election.
            until_served(peer, "SET", prefix + "new", "tea")
            until_served(peer, "DEL", prefix + "tail:count")
            contents[prefix + "new"] = ["string", "tea", None]
            del contents[prefix + "tail:count"]
            if prefix != "raft:":
                until_served(peer, "SADD", prefix + "snapshot:set", "e")
                contents[prefix + "snapshot:set"][1].append("e")
        for peer in peers:
            expect_contents(peer, contents, keys)
            expect("damaged" not in peer.log_text(), f"expected {peer.name} to find no damage:\n{peer.log_text()}")


def check_backup(given, folder):
    admin = Admin(given)
    admin.expect(0, "objects in keyspace keys", "verify", folder / "backup.bin")
    with Cluster(given.program) as cluster:
        port, = free_ports(1)
        peer = start_heir(cluster, folder / "backup.bin", *PLACED, "--metrics", f"{HOST}:{port}")
        peer.metrics = port
        expect_contents(peer, load(folder / "keys.json"))


# --- Samples of all kinds of frames.

def cause_frames(given, cluster, peers, ports):
    """Makes the peers use as many kinds of frames as possible."""
    first, second, third = peers
    with first.client() as subscriber, second.client() as client:
        subscriber("SUBSCRIBE", "news")
        until(lambda: client("PUBLISH", "news", "tea"), "a subscriber")
        client("PHOENIX.PRESENCE", "JOIN", "room", "ann", "here")
        client.pipeline([("MULTI",), ("INCR", "hits"), ("SADD", "names", "ann"), ("EXEC",), ("WAITAOF", 1, 2, 30_000)])
    for peer in first, second:
        ask(third, "PHOENIX.LINK", "DOWN", peer.number)
    write(first, writes("cut:"))
    subprocess.run([judge.program_beside(given.program, "admin"), "diff", f"{HOST}:{first.listen}", f"{HOST}:{third.listen}",
                    "--cluster", CLUSTER, "--secret-file", cluster.secret_file, "--explain"], capture_output=True)
    ask(third, "PHOENIX.LINK", "UP", second.number)
    until(lambda: ask(third, "EXISTS", "cut:bytes"), "a peer to forward the writes")
    ask(third, "PHOENIX.LINK", "UP", first.number)
    until_served(first, "PHOENIX.REPAIR")
    newcomer = add_peer(cluster, 4, ports)
    start_peers([newcomer], "second")
    until_placed(cluster.peers)


def split(stream):
    """Yields the kind and the bytes of each whole frame."""
    start = 0
    while start + wire.HEADER.size <= len(stream):
        _, kind, _, _, _, length, _ = wire.HEADER.unpack_from(stream, start)
        end = start + wire.HEADER.size + length + -length % 8
        if end <= len(stream):
            yield kind, stream[start:end]
        start = end


def meanings_of(given, recording):
    """Returns the fields and objects of each frame, without the explanations for human readers."""
    lines = output_of(judge.program_beside(given.program, "admin"), "frames", "--json", recording).splitlines()
    return [json.loads(line, object_hook=lambda found: {name: found[name] for name in found if name != "why"}) for line in lines]


def frames_by_kind(recordings):
    """Returns a frame of each kind and size, with its note."""
    by_kind = defaultdict(dict)
    for recording in recordings:
        _, *frames = split(recording)
        for (_, note), (kind, frame) in zip(frames, frames[1:]):
            if kind != NOTE and len(frame) <= SAMPLE_BYTES_MAX:
                by_kind[kind].setdefault(len(frame), note + frame)
    return by_kind


def record_frames(given, folder, paths):
    """Makes one recording of samples. The samples of each kind are spread evenly over the sizes that occur."""
    recordings = [path.read_bytes() for path in paths]
    _, start = next(split(recordings[-1]))
    generated = subprocess.check_output([given.agent_node.with_name("sample_frames")])
    by_kind = frames_by_kind([generated]) | frames_by_kind(recordings)
    samples = []
    for _, by_size in sorted(by_kind.items()):
        sizes = sorted(by_size)
        chosen = {sizes[index * (len(sizes) - 1) // (SAMPLES - 1)] for index in range(SAMPLES)}
        samples += [by_size[size] for size in sorted(chosen)]
    (folder / "frames.bin").write_bytes(start + b"".join(samples))
    meanings = json.dumps(meanings_of(given, folder / "frames.bin"), indent=1)
    expect('"error": "expected' not in meanings, "expected phoenix-admin to decode all frames")
    (folder / "frames.json.xz").write_bytes(lzma.compress(meanings.encode()))
    say(f"{len(samples)} frames of {len(by_kind)} kinds: {', '.join(wire.KINDS[kind] for kind in sorted(by_kind))}")


def expect_covered(expected, found, where):
    """Compares two JSON values. `found` may have additional fields."""
    if isinstance(expected, dict) and isinstance(found, dict):
        for name, value in expected.items():
            expect_covered(value, found.get(name), f"{where}.{name}")
    elif isinstance(expected, list) and isinstance(found, list) and len(expected) == len(found):
        for index, (value, other) in enumerate(zip(expected, found)):
            expect_covered(value, other, f"{where}[{index}]")
    else:
        expect(expected == found, f"expected {where} to be {str(expected)[:300]}, found {str(found)[:300]}")


def check_frames(given, folder):
    expected = json.loads(lzma.decompress((folder / "frames.json.xz").read_bytes()))
    expect_covered(expected, meanings_of(given, folder / "frames.bin"), "frames")


# --- The bytes of one link.

def record_link(given, folder):
    """Records all that a writing peer sends to another, with compression."""
    with Cluster(given.program, CLUSTER, SECRET) as cluster:
        options = (*UNAUTHENTICATED, "--compression", "zlib")
        reader = add_plain_peer(cluster, 1, free_ports(1)[0], [], *options).start().ready()
        recorder = Recorder(reader.listen)
        # The writer expects a third founder. A founding would end the connection, and make the reader load again.
        writer = add_plain_peer(cluster, 2, free_ports(1)[0], [recorder.port], *options, "--bootstrap-expect", 3,
                                "--lenient-start").start().ready(PATIENCE_SECONDS)
        for command in writes("") + changes(""):
            write(writer, [command])
        write(writer, [("MULTI",), *writes("block:"), ("EXEC",)])
        write(writer, [("SET", f"many:{number}", "tea" * 20) for number in range(40)])
        # This value is sent in parts. Only its length matters afterwards.
        write(writer, [("SADD", "parts", "small", "x" * 1_100_000)])
        write(writer, [("SREM", "parts", "x" * 1_100_000)])
        contents = contents_of(writer, keys=None)
        expect_contents(reader, contents, keys=None)
        stream = bytes(recorder.dialled)
    save(folder / "link.json", contents)
    (folder / "link.bin").write_bytes(stream)


def check_link(given, folder):
    """Plays the recorded peer. Only its proof is made anew."""
    (_, hello), (_, proof), *frames = split((folder / "link.bin").read_bytes())
    with Cluster(given.program, CLUSTER, SECRET) as cluster:
        peer = add_plain_peer(cluster, 1, free_ports(1)[0], [], *UNAUTHENTICATED, "--link-timeout", 600_000)
        peer.start().ready(PATIENCE_SECONDS) # a loading peer would wait for answers that the recording lacks
        with socket.create_connection((HOST, peer.listen), PATIENCE_SECONDS) as link:
            link.sendall(hello)
            received = b""
            while not (answer := wire.first_frame(received)):
                received += (data := link.recv(4096))
                expect(data, "expected a hello")
            transcript = sha256(sha256(wire.first_frame(hello)[1]).digest() + sha256(answer[1]).digest()).digest()
            mac = hmac.digest(SECRET.encode(), b"phoenix dialer\0" + transcript, "sha256")
            kind, payload, _ = wire.first_frame(proof)
            link.sendall(wire.frame(kind, payload[:-len(mac)] + mac))
            with suppress(ConnectionError):
                link.sendall(b"".join(frame for _, frame in frames))
            try:
                expect_contents(peer, load(folder / "link.json"), keys=None)
            except Failed as failure:
                raise Failed(f"{failure}:\n{peer.log_text()}") from None


# --- Fields of agents.

@contextmanager
def agent_nodes(given, scratch):
    ports = free_ports(len(agent_kills.NODES))
    nodes = []
    for number in agent_kills.NODES:
        (scratch / str(number)).mkdir(exist_ok=True)
        nodes.append(subprocess.Popen([*ENDS_WITH_US, *map(str, (given.agent_node, number, scratch / str(number), *ports))],
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
    try:
        yield nodes
    finally:
        for node in nodes:
            node.kill()
            node.wait()


def append_entries(node, first):
    """Lets a node append to both logs, and returns the first few acknowledged entries of each."""
    agent_kills.tell(node, f"write {first}")
    entries = {field: [] for field in agent_kills.FIELDS}
    while min(map(len, entries.values())) < 3:
        words = node.stdout.readline().split()
        expect(words, "expected acknowledged entries, but the node has ended")
        entries[words[1]].append(int(words[2]))
    return entries


def record_agents(given, folder):
    with tempfile.TemporaryDirectory(prefix="phoenix-") as name:
        scratch = Path(name)
        with agent_nodes(given, scratch) as nodes:
            for node in nodes:
                agent_kills.read_logs(node)
            save(folder / "agents.json", append_entries(nodes[0], 100))
        for stamp in scratch.glob("*/stamp"):
            stamp.unlink() # agent_node cannot accept a copied directory
        pack(folder / "agents.tar.xz", sorted(scratch.iterdir()))


def check_agents(given, folder):
    acknowledged = {field: dict.fromkeys(entries) for field, entries in load(folder / "agents.json").items()}
    with tempfile.TemporaryDirectory(prefix="phoenix-") as name:
        unpack(folder / "agents.tar.xz", Path(name))
        with agent_nodes(given, Path(name)) as nodes:
            for node in nodes:
                agent_kills.check(node, acknowledged, "after the start")
            append_entries(nodes[1], 1_000_000)


# --- Public names.

def names_of(given):
    """The metrics come from their table, which metrics.py compares with a running peer."""
    def flags(*command):
        lines = re.findall(r"^ +(-\S+)", output_of(*command, "--help"), re.M)
        return {flag for line in lines for flag in re.findall(r"--[\w-]+", line)}

    admin = judge.program_beside(given.program, "admin")
    names = {f"phoenix-peer {flag}" for flag in flags(given.program)}
    for subcommand in re.findall(r"^  ([\w-]+)", output_of(admin, "--help").partition("Subcommands:")[2], re.M):
        names |= {f"phoenix-admin {subcommand} {flag}" for flag in flags(admin, subcommand)}
    table = "".join((ROOT / "docs/reference" / page).read_text() for page in ("metrics.md", "peer-commands.md"))
    names |= {f"{kind} {name}" for name, kind in re.findall(r"^\| `((?:phoenix|process)_\w+)` \| (\w+) \|", table, re.M)}
    with Cluster(given.program) as cluster:
        # A peer that dials another answers at once, although it is loading.
        peer = cluster.add(1, free_ports(1)[0], [1]).start()
        return names | {f"command {entry[0]}" for entry in until_served(peer, "COMMAND")}


def record_names(given, folder):
    (folder / "names.txt").write_text("".join(f"{name}\n" for name in sorted(names_of(given))))


def check_names(given, folder):
    missing = set((folder / "names.txt").read_text().splitlines()) - names_of(given)
    expect(not missing, f"expected all released names to stay, found none of {sorted(missing)}")


CHECKS = {"names": check_names, "frames": check_frames, "link": check_link, "backup": check_backup,
          "directories": check_directories, "agents": check_agents}


def record(given):
    expect(given.agent_node, "expected --agent-node")
    folder = given.baselines / given.record
    # Stored data is never recorded again.
    kept = [path.name for path in folder.glob("*") if path.name.partition(".")[0] not in ("link", "frames", "names")]
    with tempfile.TemporaryDirectory(prefix="phoenix-") as scratch:
        for part in record_names, record_link, record_cluster, record_agents:
            part(given, Path(scratch))
        shutil.copytree(scratch, folder, ignore=lambda *_: kept, copy_function=shutil.copyfile, dirs_exist_ok=True)
    folder.chmod(0o755)


def check_part(given, part):
    folders = sorted(filter(Path.is_dir, given.baselines.iterdir()))
    expect(folders, f"expected a baseline in {given.baselines}")
    for folder in folders:
        is_skipped = part == "agents" and not (given.agent_node and (folder / "agents.json").exists())
        say(f"{folder.name}: {part}{' are skipped' if is_skipped else ''}")
        if not is_skipped:
            CHECKS[part](given, folder)


def check_all(given):
    """Checks each part in a process of its own, since most of the time is spent waiting for peers to start."""
    command = [*ENDS_WITH_US, sys.executable, "-B", __file__, given.program, "--baselines", given.baselines,
               *(["--agent-node", given.agent_node] if given.agent_node else [])]
    runs = {part: subprocess.Popen([*command, "--only", part], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            for part in CHECKS}
    for run in runs.values():
        say(run.communicate()[0].partition("\n")[2].rstrip()) # without the seed
    failed = [part for part, run in runs.items() if run.returncode != 0]
    expect(not failed, f"expected all parts to pass, found failures of {failed}")


def main(given, _):
    if given.record:
        record(given)
    if given.only:
        check_part(given, given.only)
    else:
        check_all(given)


def add_options(parser):
    parser.add_argument("--agent-node", type=Path, help="the test program agent_node")
    parser.add_argument("--record", metavar="VERSION", help="write the baseline of this release, such as 1.1")
    parser.add_argument("--only", choices=CHECKS, help="check only this part")
    parser.add_argument("--baselines", type=Path, default=ROOT / "tests" / "compatibility", metavar="FOLDER")


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=1, short_rounds=1, add_options=add_options)
