// The replicated form of a plain value: a register that keeps concurrent writes, which a strategy combines on reading.
//
//   const resolved_value now = resolve(stored, rules, key);
//   stored.edit(here, delta, [&](auto target) { target.set(next_write(stored, rules, now, node, bytes), time); });
//
// Values are held as bytes, so that all plain types share one object type, and so that a value of a wrong type is an
// error of one field only. A resolution is not written back: equal writes give equal values on all nodes.
//
// Some strategies need the value from which the concurrent writes were derived. For these, each write carries the
// latest value that it has seen from each other node, and the latest combination of concurrent writes. After a
// partition into two sides, the last value that both sides shared is among these: the side that does not contain that
// value's writer cannot have replaced it.
#pragma once

#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/admin/field_conflict.hpp>
#include <phoenix/replication/agents/core/field_slot.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents::detail {

struct value_version {
    /// The node that wrote the value; 0 for a combination of concurrent writes.
    std::uint64_t writer = 0;
    /// Counts the writes of each node that led to the value.
    crdt::version_vector clock;
    encoded_value bytes;

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const { return meter(clock) + meter(bytes); }

    friend bool operator==(const value_version&, const value_version&) = default;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static value_version read(crdt::byte_reader& in);
};

/// The past of a write, for strategies that need a common ancestor.
struct write_history {
    static constexpr std::size_t ancestors_max = 8;

    /// Counts the writes of each node that led to the value, including this one.
    crdt::version_vector clock;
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
    /// Null if the strategy needs no ancestor. Copies share it.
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

struct register_write {
    crdt::dot by;
    crdt::timestamp time;
    written_value value;
};

/// Returns the concurrent writes that count, in the latest version.
[[nodiscard]] std::vector<register_write> effective_writes(const value_register& stored,
                                                           const value_rules& rules);

/// Converts a write to the previous version. Throws `refusal` if that cannot express it.
[[nodiscard]] written_value to_previous(written_value latest, const value_rules& rules);

struct resolved_value {
    /// Empty if the register is. While a conflict is unresolved, the latest write.
    std::optional<encoded_value> bytes;
    /// The reason why the strategy found no value; empty if there is no unresolved conflict.
    std::string conflict;
    /// False if the value was written with another type.
    bool has_expected_type = true;
};

/// `object` is the name that the strategy sees.
[[nodiscard]] resolved_value resolve(const value_register& stored, const value_rules& rules,
                                     std::string_view object);

/// Returns the write that replaces the contents of `stored`. `before` is the result of resolve() for `stored`.
[[nodiscard]] written_value next_write(const value_register& stored, const value_rules& rules,
                                       const resolved_value& before, node_id node, std::string_view bytes);

/// Returns a number that identifies the writes in a register.
[[nodiscard]] std::uint64_t ticket_of(const value_register& stored);

[[nodiscard]] std::vector<field_conflict::write> writes_of(const value_register& stored,
                                                           const value_rules& rules);

} // namespace phoenix::replication::agents::detail
