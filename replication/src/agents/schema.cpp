#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

namespace phoenix::replication::agents {

namespace {

constexpr std::size_t kind_bytes_max = 64;

/// Returns the name under which the cells of a field are registered with the node.
[[nodiscard]] std::string cell_type_name(const detail::field_definition& field, bool is_crdt) {
    if (is_crdt) {
        return "field:" + replication::detail::shortened_name(field.type);
    }
    return field.values.is_merged ? "merged field" : "field";
}

} // namespace

void schema::check_kind(const std::string& name, replication::detail::cpp_type type) const {
    constexpr std::string_view allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
    if (name.empty() || name.size() > kind_bytes_max ||
        name.find_first_not_of(allowed) != std::string::npos) {
        throw_error(
            errc::invalid_options,
            "adding a kind of agent: expected a name of 1 to 64 letters, digits, '_' and '-', found \"" +
                name + "\"");
    }
    for (const kind& each : kinds_) {
        if (each.name == name || each.type == type) {
            throw_error(errc::invalid_options,
                        fmt::format("adding the kind {}: expected a new name and a new struct, found those "
                                    "of {}: add each kind once, and open() it for each agent",
                                    name, each.name));
        }
    }
}

const schema::kind& schema::kind_of(replication::detail::cpp_type type) const {
    const auto found = std::ranges::find(kinds_, type, &kind::type);
    if (found == kinds_.end()) {
        throw_error(errc::unknown_type,
                    "opening an agent: its struct is not in the node's schema: call schema::add first");
    }
    return *found;
}

const detail::field_definition* schema::find_field(std::string_view name) const noexcept {
    const auto found = std::ranges::find_if(fields_, [&](const auto& each) { return each->name == name; });
    return found != fields_.end() ? found->get() : nullptr;
}

void schema::insert(std::string name, const field_base& member, detail::field_traits traits,
                    void (*define)(detail::field_definition&), const detail::any_field_version* version) {
    auto made = std::make_shared<detail::field_definition>();
    made->name = std::move(name);
    made->index = fields_.size();
    made->declared = member.declared();
    made->values.strategy = detail::field_access::strategy(member);
    traits.has_strategy = static_cast<bool>(made->values.strategy.decide);
    if (const char* const advice = detail::find_violation(made->declared, traits)) {
        throw_error(errc::invalid_options, fmt::format("the field {} has the policy \"{}\": {}", made->name,
                                                       to_string(made->declared), advice));
    }
    if (traits.has_strategy) {
        made->declared = made->declared.with_conflicts(conflict_strategy::custom);
    }
    made->format = "field " + made->name;
    if (version != nullptr) {
        if (version->number < 2) {
            throw_error(errc::invalid_options,
                        fmt::format("the field {}: expected a version of at least 2, found {}", made->name,
                                    version->number));
        }
        made->values.version = version->number;
        made->values.conversion = version->conversion;
    }
    define(*made);
    try {
        const std::string cells = cell_type_name(*made, traits.is_crdt);
        if (version != nullptr && version->register_cells) {
            version->register_cells(types_, cells);
        }
        made->stored = &made->cells->register_in(types_, cells, traits.is_crdt ? made->values.version : 1);
    } catch (const std::system_error&) {
        throw_error(errc::invalid_options,
                    fmt::format("the field {}: another type has the name {}, too: give one of them a `static "
                                "constexpr std::string_view type_name`",
                                made->name, made->type));
    }
    if (traits.is_crdt && (made->stored->version() != made->values.version ||
                           (made->stored->previous_id() != 0) != made->values.conversion.has_value())) {
        throw_error(
            errc::invalid_options,
            fmt::format(
                "the field {}: expected the same version and conversion for all fields of the type {}",
                made->name, made->type));
    }
    fields_.push_back(std::move(made));
}

} // namespace phoenix::replication::agents
