#include "agents/fields/value_register.hpp"

#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/detail/conflict/merge_plan.hpp>

#include <algorithm>
#include <array>
#include <span>
#include <tuple>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

[[nodiscard]] std::uint64_t writes_in(const value_version& version) noexcept {
    std::uint64_t sum = 0;
    for (const crdt::version_vector::entry each : version.clock) {
        sum += each.counter;
    }
    return sum;
}

/// A total order in which each version comes after those from which it was derived.
[[nodiscard]] bool is_older(const value_version& one, const value_version& other) noexcept {
    return std::tuple(writes_in(one), one.writer, std::string_view(one.bytes)) <
           std::tuple(writes_in(other), other.writer, std::string_view(other.bytes));
}

struct register_write {
    crdt::dot by;
    crdt::timestamp time;
    written_value value;

    /// Returns the dots of this write and of those that led to it; an empty clock if it has no history.
    [[nodiscard]] crdt::version_vector full_clock() const {
        crdt::version_vector all = value.history().seen;
        all.advance(by.replica, value.past != nullptr ? by.counter : 0);
        return all;
    }
};

[[nodiscard]] std::pair<crdt::timestamp, crdt::replica_id>
order_of_write(const register_write& write) noexcept {
    return {write.time, write.by.replica};
}

/// Converts the value and its ancestors.
template <class Convert>
void convert_write(written_value& value, std::uint64_t type, const Convert& convert) {
    value.type = type;
    value.bytes = convert(value.bytes);
    if (value.past) {
        write_history past = *value.past;
        for (value_version& each : past.ancestors) {
            each.bytes = convert(each.bytes);
        }
        value.past = std::make_shared<const write_history>(std::move(past));
    }
}

/// Keeps the latest version of each writer.
void remember(std::vector<value_version>& versions, const value_version& seen) {
    const auto known = std::ranges::find(versions, seen.writer, &value_version::writer);
    if (known == versions.end()) {
        versions.push_back(seen);
    } else if (is_older(*known, seen)) {
        *known = seen;
    }
}

/// Returns the concurrent writes that count, in the latest version.
[[nodiscard]] std::vector<register_write> effective_writes(const value_register& stored,
                                                           const value_rules& rules) {
    std::vector<register_write> writes;
    std::vector<register_write> rewrites;
    const auto siblings = stored.siblings();
    for (const auto& each : siblings) {
        // A delta removes only the writes that it replaces itself. If the deltas in between are late, an earlier write
        // stays in the register, but is not in conflict.
        const auto has_seen_it = [&](const auto& other) {
            return other.value.history().seen.at(each.by.replica) >= each.by.counter;
        };
        if (std::ranges::none_of(siblings, has_seen_it)) {
            (each.value.writer == written_value::converter ? rewrites : writes)
                .push_back({each.by, each.time, each.value});
        }
    }
    if (writes.empty() && !rewrites.empty()) {
        writes.push_back(*std::ranges::max_element(rewrites, {}, order_of_write));
    }
    for (register_write& each : writes) {
        if (rules.conversion && each.value.type == rules.previous_type) {
            convert_write(each.value, rules.type, rules.conversion->up);
        }
    }
    return writes;
}

[[nodiscard]] bool have_one_lineage(std::span<const register_write> writes) {
    return std::ranges::all_of(writes, [&](const register_write& each) {
        return each.value.past != nullptr &&
               each.value.past->lineage == writes.front().value.history().lineage;
    });
}

