// The protection of the links between nodes: TLS, or else the authentication of frames. docs/operating/security.md is
// the guide.
//
//   const net::tls_files files{{{"node1.crt", "node1.key"}}, "authority.crt"};
//   options.security.tls = tls_mode::required;
//   options.security.credentials = co_await net::read_credentials(files);
//   options.security.watched_files = files;                    // picks up renewed certificates
//
// The certificate of node 1 in the cluster "tea" needs the URI phoenix://tea/node/1 among its alternative names.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/credentials.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace phoenix::replication {

/// Maximum number of fallback secrets. It is low because any unauthenticated peer can make an acceptor compute one HMAC
/// per secret.
inline constexpr std::size_t secret_fallbacks_max = 15;

/// Two nodes can link if their modes are equal or neighbours. A node never falls back to a connection without TLS.
enum class tls_mode : std::uint8_t {
    off,       ///< dials and accepts without TLS
    allowed,   ///< dials without TLS, and accepts connections with and without it
    preferred, ///< dials with TLS, and accepts connections with and without it
    required,  ///< dials and accepts with TLS
};

/// Applies to links without TLS. It costs 24 bytes for each frame, and for each further 16 KiB of a large one.
enum class frame_authentication : std::uint8_t {
    off,       ///< a relay between two nodes can change their data
    preferred, ///< used unless the peer has turned it off
    required,  ///< such peers are refused
};

enum class link_protection : std::uint8_t { none, authenticated, tls };

/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(link_protection protection) noexcept;

struct security_options {
    frame_authentication frames = frame_authentication::preferred;
    tls_mode tls = tls_mode::off;
    /// This node's identity, and the authorities that certify peers. If there is a second identity, the node dials with
    /// that one, and accepts with the first. Must be empty if `tls` is off.
    net::tls_credentials credentials = {};
    /// If this names files, they replace `credentials` whenever they differ. After an error, which is logged, the
    /// present credentials stay.
    net::tls_files watched_files = {};
    /// A node that has a secret normally demands it of all peers, even with TLS. If this is true, the node also accepts
    /// a certified peer that has no secret. This lets a cluster give up its secret, or adopt one, node by node.
    bool is_secret_optional = false;
    /// Interval at which the files are read, and links with an outdated certificate are closed; 1 ms to 1 h.
    net::nanoseconds check_interval = std::chrono::seconds(1);
    /// The node logs a warning each hour if its certificate, an authority above it, or their revocation list expires
    /// within this time; at most a year.
    net::nanoseconds expiry_warning = std::chrono::hours(7 * 24);

    /// Throws errc::invalid_options with the name of the invalid field. Does not parse the credentials.
    void validate() const;
};

/// Returns the URI that the certificate of a node needs: "phoenix://CLUSTER/node/ID", or "phoenix://CLUSTER/visitor"
/// for codec::admin_node, or "phoenix://CLUSTER/client" for codec::client_node. All bytes of the cluster's name but
/// letters, digits and "-._~" are percent-encoded.
[[nodiscard]] std::string certified_name(std::string_view cluster, node_id node);

} // namespace phoenix::replication
