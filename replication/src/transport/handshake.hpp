// Mutual authentication of two nodes, as a pure state machine: no socket, no clock, no random numbers.
//
//   handshake state(handshake::side::dialer, options, {time_us, nonce}, highest_incarnation_of);
//   send(state.hello());
//   while (!state.is_complete()) {
//       for (const codec::frame& answer : state.receive(next_frame())) { send(answer); }
//   }
//   ... state.peer() ...
//
// Both sides send a hello. Then each side proves that it knows the cluster's secret, the dialer first. Finally, each
// side sends a welcome. A proof is an HMAC over both hellos, and thus over both nonces, identities and incarnations.
// The secret is never sent, and a recorded proof is useless on any other connection. Until a peer has proved itself, it
// is unauthenticated, and can neither read nor change objects. docs/reference/wire.md specifies the bytes.
//
// With TLS, the peer's certificate must name the identity in its hello, and the proofs also cover the TLS connection.
// Without TLS, the hellos say how the frames after the proofs are protected: see keys().
//
// If receive() refuses the peer, send parting() before you close the connection. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/codec/detail/generated/membership.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/options.hpp>

#include "transport/admission.hpp"
#include "transport/record_transport.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace phoenix::replication {

struct handshake_options {
    /// The node's id is 1 or more. Each start of the node needs a higher incarnation than all earlier starts.
    crdt::replica_id self;
    /// Name of the cluster, not empty. Nodes with a different cluster name are refused.
    std::string cluster;
    /// Secret that all nodes of the cluster share: at least 16 bytes, preferably 32 random ones. May be empty if TLS
    /// is required. A client may have its client_key_of() instead.
    std::string secret;
    /// Additional secrets, used while the cluster rotates its secret. Peers may authenticate with them, and this node
    /// tries them if a peer rejects `secret`. The list has at most `secret_fallbacks_max` entries.
    std::vector<std::string> secret_fallbacks;
    /// The types of this node (type_registry), sorted by name.
    std::vector<codec::type_entry> types;
    /// The previous version of each of these types, if this node can read that version as well.
    std::vector<codec::type_entry> previous_types;
    /// Maximum total size of the batches that a peer may send without acknowledgement. A larger batch is sent alone.
    std::uint64_t window_bytes = std::uint64_t{4} * 1024 * 1024;
    codec::limits frames;
    /// The compressions that this node accepts, as in codec::welcome.
    std::uint32_t compressions = codec::supported_compressions() | codec::compact_acks_bit;
    /// The largest compression window that this node accepts for `packed` frames (codec/detail/compressor.hpp).
    std::uint32_t compression_window_bytes = 64 * 1024;
    /// Name and version of this program. Peers show this text in their status.
    std::string software = "phoenix";
    /// The bits of codec::feature that optional protocols of this node have added.
    std::uint64_t added_features = 0;
    security_options security;

    /// Throws errc::invalid_options with the name of the invalid field, as a field of `owner`.
    void validate(const char* owner = "handshake_options") const;

    /// Returns the limits for `hello`, `welcome` and `bye`. They are no lower than any node's, since a node must be able
    /// to read that the limits of its peer differ, and a client does not know its member's yet.
    [[nodiscard]] codec::limits handshake_limits() const noexcept {
        codec::limits raised = frames;
        raised.frame_bytes_max = std::max(frames.frame_bytes_max, codec::limits().frame_bytes_max);
        raised.vector_entries_max = std::max(frames.vector_entries_max, codec::limits().vector_entries_max);
        raised.types_max = raised.name_bytes_max = raised.text_bytes_max = 65'536;
        return raised;
    }
};

