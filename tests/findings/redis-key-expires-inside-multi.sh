#!/usr/bin/env bash
# In redis-server 7.0.15 (Debian 12), a key that gets a lifetime of 1 ms from PEXPIRE sometimes vanishes in the middle
# of a MULTI block.
#
# Expected: time stands still while a block runs, so a key with a positive lifetime exists until the block ends. This
# holds for SET with PX 1. After PEXPIRE with 1, however, the next command of the same block misses the key in about one
# of 10,000 blocks. PEXPIRE itself replies 1 in these blocks, too.
#
# Seen:   SET k v PX 1: the key was missing in 0 of 500000 blocks
#         PEXPIRE k 1: the key was missing in some of 500000 blocks
#
# Needs Debian 12 with apt-get, dpkg-deb and python3. Installs into a temporary folder, which also contains the socket,
# and removes the folder at the end. Exits with 0 if redis-server still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
server=""
finish() {
    [ -z "$server" ] || kill "$server" 2>/dev/null || true
    wait
    rm -rf "$folder"
}
trap finish EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download redis-server='5:7.0.15-*' redis-tools='5:7.0.15-*' libatomic1 libjemalloc2 \
    liblzf1 >/dev/null
for package in *.deb; do
    dpkg-deb --extract "$package" root
done
export LD_LIBRARY_PATH=$folder/root/usr/lib/x86_64-linux-gnu
root/usr/bin/redis-server --port 0 --unixsocket "$folder/redis" --save "" >redis.log &
server=$!
until root/usr/bin/redis-cli -s "$folder/redis" ping >/dev/null 2>&1; do
    kill -0 "$server"
    sleep 0.1
done

python3 - "$folder/redis" <<'END'
import socket
import sys

BLOCKS, PIPELINE = 500_000, 200
connection = socket.socket(socket.AF_UNIX)
connection.connect(sys.argv[1])
replies = connection.makefile("rb")


def blocks_without_key(command):
    block = f"MULTI\r\nSET k v\r\n{command}\r\nEXISTS k\r\nEXEC\r\n".encode()
    missing = 0
    for _ in range(BLOCKS // PIPELINE):
        connection.sendall(block * PIPELINE)
        for _ in range(PIPELINE):
            lines = [replies.readline() for _ in range(8)]
            assert lines[6] in (b"+OK\r\n", b":1\r\n"), lines
            missing += lines[7] == b":0\r\n"
    print(f"{command}: the key was missing in {'some' if missing else 0} of {BLOCKS} blocks")
    return missing


sys.exit(0 if blocks_without_key("SET k v PX 1") == 0 and blocks_without_key("PEXPIRE k 1") > 0 else 1)
END
