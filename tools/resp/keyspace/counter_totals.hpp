// The counters of a key and of its fields. crdt/detail/share_table.hpp defines shares, totals, floors, lanes and folds.
//
// A key's counter also numbers the writes of the key's deadline, in a third lane. For each replica, the lane's total is
// the number of its latest write. Writes up to the lane's floor were replaced. The times are stored in deadlines.hpp.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/unstable.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

extern template class phoenix::crdt::detail::share_table<3>;

namespace resp {

namespace crdt = phoenix::crdt;

/// One counter, as a replicated type (crdt/lattice.hpp).
class counter_totals {
public:
    using plain_form = crdt::detail::share_table<3>::plain_form;

    /// Returns `base` plus all increments and decrements that were not reset, clamped to the range of std::int64_t.
    [[nodiscard]] std::int64_t value(std::int64_t base) const noexcept;

    /// True if some increments or decrements were not reset, even if their sum is 0.
    [[nodiscard]] bool is_present() const noexcept { return !is_bottom() && shares_.is_present(); }

    /// Adds `amount` to the totals of the replica `here`, and joins the change into `delta`. A new share starts
    /// counting from the total `above`. Returns false and changes nothing if a total would exceed 64 bits.
    [[nodiscard]] bool count(const crdt::replica_id& here, std::int64_t amount, counter_totals& delta,
                             std::uint64_t above = 0);

    /// Removes everything that this state has counted, and joins the change into `delta`. The deadline stays.
    void reset(counter_totals& delta) {
        if (!is_bottom()) {
            shares_.reset(shares::up, delta.shares_);
            shares_.reset(shares::down, delta.shares_);
        }
    }

    /// Records a new write of the deadline. It replaces all earlier writes that this replica has seen. Returns the
    /// number of the new write, which is greater than `above`.
    std::uint64_t write_deadline(const crdt::replica_id& here, counter_totals& delta,
                                 std::uint64_t above = 0) {
        replace_deadlines(delta);
        return shares_.add(here, deadlines, 1, above, delta.shares_);
    }

    /// Removes the deadline, by marking all deadline writes that this replica has seen as replaced.
    void replace_deadlines(counter_totals& delta) {
        if (!is_bottom()) {
            shares_.reset(deadlines, delta.shares_);
        }
    }

    /// Like replace_deadlines(), but only for writes by earlier incarnations (runs) of the node `here`.
    void replace_former_deadlines(const crdt::replica_id& here, counter_totals& delta);

    /// Calls visit(replica, number) for each deadline write that was not replaced. Each replica has at most one.
    template <class Visitor>
    void for_each_deadline(Visitor&& visit) const {
        shares_.for_each_total(deadlines, visit);
    }

    // --- As in crdt::detail::share_table.

    [[nodiscard]] bool has_garbage() const noexcept { return shares_.has_garbage(); }

    [[nodiscard]] bool has_writes_of(const crdt::replica_id& writer) const noexcept {
        return shares_.has_writes_of(writer);
    }

    std::uint64_t collect(const counter_totals& stable, const crdt::replica_id& here, std::uint64_t above) {
        return is_bottom() ? 0 : shares_.collect(stable.shares_, here, above);
    }

    void keep_only(std::span<const crdt::replica_id> writers) { shares_.keep_only(writers); }

    void prepare_fold(const crdt::replica_id& here, counter_totals& delta) {
        shares_.prepare_fold(here, delta.shares_);
    }

    bool complete_fold(const crdt::replica_id& here, counter_totals& delta) {
        return shares_.complete_fold(here, delta.shares_);
    }

    void join(const counter_totals& theirs) { shares_.join(theirs.shares_); }

    void join(const plain_form& theirs) { shares_.join(theirs); }

    [[nodiscard]] counter_totals delta_and_merge(const counter_totals& theirs);
    [[nodiscard]] counter_totals delta_since(const counter_totals& theirs) const;
    [[nodiscard]] std::vector<counter_totals> decompose() const;

    [[nodiscard]] bool leq(const counter_totals& theirs) const noexcept {
        return shares_.leq(theirs.shares_);
    }

    [[nodiscard]] bool is_bottom() const noexcept { return shares_.is_bottom(); }

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const { return meter(shares_); }

    friend bool operator==(const counter_totals&, const counter_totals&) = default;

    void write(crdt::byte_writer& out) const { shares_.write(out); }

    [[nodiscard]] static counter_totals read(crdt::byte_reader& in);

    void write_content(crdt::byte_writer& out) const { shares_.write_content(out); }

    void explain(crdt::explanation& facts) const {
        shares_.explain(facts, shares::up, "increments");
        shares_.explain(facts, shares::down, "decrements");
    }

    void explain_deadlines(crdt::explanation& facts) const { shares_.explain(facts, deadlines, "writes"); }

private:
    using shares = crdt::detail::share_table<3>;

