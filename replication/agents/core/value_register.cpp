#include <phoenix/replication/agents/core/value_register.hpp>

#include <phoenix/crdt/conflict/writer_order.hpp>

#include <algorithm>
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

/// Returns the latest version that all writes in the register have seen; null if none is known.
[[nodiscard]] const value_version* common_ancestor(std::span<const register_write> writes) {
    const value_version* found = nullptr;
    for (const auto& sibling : writes) {
        for (const value_version& each : sibling.value.history().ancestors) {
            const auto has_seen = [&](const auto& other) {
                return each.clock.leq(other.value.history().clock);
            };
            if ((found == nullptr || is_older(*found, each)) && std::ranges::all_of(writes, has_seen)) {
                found = &each;
            }
        }
    }
    return found;
}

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

/// Returns the history of the write with which `node` replaces the contents of `stored`.
[[nodiscard]] write_history history_after(std::span<const register_write> writes, const value_rules& rules,
                                          const resolved_value& before, node_id node) {
    write_history made;
    for (const auto& [by, time, value] : writes) {
        const write_history& past = value.history();
        made.clock.join(past.clock);
        if (value.type == rules.type) {
            remember(made.ancestors, {value.writer, past.clock, value.bytes});
            for (const value_version& each : past.ancestors) {
                remember(made.ancestors, each);
            }
        }
    }
    if (writes.size() > 1 && before.bytes && before.has_expected_type) {
        remember(made.ancestors, {0, made.clock, *before.bytes});
    }
    std::erase_if(made.ancestors, [&](const value_version& each) { return each.writer == node; });
    std::ranges::sort(made.ancestors,
                      [](const auto& one, const auto& other) { return is_older(other, one); });
    made.ancestors.resize(std::min(made.ancestors.size(), write_history::ancestors_max));
    (void)made.clock.tick({node, 0});
    return made;
}

[[nodiscard]] crdt::conflict::outcome<encoded_value>
decide_between(std::span<const register_write> writes, const value_rules& rules, std::string_view object) {
    namespace conflict = crdt::conflict;
    // The register has dropped every write that another one has seen, so the siblings need no clocks.
    std::vector<conflict::sibling<encoded_value>> siblings;
    for (const auto& [by, time, value] : writes) {
        siblings.push_back({by, time, {}, value.bytes});
    }
    const bool are_equal =
        std::ranges::all_of(siblings, [&](const auto& each) { return each.value == siblings.front().value; });
    const value_version* const ancestor = common_ancestor(writes);
    const conflict::context<encoded_value> about{.object = std::string(object),
                                                 .siblings = std::move(siblings),
                                                 .ancestor =
                                                     ancestor != nullptr ? ancestor->bytes : rules.initial};
    if (rules.needs_ancestor()) {
        return conflict::decide(rules.strategy, about);
    }
    if (rules.kind == conflict_strategy::manual && !are_equal) {
        return conflict::outcome<encoded_value>::unresolved("the field's strategy is manual");
    }
    return conflict::decide(conflict::first_writer<encoded_value>(), about);
}

} // namespace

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
        crdt::write_value(out, past->clock);
        crdt::write_value(out, past->ancestors);
    }
}

written_value written_value::read(crdt::byte_reader& in) {
    written_value made{in.read_fixed64(), node_id(in.read_varint()), encoded_value(in.read_string()),
                       nullptr};
    if (crdt::read_value<bool>(in)) {
        made.past = std::make_shared<const write_history>(write_history{
            crdt::read_value<crdt::version_vector>(in), crdt::read_value<std::vector<value_version>>(in)});
    }
    return made;
}

std::vector<register_write> effective_writes(const value_register& stored, const value_rules& rules) {
    std::vector<register_write> writes;
    std::vector<register_write> rewrites;
    for (const auto& [by, time, value] : stored.siblings()) {
        (value.writer == written_value::converter ? rewrites : writes).push_back({by, time, value});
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

written_value to_previous(written_value latest, const value_rules& rules) {
    // An ancestor may be a combination of writes that is not exact in the previous version.
    static_cast<void>(rules.conversion->down_exactly(latest.bytes));
    convert_write(latest, rules.previous_type, rules.conversion->down);
    return latest;
}

resolved_value resolve(const value_register& stored, const value_rules& rules, std::string_view object) {
    const written_value* const last = stored.value();
    if (last == nullptr) {
        return {};
    }
    const bool is_last_writer = rules.kind == conflict_strategy::last_writer;
    if (rules.version == 1 && (stored.size() == 1 || is_last_writer)) {
        return {last->bytes, {}, last->type == rules.type};
    }
    const std::vector<register_write> writes = effective_writes(stored, rules);
    const written_value& latest = std::ranges::max_element(writes, {}, order_of_write)->value;
    resolved_value made{latest.bytes, {}, latest.type == rules.type};
    if (writes.size() == 1 || is_last_writer) {
        return made;
    }
    made.has_expected_type =
        std::ranges::all_of(writes, [&](const auto& each) { return each.value.type == rules.type; });
    if (made.has_expected_type) {
        auto found = decide_between(writes, rules, object);
        if (found) {
            made.bytes = std::move(found).result();
        } else {
            made.conflict = found.why().empty() ? "the field's strategy gave no reason" : found.why();
        }
    }
    return made;
}

written_value next_write(const value_register& stored, const value_rules& rules, const resolved_value& before,
                         node_id node, std::string_view bytes) {
    written_value made{rules.type, node, encoded_value(bytes), nullptr};
    if (rules.needs_ancestor()) {
        made.past = std::make_shared<const write_history>(
            history_after(effective_writes(stored, rules), rules, before, node));
    }
    return made;
}

std::uint64_t ticket_of(const value_register& stored) {
    std::vector<crdt::dot> dots;
    for (const auto& sibling : stored.siblings()) {
        dots.push_back(sibling.by);
    }
    return crdt::bytes_hash(dots);
}

std::vector<field_conflict::write> writes_of(const value_register& stored, const value_rules& rules) {
    std::vector<field_conflict::write> all;
    for (const auto& [by, time, value] : effective_writes(stored, rules)) {
        all.push_back({value.writer, time, rules.show(value.bytes)});
    }
    return all;
}

} // namespace phoenix::replication::agents::detail
