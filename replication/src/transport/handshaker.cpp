#include "transport/handshaker.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/tls/context.hpp>
#include <phoenix/net/when_any.hpp>

#include "transport/relay.hpp"
#include "transport/session_constants.hpp"
#include "transport/socket_transport.hpp"
#include "transport/tls_transport.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication {

namespace {

/// Maximum size of a frame from an unauthenticated peer. `hello`, `proof` and `bye` frames are smaller, unless the
/// cluster name has thousands of bytes. With such a name, all handshakes fail.
constexpr std::uint32_t unauthenticated_frame_bytes_max = 4096;

constexpr std::size_t mismatches_max = 64;

[[nodiscard]] codec::limits unauthenticated_limits(codec::limits bounds) {
    bounds.frame_bytes_max = std::min(bounds.frame_bytes_max, unauthenticated_frame_bytes_max);
    return bounds;
}

/// Turns a failure of TLS into a refusal. `is_in_tls` is true during the TLS handshake.
[[nodiscard]] std::exception_ptr as_refusal(const std::exception_ptr& failure, bool is_in_tls) {
    const auto error = failure_as<std::system_error>(failure);
    if (!error) {
        return failure;
    }
    if (is_in_tls && error->code() == net::errc::timed_out) {
        return std::make_exception_ptr(handshake_refused(
            close_reason::tls_failed, make_error_code(net::tls_errc::handshake_timed_out).message()));
    }
    // With TLS 1.3, a dialer learns only at its first read that its certificate was refused.
    if (error->code().category() == net::tls_category() ||
        (is_in_tls && error->code() == net::errc::end_of_stream)) {
        return std::make_exception_ptr(handshake_refused(close_reason::tls_failed, error->what()));
    }
    return failure;
}

/// True if the peer has not answered. During a TLS handshake, that is reported like a refusal.
[[nodiscard]] bool is_unanswered(const std::exception_ptr& failure) {
    const auto error = failure_as<std::system_error>(failure);
    return error &&
           (error->code() == net::errc::timed_out || error->code() == net::errc::end_of_stream ||
            error->code() == net::tls_errc::truncated || error->code() == net::tls_errc::handshake_timed_out);
}

/// Incompatible releases, bans and backups are left out: the node weighs these refusals by rules of their own.
[[nodiscard]] bool is_due_to_settings(close_reason reason) noexcept {
    using enum close_reason;
    return reason == wire_version || reason == other_cluster || reason == founded_apart ||
           reason == wrong_proof || reason == unprotected || reason == tls_failed ||
           reason == wrong_certificate || reason == restrictive || reason == unequal_limits;
}

/// Returns the final frames to send after a failed handshake; none if the peer refused this node or has gone.
[[nodiscard]] std::vector<codec::frame> parting_after(const handshake& state,
                                                      const std::exception_ptr& failure) {
    if (const auto refusal = failure_as<handshake_refused>(failure)) {
        return refusal->is_by_peer() ? std::vector<codec::frame>() : state.parting(*refusal);
    }
    const auto error = failure_as<std::system_error>(failure);
    if (error && error->code().category() == codec::category()) {
        return {handshake_refused(close_reason::protocol_violation, error->what()).bye()};
    }
    if (error && error->code() == net::errc::timed_out) {
        return {handshake_refused(close_reason::too_slow, "the handshake was not finished in time").bye()};
    }
    return {};
}

} // namespace

/// The handshake on one connection.
struct handshaker::attempt {
    attempt(frame_stream& connection, handshake::side which, std::size_t secret_index, admission check)
        : frames(connection), side(which), secret(secret_index), admit(std::move(check)) {}

    /// Call before each frame is written: the records begin after this side's proof.
    void prepare(const codec::frame& next) {
        frames.record_sent(next);
        if (std::exchange(follows_proof, next.kind() == codec::frame_kind::proof)) {
            if (const std::optional<record_keys> keys = state->keys()) {
                frames.begin_records(*keys);
            }
        }
    }

    frame_stream& frames;
    const handshake::side side;
    const std::size_t secret;
    admission admit;
    std::function<std::uint64_t()> movable_session;
    /// See cluster_view::introduce().
    std::shared_ptr<void> claim;
    /// Empty until the transport is ready.
    std::optional<handshake> state;
    /// The incarnation in this side's hello.
    std::uint64_t incarnation = 0;
    /// The routine refusal that has ended the handshake (handshake::react), or null.
    std::exception_ptr refusal;
    bool is_in_tls = false;
    bool is_spliced = false;
    bool follows_proof = false;
};

