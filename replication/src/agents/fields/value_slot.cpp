#include <phoenix/replication/detail/agents/value_slot.hpp>

#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "agents/fields/value_register.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <tuple>

namespace phoenix::replication::agents::detail {

namespace {

using value_cells = cell_type_of<value_register>;

void refuse_large_value(const object_store& store, const encoded_value& value) {
    try {
        store.value_limit().check(value.size());
    } catch (const std::system_error& e) {
        throw refusal(e.code(), e.what());
    }
}

/// Precondition: the source is in the store or in the group.
[[nodiscard]] resolved_value resolve_at(const field_source& source, const field_slot& slot) {
    const value_rules& rules = slot.definition().values;
    return source.object != nullptr ? resolve(*source.object, rules)
                                    : resolve(decode_state<value_register>(source.bytes), rules, slot.key());
}

/// A cache entry is a written_value::type, followed by the value. Returns nothing for another type.
[[nodiscard]] std::optional<encoded_value> cached_value(encoded_view entry, const value_rules& rules) {
    if (entry.size() < sizeof(rules.type)) {
        return std::nullopt;
    }
    const std::uint64_t type = crdt::byte_reader(entry).read_fixed64();
    const std::string_view bytes = text_of(entry).substr(sizeof(type));
    if (rules.conversion && type == rules.previous_type) {
        return rules.conversion->up(bytes);
    }
    return type == rules.type ? std::optional(encoded_value(bytes)) : std::nullopt;
}

/// Returns a value as a cache entry, in the version that is in use.
[[nodiscard]] encoded_value to_entry(std::string_view value, const field_slot& slot) {
    const value_rules& rules = slot.definition().values;
    const bool is_previous = slot.writes_previous();
    crdt::byte_writer type;
    type.write_fixed64(is_previous ? rules.previous_type : rules.type);
    encoded_value made(text_of(type.bytes()));
    return is_previous ? made.append(rules.conversion->down_exactly(value)) : made.append(value);
}

/// Returns the written_value::type for a shape. It stays the same if structs are renamed or gain members.
[[nodiscard]] std::uint64_t value_type_of(const std::string& shape, std::uint32_t version) {
    const std::size_t bracket = shape.find_first_of("<{");
    return type_id(bracket != shape.npos && shape[bracket] == '{' ? "struct" : shape.substr(0, bracket),
                   version);
}

/// Returns a write in the version that is in use.
[[nodiscard]] written_value in_written_version(written_value&& latest, const field_slot& slot) {
    return slot.writes_previous() ? to_previous(std::move(latest), slot.definition().values)
                                  : std::move(latest);
}

} // namespace

void any_value_slot::define(field_definition& field) {
    namespace conflict = crdt::conflict;
    value_rules& rules = field.values;

    rules.type = value_type_of(field.shape, rules.version);
    if (rules.conversion) {
        rules.previous_type = value_type_of(rules.conversion->previous_shape, rules.version - 1);
    }
    rules.kind = field.declared.conflicts();
    rules.show = [show = std::move(rules.show)](const encoded_value& bytes) {
        try {
            return show(bytes);
        } catch (const crdt::decode_error&) {
            return fmt::format("({} unreadable bytes)", bytes.size());
        }
    };
    if (rules.kind == conflict_strategy::semantic ||
        (rules.kind == conflict_strategy::vector_clock && rules.has_semantics)) {
        rules.strategy = on_bytes(conflict::semantic<conflict::value>());
    } else if (rules.kind == conflict_strategy::vector_clock) {
        // The register keeps only the causally latest writes. For this type, `semantic` picks the last of them.
        rules.kind = conflict_strategy::last_writer;
    }
    rules.is_merged = field.has_cells() && rules.strategy.plan != nullptr;
    rules.keeps_history =
        field.has_cells() && !rules.is_merged && rules.kind != conflict_strategy::last_writer;
    if (!rules.is_merged) {
        field.cells = std::make_unique<value_cells>();
        return;
    }
    if (rules.conversion) {
        throw_error(
            errc::invalid_options,
            fmt::format(
                "the field {}: expected no conversion, since the strategy {} keeps changes instead of "
                "values: add a field with a new name, and copy the values",
                field.name, rules.strategy.name));
    }
    field.cells = std::make_unique<cell_type_of<merged_value>>();
}

// --- Updates.

void any_value_slot::any_operation::check(const resolved_value& before) {
    if (!before.conflict.empty()) {
        throw refusal(errc::conflict,
                      "the field has concurrent values: call resolve() first (" + before.conflict + ")");
    }
    if (!before.has_expected_type && !is_blind()) {
        throw refusal(errc::unknown_type, std::string(wrong_type_advice) + "; set() replaces the value");
    }
}

std::string_view any_value_slot::any_operation::rewrite_validly(const std::optional<encoded_value>& before) {
    const value_rules& rules = slot_.definition().values;
    const std::string_view after = rewrite(before);
    if (rules.strategy.check && is_modification) {
        const bool is_step = kind() == write_kind::set || kind() == write_kind::update;
        const encoded_value* const from = !is_step ? nullptr : before ? &*before : &rules.initial;
        if (const std::optional<std::string> complaint = rules.strategy.check(from, encoded_value(after))) {
            throw refusal(errc::invalid_request, fmt::format("the strategy {} rejects the value: {}",
                                                             rules.strategy.name, *complaint));
        }
    }
    return after;
}

template <class Register>
written_value any_value_slot::any_operation::replace(const Register& stored, node_id writer) {
    const value_rules& rules = slot_.definition().values;
    if (is_blind() && stored.size() <= 1 && rules.kind == conflict_strategy::last_writer &&
        !rules.conversion) {
        return {rules.type, writer, encoded_value(rewrite(std::nullopt)), nullptr};
    }
    resolved_value before = resolve(stored, rules, slot_.key());
    check(before);
    if (!before.has_expected_type) {
        before.bytes.reset();
    }
    const std::string_view after = rewrite_validly(before.bytes);
    return in_written_version(next_write(stored, rules, before, writer, kind(), after), slot_);
}

void any_value_slot::any_operation::apply_to_merged(const cell_change& context) {
    const value_rules& rules = slot_.definition().values;
    if (is_blind()) {
        throw refusal(
            errc::invalid_request,
            fmt::format("the strategy {} merges changes, so concurrent calls of set() would add up: make "
                        "the change with update(), or choose last_writer",
                        rules.strategy.name));
    }
    const bool exists = context.before != nullptr && !context.before->is_expired(context.now);
    const resolved_value before = exists ? resolve(*context.before, rules) : resolved_value();
    check(before);
    const encoded_value after(rewrite_validly(before.bytes));
    if (!is_modification) {
        return;
    }
    refuse_large_value(context.store, after);
    refuse_unnamed_numbers(after, rules);
    const crdt::timestamp time = context.store.stamp();
    context.store.edit<cell<merged_value>>(slot_.key(), [&](const cell<merged_value>::editor& target) {
        target.change(context.now, context.deadline, context.time,
                      [&](merged_value& state, merged_value& delta) {
                          assign(state, delta, rules, slot_.key(), after, target.here, time);
                      });
    });
}

void any_value_slot::any_operation::apply_to_cell(const cell_change& context) {
    if (slot_.definition().values.is_merged) {
        return apply_to_merged(context);
    }
    // The user's function runs first, so that an exception leaves the cell as it was.
    const cell<value_register>* const found =
        context.before != nullptr ? &value_cells::cell_in(*context.before) : nullptr;
    const bool exists = found != nullptr && context.now < found->deadline();
    const bool is_edit = kind() != write_kind::set;
    if (is_edit && (!exists || found->is_empty())) {
        try {
            crdt::detail::expect_no_unloaded_value(&context.store.facts());
        } catch (const std::system_error& e) {
            throw refusal(e.code(), e.what());
        }
    }
    written_value next =
        exists ? replace(found->state(), context.time.node) : replace(value_register(), context.time.node);
    if (!is_modification) {
        return;
    }
    refuse_large_value(context.store, next.bytes);
    const crdt::timestamp time = context.store.stamp();
    context.store.edit<cell<value_register>>(slot_.key(), [&](const cell<value_register>::editor& target) {
        target.change(context.now, context.deadline, context.time,
                      [&](value_register& state, value_register& delta) {
                          state.edit(target.here, delta, [&](auto stored) {
                              stored.set(std::move(next), is_edit ? crdt::detail::time_of_edit(time) : time);
                          });
                      });
    });
}

encoded_state any_value_slot::any_operation::apply_to_raft(encoded_view bytes,
                                                           const crdt::replica_id& writer) {
    auto stored = decode_state<value_register>(bytes);
    written_value next = replace(stored, slot_.node());
    if (!is_modification) {
        return {bytes.begin(), bytes.end()};
    }
    (void)stored.set(writer, std::move(next), slot_.stamp());
    crdt::byte_writer& out = slot_.buffer();
    out.clear();
    crdt::encode(out, stored);
    return {out.bytes().begin(), out.bytes().end()};
}

encoded_state any_value_slot::any_operation::apply_to_cached(encoded_view entry) {
    const encoded_value made = to_entry(rewrite(cached_value(entry, slot_.definition().values)), slot_);
    return {view_of(made).begin(), view_of(made).end()};
}

bool any_value_slot::any_operation::describe(cell_edit& edit, const cell_base* base) {
    if (base == nullptr && !is_blind()) {
        return false;
    }
    std::string_view after;
    if (is_blind()) {
        after = rewrite(std::nullopt);
    } else {
        const resolved_value before =
            base->is_expired ? resolved_value() : resolve(base->cell, slot_.definition().values);
        check(before);
        after = rewrite_validly(before.has_expected_type ? before.bytes : std::nullopt);
    }
    if (is_modification) {
        edit = {cell_edit::action::value, {to_entry(after, slot_)}, kind()};
    }
    return true;
}

/// The write of another node. Unless it is blind, that node has checked it against the present state.
class any_value_slot::received final : public any_operation {
public:
    received(any_value_slot& slot, write_kind call, encoded_value value) noexcept
        : any_operation(slot), kind_(call), value_(std::move(value)) {}

private:
    void apply_locally(const crdt::replica_id& /*writer*/) override {}

