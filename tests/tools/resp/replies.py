#!/usr/bin/env python3
"""A peer replies exactly like redis-server or valkey-server, byte for byte.

  replies.py PHOENIX_PEER [--rounds N] [--seed N] [--short] [--server PROGRAM]

The test sends the same requests to a peer and to that server. First comes a list of commands with their options and
errors, in RESP2 and RESP3. Each round then sends more than 10,000 random commands on a few ordinary keys, with MULTI
blocks and expiring keys. As many use consensus keys, with a second client. The table `DIFFERENT` and
the class `Server` list the intended differences. The test is skipped if the server is not installed.
"""

import shutil
import socket
import tempfile
import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import HOST, Cluster, Process, free_ports

# Commands whose replies may differ, each with the reason. Each entry names the beginning of a command, in upper case.
DIFFERENT = {
    "HELLO": "connection ids differ",
    "CLIENT ID": "connection ids differ",
    "CLIENT INFO": "some fields exist on only one of the two servers",
    "CLIENT LIST": "some fields exist on only one of the two servers",
    "CLIENT SETINFO": "Redis supports it since 7.2",
    "COMMAND": "the sets of commands differ",
    "CONFIG GET PROTO-MAX-BULK-LEN": "the limits differ",
    "CONFIG GET DATABASES": "a peer has one database",
    "INFO": "the servers differ",
    "SCAN 0 TYPE NOSUCH": "Valkey refuses an unknown type, but Redis 7.0 does not",
    "SELECT 1": "a peer has one database",
}
# Commands whose replies list elements in no defined order. The elements are sorted before the comparison.
UNORDERED = ("KEYS", "SMEMBERS", "HGETALL", "CONFIG GET", "HKEYS", "HVALS", "SINTER", "SUNION", "SDIFF")

