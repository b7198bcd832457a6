// The kinds of agents that a node knows, each with its fields.
//
//   struct worker_state {
//       agents::field<agents::counter> request_count{agents::policy::request_count};
//       agents::field<std::string> region{agents::policy::configuration};
//   };
//   replication::node node(loop, options, agents::schema().add<worker_state>("worker"));
//   agents::agent<worker_state> worker = node.open_agent<worker_state>("7");
//
// Give all nodes of a cluster the same schema. Before fields can use the tier `consensus`, their Raft group must
// exist: set node_options::bootstrap_expect, or call node::bootstrap().
//
// Nodes identify a field by the kind and the member's name, such as "worker.settings", and a type by its unqualified
// name. So members can be added and reordered. A renamed member is a new, empty field. A renamed type keeps its data if
// it declares `static constexpr std::string_view type_name` with the old name. A memberwise struct may gain members
// at its end. Other changes of a type need a new version (version.hpp).
#pragma once

#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/agents/field.hpp>
#include <phoenix/replication/agents/types.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <boost/pfr/core.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication::agents {

namespace detail {

struct any_field_version {
    std::uint32_t number = 1;
    std::optional<field_conversion> conversion;
    /// Registers the cells of a CRDT with their conversion; otherwise empty.
    std::function<void(type_registry&, const std::string& name)> register_cells;
};

} // namespace detail

/// The result of version(), in version.hpp.
template <class State>
struct field_version : detail::any_field_version {
    std::function<const field_base*(const State&)> member;
};

class schema {
public:
    struct kind {
        std::string name;
        replication::detail::cpp_type type;
        /// The position of the kind's first field in fields().
        std::size_t first_field = 0;
        /// An instance of the struct, whose fields belong to no agent.
        std::shared_ptr<const void> layout;
    };

    /// `own_types` are the types of further objects, which the program opens with node::open().
    explicit schema(type_registry own_types = {}) : types_(std::move(own_types)) {}

    /// Adds a struct of fields. `name` consists of 1 to 64 letters, digits, '_' and '-'. Throws errc::invalid_options
    /// if the name is invalid, if the name or the struct was added before, or if a runtime_policy or a version is impossible.
    /// Fields that `versions` does not list have version 1.
    template <class State>
    schema& add(const std::string& name, std::initializer_list<field_version<State>> versions = {}) {
        static_assert(std::is_aggregate_v<State>,
                      "a state must be a plain struct of fields, without constructors or private members");
        check_kind(name, replication::detail::cpp_type_of<State>());
        // With `new State{}`, g++ 14 and newer would report an impossible policy without its advice.
        const std::shared_ptr<State> layout(new State(State{}));
        const std::size_t first = fields_.size();
        [&]<std::size_t... Index>(std::index_sequence<Index...>) {
            (add_field<State, Index>(name, boost::pfr::get<Index>(*layout), *layout, versions), ...);
        }(std::make_index_sequence<detail::member_count<State>()>());
        kinds_.push_back({name, replication::detail::cpp_type_of<State>(), first, layout});
        return *this;
    }

    /// Throws errc::unknown_type if the struct was not added.
    [[nodiscard]] const kind& kind_of(replication::detail::cpp_type type) const;

    /// Returns null if there is no field with this name, such as "worker.settings".
    [[nodiscard]] const detail::field_definition* find_field(std::string_view name) const noexcept;

    [[nodiscard]] std::span<const std::shared_ptr<const detail::field_definition>> fields() const noexcept {
        return fields_;
    }

    [[nodiscard]] const type_registry& types() const noexcept { return types_; }

private:
    template <class State, std::size_t Index, class Member>
    void add_field(const std::string& kind_name, Member& member, const State& layout,
                   std::initializer_list<field_version<State>> versions) {
        static_assert(std::derived_from<Member, field_base>,
                      "each member of a state must be a field: write field<T> name{policy::local}");
        if constexpr (detail::valid_field<Member>) {
            using value = typename Member::value_type;
            detail::field_access::position(member) = Index;
            const detail::any_field_version* version = nullptr;
            for (const field_version<State>& each : versions) {
                version = each.member(layout) == &member ? &each : version;
            }
            insert(kind_name + "." + detail::member_name<State, Index>(), member,
                   detail::traits_of<value>(false), &detail::define<value>, version);
        }
    }

    void check_kind(const std::string& name, replication::detail::cpp_type type) const;
    void insert(std::string name, const field_base& member, detail::field_traits traits,
                void (*define)(detail::field_definition&), const detail::any_field_version* version);

    type_registry types_;
    std::vector<kind> kinds_;
    std::vector<std::shared_ptr<const detail::field_definition>> fields_;
};

} // namespace phoenix::replication::agents
