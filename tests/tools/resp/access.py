#!/usr/bin/env python3
"""Outside clients meet TLS, a password, a Unix socket and protected mode.

  access.py PHOENIX_PEER [--testssl] [--install] [--short]

The clients are redis-cli, redis-py, openssl s_client, Python's ssl and phoenix-bench. Replies about
logins are compared with those of redis-server. A part whose program is missing is left out, with a note.
--testssl also lets testssl.sh examine the TLS port, which takes minutes. --install first installs the Debian packages.
"""

import json
import os
import shutil
import socket
import ssl
import stat
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import search_path  # noqa: F401
import judge
import replies
from expired import make_expired
from judge import expect, say
from peers.processes import HOST, ROOT, Cluster, Failed, Process, expect_timely, free_ports, within
from peers.resp import ReplyError
from raft_group import access_to

PACKAGES = ("redis-server", "redis-tools", "python3-redis", "testssl.sh")
IDENTITY = ("--cacert", "authority.crt", "--cert", "ann.crt", "--key", "ann.key")
TLS_FILES = ("--tls-cert-file", "server.crt", "--tls-key-file", "server.key", "--tls-ca-cert-file", "authority.crt")

# One connection sends these requests to both servers.
REQUESTS = """
PING;NOSUCH a;GET;HELLO;HELLO 3;HELLO 4;HELLO 3 AUTH default x;EXEC;AUTH x;AUTH ann sesame;AUTH a b c;AUTH sesame;PING;AUTH x;PING
CLIENT NOSUCH;CLIENT ID x;RESET;PING;MULTI;AUTH default sesame;PING;RESET
"""

REDIS_PY = """
import sys, redis
r = redis.Redis(port=int(sys.argv[1]), ssl=True, ssl_ca_certs="authority.crt", ssl_certfile="ann.crt", ssl_keyfile="ann.key",
                password="sesame")
value = bytes(range(256)) * 4096
assert r.set("large", value) and r.get("large") == value
assert redis.Redis(unix_socket_path="peer.sock", username="default", password="sesame").strlen("large") == len(value)
try:
    redis.Redis(unix_socket_path="peer.sock").get("large")
    sys.exit("expected NOAUTH")
except redis.exceptions.AuthenticationError:
    pass
"""


def output_of(*command, environment=None, given=""):
    done = subprocess.run([str(word) for word in command], input=given, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, errors="replace", timeout=600, env={**os.environ, **(environment or {})})
    return done.stdout


def expect_in(words, text):
    expect(words in text, f"expected '{words}', found: {text[-1500:]}")


def has(program):
    return shutil.which(program) or say(f"left out: {program} is not installed")


def until_logged(peer, words, skipped=0):
    within(60, lambda: words in peer.log_text()[skipped:], lambda: f"'{words}' in the log: {peer.log_text()[skipped:]}")


def start(cluster, *options):
    """Starts a peer that dials only itself, so that it does not wait for others."""
    listen = free_ports(1)[0]
    peer = cluster.add(len(cluster.peers) + 1, listen, [listen], options=options).start()
    until_logged(peer, "for clients:")
    return peer


def start_with_tls(cluster, *options):
    port = free_ports(1)[0]
    peer = start(cluster, "--tls-port", port, *TLS_FILES, *options)
    peer.tls_port = port
    return peer


def connect_with_tls(peer, name, newest=ssl.TLSVersion.TLSv1_3):
    context = ssl.create_default_context(cafile="authority.crt")
    context.maximum_version = newest
    if name:
        context.load_cert_chain(f"{name}.crt", f"{name}.key")
    return context.wrap_socket(socket.create_connection((HOST, peer.tls_port), timeout=60), server_hostname=HOST)


def exchange(connection, request):
    connection.sendall(request)
    return connection.recv(4096)


def make_certificates():
    certs = ROOT / "scripts" / "certs"
    subprocess.run([certs, ".", f"server=localhost,{HOST}", "ann", "bob", "revoked", "expired",
                    "admin=phoenix://loopback/admin"], check=True)
    subprocess.run([certs, ".", "--revoke", "revoked"], check=True)
    subprocess.run([certs, "foreign", "eve"], check=True)
    make_expired(Path.cwd(), "expired")
    output_of("openssl", "req", "-x509", "-newkey", "ed25519", "-noenc", "-subj", "/CN=own", "-keyout", "own.key", "-out", "own.crt")


