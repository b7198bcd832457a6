// The value of one key: a replicated type (CRDT) with a slot for each supported Redis data type.
//
//   add_redis_value(types);
//   objects.edit<redis_value>("hits", [&](auto& value) { (void)value.count(1); });
//   objects.read<redis_value>("hits").string().number();         // 1
//
// The slots are a string, the fields of a hash, and a set. The string and each field consist of a register (for SET and
// HSET) and a counter (for INCR and HINCRBY). Changes are merged by these rules:
//
// - SET and DEL empty all slots and reset the counters, but concurrent additions survive.
// - A string is read as its register plus its counter: SET 5, then INCR gives 6, and SET 100 concurrent with INCR gives
//   101. If the register is not an integer, the counter is ignored. Among concurrent SETs, the one with the latest
//   timestamp wins.
// - If peers concurrently create a key with different types, only one type is visible: hash, else set, else string.
//
// A key has one deadline. A new deadline replaces all deadlines that its writer has seen. Among concurrent deadlines,
// the latest time wins, and "never" is the latest of all. SET without an expiry sets the deadline to "never". INCR,
// SADD and HSET do the same, but only if they create the key. An addition that survives a concurrent removal keeps the
// deadline under which it was made (deadlines.hpp). A value has no clock: readers compare the deadline with the cluster
// time, and writers call start_anew() before they change a key that is new, deleted or expired (keyspace.hpp).
//
// All slots share one causal context, so all tombstones are dots, and a node forgets them alone (crdt/gc.hpp). The
// encoding is that of a crdt::composite. To support another type, add a slot to redis_slots. A release that does not
// know a slot refuses the value, since skipping it would lose data.
#pragma once

#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/strings.hpp>
#include <phoenix/replication/type_registry.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/keyspace/deadlines.hpp>
#include <resp/keyspace/redis_operation.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace resp {

namespace crdt = phoenix::crdt;

/// The bytes that estimates add for each member or field: room for its dot, timestamp and lengths, or its framing.
inline constexpr std::size_t element_overhead = 32;

/// A string or a field of a hash: a register and a counter. Valid until the value changes.
class scalar {
public:
    /// Room for any sum of 128 bits.
    using digits = std::array<char, 40>;

    /// A string or field that does not exist.
    scalar() = default;

    scalar(const crdt::shared_string* written, const crdt::resettable_counter_store* counted) noexcept
        : written_(written),
          counted_(counted != nullptr && !counted->empty() && counted->is_present() ? counted : nullptr) {}

    [[nodiscard]] bool exists() const noexcept { return written_ != nullptr || counted_ != nullptr; }

    /// Returns the sum of the register and the counter. A missing register counts as 0. Returns nothing if the register
    /// is not an integer, or if concurrent increments have taken the sum beyond 64 bits.
    [[nodiscard]] std::optional<std::int64_t> number() const noexcept;

    /// Returns the value as text, which is exact even beyond 64 bits. The result points into the register, or into
    /// `room` if a sum had to be formatted.
    [[nodiscard]] std::string_view text(digits& room) const noexcept;

    /// The buffer of a large value, which a reply can share; null otherwise. Counters never affect large values.
    [[nodiscard]] const crdt::shared_bytes* shared() const noexcept {
        return written_ != nullptr ? written_->shared() : nullptr;
    }

private:
    /// Returns nothing if the register is not an integer.
    [[nodiscard]] std::optional<crdt::detail::wide_sum> exact_sum() const noexcept;

    const crdt::shared_string* written_ = nullptr;
    const crdt::resettable_counter_store* counted_ = nullptr;
};

/// The contents of a value. New slots are appended to fields().
struct redis_slots {
    using text_store = crdt::causal_register_store<crdt::shared_string>;
    using counter_store = crdt::resettable_counter_store;

    // Members that every command reads are adjacent, to save cache misses. fields() sets the order of the encoding.
    crdt::boxed_store<crdt::or_set_store<crdt::short_string>> set;
    crdt::boxed_store<crdt::or_map_store<crdt::short_string, text_store>> hash;
    crdt::boxed_store<crdt::or_map_store<crdt::short_string, counter_store>> field_counters;
    crdt::boxed_store<deadline_store> deadlines;
    crdt::causal_register_store<expiring_text> string;
    counter_store counter;