/// Returns the history of the write with which `node` replaces these writes.
[[nodiscard]] write_history history_after(std::span<const register_write> writes, const value_rules& rules,
                                          const resolved_value& before, node_id node) {
    write_history made;
    crdt::version_vector replaced;
    for (const register_write& each : writes) {
        replaced.advance(each.by.replica, each.by.counter);
        made.seen.join(each.value.history().seen);
        made.lineage = each.value.history().lineage;
    }
    made.seen.join(replaced);
    const bool continues = have_one_lineage(writes) && made.seen.size() <= write_history::replicas_max;
    if (!continues) {
        made.lineage = crdt::bytes_hash(replaced) | 1;
        made.seen = made.seen.size() <= write_history::replicas_max ? made.seen : replaced;
    }
    if (!rules.strategy.decide || !before.bytes || !before.has_expected_type) {
        return made;
    }
    for (const register_write& each : continues ? writes : writes.first(0)) {
        remember(made.ancestors, {each.value.writer, each.full_clock(), each.value.bytes});
        for (const value_version& earlier : each.value.history().ancestors) {
            remember(made.ancestors, earlier);
        }
    }
    if ((writes.size() > 1 || !continues) && before.conflict.empty()) {
        remember(made.ancestors, {0, made.seen, *before.bytes});
    }
    std::erase_if(made.ancestors, [&](const value_version& each) { return each.writer == node; });
    std::ranges::sort(made.ancestors,
                      [](const auto& one, const auto& other) { return is_older(other, one); });
    made.ancestors.resize(std::min(made.ancestors.size(), write_history::ancestors_max));
    return made;
}

/// Returns the value that has exactly the changes which the writes share; nothing if it is unknown, or if there is none.
[[nodiscard]] std::optional<encoded_value>
common_ancestor(std::span<const register_write> writes,
                const crdt::conflict::sibling_set<encoded_value>& siblings, const value_rules& rules) {
    const std::optional<crdt::version_vector> past = crdt::conflict::common_past(siblings);
    if (!past || !have_one_lineage(writes)) {
        return std::nullopt;
    }
    for (const register_write& each : writes) {
        const std::vector<value_version>& known = each.value.history().ancestors;
        if (const auto found = std::ranges::find(known, *past, &value_version::clock); found != known.end()) {
            return found->bytes;
        }
    }
    return past->empty() ? std::optional(rules.initial) : std::nullopt;
}

/// Returns a context with the facts about a field that are the same on all nodes.
template <class Value>
[[nodiscard]] crdt::conflict::context<Value> context_of_field(std::string_view key) {
    return {.object = std::string(key),
            .metadata = {{"field", std::string(field_slot::field_in(key))},
                         {"agent", std::string(field_slot::agent_in(key))}}};
}

[[nodiscard]] crdt::conflict::outcome<encoded_value>
decide_between(std::span<const register_write> writes, const value_rules& rules, std::string_view key) {
    namespace conflict = crdt::conflict;
    std::vector<conflict::sibling<encoded_value>> siblings;
    for (const register_write& each : writes) {
        siblings.push_back({each.by, each.time, each.full_clock(), each.value.bytes});
    }
    auto about = context_of_field<encoded_value>(key);
    about.siblings = std::move(siblings);
    const auto are_equal = [&](auto part) {
        return std::ranges::all_of(writes,
                                   [&](const auto& each) { return part(each) == part(writes.front()); });
    };
    if (!rules.strategy.decide) {
        const bool differ = !are_equal([](const register_write& each) -> auto& { return each.value.bytes; });
        return rules.kind == conflict_strategy::manual && differ
                   ? conflict::outcome<encoded_value>::unresolved("the field's strategy is manual")
                   : conflict::decide(conflict::first_writer<encoded_value>(), about);
    }
    const written_value& latest = std::ranges::max_element(writes, {}, order_of_write)->value;
    constexpr std::array operations{"set", "update", "resolve", "restore"};
    about.data_type =
        rules.has_semantics
            ? conflict::data_type_of(conflict::detail::value_from<conflict::value>(latest.bytes))
            : "register";
    about.operation_type = are_equal([](const register_write& each) { return each.value.history().kind; })
                               ? operations[static_cast<std::size_t>(latest.history().kind)]
                               : "mixed";
    about.ancestor = common_ancestor(writes, about.siblings, rules);
    about.has_unknown_past = !about.ancestor;
    return conflict::decide(rules.strategy, about);
}