def until_loaded(peer):
    def is_loaded():
        with peer.client() as client:
            client("AUTH", "sesame")
            return "loading:0" in client("INFO")

    within(60, is_loaded, "the peer to finish loading")


def check_clients(peer):
    until_loaded(peer)
    admin = {"REDISCLI_AUTH": "sesame"}
    if has("redis-cli"):
        cli = ("redis-cli", "-p", peer.tls_port, "--tls", *IDENTITY)
        expect_in("NOAUTH", output_of(*cli, "GET", "app:a"))
        expect_in("WRONGPASS", output_of(*cli, "AUTH", "tea"))
        expect_in("OK\ngreen\n", output_of(*cli, environment=admin, given="SET app:a green\nGET app:a\n"))
        text = output_of("redis-cli", "-s", "peer.sock", environment=admin, given="CLIENT INFO\nCONFIG GET tls-port\nINFO stats\n")
        for words in "addr=peer.sock:0", f"tls-port\n{peer.tls_port}", "phoenix_failed_logins:1":
            expect_in(words, text)
    if not shutil.which("/usr/bin/python3") or "No module" in output_of("/usr/bin/python3", "-c", "import redis"):
        say("left out: python3-redis is not installed")
    else:
        text = output_of("/usr/bin/python3", "-c", REDIS_PY, peer.tls_port)
        expect(not text, f"expected redis-py to work, found {text}")
    text = output_of("openssl", "s_client", "-quiet", "-verify_return_error", "-connect", f"{HOST}:{peer.tls_port}", "-CAfile",
                     "authority.crt", "-cert", "ann.crt", "-key", "ann.key", given="AUTH sesame\nPING\nQUIT\n")
    expect_in("+OK\n+PONG\n+OK\n", text)
    expect("unexpected eof" not in text, f"expected close_notify, found {text}")
    expect("close_notify" not in peer.log_text(), f"expected no warning about clients that just close: {peer.log_text()}")


def check_tools(peer, raft, bench):
    admin, login = {"REDISCLI_AUTH": "sesame"}, ("--tls", *IDENTITY)
    # The password and the certificates of Redis clients do not apply to phoenix-admin.
    expect_in("last entry", output_of(*raft, "status", *access_to(peer), f"{HOST}:{peer.listen}"))
    test = (bench, "-c", HOST, "-p", peer.tls_port, "resp", "-t", 0.1, "-O", 0, "-n", 10, "-P", 2, "--json")
    text = output_of(*test, *login, "--password-file", "password")
    expect(text.startswith("{") and json.loads(text)["options"]["tls"], f"expected a result of phoenix-bench, found {text}")
    expect_in("other names", output_of(*test, *login, "--sni", "other", environment=admin))
    expect_in("needs --tls", output_of(*test))


def check_recovery(peer, raft):
    """phoenix-admin raft counts a peer as lost only if nothing accepts connections at its address."""
    node, clients, nobody = (f"{HOST}:{port}" for port in (peer.listen, peer.tls_port, free_ports(1)[0]))
    access = access_to(peer)
    Path("other-secret").write_text("another secret of the same length")
    certificate = ("--node-certificate", "admin.crt", "--node-key", "admin.key", "--node-authorities", "authority.crt")
    for options, address, words in (
            (access, clients, "at the address of its --listen"),
            ((*access, *certificate), node, ""),
            (("--cluster", "other", *access[2:]), node, "correct --cluster"),
            ((*access[:2], "--secret-file", "other-secret"), node, "accepts no secret")):
        expect_no_recovery(raft, options, address, words)
    text = output_of(*raft, "status", *access, clients, nobody, "unix:absent.sock")
    for words in f"\n{clients}: ", f"no answer from {nobody}", "no answer from unix:absent.sock":
        expect_in(words, text)


def expect_no_recovery(raft, options, address, words):
    text = output_of(*raft, "recover", *options, f"{HOST}:{free_ports(1)[0]}", address)
    expect(text.startswith(f"phoenix-admin raft: {address}: ") and "nothing was recovered" in text, f"expected a refusal, found {text}")
    expect_timely(words in text, f"expected '{words}', found {text}")


def check_frozen_peer(raft, access):
    with socket.create_server((HOST, 0)) as frozen:
        expect_no_recovery(raft, access, f"{HOST}:{frozen.getsockname()[1]}", "expected a running node")


