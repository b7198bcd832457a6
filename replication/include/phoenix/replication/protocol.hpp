// Services and protocols of your own, which a node hosts and connects to its peers.
//
//   class pinger final : public replication::protocol {
//       std::span<const codec::frame_kind> kinds() const noexcept override { ... }      // from 192 to 255
//       void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override { ... }
//       void link_down(net::monotonic_time now, link_id link) noexcept override { ... }
//       void receive(net::monotonic_time now, link_id from, const codec::received_frame& frame) override { ... }
//       void tick(net::monotonic_time now, protocol_output& out) override { out.send(link, frame); }
//   };
//   node.admin().add_service(std::make_shared<pinger>());      // before node.run()
//
// A protocol is a pure state machine: it has no socket, no clock and no random device, so tests can drive it with any
// schedule. A node passes each frame to the protocol whose kinds() contains the frame's kind. A link is an
// authenticated connection to a peer. It has a control lane and a bulk lane. Frames of one lane arrive in order, but
// control frames can overtake bulk frames. All functions are called on the thread of the event loop.
#pragma once

#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/detail/generated/membership.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/log.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::net {
class loop;
}

namespace phoenix::replication {

class protocol;
class rpc;

namespace detail {
struct node_internals;
}

namespace telemetry {
class metric_writer;
}

// --- Services.

/// The parts of a node that its services may use. Keep a copy, or single references. They are valid during every call
/// from the node and during service::run(), but not in the service's destructor.
struct node_context {
    net::loop& loop;
    /// The identity of the node. It gets a later incarnation if the peers know of a higher one.
    const crdt::replica_id& self;
    rpc& calls;
    /// Only for the services of Phoenix itself.
    const detail::node_internals& internals;
};

/// A part that a node hosts: one protocol or a set of them, with an optional task and metrics.
///
///   class census final : public replication::service {
///       void attach(const node_context& node) override { calls_ = &node.calls; }
///       net::task<> run() override { ... }
///       void write_metrics(telemetry::metric_writer& out) const override { ... }
///   };
///   node.admin().add_service(std::make_shared<census>());
///
/// All functions are called on the loop's thread.
class service {
public:
    service() = default;
    service(const service&) = delete;
    service& operator=(const service&) = delete;
    virtual ~service() = default;

    /// Called once, by node_admin::add_service(). If this throws, the service is not added.
    virtual void attach(const node_context& /*node*/) {}

    /// Returns the protocols of which the service consists. The node attaches them, passes them their frames and
    /// collects their metrics. If they have tasks, this service's run() must run them.
    [[nodiscard]] virtual std::vector<protocol*> protocols() { return {}; }

    /// Does the background work. Starts with node::run(), and is cancelled when the node begins to stop. An exception
    /// stops the node, and node::run() throws it.
    [[nodiscard]] virtual net::task<> run();

    /// Called for each scrape of node_admin::metrics(). Must not block.
    virtual void write_metrics(telemetry::metric_writer& /*out*/) const {}
};

// --- Protocols.

/// Identifies a link between this node and a peer. A running node never reuses an id.
enum class link_id : std::uint64_t {};

/// The process at the other end of a link.
struct link_peer {
    crdt::replica_id replica;
    /// Maximum total size of unacknowledged batches that the peer accepts.
    std::uint64_t window_bytes = ~std::uint64_t{0};
    /// Optional parts of the wire protocol that the peer supports: codec::welcome::features.
    std::uint64_t features = 0;
    codec::member capabilities = {};
    /// Returns the size of the frames that wait in this link's control lane, in bytes. Call it only while the link is
    /// up. In tests, this function may be unset.
    std::function<std::size_t()> backlog = {};
    /// Returns the link's round-trip time; zero until it is measured. The rules for `backlog` apply.
    std::function<net::nanoseconds()> round_trip = {};
    /// Returns the size of the bulk frames of one kind that a control frame would overtake now. Takes linear time. The
    /// rules for `backlog` apply.
    std::function<std::size_t(codec::frame_kind)> bulk_backlog = {};
    /// The formats of a client. Empty for other peers, which send theirs in `members` frames.
    std::vector<codec::data_format> formats = {};
    /// The key with which a client hashes its copy. Empty for other peers, and for a client without a secret.
    std::optional<std::array<std::byte, 32>> client_repair_key = {};

    [[nodiscard]] bool is_admin_client() const noexcept { return codec::is_admin_client(replica.node); }

    [[nodiscard]] bool is_client() const noexcept { return replica.node == codec::client_node; }
};

/// The frames, failures and log records that a protocol produces in one tick.
class protocol_output {
public:
    struct outgoing {
        link_id link;
        codec::frame frame;
    };

