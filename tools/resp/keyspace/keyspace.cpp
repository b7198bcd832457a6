#include <resp/keyspace/keyspace.hpp>

#include <phoenix/replication/unstable.hpp>

#include <algorithm>
#include <array>
#include <new>

namespace resp {

namespace replication = phoenix::replication;

namespace {

using value_view = replication::state_view<redis_value>;

/// sweep() returns once it has handled this many keys, members and fields, usually within a millisecond.
constexpr std::size_t sweep_size = 500;

/// Precondition: the object is a redis_value.
[[nodiscard]] std::uint64_t read_deadline_us(const replication::stored_object& object) {
    constexpr std::uint64_t none = replication::provisional_deadlines::none;
    const unix_milliseconds deadline = value_view(object)->deadline();
    return deadline > none / 1000 ? none : deadline * 1000;
}

void write_deadline_us(replication::object_store& objects, const replication::object_type& /*type*/,
                       std::string_view key, std::uint64_t deadline) {
    objects.edit<redis_value>(key, [deadline](redis_value::editor& value) {
        value.set_deadline(std::max<unix_milliseconds>(deadline / 1000, 1));
    });
}

} // namespace

keyspace::keyspace(replication::object_store& objects, const expiry_clock& clock)
    : objects_(objects), type_(objects.types().at<redis_value>()), clock_(clock), clients_(clock) {
    for (std::size_t index = next_index(0); index != replication::no_index; index = next_index(index + 1)) {
        note_object(objects_.at(index));
    }
    objects_.add_observer(*this);
    objects_.add_erasure_observer(*this);
}

keyspace::~keyspace() {
    objects_.remove_observer(*this);
    objects_.remove_erasure_observer(*this);
}

void keyspace::announce(std::span<const std::span<const std::string_view>> group) {
    // Usually, the first argument is the key. The second is a member or a field, if the command has one.
    const auto key_of = [](std::span<const std::string_view> request) {
        return request.size() > 1 ? request[1] : std::string_view();
    };
    constexpr std::size_t requests_max = replication::object_prefetcher::capacity;
    group = group.first(std::min(group.size(), requests_max));
    const std::string_view first_key = key_of(group[0]);
    ahead_.clear();
    if (first_key.empty() || first_key != key_of(group[1])) {
        for (const std::span<const std::string_view> each : group) {
            ahead_.announce(type_, key_of(each));
        }
    } else if (const redis_value* const shared = find(first_key)) {
        // Assume that the remaining requests have the same key. At worst, this causes a useless prefetch.
        std::array<std::string_view, requests_max> names;
        std::size_t count = 0;
        for (const std::span<const std::string_view> each : group) {
            if (each.size() > 2) {
                names[count++] = each[2];
            }
        }
        shared->prefetch(std::span(names).first(count));
    }
}

void keyspace::check_hidden(std::string_view key) {
    if (const replication::stored_object* const found = objects_.find_object(type_, key)) {
        objects_.deadlines().check_start_anew(*found, read_deadline_us(*found));
    }
}

void keyspace::record_deadline(std::string_view key) {
    const replication::stored_object& object = *objects_.find_object(type_, key);
    objects_.deadlines().record(object, read_deadline_us(object), {read_deadline_us, write_deadline_us});
}

bool keyspace::remove(std::string_view key) {
    const redis_value* const found = objects_.find<redis_value>(key);
    if (found == nullptr || found->types() == 0) {
        return false;
    }
    const bool is_visible = !has_expired(*found);
    if (is_visible || is_time_provisional()) {
        change<false>(key, [](redis_value::editor& value) { value.remove(); });
    }
    return is_visible;
}

void keyspace::changed_remotely(const replication::stored_object& object) noexcept {
    try {
        if (object.is_packed() && &object.type() == &type_) {
            // The store leaves a changed object packed only if it was plain and still is, or if it is new. So note(),
            // which would wait for memory, is needed only if the store has grown.
            if (objects_noted_ != objects_.size() || has_missed_note_) {
                note(object.index(), summary());
                objects_noted_ = objects_.size();
            }
            return;
        }
        check_late_renewal(object);
        const std::size_t before = expired_.size();
        note_object(object);
        swept_elsewhere_ += object.is_removed() && expired_.size() < before ? 1U : 0U;
    } catch (const std::bad_alloc&) {
        // The key was changed, but the counts are not up to date. The next change of the key corrects them.
        has_missed_note_ = true;
    }
}

void keyspace::check_late_renewal(const replication::stored_object& object) {
    const noted_key noted = object.index() < noted_.size() ? noted_[object.index()] : noted_key();
    const crdt::dot_vector* const joined = objects_.joined_dots();
    // A renewal that has only overtaken the creation of its key is not late.
    if (noted.types == 0 && noted.is_indexed == 0 && &object.type() == &type_ && joined != nullptr &&
        !objects_.is_unread()) {
        const value_view value(object);
        if (!value->deadline_entries().empty() &&
            value->deadline_entries().renews_key_from(*joined, clock_.now())) {
            objects_.note_late_renewal();
        }
    }
}

void keyspace::erasing(const replication::stored_object& object) noexcept {
    objects_noted_ = 0;
    // If the update after this object's last change failed, the counts may still include the object.
    if (object.index() < noted_.size()) {
        changed_remotely(object);
    }
}

void keyspace::note_object(const replication::stored_object& object) {
    if (&object.type() != &type_) {
        return;
    }
    replication::stored_object::state_buffer room;
    const bool is_plain = object.is_packed() && type_.plain()->is_simple(object.encoded_state(room));
    note(object.index(), is_plain ? summary() : summary(*value_view(object)));
}

bool keyspace::is_surely_visible(std::size_t index) const {
    const noted_key noted = index < noted_.size() ? noted_[index] : noted_key();
    return noted.types > 0 && (!noted.is_indexed || waiting_.time_of(index) > clock_.now());
}

std::optional<std::size_t> keyspace::memory_of(std::string_view key, crdt::heap_meter meter) const {
    // The entries in the store's indexes, as the node counts them for its memory limit.
    constexpr std::size_t index_bytes = 56;
    const phoenix::replication::stored_object* const object = objects_.find_object(type_, key);
    if (object == nullptr || object->is_removed() || !at(object->index()).is_visible) {
        return std::nullopt;
    }
    if (object->is_packed()) {
        return index_bytes + object->block_bytes();
    }
    return index_bytes + crdt::heap_meter::block(object->block_bytes() + key.size()) +
           object->heap_bytes(meter);
}

keyspace::item keyspace::at(std::size_t index) const {
    // Callers visit the indices in order, but after many deletions, successive keys can lie anywhere in memory. So
    // prefetch a later key, and avoid reading the current value if possible.
    constexpr std::size_t distance = 16;
    if (const replication::stored_object* const later = objects_.table().find_at(index + distance)) {
        __builtin_prefetch(later);
        __builtin_prefetch(later + 2);
    }
    const replication::stored_object& object = objects_.at(index);
    if (is_surely_visible(index) || &object.type() != &type_) {
        return {object.key(), &object.type() == &type_};
    }
    const value_view value(object);
    return {object.key(), value->types() > 0 && !has_expired(*value)};
}

redis_value::type keyspace::type_at(std::size_t index) const {
    return value_view(objects_.at(index))->visible();
}

void keyspace::note(std::size_t index, const summary& now) {
    if (index >= noted_.size()) {
        noted_.resize(index + sweep_size);
    }
    noted_key& noted = noted_[index];
    const bool is_indexed = now.types > 0 && now.deadline != never;
    const bool is_hidden = is_indexed && now.deadline <= hidden_until_;
    if (is_indexed || noted.is_indexed) {
        replication::deadline_index& right = is_hidden ? expired_ : waiting_;
        replication::deadline_index& wrong = is_hidden ? waiting_ : expired_;
        wrong.erase(index);
        if (is_indexed) {
            right.set(index, now.deadline);
        } else {
            right.erase(index);
        }
    }
    const std::size_t types = is_hidden ? 0 : now.types;
    count(noted.types, types);
    noted.types = static_cast<std::uint8_t>(types & 0x3f);
    noted.is_indexed = is_indexed ? 1 : 0;
}

void keyspace::count(std::size_t before, std::size_t now) {
    visible_ += std::size_t{now > 0} - std::size_t{before > 0};
    clashing_ += std::size_t{now > 1} - std::size_t{before > 1};
    hidden_slots_ += std::max<std::size_t>(now, 1) - std::max<std::size_t>(before, 1);
}

std::size_t keyspace::hide_expired(std::size_t most) {
    const unix_milliseconds now = clock_.now();
    if (now < hidden_until_) {
        // The cluster time was set back, so some keys in `expired_` may no longer be expired.
        swept_until_ = sweep_until_ = sweep_at_ = 0;
        unchecked_ = expired_.size() > 0 ? indices() : 0;
    }
    hidden_until_ = now;
    std::size_t hidden = 0;
    for (; unchecked_ > 0 && hidden < most; ++hidden) {
        if (const replication::stored_object* const object = objects_.table().find_at(--unchecked_)) {
            note_object(*object);
        }
    }
    for (; hidden < most; ++hidden) {
        const auto index = waiting_.pop(now);
        if (!index) {
            break;
        }
        ++expirations_;
        note_object(objects_.at(*index));
    }
    return hidden;
}

unix_milliseconds keyspace::sweep_limit() {
    const unix_milliseconds now = clock_.now();
    const unix_milliseconds settled = clock_.stable_time();
    if (std::exchange(swept_elsewhere_, 0) >= sweep_size / 4) {
        // Another peer is deleting more keys than fit into its turn. This peer waits for a new turn.
        swept_until_ = sweep_until_ = 0;
    }
    if (sweep_until_ <= swept_until_ && settled > swept_until_) {
        // Peers sweep at staggered times. Most of them receive the first peer's deletions before their own turn, and
        // need not delete the same keys again. The order of the peers changes each minute.
        constexpr unix_milliseconds minute = 60'000;
        constexpr std::uint64_t turns = 8;
        sweep_until_ = settled;
        sweep_at_ = now + (now / minute + objects_.self().node) % turns * clock_.sweep_turn();
    }
    if (now >= sweep_at_) {
        swept_until_ = sweep_until_;
    }
    // stable_time() can go backwards when a peer restarts, so `settled` may be less than `swept_until_`.
    return std::min(swept_until_, settled);
}

unix_milliseconds keyspace::next_deadline() const noexcept {
    return std::min(waiting_.size() > 0 ? waiting_.earliest() : never,
                    expired_.size() > 0 ? expired_.earliest() : never);
}

bool keyspace::sweep(bool is_memory_short) {
    if (noted_.size() > 4 * indices() + sweep_size) {
        noted_.resize(indices());
        noted_.shrink_to_fit();
    }
    std::size_t done = hide_expired(sweep_size);
    if (!objects_.can_change(type_, {})) {
        return false;
    }
    const unix_milliseconds limit = is_memory_short ? clock_.stable_time() : sweep_limit();
    const unix_milliseconds complete = expired_.size() > 0 ? clock_.complete_time() : 0;
    while (done < sweep_size) {
        const auto index = expired_.pop(limit);
        if (!index) {
            return false;
        }
        const replication::stored_object& object = objects_.unpack(*index);
        const value_view value(object);
        if (!objects_.can_change(type_, object.key())) {
            // The key is too long for some node of the cluster, so its deletion cannot be sent now. The key stays
            // hidden, and the deletion is tried again in a minute.
            constexpr unix_milliseconds pause = 60'000;
            expired_.set(*index, clock_.now() + pause);
            ++done;
        } else if (value->types() > 0 && has_expired(*value) && value->deadline() <= limit) {
            done += 1 + value->set().size() + value->field_count();
            const bool is_early = value->deadline() > complete;
            change<false>(object.key(), [](redis_value::editor& gone) { gone.remove_expired(); });
            early_expirations_ += is_early && objects_.at(*index).is_removed() ? 1U : 0U;
            note_object(objects_.at(*index));
        } else {
            ++done;
            note(*index, summary(*value));
        }
    }
    return true;
}

} // namespace resp
