// Keeps the TLS links of a node in line with its credentials. Each second, it
//
// - reads the watched files, and replaces the credentials if they have changed;
// - closes each link whose peer would now be refused, because its certificate is revoked, untrusted or expired;
// - closes one link on which this node has presented an earlier certificate, so that the link is opened again with the
//   present one. The next link follows only after that peer is back, so a bad certificate costs at most one link;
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

namespace phoenix::replication {

class certificate_watch {
public:
    /// All arguments must outlive this object.
    certificate_watch(mesh_state& state, session_host& host) noexcept : state_(state), host_(host) {}

    /// Runs until it is cancelled. Precondition: the node has credentials.
    [[nodiscard]] net::task<> run();

    /// See node_admin::replace_credentials().
    void replace(const net::tls_credentials& credentials);

private:
    [[nodiscard]] static net::task<> serve(net::scope& children, certificate_watch* self);
    [[nodiscard]] net::task<> watch_files();
    [[nodiscard]] net::task<> verify_peers();
    void renew_one_link();
    void check_own_certificate();

    mesh_state& state_;
    session_host& host_;
    /// The peer whose link was last closed for the present certificate, until it is linked again; otherwise 0.
    node_id renewed_peer_ = 0;
    bool is_own_certificate_valid_ = false;
    net::monotonic_time next_own_check_ = net::monotonic_time::min();
};

} // namespace phoenix::replication
