#!/usr/bin/env python3
"""Outside clients meet TLS, users, a Unix socket and protected mode.

  access.py PHOENIX_PEER [--testssl] [--install] [--short]

The clients are redis-cli, redis-py, openssl s_client, Python's ssl, phoenix-top, phoenix-admin and phoenix-bench. Replies about
users are compared with those of redis-server. A part whose program is missing is left out, with a note.
--testssl also lets testssl.sh examine the TLS port, which takes minutes. --install first installs the Debian packages.
"""

import json
import os
import re
import shutil
import socket
import ssl
import stat
import subprocess
from pathlib import Path

import judge
import replies
from expired import make_expired
from judge import expect, say
from peers.processes import HOST, ROOT, Cluster, Failed, Process, expect_timely, free_ports, within
from peers.resp import ReplyError

PACKAGES = ("redis-server", "redis-tools", "python3-redis", "testssl.sh")
USERS = "user default off\nuser admin on >sesame ~* &* +@all\nuser app on >tea ~app:* +@read +@write +@connection +@transaction\n"
IDENTITY = ("--cacert", "authority.crt", "--cert", "ann.crt", "--key", "ann.key")
TLS_FILES = ("--tls-cert-file", "server.crt", "--tls-key-file", "server.key", "--tls-ca-cert-file", "authority.crt")

# One connection sends these requests to both servers. "^" stands for a space inside an argument.
SCRIPT = """
ACL WHOAMI;ACL WHOAMI x;ACL;ACL NOSUCH;ACL USERS;ACL LIST;ACL GETUSER default;ACL GETUSER none;ACL CAT;ACL CAT none;ACL CAT a b
ACL SETUSER;ACL SETUSER a;ACL GETUSER a;ACL SETUSER a on >x >y ~k* %R~b %W~b %W~c &r +get;ACL GETUSER a;ACL LIST;ACL SETUSER a <x
ACL SETUSER a reset;ACL LIST;ACL SETUSER a +@all -get nopass;ACL GETUSER a;ACL SETUSER a allkeys ~x;ACL SETUSER a allchannels &x
ACL SETUSER a %X~a;ACL SETUSER a %~a;ACL SETUSER a +none;ACL SETUSER a +@none;ACL SETUSER a +client|none;ACL SETUSER a^b
ACL SETUSER a ~a^b;ACL LIST;ACL DELUSER a default;ACL DELUSER a a none;ACL GENPASS 0;ACL GENPASS x;ACL GENPASS 4097;ACL GENPASS 1 2
ACL SETUSER b on >x +@all -@dangerous +acl +acl|whoami -echo %R~r* %W~w* ~k*;ACL DRYRUN none get a;ACL DRYRUN b none;ACL DRYRUN b get
ACL DRYRUN b client none;ACL DRYRUN b client id x;ACL DRYRUN b memory;ACL DRYRUN b memory usage w;ACL DRYRUN b memory usage a
ACL SETUSER c ~* +@read;ACL DRYRUN c memory usage k;ACL SETUSER c +@all -@read;ACL DRYRUN c memory usage k;ACL DELUSER c
ACL DRYRUN b get k;ACL DRYRUN b get w;ACL DRYRUN b echo a;ACL DRYRUN b client list;ACL LOG;ACL LOG x;ACL LOG 1 2;ACL LOG -1
AUTH x;AUTH b y;AUTH b x y;AUTH b x;ACL WHOAMI;ECHO a;CLIENT LIST;CLIENT NOSUCH;CLIENT ID x;CONFIG GET save;FLUSHALL;GET a;GET r;SET r 1
SET w 1;SET w 1 GET;MSET k 1 a 2;MULTI;GET a;EXEC;MULTI;SET k 1;ACL SETUSER b -set;SET k 2;ACL SETUSER b resetkeys;GET k;EXEC;ACL LOG RESET
ACL SETUSER default >pw;RESET;PING;NOSUCH a;GET;HELLO;HELLO 3;HELLO 4;HELLO 3 AUTH default x;CLIENT NOSUCH;EXEC;AUTH x;AUTH pw;PING
ACL SETUSER default nopass;ACL LOG RESET;ACL DELUSER b;RESET;PING
"""

