#include <phoenix/replication/shard/repair/object_server.hpp>

#include <phoenix/codec/object_part.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/core/identity.hpp>

#include <algorithm>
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

codec::frame object_server::answer(const codec::object_request& request, const codec::limits& bounds,
                                   std::uint64_t settled) {
    if (request.offset != 0 && large_.state != nullptr && large_.key_hash == request.names.front()) {
        return answer_part(request, bounds);
    }
    drop_kept_state();
    // Owns the encoded states until the frame is complete, since `answer.copies` only points to them.
    std::vector<std::vector<std::byte>> states;
    codec::object_copies answer{.request = request.request};
    std::size_t left = codec::part_bytes_max(0, bounds);
    for (std::size_t row = 0; row < request.names.size(); ++row) {
        const stored_object* const object = find(request.names[row], settled);
        checked_.erase(request.names[row]);
        std::vector<std::byte> state;
        if (object != nullptr) {
            state = copy_of(*object, request.digests[row]);
        }
        if (object == nullptr || state.size() > bounds.object_bytes_max ||
            object->key().size() > bounds.key_bytes_max) {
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
    const std::span<const std::byte> whole = *large_.state;
    // An offset beyond the end belongs to another state of the object, so the peer must start again.
    const std::uint64_t offset = request.offset < whole.size() ? request.offset : 0;
    const std::size_t most = codec::part_bytes_max(large_.key.size() + bytes_a_copy, bounds);
    const std::span<const std::byte> part = whole.subspan(offset, std::min(most, whole.size() - offset));
    codec::object_copies answer{
        .request = request.request, .copies = {}, .offset = offset, .total = whole.size()};
    answer.copies.push_back({large_.type, key_bytes_of(large_.key), part, large_.hash});
    codec::frame made = codec::encode(answer, bounds);
    if (offset + part.size() == whole.size()) {
        sent_.insert(field_element(large_.key_hash));
        large_ = {};
    }
    return made;
}

} // namespace phoenix::replication