    static constexpr auto fields() {
        return std::tuple(crdt::field("string", &redis_slots::string), crdt::field("set", &redis_slots::set),
                          crdt::field("hash", &redis_slots::hash),
                          crdt::field("counter", &redis_slots::counter),
                          crdt::field("hash", &redis_slots::field_counters),
                          crdt::field("deadline", &redis_slots::deadlines));
    }
};

class redis_value : public crdt::causal<redis_value, crdt::composite_store<redis_slots>> {
    using slots = redis_slots;

    template <class Store>
    [[nodiscard]] typename crdt::detail::seen<Store>::type at(Store slots::* slot) const noexcept {
        return store_type::view(store(), context()).at(slot);
    }

public:
    class editor;
    class plain_form;

    /// A peer applies these for its replication clients (operation_commands.hpp).
    using operation = redis_operations::any;

    enum class type : std::uint8_t { none, string, set, hash };

    /// With `= default`, each new value would first be filled with zeros, which makes SET measurably slower.
    redis_value() noexcept {}

    /// The type that readers see.
    [[nodiscard]] type visible() const noexcept;

    /// The number of types that the key has, including hidden ones.
    [[nodiscard]] std::size_t types() const noexcept;

    [[nodiscard]] scalar string() const noexcept;

    [[nodiscard]] const crdt::or_set_store<crdt::short_string>& set() const noexcept {
        return at(&slots::set);
    }

    [[nodiscard]] scalar field(std::string_view name) const;

    [[nodiscard]] std::size_t field_count() const;

    /// The fields that exist, sorted. Valid until the value changes.
    [[nodiscard]] std::vector<std::pair<std::string_view, scalar>> fields() const;
    [[nodiscard]] std::vector<std::pair<std::string_view, scalar>> unsorted_fields() const;

    /// The elements of the set, sorted. Valid until the value changes.
    [[nodiscard]] std::vector<std::string_view> members() const;
    [[nodiscard]] std::vector<std::string_view> unsorted_members() const;

    /// A scan returns a collection of up to this size in one step.
    static constexpr std::size_t scanned_at_once = 512;

    /// One step of a scan. The names are sorted, and valid until the value changes.
    struct page {
        std::uint64_t next_cursor = 0;
        std::vector<std::string_view> names;
    };

    /// Return about `count` members or fields, as crdt::or_set::scan() does. Like Redis, they return all of a small
    /// collection, whatever the cursor is.
    [[nodiscard]] page scan_members(std::uint64_t cursor, std::size_t count) const;
    [[nodiscard]] page scan_fields(std::uint64_t cursor, std::size_t count) const;

    /// The time at which the key expires; `never` if it does not.
    [[nodiscard]] unix_milliseconds deadline() const;

    [[nodiscard]] const deadline_store& deadline_entries() const noexcept { return at(&slots::deadlines); }

    /// Lets the node count the memory of expired keys. `cluster_time` is in microseconds.
    [[nodiscard]] bool is_expired(std::uint64_t cluster_time) const {
        return deadline() <= cluster_time / 1000;
    }

    /// Prefetches up to 16 elements or fields that are about to be accessed.
    void prefetch(std::span<const std::string_view> names) const;

    /// Calls `edit` with an editor that writes as replica `here`, and joins the resulting changes into `delta`.
    template <class Edit>
    void edit(const crdt::replica_id& here, redis_value& delta, Edit&& edit);

    // --- These add the deadlines to the functions of crdt::causal.

    [[nodiscard]] bool has_garbage() const;
    redis_value tidy(const crdt::replica_id& here);
    redis_value fold(const crdt::replica_id& here, const crdt::dot_vector& ended);
    /// Writes nothing if the key does not exist: see crdt::write_content().
    void write_content(crdt::byte_writer& out) const;
    void explain(crdt::explanation& facts) const;

    [[nodiscard]] bool join_plain(plain_form& delta);

    /// Returns the text of an encoded string without decoding the value, and ignores its deadline. Returns nothing for
    /// other types, after concurrent writes, and for an integer that a counter may change.
    [[nodiscard]] static std::optional<std::string_view> peek_string(std::span<const std::byte> encoded);

private:
    [[nodiscard]] bool has_hash() const noexcept;

    [[nodiscard]] bool has_deadlines() const noexcept { return !at(&slots::deadlines).empty(); }
};

/// A key that is only a string or only a counter, and has one writer (crdt/detail/plain_form.hpp). It never expires.
class redis_value::plain_form {
public:
    [[nodiscard]] bool read(crdt::byte_reader& in);
    [[nodiscard]] bool join(plain_form& delta);
    void write(crdt::byte_writer& out) const;
    void write_content(crdt::byte_writer& out) const;

