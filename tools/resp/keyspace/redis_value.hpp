// The value of one key: a replicated type (CRDT) with a slot for each supported Redis data type.
//
//   add_redis_value(types);
//   objects.edit<redis_value>("hits", [&](auto& value) { (void)value.count(1); });
//   objects.read<redis_value>("hits").string().number();         // 1
//
// The slots are a string, the fields of a hash, and a set. The string and each field consist of a register (for SET and
// HSET) and a counter (for INCR and HINCRBY, see counter_totals.hpp). Changes are merged by these rules:
//
// - SET and DEL empty all slots and reset the counters, but concurrent additions survive.
// - A string is read as its register plus its counter: SET 5, then INCR gives 6, and SET 100 concurrent with INCR gives
//   101. If the register is not an integer, the counter is ignored. Among concurrent SETs, the one with the latest
//   timestamp wins.
// - If peers concurrently create a key with different types, only one type is visible: hash, else set, else string.
//
// A key has one deadline. A new deadline replaces all deadlines that its writer has seen. Among concurrent deadlines,
// the latest time wins, and "never" is the latest of all. SET without an expiry sets the deadline to "never". INCR,
// SADD and HSET do the same, but only if they create the key. A value has no clock: readers compare the deadline with
// the cluster time, and writers call start_anew() before they change a key that is new, deleted or expired
// (keyspace.hpp). A deleted key keeps its metadata until the node forgets it (crdt/gc.hpp), so that delayed
// changes cannot revive the key.
//
// Encoding: a number with a bit for each non-empty part (slots, counter, deadlines, field counters), then the non-empty
// parts. To support another type, add a slot to redis_slots or a part to redis_value. A release that does not know a
// slot or part refuses the value, since skipping it would lose data.
#pragma once

#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/strings.hpp>
#include <phoenix/replication/type_registry.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/keyspace/counter_totals.hpp>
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
    using digits = std::array<char, 24>;

    /// A string or field that does not exist.
    scalar() = default;

    scalar(const crdt::shared_string* written, const counter_totals* counted) noexcept
        : written_(written), counted_(counted != nullptr && counted->is_present() ? counted : nullptr) {}

    [[nodiscard]] bool exists() const noexcept { return written_ != nullptr || counted_ != nullptr; }

    /// Returns the sum of the register and the counter, clamped to the range of std::int64_t. A missing register
    /// counts as 0. Returns nothing if the register is not an integer.
    [[nodiscard]] std::optional<std::int64_t> number() const noexcept;

    /// Returns the value as text. The result points into the register, or into `room` if a sum had to be formatted.
    [[nodiscard]] std::string_view text(digits& room) const noexcept;

    /// The buffer of a large value, which a reply can share; null otherwise. Counters never affect large values.
    [[nodiscard]] const crdt::shared_bytes* shared() const noexcept {
        return written_ != nullptr ? written_->shared() : nullptr;
    }

private:
    const crdt::shared_string* written_ = nullptr;
    const counter_totals* counted_ = nullptr;
};

/// The contents of the slots, except for the counters. New slots are appended to fields().
struct redis_slots {
    using text_store = crdt::causal_register_store<crdt::shared_string>;

    // Members that every command reads are adjacent, to save cache misses. fields() sets the order of the encoding.
    crdt::boxed_store<crdt::or_set_store<crdt::short_string>> set;
    crdt::boxed_store<crdt::or_map_store<crdt::short_string, text_store>> hash;
    text_store string;

    static constexpr auto fields() {
        return std::tuple(crdt::field("string", &redis_slots::string), crdt::field("set", &redis_slots::set),
                          crdt::field("hash", &redis_slots::hash));
    }
};

class redis_value {
    using slots = redis_slots;
    using content = crdt::composite<slots>;

public:
    class editor;
    class plain_form;

    /// A peer applies these for its replication clients (operation_commands.hpp).
    using operation = redis_operations::any;
    using digest_type =
        std::tuple<content::digest_type, counter_totals, deadlines, field_counters::digest_type>;

    enum class type : std::uint8_t { none, string, set, hash };

    /// With `= default`, each new value would first be filled with zeros, which makes SET measurably slower.
    redis_value() noexcept {}

    /// The type that readers see.
    [[nodiscard]] type visible() const noexcept;

    /// The number of types that the key has, including hidden ones.
    [[nodiscard]] std::size_t types() const noexcept;

