#include "shard/delta/batch_frames.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <algorithm>
#include <system_error>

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
    : types_(objects.types()), objects_(objects.table()), next_(entries.begin()), end_(entries.end()),
      is_needed_(objects.table().gains_by_prefetching()) {
    for (std::size_t left = is_needed_ ? object_prefetcher::capacity : 0; left > 0 && next_ != end_; --left) {
        announce_next();
    }
}

void entry_prefetcher::load_ahead() noexcept {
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

bool are_within(std::span<const codec::frame> frames, const codec::limits& limits) {
    try {
        for (const codec::frame& each : frames) {
            static_cast<void>(head_of(each, limits));
        }
        return true;
    } catch (const std::system_error&) {
        return false;
    }
}

codec::batch_head head_of(const codec::frame& first, const codec::limits& limits) {
    codec::batch_head head = first.kind() == codec::frame_kind::batch
                                 ? codec::batch_view::read(first.payload(), limits).head()
                                 : codec::decode<codec::batch_part>(first.payload(), limits).head;
    head.last = std::max(head.last, head.group_last);
    return head;
}

template <class Delta>
void batch_joiner::join_entry(std::uint64_t type, std::string_view key, const Delta& delta) {
    try {
        const join_marks marks = marks_ != nullptr ? marks_->for_batch(type, key, has_states_) : join_marks();
        if (const auto index =
                marks.empty() ? objects_.join(type, key, delta) : objects_.join(type, key, delta, marks)) {
            changed_.push_back(*index);
            if (marks_ != nullptr) [[unlikely]] {
                marks_->note_batch(*index);
            }
        }
    } catch (const std::system_error& e) {
        dropped_ = describe_invalid(objects_.types(), type, key, e);
        if (!was_unchecked_(type)) {
            throw std::system_error(e.code(), dropped_);
        }
    }
}

void batch_joiner::join(const codec::batch_view& batch) {
    changed_.reserve(batch.entries().size());
    std::optional<entry_prefetcher> ahead;
    if (batch.entries().size() > 1) {
        ahead.emplace(objects_, batch.entries());
    }
    for (const codec::entry& each : batch.entries()) {
        if (ahead) {
            ahead->advance();
        }
        join_entry(each.type, key_text(each.key), each.delta);
    }
    if (!batch.restored().empty()) [[unlikely]] {
        restored_ = dots_from_wire(batch.restored());
    }
}

void batch_joiner::join(const logged_batch& batch) {
    for (const codec::frame& each : batch.frames) {
        join(each);
    }
    if (batch.large != nullptr) {
        for (const batch_piece& each : batch.large->pieces()) {
            std::visit([this](const auto& piece) { this->join(piece); }, each);
        }
    }
}

void batch_joiner::join(const codec::frame& frame) {
    if (frame.kind() == codec::frame_kind::batch) {
        return join(codec::batch_view::read(frame.payload(), limits_));
    }
    part_assembly& parts = parts_ ? *parts_ : parts_.emplace();
    if (parts.take(codec::decode<codec::batch_part>(frame.payload(), limits_).part, &buffers_)) {
        join(parts);
        parts_.reset();
    }
}

void batch_joiner::join(const large_delta& large) {
    join_entry(large.type(), large.key(), large.delta());
}

void batch_joiner::join(const part_assembly& complete) {
    join_entry(complete.type(), complete.key(), complete.whole());
}

} // namespace phoenix::replication