SCRIPT = """
PING|PING hello|PING a b|ECHO hi|ECHO|SELECT x|SELECT 0|QUITX|AUTH x|AUTH default x|AUTH nobody x|CLIENT GETNAME
CLIENT SETNAME ann|CLIENT GETNAME|CLIENT SETNAME|CLIENT NOSUCH|CLIENT|CONFIG GET save|CONFIG GET appendonly|CONFIG
CONFIG GET|CONFIG GET nosuch|CONFIG NOSUCH|DBSIZE|DBSIZE x|GET a|SET a 1|GET a|GET|GET a b|SET a|SET a 2 NX|SET a 2 XX
SET b 2 XX|SET a 3 GET|SET a 4 NX GET|SET n 4 NX GET|SET n 4 XX GET|SET a 5 NX XX|SET a 5 XX NX|SET a 5 NOSUCH|SET a 5 NX NX
GETSET a 6|GETSET new1 6|GETSET a|SETNX a 7|SETNX new2 7|SETNX a|MSET x 1 y 2|MSET x 1 y|MSET x|MSET|MGET x y none|MGET
APPEND a tea|APPEND new3 tea|APPEND new3 pot|APPEND new3|STRLEN a|STRLEN new3|STRLEN none|STRLEN|GET a|GET new3
INCR c|INCR c|INCRBY c 40|DECR c|DECRBY c 50|GET c|INCRBY c -5|DECRBY c -5|INCRBY c x|INCRBY c 1.5|INCRBY c|INCR
INCRBY c 9223372036854775807|INCRBY c 9223372036854775808|INCRBY c 007|INCRBY c +1|INCRBY c -0|INCR new3
SET max 9223372036854775807|INCR max|DECR max|INCR max|INCRBY max 1|SET min -9223372036854775808|DECR min
DECRBY c -9223372036854775808|DECRBY c 9223372036854775807|INCRBY zero 0|GET zero|EXISTS zero|TYPE zero
SET pad 007|INCR pad|SET spaced " 1"|INCR spaced|SET neg -0|INCR neg|SET empty ""|GET empty|STRLEN empty|INCR empty
SET c 5|INCR c|GET c|STRLEN c|APPEND c 0|INCR c|GETSET c 1|INCR c|SET c 9 GET
SADD s a|SADD s a b c|SADD s|SADD|SCARD s|SCARD none|SCARD|SISMEMBER s a|SISMEMBER s z|SISMEMBER none z|SISMEMBER s
SMEMBERS s|SMEMBERS none|SMEMBERS|SSCAN s 0 MATCH a COUNT 5|SSCAN none 0|SSCAN s x|SSCAN s 0 COUNT 0|SSCAN s 0 TYPE set|SSCAN s
SREM s a z|SREM s|SREM none a|SMEMBERS s|SREM s b c|EXISTS s|TYPE s|SADD s x y
HSET h a 1|HSET h a 2 b 3|HSET h a|HSET h a 1 b|HSET h|HGET h a|HGET h z|HGET none a|HGET h|HMGET h a z b|HMGET none a b
HMGET h|HGETALL h|HGETALL none|HGETALL|HLEN h|HLEN none|HLEN|HINCRBY h a 5|HINCRBY h n 1|HINCRBY h n -3|HINCRBY h t x
HSET h t tea|HINCRBY h t 1|HINCRBY h a 9223372036854775807|HINCRBY h z 0|HINCRBY h|HGETALL h|HSET h a 10|HINCRBY h a 1
HGET h a|HLEN h|HSCAN h 0 MATCH a|HSCAN none 0 COUNT|HSCAN s 0|HSCAN h 0 COUNT x|HSCAN h|HDEL h z none|HDEL h|HDEL none a|HLEN h|HSET one f v|HDEL one f|EXISTS one|TYPE one|HSET h "" ""|HGET h ""
TYPE a|TYPE h|TYPE s|TYPE none|TYPE|EXISTS a|EXISTS a a none|EXISTS|KEYS n*|KEYS *[abc]*|KEYS new?|KEYS [^n]|KEYS nosuch*|KEYS
GET s|GET h|GETSET s 1|APPEND h 1|STRLEN s|INCR s|INCRBY h 1|DECR h|DECRBY s 1|SADD a x|SADD h x|SREM a x|SMEMBERS h|SCARD a
SISMEMBER h x|HSET s f 1|HSET a f 1|HGET s f|HMGET a f|HGETALL s|HDEL s f|HLEN a|HINCRBY s f 1|HINCRBY a f 1|MGET a s h none
SET h 1 GET|SETNX s 1|SET h 1 NX|DBSIZE|SCAN 0 COUNT 1000 MATCH nosuch*|SCAN x|SCAN 0 COUNT|SCAN 0 COUNT 0|SCAN 0 COUNT x
SCAN 0 NOSUCH 1|SCAN 0 MATCH new1 COUNT 1000|SCAN 0 TYPE set COUNT 1000|SCAN 0 TYPE nosuch COUNT 1000|SCAN
DEL a none|DEL a|DEL|UNLINK x y none|UNLINK|GET a|SET s now-a-string|GET s|TYPE s|SADD s x|DEL s|SADD s x|SMEMBERS s
EXEC|DISCARD|MULTI|MULTI|SET tx 1|INCR tx|GET tx|INCR s|DEL tx|SET tx 5|EXEC|GET tx|MULTI|NOSUCH|SET tx 6|EXEC|GET tx
MULTI|SET tx|SET tx 6|EXEC|GET tx|MULTI|SET tx 6|DISCARD|GET tx|MULTI|EXEC|MULTI x|MULTI|DISCARD x|EXEC
MULTI|SELECT 0|CLIENT SETNAME ann|CLIENT GETNAME|WAIT 0 0|PING|HGETALL none|SMEMBERS none|EXEC|HMSET hm a 1|HMSET hm a
HMSET hm a 1 b|HMSET s a 1|HGETALL hm|FLUSHDB NOSUCH|FLUSHDB A B
SET h text|HGET h a|DEL h|HSET h f v|HGETALL h|RESET|CLIENT GETNAME|NOSUCH|NOSUCH a b|FLUSHALL NOSUCH|FLUSHALL A B|WAIT x 0
WAIT 0 x|WAIT 0 -1|WAIT 0|WAIT 0 10|FLUSHALL|DBSIZE|KEYS *|FLUSHALL ASYNC|FLUSHALL SYNC|SET left 1|INCR left|DEL left|GET left
HELLO 9|HELLO x|HELLO 2 NOSUCH|EXISTS left|CLIENT ID|CLIENT INFO|CLIENT LIST|CLIENT SETINFO lib-name x|COMMAND COUNT
COMMAND INFO get|COMMAND DOCS get|CONFIG GET databases|CONFIG GET proto-max-bulk-len|INFO|SET left v EX 10|SET left v KEEPTTL
SELECT 1|SELECT 0|HELLO|FLUSHALL
SET e v EX 100|TTL e|SET e v PX 100000|TTL e|SET e v EXAT 33000000000|EXPIRETIME e|PEXPIRETIME e|SET e v PXAT 33000000000500|EXPIRETIME e
PEXPIRETIME e|SET e w KEEPTTL|PEXPIRETIME e|SET e w KEEPTTL GET|SET e w XX KEEPTTL|PEXPIRETIME e|SET e v|TTL e|PTTL e|EXPIRETIME e|PEXPIRETIME e
TTL none|PTTL none|EXPIRETIME none|PEXPIRETIME none|TTL|PTTL|EXPIRETIME|PEXPIRETIME|TTL e x|SET e v EX|SET e v PX|SET e v EX 10 PX 10|SET e v EX 10 EX 10
SET e v EX 10 KEEPTTL|SET e v KEEPTTL EX 10|SET e v KEEPTTL KEEPTTL|SET e v PERSIST|SET e v EX x|SET e v EX 0|SET e v EX -1|SET e v PX 0|SET e v EXAT 0
SET e v PXAT -1|SET e v EX 1.5|SET e v EX 9223372036854775807|SET e v PX 9223372036854775807|SET e v EXAT 9223372036854775807|SET e v EX 9223372036854775808
SET e v PXAT 9223372036854775807|PEXPIRETIME e|SET e v EX NX|SET e v EX 100 NX|SET e v NX EX 100|SET e v XX EX 100|TTL e|SET e v EX 100 GET
SET e v EX x NX XX|SET e v EX x NOSUCH|SET n1 v NX EX 100 GET|TTL n1|SET n1 v NX EX 0|SET e v EXAT 1|GET e|EXISTS e|DBSIZE|SET e v PXAT 1|TTL e|SET n2 v EXAT 1|EXISTS n2
SETEX e 100 v|TTL e|SETEX e 0 v|SETEX e -1 v|SETEX e x v|SETEX e 100|SETEX e 9223372036854775807 v|PSETEX e 100000 v|TTL e|PSETEX e 0 v|PSETEX e x v|PSETEX e
PSETEX e 9223372036854775807 v|GETEX e|GETEX e PERSIST|TTL e|GETEX e EX 100|TTL e|GETEX e PX 100000|TTL e|GETEX e EXAT 33000000000|PEXPIRETIME e|GETEX e PXAT 33000000000500
PEXPIRETIME e|GETEX e EX|GETEX e EX 0|GETEX e EX x|GETEX e EX -1|GETEX e PERSIST EX 10|GETEX e EX 10 PERSIST|GETEX e EX 10 EX 10|GETEX e KEEPTTL|GETEX e NX|GETEX e NOSUCH|GETEX
GETEX none|GETEX none EX 0|GETEX none EX x|GETEX none NOSUCH|GETEX e PERSIST PERSIST|GETEX e EX 10 PX 10|GETEX e PERSIST|GETEX e PERSIST|GETEX e EXAT 1|GET e|GETEX e PXAT 1|SADD es x|GETEX es|GETEX es EX 0|GETDEL es|GETDEL none
GETDEL|SET e v|GETDEL e|GETDEL e|SETEX es 100 v|TYPE es|TTL es|SET e v|EXPIRE e 100|TTL e|EXPIRE e 50 NX|EXPIRE e 50 XX|TTL e|EXPIRE e 40 GT|TTL e|EXPIRE e 60 GT|TTL e|EXPIRE e 70 LT|TTL e
EXPIRE e 30 LT|TTL e|PERSIST e|PERSIST e|PERSIST none|PERSIST|EXPIRE e 50 XX|EXPIRE e 50 GT|TTL e|EXPIRE e 50 LT|TTL e|PERSIST e|EXPIRE e 50 NX|TTL e|EXPIRE e 60 XX GT|TTL e|EXPIRE e 50 XX LT|TTL e
EXPIRE e 60 GT XX|EXPIRE e 50 XX XX|EXPIRE e 10 NX XX|EXPIRE e 10 NX GT|EXPIRE e 10 LT NX|EXPIRE e 10 GT LT|EXPIRE e 10 NX XX GT LT|EXPIRE e 10 NOSUCH|EXPIRE e 10 NOSUCH NX XX|EXPIRE e x NOSUCH|EXPIRE e x|EXPIRE e 1.5
EXPIRE e|EXPIRE|EXPIRE none 10|EXPIRE none x|EXPIRE none 10 NOSUCH|EXPIRE e 9223372036854775807|EXPIRE e -9223372036854775808|EXPIRE e 9223372036854775|EXPIRE none 9223372036854775807|PEXPIRE e 9223372036854775807
PEXPIRE e 100000|TTL e|PEXPIRE e 100499|TTL e|PEXPIRE e x|PEXPIRE e|PEXPIRE e 10 NX|EXPIREAT e 33000000000|TTL none|PEXPIRETIME e|EXPIREAT e 33000000001 LT|EXPIREAT e 33000000001 GT|EXPIRETIME e|EXPIREAT e 9223372036854775807
EXPIREAT e 9223372036854775|EXPIRETIME e|EXPIREAT e x|EXPIREAT e|PEXPIREAT e 33000000000499|EXPIRETIME e|PEXPIREAT e 33000000000500|EXPIRETIME e|PEXPIRETIME e|PEXPIREAT e 9223372036854775807|PEXPIRETIME e
PEXPIREAT e 9223372036854775808|PEXPIREAT e x|PEXPIREAT e|PEXPIREAT e 33000000000000|INCR c|EXPIRE c 100|INCR c|TTL c|GETSET c 1|TTL c|EXPIRE c 100|SET c 1 GET|TTL c|EXPIRE c 100|APPEND c 1|TTL c|MSET c 1|TTL c|EXPIRE c 100|SETNX c 1
TTL c|HSET eh f 1|EXPIRE eh 100|HSET eh g 1|HINCRBY eh f 1|HDEL eh f|TTL eh|HDEL eh g|TTL eh|HSET eh f 1|TTL eh|SADD em x|EXPIRE em 100|SADD em y|SREM em x|TTL em|DEL em|SADD em x|TTL em|EXPIRE em 0|EXISTS em
SADD em x|EXPIRE em -1|EXISTS em|SADD em x|EXPIREAT em 1|EXISTS em|SADD em x|PEXPIREAT em -5|EXISTS em|SADD em x|PEXPIRE em 0 NX|EXISTS em|SET e v|EXPIRE e -1 GT|EXISTS e|EXPIRE e -1 XX|EXISTS e|EXPIRE e -1 LT|EXISTS e|FLUSHALL
"""
# These inputs are sent as they are: inline commands, pipelines, and protocol errors.
RAW = (
    b"PING\r\nPING\r\n",
    b"set q 'it\\'s'\r\nget q\r\nset q \"\\x41\\n\"\r\nget q\r\n\r\nPING\n",
    b"*0\r\n*-1\r\nPING\r\n",
    b"*1\r\n$4\r\nPING\r\n" * 100,
    b"*1\r\n:1\r\n",
    b"*x\r\n",
    b"*1\r\n$x\r\n",
    b"*1\r\n$-5\r\n",
    b"*2147483648\r\n",
    b"get \"x\r\n",
    b"QUIT\r\n",
    b"MULTI\r\nEXEC foo\r\nEXEC\r\n",
    # A web page can make a browser send such requests. The peer must not run the commands after `POST` or `Host:`.
    b"PING\r\nPOST / HTTP/1.1\r\nX: y\r\n\r\nSET q 1\r\n",
    b"MULTI\r\nHost: here\r\nPING\r\n",
)
# The reply to this request shows that a connection is still open, and that all earlier replies have arrived.
LAST_REQUEST, LAST_REPLY = b"ECHO <open>\r\n", b"$6\r\n<open>\r\n"


