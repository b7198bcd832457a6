#!/usr/bin/env python3
"""Three peers change from a secret to certificates, replace their authority, and change back, while clients read and write.

  certificates.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

The steps are those of docs/operating/security.md. The test checks that
- all peers have every acknowledged write in the end, and each command is accepted within 5 s;
- after each restart, all peers are linked with each other;
- while certificates and their authority are replaced, no peer restarts, refuses a command, or is without a link;
- files that do not fit each other, or have expired, change nothing, and a revoked peer loses its links;
- --check-config and phoenix-admin understand certificates.
Each round replaces the authority once. With --short, the peers do not change back.
"""

import shutil
import subprocess
import threading
import time

import search_path  # noqa: F401
import judge
import rolling
from expired import make_expired
from judge import expect, say
from peers.processes import HOST, ROOT, Cluster, within

KEYS = 5_000
CLUSTER = "certified"
PATIENCE = 30 # seconds


def certify(folder, *names):
    subprocess.run([ROOT / "scripts/certs", folder, *names], check=True)


def new_authority(folder):
    certify(folder, *(f"node{number}=phoenix://{CLUSTER}/node/{number}" for number in (1, 2, 3)), f"diff=phoenix://{CLUSTER}/admin")
    return folder


def install(peer, name, *sources):
    """Replaces one of a peer's files, by renaming."""
    draft = peer.files / "draft"
    draft.write_text("".join(each.read_text() for each in sources))
    draft.rename(peer.files / name)


def install_identity(peer, authority):
    install(peer, "key", authority / f"node{peer.number}.key")
    install(peer, "certificate", authority / f"node{peer.number}.crt")


def flags_of(peer, mode, *more):
    files = [word for name in ("certificate", "key", "authorities", "revocations") for word in (f"--node-{name}", peer.files / name)]
    return [str(word) for word in (*peer.common, *files, "--node-tls", mode, *more)]


def protections(peers):
    return [link["protection"] for peer in peers for link in peer.status()["links"]]


def await_mesh(peers):
    within(PATIENCE, lambda: len(protections(peers)) == 6, "all peers to be linked with each other")


def await_line(peer, text, count=1):
    within(PATIENCE, lambda: peer.log_text().count(text) >= count, lambda: f"{peer.name} to log '{text}': {peer.log_text()[-1000:]}")


def roll(peers, protection, mode, *more):
    for peer in peers:
        peer.command = flags_of(peer, mode, *more)
        rolling.restart(peer)
        await_mesh(peers)
    within(PATIENCE, lambda: protections(peers) == [protection] * 6, lambda: f"links with {protection}, found {protections(peers)}")
    say(f"--node-tls {mode}: all links are '{protection}'")


class LinkWatcher(threading.Thread):
    """Notes each peer that it finds without a link."""

    def __init__(self, peers):
        super().__init__(daemon=True)
        self.peers, self.alone, self.is_ended = peers, set(), False

    def run(self):
        while not self.is_ended:
            self.alone.update(peer.name for peer in self.peers if not peer.status()["links"])
            time.sleep(0.005)


def reload(peer, change):
    replaced = peer.log_text().count("new TLS credentials are in use")
    change(peer)
    await_line(peer, "new TLS credentials are in use", replaced + 1)


def connections(peers):
    """Returns the dialling id, the accepting id and the dialling address of each link."""
    return {(link["peer"], peer.number, link["address"]) for peer in peers for link in peer.status()["links"] if not link["dialled"]}


def renewed_pairs(peers, before):
    """If both peers of a pair dial, they have two new connections in turn."""
    return {frozenset(link[:2]) for link in connections(peers) - before}


def replace_authority(peers, clients, old, new):
    watcher, moves = LinkWatcher(peers), sum(client.moves for client in clients)
    watcher.start()
    for peer in peers:
        reload(peer, lambda each: install(each, "authorities", old / "authority.crt", new / "authority.crt"))
    for peer in peers:
        before = connections(peers)
        reload(peer, lambda each: install_identity(each, new))
        within(PATIENCE, lambda: sum(peer.number in pair for pair in renewed_pairs(peers, before)) == 2, f"{peer.name} to open both links again")
        await_mesh(peers)
    # A link that the higher id has dialled may still give way to one that the lower id is dialling.
    settled = {link for link in connections(peers) if link[0] < link[1]}
    ends = [peer.log_text().count(" ended: ") for peer in peers]
    for peer in peers:
        reload(peer, lambda each: install(each, "authorities", new / "authority.crt"))
        reload(peer, lambda each: install(each, "revocations", new / "revoked.crl"))
    expect(settled <= connections(peers) and ends == [peer.log_text().count(" ended: ") for peer in peers],
           f"expected the removal of the old authority to end no link: {[peer.log_text()[-1000:] for peer in peers]}")
    expect(watcher.is_alive(), "expected all peers to answer throughout")
    watcher.is_ended = True
    watcher.join()
    expect(not watcher.alone, f"expected each peer to keep a link, found none at {watcher.alone}")
    expect(sum(client.moves for client in clients) == moves, "expected no peer to refuse a command")
    say("the authority was replaced without a restart")