/// The other side of a session, as it describes itself.
struct session_peer {
    crdt::replica_id replica;
    std::string software;
    std::uint64_t features = 0;
    std::uint64_t window_bytes = 0;
    codec::member capabilities;
    /// The limits of the link, in both directions. An admin client adopts those of the member.
    codec::limits frames = {};
    /// Methods with which the peer can decompress frames, as in codec::welcome.
    std::uint32_t compressions = 0;
    std::uint32_t compression_window_bytes = 0;
    /// See link_peer::formats.
    std::vector<codec::data_format> formats = {};
    /// As in the peer's codec::admission_terms.
    std::uint64_t first_incarnation = 0;
    std::uint64_t receiver_ban = 0;
    std::uint64_t backup = 0;
    bool is_restoring = false;
    bool has_former_cluster = false;
    /// True if this node has claimed a former cluster, too, so that the two were compared.
    bool is_former_cluster_checked = false;
    /// The id of the cluster that the link belongs to: that of either side, or 0 if neither is founded.
    std::uint64_t cluster_id = 0;
    /// As in codec::welcome.
    std::vector<std::byte> list = {};
    std::uint64_t receiver_first_incarnation = 0;
    std::vector<codec::identity> closed = {};
    std::uint64_t stamp_time_us = 0;
    bool is_time_checked = false;
    /// Known to both sides, and different for each handshake. Never 0.
    std::uint64_t session_number = 0;
    /// The number of the relayed session that both sides move to this connection; 0 if a new session begins.
    std::uint64_t moved_session = 0;
    /// The repair_key_of() the secret or the client key that both sides have proved; nothing if they use none.
    std::optional<digest256> secret_digest = {};

    [[nodiscard]] bool is_admin_client() const noexcept { return codec::is_admin_client(replica.node); }
};

class handshake {
public:
    enum class side : std::uint8_t { dialer, acceptor };

    /// A check of an authenticated peer. Returns the reason to refuse the peer, if there is one.
    using admission = std::function<std::optional<handshake_refused>(const crdt::replica_id& peer)>;

    /// The answers to a frame, or the refusal that ends the handshake.
    using reaction = std::variant<std::vector<codec::frame>, handshake_refused>;

    /// Values that are chosen anew for each connection.
    struct moment {
        /// The cluster time, in microseconds since 1970; 0 while the node is loading.
        std::uint64_t time_us = 0;
        /// Random, unpredictable and never reused.
        std::array<std::byte, 32> nonce{};
        /// Index of the secret that a dialer authenticates with: 0 for `handshake_options::secret`, `n` for
        /// `secret_fallbacks[n - 1]`, and 0 again beyond these. A peer that rejects one secret may accept another.
        std::size_t secret = 0;
        /// Null without TLS. Must outlive the handshake.
        const certified_channel* channel = nullptr;
        /// Returns the conditions for a link with an authenticated node (admission.hpp). If empty, there are none.
        std::function<codec::admission_terms(node_id node)> terms_for = {};
        /// Returns the formats of this side's data (base/format_rules.hpp). If empty, they are not compared.
        std::function<std::vector<codec::data_format>()> formats = {};
        /// See codec::hello::list_id.
        std::uint64_t cluster_id = 0;
        /// Gets the cluster id of an authenticated node, which cannot complete the handshake before this has returned.
        /// Adds `list` and `receiver_first_incarnation` to the welcome. Throws handshake_refused. May be empty.
        std::function<void(node_id node, std::uint64_t cluster_id, codec::welcome& greeting)> introduce = {};
        /// Returns codec::welcome::moved_session. Called once the peer is admitted. May be empty.
        std::function<std::uint64_t()> movable_session = {};
    };

    /// `highest_incarnation_of(node)` returns the latest known incarnation of a node, or 0. `options` and everything
    /// that the two functions refer to must outlive the handshake. Throws errc::invalid_options.
    handshake(side which, const handshake_options& options, const moment& at,
              std::function<std::uint64_t(node_id)> highest_incarnation_of, admission admit = {});

    [[nodiscard]] const codec::frame& hello() const noexcept { return hello_; }

    /// Takes the peer's next frame and returns the answers. Throws handshake_refused, or std::system_error
    /// with a codec error for a malformed payload. Must not be called after an exception or after completion.
    [[nodiscard]] std::vector<codec::frame> receive(const codec::frame& frame);

    /// Like receive(), but returns the refusals that are routine instead of throwing them: a `bye`, this node's own id,
    /// and the verdict of `admit`. A healthy node meets these whenever it checks where its peers' addresses lead.
    [[nodiscard]] reaction react(const codec::frame& frame);

