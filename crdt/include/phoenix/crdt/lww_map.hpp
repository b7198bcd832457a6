// A map that keeps, for each key, the write with the latest timestamp (LWW-Map).
//
//   lww_map<std::string, int> prices;      // lww_map<std::string, int, lww_bias::remove> prefers removals
//   auto delta = prices.put(here, "tea", 3, clock.now(wall_us));
//   delta.join(prices.remove(here, "milk", clock.now(wall_us)));
//   other.join(delta);
//   for (const auto& [key, value] : prices) { ... }
//
// The write with the latest timestamp wins. If a put and a removal have the same timestamp, the bias decides. Two puts
// or two removals with the same timestamp are ordered by replica, hash of the value and bytes of the value, so all
// replicas choose the same winner. A write that is older than the current one changes nothing and returns an empty
// delta. Take timestamps from a hybrid_clock that receives the timestamps of all other replicas; in a Phoenix node,
// call node::stamp(). Timestamps from the far future are accepted; lww_register.hpp explains why.
//
// A removal leaves a tombstone until compact(), to override older puts that arrive late. An or_map needs no tombstones.
//
// The time to look up or write a key, or to join a delta, does not depend on the map's size. Each entry takes at least
// 40 bytes besides its key and value. Source: M. Shapiro et al., A Comprehensive Study of Convergent and Commutative
// Replicated Data Types (2011), sections 3.2.1 and 3.3.3.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/detail/key_table.hpp>
#include <phoenix/crdt/detail/lww_map_digest.hpp>
#include <phoenix/crdt/detail/projected_iterator.hpp>
#include <phoenix/crdt/detail/remove_if.hpp>
#include <phoenix/crdt/detail/sorted_keys.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/write_stamp.hpp>
#include <phoenix/crdt/detail/writer_facts.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/slice.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

template <map_key Key, register_value Value, lww_bias Bias = lww_bias::add>
class lww_map {
    struct entry {
        Key key;
        write_stamp stamp;
        /// Empty for a removal.
        std::optional<value_slot<Value>> value;

        [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(key) + meter(value); }
    };

    struct key_of {
        [[nodiscard]] const Key& operator()(const entry& each) const noexcept { return each.key; }
    };

    using table = detail::key_table<Key, entry, key_of>;

public:
    static constexpr bool keeps_values = true;
    static constexpr bool has_tombstones = true;

    class editor;

    using digest_type = lww_map_digest<Key, Bias>;

    static constexpr lww_bias bias = Bias;

    struct item {
        const Key& key;
        const Value& value;
    };

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        const std::size_t all = meter(entries_);
        return meter.counts_garbage || entries_.empty() ? all : all - all / entries_.size() * tombstones();
    }

private:
    template <class...>
    friend class detail::converter;

    struct shape {
        [[nodiscard]] static bool wanted(const entry& each) noexcept { return each.value.has_value(); }

        [[nodiscard]] static item show(const entry& each) noexcept { return {each.key, *each.value}; }
    };