def words_of(line):
    words, quoted = [], False
    for part in line.split('"'):
        words += [part] if quoted else part.split()
        quoted = not quoted
    return words


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection((HOST, port), timeout=10)
        self.file = self.socket.makefile("rb")

    def send(self, data):
        self.socket.sendall(data)

    def ask(self, words):
        encoded = [word.encode() for word in words]
        self.send(b"*%d\r\n" % len(encoded) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in encoded))
        return self.reply()

    def reply(self):
        line = self.file.readline()
        expect(line, "expected a reply, but the server closed the connection")
        kind, rest = line[:1], line[1:-2]
        if kind in b"$=" and rest != b"-1":
            return kind, self.file.read(int(rest) + 2)[:-2]
        if kind in b"*~%>" and rest != b"-1":
            count = int(rest) * (2 if kind == b"%" else 1)
            return kind, [self.reply() for _ in range(count)]
        return kind, None if kind == b"$" else rest

    def rest(self):
        """Returns all bytes up to the reply to `LAST_REQUEST`, or until the server closes the connection."""
        data = b""
        try:
            while not data.endswith(LAST_REPLY) and (piece := self.file.read1()):
                data += piece
        except ConnectionError:
            pass
        return data


class Server(Client):
    """A client of the other server. Where Valkey has changed a reply of Redis 7.0, a peer follows Redis."""

    # In Valkey, this error also aborts the block.
    NESTED = {"MULTI": b"ERR MULTI calls can not be nested"}

    def __init__(self, port):
        super().__init__(port)
        self.is_valkey = b"valkey_version" in super().ask(["INFO", "server"])[1]
        self.in_block = False

    def ask(self, words):
        if self.is_valkey and self.in_block and words[0] in self.NESTED:
            return b"-", self.NESTED[words[0]]
        ends_block = words[0] == "EXEC" or words in (["DISCARD"], ["RESET"])
        self.in_block = words == ["MULTI"] or (self.in_block and not ends_block)
        return super().ask(words)

    def excuses(self, words, found, expected):
        """Valkey checks the time of GETEX before the key."""
        return (self.is_valkey and words[0] == "GETEX" and expected[0] == b"-"
                and expected[1].startswith((b"ERR invalid expire time", b"ERR value is not an integer"))
                and (found in ((b"$", None), (b"_", b"")) or found[1].startswith(b"WRONGTYPE")))