def check_tools(cluster, peers, authority):
    def run(*command):
        done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=PATIENCE)
        return done.returncode, done.stdout + done.stderr

    def files(name, issuer=authority):
        return ("--node-certificate", issuer / f"{name}.crt", "--node-key", issuer / f"{name}.key",
                "--node-authorities", authority / "authority.crt")

    # This list does not concern the node's own certificate, but a running node would not adopt it.
    other = cluster.folder / "authority0"
    subprocess.run(["openssl", "ca", "-gencrl", "-cert", "authority.crt", "-keyfile", "authority.key", "-md", "sha256", "-name", "own",
                    "-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200102000000Z", "-config", "/dev/stdin", "-out", "stale.crl"],
                   input=b"[own]\ndatabase=revoked.txt\n", cwd=other, check=True, capture_output=True)
    for flags, status, text in (((*files("node1"), "--node-revocations", other / "stale.crl"), 2, "has expired"),
                                (files("node1"), 0, "valid"), (files("node2"), 2, f"expected the URI phoenix://{CLUSTER}/node/1"),
                                (files("node1", other), 2, "not trusted"), (files("absent"), 2, "absent.crt"),
                                ((*files("node1"), "--node-tls", "preferred"), 2, "--secret-file"), ((), 2, "--secret-file")):
        found = run(*peers[0].common, "--check-config", *flags)
        expect(found[0] == status and text in found[1], f"expected --check-config to report '{text}', found {found}")
    admin = judge.program_beside(cluster.program, "admin")
    found = run(admin, "diff", *(f"{HOST}:{peer.listen}" for peer in peers[:2]), "--cluster", CLUSTER, *files("diff"))
    expect(found[0] in (0, 1) and "differ" in found[1], f"expected phoenix-admin diff to compare the peers, found {found}")
    for name, status, text in ("diff", 0, "node 1: asked"), ("node2", 2, ""):
        found = run(admin, "members", "list", f"{HOST}:{peers[0].listen}", "--cluster", CLUSTER, *files(name))
        expect(found[0] == status and text in found[1], f"expected the status {status} with the certificate of {name}, found {found}")


def check_bad_files(peers, authority):
    install(peers[0], "key", authority / "node2.key")
    await_line(peers[0], "the present TLS credentials stay in use")
    install(peers[0], "certificate", authority / "node2.crt")
    await_line(peers[0], f"expected the URI phoenix://{CLUSTER}/node/1")
    make_expired(authority, "node1")
    install(peers[0], "certificate", authority / "expired.crt")
    install(peers[0], "key", authority / "node1.key")
    await_line(peers[0], 'expected credentials that are valid now, but the certificate "CN=node1" has expired')
    install_identity(peers[0], authority)
    expect(len(protections(peers)) == 6, "expected unusable files to end no link")

    certify(authority, "--revoke", "node3")
    for peer in peers[:2]:
        install(peer, "revocations", authority / "revoked.crl")
    for peer in peers[:2]:
        await_line(peer, "was revoked")
    within(PATIENCE, lambda: not protections(peers[2:]), "the revoked peer to lose its links")
    certify(authority, f"node3=phoenix://{CLUSTER}/node/3")
    install_identity(peers[2], authority)
    await_mesh(peers)
    say("a revoked peer was shut out until it had a new certificate")


def judge_certificates(given, random):
    if not shutil.which("openssl"):
        judge.skip("openssl is not installed")
    with Cluster(given.program, CLUSTER) as cluster:
        authority, secret = new_authority(cluster.folder / "authority0"), ("--secret-file", cluster.secret_file)
        peers = cluster.mesh(rolling.DRIVERS)
        for peer in peers:
            place = peer.command.index("--secret-file")
            peer.common = peer.command[:place] + peer.command[place + 2:]
            peer.files = cluster.folder / f"files{peer.number}"
            peer.files.mkdir()
            install_identity(peer, authority)
            install(peer, "authorities", authority / "authority.crt")
            install(peer, "revocations", authority / "revoked.crl")
        rolling.fill(peers[0], KEYS)
        writers = [rolling.Writer(peers, random.getrandbits(64), number) for number in range(3)]
        clients = [*writers, rolling.Reader(peers, random.getrandbits(64), KEYS)]
        for client in clients:
            client.start()
        roll(peers, "encrypted", "allowed", *secret)
        roll(peers, "tls", "preferred", *secret, "--node-secret-optional")
        roll(peers, "tls", "required")
        for number in range(1, given.rounds + 1):
            old, authority = authority, new_authority(cluster.folder / f"authority{number}")
            replace_authority(peers, clients, old, authority)
        check_tools(cluster, peers, authority)
        if not given.short:
            roll(peers, "tls", "preferred", *secret, "--node-secret-optional")
            roll(peers, "encrypted", "allowed", *secret)
            roll(peers, "encrypted", "off", *secret)
            roll(peers, "encrypted", "allowed", *secret)
            roll(peers, "tls", "preferred", *secret)
        for client in clients:
            client.end()
        rolling.check(peers, writers, KEYS)
        say(f"{sum(3 * writer.acknowledged for writer in writers):,} acknowledged writes are at all peers; "
            f"the longest write took {max(writer.longest for writer in writers):.2f} s")
        check_bad_files(peers, authority)


if __name__ == "__main__":
    judge.run(judge_certificates, __doc__, rounds=2, short_rounds=1)