def check_stray_passwords(base, raft, bench, diff):
    for command, words in (
            ((*base, "--requirepass", "open", "sesame"), "Argument 9 was not expected"),
            ((*base, "--requirepas=sesame"), "found --requirepas;"),
            ((*raft, "status", "--cluster", "c", "--pass=sesame", "db1:7901"), "found --pass;"),
            ((*raft, "status", "--cluster", "c", "db1:7901", "sesame"), "ADDRESS: expected"),
            ((raft[0], "backup", "--cluster", "c", "monday", "sesame"), "ADDRESS: expected"),
            ((bench, "-c", HOST, "resp", "-a", "sesame"), "Argument 4 was not expected"),
            ((bench, "-c", HOST, "sesame"), "unknown workload"),
            ((*diff, "--cluster", "c", "a:1", "b:1", "--secret=sesame"), "found --secret;")):
        text = output_of(*command)
        expect_in(words, text)
        expect("sesame" not in text, f"expected no password, found {text}")


def expect_refusal(peer, cause, name, newest=ssl.TLSVersion.TLSv1_3):
    skipped = len(peer.log_text())
    try:
        with connect_with_tls(peer, name, newest) as connection:
            reply = exchange(connection, b"PING\r\n")
        expect(not reply, f"expected a refusal ({cause}), found {reply}")
    except OSError:
        pass
    until_logged(peer, cause, skipped)


def check_refusals(peer):
    for name, cause in ((None, "has sent no certificate"), ("foreign/eve", "is not trusted"), ("expired", "certificate has expired"),
                        ("revoked", "was revoked"), ("own", "is self-signed")):
        expect_refusal(peer, cause, name)
    expect_refusal(peer, "older version of TLS", "ann", ssl.TLSVersion.TLSv1_2)
    with socket.create_connection((HOST, peer.tls_port)) as plain:
        plain.sendall(b"AUTH sesame\r\n")
        until_logged(peer, "does not speak TLS: enable")
    header = b"\x17\x03\x03\x00\x40"
    for part in header[:2], header, header + b"half":
        skipped = len(peer.log_text())
        with connect_with_tls(peer, "ann") as connection:
            exchange(connection, b"PING\r\n")
            os.write(connection.fileno(), part)
        until_logged(peer, "a TLS record is only half written", skipped)


def check_reload(peer):
    with connect_with_tls(peer, "ann") as earlier, connect_with_tls(peer, "bob") as revoked:
        expect(exchange(revoked, b"AUTH sesame\r\n") == b"+OK\r\n", "expected a login before the revocation")
        subprocess.run([ROOT / "scripts" / "certs", ".", f"server=localhost,{HOST}", "--revoke", "bob"], check=True)

        def is_renewed():
            try:
                with connect_with_tls(peer, "bob") as connection:
                    return not exchange(connection, b"PING\r\n")
            except OSError:
                return True

        within(60, is_renewed, "the new revocation list to apply")
        until_logged(peer, '"CN=bob" (certificate revoked)')
        with connect_with_tls(peer, "ann") as later:
            expect(later.getpeercert(True) != earlier.getpeercert(True), "expected a new certificate")
        expect(revoked.recv(1) == b"", "expected the connection with the revoked certificate to end")
        expect(exchange(earlier, b"AUTH sesame\r\n") == b"+OK\r\n", "expected another open connection to continue")
    os.replace("server.key", "kept.key")
    until_logged(peer, "server.key")
    with connect_with_tls(peer, "ann") as connection:
        expect(exchange(connection, b"AUTH sesame\r\n") == b"+OK\r\n", "expected the present certificate to stay in use")
    os.replace("kept.key", "server.key")


def check_rotation(cluster, base):
    def accepts(password):
        with peer.client() as client:
            try:
                return client("AUTH", password) == "OK"
            except ReplyError:
                return False

    Path("passwords").write_bytes(b"old sesame\r\nnew sesame\r\n")
    peer = start(cluster, "--requirepass-file", "passwords")
    expect(accepts("old sesame") and accepts("new sesame") and not accepts(""), "expected each of the two lines to be a password")
    expect_in("each is accepted as a password", peer.log_text())
    expect("sesame" not in peer.log_text(), "expected no password in the log")
    for text, words in (("a\nb\nc\n", "expected one or two passwords"), ("\nb\n", "expected a password"),
                        ("a\n\nb\n", "expected a password"), ("a" * 76 + "\nb==\n", "was wrapped")):
        Path("passwords").write_text(text)
        expect_in(words, output_of(*base, "--check-config", "--requirepass-file", "passwords"))


