// Keeps the links of a node in line with its certificates and secrets. Each second, it
//
// - reads the watched files, and replaces the credentials if they have changed;
// - closes each link whose peer would now be refused, because its secret is gone, or because its certificate is
//   revoked, untrusted or expired;
// - closes one link that uses an earlier certificate of this node or an earlier secret, so that the link is opened
//   again with the present one. The next link follows only after that peer is back, so a bad file costs at most one
//   link;
// - warns if this node's own certificate is unusable, or will soon be.
//
// Use only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/context.hpp>

#include "transport/mesh_state.hpp"
#include "transport/session_host.hpp"

#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication {

class credential_watch {
public:
    /// All arguments must outlive this object.
    credential_watch(mesh_state& state, session_host& host) noexcept : state_(state), host_(host) {}

    /// True if the node has certificates, or watches the file of its secrets.
    [[nodiscard]] bool is_needed() const noexcept {
        return state_.credentials != nullptr || !state_.who.security.watched_secret_file.empty();
    }

    /// Runs until it is cancelled.
    [[nodiscard]] net::task<> run();

    /// See node_admin::replace_credentials().
    void replace(const net::tls_credentials& credentials);

private:
    [[nodiscard]] static net::task<> serve(net::scope& children, credential_watch* self);
    [[nodiscard]] net::task<> watch_files();
    [[nodiscard]] net::task<> watch_secrets();
    /// Throws errc::invalid_options, and then changes nothing.
    void replace_secrets(const std::vector<std::string>& secrets);
    [[nodiscard]] net::task<> verify_peers();
    void verify_secret(session& link);
    [[nodiscard]] bool is_outdated(session& link) const;
    void renew_one_link();
    void check_own_certificate();

    mesh_state& state_;
    session_host& host_;
    /// The peer whose link was last closed for the present credentials, until it is linked again; otherwise 0.
    node_id renewed_peer_ = 0;
    /// The session_peer::secret_digest of all secrets and their client keys. Empty until the secrets change.
    std::vector<digest256> accepted_secrets_;
    /// The numbers of the sessions that did not use the preferred secret when the secrets last changed.
    std::vector<std::uint64_t> outdated_sessions_;
    bool is_own_certificate_valid_ = true;
    net::monotonic_time next_own_check_ = net::monotonic_time::min();
};

} // namespace phoenix::replication