    [[nodiscard]] bool is_blind() const noexcept override { return kind_ == write_kind::set; }

    [[nodiscard]] write_kind kind() const noexcept override { return kind_; }

    void check(const resolved_value& before) override {
        if (kind_ != write_kind::resolve) {
            any_operation::check(before);
        }
    }

    [[nodiscard]] std::string_view rewrite(std::optional<std::string_view> /*before*/) override {
        return value_;
    }

    write_kind kind_;
    encoded_value value_;
};

std::unique_ptr<field_operation> any_value_slot::operation_for(const cell_edit& edit) {
    std::optional<encoded_value> value;
    if (edit.what == cell_edit::action::value && edit.parts.size() == 1 && edit.kind <= write_kind::resolve) {
        value = cached_value(view_of(edit.parts.front()), definition().values);
    }
    if (!value) {
        throw refusal(errc::schema_mismatch, "expected a value of the field's type");
    }
    return std::make_unique<received>(*this, edit.kind, *std::move(value));
}

// --- Reads.

std::optional<encoded_value> any_value_slot::bytes_at(const field_source& source) const {
    const value_rules& rules = definition().values;
    if (source.at.where == tier::cache) {
        return cached_value(source.bytes, rules);
    }
    resolved_value found = resolve_at(source, *this);
    if (!found.has_expected_type) {
        throw_wrong_type();
    }
    return std::move(found.bytes);
}

// --- Conflicts.

std::optional<field_conflict> any_value_slot::conflict(const field_source& source) {
    const value_rules& rules = definition().values;
    return rules.may_conflict() ? conflict_in(resolve_at(source, *this), rules, key()) : std::nullopt;
}

std::vector<encoded_value> any_value_slot::siblings_at(const field_source& source) const {
    resolved_value found = resolve_at(source, *this);
    std::vector<encoded_value> all;
    for (resolved_value::choice& each : found.choices) {
        all.push_back(std::move(each.bytes));
    }
    return all;
}

/// Replaces the writes that a ticket names, by a new value or else by the write with an index.
class any_value_slot::decision final : public any_operation {
public:
    decision(any_value_slot& slot, std::uint64_t ticket, std::optional<encoded_value> chosen,
             std::size_t write)
        : any_operation(slot), ticket_(ticket), chosen_(std::move(chosen)), write_(write) {}

private:
    static constexpr const char* no_conflict = "the field has no conflict: it may have been resolved already";

