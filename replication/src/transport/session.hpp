// One authenticated connection to a peer: two outgoing lanes, incoming frames, and a liveness check.
//
//   session talk(loop, id, std::move(frames), peer, route, options);
//   talk.send(frame);                       // never waits
//   co_await talk.run(receiver);            // until it ends; throws the reason
//
// Each frame belongs to the control lane or to the bulk lane. Control frames overtake the bulk frames in the session's
// queue, but not those that were passed to the transport already. So bulk frames are passed on only as fast as the peer
// gets them (bulk_throttle.hpp), and large ones in fragments. The session handles pings, pongs and the peer's reason
// for closing; every other frame goes to the receiver. The session ends if the backlog of a lane exceeds its limit:
// session_options::control_bytes_max or bulk_bytes_max. Use only on the loop's thread.
//
// Small frames that are ready in the same turn share one write, and so one record and one MAC.
//
// Neither the sender nor the receiver of a frame sees its compression. Acks are made compact when they are queued
// (codec/detail/compact_ack.hpp). Frames are packed when they are written, if that pays (compression_choice.hpp). Pings,
// pongs and the reason for closing are never compressed.
//
// A relayed session can move to a direct connection. Each side ends its output on the old connection with a `moved`
// frame, and reads the new one only after the peer's. So all frames arrive once and in order, and protocols see no change.
#pragma once

#include <phoenix/codec/detail/compact_ack.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include "base/part_options.hpp"
#include "transport/bulk_throttle.hpp"
#include "transport/compression_choice.hpp"
#include "transport/frame_compressor.hpp"
#include "transport/frame_stream.hpp"
#include "transport/handshake.hpp"
#include "transport/round_trip_estimator.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

/// The number of a session: a node numbers its sessions in the order of their creation, and never reuses a number.
enum class session_id : std::uint64_t {};

/// The way in which a connection has come about.
struct link_route {
    handshake::side side = handshake::side::dialer;
    /// The address that was dialled, or from which the peer has connected. With a relay, the relay's address.
    std::string address = {};
    /// The only node that may answer; 0 for any.
    node_id expected = 0;
    /// 0 for a direct connection.
    node_id relay = 0;
};

class session;

class route_observer {
public:
    virtual ~route_observer() = default;

    virtual void received(const session& from, const codec::route& message) = 0;

    /// Called at least once in each ping interval in which nothing has arrived.
    virtual void fell_quiet(const session& which) noexcept = 0;
};

class session_receiver {
public:
    virtual ~session_receiver() = default;

    /// Handles a frame, which is valid during the call. An exception ends the session, and what() is sent to the peer.
    virtual void received(session& from, const codec::received_frame& frame) = 0;

    /// Called for each ping that arrives, and for each ping that the session sends or leaves out, except for probes.
    virtual void ping_received(const session& /*from*/) noexcept {}

    virtual void ping_sent(const session& /*to*/) noexcept {}

    virtual void pong_received(const session& /*from*/) noexcept {}

    /// If this is true, sessions share their wake-ups, and accepted ones let their pongs stand in for most pings.
    [[nodiscard]] virtual bool has_many_links() const noexcept { return false; }

    /// Returns the time for which a peer may be silent at present, given the usual time.
    [[nodiscard]] virtual net::nanoseconds stretch(net::nanoseconds usual) const noexcept { return usual; }

private:
    friend class session;

    /// The time that all sessions of this receiver have spent on backlogs (turn_share.hpp).
    net::nanoseconds backlog_time_{0};
};

class session {
public:
    /// `options` and `observer` must outlive the session. Without an observer, `route` frames are ignored.
    session(net::loop& owner, session_id id, frame_stream connection, session_peer peer, link_route route,
            const session_options& options, route_observer* observer = nullptr);

    session(const session&) = delete;
    session& operator=(const session&) = delete;

    [[nodiscard]] session_id id() const noexcept { return id_; }

    [[nodiscard]] const session_peer& peer() const noexcept { return peer_; }

    [[nodiscard]] handshake::side side() const noexcept { return route_.side; }

    [[nodiscard]] const std::string& address() const noexcept { return route_.address; }

    [[nodiscard]] node_id relay() const noexcept { return route_.relay; }