/// Returns the strategy of a merged value. Its plan decides everything.
[[nodiscard]] crdt::conflict::strategy<crdt::conflict::value> merging_rule(const value_rules& rules) {
    return {.name = {}, .decide = {}, .plan = rules.strategy.plan};
}

void check_numbers(const crdt::conflict::value& held, const crdt::conflict::detail::merge_plan* plan,
                   const std::string* key) {
    using kind = crdt::conflict::value::kind;
    if (plan == nullptr || !plan->kinds.contains(held.what())) {
        return;
    }
    if (key != nullptr && !plan->counts_under_keys &&
        (held.what() == kind::integer || held.what() == kind::real)) {
        throw refusal(errc::invalid_request,
                      "expected a rule for the number under the key \"" + *key +
                          "\": name counter_merge() or last_writer() for it in map_merge()");
    }
    for (const auto& [name, inner] : crdt::conflict::detail::entries_of(&held)) {
        const auto own = plan->by_key.find(name);
        check_numbers(inner,
                      own != plan->by_key.end() ? own->second.plan.get()
                      : plan->otherwise         ? plan->otherwise->plan.get()
                                                : plan,
                      &name);
    }
}

} // namespace

void refuse_unnamed_numbers(std::string_view bytes, const value_rules& rules) {
    if (!rules.strategy.plan->to_value) {
        check_numbers(crdt::conflict::detail::value_from<crdt::conflict::value>(bytes),
                      rules.strategy.plan.get(), nullptr);
    }
}

void value_version::write(crdt::byte_writer& out) const {
    out.write_varint(writer);
    crdt::write_value(out, clock);
    out.write_string(bytes);
}

value_version value_version::read(crdt::byte_reader& in) {
    return {in.read_varint(), crdt::read_value<crdt::version_vector>(in), encoded_value(in.read_string())};
}

const write_history& written_value::history() const noexcept {
    static const write_history none;
    return past ? *past : none;
}

bool operator==(const written_value& one, const written_value& other) {
    return one.type == other.type && one.writer == other.writer && one.bytes == other.bytes &&
           (one.past && other.past ? *one.past == *other.past : one.past == other.past);
}

void written_value::write(crdt::byte_writer& out) const {
    out.write_fixed64(type);
    out.write_varint(writer);
    out.write_string(bytes);
    crdt::write_value(out, past != nullptr);
    if (past) {
        crdt::write_value(out, past->kind);
        crdt::write_value(out, past->seen);
        out.write_varint(past->lineage);
        crdt::write_value(out, past->ancestors);
    }
}

written_value written_value::read(crdt::byte_reader& in) {
    written_value made{in.read_fixed64(), node_id(in.read_varint()), encoded_value(in.read_string()),
                       nullptr};
    if (crdt::read_value<bool>(in)) {
        const auto kind = crdt::read_value<write_kind>(in);
        if (kind > write_kind::resolve) {
            crdt::byte_reader::fail_at(in.position(), "a known kind of write");
        }
        made.past = std::make_shared<const write_history>(
            write_history{kind, crdt::read_value<crdt::version_vector>(in), in.read_varint(),
                          crdt::read_value<std::vector<value_version>>(in)});
    }
    return made;
}

written_value to_previous(written_value latest, const value_rules& rules) {
    // An ancestor may be a combination of writes that is not exact in the previous version.
    static_cast<void>(rules.conversion->down_exactly(latest.bytes));
    convert_write(latest, rules.previous_type, rules.conversion->down);
    return latest;
}

std::uint64_t resolved_value::ticket() const {
    std::vector<std::pair<crdt::dot, encoded_value>> all;
    for (const choice& each : choices) {
        all.emplace_back(each.by, each.bytes);
    }
    return crdt::bytes_hash(all);
}