public:
    using value_type = item;
    using iterator = detail::projected_iterator<detail::checked_iterator<typename table::iterator>, shape>;

    struct operations {
        struct put {
            Key key;
            value_slot<Value> value;
            timestamp time;

            friend bool operator==(const put&, const put&) = default;

            void write(byte_writer& out) const {
                write_value(out, key);
                write_value(out, value);
                time.write(out);
            }

            [[nodiscard]] static put read(byte_reader& in) {
                Key key = read_value<Key>(in);
                auto value = read_value<value_slot<Value>>(in);
                return {std::move(key), std::move(value), timestamp::read(in)};
            }
        };

        struct remove {
            Key key;
            timestamp time;

            friend bool operator==(const remove&, const remove&) = default;

            void write(byte_writer& out) const {
                write_value(out, key);
                time.write(out);
            }

            [[nodiscard]] static remove read(byte_reader& in) {
                Key key = read_value<Key>(in);
                return {std::move(key), timestamp::read(in)};
            }
        };
    };

    using operation = std::variant<typename operations::put, typename operations::remove>;

    lww_map put(const replica_id& here, const Key& key, const Value& value, const timestamp& time) {
        detail::expect_ordered("put", key);
        detail::expect_within_limit(key);
        detail::expect_within_limit(value);
        return take_new({key, {time, here}, value});
    }

    /// Like put(), with the result of edit(Value&) on the key's value, or on Value() if the key is absent. Unknown
    /// members stay: see kept::update().
    template <std::invocable<Value&> Edit>
    lww_map update(const replica_id& here, const Key& key, Edit&& edit, const timestamp& time) {
        detail::expect_ordered("update", key);
        const entry* const found = entries_.find(key);
        if (found == nullptr) {
            detail::expect_no_unloaded_value();
        }
        value_slot<Value> next = found != nullptr && found->value ? *found->value : value_slot<Value>();
        update_slot<Value>(next, std::forward<Edit>(edit));
        detail::expect_within_limit(key);
        detail::expect_within_limit(next);
        return take_new({key, {time, here}, std::move(next)});
    }

    /// Removes the key. The removal wins over all puts with an earlier timestamp, even those that arrive later.
    lww_map remove(const replica_id& here, const Key& key, const timestamp& time) {
        detail::expect_ordered("remove", key);
        return take_new({key, {time, here}, std::nullopt});
    }

    /// Returns null if the key is absent. Valid until the map changes.
    [[nodiscard]] const Value* find(detail::sought<Key> key) const {
        const entry* const found = entries_.find(key);
        return found != nullptr && found->value ? &slot_value<Value>(*found->value) : nullptr;
    }

    [[nodiscard]] bool contains(detail::sought<Key> key) const { return find(key) != nullptr; }

    /// The time and replica of the last put or removal; null if the key is unknown. Valid until the map changes.
    [[nodiscard]] const write_stamp* stamp(detail::sought<Key> key) const {
        const entry* const found = entries_.find(key);
        return found != nullptr ? &found->stamp : nullptr;
    }

    [[nodiscard]] std::size_t size() const noexcept { return live_; }

    [[nodiscard]] bool empty() const noexcept { return live_ == 0; }

    [[nodiscard]] std::size_t tombstones() const noexcept { return entries_.size() - live_; }

    /// Iterates over the present keys and their values in unspecified order. Valid until the map changes.
    [[nodiscard]] iterator begin() const noexcept { return {entries_.checked_begin(), {}}; }

    [[nodiscard]] iterator end() const noexcept { return {}; }

    /// Calls visit(item) for about `count` entries, with the cursors and guarantees of or_set::scan().
    template <class Visitor>
    [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        return entries_.scan(cursor, count, [&](const entry& each) {
            if (shape::wanted(each)) {
                visit(shape::show(each));
            }
        });
    }

    /// Drops the tombstones that are also in `stable`. Every replica that may write again must have joined `stable`
    /// (lattice.hpp). After a tombstone is dropped, any put of its key must have a later timestamp than the tombstone.
    /// Otherwise, replicas that still have the tombstone hide the new value, but the other replicas show it.
    void compact(const lww_map& stable) {
        entries_.erase_if([&](const entry& each) {
            if (each.value) {
                return false;
            }
            const entry* const known = &stable == this ? &each : stable.entries_.find(each.key);
            return known != nullptr && compare(each, *known) <= 0;
        });
        PHOENIX_ASSERT(live_ <= entries_.size(), "compaction drops only tombstones", live_, entries_.size());
    }

    // --- The requirements of `removable` (gc.hpp).

    /// Removes each key at the earliest time that wins over its value. So puts with later timestamps survive.
    lww_map remove_all(const replica_id& here) {
        lww_map delta;
        for (auto each = entries_.begin(); delta.entries_.size() < live_; ++each) {
            if (const entry& put = *each; put.value) {
                const timestamp time = Bias == lww_bias::remove ? put.stamp.time : successor(put.stamp.time);
                delta.take({put.key, {time, here}, std::nullopt});
            }
        }
        join(delta);
        return delta;
    }

    [[nodiscard]] bool is_removed() const noexcept { return empty(); }

    [[nodiscard]] bool has_garbage() const noexcept { return tombstones() > 0; }

    /// The same as compact(): see gc.hpp.
    void collect(const lww_map& stable, const replica_id& /*here*/) { compact(stable); }

    // --- The requirements of `sliceable` (slice.hpp).

    [[nodiscard]] bool is_large(slice_purpose purpose) const noexcept {
        return (purpose == slice_purpose::transfer ? entries_.size() : live_) > unsliced_entries_max;
    }

    [[nodiscard, gnu::cold]] lww_map slice(slice_cursor& cursor) const {
        lww_map part;
        if (cursor.purpose == slice_purpose::collect) {
            for (const entry& each : entries_) {
                // One value shows that the map is not removed.
                if (!each.value || part.empty()) {
                    part.take(each);
                }
            }
            cursor.is_done = true;
            return part;
        }
        cursor.scan(entries_, [&](const entry& each) {
            if (cursor.purpose == slice_purpose::transfer) {
                part.take(each);
            } else if (each.value) {
                cursor.add_entry(each.key, each.stamp, each.value);
            }
        });
        return part;
    }

    // --- Other functions.

    void write_content(byte_writer& out) const {
        out.write_varint(live_);
        for (const entry* each : sorted()) {
            if (each->value) {
                write_entry(out, *each);
            }
        }
    }

    void join(const lww_map& theirs) {
        if (this != &theirs) {
            entries_.reserve(theirs.entries_.size());
            for (const entry& each : theirs.entries_) {
                take(each);
            }
        }
    }

    [[nodiscard]] lww_map delta_and_merge(const lww_map& theirs) {
        lww_map fresh;
        if (this != &theirs) {
            for (const entry& each : theirs.entries_) {
                if (take(each)) {
                    fresh.take(each);
                }
            }
        }
        return fresh;
    }

    /// See diff.hpp.
    [[nodiscard]] map_diff<Key, Value> join_and_diff(const lww_map& delta) {
        map_diff<Key, Value> changes;
        for (const entry& each : delta.entries_) {
            const entry* const mine = entries_.find(each.key);
            if (mine == nullptr || compare(each, *mine) > 0) {
                detail::add_entry(changes, each.key, find(each.key), delta.find(each.key));
            }
        }
        detail::sort_by_key(changes);
        join(delta);
        return changes;
    }

    [[nodiscard]] map_diff<Key, Value> diff_to(const lww_map& after) const {
        return detail::diff_maps<map_diff<Key, Value>>(
            *this, after, [](const lww_map& map, const Key& key) { return map.find(key); });
    }

    [[nodiscard]] bool leq(const lww_map& theirs) const {
        return std::ranges::all_of(entries_, [&](const entry& each) {
            const entry* const found = theirs.entries_.find(each.key);
            return found != nullptr && compare(each, *found) <= 0;
        });
    }

    [[nodiscard]] bool is_bottom() const noexcept { return entries_.empty(); }

    [[nodiscard]] digest_type digest(std::uint64_t seed = 0) const {
        digest_type made;
        if (entries_.size() > entry_hashes::most_listed) {
            made.hashes = entry_hashes(entries_, seed, write_hashed);
            return made;
        }
        made.marks.reserve(entries_.size());
        for (const entry* each : sorted()) {
            made.marks.push_back(mark(*each));
        }
        return made;
    }

    [[nodiscard]] lww_map delta_since(const digest_type& theirs) const {
        lww_map delta;
        if (!theirs.hashes.empty()) {
            theirs.hashes.for_each_different(entries_, write_hashed,
                                             [&](const entry& each) { delta.take(each); });
            return delta;
        }
        for (const entry& each : entries_) {
            const auto* const known = theirs.find(each.key);
            if (known == nullptr || known->loses_to(mark(each))) {
                delta.take(each);
            }
        }
        return delta;
    }

    [[nodiscard]] std::vector<lww_map> decompose() const {
        std::vector<lww_map> parts;
        for (const entry* each : sorted()) {
            parts.emplace_back().take(*each);
        }
        return parts;
    }

    lww_map apply(const replica_id& here, const operation& what) {
        return std::visit(
            [&]<class What>(const What& each) {
                if constexpr (std::is_same_v<What, typename operations::put>) {
                    detail::expect_ordered("put", each.key);
                    return take_new({each.key, {each.time, here}, each.value});
                } else {
                    return remove(here, each.key, each.time);
                }
            },
            what);
    }

    void explain(explanation& facts) const {
        for (const entry* each : sorted()) {
            facts.path.push_back(value_text(each->key));
            if (each->value) {
                facts.add(explanation::verdict::stands, value_text(*each->value),
                          "last put " + to_string(each->stamp));
            } else {
                facts.add(explanation::verdict::gone, {}, "removed " + to_string(each->stamp));
            }
            facts.path.pop_back();
        }
    }

    friend bool operator==(const lww_map& a, const lww_map& b) {
        return a.entries_.size() == b.entries_.size() && a.live_ == b.live_ &&
               std::ranges::all_of(a.entries_, [&](const entry& each) {
                   const entry* const found = b.entries_.find(each.key);
                   return found != nullptr && compare(each, *found) == 0;
               });
    }

    void write(byte_writer& out) const {
        out.write_varint(entries_.size());
        for (const entry* each : sorted()) {
            write_entry(out, *each);
        }
    }

    [[nodiscard]] static lww_map read(byte_reader& in) {
        lww_map made;
        detail::ascending_reader<Key> keys;
        for (std::size_t left = in.read_count(5, "keys"); left > 0; --left) {
            entry found{keys.next(in), {}, {}};
            found.stamp = write_stamp::read(in);
            found.value = read_value<std::optional<value_slot<Value>>>(in);
            made.take(found);
        }
        return made;
    }

