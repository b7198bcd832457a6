// The replicated forms of a plain value.
//
//   const resolved_value now = resolve(stored, rules, key);
//   stored.edit(here, delta, [&](auto target) { target.set(next_write(stored, rules, now, node, bytes), time); });
//
// A strategy that merges changes keeps the value as a CRDT (crdt/detail/conflict/merged_value.hpp). All others keep it in a
// register of concurrent writes, among which they decide on reading. A decision is not written back: equal writes give
// equal values on all nodes. The register holds bytes, so that all plain types share one object type, and so that a
// value of a wrong type is an error of one field only.
//
// A strategy function may want the value from which the concurrent writes were derived. So each write carries the latest
// value that it has seen from each other node, and the latest combination of concurrent writes. After a partition into
// two sides, the last value that both sides shared is among these: the side that does not contain that value's writer
// cannot have replaced it. A value counts as the ancestor only if the clocks prove that the writes share nothing else.
#pragma once

#include <phoenix/crdt/detail/conflict/merged_value.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/detail/agents/field_slot.hpp>
#include <phoenix/replication/inspection.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents::detail {

using crdt::conflict::detail::merged_value;

struct value_version {
    /// The node that wrote the value; 0 for a combination of concurrent writes.
    std::uint64_t writer = 0;
    /// The dots of the writes that led to the value.
    crdt::version_vector clock;
    encoded_value bytes;

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const { return meter(clock) + meter(bytes); }

    friend bool operator==(const value_version&, const value_version&) = default;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static value_version read(crdt::byte_reader& in);
};

/// The past of a write.
struct write_history {
    static constexpr std::size_t ancestors_max = 8;
    /// Each restart of a writer adds an entry to the clock. A clock with more entries is cut, and begins a new lineage.
    static constexpr std::size_t replicas_max = 32;

    write_kind kind = write_kind::set;
    /// The dots of the earlier writes that led to this one.
    crdt::version_vector seen;
    /// Identifies the writes at which `seen` was cut, or removed; 0 if it is complete. Only the clocks of one lineage
    /// show all that their writes share.
    std::uint64_t lineage = 0;
    /// Empty unless the strategy is a function.
    std::vector<value_version> ancestors;

    friend bool operator==(const write_history&, const write_history&) = default;
};

struct written_value {
    static constexpr bool is_canonical = true;
    /// The `writer` of a value that was only converted to a new version. Any concurrent write prevails over it.
    static constexpr node_id converter = 0;

    /// A hash of the value's outermost type and of its version. It also applies to the ancestors.
    std::uint64_t type = 0;
    node_id writer = 0;
    encoded_value bytes;
    /// Null unless value_rules::keeps_history. Copies share it.
    std::shared_ptr<const write_history> past;

    /// Returns an empty history if `past` is null.
    [[nodiscard]] const write_history& history() const noexcept;

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const {
        return meter(bytes) + (past != nullptr ? sizeof(write_history) + meter(past->ancestors) : 0);
    }

    friend bool operator==(const written_value& one, const written_value& other);

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static written_value read(crdt::byte_reader& in);
};

using value_register = crdt::causal_register<written_value>;

struct resolved_value {
    struct choice {
        node_id writer;
        crdt::dot by;
        crdt::timestamp time;
        encoded_value bytes;
    };

    /// Empty if the field is. While a conflict is unresolved, the latest write.
    std::optional<encoded_value> bytes;
    /// False if the value was written with another type.
    bool has_expected_type = true;
    /// The reason why the strategy found no value, and the writes in conflict. Both are empty without a conflict.
    std::string conflict = {};
    std::vector<choice> choices = {};

    /// Returns a number that identifies `choices`.
    [[nodiscard]] std::uint64_t ticket() const;
};

/// `key` is that of field_slot.
[[nodiscard]] resolved_value resolve(const value_register& stored, const value_rules& rules,
                                     std::string_view key);
[[nodiscard]] resolved_value resolve(const merged_value& stored, const value_rules& rules,
                                     std::string_view key);

/// Like resolve(), for a cell of a plain value. Ignores its deadline.
[[nodiscard]] resolved_value resolve(const stored_object& object, const value_rules& rules);

/// Returns the conflict of a field, as its users see it; nothing if there is none.
[[nodiscard]] std::optional<field_conflict> conflict_in(const resolved_value& found, const value_rules& rules,
                                                        std::string_view key);

/// Returns the write that replaces the contents of `stored`. `before` is the result of resolve() for `stored`.
[[nodiscard]] written_value next_write(const value_register& stored, const value_rules& rules,
                                       const resolved_value& before, node_id node, write_kind kind,
                                       std::string_view bytes);

/// Converts a write to the previous version. Throws `refusal` if that cannot express it.
[[nodiscard]] written_value to_previous(written_value latest, const value_rules& rules);

/// Throws `refusal` if a merged value has a number under a key for which the strategy names no rule. Such a number may
/// be a count, whose changes must add up, or a size or an id, whose changes must not.
void refuse_unnamed_numbers(std::string_view bytes, const value_rules& rules);

/// Changes `stored` so that it reads as `bytes`, and joins the change into `delta`.
void assign(merged_value& stored, merged_value& delta, const value_rules& rules, std::string_view key,
            std::string_view bytes, const crdt::replica_id& here, const crdt::timestamp& time);

} // namespace phoenix::replication::agents::detail