    /// Returns the frames that tell the peer why receive() refused it. If the peer is authenticated but has not got
    /// this side's proof yet, the proof comes first, so that the peer can trust the reason.
    [[nodiscard]] std::vector<codec::frame> parting(const handshake_refused& why) const;

    /// True if both sides have proved themselves and welcomed each other.
    [[nodiscard]] bool is_complete() const noexcept { return expected_ == expected::nothing; }

    [[nodiscard]] bool is_authenticated() const noexcept {
        return expected_ == expected::welcome || expected_ == expected::nothing;
    }

    /// True if this side requires TLS, but the connection lacks it. The hello must then not be sent, since it would
    /// tell an unauthenticated peer the cluster's name. receive() refuses the peer's hello.
    [[nodiscard]] bool lacks_tls() const noexcept {
        return options_.security.tls == tls_mode::required && at_.channel == nullptr;
    }

    /// Returns the keys that protect all frames after the proofs; nothing if the hellos have agreed on no records.
    /// Precondition: this side's proof has been returned for sending.
    [[nodiscard]] std::optional<record_keys> keys() const;

    /// The peer's identity is trustworthy once is_authenticated(). The other fields are empty until is_complete().
    [[nodiscard]] const session_peer& peer() const noexcept { return peer_; }

    /// True if an established peer has refused this node's types, and false if it has admitted this node.
    /// Empty in all other cases.
    [[nodiscard]] std::optional<bool> is_refused_by_cluster() const noexcept {
        return is_refused_by_cluster_;
    }

    /// The reason why an established peer's formats are incompatible with this side's; otherwise empty.
    [[nodiscard]] const std::string& mismatch() const noexcept { return mismatch_; }

private:
    enum class expected : std::uint8_t { hello, proof, welcome, nothing };

    /// Returns "node 7" or "the admin client", for messages.
    [[nodiscard]] static std::string describe(node_id node);

    void check_invariants() const;
    [[nodiscard]] reaction answer(const codec::frame& frame);
    [[nodiscard]] reaction take_hello(const codec::frame& frame);
    [[nodiscard]] reaction take_proof(const codec::frame& frame);
    [[nodiscard]] std::vector<codec::frame> take_welcome(const codec::frame& frame);
    /// These throw handshake_refused.
    void check_certificate(const codec::hello& theirs) const;
    void agree_on_protection(const codec::hello& theirs);
    void check_admission(const codec::welcome& theirs);
    void check_formats(const codec::welcome& theirs);

    [[nodiscard]] std::uint64_t hello_features() const noexcept;
    [[nodiscard]] digest256 transcript() const;
    [[nodiscard]] codec::frame proof_of(side which) const;
    [[nodiscard]] digest256 mac_of(side which, std::string_view secret) const;
    /// Returns true if the peer's proof is valid. An acceptor then adopts the secret that the peer used.
    [[nodiscard]] bool accept_mac(const digest256& theirs);
    [[nodiscard]] codec::welcome welcome() const;

    side side_;
    const handshake_options& options_;
    moment at_;
    std::function<std::uint64_t(node_id)> highest_incarnation_of_;
    admission admit_;
    /// True if this side's proof has been returned for sending.
    bool has_proved_ = false;
    expected expected_ = expected::hello;
    codec::frame hello_;
    codec::frame their_hello_;
    /// The secret that this side authenticates with. An acceptor uses the same secret as the dialer. It is a copy,
    /// since the node's secrets may change during a handshake.
    std::string secret_;
    std::uint64_t their_time_us_ = 0;
    std::uint64_t movable_session_ = 0;
    /// The protection by records: `none` with TLS.
    link_protection records_ = link_protection::none;
    /// False if one side has no secret. The proofs then use an empty key.
    bool uses_secret_ = true;
    session_peer peer_;
    codec::admission_terms terms_;
    std::uint64_t their_cluster_id_ = 0;
    /// The fields that moment::introduce has set.
    codec::welcome introduction_;
    std::vector<codec::data_format> formats_;
    std::string mismatch_;
    std::optional<bool> is_refused_by_cluster_;
};

} // namespace phoenix::replication