REDIS_PY = """
import sys, redis
r = redis.Redis(port=int(sys.argv[1]), ssl=True, ssl_ca_certs="authority.crt", ssl_certfile="ann.crt", ssl_keyfile="ann.key",
                username="admin", password="sesame")
value = bytes(range(256)) * 4096
assert r.set("large", value) and r.get("large") == value
assert r.acl_setuser("py", enabled=True, passwords=["+pw"], categories=["+@read"], commands=["+set"], keys=["py:*"])
assert r.acl_getuser("py")["enabled"] and r.acl_whoami() == "admin" and len(r.acl_genpass()) == 64
py = redis.Redis(unix_socket_path="peer.sock", username="py", password="pw")
try:
    py.get("large")
    sys.exit("expected NOPERM")
except redis.exceptions.NoPermissionError:
    assert r.acl_log(1)[0]["client-info"]["user"] == "py" and r.acl_deluser("py") == 1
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
    subprocess.run([certs, ".", f"server=localhost,{HOST}", "ann", "bob", "revoked", "expired"], check=True)
    subprocess.run([certs, ".", "--revoke", "revoked"], check=True)
    subprocess.run([certs, "foreign", "eve"], check=True)
    make_expired(Path.cwd(), "expired")
    output_of("openssl", "req", "-x509", "-newkey", "ed25519", "-noenc", "-subj", "/CN=own", "-keyout", "own.key", "-out", "own.crt")


def check_clients(peer):
    def is_loaded():
        with peer.client() as client:
            client("AUTH", "admin", "sesame")
            return "loading:0" in client("INFO")

    within(60, is_loaded, "the peer to finish loading")
    admin = {"REDISCLI_AUTH": "sesame"}
    if has("redis-cli"):
        cli = ("redis-cli", "-p", peer.tls_port, "--tls", *IDENTITY)
        expect_in("NOAUTH", output_of(*cli, "GET", "app:a"))
        text = output_of(*cli, "--user", "app", environment={"REDISCLI_AUTH": "tea"}, given="SET app:a green\nGET app:a\nGET b\n")
        expect_in("OK\ngreen\nNOPERM", text)
        text = output_of("redis-cli", "-s", "peer.sock", "--user", "admin", environment=admin,
                         given="CLIENT INFO\nCONFIG GET tls-port\nINFO stats\n")
        for words in "addr=peer.sock:0", "user=admin", f"tls-port\n{peer.tls_port}", "acl_access_denied_key:1":
            expect_in(words, text)
    if not shutil.which("/usr/bin/python3") or "No module" in output_of("/usr/bin/python3", "-c", "import redis"):
        say("left out: python3-redis is not installed")
    else:
        text = output_of("/usr/bin/python3", "-c", REDIS_PY, peer.tls_port)
        expect(not text, f"expected redis-py to work, found {text}")
    text = output_of("openssl", "s_client", "-quiet", "-verify_return_error", "-connect", f"{HOST}:{peer.tls_port}", "-CAfile",
                     "authority.crt", "-cert", "ann.crt", "-key", "ann.key", given="AUTH app tea\nPING\nQUIT\n")
    expect_in("+OK\n+PONG\n+OK\n", text)
    expect("unexpected eof" not in text, f"expected close_notify, found {text}")
    expect("close_notify" not in peer.log_text(), f"expected no warning about clients that just close: {peer.log_text()}")


def check_tools(peer, top, raft, bench):
    address, admin = f"{HOST}:{peer.tls_port}", {"REDISCLI_AUTH": "sesame"}
    login = ("--tls", *IDENTITY, "--user", "admin")
    once = ("-bn1", "-d", 0.01, "--timeout", 60)
    expect_in("1 of 1 hosts answer", output_of(top, *once, *login, address, environment=admin))
    expect_in("last entry", output_of(*raft, "status", *login, "--password-file", "password", address))
    expect_in("last entry", output_of(*raft, "status", "--user", "admin", "unix:peer.sock", environment=admin))
    expect_in("omit --tls", output_of(*raft, "status", *login, "unix:peer.sock", environment=admin))
    test = (bench, "-c", HOST, "-p", peer.tls_port, "resp", "-t", 0.1, "-O", 0, "-n", 10, "-P", 2, "--json")
    text = output_of(*test, *login, "--password-file", "password")
    expect(text.startswith("{") and json.loads(text)["options"]["tls"], f"expected a result of phoenix-bench, found {text}")
    expect_in("other names", output_of(*test, *login, "--sni", "other", environment=admin))
    expect_in("needs --tls", output_of(*test))
    text = output_of(top, *once, address)
    expect(re.search(r" error +.*needs --tls", text), f"expected phoenix-top not to show a running peer as down, found {text}")


def check_recovery(peer, raft):
    """phoenix-admin raft counts a peer as lost only if nothing accepts connections at its address."""
    secure, plain, nobody = (f"{HOST}:{port}" for port in (peer.tls_port, peer.port, free_ports(1)[0]))
    tls, admin = ("--tls", *IDENTITY), ("--user", "admin", "--password-file", "password")
    with socket.create_server((HOST, 0)) as frozen:
        for options, address, words in (
                (admin, secure, "needs --tls"),
                ((), secure, "needs --tls"),
                ((*tls, *admin, "--sni", "other"), secure, "other names"),
                ((*tls, *admin, "--cert", "revoked.crt", "--key", "revoked.key"), secure, ""),
                ((*tls, *admin), plain, ""),
                ((), plain, "NOAUTH"),
                (("--user", "app"), plain, "NOPERM"),
                ((), f"{HOST}:{frozen.getsockname()[1]}", "has not replied")):
            text = output_of(*raft, "recover", *options, nobody, address, environment={"REDISCLI_AUTH": "tea" if "app" in options else ""})
            expect(text.startswith(f"phoenix-admin raft: {address}: ") and "nothing was recovered" in text, f"expected a refusal, found {text}")
            expect_timely(words in text, f"expected '{words}', found {text}")
    text = output_of(*raft, "status", secure, nobody, "unix:absent.sock")
    for words in f"\n{secure}: the server has ", f"no answer from {nobody}", "no answer from unix:absent.sock":
        expect_in(words, text)


def check_stray_passwords(base, top, raft, bench, diff):
    for command, words in (
            ((*base, "--requirepass", "open", "sesame"), "Argument 9 was not expected"),
            ((*base, "--requirepas=sesame"), "Argument 7 was not expected"),
            ((top, "-asesame", HOST), "Argument 1 was not expected"),
            ((top, "redis://admin:sesame@db1:6379"), "expected only hosts"),
            ((*raft, "status", "--pass=sesame", "db1:6379"), "Argument 3 was not expected"),
            ((*raft, "status", "db1:6379", "sesame"), "address 2: expected"),
            ((raft[0], "backup", "monday", "sesame"), "ADDRESS: expected"),
            ((bench, "-c", HOST, "resp", "-a", "sesame"), "Argument 4 was not expected"),
            ((bench, "-c", HOST, "--user", "admin", "sesame"), "unknown workload"),
            ((*diff, "--cluster", "c", "a:1", "b:1", "--secret=sesame"), "Argument 6 was not expected")):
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
        plain.sendall(b"AUTH admin sesame\r\n")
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
        expect(exchange(revoked, b"AUTH app tea\r\n") == b"+OK\r\n", "expected a login before the revocation")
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
        expect(exchange(earlier, b"AUTH app tea\r\n") == b"+OK\r\n", "expected another open connection to continue")
    os.replace("server.key", "kept.key")
    until_logged(peer, "server.key")
    with connect_with_tls(peer, "ann") as connection:
        expect(exchange(connection, b"AUTH app tea\r\n") == b"+OK\r\n", "expected the present certificate to stay in use")
    os.replace("kept.key", "server.key")


def check_saving(peer):
    os.remove("users.acl")
    os.symlink("linked.acl", "users.acl")
    os.mkfifo("linked.acl")
    with peer.client() as client:
        client("AUTH", "admin", "sesame")
        try:
            raise Failed(f"expected ACL SAVE to refuse a pipe, found {client('ACL', 'SAVE')}")
        except ReplyError as error:
            expect_in("expected a regular file", str(error))
        os.remove("linked.acl")
        client("ACL", "SAVE")
        os.chmod("linked.acl", 0o644)
        client.pipeline([("ACL", "SETUSER", "new", "on", ">sesame"), ("ACL", "SAVE")])
        with open("users.acl") as file:
            expect(file.read().splitlines() == client("ACL", "LIST"), "expected the file to list all users")
    expect(stat.S_IMODE(os.stat("users.acl").st_mode) == 0o600, "expected a private file")
    expect(os.path.islink("users.acl"), "expected the symbolic link to stay")
    expect(not [name for name in os.listdir() if ".tmp" in name], "expected no temporary file")
    expect("sesame" not in peer.log_text(), "expected no password in the log")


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


def check_protected_mode(peer):
    """Connects to loopback from another address of this machine."""
    found = json.loads(output_of("ip", "-json", "-4", "address", "show", "scope", "global"))
    addresses = [each["local"] for device in found for each in device["addr_info"] if "local" in each]
    if not addresses:
        return say("left out: this machine has only loopback addresses")

    def from_outside(request):
        with socket.create_connection((HOST, peer.port), timeout=60, source_address=(addresses[0], 0)) as connection:
            return exchange(connection, request).decode()

    expect_in("-DENIED Redis is running in protected mode", from_outside(b"PING\r\n"))
    with peer.client() as client:
        client("ACL", "SETUSER", "default", ">pw")
    expect_in("+OK", from_outside(b"AUTH pw\r\n"))


def check_optional_parts(peer):
    for name in None, "ann":
        with connect_with_tls(peer, name, ssl.TLSVersion.TLSv1_2) as connection:
            expect(exchange(connection, b"AUTH sesame\r\n") == b"+OK\r\n", "expected a login over TLS 1.2")
    expect_refusal(peer, "is self-signed", "own")


def compare_with_redis(cluster, peer):
    port = free_ports(1)[0]
    redis = Process("redis-server", ["redis-server", "--port", port, "--bind", HOST, "--save", ""], port, "redis.log")
    cluster.others.append(redis.start())
    ours, theirs = replies.Client(peer.ready(60).port), replies.Client(redis.ready(60).port)
    if not theirs.ask(["HELLO"])[1][3][1].startswith(b"7.0."):
        return say("left out: later versions of Redis word their errors differently")
    requests = [[word.replace("^", " ") for word in line.split()] for line in SCRIPT.strip().replace("\n", ";").split(";")]
    for protocol in "23":
        for client in ours, theirs:
            client.ask(["HELLO", protocol])
        for words in requests:
            found, expected = ours.ask(words), theirs.ask(words)
            expect(found == expected, f"{' '.join(words)}: expected {expected}, found {found}")
    # Redis itself says which categories and key permissions each command has.
    for index, rules in enumerate(("%R~*", "%W~*", "~other")):
        for client in ours, theirs:
            client.ask(["ACL", "SETUSER", f"u{index}", "+@all", rules])
    compared = 0
    for _, described in ours.ask(["COMMAND"])[1]:
        known = theirs.ask(["COMMAND", "INFO", described[0][1].decode()])[1][0][1]
        if not isinstance(known, list):
            continue
        categories = {each[0][1]: each[6][1] for each in (known, *(sub for _, sub in known[9][1]))}
        for each in described, *(sub for _, sub in described[9][1]):
            expect(each[6][1] == categories.get(each[0][1], each[6][1]), f"expected Redis's categories for {each}")
        for index in range(3 if described[3][1] != b"0" else 0):
            words = ["ACL", "DRYRUN", f"u{index}", described[0][1].decode(), *["k"] * (abs(int(described[1][1])) - 1)]
            expect(ours.ask(words) == theirs.ask(words), f"{' '.join(words)}: expected {theirs.ask(words)}")
        compared += 1
    say(f"{len(requests)} requests, and the permissions of {compared} commands, agree with redis-server")


def check_options(base):
    tls = ("--tls-port", 1, *TLS_FILES)
    for name, line in (("cut.toml", 'requirepass = "o#sesame"'), ("password.conf", "requirepass sesame"),
                       ("user.conf", "user ann on >sesame"), ("valid.toml", 'requirepass-file = "password"')):
        with open(name, "w") as file:
            file.write(line + "\n")
    for options, words in (
            ((*tls, "--aclfile", "users.acl", "--unixsocket", "s"), "the options are valid"),
            (("--tls-port", 1), "expected --tls-cert-file"),
            (TLS_FILES, "requires --tls-port"),
            (("--tls-port", 70000, *TLS_FILES), "--tls-port: expected"),
            (tls[:-2], "expected --tls-ca-cert-file"),
            ((*tls[:4], "--tls-key-file", "ann.key", *tls[6:]), "key that belongs to the certificate"),
            ((*tls[:2], "--tls-cert-file", "expired.crt", "--tls-key-file", "expired.key", *tls[6:]), '"CN=expired" has expired'),
            ((*tls, "--tls-crl-file", "password"), "revocation lists"),
            ((*tls, "--tls-protocols", "TLSv1.1 TLSv1.3"), "--tls-protocols: expected"),
            (("--aclfile", "password"), "--aclfile: password: line 1"),
            (("--aclfile", "."), "--aclfile: expected a file that can be read"),
            (("--aclfile", "users.acl", "--requirepass", "sesame"), "expected only one of"),
            (("--requirepass-file", "/dev/null"), "expected a password"),
            (("--config", "cut.toml"), "cut.toml:1: requirepass: expected only on the command line"),
            (("--config", "password.conf"), "password.conf:1: expected TOML"),
            (("--config", "user.conf"), "user.conf:1: expected TOML"),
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
        (cluster.folder / "users.acl").write_text(USERS)
        (cluster.folder / "password").write_text("sesame\n")
        base = (given.program, "--id", 9, "--cluster", "c", "--secret-file", cluster.secret_file)
        plain = start(cluster)
        lenient = start_with_tls(cluster, "--tls-auth-clients", "optional", "--tls-protocols", "TLSv1.2 TLSv1.3",
                                 "--requirepass-file", "password")
        impatient = start_with_tls(cluster, "--tls-handshake-timeout", 0.05)
        strict = start_with_tls(cluster, "--tls-crl-file", "revoked.crl", "--tls-reload-interval", 0.05, "--aclfile", "users.acl",
                                "--unixsocket", "peer.sock", "--unixsocketperm", 770)
        check_options(base)
        with socket.create_connection((HOST, impatient.tls_port)) as stalled:
            stalled.sendall(b"\x16\x03\x01\x02")
            until_logged(impatient, "handshake has stalled")
        check_optional_parts(lenient)
        if has("redis-server"):
            compare_with_redis(cluster, plain)
        if has("ip"):
            check_protected_mode(plain.ready(60))
        check_clients(strict)
        top, bench, admin = (judge.program_beside(given.program, name) for name in ("top", "bench", "admin"))
        raft, diff = (admin, "raft"), (admin, "diff")
        check_tools(strict, top, raft, bench)
        check_recovery(strict, raft)
        check_stray_passwords(base, top, raft, bench, diff)
        check_refusals(strict)
        check_reload(strict)
        check_saving(strict)
        check_unix_socket(cluster, strict, base)
        if given.testssl:
            run_testssl(cluster)


def add_options(parser):
    parser.add_argument("--testssl", action="store_true", help="also run testssl.sh")
    parser.add_argument("--install", action="store_true", help="install the clients with apt-get")


if __name__ == "__main__":
    judge.run(check, __doc__, 1, 1, add_options)
