#include <phoenix/replication/delta/batch_frames.hpp>

#include <phoenix/codec/messages.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/delta/part_assembly.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

bool are_intact(std::span<const codec::frame> frames, std::size_t bytes) noexcept {
    // The lengths are checked first, since a damaged length could cause a read past the end of its frame.
    std::size_t found = 0;
    for (const codec::frame& each : frames) {
        found += each.bytes().size();
    }
    return found == bytes && std::ranges::all_of(frames, &codec::frame::has_correct_checksum);
}

entry_prefetcher::entry_prefetcher(const object_store& objects, const codec::entries_view& entries) noexcept
    : types_(objects.types()), objects_(objects.table()), next_(entries.begin()), end_(entries.end()) {
    for (std::size_t left = object_prefetcher::capacity; left > 0 && next_ != end_; --left) {
        announce_next();
    }
}

void entry_prefetcher::advance() noexcept {
    objects_.advance();
    if (next_ != end_) {
        announce_next();
    }
}

void entry_prefetcher::announce_next() noexcept {
    const codec::entry each = *next_++;
    if (const object_type* const known = types_.find(each.type)) {
        objects_.announce(*known, key_text(each.key));
    }
}

codec::batch_head head_of(const codec::frame& first, const codec::limits& limits) {
    codec::batch_head head = first.kind() == codec::frame_kind::batch
                                 ? codec::batch_view::read(first.payload(), limits).head()
                                 : codec::decode<codec::batch_part>(first, limits).head;
    head.last = std::max(head.last, head.group_last);
    return head;
}

void join_entries(object_store& objects, const codec::batch_view& batch, std::vector<std::size_t>& changed) {
    entry_prefetcher ahead(objects, batch.entries());
    for (const codec::entry& each : batch.entries()) {
        ahead.advance();
        if (const auto place = objects.join(each.type, key_text(each.key), each.delta)) {
            changed.push_back(*place);
        }
    }
}

namespace {

/// Joins a batch, or adds a part to `object` and joins the object if that was its last part.
void join_frame(object_store& objects, const codec::frame& frame, part_assembly& object,
                const codec::limits& limits, crdt::buffer_allocator& buffers,
                std::vector<std::size_t>& changed) {
    if (frame.kind() == codec::frame_kind::batch) {
        join_entries(objects, codec::batch_view::read(frame.payload(), limits), changed);
    } else if (object.take(codec::decode<codec::batch_part>(frame, limits).part, limits.object_bytes_max,
                           &buffers)) {
        const part_assembly parts = std::exchange(object, {});
        if (const auto place = objects.join(parts.type(), parts.key(), parts.whole())) {
            changed.push_back(*place);
        }
    }
}

} // namespace

void join_frames(object_store& objects, std::span<const codec::frame> frames, const codec::limits& limits,
                 crdt::buffer_allocator& buffers, std::vector<std::size_t>& changed) {
    part_assembly object;
    for (const codec::frame& each : frames) {
        join_frame(objects, each, object, limits, buffers, changed);
    }
}

void join_pieces(object_store& objects, std::span<const batch_piece> pieces, const codec::limits& limits,
                 crdt::buffer_allocator& buffers, std::vector<std::size_t>& changed) {
    part_assembly object;
    for (const batch_piece& each : pieces) {
        const auto* const large = std::get_if<large_delta>(&each);
        if (large == nullptr) {
            join_frame(objects, std::get<codec::frame>(each), object, limits, buffers, changed);
        } else if (const auto place = objects.join(large->type(), large->key(), large->delta())) {
            changed.push_back(*place);
        }
    }
}

} // namespace phoenix::replication