def answers_to_raw(redis_port, peer_port, data):
    """Returns all that the peer and redis-server reply to `data` and `LAST_REQUEST`. The peer must reply to `data`, and
    close the connection if redis-server does, without any further input."""
    ours, theirs = Client(peer_port), Client(redis_port)
    theirs.send(data + LAST_REQUEST)
    expected = theirs.rest()
    ours.send(data)
    found = b""
    try:
        found = ours.file.read(len(expected.removesuffix(LAST_REPLY)))
        if expected.endswith(LAST_REPLY):
            ours.send(LAST_REQUEST)
        return found + ours.rest(), expected
    except OSError as error:
        return found + f"<{error}>".encode(), expected


def ordered(reply, is_map):
    kind, value = reply
    if not isinstance(value, list):
        return reply
    step = 2 if is_map else 1
    groups = [value[i:i + step] for i in range(0, len(value), step)]
    return kind, sorted(groups)


def difference(words):
    line = " ".join(words).upper()
    return next((why for start, why in DIFFERENT.items() if line.startswith(start)), None)


def is_near_ttl(words, found, expected, seconds):
    """True if both replies are times to live that differ by at most `seconds`."""
    return (words[0] == "TTL" and found[0] == expected[0] == b":" and min(int(found[1]), int(expected[1])) > 0
            and abs(int(found[1]) - int(expected[1])) <= seconds)


