#include "transport/credential_watch.hpp"

#include <phoenix/net/file.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/error.hpp>

#include "transport/secrets.hpp"
#include "transport/session_constants.hpp"
#include "transport/tls_transport.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <stdexcept>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

/// The interval at which the files are read, and links with an outdated certificate are closed.
constexpr net::nanoseconds credential_check_interval = std::chrono::seconds(1);
/// The node warns if its certificate, an authority above it, or their revocation list expires within this time.
constexpr net::nanoseconds certificate_expiry_warning = std::chrono::hours(7 * 24);

/// Returns null if there is no session, or if it does not use TLS.
[[nodiscard]] tls_transport* tls_of(session* link) noexcept {
    return link != nullptr ? dynamic_cast<tls_transport*>(&link->connection()) : nullptr;
}

[[nodiscard]] net::task<std::vector<std::string>> read_secret_file(std::string path) {
    const net::file source = co_await net::file::open(std::move(path));
    const std::uint64_t size = co_await source.size();
    if (size > secret_file_bytes_max) {
        throw std::runtime_error(
            fmt::format("expected at most {} bytes, found {}", secret_file_bytes_max, size));
    }
    std::string text(size, '\0');
    const std::size_t filled = co_await source.read_at(0, std::as_writable_bytes(std::span(text)));
    co_return parse_secrets(std::string_view(text).substr(0, filled));
}

} // namespace

net::task<> credential_watch::run() {
    co_await net::with_scope(&credential_watch::serve, this);
}

net::task<> credential_watch::serve(net::scope& children, credential_watch* self) {
    const security_options& options = self->state_.who.security;
    if (!options.watched_files.identities.empty()) {
        // A task of its own, so that a stalled disk does not delay the checks.
        children.spawn(self->watch_files());
    }
    if (!options.watched_secret_file.empty()) {
        children.spawn(self->watch_secrets());
    }
    for (;;) {
        self->check_own_certificate();
        co_await net::sleep_for(credential_check_interval);
        co_await self->verify_peers();
        self->renew_one_link();
    }
}

void credential_watch::replace(const net::tls_credentials& credentials) {
    if (!state_.credentials) {
        throw_error(errc::invalid_options,
                    "replacing credentials: expected security_options::tls not to be off");
    }
    link_credentials& own = *state_.credentials;
    if (!own.replace(credentials)) {
        return;
    }
    state_.loop.log(net::log_level::info, session_component, "credentials_replaced",
                    "new TLS credentials are in use for the links between nodes",
                    {{"node", state_.who.self.node}});
    if (own.certificate_generation() == own.generation()) {
        renewed_peer_ = 0;
    }
    next_own_check_ = net::monotonic_time::min();
    check_own_certificate();
}

net::task<> credential_watch::watch_files() {
    const security_options& options = state_.who.security;
    std::string last_error;
    for (;;) {
        co_await net::sleep_for(credential_check_interval);
        try {
            const net::tls_credentials found = co_await net::read_credentials(options.watched_files);
            net::verify_credentials(found, state_.loop.wall_now(), state_.credentials->source());
            replace(found);
            last_error.clear();
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            if (last_error != e.what()) {
                last_error = e.what();
                state_.loop.log(net::log_level::error, session_component, "credentials_invalid",
                                "the present TLS credentials stay in use: " + last_error,
                                {{"node", state_.who.self.node}, {"reason", last_error}});
            }
        }
    }
}

net::task<> credential_watch::watch_secrets() {
    const std::string& path = state_.who.security.watched_secret_file;
    std::vector<std::string> previous;
    std::string last_error;
    for (;;) {
        co_await net::sleep_for(credential_check_interval);
        std::string error;
        try {
            const std::vector<std::string> found = co_await read_secret_file(path);
            // Half of a line is a valid secret, too. So a file that is being written must not count.
            if (std::exchange(previous, found) == found) {
                replace_secrets(found);
            }
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            error = e.what();
        } catch (const std::runtime_error& e) {
            error = e.what();
        }
        if (std::exchange(last_error, error) != error && !error.empty()) {
            state_.loop.log(net::log_level::error, session_component, "credentials_invalid",
                            fmt::format("the present secrets stay in use: {}: {}", path, error),
                            {{"node", state_.who.self.node}, {"reason", error}});
        }
    }
}

