#include "shard/transfer/transfer_source.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

transfer_source::transfer_source(std::uint64_t id, const object_store& objects, std::uint64_t since,
                                 const transfer_mark& reached, readable_types readable)
    : id_(id), since_(since), readable_(std::move(readable)), before_(reached), until_(objects.changes()),
      indices_(objects.indices()), left_out_(reached.left_out), omitted_(reached.omitted) {}

transfer_mark transfer_source::reached() const {
    return acked_index_ >= before_.index ? transfer_mark{acked_index_, until_, left_out_, omitted_} : before_;
}

void transfer_source::repeat_changed(const object_store& objects) {
    repeated_until_ = objects.changes();
    first_end_ = std::exchange(index_, 0);
    indices_ = objects.indices();
    sliced_.reset();
}

bool transfer_source::find_next(const object_store& objects) {
    if (is_repeating()) {
        index_ = std::min(indices_, objects.table().find_changed(index_, until_));
        return index_ < indices_;
    }
    if (index_ < before_.index) {
        index_ =
            std::min(before_.index, objects.table().find_changed(index_, std::max(since_, before_.until)));
    }
    if (index_ >= before_.index) {
        index_ = std::min(indices_, objects.table().find_changed(index_, since_));
    }
    return index_ < indices_;
}

codec::frame transfer_source::next(const object_store& objects, const codec::limits& limits,
                                   const corruption_check& corruption, net::background_slice* time) {
    constexpr std::size_t steps_per_object = 4;
    // Smaller frames would hardly be compressed, and each frame is acknowledged.
    constexpr std::size_t early_frame_bytes_min = 4096;
    if (large_key_) {
        return next_part(limits);
    }
    adds_tombstones_ = marks_ != nullptr && marks_->exceeds(known_);
    codec::entries_writer writer(limits);
    crdt::byte_writer states(crdt::large_strings::shared);
    std::vector<picked> all;
    std::size_t key_bytes = 0;
    while (find_next(objects)) {
        const stored_object& object = objects.at(index_);
        if (sliced_ && (sliced_->type != &object.type() || sliced_->key != object.key())) {
            sliced_.reset();
        }
        if (sliced_ || object.is_large(crdt::slice_purpose::transfer)) {
            if (begin_slice(object, corruption)) {
                break;
            }
            sliced_.reset();
            ++index_;
            continue;
        }
        if (omit_if_corrupt(object, corruption)) {
            ++index_;
            continue;
        }
        const std::size_t begin = states.size();
        write(object, &object, states);
        const std::uint64_t type = readable_.version_of(object.type());
        const bool fits = writer.fits(object.key().size(), states.size() - begin);
        if (!fits) {
            begin_parts(type, object, states.split_off(begin));
            ++index_;
            break;
        }
        states.flatten();
        if (!writer.has_room(all.size() + 1, key_bytes + object.key().size(), states.size())) {
            break;
        }
        all.push_back({type, object.key(), begin, states.size()});
        key_bytes += object.key().size();
        ++index_;
        ++objects_;
        if (time != nullptr && time->spend(steps_per_object) &&
            key_bytes + states.size() >= early_frame_bytes_min) {
            break;
        }
    }
    if (all.empty() && large_key_) {
        return next_part(limits);
    }
    if (all.empty()) {
        return finish(limits);
    }
    std::ranges::sort(all, [](const picked& a, const picked& b) {
        return std::pair(a.type, a.key) < std::pair(b.type, b.key);
    });
    for (const picked& each : all) {
        writer.add(each.type, key_bytes_of(each.key),
                   states.bytes().subspan(each.begin, each.end - each.begin));
    }
    return count(writer.finish(id_, messages_));
}

codec::frame transfer_source::finish(const codec::limits& limits) {
    is_over_ = true;
    codec::transfer_end end{
        id_, messages_, objects_, repeated_until_.value_or(until_), {left_out_.begin(), left_out_.end()}};
    end.is_withdrawn = is_withdrawn();
    if (!end.is_withdrawn) {
        end.omitted.assign(omitted_.begin(), omitted_.end());
    }
    return codec::encode(end, limits);
}

bool transfer_source::omit_if_corrupt(const stored_object& object, const corruption_check& corruption) {
    const bool is_corrupt = corruption.is_corrupt && corruption.is_corrupt(object);
    if (is_corrupt && omitted_max_ > 0) {
        omitted_.insert(omission_hash(object));
    }
    return is_corrupt;
}

