#include "services/client/copy_stream.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <fmt/format.h>

#include <utility>

namespace phoenix::replication {

namespace {

/// Limits on the work for one frame.
constexpr std::size_t copy_steps_max = 512;
constexpr std::size_t copy_frame_bytes = 64UL * 1024;

} // namespace

copy_stream::copy_stream(std::shared_ptr<copy_source> source, const codec::limits& bounds,
                         std::vector<std::uint64_t> types, bool whole_states,
                         std::optional<topic_set> selected)
    : source_(std::move(source)), types_(std::move(types)), bounds_(bounds), whole_states_(whole_states),
      next_erasure_(source_->erasures_end()), selected_(std::move(selected)) {}

copy_stream::copy_stream(std::shared_ptr<copy_source> source, const codec::limits& bounds,
                         std::size_t loaded_max)
    : source_(std::move(source)), bounds_(bounds), whole_states_(false), is_complete_(true),
      covered_(source_->objects().changes()), next_erasure_(source_->erasures_end()),
      selected_(std::in_place), loads_(topic_loads{loaded_max}) {}

void copy_stream::select(copy_topic topic) {
    is_frame_due_ = true;
    if (const object_type* const type = source_->objects().types().find(topic.type)) {
        if (!std::ranges::binary_search(types_, topic.type)) {
            types_.insert(std::ranges::lower_bound(types_, topic.type), topic.type);
        }
        topic.type = type->id();
        selected_.value().insert(topic);
        loads_.value().unfinished.insert(topic);
        loads_->unsent.add(std::move(topic));
    }
}

void copy_stream::deselect(copy_topic topic) {
    if (const object_type* const type = source_->objects().types().find(topic.type)) {
        topic.type = type->id();
        selected_.value().erase(topic);
        loads_.value().unfinished.erase(topic);
    }
}

void copy_stream::step_in_topic(std::size_t& budget) {
    if (sliced_) {
        const stored_object* const large = source_->objects().find_object(*sliced_->type, sliced_->key);
        const std::uint64_t version = version_of(*sliced_->type, sliced_->key);
        if (large != nullptr) {
            return visit_slice(*large, version);
        }
        entry_ = unsent_entry{codec::copy_action::erase, version, std::exchange(sliced_, std::nullopt)->key};
        return;
    }
    const stored_object* object = nullptr;
    if (const std::size_t topics = loads_->unsent.size(); topics == 0) {
        object =
            source_->objects().table().find_at(loads_->postponed.extract(loads_->postponed.begin()).value());
    } else {
        object = loads_->unsent.next(source_->objects(), budget);
        is_frame_due_ = is_frame_due_ || loads_->unsent.size() < topics;
        if (loads_->unsent.empty()) {
            loads_->unfinished = {};
        }
    }
    const std::uint64_t version = object != nullptr ? version_of(object->type(), object->key()) : 0;
    if (version == 0) {
        return;
    }
    loads_->postponed.erase(object->index());
    if (object->is_large(crdt::slice_purpose::transfer) && !object->is_removed()) {
        visit_slice(*object, version);
    } else {
        entry_ = unsent_entry{codec::copy_action::erase, version, std::string(object->key())};
        if (crdt::byte_writer content; !object->is_removed() || object->write_content(content)) {
            entry_->state = state_of(*object, version);
            entry_->action = codec::copy_action::replace;
        }
    }
}

std::uint64_t copy_stream::version_of(const object_type& type, std::string_view key) const {
    // A series of slices is completed even if its object is no longer selected.
    if (selected_ && !is_sliced(type, key) && !selected_->covers(type.id(), key)) {
        return 0;
    }
    for (const std::uint64_t id : {type.id(), type.previous_id()}) {
        if (std::ranges::binary_search(types_, id)) {
            return id;
        }
    }
    return 0;
}

bool copy_stream::step(const admission& admit, std::size_t& budget) {
    // Erasures go first, since an object with the same key may have been created since.
    if (const copy_source::erasure* const erased = source_->next_erasure(next_erasure_, covered_)) {
        const bool ends_slices = is_sliced(*erased->type, erased->key);
        if (const std::uint64_t version = version_of(*erased->type, erased->key);
            version != 0 && (erased->changed > covered_ || ends_slices)) {
            entry_ = unsent_entry{codec::copy_action::erase, version, erased->key};
        }
        if (ends_slices) {
            sliced_.reset();
        }
        return false;
    }
    if (loads_) {
        // Topics and changes take turns, so that a large prefix does not hold up the objects that the client has.
        loads_->has_turn =
            budget > 0 && is_loading() && (!loads_->has_turn || (!pass_ && covered_ >= wanted_));
        if (loads_->has_turn) {
            step_in_topic(budget);
            return entry_.has_value();
        }
    }
    step_in_pass(admit, budget);
    return false;
}

void copy_stream::step_in_pass(const admission& admit, std::size_t& budget) {
    if (!pass_ && !is_complete_ && selected_) {
        pass_.emplace(*source_, *selected_);
    } else if (!pass_) {
        pass_.emplace(*source_, covered_);
    }
    const stored_object* const object = pass_->next(budget);
    if (pass_->is_done()) {
        return end_pass();
    }
    if (object == nullptr) {
        return;
    }
    visit(*object);
    if (entry_ && entry_->state != nullptr && admit && !admit(entry_->state)) {
        pause_before(*object);
    } else if (sliced_ && !loads_) {
        pass_->repeat(); // for the next slice
    } else {
        unsliced_ = no_index;
    }
}

void copy_stream::end_pass() noexcept {
    PHOENIX_ASSERT(pass_->last_change() >= covered_, "a client's copy never goes back", pass_->last_change(),
                   covered_);
    covered_ = pass_->last_change();
    pass_.reset();
    is_frame_due_ = is_frame_due_ || !is_complete_;
    is_complete_ = true;
}

void copy_stream::pause_before(const stored_object& object) noexcept {
    is_paused_ = true;
    entry_.reset();
    pass_->repeat();
    sliced_.reset();
    sliced_after_.erase(object.index());
    unsliced_ = object.index();
}

void copy_stream::visit(const stored_object& object) {
    using enum codec::copy_action;
    const std::uint64_t version = version_of(object.type(), object.key());
    if (version == 0) {
        return;
    }
    const bool has_slices = is_sliced(object.type(), object.key());
    const bool is_postponed = loads_ && (has_slices || loads_->postponed.contains(object.index()));
    if (is_postponed && !object.is_removed()) {
        return; // the end of its slices brings all changes
    }
    const auto needs_slices = [&] {
        return !whole_states_ && object.index() != unsliced_ &&
               object.is_large(crdt::slice_purpose::transfer);
    };
    if (is_postponed) {
        // The removal cannot wait, since an erasure is not sent once a pass has covered the object's last change.
        if (has_slices) {
            sliced_.reset();
        }
        loads_->postponed.erase(object.index());
    } else if (has_slices || (!is_complete_ && needs_slices())) {
        return visit_slice(object, version);
    }
    const auto sliced = sliced_after_.extract(object.index());
    const std::uint64_t known = sliced && is_complete_ ? std::max(covered_, sliced.mapped()) : covered_;
    // The client may not have an object of an unfinished topic yet, or may have it from an earlier stream.
    const bool is_of_new_topic = loads_ && loads_->unfinished.covers(object.type().id(), object.key());
    const bool takes_delta = !whole_states_ && !is_postponed && (!is_of_new_topic || sliced);
    std::string key(object.key());
    if (crdt::byte_writer content; object.is_removed() && !object.write_content(content)) {
        if (is_complete_) {
            entry_ = unsent_entry{erase, version, std::move(key)};
        }
    } else if (auto delta = takes_delta ? source_->delta_since(object, known, version) : nullptr) {
        entry_ = unsent_entry{join, version, std::move(key), std::move(delta)};
        if (is_of_new_topic) {
            sliced_after_[object.index()] = object.changed();
        }
    } else if (!needs_slices() || (loads_ && object.is_removed())) {
        entry_ = unsent_entry{replace, version, std::move(key), state_of(object, version)};
    } else if (loads_) {
        loads_->postponed.insert(object.index());
    } else {
        visit_slice(object, version);
    }
}

copy_source::encoding copy_stream::state_of(const stored_object& object, std::uint64_t version) const {
    // A client that joins nothing needs only what readers see.
    if (!whole_states_ || !object.has_restarts()) [[likely]] {
        return source_->state_of(object, version);
    }
    crdt::byte_writer out(crdt::large_strings::shared);
    object_store::write_state(*static_cast<const unpacked_object&>(object).without_restarts(), version, out);
    return std::make_shared<const crdt::byte_rope>(out.split_off());
}

void copy_stream::visit_slice(const stored_object& object, std::uint64_t version) {
    using enum codec::copy_action;
    if (sliced_ && sliced_->cursor.is_done) {
        return commit_slices(object, version);
    }
    const codec::copy_action action = is_complete_ ? stage : sliced_ ? join : replace;
    if (!sliced_) {
        sliced_ = sliced_object{&object.type(), std::string(object.key())};
        sliced_after_[object.index()] = object.changed();
    }
    entry_ = unsent_entry{action, version, sliced_->key,
                          source_->slice_of(object, version, sliced_->cursor, sliced_->bytes)};
    if (sliced_->cursor.is_done && !is_complete_) {
        sliced_.reset();
    }
}

void copy_stream::commit_slices(const stored_object& object, std::uint64_t version) {
    using enum codec::copy_action;
    std::string key = std::exchange(sliced_, std::nullopt)->key;
    // With the changes since the first slice, the client gets a state that the object has really had.
    const std::uint64_t known = std::exchange(sliced_after_[object.index()], object.changed());
    if (auto delta = source_->delta_since(object, known, version)) {
        entry_ = unsent_entry{commit, version, std::move(key), std::move(delta)};
    } else {
        entry_ = unsent_entry{replace, version, std::move(key), state_of(object, version)};
    }
}

void copy_stream::check_key(const unsent_entry& entry) const {
    constexpr std::size_t overhead = codec::client_objects::fixed_bytes + codec::copy_entry::fixed_bytes + 1;
    if (const std::size_t limit = bounds_.frame_bytes_max - overhead; entry.key.size() > limit) {
        throw_error(errc::limit_exceeded,
                    fmt::format("sending {} to a subscriber: expected a key of at most {} "
                                "bytes, found {}: raise tuning.delta.frames.frame_bytes_max",
                                quote_key(entry.key), limit, entry.key.size()));
    }
}

void copy_stream::append(unsent_entry& entry, std::size_t state_bytes_max, codec::client_objects& message) {
    message.entries.push_back({entry.action, entry.type, entry.key});
    std::vector<std::byte>& state = message.entries.back().state;
    const std::size_t total = entry.state != nullptr ? entry.state->size() : 0;
    while (entry.offset < total && state.size() < state_bytes_max) {
        const std::span<const std::byte> piece =
            entry.state->piece(entry.offset, state_bytes_max - state.size());
        state.insert(state.end(), piece.begin(), piece.end());
        entry.offset += piece.size();
    }
    message.remaining = total - entry.offset;
}

std::optional<codec::frame> copy_stream::next(std::size_t window, const admission& admit) {
    const std::size_t target =
        std::min({window / 2, copy_frame_bytes, std::size_t{bounds_.frame_bytes_max} / 2});
    const std::size_t steps_max = std::min<std::size_t>(copy_steps_max, bounds_.entries_max);
    codec::client_objects message;
    std::size_t bytes = codec::client_objects::fixed_bytes;
    std::size_t budget = copy_steps_max;
    std::size_t loaded = 0;
    const auto can_go_on = [&] {
        return has_work() && (budget > 0 || (loads_ && (pass_ || covered_ < wanted_)));
    };
    for (std::size_t steps = 0; steps < steps_max && bytes < target && can_go_on(); ++steps) {
        if (!entry_ && step(admit, budget) && ++loaded == loads_->frame_states_max) {
            budget = 0;
        }
        if (!entry_) {
            continue;
        }
        check_key(*entry_);
        bytes += codec::copy_entry::fixed_bytes + entry_->key.size();
        if (bytes >= bounds_.frame_bytes_max) {
            break;
        }
        append(*entry_, std::min(target, bounds_.frame_bytes_max - bytes), message);
        if (message.remaining != 0) {
            break;
        }
        bytes += message.entries.back().state.size();
        entry_.reset();
    }
    check();
    message.is_partial = covered_ < last_block_change_;
    const bool ends_part = was_partial_ && !message.is_partial;
    if (!std::exchange(is_frame_due_, false) && message.entries.empty() && !ends_part) {
        return std::nullopt;
    }
    was_partial_ = message.is_partial;
    message.time_us = source_->objects().wall_time();
    message.is_complete = is_complete_ && (!loads_ || loads_->unsent.empty());
    codec::frame frame = codec::encode(message, bounds_);
    unacknowledged_bytes_ += unacknowledged_.emplace_back(frame.bytes().size());
    return frame;
}

void copy_stream::check() const noexcept {
    PHOENIX_ASSERT(!loads_ || (is_complete_ && selected_), "a stream of topics needs no first pass");
    PHOENIX_ASSERT(!is_paused_ || (pass_ && !entry_), "a stream pauses between two objects of a pass");
    PHOENIX_ASSERT(!entry_ || entry_->offset == 0 || entry_->offset < entry_->state->size(),
                   "an entry is kept only while a part of it is unsent", entry_->offset);
    PHOENIX_ASSERT(covered_ <= source_->objects().changes(), "the client has only changes that exist",
                   covered_);
}

void copy_stream::acknowledge(std::uint64_t frames) {
    const std::uint64_t sent = acknowledged_ + unacknowledged_.size();
    if (frames < acknowledged_ || frames > sent) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected an acknowledgement of {} to {} frames, found {}", acknowledged_,
                                sent, frames));
    }
    for (; acknowledged_ < frames; ++acknowledged_) {
        unacknowledged_bytes_ -= unacknowledged_.front();
        unacknowledged_.pop_front();
    }
}

} // namespace phoenix::replication