def compare_list(redis_port, peer_port):
    asked, failures, excused = 0, [], 0
    lines = [command for line in SCRIPT.strip().splitlines() for command in line.split("|")]
    for protocol in "2", "3":
        ours, theirs = Client(peer_port), Server(redis_port)
        for client in ours, theirs:
            client.ask(["FLUSHALL"])
            client.ask(["HELLO", protocol])
        flushed = time.monotonic()
        for line in lines:
            words = words_of(line)
            found, expected = ours.ask(words), theirs.ask(words)
            if line == "RESET":
                ours.ask(["HELLO", protocol]), theirs.ask(["HELLO", protocol])
            elif line == "FLUSHALL":
                flushed = time.monotonic()
            asked += 1
            # A TTL is rounded to seconds, so the servers agree exactly unless a key is half a second old.
            if is_near_ttl(words, found, expected, int(time.monotonic() - flushed + 0.5)):
                continue
            if line.upper().startswith(UNORDERED):
                is_map = "HGETALL" in line or "CONFIG" in line
                found, expected = ordered(found, is_map), ordered(expected, is_map)
            if found != expected:
                if difference(words) or theirs.excuses(words, found, expected):
                    excused += 1
                else:
                    failures.append(f"RESP{protocol} {line}\n  redis: {expected}\n  ours:  {found}")
    for data in RAW:
        found, expected = answers_to_raw(redis_port, peer_port, data)
        asked += 1
        if found != expected:
            failures.append(f"raw {data[:60]}\n  redis: {expected[-200:]}\n  ours:  {found[-200:]}")
    expect(not failures, "\n".join([f"{len(failures)} replies differ", *failures[:20]]))
    say(f"{asked} replies compared, {excused} differ as intended")