    struct failed_link {
        link_id link;
        std::string why;
        bool is_violation;
    };

    /// Like net::log_field, but owns its text.
    struct log_field {
        std::string_view name;
        std::variant<std::uint64_t, std::string> value;
    };

    /// The key and the names of the fields are not copied: use string literals.
    struct log_record {
        net::log_level level;
        /// The name of the event. Records with the same key share one rate limit.
        std::string_view key;
        std::string text;
        std::vector<log_field> fields = {};
    };

    /// Queues a frame behind all earlier frames of its lane. Frames wait in memory until the peer reads them, and the
    /// node closes a link whose backlog exceeds a limit (protocol::bulk_window). So a protocol must limit the number of
    /// its unacknowledged frames. A frame that is larger than tuning.delta.frames.frame_bytes_max is not sent: the
    /// node logs an error instead.
    void send(link_id link, codec::frame frame);

    /// Closes a link because the peer is too slow, or because it violated the protocol. The node then calls
    /// protocol::link_down().
    void fail(link_id link, std::string why, bool is_violation = false);

    void log(net::log_level level, std::string_view key, std::string text,
             std::vector<log_field> fields = {});

    [[nodiscard]] bool empty() const noexcept { return frames.empty() && failed.empty() && records.empty(); }

    void clear() noexcept;

    /// Appends the content of `other`, and clears it.
    void take_from(protocol_output& other);

    friend void swap(protocol_output& one, protocol_output& other) noexcept {
        one.frames.swap(other.frames);
        one.failed.swap(other.failed);
        one.records.swap(other.records);
    }

    std::vector<outgoing> frames;
    std::vector<failed_link> failed;
    std::vector<log_record> records;
};

/// The interface of every protocol between nodes.
class protocol : public service {
public:
    [[nodiscard]] std::vector<protocol*> protocols() final { return {this}; }

    /// The kinds of frames that this protocol receives: 192 to 255 for protocols of your own. The result must
    /// not change, and no other protocol of the node may have one of these kinds.
    [[nodiscard]] virtual std::span<const codec::frame_kind> kinds() const noexcept = 0;

    /// The value of the label `protocol` in the metrics. Protocols with the same name are counted together.
    [[nodiscard]] virtual std::string_view name() const noexcept { return "custom"; }

    /// Adds a link to an authenticated peer. If this throws, the node refuses the peer.
    virtual void link_up(net::monotonic_time now, link_id link, const link_peer& peer) = 0;

    /// Removes a link. Frames that were not delivered yet are lost. Does nothing if the link is not up.
    virtual void link_down(net::monotonic_time now, link_id link) noexcept = 0;

    /// Handles a frame. If this throws, the node sends the text of the exception to the peer, and closes the link.
    virtual void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) = 0;

    /// Produces all output that is due. Called at the time given by next_tick(). Also called at the end of a turn of
    /// the event loop if one of its frames arrived, a link changed or request_tick() was called in that turn. Further calls
    /// are possible at any time. If tick() throws, the node logs the exception, and calls tick() again within a second.
    virtual void tick(net::monotonic_time now, protocol_output& out) = 0;

    /// Returns the latest time for the next tick(); net::no_deadline if the protocol only waits for events.
    [[nodiscard]] virtual net::monotonic_time next_tick() const noexcept { return net::no_deadline; }

    /// The number of bytes that this protocol's flow control lets wait in the bulk lane of one link. The node closes a
    /// link whose backlog exceeds the sum over all protocols by more than tuning.session.bulk_bytes_max. A protocol
    /// that keeps only a few frames in flight can rely on that margin. Called whenever a link comes up.
    [[nodiscard]] virtual std::uint64_t bulk_window() const noexcept { return 0; }

    /// Like bulk_window(), for the control lane and tuning.session.control_bytes_max.
    [[nodiscard]] virtual std::uint64_t control_window() const noexcept { return 0; }

    /// True while this protocol still needs its links to finish its work. A stopping node waits up to a second for the
    /// protocol to finish, and asks again after each tick. Call request_tick() if the work ends outside a tick.
    [[nodiscard]] virtual bool delays_stop() const noexcept { return false; }

    /// Sets the function behind request_tick(). Only the node calls this, or a test that drives the protocol.
    void set_host(std::function<void()> request_tick) noexcept { request_tick_ = std::move(request_tick); }

protected:
    /// Makes the node call tick() at the end of this turn. Not needed in receive(), link_up() or link_down().
    void request_tick() const {
        if (request_tick_) {
            request_tick_();
        }
    }

private:
    std::function<void()> request_tick_;
};

} // namespace phoenix::replication