def check_unix_socket(cluster, peer, base):
    def answers():
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect("peer.sock")
            return exchange(connection, b"QUIT\r\n") == b"+OK\r\n"

    expect(stat.S_IMODE(os.stat("peer.sock").st_mode) == 0o770, "expected the permissions of --unixsocketperm")
    expect_in("another listener uses the socket", output_of(*base, "--unixsocket", "peer.sock"))
    expect(answers(), "expected the first peer to keep its socket")
    peer.kill()
    expect(os.path.exists("peer.sock"), "expected a killed peer to leave its socket behind")
    again = Process("peer", [*base, "--unixsocket", "peer.sock"], None, "again.log").start()
    cluster.others.append(again)
    until_logged(again, "for clients: unix:peer.sock\n")
    expect(stat.S_IMODE(os.stat("peer.sock").st_mode) == 0o700, "expected a private socket by default")
    expect(again.stop(60) == 0 and not os.path.exists("peer.sock"), "expected a peer that stops to remove its socket")


def check_protected_mode(unguarded, guarded):
    """Connects to loopback from another address of this machine."""
    found = json.loads(output_of("ip", "-json", "-4", "address", "show", "scope", "global"))
    addresses = [each["local"] for device in found for each in device["addr_info"] if "local" in each]
    if not addresses:
        return say("left out: this machine has only loopback addresses")

    def from_outside(peer, request):
        with socket.create_connection((HOST, peer.port), timeout=60, source_address=(addresses[0], 0)) as connection:
            return exchange(connection, request).decode()

    expect_in("-DENIED Redis is running in protected mode", from_outside(unguarded, b"PING\r\n"))
    expect_in("+OK", from_outside(guarded, b"AUTH sesame\r\n"))


def check_optional_parts(peer):
    for name in None, "ann":
        with connect_with_tls(peer, name, ssl.TLSVersion.TLSv1_2) as connection:
            expect(exchange(connection, b"AUTH sesame\r\n") == b"+OK\r\n", "expected a login over TLS 1.2")
    expect_refusal(peer, "is self-signed", "own")


def compare_with_redis(cluster, peer):
    port = free_ports(1)[0]
    redis = Process("redis-server", ["redis-server", "--port", port, "--bind", HOST, "--save", "", "--requirepass", "sesame"], port,
                    "redis.log")
    cluster.others.append(redis.start())
    until_logged(redis, "Ready to accept connections")
    if "version=7.0." not in redis.log_text():
        return say("left out: later versions of Redis word their errors differently")
    until_loaded(peer)
    ours, theirs = replies.Client(peer.port), replies.Client(port)
    requests = [line.split() for line in REQUESTS.strip().replace("\n", ";").split(";")]
    for words in requests:
        found, expected = ours.ask(words), theirs.ask(words)
        expect(found == expected, f"{' '.join(words)}: expected {expected}, found {found}")
    say(f"{len(requests)} requests agree with redis-server")


def check_options(base):
    tls = ("--tls-port", 1, *TLS_FILES)
    for name, line in (("cut.toml", 'requirepass = "o#sesame"'), ("password.conf", "requirepass sesame"),
                       ("user.conf", "user ann on >sesame"), ("valid.toml", 'requirepass-file = "password"'),
                       ("unknown.toml", 'users = "password"')):
        with open(name, "w") as file:
            file.write(line + "\n")
    for options, words in (
            ((*tls, "--requirepass-file", "password", "--unixsocket", "s"), "the options are valid"),
            (("--tls-port", 1), "expected --tls-cert-file"),
            (TLS_FILES, "requires --tls-port"),
            (("--tls-port", 70000, *TLS_FILES), "--tls-port: expected"),
            (tls[:-2], "expected --tls-ca-cert-file"),
            ((*tls[:4], "--tls-key-file", "ann.key", *tls[6:]), "key that belongs to the certificate"),
            ((*tls[:2], "--tls-cert-file", "expired.crt", "--tls-key-file", "expired.key", *tls[6:]), '"CN=expired" has expired'),
            ((*tls, "--tls-crl-file", "password"), "revocation lists"),
            ((*tls, "--tls-protocols", "TLSv1.1 TLSv1.3"), "--tls-protocols: expected"),
            (("--requirepass-file", "."), "--requirepass-file: expected a file that can be read"),
            (("--requirepass-file", "password", "--requirepass", "sesame"), "expected only one of"),
            (("--requirepass-file", "/dev/null"), "expected a password"),
            (("--config", "cut.toml"), "cut.toml:1: requirepass: expected only on the command line"),
            (("--config", "password.conf"), "password.conf:1: expected TOML"),
            (("--config", "user.conf"), "user.conf:1: expected TOML"),
            (("--users", "password"), "Expected a known flag, found --users"),
            (("--config", "unknown.toml"), "unknown.toml:1: "),
            (("--config", "valid.toml"), "the options are valid"),
            (("--unixsocket", "password"), "found another file"),
            (("--unixsocket", "s", "--unixsocketperm", 800), "expected an octal number")):
        text = output_of(*base, "--check-config", *options)
        expect_in(words, text)
        expect("sesame" not in text, f"expected no password, found {text}")