net::task<greeting> handshaker::greet(frame_stream& frames, handshake::side side, std::size_t secret,
                                      admission admit, std::function<std::uint64_t()> movable_session) {
    attempt with(frames, side, secret, std::move(admit));
    with.movable_session = std::move(movable_session);
    greeting met;
    bool has_answered = true;
    if (side == handshake::side::dialer) {
        storm_.begin_dial(loop_.now());
    }
    try {
        co_await shake_hands(with);
        met.failure = with.refusal;
        met.is_spliced = with.is_spliced;
        if (!met.failure && !met.is_spliced) {
            met.welcomed = with.state->peer();
        }
    } catch (...) {
        has_answered = !is_unanswered(std::current_exception());
        met.failure = as_refusal(std::current_exception(), with.is_in_tls);
    }
    if (side == handshake::side::dialer) {
        storm_.end_dial();
    }
    if (met.welcomed && !met.welcomed->is_admin_client()) {
        storm_.welcome(loop_.now(), met.welcomed->replica.node);
    }
    if (with.state && who_.self.incarnation != with.incarnation && !net::loop::is_cancellation(met.failure)) {
        // This node changed its incarnation during the handshake. The handshake must fail: otherwise the peer would
        // wait forever for a report from the old incarnation, and send no changes. A refusal by the peer is ignored,
        // since it may apply only to the old incarnation.
        met.welcomed.reset();
        met.failure = std::make_exception_ptr(handshake_refused(
            close_reason::replaced,
            fmt::format("node {} began another incarnation during the handshake", who_.self.node)));
    }
    if (met.failure && with.state) {
        for (const codec::frame& each : parting_after(*with.state, met.failure)) {
            with.prepare(each);
            // The frame fits into the send buffer. Buffered data is still sent after the transport is destroyed.
            static_cast<void>(frames.try_write(each));
        }
    }
    if (net::loop::is_cancellation(met.failure)) {
        std::rethrow_exception(met.failure);
    }
    if (with.state) {
        met.peer = with.state->peer().replica;
        met.is_proven = with.state->is_authenticated();
        was_refused_ = with.state->is_refused_by_cluster().value_or(was_refused_);
        if (met.welcomed) {
            mismatches_.erase(met.peer.node);
        } else if (!with.state->mismatch().empty() && mismatches_.size() < mismatches_max) {
            mismatches_[met.peer.node] = with.state->mismatch();
        }
    }
    met.refusal = failure_as<handshake_refused>(met.failure);
    met.is_mismatch = met.refusal && has_answered && is_due_to_settings(met.refusal->reason());
    met.is_self = met.refusal && met.refusal->reason() == close_reason::own_node &&
                  met.refusal->highest_incarnation() == with.incarnation;
    co_return met;
}

net::task<> handshaker::shake_hands(attempt& with) {
    with.frames.set_limits(unauthenticated_limits(who_.frames));
    std::optional<unauthenticated_peer> seat;
    if (with.side == handshake::side::acceptor) {
        // Peers that this node dials do not count towards the limit for unauthenticated peers.
        seat.emplace(*this, with.frames);
    }
    net::nanoseconds time_left = storm_.stretch(loop_.now(), options_.handshake_deadline);
    if (credentials_ != nullptr || (seat && relay_ != nullptr && relay_->expects_tickets())) {
        const net::monotonic_time began = loop_.now();
        net::event never;
        net::event& evicted = seat ? seat->evicted : never;
        co_await net::with_deadline(net::when_any(prepare_transport(with), evicted.wait()), time_left);
        if (with.is_spliced) {
            co_return;
        }
        if (evicted.is_set()) {
            with.frames.connection().reset();
            net::throw_error(net::errc::closed, "too many connections are in their handshakes");
        }
        time_left -= std::min(time_left, loop_.now() - began);
    }
    co_await net::with_deadline(exchange_frames(with), time_left);
}