class Requests:
    """Random requests on a few keys. Lifetimes are at most 1 ms or at least 100 s, so a key expires on both servers or on neither."""

    KEYS = ("k1", "k2", "k3", "k4")
    FIELDS = ("a", "b", "c", "")
    VALUES = ("", "0", "5", "-3", "tea", "007", " 1", "1.5", "-0", "+1", "1e3", "9999999999999999999",
              "9223372036854775807", "9223372036854775806", "-9223372036854775808")
    NO_TIMES = ("0", "-1", "x", "", "1.5", "9223372036854775807", "9223372036854775")
    FAR_OFF = 33_000_000_000 # a Unix time
    POSITIONS = ("0", "1", "2", "3", "9", "70", "-1", "-2", "-9", "-200")
    # Valkey accepts a range without an end, and checks the arguments before the key. Redis 7.0 does neither.
    VALKEY_FORMS = "BITCOUNT K I|BITCOUNT K N N|BITCOUNT K I I F"
    # In a form, K is a key, F a field, V a value, N a number, and P a position. I is a position or invalid.
    # EX, PX, EXAT and PXAT are times. For [...], see OPTIONS.
    FORMS = """
GET K|GET K|GETSET K V|GETDEL K|GETEX K [time]|SET K V [set]|SET K V [set]|SET K V [set]|SETNX K V|SETEX K EX V|PSETEX K PX V|MSET K V K V|MGET K K K
APPEND K V|STRLEN K|INCR K|DECR K|INCRBY K N|DECRBY K N|DEL K|UNLINK K K|EXISTS K K|TYPE K|DBSIZE|KEYS *|KEYS k[12]|KEYS k[^1]
SADD K F F|SREM K F F|SMEMBERS K|SCARD K|SISMEMBER K F|SSCAN K 0 [scan]|HSET K F V|HSET K F V F V|HMSET K F V|HGET K F|HMGET K F F|HGETALL K|HDEL K F F
HLEN K|HINCRBY K F N|HSCAN K 0 [scan]|EXPIRE K EX [expire]|PEXPIRE K PX [expire]|EXPIREAT K EXAT [expire]|PEXPIREAT K PXAT [expire]
TTL K|TTL K|PERSIST K|PEXPIRE K 1|SET K V px 1|MULTI|MULTI|EXEC|EXEC|DISCARD|SET K|NOSUCH K|FLUSHDB
HEXISTS K F|HKEYS K|HVALS K|HSTRLEN K F|HSETNX K F V|HRANDFIELD K|HRANDFIELD K I|HRANDFIELD K I WITHVALUES|HRANDFIELD K I F|MSETNX K V K V|MSETNX K V K
SADD K F F F|SADD K F|SADD K F F|SMISMEMBER K F F|SINTER K [keys]|SUNION K [keys]|SDIFF K [keys]|SINTERCARD 2 K K [limit]|SINTERCARD I K K|SMOVE K K F
SINTERSTORE K K [keys]|SUNIONSTORE K K [keys]|SDIFFSTORE K K [keys]|SRANDMEMBER K|SRANDMEMBER K I|COPY K K [copy]|TOUCH K K|TIME|DEL K K
GETRANGE K I I|SUBSTR K N N|GETBIT K I|GETBIT K N|BITCOUNT K|BITCOUNT K P P|BITCOUNT K P P BIT|BITCOUNT K P P byte|MULTI|EXEC|EXEC
"""
    OPTIONS = {
        "[set]": "NX|XX|GET|KEEPTTL|EX EX|PX PX|EXAT EXAT|PXAT PXAT|nx|EX",
        "[time]": "PERSIST|EX EX|PX PX|EXAT EXAT|PXAT PXAT|px PX",
        "[expire]": "NX|XX|GT|LT|gt|NOSUCH",
        "[scan]": "MATCH *|MATCH [ab]|MATCH ?|COUNT 1000|COUNT 0|COUNT|TYPE set",
        "[limit]": "LIMIT 0|LIMIT 1|limit 2|LIMIT -1|LIMIT",
        "[copy]": "REPLACE|replace|DB 0|DB -1|DB",
    }

    def __init__(self, random, is_valkey):
        self.random, self.is_valkey = random, is_valkey
        lines = self.FORMS.strip().splitlines() + [self.VALKEY_FORMS] * is_valkey
        self.forms = [form.split() for line in lines for form in line.split("|")]

    def draw(self):
        form = self.random.choice(self.forms)
        words = [form[0], *(word for part in form[1:] for word in self.words(part))]
        if self.is_refused(words):
            return self.draw()
        return words

    def is_refused(self, words):
        """True if a peer refuses the request on this kind of key, as documented."""
        return words[0].endswith("STORE") and words[1] in words[2:]

    def words(self, part):
        if part == "[keys]":
            return self.random.choices(self.KEYS, k=self.random.randrange(3))
        if part in self.OPTIONS:
            options = self.OPTIONS[part].split("|")
            chosen = [self.random.choice(options).split() for _ in range(self.random.choice((0, 0, 1, 1, 2, 3)))]
            return [word for name, *time_of in chosen for word in (name, *map(self.time, time_of))]
        if part in ("EX", "PX", "EXAT", "PXAT"):
            return [self.time(part)]
        drawn = {"K": self.KEYS, "F": self.FIELDS, "V": self.VALUES, "N": (*self.VALUES, "1", "-1", "100"),
                 "P": self.POSITIONS, "I": (*self.POSITIONS, "x")}.get(part)
        return [self.random.choice(drawn) if drawn else part]

    def time(self, unit):
        """Returns a random time in `unit` (EX, PX, EXAT or PXAT). Returns any other word unchanged."""
        seconds = self.random.randrange(100, 1_000_000) + (self.FAR_OFF if unit.endswith("AT") else 0)
        if unit not in ("EX", "PX", "EXAT", "PXAT"):
            return unit
        if self.random.random() < 0.1:
            return self.random.choice(self.NO_TIMES)
        return str(seconds * 1000 if unit.startswith("P") else seconds)


