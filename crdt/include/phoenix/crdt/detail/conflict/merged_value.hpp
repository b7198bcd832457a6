// A `value` that is kept as a CRDT, so that the strategies that merge changes need no common ancestor.
//
//   merged_value visits, delta;
//   assign(visits, delta, counter_merge(), value(5), here, now);    // records +5
//   theirs.join(delta);
//   read(theirs, counter_merge()).content;                          // the sum of all recorded differences
//
// A three-way merge needs one value from which all concurrent writes derive. Writers that keep exchanging their writes
// have no such value: each pair of them shares a different past. So a write records its difference from the value that
// its writer sees. Numbers get a counter, and each element, key and list item gets a register of its own. A strategy's
// merge_plan says which kinds of values are split in this way.
//
// - Integers and finite reals are added without rounding, in any order. A real is rounded once, when it is read.
// - An item of a list keeps its identity when it moves, and a move does not undo a concurrent removal. Items that a
//   writer inserts in a row stay together. An item that was changed in place counts as removed and inserted.
// - A removal takes away what its writer has seen. A concurrent change survives, without the removed data.
// - If concurrent writes give a part different kinds, the last writer's kind counts.
#pragma once

#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/resettable_counter.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict::detail {

/// The place of an item in a list. Positions are compared lexicographically, and there is one between any two.
using list_position = std::vector<std::pair<std::int64_t, dot>>;

struct merged_part {
    static constexpr bool is_canonical = true;

    /// If true, `content` only shows the kind. The number or the elements are in further parts.
    bool is_split = false;
    value content = {};
    /// Empty unless the part is an item of a list, or a move of one.
    list_position position = {};

    friend bool operator==(const merged_part&, const merged_part&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static merged_part read(byte_reader& in);
};

/// Both maps are keyed by the path from the whole value to a part.
struct merged_parts {
    or_map_store<std::string, causal_register_store<merged_part>> parts;
    or_map_store<std::string, resettable_counter_store> digits;

    static constexpr auto fields() {
        return std::tuple(field("parts", &merged_parts::parts), field("digits", &merged_parts::digits));
    }
};

using merged_value = composite<merged_parts>;

struct merged_reading {
    /// Empty if nothing was written. A part that is in conflict has its latest write.
    std::optional<value> content;
    /// The reason why a part is in conflict; empty if none is.
    std::string conflict;
    /// For each replica with a write in conflict: the whole value, as it is if that replica's writes win.
    std::vector<sibling<value>> choices;
};

/// Returns a number that identifies the parts which a plan splits. A value must always follow one plan: a whole number
/// would otherwise become a change, once for each writer that splits it.
[[nodiscard]] std::uint64_t fingerprint_of(const merge_plan* plan);

/// The strategies for parts that are not split get the name and the metadata of `about`. Throws decode_error if a path
/// is malformed.
[[nodiscard]] merged_reading read(const merged_value& state, const strategy<value>& rule,
                                  const context<value>& about = {});

/// Changes `state` so that it reads as `next`, and joins the change into `delta`. Ends any conflict.
void assign(merged_value& state, merged_value& delta, const strategy<value>& rule, const value& next,
            const replica_id& here, const timestamp& time, const context<value>& about = {});

} // namespace phoenix::crdt::conflict::detail
