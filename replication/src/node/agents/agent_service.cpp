#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/node.hpp>

#include "agents/fields/field_service.hpp"
#include "node/node_impl.hpp"
#include "node/service_host.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication {

namespace {

/// Throws errc::invalid_options if a node with these options cannot keep the promise of a field. Warns if the
/// configured members are too few for its durability.
void check_policies(net::loop& loop, const agents::schema& declared, const node_options& options) {
    for (const auto& field : declared.fields()) {
        const agents::policy& rules = field->declared;
        const std::string start =
            fmt::format("the field {} has the policy \"{}\", ", field->name, to_string(rules));
        if (rules.durability() != agents::durability_level::memory && options.directory.empty() &&
            !options.is_guest) {
            throw_error(errc::invalid_options, start + "which needs a disk: set node_options::directory");
        }
        // The formats are stored with the objects. Without them, a later release could misread the group's fields.
        if (rules.consistency() == agents::tier::consensus && options.directory.empty() &&
            !options.raft.directory.empty()) {
            throw_error(errc::invalid_options,
                        start + "and raft.directory keeps its values, but not their types and tiers: set "
                                "node_options::directory, too");
        }
        if (rules.durability() == agents::durability_level::replicated && !options.members.empty() &&
            options.members.size() < rules.factor()) {
            loop.log(net::log_level::warning, "fields", "durability_unmet",
                     fmt::format("{}but the number of node_options::members is {}, so its updates are "
                                 "unconfirmed: add members, or use with_factor()",
                                 start, options.members.size()),
                     {{"field", field->name}});
        }
    }
}

/// Connects a field_service to its node.
class hosted_agents final : public agents::detail::field_service, public detail::rights_exchange::locator {
public:
    hosted_agents(net::loop& owner, node& host, change_feed& changes, raft::raft_service& groups,
                  const agents::schema& declared)
        : field_service(owner, detail::node_access::objects(host), changes, groups, declared,
                        host.admin().options()),
          node_(host) {
        place_fields(host.admin().options().field_shards, std::bind_front(&node::open_keyspace, &host));
    }

private:
    // Unlike node::is_loading(), this ignores a part of a batch, which is no reason to refuse requests.
    bool is_loading() const noexcept override { return detail::node_access::impl(node_).is_loading(); }

    net::task<> caught_up() override { return detail::node_access::impl(node_).caught_up(); }

    causal_token token() override { return node_.token(); }

    result<> expect_members(const consistency_level& wanted) const override {
        return detail::expect_members(&node_, call_options(wanted));
    }

    net::task<result<>> reach(const causal_token& awaited, net::nanoseconds timeout) override {
        return node_.reach(awaited, timeout);
    }

    net::task<result<acknowledgements>> read_barrier(const consistency_level& wanted,
                                                     net::nanoseconds timeout) override {
        return node_.read_barrier(call_options(wanted, timeout));
    }

    net::task<result<acknowledgements>> acknowledge_writes(const object_type& type, bool has_own_delta,
                                                           const consistency_level& wanted,
                                                           net::nanoseconds timeout) override {
        // The next write to this field must find no earlier delta, or it could not tell that it has one of its own.
        detail::close_batch(&node_);
        return detail::acknowledge_writes(&node_, type.id(), has_own_delta, call_options(wanted, timeout));
    }

    net::task<result<>> acquire(const object_type& type, std::string key, std::int64_t amount,
                                net::nanoseconds timeout) override {
        return detail::acquire_rights(&node_, type, std::move(key), amount, timeout);
    }

    // --- rights_exchange::locator
    bool is_placed(const object_type& type, std::string_view key) override {
        const auto* const field = field_of(key);
        return field != nullptr && field->stored == &type && context().spaces[field->index] != nullptr;
    }

    detail::shard* copy_of(std::string_view key) override {
        keyspace& space = *context().spaces[field_of(key)->index];
        return raw_keyspace::of(space).serving_copy(space.shard_of(key));
    }

    net::task<result<>> read_all(std::string key, net::monotonic_time deadline) override {
        const auto home = agents::detail::cell_home::of(context(), *field_of(key), key);
        co_return co_await home.read_barrier(consistency_level::all, deadline);
    }

    [[nodiscard]] const agents::detail::field_definition* field_of(std::string_view key) const noexcept {
        return declared().find_field(agents::detail::field_slot::field_in(key));
    }

    node& node_;
};

} // namespace

// These members are defined here, so that only programs with agents link this folder.

node::node(net::loop& owner, const node_options& options, const agents::schema& schema)
    : node(owner, schema.types().with_opened_types(), options) {
    check_policies(owner, schema, options);
    const auto added = std::make_shared<hosted_agents>(owner, *this, changes_, services_->groups(), schema);
    admin_.add_service(added);
    // The group is open in any case. An absent member could have it, which would make each backup incomplete.
    if (std::ranges::none_of(schema.fields(), [](const auto& field) {
            return field->declared.consistency() == agents::tier::consensus;
        })) {
        impl_->backups().skipped_groups.emplace(codec::client_subscribe::agent_fields);
    }
    impl_->set_opening_advice(&agents::detail::field_service::advice_on_opening);
    impl_->rights().set_locator(*added);
    services_->agents = added.get();
}

agents::agent_service& node::agents() {
    if (services_->agents == nullptr) {
        throw_error(errc::invalid_options,
                    "using agents: expected a node that was constructed with a schema");
    }
    return *services_->agents;
}

} // namespace phoenix::replication