    /// True if the peer accepts frames of kind `route`.
    [[nodiscard]] bool routes() const noexcept { return (peer_.features & codec::feature::routing) != 0; }

    /// Continues on a direct connection, whose handshake has named this session. Precondition: relay() is not 0.
    void move_to(frame_stream direct, link_route route);

    /// Queues a frame. Does nothing if the session is ending.
    void send(codec::frame frame);

    /// Lets the tasks that are ready run before the next frame is handled. For session_receiver::received().
    void yield_after_frame() noexcept { must_yield_ = true; }

    /// Lets this many bytes wait in each lane, in addition to the limits of session_options.
    void set_windows(std::uint64_t control, std::uint64_t bulk) noexcept {
        control_.window = control;
        bulk_.window = bulk;
    }

    /// Ends the session: drops queued bulk frames, and tries for at most session_options::close_timeout to
    /// send the reason to the peer. run() then throws. Does nothing if the session is ending already.
    void end(const session_closed& why);

    [[nodiscard]] bool is_ending() const noexcept { return ending_.has_value(); }

    /// Serves until the session ends, and then throws the reason: session_closed if one side closed the session,
    /// errc::canceled if this coroutine was cancelled, or the error of the transport or of a malformed frame.
    [[nodiscard]] net::task<> run(session_receiver& receiver);

    /// The connection to which the session writes.
    [[nodiscard]] const transport& connection() const noexcept { return *output_; }

    [[nodiscard]] transport& connection() noexcept { return *output_; }

    struct traffic {
        std::uint64_t received_bytes = 0;
        std::uint64_t sent_bytes = 0;
    };

    /// The traffic of this session, on all its connections.
    [[nodiscard]] traffic own_traffic() const noexcept;

    /// The traffic of this session, plus that of earlier sessions with the same peer process.
    [[nodiscard]] traffic total() const noexcept {
        const traffic own = own_traffic();
        return {earlier_.received_bytes + own.received_bytes, earlier_.sent_bytes + own.sent_bytes};
    }

    void set_earlier(const traffic& earlier) noexcept { earlier_ = earlier; }

    /// The round-trip time of the recent pings; zero if none was answered yet.
    [[nodiscard]] net::nanoseconds round_trip() const noexcept { return round_trip_.estimate(); }

    [[nodiscard]] std::size_t queued_control_bytes() const noexcept { return control_.bytes; }

    /// See link_peer::bulk_backlog.
    [[nodiscard]] std::size_t queued_bulk_bytes(codec::frame_kind kind) const noexcept;

    /// Number of queued bytes in both lanes, before compression. Bytes that were passed to the transport do not count.
    [[nodiscard]] std::size_t queued_bytes() const noexcept {
        return control_.bytes + bulk_.bytes + compressor_.waiting_bytes() + fragmented_rest_.size();
    }

    /// The compression of the frames that this session has sent.
    [[nodiscard]] compression_figures packing() const noexcept {
        compression_figures found = compression_;
        found.method = choice_.method();
        return found;
    }

    /// True while a frame waits for room in the transport, or on a path that is known to be full.
    [[nodiscard]] bool is_blocked() const noexcept {
        return is_blocked_ || (is_throttled_ && throttle_.is_congested());
    }

    /// True while bulk frames wait for the peer to read earlier ones.
    [[nodiscard]] bool is_throttled() const noexcept { return is_throttled_; }

    /// The time within which a healthy peer answers a ping.
    [[nodiscard]] net::nanoseconds grace() const noexcept {
        return options_.ping_interval / 4 + 4 * round_trip();
    }

    /// True if nothing has arrived for a ping interval and grace().
    [[nodiscard]] bool is_silent() const noexcept;

    /// True if the kernel has not taken all frames yet.
    [[nodiscard]] bool has_unsent() const noexcept {
        return queued_bytes() + connection().queued_bytes() > 0;
    }

private:
    [[nodiscard]] static net::task<> serve(net::scope& children, session* self, session_receiver* receiver);
    [[nodiscard]] net::task<> read(session_receiver& receiver);
    [[nodiscard]] net::task<> write();
    [[nodiscard]] net::task<> watch(session_receiver& receiver);
    [[nodiscard]] net::task<> enforce_close_timeout();

