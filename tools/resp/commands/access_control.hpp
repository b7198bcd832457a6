// The password of a peer, and the logins of its clients. See docs/gateway.md.
//
//   access_control access;                            // without a password
//   access.configure(options);
//   access.greet(client.login);                       // a new connection
//   access.authenticate(client.login, "default", password, now);
//
// Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/client_source.hpp>

#include <resp/login/login_throttle.hpp>

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace resp {

/// The only name that AUTH and HELLO accept in front of the password.
inline constexpr std::string_view default_user_name = "default";

/// The reply to a client that protected mode refuses. Clients recognize it by the words before the colon.
inline constexpr std::string_view protected_mode_error =
    "DENIED Redis is running in protected mode: this peer has no password, so it serves only its own "
    "machine. To serve others, restart phoenix-peer with --requirepass-file or, if only trusted clients can "
    "connect, with '--protected-mode no'.";

struct access_options {
    /// A client may log in with any of these. If there is none, clients need no login.
    std::vector<std::string> passwords = {};
    bool is_protected = true;
    /// Further names and values for CONFIG GET.
    std::vector<std::pair<std::string, std::string>> settings = {};
};

/// The login of one connection.
struct client_login {
    bool is_authenticated = false;
    /// True once the connection must be closed, for example after CLIENT KILL.
    bool is_revoked = false;
    /// Set whenever `is_authenticated` or `is_revoked` changes. The server clears it.
    bool has_changed = true;
    /// Called when another client revokes this login; may be empty. Must not destroy a client_state before it returns.
    std::function<void()> disconnect;
    client_source source;
};

class access_control {
public:
    /// Call this before the first client connects.
    void configure(const access_options& options);

    /// Returns names and values for CONFIG GET. They contain no password.
    [[nodiscard]] std::vector<std::pair<std::string, std::string>> settings() const;

    [[nodiscard]] bool has_password() const noexcept { return !hashes_.empty(); }

    /// True if protected mode refuses the clients from other machines.
    [[nodiscard]] bool refuses_remote_clients() const noexcept { return is_protected_ && !has_password(); }

    /// Logs the client in if there is no password. Otherwise, logs it out.
    void greet(client_login& login) const noexcept;

    /// True if a login must wait, because too many from the same source have failed. `now` is cluster::uptime().
    [[nodiscard]] bool delays(const client_login& login, phoenix::net::nanoseconds now) const noexcept {
        return throttle_.applies_to(login.source, now);
    }

    /// Logs the client in. Throws command_error, and then keeps the present login. `now` is cluster::uptime().
    void authenticate(client_login& login, std::string_view name, std::string_view password,
                      phoenix::net::nanoseconds now);

    [[nodiscard]] std::uint64_t failed_logins() const noexcept { return failed_logins_; }

    /// Counts a connection that was refused by protected mode, or by the limit on clients.
    void count_rejected_connection() noexcept { ++rejected_connections_; }

    [[nodiscard]] std::uint64_t rejected_connections() const noexcept { return rejected_connections_; }

private:
    /// Passwords are compared by their SHA-256, so that the time of a comparison does not reveal their length.
    using password_hash = std::array<unsigned char, 32>;

    [[nodiscard]] static password_hash hash_of(std::string_view password);

    std::vector<password_hash> hashes_;
    bool is_protected_ = true;
    std::vector<std::pair<std::string, std::string>> settings_;
    std::uint64_t failed_logins_ = 0;
    std::uint64_t rejected_connections_ = 0;
    login_throttle throttle_;
};

} // namespace resp