    /// The lane that numbers the writes of the deadline.
    static constexpr std::size_t deadlines = 2;

    shares shares_;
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

    /// Appends about `count` names of all() to `names`, with the cursors of crdt::or_map::scan().
    [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count,
                                     std::vector<std::string_view>& names) const;

    [[nodiscard]] std::size_t present() const noexcept {
        return counters_ != nullptr ? counters_->present : 0;
    }

    [[nodiscard]] bool count(std::string_view field, const crdt::replica_id& here, std::int64_t amount,
                             field_counters& delta, std::uint64_t above = 0);
    void reset(std::string_view field, field_counters& delta);
    void reset(field_counters& delta);
    /// Resets the next `count` counters. Successive calls go through all of them, and then start again.
    void reset_some(std::size_t count, field_counters& delta);

    // --- As in counter_totals, for each field.

    [[nodiscard]] bool has_garbage() const noexcept;
    [[nodiscard]] bool has_writes_of(const crdt::replica_id& writer) const noexcept;
    std::uint64_t collect(const field_counters& stable, const crdt::replica_id& here, std::uint64_t above);
    void keep_only(std::span<const crdt::replica_id> writers);
    void prepare_fold(const crdt::replica_id& here, field_counters& delta);
    void complete_fold(const crdt::replica_id& here, field_counters& delta);
    /// Like reset(), but also resets counters for which is_present() is false, to remove their incomplete folds.
    void reset_all(field_counters& delta);

    void join(const field_counters& theirs);
    /// Joins only the counter of one field.
    void join(const field_counters& theirs, std::string_view field);
    [[nodiscard]] field_counters delta_and_merge(const field_counters& theirs);
    [[nodiscard]] digest_type digest(std::uint64_t seed) const;
    [[nodiscard]] field_counters delta_since(const digest_type& theirs) const;
    [[nodiscard]] std::vector<field_counters> decompose() const;
    [[nodiscard]] field_counters slice(crdt::slice_cursor& cursor) const;
    [[nodiscard]] bool leq(const field_counters& theirs) const;

    [[nodiscard]] bool is_bottom() const noexcept { return all().empty(); }

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const {
        return counters_ != nullptr ? sizeof(counters) + meter(counters_->by_field) : 0;
    }

    friend bool operator==(const field_counters& a, const field_counters& b) { return a.all() == b.all(); }

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static field_counters read(crdt::byte_reader& in);

private:
    struct field_of {
        [[nodiscard]] const std::string& operator()(const table::value_type* entry) const noexcept {
            return entry->first;
        }
    };

    using name_table = crdt::detail::key_table<std::string, const table::value_type*, field_of>;

    struct counters {
        /// Adds an empty counter if the field has none. If this throws, nothing is added.
        [[nodiscard]] table::iterator find_or_add(std::string_view field);

        // See crdt::reclaimed_ptr.
        [[nodiscard]] bool is_large() const noexcept { return by_field.size() > freed_at_once; }

        bool free_some() noexcept;

        static constexpr std::size_t freed_at_once = 1024;

        table by_field;
        std::size_t present = 0;
        std::size_t with_garbage = 0;
        /// Points to the entries of `by_field`, for scan(). Null until index_names() has found many.
        std::unique_ptr<name_table> names;
        /// Follows the counter that was changed last, so that a pass in ascending order needs no searches.
        table::iterator next = by_field.end();
    };

    /// Creates `names` if it is needed. Only states are scanned, so decoded deltas and resets go without it.
    void index_names();

    /// Returns the result of collect() if that would drop all counters, and they are many. Changes nothing.
    [[nodiscard]] std::optional<std::uint64_t> collect_all(const crdt::replica_id& here,
                                                           std::uint64_t above) const;

    /// Precondition: the field's counter is present.
    void reset_present(std::string_view field, field_counters& delta);

    /// Returns the counters that have garbage, which are all that collect() needs.
    [[nodiscard]] field_counters garbage() const;

    /// Calls change(counter) with the counter of a field, which is created if needed. Updates the counts.
    template <class Change>
    decltype(auto) change(std::string_view field, Change&& change);

    /// Calls change(field, counter) for each counter. Updates the counts.
    template <class Change>
    void change_each(Change&& change);

    /// Calls write(counter, its_delta) for each counter, and joins the deltas into `delta`.
    template <class Write>
    void write_each(field_counters& delta, Write&& write);

    crdt::reclaimed_ptr<counters> counters_;
};

/// The digest of a hash's counters: the counters themselves if there are few, and otherwise their hashes.
struct field_counters_digest {
    field_counters listed;
    crdt::entry_hashes hashes;

    friend bool operator==(const field_counters_digest&, const field_counters_digest&) = default;
    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static field_counters_digest read(crdt::byte_reader& in);
};

} // namespace resp
