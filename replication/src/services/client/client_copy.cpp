#include "services/client/client_copy.hpp"

#include <phoenix/codec/detail/session_messages.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

/// The most bytes that are applied in one step, as on a member.
constexpr std::size_t held_bytes_max = 16UL * 1024 * 1024;
/// A copy that is held back for longer would no longer be current.
constexpr std::uint64_t held_us_max = 1'000'000;

} // namespace

client_copy::client_copy(const type_registry& types, completion_handler on_complete)
    : types_(types), on_complete_(std::move(on_complete)), current_(make_store()), next_(make_store()) {}

std::unique_ptr<object_store> client_copy::make_store() const {
    return std::make_unique<object_store>(types_, crdt::replica_id{node_id(codec::client_node), 1});
}

void client_copy::begin() {
    next_ = make_store();
    reader_.reset();
    held_ = {};
    held_bytes_ = 0;
    is_torn_ = false;
}

net::monotonic_time client_copy::tidy(net::monotonic_time now) noexcept {
    net::monotonic_time due = net::no_deadline;
    for (object_store* const each : {current_.get(), next_.get()}) {
        if (each != nullptr) {
            due = std::min(due, each->pack(now));
            due = each->reclaimer().free_some() ? now : due;
        }
    }
    return due;
}

void client_copy::apply(codec::client_objects message) {
    reader_.assemble(message);
    held_since_us_ = held_.empty() ? message.time_us : held_since_us_;
    const bool has_room = held_bytes_ <= held_bytes_max && message.time_us <= held_since_us_ + held_us_max;
    if (message.is_partial && is_complete() && !is_torn_ && has_room) {
        for (codec::copy_entry& entry : message.entries) {
            held_bytes_ += sizeof(entry) + entry.key.size() + entry.state.size();
            held_.push_back(std::move(entry));
        }
        return;
    }
    for (const codec::copy_entry& entry : std::exchange(held_, {})) {
        reader_.take(target(), entry);
    }
    held_bytes_ = 0;
    for (const codec::copy_entry& entry : message.entries) {
        reader_.take(target(), entry);
    }
    is_torn_ = message.is_partial;
    if (message.is_complete && !is_complete()) {
        if (on_complete_) {
            on_complete_(*next_);
        }
        current_ = std::move(next_);
    }
}

} // namespace phoenix::replication