class AgreedRequests(Requests):
    """Random requests on consensus keys. Their deadlines are past or far off, but within the limit of 140 years."""

    KEYS = ("raft:1", "raft:2", "raft:3")
    VALKEY_FORMS = "GET K"
    FORMS = """
GET K|GET K|SET K V [set]|SET K V [set]|SET K V [set]|SETNX K V|SETEX K EX V|PSETEX K PX V|INCR K|DECR K|INCRBY K N|DECRBY K N
DEL K|UNLINK K|EXISTS K|EXPIRE K EX|PEXPIRE K PX|EXPIREAT K EXAT|PEXPIREAT K PXAT|PEXPIREAT K 5|TTL K|TTL K|PERSIST K|SET K|PING|RESET
"""
    OPTIONS = {"[set]": "NX|XX|GET|EX EX|PX PX|EXAT EXAT|PXAT PXAT|nx|EX"}
    NO_TIMES = ("0", "-1", "x", "", "1.5")
    FAR_OFF = 4_000_000_000


def shape(reply):
    """Returns a reply without the contents of its strings."""
    kind, value = reply
    if isinstance(value, list):
        return kind, [shape(each) for each in value]
    return (kind,) if kind == b"$" and value is not None else reply


def without_order(words, reply):
    name = words[0]
    is_sample = name in ("SRANDMEMBER", "HRANDFIELD")
    # A sample is predictable only if it takes all elements.
    if name == "TIME" or (is_sample and words[2:3] not in (["9"], ["70"])):
        return shape(reply)
    if not isinstance(reply[1], list):
        return reply
    if is_sample:
        return ordered(reply, len(words) == 4 and all(kind == b"$" for kind, _ in reply[1]))
    if name in ("SSCAN", "HSCAN"):
        cursor, found = reply[1]
        return reply[0], [cursor, ordered(found, name == "HSCAN")]
    return ordered(reply, name == "HGETALL") if name in UNORDERED else reply


