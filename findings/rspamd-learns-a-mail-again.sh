#!/usr/bin/env bash
# rspamd 3.4 (Debian 12) learns the same mail a second time after a restart.
#
# Expected: the filter remembers each mail that it has learned, and refuses to learn it again. In fact, after a restart
# it may detect a different language for the same text. The language determines the tokens, and a mail is recognized by
# a hash of its tokens. So the mail counts as new, and its words count twice. This happens to texts without common
# function words, such as an English list in an invoice.
#
# Seen:   start 1: detected language: de, learned
#         start 2: detected language: de, already learned
#         start 3: detected language: af, learned
#
# Needs Debian 12 with apt-get, dpkg-deb and curl. Installs into a temporary folder, listens on a socket there, and
# removes the folder. Exits with 0 if rspamd still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
server=
finish() {
    [ -z "$server" ] || kill "$server" 2>/dev/null || true
    wait
    rm -rf "$folder"
}
trap finish EXIT
cd "$folder"

packages=(rspamd=3.4-1 libhyperscan5=5.4.0-2 libluajit-5.1-2 libsodium23 libunwind8 libicu72 libglib2.0-0 libpcre2-8-0)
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
classifier "bayes" {
  backend = "sqlite3"; tokenizer { name = "osb"; } cache { path = "$folder/learned.sqlite"; }
  statfile { symbol = "BAYES_HAM"; path = "$folder/ham.sqlite"; spam = false; }
  statfile { symbol = "BAYES_SPAM"; path = "$folder/spam.sqlite"; spam = true; }
}
worker "controller" { bind_socket = "$folder/http mode=0600"; count = 1; }
END

cat >mail <<'END'
From: <a@example.org>
To: <b@example.org>
Subject: invoice
Message-ID: <1@example.org>
Date: Fri, 1 Mar 2024 10:00:00 +0000

Invoice 2024-03: cable 12 m, router, switch, rack, patch panel, adapter, monitor, keyboard, laptop dock, printer toner, paper A4, screws M6, mounting kit, power strip, battery, charger, sensor, camera, license renewal, support contract, travel, hotel, taxi, lunch
END

learned=0
for start in $(seq 40); do
    root/usr/bin/rspamd --no-fork --insecure --config rspamd.conf >log 2>&1 &
    server=$!
    answer=$(curl --silent --noproxy '*' --retry 100 --retry-delay 1 --retry-all-errors --max-time 60 \
        --unix-socket http --data-binary @mail http://localhost/learnham)
    kill "$server"
    wait "$server" || true
    server=
    language=$(grep -o 'detected part language: .*' log | tail -1)
    case $answer in
    *'"success":true'*) learned=$((learned + 1)) what=learned ;;
    *'already learned'*) what='already learned' ;;
    *) echo "unexpected answer: $answer" && tail -5 log && exit 1 ;;
    esac
    echo "start $start: ${language/part language/language}, $what"
    if [ "$learned" = 2 ]; then
        echo "rspamd 3.4 learned the same mail twice"
        exit 0
    fi
done
echo "changed: in 40 starts, rspamd learned the mail $learned times"
exit 1
