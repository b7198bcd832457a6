// Agents: structs of replicated fields, and the schema that declares them to a node.
//
//   struct worker_state {
//       agents::field<agents::counter> request_count{agents::policy::request_count};
//       agents::field<std::string> region{agents::policy::configuration};
//   };
//   replication::node node(loop, options, agents::schema().add<worker_state>("worker"));
//   agents::agent<worker_state> state = node.open_agent<worker_state>("7");
//   co_await or_throw(state.region.set("north"));
//   const result<agents::snapshot<worker_state>> seen = co_await state.snapshot();
//   if (seen) { std::cout << seen.value[&worker_state::region]; }
//
// Any node can open any agent, and several nodes can update it at the same time. Copies of an agent are handles on the
// same fields. The values of local fields last until their deadline or, without one, as long as this node has a handle
// on the agent, or on one of its fields. A handle pays only for the fields that it uses. Destroy all handles before the
// node.
#pragma once

#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/agents/field.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/detail/reflection.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/object.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/result.hpp>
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
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication::agents {

// --- All agents of a node.

/// The condition of one node's cache. Counters start at 0 with each process.
struct cache_status {
    std::size_t own_entries = 0;
    std::size_t copies = 0;
    /// The leases that this node has granted, and that have neither ended nor been given up.
    std::size_t leases = 0;
    /// The memory that counts towards cache_options::bytes_max.
    std::size_t bytes = 0;
    /// The updates that wait at this node for a holder.
    std::size_t waiting_updates = 0;
    /// True while this node may act as the owner of its keys. A node without own entries lets this lapse.
    bool has_authority = false;

    /// The calls of find() and get() that returned a value, and the calls of get() that returned none.
    std::uint64_t hits = 0;
    std::uint64_t misses = 0;
    /// The requests sent to other nodes.
    std::uint64_t requests = 0;
    /// The entries and copies that were dropped to meet a limit.
    std::uint64_t evictions = 0;
    /// The times that all entries were dropped, because the member list changed or the authority lapsed.
    std::uint64_t flushes = 0;
};

/// A change of one field of an agent: see agent_service::on_change_prefix(). Valid during the callback.
struct agent_event {
    /// The effect on the agent as a whole: `added` with its first field, and `removed` or `expired` with its last.
    change_kind kind = change_kind::changed;
    std::string_view agent;
    /// The kind of the agent and the name of the field, such as "worker.owner".
    std::string_view field;
    /// False if the field is empty now.
    bool has_value = false;
    /// With this token in its call_options, a read sees the change, whichever replica answers it.
    causal_token token = {};
};

/// The administration of all agents of a node.
///
///   const result<key_page> page = co_await node.agents().list<worker_state>("eu-");
///   page.throw_if_failed();
///   const std::vector<field_conflict> open = co_await node.agents().conflicts();
///   const auto resolved = co_await node.agents().resolve(open.front(), 0);
///   resolved.throw_if_failed();
///
/// The service belongs to its node. Use it only on the loop's thread.
class agent_service {
public:
    virtual ~agent_service() = default;

    /// Returns the first `limit` ids that begin with `prefix` and are above `after`, of the agents of a struct that
    /// have a value in any field. Local fields count only on this node, and cached ones only if their owner answers.
    /// If a shard does not meet the level, the failure names all such shards. The default is `majority`. With the level
    /// `local`, any one copy of the other tiers is used, which may lack confirmed writes.
    ///
    /// No id appears twice, and none is missed if one of its fields has a value during the whole listing. A prefix
    /// costs as in node::list(). Without one, each page examines all objects, so prefer large pages. The timeout limits
    /// each wait for other nodes. Fails like field::read(). Throws errc::unknown_type if State is not in the schema, and
    /// errc::invalid_options for a token, or unless `limit` is from 1 to 100,000.
    template <class State>
    [[nodiscard]] net::task<result<key_page>>
    list(std::string_view prefix = {}, std::optional<std::string> after = std::nullopt,
         std::size_t limit = 10'000, const call_options& options = {}) {
        return list_ids(replication::detail::cpp_type_of<State>(), std::string(prefix),
                        std::move(after).value_or(""), limit, options);
    }

    /// Reports the agents of a struct whose ids begin with `prefix`, whether they are open or not: first each field that
    /// has a value, and then each change. It covers the tiers `crdt`, `persistent` and `consensus`. Calls `on_loaded`,
    /// if given, once all present agents are reported; that waits for this node to load, for a replica of each shard,
    /// and for the fields' group.
    ///
    /// Changes of a field in quick succession share an event, and events of different fields may come in any order. An
    /// event does not prove that the value differs. The node keeps a copy of the fields that are not on all nodes, like
    /// keyspace::on_change_prefix(), and throws like that. Also throws errc::unknown_type if State is not in the
    /// schema, and errc::invalid_options if it has no field in these tiers.
    template <class State>
    [[nodiscard]] subscription on_change_prefix(std::string prefix,
                                                std::function<void(const agent_event&)> callback,
                                                std::function<void()> on_loaded = {}) {
        return watch_agents(replication::detail::cpp_type_of<State>(), std::move(prefix), std::move(callback),
                            std::move(on_loaded));
    }

    /// Returns the unresolved conflicts of all agents, open or not, sorted by field and agent. The level of each shard is
    /// `majority` by default. Throws the errors of list().
    [[nodiscard]] virtual net::task<std::vector<field_conflict>> conflicts(call_options options = {}) = 0;

    /// Calls `callback` for each conflict in the fields of which this node is a replica, whether their agents are open
    /// or not: for those that are open now, and then whenever one opens or gets other writes. Every replica reports a
    /// conflict, and may do so again after a restart or a shard's move. The callback runs on the loop, between updates.
    [[nodiscard]] virtual subscription on_conflict(std::function<void(const field_conflict&)> callback) = 0;

    /// Resolves a conflict in favour of `found.writes[write]`. field::resolve() takes any value instead.
    [[nodiscard]] virtual net::task<result<>> resolve(const field_conflict& found, std::size_t write,
                                                      const call_options& options = {}) = 0;

    /// Returns the fields that a member declares differently.
    [[nodiscard]] virtual std::vector<dispute> disputes() const = 0;

    [[nodiscard]] virtual agents::cache_status cache_status() const = 0;

    /// The fields' Raft group, for its status, leader and recovery.
    [[nodiscard]] virtual raft::group group() noexcept = 0;

private:
    template <class State>
    friend class agent;

    [[nodiscard]] virtual net::task<result<key_page>> list_ids(replication::detail::cpp_type state,
                                                               std::string prefix, std::string cursor,
                                                               std::size_t limit, call_options options) = 0;

    [[nodiscard]] virtual subscription watch_agents(replication::detail::cpp_type state, std::string prefix,
                                                    std::function<void(const agent_event&)> callback,
                                                    std::function<void()> on_loaded) = 0;

    /// Both throw like node::open_agent().
    [[nodiscard]] virtual std::shared_ptr<const void>
    layout_of(replication::detail::cpp_type state) const = 0;
    [[nodiscard]] virtual std::shared_ptr<detail::agent_handle>
    open_handle(replication::detail::cpp_type state, std::string_view id) = 0;
};

// --- One agent.

/// The result of agent::describe(). It covers the fields in the tiers `crdt`, `persistent` and `consensus`, and is
/// equal on nodes that have seen the same updates.
struct agent_description {
    /// The nodes that keep any of these fields, ascending. Without such fields, the nodes that keep the others.
    std::vector<node_id> replicas = {};
    /// A vector clock with an entry `{node, 0}` for each node that has changed the agent. The entry grows with each
    /// change by that node, but does not count them. Fields that are empty no longer contribute.
    crdt::version_vector version = {};
    /// The cluster time of the latest of these changes, in microseconds since 1970; nothing if all fields are empty.
    std::optional<std::uint64_t> last_modified = {};
};

namespace detail {

using handle_list = std::vector<field_handle>;

[[nodiscard]] net::task<result<>> remove_agent(handle_list fields, call_options options);
[[nodiscard]] net::task<result<agent_description>> describe_agent(handle_list fields, call_options options);

/// Reads the fields of the shared tiers, so that this node holds all of them.
[[nodiscard]] net::task<result<>> read_agent(handle_list fields, call_options options);

} // namespace detail

/// The values of all fields of an agent, as one node held them at one moment. It does not depend on the node.
template <class State>
class snapshot {
public:
    /// A snapshot in which all fields are empty.
    snapshot() = default;

    /// Use agent::snapshot().
    snapshot(std::shared_ptr<const State> layout, std::vector<std::shared_ptr<const void>> values) noexcept
        : layout_(std::move(layout)), values_(std::move(values)) {}

    template <class T>
    [[nodiscard]] const T& operator[](field<T> State::* member) const {
        if (layout_ == nullptr) {
            static const T empty = T();
            return empty;
        }
        return *static_cast<const T*>(values_[detail::field_access::position(*layout_.*member)].get());
    }

private:
    std::shared_ptr<const State> layout_;
    /// In the order of the struct's members.
    std::vector<std::shared_ptr<const void>> values_;
};

/// The state of one agent: a struct of fields, connected to a node.
template <class State>
class agent : public State {
public:
    /// Use node::open_agent().
    agent(agent_service& owner, std::string_view id)
        : agent(std::static_pointer_cast<const State>(
              owner.layout_of(replication::detail::cpp_type_of<State>()))) {
        const std::shared_ptr<detail::agent_handle> handle =
            owner.open_handle(replication::detail::cpp_type_of<State>(), id);
        for_each_field(
            [&](field_base& member, std::size_t /*index*/) { detail::field_access::bind(member, handle); });
    }

    agent(const agent&) = default;
    agent(agent&&) noexcept = default;

    /// Makes this a handle on the other agent.
    agent& operator=(agent other) noexcept {
        for_each_field([&](field_base& member, auto index) {
            member = std::move(boost::pfr::get<index>(static_cast<State&>(other)));
        });
        layout_ = std::move(other.layout_);
        return *this;
    }

    /// Copies the values of all fields in one turn of the loop. First reads each field of the tiers `crdt`, `persistent`
    /// and `consensus`, by default at the level `local`: so these may be outdated. A cached field is empty unless this
    /// node has a valid copy. With a token, or a level other than `local`, the reads of consensus fields are
    /// linearizable. Fails like field::read().
    [[nodiscard]] net::task<result<agents::snapshot<State>>> snapshot(call_options options = {}) {
        net::loop& here = co_await net::this_loop();
        const net::monotonic_time deadline = net::later(here.now(), options.timeout);
        const detail::handle_list fields = handles();
        for (;;) {
            options.timeout = deadline - here.now();
            result<> held = co_await detail::read_agent(fields, options);
            if (!held) {
                co_return held;
            }
            if (std::vector<std::shared_ptr<const void>> values; copy_values(values)) {
                co_return result<agents::snapshot<State>>::ok({layout_, std::move(values)});
            }
        }
    }

    /// Returns the agent's replicas, version and time of its last change. It sees the same updates as snapshot(), and
    /// fails like that.
    [[nodiscard]] net::task<result<agent_description>> describe(const call_options& options = {}) {
        return detail::describe_agent(handles(), options);
    }

    /// Deletes the agent: removes each field like field::remove(). The level and the token apply to `crdt` and `persistent`. The
    /// fields are not removed atomically; if only some of them are, the outcome is `unknown`, and the call should be
    /// repeated. All handles stay valid, and the id can be used again at once. If the type of a field cannot be
    /// removed, the call is rejected as a whole.
    [[nodiscard]] net::task<result<>> remove(const call_options& options = {}) {
        return detail::remove_agent(handles(), options);
    }

private:
    explicit agent(std::shared_ptr<const State> layout) : State(*layout), layout_(std::move(layout)) {}

    /// Calls visit(field, index) for each member. Skips members for which schema::add() has reported an error.
    template <class Visit>
    void for_each_field(Visit visit) {
        if constexpr (detail::member_count<State>() > 0) {
            const auto visit_field = [&]<class Member>(Member& member, auto index) {
                if constexpr (detail::valid_field<Member>) {
                    visit(member, index);
                }
            };
            boost::pfr::for_each_field(static_cast<State&>(*this), visit_field);
        }
    }

    [[nodiscard]] detail::handle_list handles() {
        detail::handle_list all;
        for_each_field([&](field_base& member, std::size_t /*index*/) {
            all.push_back(detail::field_access::handle(member));
        });
        return all;
    }

    /// Returns false if this node does not hold all values.
    [[nodiscard]] bool copy_values(std::vector<std::shared_ptr<const void>>& values) {
        bool is_complete = true;
        for_each_field([&]<class T>(field<T>& member, std::size_t /*index*/) {
            const detail::field_handle handle = detail::field_access::handle(member);
            auto& slot = static_cast<detail::slot_of<T>&>(*handle.slot);
            if (const std::optional<detail::field_source> source = slot.held(handle.floor.get())) {
                const T* const value = slot.value(*source);
                values.emplace_back(value != nullptr ? new T(*value) : new T());
            } else {
                is_complete = false;
            }
        });
        return is_complete;
    }

    std::shared_ptr<const State> layout_;
};

// --- The schema.

namespace detail {

struct any_field_version {
    std::uint32_t number = 1;
    std::optional<field_conversion> conversion;
    /// Registers the cells of a CRDT with their conversion; otherwise empty.
    std::function<void(type_registry&, const std::string& name)> register_cells;
};

} // namespace detail

/// The result of version().
template <class State>
struct field_version : detail::any_field_version {
    std::function<const field_base*(const State&)> member;
};

/// The kinds of agents that a node knows, each with its fields.
///
/// Give all nodes of a cluster the same schema. Before fields can use the tier `consensus`, their Raft group must
/// exist: set node_options::bootstrap_expect, or call node_admin::bootstrap().
///
/// Nodes identify a field by the kind and the member's name, such as "worker.settings", and a type by its unqualified
/// name. So members can be added and reordered. A renamed member is a new, empty field. A renamed type keeps its data
/// if it declares `static constexpr std::string_view type_name` with the old name. A memberwise struct may gain members
/// at its end. Other changes of a type need a new version: see version().
class schema {
public:
    struct kind {
        std::string name;
        replication::detail::cpp_type type;
        /// The position of the kind's first field in fields().
        std::size_t first_field = 0;
        std::size_t field_count = 0;
        /// An instance of the struct, whose fields belong to no agent.
        std::shared_ptr<const void> layout;
    };

    /// `own_types` are the types of further objects, which the program opens with node::open().
    explicit schema(type_registry own_types = {}) : types_(std::move(own_types)) {}

    /// Adds a struct of fields. `name` consists of 1 to 64 letters, digits, '_' and '-'. Throws errc::invalid_options
    /// if the name is invalid, if the name or the struct was added before, or if a runtime_policy or a version is
    /// impossible. Fields that `versions` does not list have version 1.
    template <class State>
    schema& add(const std::string& name, std::initializer_list<field_version<State>> versions = {}) {
        static_assert(std::is_aggregate_v<State>,
                      "a state must be a plain struct of fields, without constructors or private members");
        check_kind(name, replication::detail::cpp_type_of<State>());
        // With `new State{}`, g++ would report an impossible policy without its advice.
        const std::shared_ptr<State> layout(new State(State{}));
        const std::size_t first = fields_.size();
        [&]<std::size_t... Index>(std::index_sequence<Index...>) {
            (add_field<State, Index>(name, boost::pfr::get<Index>(*layout), *layout, versions), ...);
        }(std::make_index_sequence<detail::member_count<State>()>());
        kinds_.push_back(
            {name, replication::detail::cpp_type_of<State>(), first, fields_.size() - first, layout});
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

// --- New versions of fields, for changes other than appended members (docs/guides/upgrading.md).
//
//   schema().add<worker>("worker", {version<int>(&worker::limit, 2, up, down)});      // release 2
//   schema().add<worker>("worker", {version(&worker::limit, 2)});                     // later releases
//
// Fields that hold the same CRDT type share their version: declare it for each of them. The name of that type must stay
// the same.

namespace detail {

/// Converts the bytes of a plain value, or the encoded state of a CRDT.
template <class To, class From, class Function>
[[nodiscard]] encoded_value convert_field(std::string_view bytes, const Function& function) {
    if constexpr (mergeable<To>) {
        return encoded_value(
            text_of(crdt::encode(crdt::convert<To>(decode_state<From>(view_of(bytes)), function))));
    } else {
        return to_bytes<To>(function(from_bytes<From>(bytes)));
    }
}

} // namespace detail

/// Declares the version of a field whose upgrade was finalized in an earlier release.
template <class State, class T>
[[nodiscard]] field_version<State> version(field<T> State::* member, std::uint32_t number) {
    field_version<State> declared;
    declared.member = [member](const State& layout) -> const field_base* {
        return &(layout.*member);
    };
    declared.number = number;
    return declared;
}

/// Declares the version of a field that was a field<Previous> in the version before. `up` and `down` convert a plain
/// value, or the values or keys of a CRDT, as in type_registry::add(). Until the upgrade is finalized, an update is
/// rejected with errc::unsupported_type if `down` throws or loses information.
template <class Previous, class State, class T, class Up, class Down>
[[nodiscard]] field_version<State> version(field<T> State::* member, std::uint32_t number, Up up, Down down) {
    static_assert(detail::mergeable<T> == detail::mergeable<Previous>,
                  "a field cannot change between a plain value and a CRDT: add a new field");
    field_version<State> declared = version(member, number);
    declared.conversion = detail::field_conversion{
        detail::field_shape<Previous>(),
        [up](std::string_view bytes) { return detail::convert_field<T, Previous>(bytes, up); },
        [down](std::string_view bytes) { return detail::convert_field<Previous, T>(bytes, down); }};
    if constexpr (detail::mergeable<T>) {
        declared.register_cells = [number, up, down](type_registry& types, const std::string& name) {
            using latest = detail::cell<T>;
            using previous = detail::cell<Previous>;
            if (types.find<latest>() == nullptr) {
                types.add<latest, previous>(
                    name, number, [up](const previous& from) { return latest::converted(from, up); },
                    [down](const latest& from) { return previous::converted(from, down); },
                    durability::memory);
            }
        };
    }
    return declared;
}

} // namespace phoenix::replication::agents
