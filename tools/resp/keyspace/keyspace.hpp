// The keys of a store as Redis clients see them: objects of type redis_value that are neither empty nor expired.
//
//   keyspace keys(replication::unstable::objects(node), clock);
//   keys.edit("hits", [](auto& value) { (void)value.count(1); });
//   keys.size();                                    // number of visible keys
//
// A deleted key remains as an empty object (a tombstone) until the node forgets it. An expired key is hidden at its
// deadline, but stays stored. sweep() deletes it once all known nodes have received the changes that were made before
// the deadline, or earlier if writes need its memory (expiry_clock::stable_time()). A keyspace must not outlive the store or the clock. Not thread-safe.
#pragma once

#include <phoenix/replication/unstable.hpp>

#include <resp/keyspace/expiry_clock.hpp>
#include <resp/keyspace/redis_value.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

namespace resp {

class keyspace : private phoenix::replication::change_observer,
                 private phoenix::replication::erasure_observer {
public:
    keyspace(phoenix::replication::object_store& objects, const expiry_clock& clock);
    keyspace(const keyspace&) = delete;
    keyspace& operator=(const keyspace&) = delete;
    ~keyspace() override;

    /// Returns null if the key was never written or has expired. For a deleted key, returns a value of type none.
    /// Valid until the key changes or this turn of the loop ends: small values may be packed or moved (heap.hpp).
    [[nodiscard]] const redis_value* find(std::string_view key) const {
        return value_of(objects_.find_object(type_, key));
    }

    /// Returns the text of most packed strings, and leaves them packed. For other keys, returns the result of find().
    /// The text is valid until the next call.
    [[nodiscard]] std::variant<const redis_value*, std::string_view>
    find_or_peek(std::string_view key) const {
        const phoenix::replication::stored_object* const object = objects_.find_object(type_, key);
        if (object != nullptr && object->is_packed() && is_surely_visible(object->index())) {
            if (const auto text = redis_value::peek_string(object->encoded_state(peeked_))) {
                return *text;
            }
        }
        return value_of(object);
    }

    /// Prefetches the keys of requests that arrived together. Otherwise, short commands would spend most of their time
    /// on cache misses. Call this function before each request: with the whole group for the first request, and with an
    /// empty span for the others. If the first two requests have the same key, prefetches the requested members or
    /// fields instead.
    void prefetch(std::span<const std::span<const std::string_view>> group) {
        if (group.size() > 1) {
            announce(group);
        }
        ahead_.advance();
    }

    /// Calls `edit` with a redis_value::editor for the key. If the key has expired, its old contents are removed
    /// first. An expired or deleted key also loses its old deadline. Throws like check_start_anew().
    template <class Edit>
    void edit(std::string_view key, Edit&& edit) {
        check_start_anew(key);
        change<true>(key, std::forward<Edit>(edit));
    }

    /// Like edit(), but for changes that begin with set_string(), which removes the old contents itself.
    template <class Edit>
    void replace(std::string_view key, Edit&& edit) {
        check_start_anew(key);
        change<false>(key, std::forward<Edit>(edit));
    }

    /// Like replace() with set_string() alone, for a packed string that this peer wrote. Otherwise, returns false.
    [[nodiscard]] bool replace_packed(std::string_view key, std::string_view text,
                                      const crdt::timestamp& time) {
        const auto set = [&](redis_value::plain_form& value, crdt::dot_clock& dots) {
            return value.set_string(dots, text, time);
        };
        return text.size() < phoenix::replication::stored_object::packed_bytes_max &&
               objects_.change_packed<redis_value>(type_, key, set);
    }

    /// Throws errc::provisional_time if the key is hidden by a time that may be wrong.
    void check_start_anew(std::string_view key) {
        if (is_time_provisional()) [[unlikely]] {
            check_hidden(key);
        }
    }

    /// Throws the error that a change of this key would cause, such as that for its length. A command that changes
    /// several keys calls this first, so that it is not applied in part.
    void check_change(std::string_view key) {
        objects_.check_change(type_, key);
        check_start_anew(key);
    }

    /// The process, or the copy of a shard, that has these keys.
    [[nodiscard]] const crdt::replica_id& self() const noexcept { return objects_.self(); }

    [[nodiscard]] bool is_time_provisional() const noexcept { return objects_.is_time_provisional(); }

    /// Deletes a key (DEL). Returns false if the key was not visible. A key that a provisional time hides is deleted
    /// too, since it could otherwise reappear.
    bool remove(std::string_view key);

    [[nodiscard]] crdt::timestamp stamp() { return objects_.stamp(); }

    /// A number that changes whenever references into the value of the key become invalid, unless it is small.
    [[nodiscard]] std::uint64_t changed(std::string_view key) const {
        const phoenix::replication::stored_object* const found = objects_.find_object(type_, key);
        return found != nullptr ? found->changed() + objects_.table().rebuilds() : 0;
    }

    /// Estimates the memory of a key; nothing if it is not visible. Neither unpacks the key, nor counts as a read.
    [[nodiscard]] std::optional<std::size_t> memory_of(std::string_view key, crdt::heap_meter meter) const;

    /// The size of the largest command or block that may write, in bytes.
    [[nodiscard]] std::uint64_t write_bytes_max() const noexcept { return objects_.value_limit().bytes_max; }

    /// Records a write that needs memory, even a refused one. Only such writes let keys expire without absent peers.
    void note_growth() noexcept { objects_.note_growth(); }

    /// A sentence about memory that waits for absent peers. Usually empty.
    [[nodiscard]] std::string memory_obstacle() const { return objects_.memory_obstacle(); }

    /// Groups all changes that were not sent yet, so that every other peer applies them in one step.
    void keep_together() noexcept { objects_.keep_together(); }

    /// Deletes a limited number of expired keys, if that is safe yet. Returns true if there may be more. A peer that is
    /// short of memory does not wait for its turn.
    [[nodiscard]] bool sweep(bool is_memory_short = false);

    /// Returns a time before which sweep() has nothing to do; `never` if no key has a deadline.
    [[nodiscard]] unix_milliseconds next_deadline() const noexcept;

    [[nodiscard]] const expiry_clock& clock() const noexcept { return clock_; }

    [[nodiscard]] client_clock& clients() noexcept { return clients_; }

    /// Number of visible keys. If thousands of keys have just expired at once, size(), expiring() and expired() may
    /// still count some of them as not expired.
    [[nodiscard]] std::size_t size() {
        hide_expired(hidden_at_once);
        return visible_;
    }

    /// Number of keys that have a deadline and have not expired.
    [[nodiscard]] std::size_t expiring() {
        hide_expired(hidden_at_once);
        return waiting_.size();
    }

    /// Number of keys that were found expired since the start. A key that is written again at once may be missed.
    [[nodiscard]] std::uint64_t expirations() {
        hide_expired(hidden_at_once);
        return expirations_;
    }

    /// Number of expired keys that sweep() has deleted without waiting for an absent peer.
    [[nodiscard]] std::uint64_t early_expirations() const noexcept { return early_expirations_; }

    /// Number of keys that have expired and are not deleted yet.
    [[nodiscard]] std::size_t expired() {
        hide_expired(hidden_at_once);
        return expired_.size();
    }

    /// Number of keys that were deleted and are still remembered.
    [[nodiscard]] std::size_t deleted() const noexcept { return objects_.table().removed(); }

    /// Number of keys that have contents of several types after concurrent writes. Clients see only one of the types.
    [[nodiscard]] std::size_t clashing() const noexcept { return clashing_; }

    /// Number of hidden types, summed over all keys. A key with contents of several types hides all but one of them.
    [[nodiscard]] std::size_t hidden_slots() const noexcept { return hidden_slots_; }

    /// Number of indices (slots for one key each) in the store; some are empty. A key stays in place until it is
    /// forgotten.
    [[nodiscard]] std::size_t indices() const noexcept { return objects_.indices(); }

    /// Returns the first index `>= from` that may hold a key, or replication::no_index. Skips deleted keys quickly.
    [[nodiscard]] std::size_t next_index(std::size_t from) const noexcept {
        return objects_.table().find_present(from);
    }

    struct item {
        std::string_view key;
        bool is_visible;
    };

    /// These two leave packed keys packed. Precondition: next_index() has just returned the index.
    [[nodiscard]] item at(std::size_t index) const;
    /// Precondition: the key is visible.
    [[nodiscard]] redis_value::type type_at(std::size_t index) const;

private:
    /// Maximum number of expired keys that a command removes from the counts. Removing them takes a few milliseconds.
    static constexpr std::size_t hidden_at_once = 2048;

    /// The properties of a value that the counts and indexes depend on.
    struct summary {
        explicit summary(const redis_value& value) : types(value.types()), deadline(value.deadline()) {}

        /// The summary of a redis_value::plain_form.
        summary() : types(1), deadline(never) {}

        friend bool operator==(const summary&, const summary&) = default;

        std::size_t types;
        unix_milliseconds deadline;
    };

    void announce(std::span<const std::span<const std::string_view>> group);

    template <bool StartsAnew, class Edit>
    void change(std::string_view key, Edit&& edit) {
        objects_.edit<redis_value>(key, [&](redis_value::editor& value) {
            const summary before(value.value());
            if (StartsAnew && (before.types == 0 || has_passed(before.deadline))) {
                value.start_anew();
            }
            std::forward<Edit>(edit)(value);
            if (const summary after(value.value()); after != before) {
                note(objects_.find_object(type_, key)->index(), after);
                if (after.deadline != before.deadline && objects_.deadlines().is_recording()) [[unlikely]] {
                    record_deadline(key);
                }
            }
        });
    }

    [[nodiscard]] bool has_passed(unix_milliseconds deadline) const {
        return deadline != never && deadline <= clock_.now();
    }

    [[nodiscard]] bool has_expired(const redis_value& value) const { return has_passed(value.deadline()); }

    [[nodiscard]] const redis_value* value_of(const phoenix::replication::stored_object* object) const {
        if (object == nullptr) {
            return nullptr;
        }
        const redis_value& value =
            phoenix::replication::typed_object<redis_value>::from(objects_.use(*object)).state();
        return has_expired(value) ? nullptr : &value;
    }

    /// True if the counts show that the key exists and has not expired. Otherwise, only its value can tell.
    [[nodiscard]] bool is_surely_visible(std::size_t index) const;

    void check_hidden(std::string_view key);
    void record_deadline(std::string_view key);

    /// change() updates the counts itself. Other local changes are corrections of deadlines.
    void changed_locally(const phoenix::replication::stored_object& object) noexcept override {
        if (is_time_provisional()) [[unlikely]] {
            changed_remotely(object);
        }
    }

    void changed_remotely(const phoenix::replication::stored_object& object) noexcept override;
    void erasing(const phoenix::replication::stored_object& object) noexcept override;
    /// Counts a renewal that has arrived for a key that this peer had deleted. Call it before note_object().
    void check_late_renewal(const phoenix::replication::stored_object& object);
    /// Brings the counts up to date after a change of this object.
    void note_object(const phoenix::replication::stored_object& object);
    void note(std::size_t index, const summary& now);
    void count(std::size_t before, std::size_t now);
    /// Removes expired keys from the counts. Checks no more than `most` keys, and returns how many it checked.
    std::size_t hide_expired(std::size_t most);
    /// Returns the latest deadline for which this peer may now delete expired keys. Peers take turns, so that usually
    /// only one peer deletes a key, and the others receive the deletion.
    [[nodiscard]] unix_milliseconds sweep_limit();

    /// The state of one key at the last update of the counts.
    struct noted_key {
        /// The number of types that the key has; 0 once it has expired.
        std::uint8_t types : 6 = 0;
        /// True if the key is in `waiting_` or `expired_`.
        std::uint8_t is_indexed : 1 = 0;
    };

    phoenix::replication::object_store& objects_;
    const phoenix::replication::object_type& type_;
    phoenix::replication::object_prefetcher ahead_{objects_.table()};
    const expiry_clock& clock_;
    client_clock clients_;
    mutable phoenix::replication::stored_object::state_buffer peeked_;
    /// By index in the store.
    std::deque<noted_key> noted_;
    /// The size of the store when a packed key was last noted; 0 if an object was erased since.
    std::size_t objects_noted_ = 0;
    /// True once note() has failed. The size of the store then no longer tells whether a key is new.
    bool has_missed_note_ = false;
    std::size_t visible_ = 0;
    std::size_t clashing_ = 0;
    std::size_t hidden_slots_ = 0;
    /// Keys that have a deadline but do not count as expired yet, ordered by deadline.
    phoenix::replication::deadline_index waiting_;
    /// Keys that count as expired, since their deadline is at most `hidden_until_`. Ordered by the time from which
    /// sweep() may delete them: the deadline, or a later time after a failed attempt.
    phoenix::replication::deadline_index expired_;
    std::uint64_t expirations_ = 0;
    std::uint64_t early_expirations_ = 0;
    unix_milliseconds hidden_until_ = 0;
    /// After the time was set back: the keys below this index may be in `expired_` although they have not expired.
    std::size_t unchecked_ = 0;
    /// sweep() deletes keys with deadlines up to `swept_until_`. At `sweep_at_`, that limit rises to `sweep_until_`.
    unix_milliseconds swept_until_ = 0;
    unix_milliseconds sweep_until_ = 0;
    unix_milliseconds sweep_at_ = 0;
    /// The number of expired keys that other peers have deleted since the last sweep().
    std::size_t swept_elsewhere_ = 0;
};

} // namespace resp
