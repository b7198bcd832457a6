#include "shard/repair/object_server.hpp"

#include <phoenix/codec/detail/object_part.hpp>
#include <phoenix/crdt/bytes.hpp>

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

namespace phoenix::replication {

namespace {

/// Bytes that each copy takes in a frame, in addition to its key and state.
constexpr std::size_t bytes_a_copy = 24;
/// Slices wait this long for the peer to acknowledge their changes, and check for that at this interval.
constexpr net::nanoseconds slices_wait_max = std::chrono::seconds(5);
constexpr net::nanoseconds slices_poll_interval = std::chrono::milliseconds(100);

void append_slice(const stored_object& object, crdt::slice_cursor& cursor, std::deque<std::byte>& slices) {
    crdt::byte_writer slice;
    object.slice(cursor)->write_state(slice);
    cursor.adapt(slice.size());
    crdt::byte_writer size;
    size.write_fixed64(slice.size());
    for (const std::span<const std::byte> each : {size.bytes(), slice.bytes()}) {
        slices.insert(slices.end(), each.begin(), each.end());
    }
}

} // namespace

net::task<codec::object_copies> object_server::answer(const codec::object_request& request) {
    if (request.offset != 0 && large_ && large_->key_hash == request.names.front()) {
        co_return take_part(request.offset);
    }
    large_.reset();
    codec::object_copies reply;
    std::size_t room = codec::part_bytes_max(0, bounds_);
    for (std::size_t row = 0; row < request.names.size(); ++row) {
        const std::uint64_t name = request.names[row];
        std::span<const std::byte> digest;
        if (!request.digests.empty()) {
            digest = request.digests[row];
        }
        co_await check_memory(name);

        codec::object_copy copy;
        const stored_object* const object = find(name);
        if (object != nullptr && sends_slices_ && digest.empty() &&
            object->is_large(crdt::slice_purpose::transfer)) {
            // A reply with a part contains no other copy. The peer requests the remaining names again.
            if (row > 0) {
                break;
            }
            large_ = co_await slice(name);
        } else if (object != nullptr && object->changed() <= host_.last_settled() && is_sound(*object)) {
            // An object with a later change is left out, so the peer never gets a change before its batch.
            copy = copy_of(*object, digest);
        }

        const std::size_t bytes = bytes_a_copy + copy.key.size() + copy.state.size();
        if (bytes > room && row > 0) {
            break;
        }
        if (bytes > room) {
            auto state = std::make_shared<const std::vector<std::byte>>(std::exchange(copy.state, {}));
            large_ = large_object{name, copy, std::move(state)};
        }
        if (large_) {
            co_return take_part(0);
        }
        room -= bytes;
        reply.copies.push_back(std::move(copy));
    }
    co_return reply;
}

const stored_object* object_server::find(std::uint64_t key_hash) const {
    const std::optional<std::size_t> index = index_.find(field_element(key_hash));
    return index ? &objects_.at(*index) : nullptr;
}

bool object_server::is_sound(const stored_object& object) {
    return objects_.is_comparable(object.type()) && !index_.is_corrupt(object.index());
}

net::task<> object_server::check_memory(std::uint64_t key_hash) {
    for (bool is_checked = false; !is_checked;) {
        const stored_object* const object = find(key_hash);
        if (object == nullptr || !object->is_large(crdt::slice_purpose::hash)) {
            break;
        }
        is_checked = index_.prepare_check(object->index());
        co_await host_.pause();
    }
}

codec::object_copy object_server::copy_of(const stored_object& object, std::span<const std::byte> digest) {
    crdt::byte_writer state;
    if (digest.empty() || !object.write_delta_since(digest, state)) {
        object.write_state(state);
    }
    return {object.type().id(), std::string(object.key()), state.take(), index_.hash(object).value()};
}

net::task<std::optional<object_server::large_object>> object_server::slice(std::uint64_t key_hash) {
    const stored_object* object = find(key_hash);
    if (host_.last_settled() == 0 || !is_sound(*object)) {
        co_return std::nullopt;
    }
    large_object sliced{key_hash, {object->type().id(), std::string(object->key())}};
    sliced.head.hash = index_.value_hash(object->index()).value();
    std::uint64_t last_change = index_.changed(object->index());
    for (crdt::slice_cursor cursor{crdt::slice_purpose::transfer}; !cursor.is_done;) {
        object = find(key_hash);
        if (object == nullptr) {
            co_return std::nullopt;
        }
        if (std::exchange(last_change, object->changed()) != object->changed()) {
            sliced.head.hash = 0; // the slices are newer than the hash
        }
        append_slice(*object, cursor, sliced.slices);
        co_await host_.pause();
    }
    // The peer must not get a change before its batch.
    for (net::nanoseconds waited{0}; last_change > host_.last_settled(); waited += slices_poll_interval) {
        if (waited >= slices_wait_max) {
            co_return std::nullopt;
        }
        co_await host_.pause(slices_poll_interval);
    }
    co_return sliced;
}

codec::object_copies object_server::take_part(std::uint64_t offset) {
    const bool is_sliced = large_->state == nullptr;
    const std::size_t total = is_sliced ? large_->slices.size() : large_->state->size();
    // An offset beyond the end belongs to another state of the object, so the peer must start again.
    codec::object_copies reply{{large_->head}, offset < total ? offset : 0, total, is_sliced};
    const std::size_t most = codec::part_bytes_max(large_->head.key.size() + bytes_a_copy, bounds_);
    std::vector<std::byte>& part = reply.copies.front().state;
    part.resize(std::min(most, total - reply.offset));
    if (const auto from = static_cast<std::ptrdiff_t>(reply.offset); is_sliced) {
        std::copy_n(large_->slices.begin() + from, part.size(), part.begin());
    } else {
        std::copy_n(large_->state->begin() + from, part.size(), part.begin());
    }
    if (reply.offset + part.size() == total) {
        large_.reset();
    }
    return reply;
}

} // namespace phoenix::replication
