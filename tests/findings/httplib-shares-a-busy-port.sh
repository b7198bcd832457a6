#!/usr/bin/env bash
# A server of cpp-httplib 0.11.4 (Debian 12) binds a port on which another one listens, but not a port that another
# program's server has just left.
#
# Expected: binding fails while another server listens, and succeeds once that server has ended. In fact, cpp-httplib
# sets SO_REUSEPORT instead of SO_REUSEADDR. So a service that is started twice reports no error, and the two processes
# split the connections. And after a server with the usual SO_REUSEADDR has ended, its closed connections (TIME_WAIT)
# block the port for a minute. Server::set_socket_options() replaces the default.
#
# Seen:   while another server of cpp-httplib listens: bound
#         after a usual server has ended: refused
#         the same with SO_REUSEADDR: bound
#
# Needs Debian 12 with apt-get, dpkg-deb and g++. Installs into a temporary folder, and removes it.
# Exits with 0 if cpp-httplib still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

version=0.11.4+ds-1+deb12u1
apt-get -qq -o APT::Sandbox::User=root download "libcpp-httplib-dev=$version" "libcpp-httplib0.11=$version" >/dev/null
for package in *.deb; do
    dpkg-deb --extract "$package" files
done

cat >bind.cpp <<'END_OF_PROGRAM'
#include <httplib.h>
#include <iostream>

static void reuse_address(int socket) {
    const int on = 1;
    setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
}

// Runs a usual server that closes one connection and ends. Returns its port.
static int serve_once() {
    const int server = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0);
    sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    auto* const plain = reinterpret_cast<sockaddr*>(&address);
    reuse_address(server);
    if (bind(server, plain, size) || listen(server, 1) || getsockname(server, plain, &size) || connect(client, plain, size)) {
        std::exit(2);
    }
    close(accept(server, nullptr, nullptr));
    close(client);
    close(server);
    return ntohs(address.sin_port);
}

static bool report(const char* situation, httplib::Server& server, int port) {
    const bool is_bound = server.bind_to_port("127.0.0.1", port);
    std::cout << situation << (is_bound ? ": bound\n" : ": refused\n");
    return is_bound;
}

int main() {
    httplib::Server first, second, successor, configured;
    const bool shares = report("while another server of cpp-httplib listens", second, first.bind_to_any_port("127.0.0.1"));
    const int left = serve_once();
    const bool follows = report("after a usual server has ended", successor, left);
    configured.set_socket_options(reuse_address);
    const bool is_fixed = report("the same with SO_REUSEADDR", configured, left);
    return shares && !follows && is_fixed ? 0 : 1;
}
END_OF_PROGRAM
library=$(echo "$folder"/files/usr/lib/*/libcpp-httplib.so.0.11)
g++ -std=c++20 -w -isystem files/usr/include bind.cpp "$library" -Wl,-rpath,"${library%/*}" -o bind
./bind
