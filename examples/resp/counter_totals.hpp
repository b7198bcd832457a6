// Counters that can be reset. A counter stores two totals, added and subtracted, for each incarnation (process) of a
// node. Each total has a floor: the part that resets have removed. These numbers only grow, and states are merged by
// taking the maximum of each, so a duplicate delta has no effect.
//
// A floor never exceeds its total, since a reset sends each floor together with its total.
//
// The counter of a key also has a total and a floor for the key's deadline. The total counts how often the deadline was
// written, and the floor how many of those writes were replaced. deadlines.hpp stores the deadlines themselves.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/entry_hashes.hpp>
#include <phoenix/crdt/max_map.hpp>
#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

namespace crdt = phoenix::crdt;

/// One counter, as a replicated type (crdt/lattice.hpp).
class counter_totals {
public:
    /// Returns `base` plus all counts that no reset has removed, limited to the range of 64 bits.
    [[nodiscard]] std::int64_t value(std::int64_t base) const noexcept;

    /// True if there are counts that no reset has removed, even if their sum is 0.
    [[nodiscard]] bool is_present() const noexcept;

    /// Adds `amount` to the totals of the replica `here`, and joins the change into `delta`. Returns false
    /// and changes nothing if a total would exceed 64 bits.
    [[nodiscard]] bool count(const crdt::replica_id& here, std::int64_t amount, counter_totals& delta);

    /// Removes everything that this state has counted, and joins the change into `delta`. The deadline stays.
    void reset(counter_totals& delta) {
        write_off(up, delta);
        write_off(down, delta);
    }

    /// Marks all writes of the deadline seen here as replaced, counts a new write, and returns the new write's number.
    std::uint64_t write_deadline(const crdt::replica_id& here, counter_totals& delta);

    /// Removes the deadline: marks all of its writes seen here as replaced.
    void replace_deadlines(counter_totals& delta) { write_off(deadlines, delta); }

    /// Calls visit(replica, number) for the writes of the deadline that were not replaced: at most one per replica.
    template <class Visitor>
    void for_each_deadline(Visitor&& visit) const {
        for (const auto& each : numbers_) {
            if (rest(each.total, deadlines) > 0) {
                visit(each.key, each.total[deadlines]);
            }
        }
    }

    void join(const counter_totals& theirs) { numbers_.join(theirs.numbers_); }

    [[nodiscard]] counter_totals delta_and_merge(const counter_totals& theirs);
    /// Returns the numbers that are higher here than in `theirs`.
    [[nodiscard]] counter_totals delta_since(const counter_totals& theirs) const;
    [[nodiscard]] std::vector<counter_totals> decompose() const;

    [[nodiscard]] bool leq(const counter_totals& theirs) const noexcept {
        return numbers_.leq(theirs.numbers_);
    }

    [[nodiscard]] bool is_bottom() const noexcept { return numbers_.empty(); }

    friend bool operator==(const counter_totals&, const counter_totals&) = default;
    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static counter_totals read(crdt::byte_reader& in);

    /// Writes the counts that no reset has removed, as totals with their floors. Leaves out the deadline.
    void write_content(crdt::byte_writer& out) const;

private:
    using numbers = crdt::max_map<crdt::replica_id, 6>;

    /// The indexes of the totals. The floor of each total has the next index.
    static constexpr std::size_t up = 0;
    static constexpr std::size_t down = 2;
    static constexpr std::size_t deadlines = 4;

    /// Returns a total minus its floor.
    [[nodiscard]] static std::uint64_t rest(const numbers::totals& of, std::size_t total) noexcept {
        return of[total] - of[total + 1];
    }

    /// Raises the floors to their totals. Most keys have no counts, so the check for that is inline.
    void write_off(std::size_t total, counter_totals& delta) {
        if (!numbers_.empty()) {
            raise_floors(total, delta);
        }
    }

    void raise_floors(std::size_t total, counter_totals& delta);

    numbers numbers_;
};

struct field_counters_digest;

/// The counters of a hash's fields, by field. Also a replicated type. Allocates nothing while there are no counters.
class field_counters {
public:
    using table = std::map<std::string, counter_totals, std::less<>>;
    using digest_type = field_counters_digest;

    field_counters() = default;
    field_counters(const field_counters& other);
    field_counters(field_counters&&) noexcept = default;
    field_counters& operator=(const field_counters& other);
    field_counters& operator=(field_counters&&) noexcept = default;
    ~field_counters() = default;

    [[nodiscard]] const counter_totals* find(std::string_view field) const;

    /// All counters by field, including those that were reset.
    [[nodiscard]] const table& all() const noexcept;

    [[nodiscard]] std::size_t present() const noexcept {
        return counters_ != nullptr ? counters_->present : 0;
    }

    [[nodiscard]] bool count(std::string_view field, const crdt::replica_id& here, std::int64_t amount,
                             field_counters& delta);
    void reset(std::string_view field, field_counters& delta);
    void reset(field_counters& delta);

    void join(const field_counters& theirs);
    [[nodiscard]] field_counters delta_and_merge(const field_counters& theirs);
    [[nodiscard]] digest_type digest(std::uint64_t seed) const;
    [[nodiscard]] field_counters delta_since(const digest_type& theirs) const;
    [[nodiscard]] std::vector<field_counters> decompose() const;
    [[nodiscard]] bool leq(const field_counters& theirs) const;

    [[nodiscard]] bool is_bottom() const noexcept { return all().empty(); }

    friend bool operator==(const field_counters& a, const field_counters& b) { return a.all() == b.all(); }

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static field_counters read(crdt::byte_reader& in);

private:
    struct counters {
        table by_field;
        std::size_t present = 0;
    };

    /// Calls change(counter) with the counter of a field, which is created if needed, and updates `present`.
    template <class Change>
    decltype(auto) change(std::string_view field, Change&& change);

    std::unique_ptr<counters> counters_;
};

/// The digest of a hash's counters: a copy if it has few counters, and otherwise a crdt::entry_hashes.
struct field_counters_digest {
    field_counters listed;
    crdt::entry_hashes hashes;

    friend bool operator==(const field_counters_digest&, const field_counters_digest&) = default;
    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static field_counters_digest read(crdt::byte_reader& in);
};

} // namespace resp
