#include "shard/transfer/transfer_target.hpp"

#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "shard/delta/batch_frames.hpp"

#include <fmt/format.h>

#include <system_error>
#include <utility>

namespace phoenix::replication {

void transfer_target::begin(const codec::transfer_begin& message) {
    if (has_begun_ && (is_atomic_ || !(message.has_more || message.is_atomic))) {
        throw_error(errc::protocol_violation, "receiving a transfer: expected one transfer_begin, found two");
    }
    has_begun_ = has_begun_ || !message.has_more;
    is_atomic_ = message.is_atomic;
    objects_expected_ = message.objects;
    vectors_.merge(message);
    latest_ = {message.latest.wall_us, message.latest.logical};
}

void transfer_target::expect_begun() const {
    if (!has_begun_) {
        throw_error(errc::protocol_violation,
                    "receiving a transfer: expected transfer_begin first, found another frame");
    }
}

void transfer_target::expect_next(std::uint64_t sequence) const {
    expect_begun();
    if (sequence != messages_) {
        throw_error(
            errc::protocol_violation,
            fmt::format("receiving a transfer: expected frame {}, found frame {}", messages_, sequence));
    }
}

template <class Join>
void transfer_target::take_state(const object_store& objects, std::uint64_t type, std::string_view key,
                                 std::vector<std::size_t>& changed, Join join) {
    try {
        if (const std::optional<std::size_t> index = join()) {
            changed.push_back(*index);
        }
    } catch (const std::system_error& e) {
        throw std::system_error(e.code(),
                                "joining a state: " + describe_invalid(objects.types(), type, key, e));
    }
    ++objects_;
}

template <class Join>
std::optional<std::size_t> transfer_target::join_whole(std::uint64_t type, std::string_view key, Join join) {
    if (marks_ == nullptr) {
        return join(join_marks());
    }
    const std::optional<std::size_t> changed = join(marks_->for_transfer(type, key));
    marks_->note_transferred(type, key, changed);
    return changed;
}

std::uint64_t transfer_target::take(const codec::transfer_objects_view& message, object_store& objects,
                                    std::vector<std::size_t>& changed) {
    expect_next(message.sequence());
    if (!part_.empty()) {
        throw_error(errc::protocol_violation,
                    "receiving a transfer: expected the next part of an object, found whole objects");
    }
    drop_slices(objects);
    entry_prefetcher ahead(objects, message.entries());
    for (const codec::entry& each : message.entries()) {
        ahead.advance();
        const std::string_view key = key_text(each.key);
        take_state(objects, each.type, key, changed, [&] {
            return join_whole(each.type, key, [&](const join_marks& marks) {
                return objects.join_state(each.type, key, each.delta, marks);
            });
        });
    }
    return ++messages_;
}

std::uint64_t transfer_target::take(const codec::transfer_part& message, object_store& objects,
                                    std::vector<std::size_t>& changed, crdt::buffer_allocator* buffers) {
    expect_next(message.sequence);
    if (part_.take(message.part, buffers)) {
        const part_assembly parts = std::exchange(part_, {});
        take_state(objects, parts.type(), parts.key(), changed,
                   [&] { return join_parts(objects, parts, message); });
        further_slices_ += message.slice > 0 ? 1U : 0U;
    }
    return ++messages_;
}

std::optional<std::size_t> transfer_target::join_parts(object_store& objects, const part_assembly& parts,
                                                       const codec::transfer_part& last) {
    if (last.slice == 0) {
        // The sender gives up an object that was erased, or is corrupt.
        drop_slices(objects);
        if (!last.has_more_slices) {
            return join_whole(parts.type(), parts.key(), [&](const join_marks& marks) {
                return objects.join_state(parts.type(), parts.key(), parts.whole(), marks);
            });
        }
        sliced_ = std::make_unique<slice_assembly>(objects, parts.type(), parts.key());
        next_slice_ = 0;
    }
    if (!sliced_ || !sliced_->is_for(parts.type(), parts.key()) || next_slice_ != last.slice) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected consecutive slices, found slice {} out of order", last.slice));
    }
    const crdt::reclaimer::scope deferring(objects.reclaimer());
    sliced_->add(parts.whole(), marks_ != nullptr && marks_->lacks_theirs());
    ++next_slice_;
    if (last.has_more_slices) {
        return std::nullopt;
    }
    // Under a watermark, a single slice would remove the dots of all others.
    return join_whole(parts.type(), parts.key(), [&](const join_marks& marks) {
        return std::exchange(sliced_, nullptr)->finish(marks);
    });
}

void transfer_target::drop_slices(object_store& objects) noexcept {
    const crdt::reclaimer::scope deferring(objects.reclaimer());
    sliced_.reset();
}

std::uint64_t transfer_target::hold(codec::frame frame, std::size_t bytes_max) {
    if (held_bytes_ + frame.bytes().size() > bytes_max) {
        throw_error(errc::limit_exceeded,
                    fmt::format("receiving an atomic transfer: expected at most {} bytes "
                                "(frames.object_bytes_max), found more",
                                bytes_max));
    }
    held_.push_back(std::move(frame));
    held_bytes_ += held_.back().bytes().size();
    return messages_ + held_.size();
}

void transfer_target::take_held(object_store& objects, const codec::limits& limits,
                                std::vector<std::size_t>& changed) {
    held_bytes_ = 0;
    for (const codec::frame& each : std::exchange(held_, {})) {
        if (each.kind() == codec::frame_kind::transfer_objects) {
            take(codec::transfer_objects_view::read(each.payload(), limits), objects, changed);
        } else {
            take(codec::decode<codec::transfer_part>(each.payload(), limits), objects, changed);
        }
    }
}

const batch_vector& transfer_target::finish(const codec::transfer_end& message) const {
    expect_begun();
    if (message.messages != messages_ || message.objects != objects_ || !part_.empty()) {
        throw_error(errc::protocol_violation,
                    fmt::format("receiving a transfer: expected transfer_end to follow a complete object, "
                                "and to count {} frames and {} objects, found {} and {}",
                                messages_, objects_, message.messages, message.objects));
    }
    return has();
}

} // namespace phoenix::replication
