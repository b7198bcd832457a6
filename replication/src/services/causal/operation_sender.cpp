#include "services/causal/operation_sender.hpp"

#include "services/causal/abridged_vector.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <span>
#include <utility>

namespace phoenix::replication::causal::detail {

namespace {

/// Messages are filled up to this size, which keeps their vectors below codec::limits::vector_entries_max. Only a
/// message with a single operation can be larger.
constexpr std::size_t message_bytes = 256UL * 1024;

/// A reason is cut to this size, so that it fits into the smallest frame.
constexpr std::size_t reason_bytes_max = 512;

/// Returns the bytes of a frame that are left for operations, or for a part of a state.
[[nodiscard]] std::size_t room_on(const causal_link& link) noexcept {
    return link.frame_bytes_max - codec::causal_overhead_bytes;
}

[[nodiscard]] codec::frame encode_operations(const std::vector<const operation*>& operations, bool is_reply,
                                             const crdt::version_vector& known = {}) {
    codec::causal_operations message{.is_reply = is_reply};
    message.operations.reserve(operations.size());
    for (const operation* const each : operations) {
        message.operations.push_back({to_wire(each->origin), abridge(each->past, known), each->payload});
    }
    return codec::encode(message);
}

} // namespace

void operation_sender::receive(link_id from, const codec::causal_fetch& message) {
    wake(from);
    receiver& to = links_[from];
    if (to.request) {
        throw_error(errc::protocol_violation, "expected one causal_fetch at a time, found a second one");
    }
    to.request = checked_vector(message.delivered);
    // If either side has abandoned a transfer, the next one starts from the beginning.
    if (message.state_offset != to.state_offset) {
        to.state_offset = 0;
    }
}

void operation_sender::tick(net::monotonic_time now, protocol_output& out) {
    // Running transfers go first: once they have ended, a waiting peer can get a fresh copy of the state.
    for (const link_id id : awake_) {
        receiver& to = links_[id];
        if (to.state_offset > 0 && to.request) {
            send_state_part(now, id, to, out);
        } else if (now >= to.state_deadline) {
            to.state_offset = 0;
        }
    }
    release_unused_state();
    if (published_ != shared_.counters.published) {
        for (auto& [id, to] : links_) {
            push(id, to, shared_.links.at(id).report->delivered, out);
        }
        published_ = shared_.counters.published;
    }
    for (const link_id id : awake_) {
        const causal_link& link = shared_.links.at(id);
        receiver& to = links_[id];
        push(id, to, link.report->delivered, out);
        if (to.request) {
            to.request->merge(link.report->delivered);
            answer(now, id, to, *to.request, out);
        }
        if (to.state_offset > 0) {
            shared_.wake_at(to.state_deadline);
        }
    }
    std::erase_if(awake_, [this](link_id id) { return !links_[id].request && links_[id].state_offset == 0; });
    release_unused_state();
}

void operation_sender::push(link_id id, receiver& to, const crdt::version_vector& theirs,
                            protocol_output& out) {
    while (!to.in_flight.empty() && contains(theirs, to.in_flight.front().last)) {
        to.in_flight_bytes -= to.in_flight.front().bytes;
        to.in_flight.pop_front();
    }
    crdt::dot last{shared_.self, theirs.at(shared_.self)};
    if (!to.in_flight.empty() && to.in_flight.back().last.replica == shared_.self) {
        last = to.in_flight.back().last;
    }
    const std::size_t room = room_on(shared_.links.at(id));
    // If the next operation has left the log or is too large for the peer, the peer's fetch brings it the state.
    while (to.in_flight_bytes < shared_.options.window_bytes) {
        const std::size_t wanted = std::min(message_bytes, shared_.options.window_bytes - to.in_flight_bytes);
        std::vector<const operation*> operations;
        std::size_t bytes = 0;
        while (const operation* const next = order_.log().find({last.replica, last.counter + 1})) {
            if (bytes + wire_bytes(*next) > (operations.empty() ? room : std::min(room, wanted))) {
                break;
            }
            operations.push_back(next);
            bytes += wire_bytes(*next);
            ++last.counter;
        }
        if (operations.empty()) {
            return;
        }
        out.send(id, encode_operations(operations, false, theirs));
        to.in_flight.push_back({last, bytes});
        to.in_flight_bytes += bytes;
    }
}

void operation_sender::answer(net::monotonic_time now, link_id id, receiver& to,
                              const crdt::version_vector& theirs, protocol_output& out) {
    const std::size_t room = room_on(shared_.links.at(id));
    std::vector<const operation*> operations =
        order_.log().next_for(theirs, order_.delivered(), std::min(room, message_bytes));
    if (operations.empty() && room > message_bytes) {
        // The next operation may need a frame of its own.
        operations = order_.log().next_for(theirs, order_.delivered(), room);
        operations.resize(std::min<std::size_t>(operations.size(), 1));
    }
    if (!operations.empty() || order_.delivered().leq(theirs)) {
        out.send(id, encode_operations(operations, true));
        to.request.reset();
    } else if (const std::string reason = state_ ? "" : save_state(); !reason.empty()) {
        shared_.log(net::log_level::error, "causal_state_not_sent", "a peer needs the state, but " + reason);
        out.send(id, codec::encode(codec::causal_state{.error = reason.substr(0, reason_bytes_max)}));
        to.request.reset();
    } else if (state_ && !state_->covered.leq(theirs)) {
        ++shared_.counters.states_sent;
        send_state_part(now, id, to, out);
    }
    // Otherwise the copy has nothing new for this peer, whose request waits until the other transfers have ended.
}

std::string operation_sender::save_state() {
    try {
        std::vector<std::byte> bytes = shared_.receiver.save_state();
        if (bytes.size() > shared_.options.state_bytes_max) {
            return fmt::format(
                "the state has {} bytes, expected at most {}: raise tuning.causal.state_bytes_max",
                bytes.size(), shared_.options.state_bytes_max);
        }
        state_ = {order_.delivered(), std::move(bytes)};
        return {};
    } catch (const std::exception& e) {
        return std::string("the handler's save_state() failed: ") + e.what();
    }
}

void operation_sender::send_state_part(net::monotonic_time now, link_id id, receiver& to,
                                       protocol_output& out) {
    PHOENIX_ASSERT(state_.has_value(), "the state is kept while a transfer runs");
    const std::size_t room = std::min(room_on(shared_.links.at(id)), message_bytes);
    // Only the first part has the vector. If that fills the frame, the node logs that the frame is too large.
    codec::causal_state part{.total_bytes = state_->bytes.size(), .offset = to.state_offset};
    if (part.offset == 0) {
        part.covered = to_wire(state_->covered);
    }
    const std::size_t data_room = room - std::min(room - 1, std::span(part.covered).size_bytes());
    const auto rest = std::span(state_->bytes).subspan(to.state_offset);
    const auto data = rest.first(std::min(rest.size(), data_room));
    part.data.assign(data.begin(), data.end());
    out.send(id, codec::encode(part));
    to.request.reset();
    to.state_offset = data.size() < rest.size() ? to.state_offset + data.size() : 0;
    to.state_deadline = net::later(now, state_timeout);
}

void operation_sender::release_unused_state() noexcept {
    if (std::ranges::none_of(awake_, [this](link_id id) { return links_[id].state_offset > 0; })) {
        state_.reset();
    }
}

} // namespace phoenix::replication::causal::detail