    /// Like editor::set_string() without a deadline. Returns false unless the clock's writer wrote the present string.
    /// `text` must outlive the form.
    [[nodiscard]] bool set_string(crdt::dot_clock& clock, std::string_view text,
                                  const crdt::timestamp& time) noexcept;

    /// The delta of set_string() is the whole state, since the state does not tell which dot it has replaced.
    void keep_last_change() noexcept {}

private:
    friend redis_value;

    template <class Value>
    struct plain_write {
        crdt::detail::plain_dots dots;
        crdt::timestamp time;
        Value value;
    };

    [[nodiscard]] bool read_counter(crdt::byte_reader& in);
    [[nodiscard]] bool read_renewal(crdt::byte_reader& in);
    void write_string(crdt::byte_writer& out, const crdt::detail::plain_dots& dots) const;
    void write_renewal(crdt::byte_writer& out) const;

    bool is_string_ = false;
    plain_write<std::string_view> string_;
    crdt::detail::plain_count counter_;
    /// The dot of the renewal "never" with which the counter was created; 0 if there is none.
    std::uint64_t renewal_ = 0;
};

/// The mutators of a value, called on behalf of one replica.
class redis_value::editor {
public:
    [[nodiscard]] const redis_value& value() const noexcept { return mine_; }

    /// Removes all contents and the deadline. Call this before the first change of a key that is new, deleted or
    /// expired, unless that change is set_string() or remove().
    void start_anew();
    /// SET: replaces all contents and the deadline. If `owner` is not null, it must be the buffer that
    /// contains `text`. A large value then shares that buffer.
    void set_string(std::string_view text, const crdt::timestamp& time,
                    const crdt::shared_bytes* owner = nullptr, unix_milliseconds deadline = never);

    /// APPEND, and SET with KEEPTTL: replaces all contents, but keeps the deadline.
    void rewrite_string(std::string_view text, const crdt::timestamp& time,
                        const crdt::shared_bytes* owner = nullptr) {
        set_string(text, time, owner, mine_.deadline());
    }

    /// EXPIRE and PERSIST: sets a deadline of at most `last_deadline`, or removes the deadline if `at` is `never`.
    void set_deadline(unix_milliseconds at);
    /// INCR: adds `amount`. Changes nothing and returns false if this writer's total of increments or of decrements
    /// would exceed 64 bits.
    [[nodiscard]] bool count(std::int64_t amount);
    /// DEL: removes all contents and the deadline.
    void remove();
    /// Like remove(), for a key that has expired. Of many counters, it resets only some, since each takes a part of
    /// the delta. Call it again until the key has no types().
    void remove_expired();

    void add_member(std::string_view member) {
        open_.at(&slots::set).add(member);
        leave_spare();
    }

    void remove_member(std::string_view member);
    void set_field(std::string_view name, std::string_view text, const crdt::timestamp& time,
                   const crdt::shared_bytes* owner = nullptr);
    [[nodiscard]] bool count_field(std::string_view name, std::int64_t amount);
    void remove_field(std::string_view name);

private:
    friend redis_value;

    editor(const redis_value& mine, const store_type::editor& open) noexcept : mine_(mine), open_(open) {}

    /// Must follow each addition. One spare suffices for an edit.
    void leave_spare();
    void remove_deadlines_if_empty();
    void reset_counter(std::string_view name);

    const redis_value& mine_;
    store_type::editor open_;
    /// True if the additions of this edit have their spare, or need none.
    bool has_spare_ = false;
};

template <class Edit>
void redis_value::edit(const crdt::replica_id& here, redis_value& delta, Edit&& edit) {
    causal::edit(here, delta, [&](const store_type::editor& open) {
        editor mutators(*this, open);
        std::forward<Edit>(edit)(mutators);
    });
}

static_assert(crdt::decomposable<redis_value> && crdt::forgets_alone<redis_value> &&
              crdt::tidyable<redis_value> && crdt::foldable<redis_value> && crdt::sliceable<redis_value> &&
              crdt::detail::has_plain_form<redis_value>);

/// Registers redis_value as version 2 of the type "redis_value".
void add_redis_value(phoenix::replication::type_registry& types,
                     phoenix::replication::durability kept = phoenix::replication::durability::interval);

} // namespace resp