def run_testssl(cluster):
    peer = start_with_tls(cluster, "--tls-auth-clients", "no", "--tls-protocols", "TLSv1.2 TLSv1.3")
    output_of(judge.tool("testssl"), "--quiet", "--nodns", "none", "--protocols", "--std", "--fs", "--vulnerable",
              "--warnings", "off", "--jsonfile", "testssl.json", f"{HOST}:{peer.tls_port}")
    with open("testssl.json") as file:
        findings = json.load(file)
    offered = {each["id"] for each in findings if each["finding"].startswith("offered")}
    expect({"TLS1_2", "TLS1_3"} <= offered, f"expected testssl.sh to find TLS 1.2 and 1.3, found {offered}")
    bad = [each for each in findings if each["severity"] in ("LOW", "MEDIUM", "HIGH", "CRITICAL", "FATAL")]
    expect(not bad, f"expected no weakness, found {bad}")
    say(f"testssl.sh: {len(findings)} findings, and no weakness")


def check(given, _):
    judge.tool("openssl", "openssl")
    if given.install and subprocess.run(["apt-get", "install", "--yes", "--no-install-recommends", *PACKAGES]).returncode != 0:
        raise Failed("expected apt-get to install the clients")
    with Cluster(given.program) as cluster:
        os.chdir(cluster.folder)
        os.umask(0o077)
        make_certificates()
        (cluster.folder / "password").write_text("sesame\n")
        (cluster.folder / "wrong").write_text("tea\n")
        base = (given.program, "--id", 9, "--cluster", "c", "--secret-file", cluster.secret_file)
        bench, admin = (judge.program_beside(given.program, name) for name in ("bench", "admin"))
        raft, diff = (admin, "raft"), (admin, "diff")
        frozen = ThreadPoolExecutor(1).submit(check_frozen_peer, raft, base[3:]) # waits for 10 s
        plain = start(cluster)
        lenient = start_with_tls(cluster, "--tls-auth-clients", "optional", "--tls-protocols", "TLSv1.2 TLSv1.3",
                                 "--requirepass-file", "password")
        impatient = start_with_tls(cluster, "--tls-handshake-timeout", 0.05)
        strict = start_with_tls(cluster, "--tls-crl-file", "revoked.crl", "--tls-reload-interval", 0.05,
                                "--requirepass-file", "password", "--unixsocket", "peer.sock", "--unixsocketperm", 770)
        check_options(base)
        with socket.create_connection((HOST, impatient.tls_port)) as stalled:
            stalled.sendall(b"\x16\x03\x01\x02")
            until_logged(impatient, "handshake has stalled")
        check_optional_parts(lenient)
        if has("redis-server"):
            compare_with_redis(cluster, lenient)
        if has("ip"):
            check_protected_mode(plain, lenient)
        check_clients(strict)
        check_tools(strict, raft, bench)
        check_recovery(strict, raft)
        check_stray_passwords(base, raft, bench, diff)
        check_refusals(strict)
        check_reload(strict)
        check_rotation(cluster, base)
        check_unix_socket(cluster, strict, base)
        frozen.result()
        if given.testssl:
            run_testssl(cluster)


def add_options(parser):
    parser.add_argument("--testssl", action="store_true", help="also run testssl.sh")
    parser.add_argument("--install", action="store_true", help="install the clients with apt-get")


if __name__ == "__main__":
    judge.run(check, __doc__, 1, 1, add_options)