    [[nodiscard]] scalar string() const noexcept;

    [[nodiscard]] const crdt::or_set_store<crdt::short_string>& set() const noexcept {
        return content_.at(&slots::set);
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
    [[nodiscard]] unix_milliseconds deadline() const {
        return deadlines_.is_bottom() ? never : latest_deadline();
    }

    /// Lets the node count expired keys as memory that absent peers pin. `cluster_time` is in microseconds.
    [[nodiscard]] bool is_expired(std::uint64_t cluster_time) const {
        return deadline() <= cluster_time / 1000;
    }

    /// Prefetches up to 16 elements or fields that are about to be accessed.
    void prefetch(std::span<const std::string_view> names) const;

    /// Calls `edit` with an editor that writes as replica `here`, and joins the resulting changes into `delta`.
    template <class Edit>
    void edit(const crdt::replica_id& here, redis_value& delta, Edit&& edit);

    // --- The requirements of crdt::foldable and crdt::retiring.

    redis_value remove_all(const crdt::replica_id& here);

    [[nodiscard]] bool is_removed() const noexcept {
        return !counted_.is_present() && content_.is_removed() && fields_counted_.present() == 0;
    }

    [[nodiscard]] crdt::used_numbers start() const noexcept { return {content_.start().dots, above_}; }

    void start_above(const crdt::used_numbers& used) noexcept;
    [[nodiscard]] bool has_garbage() const;
    [[nodiscard]] bool has_writes_of(const crdt::replica_id& writer) const noexcept;
    void collect(const redis_value& stable, const crdt::replica_id& here);
    /// Removes a deleted key's deadline, and the incomplete folds of its counters (crdt/detail/share_table.hpp).
    redis_value retire(const crdt::replica_id& here, const redis_value& stable);
    void keep_only(std::span<const crdt::replica_id> writers);
    redis_value prepare_fold(const crdt::replica_id& here);
    redis_value complete_fold(const crdt::replica_id& here);

    // --- The requirements of crdt::sliceable.

    [[nodiscard]] bool is_large(crdt::slice_purpose purpose) const;
    [[nodiscard]] redis_value slice(crdt::slice_cursor& cursor) const;

    // --- The requirements of crdt::delta_crdt and crdt::decomposable.

    void join(const redis_value& theirs);
    [[nodiscard]] bool join_plain(plain_form& delta);
    [[nodiscard]] redis_value delta_and_merge(const redis_value& theirs);
    [[nodiscard]] bool leq(const redis_value& theirs) const;
    [[nodiscard]] bool is_bottom() const noexcept;
    friend bool operator==(const redis_value& a, const redis_value& b);
    /// Returns a summary of this state for a peer's delta_since(). Its size is about 1 kB for a hash of 10,000 fields.
    [[nodiscard]] digest_type digest(std::uint64_t seed = 0) const;
    [[nodiscard]] redis_value delta_since(const digest_type& theirs) const;
    [[nodiscard]] std::vector<redis_value> decompose() const;
    /// Writes only live contents: see crdt::write_content().
    void write_content(crdt::byte_writer& out) const;
    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static redis_value read(crdt::byte_reader& in);
    /// Returns the text of an encoded string without decoding the value, and ignores its deadline. Returns nothing for
    /// other types, after concurrent writes, and for an integer that a counter may change.
    [[nodiscard]] static std::optional<std::string_view> peek_string(std::span<const std::byte> encoded);
    void explain(crdt::explanation& facts) const;

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const {
        return meter(counted_) + meter(deadlines_) + meter(fields_counted_) + meter(content_);
    }

private:
    /// True if the replica's entry in `deadlines_` is still needed. The entry is needed if it holds a deadline that was
    /// not replaced, or if it marks a current string as covered (deadlines.hpp).
    [[nodiscard]] bool needs_deadlines_of(const crdt::replica_id& replica) const;
    [[nodiscard]] bool has_hash() const noexcept;
    [[nodiscard]] unix_milliseconds latest_deadline() const;

    // As in redis_slots, members that every command reads are adjacent.
    counter_totals counted_;
    deadlines deadlines_;
    field_counters fields_counted_;
    /// The total at which this replica's new shares of a counter start (crdt/detail/share_table.hpp).
    std::uint64_t above_ = 0;
    content content_;
};

/// A key that is only a string or only a counter, and has one writer (crdt/detail/plain_form.hpp). It has no stored
/// deadlines, and so it never expires.
class redis_value::plain_form {
public:
    [[nodiscard]] bool read(crdt::byte_reader& in);
    [[nodiscard]] bool join(plain_form& delta);
    void write(crdt::byte_writer& out) const;
    void write_content(crdt::byte_writer& out) const;