void transfer_source::write(const stored_object& part, const stored_object* whole,
                            crdt::byte_writer& states) {
    const std::unique_ptr<unpacked_object> marked =
        adds_tombstones_ && whole != nullptr ? marks_->find_tombstones(*whole, known_) : nullptr;
    if (marked != nullptr) [[unlikely]] {
        crdt::byte_writer state;
        part.write_state(state);
        marked->join(state.bytes(), nullptr);
    }
    const object_type& type = part.type();
    object_store::write_state(marked != nullptr ? *marked : part, readable_.version_of(type), states);
    if (readable_.needs_other_version(type.id()) && !type.conversion()->fits_previous(part)) {
        left_out_.insert(type.id());
    }
}

bool transfer_source::begin_slice(const stored_object& object, const corruption_check& corruption) {
    if (!sliced_) {
        sliced_ = sliced_object{&object.type(), std::string(object.key())};
    }
    if (!sliced_->is_checked && (!corruption.prepare || corruption.prepare(object))) {
        if (omit_if_corrupt(object, corruption)) {
            return false;
        }
        sliced_->is_checked = true;
    }
    // While the memory is being checked, empty slices show the receiver that the transfer has not stalled.
    const std::unique_ptr<unpacked_object> slice =
        sliced_->is_checked ? object.slice(sliced_->cursor) : object.type().create(object.key());
    crdt::byte_writer state(crdt::large_strings::shared);
    write(*slice, sliced_->cursor.is_done ? &object : nullptr, state);
    if (sliced_->is_checked) {
        sliced_->cursor.adapt(state.size());
    }
    large_slice_ = sliced_->slices++;
    further_slices_ += large_slice_ > 0 ? 1U : 0U;
    begin_parts(readable_.version_of(object.type()), object, state.split_off());
    if (sliced_->cursor.is_done) {
        sliced_.reset();
        ++index_;
    }
    return true;
}

void transfer_source::begin_parts(std::uint64_t type, const stored_object& object, crdt::byte_rope state) {
    large_key_ = object.key();
    large_type_ = type;
    large_bytes_ = std::move(state);
    large_sent_ = 0;
    large_index_ = index_;
    ++objects_;
}

codec::frame transfer_source::next_part(const codec::limits& limits) {
    const std::size_t part_max = codec::part_bytes_max(large_key_->size(), limits);
    std::vector<std::byte> scratch;
    const auto part =
        large_bytes_.read(large_sent_, std::min(part_max, large_bytes_.size() - large_sent_), scratch);
    codec::transfer_part made;
    made.transfer = id_;
    made.part = {large_type_, key_bytes_of(*large_key_), large_sent_, large_bytes_.size(), part};
    made.sequence = messages_;
    made.slice = large_slice_;
    made.has_more_slices = sliced_.has_value();
    codec::frame encoded = codec::encode(made, limits);
    large_sent_ += part.size();
    if (large_sent_ == large_bytes_.size()) {
        large_key_.reset();
        large_bytes_ = {};
        large_slice_ = 0;
    }
    return count(std::move(encoded));
}

codec::frame transfer_source::count(codec::frame made) {
    ++messages_;
    unacked_.push_back({made.bytes().size(), is_repeating() ? first_end_
                                             : large_key_   ? large_index_
                                                            : index_});
    in_flight_ += made.bytes().size();
    bytes_ += made.bytes().size();
    check();
    return made;
}

bool transfer_source::acked(std::uint64_t messages, bool is_held) {
    const std::uint64_t before = acked_;
    while (acked_ < messages && !unacked_.empty()) {
        in_flight_ -= unacked_.front().bytes;
        acked_index_ = is_held ? acked_index_ : unacked_.front().index;
        unacked_.pop_front();
        ++acked_;
    }
    check();
    return acked_ > before;
}

void transfer_source::check() const noexcept {
    PHOENIX_ASSERT(acked_ + unacked_.size() == messages_, "each frame is in flight or acknowledged", acked_,
                   unacked_.size(), messages_);
    PHOENIX_ASSERT(!unacked_.empty() || in_flight_ == 0, "no bytes are in flight without a frame",
                   in_flight_);
    PHOENIX_ASSERT(acked_index_ <= std::max(index_, first_end_),
                   "a peer acknowledges only objects that were sent", acked_index_, index_, first_end_);
}

} // namespace phoenix::replication