void credential_watch::replace_secrets(const std::vector<std::string>& secrets) {
    handshake_options& who = state_.who;
    const std::vector fallbacks(secrets.begin() + 1, secrets.end());
    if (secrets.front() == who.secret && fallbacks == who.secret_fallbacks) {
        return;
    }
    if (std::ranges::any_of(secrets, is_client_key)) {
        throw_error(errc::invalid_options, "expected the cluster's secret, found a client key");
    }
    who.secret = secrets.front();
    who.secret_fallbacks = fallbacks;
    accepted_secrets_.clear();
    for (const std::string& each : secrets) {
        accepted_secrets_.push_back(repair_key_of(who.cluster, each));
        accepted_secrets_.push_back(repair_key_of(who.cluster, client_key_of(each)));
    }
    outdated_sessions_.clear();
    for (const session* const each : state_.sessions.all()) {
        if (each->peer().secret_digest.value_or(accepted_secrets_.front()) != accepted_secrets_.front()) {
            outdated_sessions_.push_back(each->peer().session_number);
        }
    }
    renewed_peer_ = 0;
    state_.handler.secret_changed(who.secret);
    state_.loop.log(net::log_level::info, session_component, "credentials_replaced",
                    fmt::format("the secrets have changed, and this node now accepts {}", secrets.size()),
                    {{"node", who.self.node}});
}

void credential_watch::verify_secret(session& link) {
    const std::optional<digest256>& used = link.peer().secret_digest;
    if (used && !accepted_secrets_.empty() && !std::ranges::contains(accepted_secrets_, *used)) {
        host_.close(link, close_reason::replaced,
                    fmt::format("node {} no longer accepts the secret of this link", state_.who.self.node));
    }
}

bool credential_watch::is_outdated(session& link) const {
    const tls_transport* const secured = tls_of(&link);
    return (secured != nullptr && secured->is_outdated()) ||
           std::ranges::contains(outdated_sessions_, link.peer().session_number);
}

net::task<> credential_watch::verify_peers() {
    // Sessions may end while this task waits.
    std::vector<crdt::replica_id> peers;
    for (const session* const each : state_.sessions.all()) {
        peers.push_back(each->peer().replica);
    }
    for (const crdt::replica_id& peer : peers) {
        if (session* const link = state_.sessions.find(peer)) {
            verify_secret(*link);
        }
        session* const link = state_.sessions.find(peer);
        tls_transport* const secured = tls_of(link);
        if (secured == nullptr || !secured->needs_verification()) {
            continue;
        }
        try {
            secured->verify_peer();
        } catch (const std::system_error& e) {
            host_.close(*link, close_reason::tls_failed, e.what());
        }
        co_await net::next_turn();
    }
}

void credential_watch::renew_one_link() {
    if (!is_own_certificate_valid_ ||
        (renewed_peer_ != 0 && state_.sessions.find(renewed_peer_) == nullptr)) {
        return;
    }
    renewed_peer_ = 0;
    for (session* const each : state_.sessions.all()) {
        // An admin client would not come back, and a client would have to load a new copy.
        if (!each->peer().is_admin_client() && is_outdated(*each)) {
            renewed_peer_ = each->peer().replica.node;
            host_.close(*each, close_reason::replaced,
                        fmt::format("node {} has a new certificate or secret", state_.who.self.node));
            return;
        }
    }
}

void credential_watch::check_own_certificate() {
    using namespace std::chrono_literals;
    net::loop& here = state_.loop;
    if (!state_.credentials || here.now() < next_own_check_) {
        return;
    }
    const std::string defect = state_.credentials->defect_at(here.wall_now());
    is_own_certificate_valid_ = defect.empty();
    // A certificate that is not valid yet may soon be.
    next_own_check_ = here.now() + (is_own_certificate_valid_ ? 60min : 1min);
    if (!is_own_certificate_valid_) {
        here.log(net::log_level::error, session_component, "certificate_unusable",
                 "peers with the same authorities refuse this node " + defect,
                 {{"node", state_.who.self.node}, {"reason", defect}});
        return;
    }
    const net::nanoseconds ahead = certificate_expiry_warning;
    if (const std::string later = state_.credentials->defect_at(here.wall_now() + ahead); !later.empty()) {
        here.log(net::log_level::warning, session_component, "certificate_expiring",
                 fmt::format("unless the credentials are renewed, peers will refuse this node within {} h. "
                             "The error will then be: {}",
                             ahead / 1h, later),
                 {{"node", state_.who.self.node}, {"reason", later}});
    }
}

} // namespace phoenix::replication