net::task<> handshaker::prepare_transport(attempt& with) {
    net::stream* const socket = with.frames.connection().plain_socket();
    PHOENIX_ASSERT(socket != nullptr, "a handshake begins on a socket");
    const bool is_dialer = with.side == handshake::side::dialer;
    if (is_dialer) {
        with.is_in_tls = who_.security.tls != tls_mode::allowed;
    } else {
        const std::string opening = co_await peek_opening(socket);
        with.is_in_tls = credentials_ != nullptr && is_tls_opening(std::as_bytes(std::span(opening)));
        if (relay_ != nullptr && opening.starts_with(relay_opening)) {
            std::array<std::byte, relay_opening.size()> skipped{};
            digest256 ticket{};
            co_await socket->read_exactly(skipped);
            co_await socket->read_exactly(ticket);
            with.is_spliced = relay_->redeem(ticket, *socket);
            if (!with.is_spliced) {
                throw handshake_refused(close_reason::wrong_proof,
                                        "expected a ticket that this relay has issued");
            }
        }
    }
    if (with.is_in_tls) {
        std::unique_ptr<transport> secured =
            co_await tls_transport::start(std::move(*socket), credentials_, is_dialer);
        with.frames.replace(std::move(secured));
        with.is_in_tls = false;
    }
}

net::task<> handshaker::exchange_frames(attempt& with) {
    frame_stream& frames = with.frames;
    handshake::moment at;
    at.time_us = view_.kept_time();
    at.secret = with.secret;
    at.movable_session = std::move(with.movable_session);
    at.cluster_id = view_.cluster_id();
    at.introduce = [this, &with](node_id node, std::uint64_t cluster_id, codec::welcome& greeting) {
        with.claim = view_.introduce(node, cluster_id, greeting);
    };
    at.channel = frames.connection().channel();
    at.terms_for = [this, side = with.side](node_id node) {
        codec::admission_terms terms = view_.terms_for(node, side);
        terms.flags |= was_refused_ ? codec::admission_terms::was_refused : 0;
        return terms;
    };
    at.formats = [this] {
        return view_.offered_formats();
    };
    loop_.random_bytes(at.nonce);
    with.incarnation = who_.self.incarnation;
    handshake& state = with.state.emplace(
        with.side, who_, at, [this](node_id node) { return view_.highest_incarnation(node); },
        std::move(with.admit));
    if (!state.lacks_tls()) {
        with.prepare(state.hello());
        co_await frames.write(state.hello());
    }
    while (!state.is_complete()) {
        const std::optional<codec::received_frame> received = co_await frames.read();
        if (!received) {
            net::throw_error(net::errc::end_of_stream, "the peer closed the connection during the handshake");
        }
        frames.record_received(*received);
        const handshake::reaction answers = state.react(received->share());
        if (const auto* const refusal = std::get_if<handshake_refused>(&answers)) {
            with.refusal = std::make_exception_ptr(*refusal);
            co_return;
        }
        if (state.is_authenticated()) {
            frames.set_limits(state.is_complete() ? state.peer().frames : who_.handshake_limits());
        }
        for (const codec::frame& each : std::get<0>(answers)) {
            with.prepare(each);
            co_await frames.write(each);
        }
    }
    if (!state.peer().is_admin_client()) {
        co_await view_.join_cluster(&state.peer());
    }
}

// --- Unauthenticated peers.

handshaker::unauthenticated_peer::unauthenticated_peer(handshaker& owner, frame_stream& frames)
    : owner_(owner), frames_(frames) {
    if (owner_.unauthenticated_.size() >= owner_.options_.unauthenticated_max) {
        owner_.evict_oldest_unauthenticated();
    }
    index_ = owner_.unauthenticated_.insert(owner_.unauthenticated_.end(), this);
    PHOENIX_ASSERT(owner_.unauthenticated_.size() <= owner_.options_.unauthenticated_max,
                   "the number of unauthenticated peers stays within its limit",
                   owner_.unauthenticated_.size(), owner_.options_.unauthenticated_max);
}

handshaker::unauthenticated_peer::~unauthenticated_peer() {
    if (!evicted.is_set()) {
        owner_.unauthenticated_.erase(index_);
    }
}

void handshaker::unauthenticated_peer::evict() noexcept {
    evicted.set();
    frames_.connection().reset();
}

void handshaker::evict_oldest_unauthenticated() {
    ++counters_.evicted;
    loop_.log(net::log_level::warning, session_component, "handshake_evicted",
              fmt::format(
                  "more than {} accepted connections have not finished their handshake: the oldest is closed",
                  options_.unauthenticated_max));
    unauthenticated_peer& oldest = *unauthenticated_.front();
    unauthenticated_.pop_front();
    oldest.evict();
}

} // namespace phoenix::replication