resolved_value resolve(const value_register& stored, const value_rules& rules, std::string_view key) {
    const written_value* const last = stored.value();
    if (last == nullptr) {
        return {};
    }
    const bool is_last_writer = rules.kind == conflict_strategy::last_writer;
    if (rules.version == 1 && (stored.size() == 1 || is_last_writer)) {
        return {last->bytes, last->type == rules.type};
    }
    const std::vector<register_write> writes = effective_writes(stored, rules);
    // Only a faulty peer can send writes that have all seen each other.
    const written_value& latest =
        writes.empty() ? *last : std::ranges::max_element(writes, {}, order_of_write)->value;
    resolved_value made{latest.bytes, latest.type == rules.type};
    if (writes.size() <= 1 || is_last_writer) {
        return made;
    }
    made.has_expected_type =
        std::ranges::all_of(writes, [&](const auto& each) { return each.value.type == rules.type; });
    if (!made.has_expected_type) {
        return made;
    }
    if (auto found = decide_between(writes, rules, key)) {
        made.bytes = std::move(found).result();
    } else {
        made.conflict = found.why().empty() ? "the field's strategy gave no reason" : found.why();
        for (const auto& [by, time, value] : writes) {
            made.choices.push_back({value.writer, by, time, value.bytes});
        }
    }
    return made;
}

resolved_value resolve(const merged_value& stored, const value_rules& rules, std::string_view key) {
    namespace conflict = crdt::conflict;
    const auto to_bytes = [&plan = *rules.strategy.plan](const conflict::value& content) {
        return plan.to_bytes ? plan.to_bytes(content) : conflict::detail::bytes_of(content);
    };
    conflict::detail::merged_reading found =
        read(stored, merging_rule(rules), context_of_field<conflict::value>(key));
    if (!found.content) {
        return {};
    }
    resolved_value made{.bytes = to_bytes(*found.content), .conflict = std::move(found.conflict)};
    for (const auto& each : found.choices) {
        made.choices.push_back({each.by.replica.node, each.by, each.time, to_bytes(each.value)});
    }
    return made;
}

resolved_value resolve(const stored_object& object, const value_rules& rules) {
    return rules.is_merged ? resolve(state_view<cell<merged_value>>(object)->state(), rules, object.key())
                           : resolve(state_view<cell<value_register>>(object)->state(), rules, object.key());
}

std::optional<field_conflict> conflict_in(const resolved_value& found, const value_rules& rules,
                                          std::string_view key) {
    if (found.conflict.empty()) {
        return std::nullopt;
    }
    field_conflict made{std::string(field_slot::field_in(key)),
                        std::string(field_slot::agent_in(key)),
                        found.ticket(),
                        found.conflict,
                        {}};
    for (const resolved_value::choice& each : found.choices) {
        made.writes.push_back({each.writer, each.time, rules.show(each.bytes)});
    }
    return made;
}

written_value next_write(const value_register& stored, const value_rules& rules, const resolved_value& before,
                         node_id node, write_kind kind, std::string_view bytes) {
    written_value made{rules.type, node, encoded_value(bytes), nullptr};
    if (rules.keeps_history) {
        write_history past = history_after(effective_writes(stored, rules), rules, before, node);
        past.kind = kind;
        if (stored.value() == nullptr && !stored.context().empty()) {
            // A removal has erased the history. A write that has not seen it derives from another value.
            past.lineage = crdt::bytes_hash(stored.context()) | 1;
        }
        made.past = std::make_shared<const write_history>(std::move(past));
    }
    return made;
}

void assign(merged_value& stored, merged_value& delta, const value_rules& rules, std::string_view key,
            std::string_view bytes, const crdt::replica_id& here, const crdt::timestamp& time) {
    namespace conflict = crdt::conflict;
    const conflict::strategy<conflict::value> rule = merging_rule(rules);
    const auto about = context_of_field<conflict::value>(key);
    const auto translated = [&] {
        const std::optional<conflict::value> before = read(stored, rule, about).content;
        return rule.plan->to_value(bytes, before ? &*before : nullptr);
    };
    conflict::detail::assign(stored, delta, rule,
                             rule.plan->to_value ? translated()
                                                 : conflict::detail::value_from<conflict::value>(bytes),
                             here, time, about);
}

} // namespace phoenix::replication::agents::detail
