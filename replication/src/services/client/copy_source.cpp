#include "services/client/copy_source.hpp"

#include <algorithm>
#include <exception>
#include <new>

namespace phoenix::replication {

namespace {

/// Smaller states are always sent whole.
constexpr std::size_t large_copy_bytes = 1024;
/// The memory that a kept delta needs besides its bytes.
constexpr std::size_t kept_delta_overhead = 96;

} // namespace

copy_source::copy_source(object_store& objects, std::size_t bytes_max)
    : objects_(objects), part_bytes_max_(bytes_max / 2), recent_after_(objects.changes()),
      recent_last_(objects.changes()) {
    objects_.add_observer(*this);
    try {
        objects_.add_erasure_observer(*this);
    } catch (...) {
        objects_.remove_observer(*this);
        throw;
    }
    objects_.set_delta_observer(this);
}

copy_source::~copy_source() {
    objects_.set_delta_observer(nullptr);
    objects_.remove_erasure_observer(*this);
    objects_.remove_observer(*this);
}

void copy_source::record_change(const stored_object& object, bool is_local) noexcept {
    if (object.changed() == recent_last_ + 1) {
        recent_[++recent_last_ % recent_.size()] = static_cast<std::uint32_t>(object.index());
    } else {
        // The store does not report changes that readers cannot see, such as folds.
        recent_after_ = recent_last_ = objects_.changes();
    }
    if (const auto found = large_.find(object.index()); found != large_.end()) {
        const large_object& large = found->second;
        const bool has_delta = is_local || large.last_joined == object.changed();
        if (!has_delta || object.is_removed() || large.delta_bytes > large.state_bytes) {
            large_.erase(found);
        }
    }
}

std::optional<std::vector<std::uint32_t>> copy_source::changed_since(std::uint64_t number) const {
    if (recent_last_ != objects_.changes() || number < recent_after_ ||
        recent_last_ - number > recent_.size()) {
        return std::nullopt;
    }
    std::vector<std::uint32_t> indices;
    while (number < recent_last_) {
        indices.push_back(recent_[++number % recent_.size()]);
    }
    std::ranges::sort(indices);
    indices.erase(std::unique(indices.begin(), indices.end()), indices.end());
    return indices;
}

// --- States and deltas.

copy_source::encoding copy_source::state_of(const stored_object& object, std::uint64_t version) {
    const std::pair id(object.changed(), version);
    if (const auto found = large_.find(object.index());
        found != large_.end() && found->second.state_id == id) {
        if (encoding shared = found->second.state.lock()) {
            return shared;
        }
    }
    crdt::byte_writer out(crdt::large_strings::shared);
    object_store::write_state(object, version, out);
    encoding state = std::make_shared<const crdt::byte_rope>(out.split_off());
    if (state->size() >= large_copy_bytes) {
        const large_object added{.complete_after = object.changed(), .state_bytes = state->size()};
        large_object& large = large_.try_emplace(object.index(), added).first->second;
        large.state = state;
        large.state_id = id;
    }
    return state;
}

copy_source::encoding copy_source::slice_of(const stored_object& object, std::uint64_t version,
                                            crdt::slice_cursor& cursor, std::size_t& bytes) {
    crdt::byte_writer out(crdt::large_strings::shared);
    object_store::write_state(*object.slice(cursor), version, out);
    cursor.adapt(out.size());
    bytes += out.size();
    // Until the size is known, assume a few bytes for each entry of the smallest such collection.
    const large_object added{.complete_after = object.changed(),
                             .state_bytes = 8 * crdt::unsliced_entries_max};
    large_object& large = large_.try_emplace(object.index(), added).first->second;
    large.state_bytes = std::max(large.state_bytes, bytes);
    return std::make_shared<const crdt::byte_rope>(out.split_off());
}

copy_source::encoding copy_source::delta_since(const stored_object& object, std::uint64_t number,
                                               std::uint64_t version) {
    const auto found = large_.find(object.index());
    if (found == large_.end() || number < found->second.complete_after) {
        return nullptr;
    }
    crdt::byte_writer out(crdt::large_strings::shared);
    objects_.write_latest_pending(object, out);
    const std::unique_ptr<unpacked_object> sum = object.type().create({});
    // Without `delta`, each join would replace the state of an object that is in no store.
    const std::unique_ptr<object_delta> delta = object.type().create_delta();
    sum->join_if_new(out.split_off(), delta.get());
    for (auto each = deltas_.upper_bound({object.index(), number});
         each != deltas_.end() && each->first.first == object.index(); ++each) {
        sum->join(each->second, delta.get());
    }
    object_store::write_state(*sum, version, out);
    return std::make_shared<const crdt::byte_rope>(out.split_off());
}

void copy_source::joined(const stored_object& object, std::span<const std::byte> delta) noexcept {
    if (const auto found = large_.find(object.index()); found != large_.end()) {
        found->second.last_joined = object.changed();
        record_delta(object, delta);
    }
}

void copy_source::settling(const stored_object& object) noexcept {
    if (!large_.contains(object.index())) {
        return;
    }
    try {
        crdt::byte_writer out(crdt::large_strings::shared);
        objects_.write_latest_pending(object, out);
        if (out.size() > part_bytes_max_ / 8) {
            large_.erase(object.index());
            return;
        }
        out.flatten();
        record_delta(object, out.bytes());
    } catch (const std::exception&) {
        large_.erase(object.index());
    }
}

void copy_source::record_delta(const stored_object& object, std::span<const std::byte> delta) noexcept {
    auto added = deltas_.end();
    try {
        added = deltas_.emplace(std::pair(object.index(), object.changed()),
                                std::vector(delta.begin(), delta.end()));
        delta_order_.push_back(added);
    } catch (const std::bad_alloc&) {
        if (added != deltas_.end()) {
            deltas_.erase(added);
        }
        large_.erase(object.index());
        return;
    }
    large_.find(object.index())->second.delta_bytes += delta.size();
    delta_bytes_ += kept_delta_overhead + delta.size();
    for (; delta_bytes_ > part_bytes_max_; delta_order_.pop_front()) {
        const auto oldest = delta_order_.front();
        const auto [index, number] = oldest->first;
        if (const auto found = large_.find(index); found != large_.end()) {
            found->second.complete_after = std::max(found->second.complete_after, number);
        }
        delta_bytes_ -= kept_delta_overhead + oldest->second.size();
        deltas_.erase(oldest);
    }
}

// --- Erasures.

void copy_source::erasing(const stored_object& object) noexcept {
    large_.erase(object.index());
    try {
        erasures_.push_back({&object.type(), std::string(object.key()), object.changed()});
        erasure_bytes_ += sizeof(erasure) + object.key().size();
        drop_erasures(part_bytes_max_);
    } catch (const std::bad_alloc&) {
        drop_erasures(0);
        ++erasures_dropped_;
        dropped_change_ = std::max(dropped_change_, object.changed());
    }
}

void copy_source::drop_erasures(std::size_t bytes_max) noexcept {
    for (; erasure_bytes_ > bytes_max; erasures_.pop_front()) {
        erasure_bytes_ -= sizeof(erasure) + erasures_.front().key.size();
        dropped_change_ = std::max(dropped_change_, erasures_.front().changed);
        ++erasures_dropped_;
    }
}

const copy_source::erasure* copy_source::next_erasure(std::uint64_t& position, std::uint64_t covered) const {
    if (position < erasures_dropped_ && covered < dropped_change_) {
        throw_error(
            errc::limit_exceeded,
            "the client has missed removals that this member has collected: connect again for a new copy");
    }
    position = std::max(position, erasures_dropped_);
    return position < erasures_end() ? &erasures_[position++ - erasures_dropped_] : nullptr;
}

} // namespace phoenix::replication
