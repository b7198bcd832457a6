#include "shard/repair/object_server.hpp"

#include <phoenix/codec/detail/object_part.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <chrono>
#include <limits>
#include <optional>
#include <span>
#include <utility>

namespace phoenix::replication {

namespace {

/// Bytes that each copy takes in a frame, in addition to its key and state.
constexpr std::size_t bytes_a_copy = 24;

} // namespace

const stored_object* object_server::find(std::uint64_t key_hash, std::uint64_t settled) {
    const std::optional<std::size_t> index = index_.find(field_element(key_hash));
    if (!index) {
        return nullptr;
    }
    const stored_object& object = objects_.at(*index);
    const bool is_usable =
        object.changed() <= settled && objects_.is_comparable(object.type()) && !index_.is_corrupt(*index);
    return is_usable ? &object : nullptr;
}

std::vector<std::byte> object_server::copy_of(const stored_object& object,
                                              std::span<const std::byte> digest) const {
    crdt::byte_writer out;
    if (digest.empty() || !object.write_delta_since(digest, out)) {
        object.write_state(out);
    }
    return out.take();
}

bool object_server::prepare(const codec::object_request& request) {
    if (request.offset != 0) {
        return true;
    }
    std::erase_if(checked_, [&](std::uint64_t name) { return std::ranges::count(request.names, name) == 0; });
    for (const std::uint64_t name : request.names) {
        const std::optional<std::size_t> index = index_.find(field_element(name));
        if (index && objects_.at(*index).is_large(crdt::slice_purpose::hash) && !checked_.contains(name)) {
            if (index_.prepare_check(*index)) {
                checked_.insert(name);
            }
            return false;
        }
    }
    return true;
}

bool object_server::needs_slices(const codec::object_request& request, std::size_t row) const {
    const std::optional<std::size_t> index = index_.find(field_element(request.names[row]));
    return sends_slices_ && request.digests[row].empty() && index &&
           objects_.at(*index).is_large(crdt::slice_purpose::transfer);
}

std::optional<net::monotonic_time> object_server::prepare_slices(const codec::object_request& request,
                                                                 std::uint64_t settled,
                                                                 net::monotonic_time now) {
    constexpr net::nanoseconds wait_max = std::chrono::seconds(5);
    constexpr net::nanoseconds poll_interval = std::chrono::milliseconds(100);
    sends_slices_ = true;
    const std::uint64_t name = request.names.front();
    if (!slicing_ && request.offset != 0) {
        return std::nullopt;
    }
    if (!slicing_ || large_.key_hash != name) {
        drop_kept_state();
        const stored_object* const object = settled > 0 && needs_slices(request, 0)
                                                ? find(name, std::numeric_limits<std::uint64_t>::max())
                                                : nullptr;
        if (object == nullptr) {
            return std::nullopt;
        }
        large_ = {name,
                  object->type().id(),
                  std::string(object->key()),
                  nullptr,
                  index_.value_hash(object->index()).value(),
                  std::make_shared<std::deque<std::byte>>()};
        slicing_ = slicing{index_.changed(object->index())};
    }
    if (!slicing_->cursor.is_done) {
        slicing_->deadline = net::later(now, wait_max);
        if (add_slice()) {
            return now;
        }
    } else if (slicing_->changed <= settled) {
        slicing_.reset();
        return std::nullopt;
    } else if (now < slicing_->deadline) {
        return net::later(now, poll_interval);
    }
    drop_kept_state();
    return std::nullopt;
}

bool object_server::add_slice() {
    const std::optional<std::size_t> index = index_.find(field_element(large_.key_hash));
    if (!index) {
        return false;
    }
    const stored_object& object = objects_.at(*index);
    if (std::exchange(slicing_->changed, object.changed()) != object.changed()) {
        large_.hash = 0;
    }
    crdt::byte_writer slice;
    object.slice(slicing_->cursor)->write_state(slice);
    slicing_->cursor.adapt(slice.size());
    crdt::byte_writer size;
    size.write_fixed64(slice.size());
    for (const std::span<const std::byte> each : {size.bytes(), slice.bytes()}) {
        large_.slices->insert(large_.slices->end(), each.begin(), each.end());
    }
    return true;
}

codec::frame object_server::answer(const codec::object_request& request, const codec::limits& bounds,
                                   std::uint64_t settled) {
    const bool has_parts = large_.slices != nullptr || (request.offset != 0 && large_.state != nullptr);
    if (has_parts && large_.key_hash == request.names.front()) {
        checked_.erase(large_.key_hash);
        return answer_part(request, bounds);
    }
    drop_kept_state();
    // Owns the encoded states until the frame is complete, since `answer.copies` only points to them.
    std::vector<std::vector<std::byte>> states;
    codec::object_copies answer{.request = request.request};
    std::size_t left = codec::part_bytes_max(0, bounds);
    for (std::size_t row = 0; row < request.names.size(); ++row) {
        // Only the first object can come in slices, and prepare_slices() has given up on that one.
        const bool is_sliced = needs_slices(request, row);
        if (is_sliced && row > 0) {
            break;
        }
        const stored_object* const object = is_sliced ? nullptr : find(request.names[row], settled);
        checked_.erase(request.names[row]);
        std::vector<std::byte> state;
        if (object != nullptr) {
            state = copy_of(*object, request.digests[row]);
        }
        if (object == nullptr) {
            answer.copies.emplace_back();
            continue;
        }
        const std::size_t bytes = bytes_a_copy + object->key().size() + state.size();
        if (bytes > left) {
            if (answer.copies.empty()) {
                large_ = {request.names.front(), object->type().id(), std::string(object->key()),
                          std::make_shared<const std::vector<std::byte>>(std::move(state)),
                          index_.hash(*object).value()};
                return answer_part(request, bounds);
            }
            break;
        }
        left -= bytes;
        states.push_back(std::move(state));
        answer.copies.push_back(
            {object->type().id(), key_bytes_of(object->key()), states.back(), index_.hash(*object).value()});
        sent_.insert(field_element(request.names[row]));
    }
    return codec::encode(answer, bounds);
}

codec::frame object_server::answer_part(const codec::object_request& request, const codec::limits& bounds) {
    const bool is_sliced = large_.slices != nullptr;
    const std::size_t total = is_sliced ? large_.slices->size() : large_.state->size();
    // An offset beyond the end belongs to another state of the object, so the peer must start again.
    const std::uint64_t offset = request.offset < total ? request.offset : 0;
    const std::size_t most = codec::part_bytes_max(large_.key.size() + bytes_a_copy, bounds);
    std::vector<std::byte> part(std::min(most, total - offset));
    if (const auto from = static_cast<std::ptrdiff_t>(offset); is_sliced) {
        std::copy_n(large_.slices->begin() + from, part.size(), part.begin());
    } else {
        std::copy_n(large_.state->begin() + from, part.size(), part.begin());
    }
    codec::object_copies answer{
        .request = request.request, .copies = {}, .offset = offset, .total = total, .is_sliced = is_sliced};
    answer.copies.push_back({large_.type, key_bytes_of(large_.key), part, large_.hash});
    codec::frame made = codec::encode(answer, bounds);
    if (offset + part.size() == total) {
        sent_.insert(field_element(large_.key_hash));
        large_ = {};
    }
    return made;
}

} // namespace phoenix::replication