    /// The two halves of a move: ending the output on the relayed connection, and following the peer's `moved` frame.
    [[nodiscard]] net::task<> move_output();
    [[nodiscard]] net::task<> move_input();
    void close_relayed_connection() noexcept;

    [[nodiscard]] compression_choice first_choice() const;
    void update_choice();
    /// Returns the number of the ping.
    std::uint64_t send_ping(bool is_probe);
    void receive_pong(std::uint64_t token);
    [[nodiscard]] bool has_control() const noexcept;
    [[nodiscard]] bool has_bulk() const noexcept;
    /// Precondition: has_control().
    [[nodiscard]] codec::frame next_control();
    /// Precondition: has_bulk(), and not has_control().
    [[nodiscard]] codec::frame next_bulk();
    [[nodiscard]] codec::frame next_fragment();
    /// Returns the bytes of `first`, and of the small frames that may follow it now. Valid until the next call.
    [[nodiscard]] std::span<const std::byte> gather_after(const codec::frame& first);
    [[nodiscard]] codec::frame compress_block(codec::lane lane);
    /// Returns the frame that a fragment completes, if any. Returns other frames unchanged.
    [[nodiscard]] std::optional<codec::received_frame> reassemble(const codec::received_frame& frame);
    [[nodiscard]] codec::received_frame expand(const codec::received_frame& frame);
    void handle(session_receiver& receiver, const codec::received_frame& frame);
    void handle_own(session_receiver& receiver, const codec::received_frame& frame);
    [[noreturn]] void throw_end() const;

    net::loop& loop_;
    session_id id_;
    frame_stream frames_;
    session_peer peer_;
    link_route route_;
    const session_options& options_;
    route_observer* observer_;

    /// During a move, the connection that is not being read: first the direct one, and then the relayed one.
    std::optional<frame_stream> other_;
    /// A connection of `frames_` or `other_`.
    transport* output_ = &frames_.connection();
    /// The direct connection, from move_to() until it becomes `output_`.
    transport* next_output_ = nullptr;
    bool reads_from_relay_ = route_.relay != 0;
    /// Set by move_to().
    net::event has_direct_;
    /// The number of the first ping on the direct connection after a move; 0 if there is none.
    std::uint64_t ping_after_move_ = 0;
    /// The traffic of the relayed connection, once that is closed.
    traffic relayed_;

    struct queue {
        std::deque<codec::frame> frames;
        std::size_t bytes = 0;
        std::uint64_t window = 0;
        /// The kind of the last frame that pop() has returned. A part of it may still be unsent.
        codec::frame_kind popped{};

        void push(codec::frame frame);
        [[nodiscard]] codec::frame pop();
    };

    /// Each has at most its window plus the limit of session_options, unless the session is ending.
    queue control_;
    queue bulk_;
    net::event has_output_;

    bulk_throttle throttle_;
    bool is_throttled_ = false;
    /// The frame that is being sent in fragments, and its unsent bytes. Meanwhile, the compressor has no bulk data.
    codec::frame fragmented_;
    std::span<const std::byte> fragmented_rest_;
    codec::frame_reader fragments_;

    /// The frames of the present write, if there are several.
    std::vector<std::byte> gathered_;

    bool compacts_acks_;
    codec::ack_compactor compactor_;
    codec::ack_expander expander_;
    /// The last ack that has arrived in its compact form.
    codec::frame expanded_;
    frame_compressor compressor_;
    compression_choice choice_;
    compression_figures compression_;
    /// Total of bytes that were passed to the transport, before compression.
    std::uint64_t raw_bytes_ = 0;
    /// Total time for which frames had to wait for the transport.
    net::nanoseconds write_time_{0};
    bool is_blocked_ = false;
    bool must_yield_ = false;

    traffic earlier_;
    std::optional<session_closed> ending_;
    net::event is_ending_;

    /// The time of the last check that found new data, and the total of received bytes at that time.
    net::monotonic_time heard_{};
    std::uint64_t heard_bytes_ = 0;
    /// True if a pong was sent since the last ping was due.
    bool has_answered_ = false;
    /// The number of pings that were due, without probes.
    std::uint64_t pings_ = 0;
    /// The time of the last ping that was not a probe.
    net::monotonic_time pinged_{};
    round_trip_estimator round_trip_;
};

} // namespace phoenix::replication
