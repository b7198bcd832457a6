// The listeners at which clients connect: plain ports, TLS ports and a Unix socket.
//
//   client_ports ports(options);
//   co_await net::until_free([&] { ports.open(here, options); });
//   co_await serve_clients(ports.plain(), run, node, {}, nullptr, ports.secure());
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/tls/context.hpp>

#include <resp/server/server.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include <sys/types.h>

namespace resp {

struct port_options {
    std::vector<net::endpoint> plain;
    std::vector<net::endpoint> tls;
    std::optional<net::endpoint> unix_socket;
    /// See net::listener_options::permissions.
    std::optional<std::uint32_t> unix_permissions;
    net::tls_files files;
    /// The contents of `files` at the start.
    net::tls_credentials credentials;
    net::tls_options handshakes;
    /// The interval at which `files` are read again.
    std::chrono::milliseconds reload_interval{10'000};
};

class client_ports {
public:
    /// Throws if there are TLS ports, and the credentials cannot be used.
    explicit client_ports(port_options options);

    client_ports(const client_ports&) = delete;
    client_ports& operator=(const client_ports&) = delete;

    ~client_ports() { close(); }

    /// Opens the listeners that are not open yet. Replaces a Unix socket at which nobody listens. Throws like the
    /// constructor of net::listener.
    void open(net::loop& here, const net::listener_options& options);

    /// Closes all listeners, and removes the Unix socket.
    void close() noexcept;

    /// Includes the Unix socket.
    [[nodiscard]] std::span<net::listener> plain() noexcept { return plain_; }

    [[nodiscard]] tls_doors secure() noexcept { return {secure_, context_ ? &*context_ : nullptr}; }

    /// Returns the addresses for the log.
    [[nodiscard]] std::string describe() const;

    /// Picks up changed certificates until it is cancelled. Returns at once if there is no TLS port.
    [[nodiscard]] net::task<> watch_certificates();

private:
    struct socket_file {
        std::string path;
        dev_t device;
        ino_t inode;
    };

    const port_options options_;
    std::optional<net::tls_context> context_;
    std::vector<net::listener> plain_;
    std::vector<net::listener> secure_;
    /// The file that open() has created. Another one may have taken its place since.
    std::optional<socket_file> created_;
};

} // namespace resp