private:
    /// The greatest timestamp has no successor, and is returned as it is.
    [[nodiscard]] static timestamp successor(const timestamp& time) noexcept {
        return std::max(time, time.logical + 1 != 0 ? timestamp{time.wall_us, time.logical + 1}
                                                    : timestamp{time.wall_us + 1, 0});
    }

    static void write_entry(byte_writer& out, const entry& each) {
        write_value(out, each.key);
        each.stamp.write(out);
        write_value(out, each.value);
    }

    /// Writes an entry for entry_hashes.
    static std::size_t write_hashed(byte_writer& out, const entry& each) {
        write_value(out, each.key);
        const std::size_t key_size = out.size();
        each.stamp.write(out);
        write_value(out, each.value);
        return key_size;
    }

    [[nodiscard]] static std::strong_ordering compare(const entry& a, const entry& b) {
        const auto by_stamp =
            compare_writes<Bias>(a.stamp, a.value.has_value(), b.stamp, b.value.has_value());
        if (by_stamp != 0 || !a.value || detail::same_value(*a.value, *b.value)) {
            return by_stamp;
        }
        return detail::compare_values(*a.value, *b.value);
    }

    [[nodiscard]] static auto mark(const entry& of) {
        return typename digest_type::write_mark{
            of.key, of.stamp, of.value ? std::optional(bytes_hash(*of.value)) : std::nullopt};
    }

    [[nodiscard]] auto sorted() const { return detail::sorted_entries(entries_, key_of()); }

    /// Joins one write. Returns true if it wins.
    bool take(const entry& write) {
        const auto [mine, is_new] = entries_.insert(write);
        if (!is_new) {
            if (compare(write, mine) <= 0) {
                return false;
            }
            // Copy first, so that an exception changes nothing.
            std::optional<value_slot<Value>> value = write.value;
            live_ -= mine.value ? 1 : 0;
            mine.stamp = write.stamp;
            mine.value = std::move(value);
        }
        live_ += write.value ? 1 : 0;
        return true;
    }

    lww_map take_new(const entry& write) {
        // Make the delta first: if a copy throws, this map must not keep a write that other replicas never get.
        lww_map delta;
        delta.take(write);
        if (!take(write)) [[unlikely]] {
            delta = lww_map();
        }
        return delta;
    }

    table entries_;
    std::size_t live_ = 0;
};

template <map_key Key, register_value Value, lww_bias Bias>
class lww_map<Key, Value, Bias>::editor : public detail::state_editor<lww_map> {
public:
    using detail::state_editor<lww_map>::state_editor;

    void put(const Key& key, const Value& value, const timestamp& time) {
        this->call(&lww_map::put, key, value, time);
    }

    template <std::invocable<Value&> Edit>
    void update(const Key& key, Edit&& edit, const timestamp& time) {
        this->delta().join(this->state().update(this->here(), key, std::forward<Edit>(edit), time));
    }

    void remove(const Key& key, const timestamp& time) { this->call(&lww_map::remove, key, time); }

    /// Removes the keys for which is_removed(key, value) or is_removed(item) is true, and returns their number.
    template <class Predicate>
    std::size_t remove_if(Predicate is_removed, const timestamp& time) {
        return detail::remove_each(*this, detail::matching_keys<Key>(this->state(), is_removed), time);
    }
};

} // namespace phoenix::crdt