def is_same(theirs, words, found, expected, begun):
    """The servers compute a TTL at different times, but both after the session has `begun`."""
    return (is_near_ttl(words, found, expected, 1 + int(time.monotonic() - begun)) or theirs.excuses(words, found, expected)
            or without_order(words, found) == without_order(words, expected))


def compare_reply(ours, theirs, queued, words, sent, begun):
    """Sends a request to both servers. `queued` holds the requests of the open MULTI block."""
    found, expected = ours.ask(words), theirs.ask(words)
    if words == ["MULTI"] and expected[0] == b"+":
        queued.clear()
    elif expected == (b"+", b"QUEUED"):
        queued.append(words)
    if words == ["EXEC"] and isinstance(expected[1], list) and isinstance(found[1], list):
        same = len(found[1]) == len(queued) and all(is_same(theirs, *each, begun) for each in zip(queued, found[1], expected[1]))
    else:
        same = is_same(theirs, words, found, expected, begun)
    expect(same, f"expected {expected}\n   found {found}\n   after {' | '.join(sent)}")


def expires_at_once(words):
    return words[0] in ("SET", "PEXPIRE") and words[-1] == "1"


def compare_session(redis_port, peer_port, requests, protocol):
    """Sends 150 random requests to both servers. Returns how many replies were compared."""
    ours, theirs, witness = Client(peer_port), Server(redis_port), Client(redis_port)
    for client in ours, theirs:
        client.ask(["FLUSHALL"])
        client.ask(["HELLO", protocol])
    sent, queued, begun = [], [], time.monotonic()
    for _ in range(150):
        words = requests.draw()
        if theirs.in_block and words[0] == "PEXPIRE" and words[-1] == "1":
            continue # redis-server may delete the key at once: see tests/findings/redis-key-expires-inside-multi.sh
        sent.append(" ".join(words))
        compare_reply(ours, theirs, queued, words, sent, begun)
        if any(map(expires_at_once, queued if words == ["EXEC"] else [words])):
            time.sleep(0.003) # keys with a lifetime of one millisecond expire on both servers
            witness.ask(["EXISTS", *requests.KEYS]) # otherwise, DBSIZE of redis-server still counts expired keys
    return len(sent)


def compare_agreed_session(redis_port, peer_port, requests, protocol):
    """Two clients send 150 random requests to both servers. Returns how many replies were compared."""
    pairs = [(Client(peer_port), Server(redis_port), []) for _ in range(2)]
    for ours, theirs, _ in pairs:
        for client in ours, theirs:
            for key in requests.KEYS:
                client.ask(["DEL", key])
            client.ask(["HELLO", protocol])
    sent, begun = [], time.monotonic()
    for _ in range(150):
        which, words = requests.random.randrange(2), requests.draw()
        sent.append(f"{which}: {' '.join(words)}")
        compare_reply(*pairs[which], words, sent, begun)
    return len(sent)


def judge_replies(given, random):
    program = shutil.which(given.server) or judge.skip(f"{given.server} is not installed")
    with Cluster(given.program) as cluster, tempfile.TemporaryDirectory() as folder:
        port = free_ports(1)[0]
        redis = Process("redis-server", [program, "--port", port, "--bind", HOST, "--save", "", "--dir", folder], port,
                        cluster.folder / "redis.log")
        cluster.others.append(redis)
        redis.start().ready()
        peer = cluster.mesh(("auto",))[0]
        is_valkey = Server(port).is_valkey
        compare_list(port, peer.port)
        requests = Requests(random, is_valkey)
        compared = sum(compare_session(port, peer.port, requests, random.choice("23")) for _ in range(70 * given.rounds))
        say(f"{compared} replies to random requests on ordinary keys agree")
        expect(Client(peer.port).ask(["PHOENIX.RAFT", "BOOTSTRAP"]) == (b"+", b"OK"), "expected the group to be founded")
        requests, sessions = AgreedRequests(random, is_valkey), (30 if given.short else 70) * given.rounds
        compared = sum(compare_agreed_session(port, peer.port, requests, random.choice("23")) for _ in range(sessions))
        say(f"{compared} replies to random requests on consensus keys agree")


def add_options(parser):
    parser.add_argument("--server", default="redis-server", metavar="PROGRAM", help="Redis 7.0 (the default), or Valkey 9.1")


if __name__ == "__main__":
    judge.run(judge_replies, __doc__, rounds=10, short_rounds=1, add_options=add_options)