    /// Like editor::set_string(), for a value with this start(). Returns false unless `here` wrote the present string.
    /// `text` must outlive the form.
    [[nodiscard]] bool set_string(const crdt::replica_id& here, const crdt::used_numbers& start,
                                  std::string_view text, const crdt::timestamp& time) noexcept;

    /// Leaves only the delta of set_string(): the new dot, and the one that it has replaced.
    void keep_last_change() noexcept { string_.dots.first = string_.dots.last - 1; }

private:
    friend redis_value;

    /// The bit of the string among the fields of redis_slots.
    static constexpr std::uint64_t string_slot = 1;

    bool is_string_ = false;
    crdt::detail::plain_register<crdt::shared_string, string_slot> string_;
    counter_totals::plain_form counter_;
};

/// The mutators of a value, called on behalf of one replica.
class redis_value::editor {
public:
    [[nodiscard]] const redis_value& value() const noexcept { return mine_; }

    /// Removes all contents and the deadline. Call this before the first change of a key that is new, deleted or
    /// expired, unless that change is set_string() or remove().
    void start_anew();
    /// SET: replaces all contents, and removes the deadline. If `owner` is not null, it must be the buffer that
    /// contains `text`. A large value then shares that buffer.
    void set_string(std::string_view text, const crdt::timestamp& time,
                    const crdt::shared_bytes* owner = nullptr);
    /// APPEND, and SET with KEEPTTL: replaces all contents, but keeps the deadline.
    void rewrite_string(std::string_view text, const crdt::timestamp& time,
                        const crdt::shared_bytes* owner = nullptr);
    /// EXPIRE and PERSIST: sets a deadline of at most `last_deadline`, or removes the deadline if `at` is `never`.
    void set_deadline(unix_milliseconds at);
    /// INCR: adds `amount`. Changes nothing and returns false if this writer's total of increments or of decrements
    /// would exceed 64 bits.
    [[nodiscard]] bool count(std::int64_t amount);
    /// DEL: removes all contents. The deadline stays, and applies to any concurrent additions that survive.
    void remove();
    /// Like remove(), for a key that has expired. Of many counters, it resets only some, since each takes a part of
    /// the delta. Call it again until the key has no types().
    void remove_expired();

    void add_member(std::string_view member) {
        change([&](auto&& open) { open.at(&slots::set).add(member); });
    }

    void remove_member(std::string_view member) {
        change([&](auto&& open) { open.at(&slots::set).remove(member); });
    }

    void set_field(std::string_view name, std::string_view text, const crdt::timestamp& time,
                   const crdt::shared_bytes* owner = nullptr);
    [[nodiscard]] bool count_field(std::string_view name, std::int64_t amount);
    void remove_field(std::string_view name);

private:
    friend redis_value;

    void remove_content();

    editor(redis_value& mine, redis_value& delta, const crdt::replica_id& here) noexcept
        : mine_(mine), delta_(delta), here_(here) {}

    /// Calls `change` with an editor of the slots.
    template <class Change>
    void change(Change&& change) {
        mine_.content_.edit(here_, delta_.content_, std::forward<Change>(change));
    }

    redis_value& mine_;
    redis_value& delta_;
    const crdt::replica_id& here_;
};

template <class Edit>
void redis_value::edit(const crdt::replica_id& here, redis_value& delta, Edit&& edit) {
    editor mutators(*this, delta, here);
    std::forward<Edit>(edit)(mutators);
}

static_assert(crdt::decomposable<redis_value> && crdt::foldable<redis_value> && crdt::retiring<redis_value> &&
              crdt::attributable<redis_value> && crdt::sliceable<redis_value> &&
              crdt::detail::has_plain_form<redis_value>);

/// Registers redis_value as version 2 of the type "redis_value".
void add_redis_value(phoenix::replication::type_registry& types,
                     phoenix::replication::durability kept = phoenix::replication::durability::interval);

} // namespace resp
