#!/usr/bin/env bash
# rspamd 3.4 (Debian 12) says that it has learned a mail although Redis refused all writes.
#
# Expected: /learnham and `rspamc learn_ham` report an error if nothing could be stored. In fact, they answer 200 and
# "success", and the log shows no error. Here, Redis is a read-only replica, like a former master after a failover. The
# same happens while Redis loads its data: all mails learned meanwhile are lost.
#
# Seen:   rspamd says: {"success":true}
#         Redis says: errorstat_READONLY:count=88
#         keys in Redis: 0
#
# Needs Debian 12 with apt-get, dpkg-deb and curl. Installs into a temporary folder, which also contains the sockets,
# and removes the folder at the end. Exits with 0 if rspamd still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
servers=()
finish() {
    [ ${#servers[@]} = 0 ] || kill "${servers[@]}" 2>/dev/null || true
    wait
    rm -rf "$folder"
}
trap finish EXIT
cd "$folder"

packages=(rspamd=3.4-1 libhyperscan5=5.4.0-2 libluajit-5.1-2 libsodium23 libunwind8 libicu72 libglib2.0-0 libpcre2-8-0
    redis-tools='5:7.0.15-*' libatomic1 libjemalloc2 liblzf1)
apt-get -qq -o APT::Sandbox::User=root download "${packages[@]}" >/dev/null
for package in *.deb; do
    dpkg-deb --extract "$package" root
done
export LD_LIBRARY_PATH=$folder/root/usr/lib/rspamd:$folder/root/usr/lib/x86_64-linux-gnu
export LUALIBDIR=$folder/root/usr/share/rspamd/lualib RULESDIR=$folder/root/usr/share/rspamd/rules

echo org >top-level-domains
cat >rspamd.conf <<END
options {
  filters = ""; pidfile = false; disable_hyperscan = true; hs_cache_dir = "$folder"; tempdir = "$folder";
  control_socket = "$folder/control mode=0600"; history_file = "$folder/history"; cache_file = "$folder/symbols";
  url_tld = "$folder/top-level-domains"; dns { nameserver = ["127.0.0.1:1"]; }
}
lang_detection { languages = "$folder/root/usr/share/rspamd/languages"; }
logging { type = "console"; level = "info"; }
redis { servers = "$folder/redis"; }
classifier "bayes" {
  backend = "redis"; new_schema = true; tokenizer { name = "osb"; } cache { }
  statfile { symbol = "BAYES_HAM"; spam = false; }
  statfile { symbol = "BAYES_SPAM"; spam = true; }
}
worker "controller" { bind_socket = "$folder/http mode=0600"; count = 1; }
END

cat >mail <<'END'
From: <a@example.org>
To: <b@example.org>
Subject: minutes
Message-ID: <1@example.org>
Date: Fri, 1 Mar 2024 10:00:00 +0000

Here are the minutes of our meeting, and the plan for the next weeks. Please tell me if there is anything that you would like to
change before I send them to the others. We meet again on Monday at ten, in the room at the end of the corridor.
END

# Debian's redis-check-rdb, from redis-tools, is the same binary as the server: it runs as the server if it is invoked
# under the name redis-server.
cp root/usr/bin/redis-check-rdb redis-server
./redis-server --port 0 --unixsocket "$folder/redis" --save '' --replicaof 127.0.0.1 1 >redis.log 2>&1 &
servers+=($!)
root/usr/bin/rspamd --no-fork --insecure --config rspamd.conf >log 2>&1 &
servers+=($!)

answer=$(curl --silent --noproxy '*' --retry 100 --retry-delay 1 --retry-all-errors --max-time 60 \
    --unix-socket http --data-binary @mail http://localhost/learnham)
refused=$(root/usr/bin/redis-cli -s redis INFO errorstats | tr -d '\r' | grep READONLY || true)
keys=$(root/usr/bin/redis-cli -s redis DBSIZE)
echo "rspamd says: $answer"
echo "Redis says: $refused"
echo "keys in Redis: $keys"
if [ "$answer" = '{"success":true}' ] && [ -n "$refused" ] && [ "$keys" = 0 ]; then
    exit 0
fi
echo "changed: expected success, refused writes and no keys"
exit 1
