// Passes frames between the protocols of a node and its sessions.
//
//   protocol_host protocols(loop);
//   protocols.add(delta);
//   protocols.link_up(now, opened);                 // a session
//   protocols.receive(now, session, frame);
//   protocols.tick(now, close, found);
//   timer.set(protocols.next_tick(found));
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "base/builtin_protocol.hpp"
#include "base/tick_agenda.hpp"
#include "transport/session.hpp"

#include <array>
#include <cstdint>
#include <exception>
#include <functional>
#include <list>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

/// The component name in the log records of a node and its protocols.
inline constexpr std::string_view node_component = "replication.node";

class protocol_host {
public:
    /// Closes a session for which a protocol has called protocol_output::fail().
    using closer = std::function<void(session& which, const protocol_output::failed_link& why)>;

    /// `node` is the id of this node, for the log.
    explicit protocol_host(net::loop& owner, node_id node = 0) noexcept : loop_(owner), node_(node) {}

    protocol_host(const protocol_host&) = delete;
    protocol_host& operator=(const protocol_host&) = delete;
    ~protocol_host();

    /// Adds a protocol, which must outlive the host. Throws errc::invalid_options if one of its frame kinds
    /// is in use already, or would be refused by peers. The protocol gets the links that are up.
    void add(protocol& added);

    /// Returns the news that a protocol's own work and timer make.
    [[nodiscard]] static news news_of(const protocol& source) noexcept;

    /// Applies the protocols' present windows to all links.
    void update_windows() noexcept;

    /// Lets the protocol that was added first withhold frames. Before a frame of another protocol is sent on a link,
    /// `send_withheld` produces the frames that must precede it.
    void set_preamble(std::function<void(link_id link, protocol_output& out)> send_withheld) noexcept {
        preamble_ = std::move(send_withheld);
    }

    /// Adds a session to all protocols. If one of them throws, removes the session from every protocol and rethrows.
    void link_up(net::monotonic_time now, session& added);

    /// Removes a session from all protocols. Does nothing if the session is not up.
    void link_down(net::monotonic_time now, const session& gone) noexcept;

    /// Passes a frame to its protocol. Propagates the protocol's exceptions. Throws errc::protocol_violation if an admin
    /// client (inspection.hpp) may not send this kind of frame, or if the kind is unknown and not optional. Frames of
    /// unknown optional kinds are skipped.
    void receive(net::monotonic_time now, const session& from, const codec::received_frame& frame);

    /// Calls tick() of the protocols that the news concerns, and sends their output. Returns true if the output contained
    /// frames other than reports and acknowledgements. An exception of one protocol does not affect the others.
    bool tick(net::monotonic_time now, const closer& close, news found = news::all);

    /// Returns the earliest timer of all protocols. Reads the timers of those that the last tick's news has concerned.
    [[nodiscard]] net::monotonic_time next_tick(news found = news::all) noexcept;

    /// Returns the news of the protocols whose timers have expired.
    [[nodiscard]] news expired_timers(net::monotonic_time now) const noexcept;

    /// True if delays_stop() is true for any protocol.
    [[nodiscard]] bool delays_stop() const noexcept;

    /// True if is_throttled() is true for any protocol.
    [[nodiscard]] bool is_throttled() const noexcept;

    void set_leaving(leaving_step step);
    void for_each_copy(const std::function<void(shard&)>& visit) const;
    void add_full_syncs(node_id peer, std::vector<net::task<result<transfer_status>>>& syncs) const;
    void add_status(node_status& status) const;
    void add_inventory(const inventory_query& query, inventory& found) const;

    /// Returns the first builtin_protocol::leaving_obstacle() that is not empty, if any.
    [[nodiscard]] std::string leaving_obstacle() const;

    /// True if some frames of the protocols have not been handed to the kernel yet.
    [[nodiscard]] bool has_unsent() const noexcept;

    /// Returns null if the link is not up.
    [[nodiscard]] session* find(link_id link) const noexcept;

    [[nodiscard]] static link_id link_of(const session& which) noexcept {
        return link_id{static_cast<std::uint64_t>(which.id())};
    }

    /// Writes the frames, bytes and failures of each protocol.
    void write_metrics(telemetry::metric_writer& out) const;

private:
    struct traffic {
        std::uint64_t frames = 0;
        /// Including headers, before compression.
        std::uint64_t bytes = 0;

        void add(const traffic& more) noexcept {
            frames += more.frames;
            bytes += more.bytes;
        }
    };

    struct hosted {
        protocol* self;
        /// The same object; null unless it is a builtin_protocol.
        builtin_protocol* builtin;
        /// See news_of().
        news source;
        /// The topics for which the protocol is ticked.
        news interests;
        /// The time of its timer at the last next_tick().
        net::monotonic_time due = net::no_deadline;
        /// The time to call tick() again after an exception; `no_deadline` if there was no exception.
        net::monotonic_time retry = net::no_deadline;
        traffic sent = {};
        std::uint64_t failures = 0;

        [[nodiscard]] bool serves_admin_clients() const noexcept {
            return builtin != nullptr && builtin->serves_admin_clients();
        }

        [[nodiscard]] bool gets_link(const link_peer& peer) const noexcept {
            return !peer.is_admin_client() || serves_admin_clients();
        }
    };

    struct hosted_link {
        session* to;
        /// True while `written_` contains this link.
        bool is_written = false;
    };

    bool tick(hosted& owner, net::monotonic_time now, const closer& close);
    /// Logs an exception of `owner`, and schedules a retry.
    void record_failure(net::monotonic_time now, hosted& owner, const std::exception& failure);
    /// Empties `out_`. The result is that of tick().
    bool send_output(net::monotonic_time now, hosted& owner, const closer& close);
    void set_windows(session& of) const noexcept;
    void send_preambles(net::monotonic_time now);
    void send(protocol_output& out, traffic& sent);
    void flush(const closer& close, traffic& sent);
    void log(const protocol_output::log_record& record);

    net::loop& loop_;
    const node_id node_;
    /// A callback of one protocol may add another.
    std::list<hosted> protocols_;
    /// The elements of `protocols_` that are builtin protocols, in the same order.
    std::list<builtin_protocol*> builtins_;
    std::array<hosted*, 256> by_kind_{};
    std::array<traffic, 256> received_by_kind_{};
    std::map<link_id, hosted_link> links_;
    /// The elements of `links_` that may have unsent frames.
    mutable std::vector<hosted_link*> written_;
    std::function<void(link_id, protocol_output&)> preamble_;
    /// The output of one protocol in tick(). Kept between the calls only to reuse its memory.
    protocol_output out_;
};

} // namespace phoenix::replication::detail