    void apply_locally(const crdt::replica_id& /*writer*/) override {
        throw refusal(errc::invalid_request, no_conflict);
    }

    [[nodiscard]] write_kind kind() const noexcept override { return write_kind::resolve; }

    void check(const resolved_value& before) override {
        if (before.conflict.empty()) {
            throw refusal(errc::invalid_request, no_conflict);
        }
        if (before.ticket() != ticket_) {
            throw refusal(errc::conflict,
                          "the conflict has changed since the ticket was issued: list it again");
        }
        if (!chosen_ && write_ >= before.choices.size()) {
            throw refusal(errc::invalid_request,
                          fmt::format("expected one of the conflict's {} writes", before.choices.size()));
        }
        kept_ = chosen_ ? *chosen_ : before.choices[write_].bytes;
    }

    [[nodiscard]] std::string_view rewrite(std::optional<std::string_view> /*before*/) override {
        if (!kept_) {
            throw refusal(errc::invalid_request, no_conflict);
        }
        return *kept_;
    }

    std::uint64_t ticket_;
    std::optional<encoded_value> chosen_;
    std::size_t write_;
    /// Set by check(), which the cache does not call.
    std::optional<encoded_value> kept_;
};

net::task<result<raft::operation_id>> any_value_slot::keep(std::uint64_t ticket, std::size_t write,
                                                           call_options options) {
    return update(std::make_unique<decision>(*this, ticket, std::nullopt, write), options);
}

net::task<result<raft::operation_id>> any_value_slot::decide(std::uint64_t ticket, encoded_value chosen,
                                                             const call_options& options) {
    return update(std::make_unique<decision>(*this, ticket, std::move(chosen), 0), options);
}

} // namespace phoenix::replication::agents::detail
