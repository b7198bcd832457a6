#include <phoenix/replication/agents/core/value_slot.hpp>

#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/conflict/vector_clock.hpp>
#include <phoenix/replication/agents/core/value_register.hpp>
#include <phoenix/replication/core/type_id.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <iterator>
#include <tuple>

namespace phoenix::replication::agents::detail {

namespace {

using value_cells = cell_type_of<value_register>;

/// Calls `use` with the register of a source in the store or in the group.
template <class Use>
auto with_register(const field_source& source, Use&& use) {
    if (source.object != nullptr) {
        return use(value_cells::cell_in(*source.object).state());
    }
    return use(decode_state<value_register>(source.bytes));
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

[[nodiscard]] const char* data_type_for(crdt::conflict::value::kind what) noexcept {
    using kind = crdt::conflict::value::kind;
    switch (what) {
    case kind::integer:
    case kind::real:
        return "counter";
    case kind::set:
        return "set";
    case kind::list:
        return "list";
    case kind::map:
        return "map";
    default:
        return "register";
    }
}

/// The strategy `semantic`, with the data type that the kind of the values implies.
[[nodiscard]] crdt::conflict::strategy<crdt::conflict::value> semantic_by_kind() {
    return {"semantic", [](crdt::conflict::context<crdt::conflict::value> about) {
                about.data_type = data_type_for(about.siblings.begin()->value.what());
                return crdt::conflict::decide_semantic(about);
            }};
}

} // namespace

const encoded_value& source_of(std::string_view chosen, const crdt::conflict::context<encoded_value>& about,
                               encoded_value (*known_part)(std::string_view)) {
    const auto rank = [&](const crdt::conflict::sibling<encoded_value>& each) {
        const encoded_value known = known_part(each.value);
        return std::tuple(known == chosen, each.value.size() > known.size(), each.time, each.by.replica);
    };
    return std::ranges::max_element(about.siblings, {}, rank)->value;
}

void any_value_slot::define(field_definition& field) {
    namespace conflict = crdt::conflict;
    value_rules& rules = field.values;
    field.cells = std::make_unique<value_cells>();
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
    if (rules.kind == conflict_strategy::semantic) {
        rules.strategy = on_bytes(semantic_by_kind());
    } else if (rules.kind == conflict_strategy::vector_clock && rules.has_semantics) {
        rules.strategy = on_bytes(conflict::vector_clock(semantic_by_kind()));
    } else if (rules.kind == conflict_strategy::vector_clock) {
        // The register keeps only the causally latest writes. For this type, `semantic` picks the last of them.
        rules.kind = conflict_strategy::last_writer;
    }
}

// --- Updates.

/// The writes that an update replaces, and their value.
struct overwritten {
    const value_register& stored;
    const resolved_value& before;
};

void any_value_slot::any_operation::check(const overwritten& old) {
    const resolved_value& before = old.before;
    if (!before.conflict.empty()) {
        throw refusal(errc::conflict,
                      "the field has concurrent values: call resolve() first (" + before.conflict + ")");
    }
    if (!before.has_expected_type && !is_blind()) {
        throw refusal(errc::unknown_type, std::string(wrong_type_advice) + "; set() replaces the value");
    }
}

template <class Register>
written_value any_value_slot::any_operation::replace(const Register& stored) {
    const value_rules& rules = slot_.definition().values;
    if (is_blind() && stored.size() <= 1 && !rules.needs_ancestor() && !rules.conversion) {
        return {rules.type, slot_.node(), encoded_value(rewrite(std::nullopt)), nullptr};
    }
    const resolved_value before = resolve(stored, rules, slot_.key());
    check({stored, before});
    return in_written_version(next_write(stored, rules, before, slot_.node(), rewrite(before.bytes)), slot_);
}

void any_value_slot::any_operation::apply_to_cell(const cell_change& context) {
    // The user's function runs first, so that an exception leaves the cell as it was.
    const cell<value_register>* const found =
        context.before != nullptr ? &value_cells::cell_in(*context.before) : nullptr;
    written_value next = found != nullptr && context.now < found->deadline() ? replace(found->state())
                                                                             : replace(value_register());
    if (!is_modification) {
        return;
    }
    const crdt::timestamp time = context.store.stamp();
    context.store.edit<cell<value_register>>(slot_.key(), [&](const cell<value_register>::editor& target) {
        target.change(
            context.now, context.deadline, context.time, [&](value_register& state, value_register& delta) {
                state.edit(target.here, delta, [&](auto stored) { stored.set(std::move(next), time); });
            });
    });
}

encoded_state any_value_slot::any_operation::apply_to_raft(encoded_view bytes,
                                                           const crdt::replica_id& writer) {
    auto stored = decode_state<value_register>(bytes);
    written_value next = replace(stored);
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
    const value_rules& rules = slot_.definition().values;
    std::uint64_t type = rules.type;
    std::string_view value = rewrite(cached_value(entry, rules));
    encoded_value previous;
    if (slot_.writes_previous()) {
        type = rules.previous_type;
        value = previous = rules.conversion->down_exactly(value);
    }
    encoded_state made(sizeof(type) + value.size());
    std::memcpy(made.data(), &type, sizeof(type));
    std::ranges::copy(std::as_bytes(std::span(value)), made.begin() + sizeof(type));
    return made;
}

// --- Reads.

std::optional<encoded_value> any_value_slot::bytes_at(const field_source& source) const {
    const value_rules& rules = definition().values;
    if (source.at.where == tier::cache) {
        return cached_value(source.bytes, rules);
    }
    resolved_value found =
        with_register(source, [&](const auto& stored) { return resolve(stored, rules, key()); });
    if (!found.has_expected_type) {
        throw_wrong_type();
    }
    return std::move(found.bytes);
}

// --- Conflicts.

std::optional<field_conflict> any_value_slot::conflict(const field_source& source) {
    if (source.at.where == tier::local || source.at.where == tier::cache) {
        return std::nullopt;
    }
    const value_rules& rules = definition().values;
    return with_register(source, [&](const value_register& stored) -> std::optional<field_conflict> {
        resolved_value found = resolve(stored, rules, key());
        if (found.conflict.empty()) {
            return std::nullopt;
        }
        return field_conflict{definition().name, std::string(agent()), ticket_of(stored),
                              std::move(found.conflict), writes_of(stored, rules)};
    });
}

std::vector<encoded_value> any_value_slot::siblings_at(const field_source& source) const {
    return with_register(source, [this](const value_register& stored) {
        std::vector<encoded_value> all;
        for (const register_write& each : effective_writes(stored, definition().values)) {
            all.push_back(each.value.bytes);
        }
        return all;
    });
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

    void check(const overwritten& old) override {
        const auto& [stored, before] = old;
        if (before.conflict.empty()) {
            throw refusal(errc::invalid_request, no_conflict);
        }
        if (ticket_of(stored) != ticket_) {
            throw refusal(errc::conflict,
                          "the conflict has changed since the ticket was issued: list it again");
        }
        const std::vector<register_write> writes = effective_writes(stored, slot_.definition().values);
        if (write_ >= writes.size()) {
            throw refusal(errc::invalid_request,
                          fmt::format("expected one of the conflict's {} writes", writes.size()));
        }
        kept_ = chosen_ ? *chosen_ : writes[write_].value.bytes;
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

net::task<result<>> any_value_slot::keep(std::uint64_t ticket, std::size_t write, net::nanoseconds timeout) {
    return update(std::make_unique<decision>(*this, ticket, std::nullopt, write), consistency_level::local,
                  timeout);
}

net::task<result<>> any_value_slot::decide(std::uint64_t ticket, encoded_value chosen,
                                           net::nanoseconds timeout) {
    return update(std::make_unique<decision>(*this, ticket, std::move(chosen), 0), consistency_level::local,
                  timeout);
}

// --- Restores.

/// Replaces any writes, even those of an unresolved conflict.
class any_value_slot::restoration final : public any_operation {
public:
    restoration(any_value_slot& slot, encoded_value saved) : any_operation(slot), saved_(std::move(saved)) {}

private:
    /// Local fields are not restored.
    void apply_locally(const crdt::replica_id& /*writer*/) override {}

    void check(const overwritten& /*old*/) override {}

    [[nodiscard]] std::string_view rewrite(std::optional<std::string_view> /*before*/) override {
        return saved_;
    }

    encoded_value saved_;
};

std::unique_ptr<field_operation> any_value_slot::write_again(encoded_view saved) {
    resolved_value found = resolve(decode_state<value_register>(saved), definition().values, key());
    if (!found.bytes || !found.has_expected_type) {
        throw refusal(errc::unknown_type, "the saved value has another type");
    }
    return std::make_unique<restoration>(*this, *std::move(found.bytes));
}

} // namespace phoenix::replication::agents::detail
