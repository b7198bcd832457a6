#include <phoenix/replication/session/greeter.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>

#include <algorithm>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

/// Maximum size of a frame from an unauthenticated peer. `hello`, `proof` and `bye` frames are smaller, unless the
/// cluster name has thousands of bytes. With such a name, all handshakes fail.
constexpr std::uint32_t stranger_frame_bytes_max = 4096;

[[nodiscard]] codec::limits stranger_limits(codec::limits bounds) {
    bounds.frame_bytes_max = std::min(bounds.frame_bytes_max, stranger_frame_bytes_max);
    return bounds;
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

net::task<greeting> greeter::greet(frame_stream& frames, handshake::side side, std::size_t secret,
                                   admission admit) {
    handshake::moment at;
    at.time_us = view_.kept_time();
    at.secret = secret;
    loop_.random_bytes(at.nonce);
    const std::uint64_t incarnation = who_.self.incarnation;
    handshake state(
        side, who_, at, [this](std::uint64_t node) { return view_.highest_incarnation(node); },
        std::move(admit));
    greeting met;
    try {
        co_await shake_hands(frames, state, side);
        met.welcomed = state.peer();
    } catch (...) {
        met.failure = std::current_exception();
    }
    if (who_.self.incarnation != incarnation && !net::loop::is_cancellation(met.failure) &&
        !PHOENIX_PLANTED(greeted_in_earlier_life)) {
        // This node changed its incarnation during the handshake. The handshake must fail: otherwise the peer would
        // wait forever for a report from the old incarnation, and send no changes. A refusal by the peer is ignored,
        // since it may apply only to the old incarnation.
        met.welcomed.reset();
        met.failure = std::make_exception_ptr(
            handshake_refused(close_reason::replaced, "node " + std::to_string(who_.self.node) +
                                                          " began another incarnation during the handshake"));
    }
    if (met.failure) {
        for (const codec::frame& each : parting_after(state, met.failure)) {
            // The frame fits into the send buffer. Buffered data is still sent after the transport is destroyed.
            static_cast<void>(frames.try_write(each));
        }
    }
    if (net::loop::is_cancellation(met.failure)) {
        std::rethrow_exception(met.failure);
    }
    met.peer = state.peer().replica;
    met.is_proven = state.is_authenticated();
    met.refusal = failure_as<handshake_refused>(met.failure);
    met.is_self = met.refusal && met.refusal->reason() == close_reason::own_node &&
                  met.refusal->highest_incarnation() == incarnation;
    co_return met;
}

net::task<> greeter::shake_hands(frame_stream& frames, handshake& state, handshake::side side) {
    frames.set_limits(stranger_limits(who_.frames));
    std::optional<stranger> place;
    if (side == handshake::side::acceptor) {
        // Peers that this node dials do not count towards the limit for strangers.
        place.emplace(*this, frames.connection());
    }
    co_await net::with_deadline(exchange_frames(frames, state), options_.handshake_deadline);
}

net::task<> greeter::exchange_frames(frame_stream& frames, handshake& state) {
    co_await frames.write(state.hello());
    while (!state.is_complete()) {
        const std::optional<codec::received_frame> received = co_await frames.read();
        if (!received) {
            net::throw_error(net::errc::end_of_stream, "the peer closed the connection during the handshake");
        }
        const std::vector<codec::frame> answers = state.receive(received->share());
        if (state.is_authenticated()) {
            frames.set_limits(who_.frames);
        }
        for (const codec::frame& each : answers) {
            co_await frames.write(each);
        }
    }
}

// --- Strangers.

greeter::stranger::stranger(greeter& owner, transport& connection) : owner_(owner), connection_(connection) {
    if (owner_.strangers_.size() >= owner_.options_.strangers_max) {
        owner_.evict_oldest_stranger();
    }
    place_ = owner_.strangers_.insert(owner_.strangers_.end(), this);
    PHOENIX_ASSERT(owner_.strangers_.size() <= owner_.options_.strangers_max,
                   "the number of strangers stays within its limit", owner_.strangers_.size(),
                   owner_.options_.strangers_max);
}

greeter::stranger::~stranger() {
    if (!is_evicted_) {
        owner_.strangers_.erase(place_);
    }
}

void greeter::stranger::evict() noexcept {
    is_evicted_ = true;
    connection_.reset();
}

void greeter::evict_oldest_stranger() {
    ++counters_.evicted;
    loop_.log(net::log_level::warning, session_component, "handshake_evicted",
              "more than " + std::to_string(options_.strangers_max) +
                  " accepted connections have not finished their handshake: the oldest is closed");
    stranger& oldest = *strangers_.front();
    strangers_.pop_front();
    oldest.evict();
}

} // namespace phoenix::replication
