// The users of one peer, the logins of its clients, and the record of refused requests. See docs/operating/access.md.
//
//   access_control access;                            // has only the user "default", who may do anything
//   access.configure(options);
//   access.greet(client.login);                       // a new connection
//   access.authenticate(client, "ann", password, now);
//
// Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>

#include <peer/acl/acl_user.hpp>
#include <peer/acl/client_source.hpp>
#include <peer/acl/login_throttle.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace resp {

struct client_state;

inline constexpr std::string_view default_user_name = "default";
inline constexpr std::size_t users_max = 10'000;

/// The reply to a client that protected mode refuses. Clients recognize it by the words before the colon.
inline constexpr std::string_view protected_mode_error =
    "DENIED Redis is running in protected mode: the default user has no password, so this peer serves only "
    "its own machine. To serve others, do one of these: 1) Restart phoenix-peer with --requirepass-file, or "
    "with an --aclfile that gives the default user a password or turns it off. 2) Send 'ACL SETUSER default "
    ">password' from the peer's machine. 3) If only trusted clients can connect, restart it with "
    "'--protected-mode no'.";

struct access_options {
    /// Replace the initial users. If "default" is not among them, it keeps all permissions and needs no password.
    std::vector<acl_user> users;
    /// The file of ACL LOAD and ACL SAVE; empty if there is none.
    std::string acl_file;
    bool is_protected = true;
    /// Further names and values for CONFIG GET.
    std::vector<std::pair<std::string, std::string>> settings;
};

/// The login of one connection.
struct client_login {
    /// Never null. Shared with access_control, so changes of the user apply at once.
    std::shared_ptr<const acl_user> user = std::make_shared<acl_user>();
    /// True unless the client has connected over loopback or a Unix socket.
    bool is_remote = false;
    /// True once the connection must be closed, for example because its user was deleted.
    bool is_revoked = false;
    /// Set whenever `user` or `is_revoked` changes. The server clears it.
    bool has_changed = true;
    /// Called when another client revokes this login; may be empty. Must not destroy a client_state before it returns.
    std::function<void()> disconnect;
    client_source source;
};

/// An entry of ACL LOG. It stands for `count` similar refusals.
struct acl_log_entry {
    acl_denial::reason why;
    /// "toplevel", "multi" or "lua".
    std::string_view context;
    std::string object;
    std::string user;
    /// The client and the time of the last refusal.
    std::string client;
    phoenix::net::nanoseconds time;
    std::uint64_t count = 1;
};

class access_control {
public:
    using user_map = std::map<std::string, std::shared_ptr<acl_user>, std::less<>>;

    static constexpr std::size_t log_entries_max = 128;

    access_control();

    /// Call this before the first client connects.
    void configure(access_options options);

    [[nodiscard]] const std::string& acl_file() const noexcept { return options_.acl_file; }

    /// Returns names and values for CONFIG GET. They contain no password.
    [[nodiscard]] std::vector<std::pair<std::string, std::string>> settings() const;

    // --- Users.

    [[nodiscard]] const user_map& users() const noexcept { return users_; }

    /// Returns null if there is no such user.
    [[nodiscard]] const acl_user* find(std::string_view name) const noexcept;

    [[nodiscard]] const acl_user& default_user() const noexcept { return *find(default_user_name); }

    /// Creates or changes a user. Throws acl_rule_error or command_error, and then changes nothing.
    void set_user(std::string_view name, std::span<const std::string_view> rules);

    /// Removes a user and its permissions. Returns false if there is none. Afterwards, call
    /// executor::disconnect_revoked(). Precondition: the user is not "default".
    bool delete_user(std::string_view name);

    /// Replaces all users, but keeps the logins of those that remain. Afterwards, call
    /// executor::disconnect_revoked(). If `wanted` lacks "default", that user stays as it is.
    void replace_users(std::vector<acl_user> wanted);

    /// True if the client has logged in as a user that was deleted since.
    [[nodiscard]] bool has_lost_user(const client_login& login) const noexcept;

    // --- Logins.

    /// True if protected mode refuses remote clients at present.
    [[nodiscard]] bool refuses_remote_clients() const noexcept {
        return options_.is_protected && default_user().is_open();
    }

    /// Logs the client in as the default user if that needs no password. Otherwise, logs it out.
    void greet(client_login& login) const;

    /// True if a login must wait, because too many from the same source have failed. `now` is cluster::uptime().
    [[nodiscard]] bool delays(const client_login& login, phoenix::net::nanoseconds now) const noexcept {
        return throttle_.applies_to(login.source, now);
    }

    /// Logs the client in. Throws command_error, and then keeps the present login. `now` is cluster::uptime().
    void authenticate(client_state& client, std::string_view name, std::string_view password,
                      phoenix::net::nanoseconds now);

    // --- Refusals.

    /// Counts a refusal and adds it to the log.
    void record(const acl_denial& denial, std::string_view user, const client_state& client,
                phoenix::net::nanoseconds now);

    /// The newest entry comes first.
    [[nodiscard]] const std::deque<acl_log_entry>& log() const noexcept { return log_; }

    void clear_log() noexcept { log_.clear(); }

    [[nodiscard]] std::uint64_t denials(acl_denial::reason why) const noexcept {
        return denials_[static_cast<std::size_t>(why)];
    }

    /// Counts a connection that was refused by protected mode, or by the limit on clients.
    void count_rejected_connection() noexcept { ++rejected_connections_; }

    [[nodiscard]] std::uint64_t rejected_connections() const noexcept { return rejected_connections_; }

private:
    /// Its `users` are empty.
    access_options options_;
    /// Always contains "default".
    user_map users_;
    const std::shared_ptr<const acl_user> anonymous_ = std::make_shared<acl_user>();
    std::deque<acl_log_entry> log_;
    std::array<std::uint64_t, acl_reason_names.size()> denials_{};
    std::uint64_t rejected_connections_ = 0;
    login_throttle throttle_;
};

/// Returns the user "default" with all permissions. With an empty `password`, it needs none.
[[nodiscard]] acl_user make_default_user(std::string_view password = {});

} // namespace resp
