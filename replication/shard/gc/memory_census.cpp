#include <phoenix/replication/shard/gc/memory_census.hpp>

#include <algorithm>
#include <memory>

namespace phoenix::replication {

namespace {

/// The pause after a pass, as a multiple of its duration. Each kind of pass thus takes at most 3 % of a processor.
constexpr int pause_per_pass = 32;
constexpr std::size_t census_objects_per_turn = 4096;
/// The memory of an object in the indexes by name and by deadline.
constexpr std::size_t index_bytes = 160;

[[nodiscard]] std::size_t encoded_bytes_of(const stored_object& object) {
    crdt::byte_writer state(crdt::large_strings::shared);
    object.write_state(state);
    return state.size();
}

} // namespace

net::monotonic_time memory_census::serve(net::monotonic_time now) {
    if (!state_.is_counting) {
        if (now < state_.pass_due) {
            return state_.pass_due;
        }
        state_.is_counting = true;
        pass_ = {.is_full = state_.full_pass_due <= now};
    }
    const object_table& objects = context_.objects.table();
    const std::uint64_t cluster_time = context_.objects.wall_time();
    const net::monotonic_time began = context_.clock();
    net::nanoseconds spent{0};
    for (std::size_t left = census_objects_per_turn; left > 0 && spent < context_.turn_max; --left) {
        pass_.index =
            pass_.is_full ? objects.find_changed(pass_.index, 0) : objects.find_present(pass_.index);
        if (pass_.index == no_index) {
            break;
        }
        count(objects.at(pass_.index++), cluster_time);
        spent = context_.clock() - began;
    }
    pass_.duration += spent;
    if (pass_.index != no_index) {
        return now;
    }
    end_pass(now);
    return state_.pass_due;
}

void memory_census::count(const stored_object& object, std::uint64_t cluster_time) {
    const std::size_t fixed = object.type().object_bytes() + object.key().size();
    if (object.is_removed()) {
        // The table counts only the fixed part of a removed object.
        pass_.garbage_bytes += object.type().keeps_tombstones() ? encoded_bytes_of(object) : 0;
    } else if (object.is_expired(cluster_time)) {
        pass_.expired_bytes += fixed + index_bytes + encoded_bytes_of(object);
    } else if (pass_.is_full) {
        const std::size_t all = encoded_bytes_of(object);
        std::size_t live = all;
        if (const std::unique_ptr<stored_object> copy = object.has_garbage() ? object.clone() : nullptr) {
            copy->collect({}, context_.objects.self());
            live = std::min(all, encoded_bytes_of(*copy));
        }
        pass_.live_bytes += fixed + live;
        pass_.garbage_bytes += all - live;
    }
}

void memory_census::end_pass(net::monotonic_time now) {
    const gc_options& options = context_.options;
    const net::nanoseconds pause = pause_per_pass * pass_.duration;
    state_.is_counting = false;
    state_.expired_bytes = pass_.expired_bytes;
    state_.pass_due = net::later(now, pass_.is_full ? options.interval : std::max(options.interval, pause));
    if (pass_.is_full) {
        state_.garbage_bytes = pass_.garbage_bytes;
        state_.live_bytes = pass_.live_bytes;
    }
    if (pass_.is_full || state_.full_pass_due == net::no_deadline) {
        state_.full_pass_due = net::later(now, std::max(options.search_interval, pause));
    }
}

std::size_t memory_census::pinned_bytes() const noexcept {
    return context_.objects.table().removed_bytes() + state_.expired_bytes + state_.garbage_bytes;
}

} // namespace phoenix::replication
