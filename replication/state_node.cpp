#include <phoenix/replication/state_node.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/file_system.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/agents/core/field_service.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/telemetry/registry.hpp>

#include <fmt/format.h>

#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr std::size_t agent_id_bytes_max = 256;

/// Throws errc::invalid_options if a node with these options cannot keep the promise of a field.
void check_policies(const agents::schema& declared, const node_options& options) {
    for (const auto& field : declared.fields()) {
        const agents::policy& rules = field->declared;
        const std::string start =
            fmt::format("the field {} has the policy \"{}\", ", field->name, to_string(rules));
        if (rules.durability() != agents::durability_level::memory && options.directory.empty()) {
            throw_error(errc::invalid_options, start + "which needs a disk: set node_options::directory");
        }
        const bool counts_nodes = rules.durability() == agents::durability_level::replicated ||
                                  rules.consistency() == agents::tier::consensus;
        if (counts_nodes && !options.members.empty() && options.members.size() < rules.factor()) {
            throw_error(
                errc::invalid_options,
                fmt::format(
                    "{}but the number of node_options::members is {}: add members, or use with_factor()",
                    start, options.members.size()));
        }
    }
}

[[nodiscard]] raft::service_options raft_options_for(const node_options& options,
                                                     raft::service_options given) {
    if (given.directory.empty() && !options.directory.empty()) {
        given.directory = options.directory + "/raft";
    }
    return given;
}

} // namespace

class state_node::parts final : public agents::field_host {
public:
    parts(net::loop& owner, agents::schema declared, const node_options& options, const state_options& more)
        : agreement(owner, options.id, raft_options_for(options, more.raft)),
          fields(owner, *this, agreement, std::move(declared), more.cache, !options.directory.empty()),
          self(owner, fields.declared().types(), options),
          raft_parent_(more.raft.directory.empty() ? options.directory : std::string()) {
        fields.attach(self.objects());
        self.add(agreement);
        for (protocol* const each : fields.protocols()) {
            self.add(*each);
        }
        if (more.members) {
            member_options list = *more.members;
            if (list.directory.empty()) {
                list.directory = options.directory.empty() ? more.raft.directory : options.directory;
            }
            self.add(members.emplace(owner, list, &agreement).exchange());
        }
        metrics_ = self.metrics().add_collector(
            [this](telemetry::metric_writer& out) { fields.write_metrics(out); });
    }

    [[nodiscard]] static net::task<> serve(net::scope& children, parts* all) {
        children.spawn(all->run_groups());
        if (all->members) {
            children.spawn(all->members->run());
        }
        all->fields.start(children);
        try {
            co_await all->self.run();
        } catch (const std::system_error& e) {
            if (e.code() != errc::unknown_type) {
                throw;
            }
            throw_error(
                errc::unknown_type,
                std::string("starting a state_node: if this release has removed or changed the last field "
                            "of a CRDT type, declare a field of that type again, for example with "
                            "policy::local. The directory is intact. The cause: ") +
                    e.what());
        }
    }

    raft::raft_service agreement;
    agents::detail::field_service fields;
    std::optional<member_service> members;
    node self;

private:
    [[nodiscard]] net::task<> run_groups() {
        if (!raft_parent_.empty()) {
            try {
                co_await net::create_directory(raft_parent_ + "/raft");
            } catch (const std::system_error& e) {
                if (e.code() == std::errc::no_such_file_or_directory) {
                    co_return; // node::run() reports the missing directory
                }
                if (e.code() != std::errc::file_exists) {
                    throw;
                }
            }
            co_await net::sync_directory(raft_parent_);
        }
        co_await agreement.run();
    }

    [[nodiscard]] bool is_loading() const noexcept override { return self.is_loading(); }

    [[nodiscard]] net::task<> caught_up() override { return self.caught_up(); }

    [[nodiscard]] net::task<result<acknowledgements>> read_barrier(const consistency_level& wanted,
                                                                   net::nanoseconds timeout) override {
        return self.read_barrier(wanted, timeout);
    }

    [[nodiscard]] net::task<result<acknowledgements>> acknowledge_writes(bool has_own_delta,
                                                                         const consistency_level& wanted,
                                                                         net::nanoseconds timeout) override {
        return detail::acknowledge_writes(&self, has_own_delta, wanted, timeout);
    }

    /// The directory in which the folder for the groups is created; empty if there is none to create.
    const std::string raft_parent_;
    telemetry::registration metrics_;
};

state_node::state_node(net::loop& owner, agents::schema declared, const node_options& options,
                       const state_options& more)
    : parts_([&] {
          options.validate();
          check_policies(declared, options);
          return std::make_unique<parts>(owner, std::move(declared), options, more);
      }()) {}

state_node::~state_node() = default;

net::task<> state_node::run() {
    return net::with_scope(&parts::serve, parts_.get());
}

const agents::schema::kind& state_node::kind_of(std::type_index type) const {
    return parts_->fields.declared().kind_of(type);
}

std::vector<std::shared_ptr<agents::detail::field_slot>>
state_node::open_slots(const agents::schema::kind& kind, std::size_t count, std::string_view id) {
    if (id.empty() || id.size() > agent_id_bytes_max) {
        throw_error(
            errc::invalid_options,
            fmt::format("opening a {}: expected an id of 1 to 256 bytes, found {}", kind.name, id.size()));
    }
    std::vector<std::shared_ptr<agents::detail::field_slot>> slots;
    for (const auto& field : parts_->fields.declared().fields().subspan(kind.first_field, count)) {
        slots.push_back(parts_->fields.open(*field, id));
    }
    return slots;
}

net::task<> state_node::found(net::nanoseconds timeout) {
    return group().found_if_missing(timeout);
}

net::task<std::vector<agents::field_conflict>> state_node::conflicts() {
    return parts_->fields.conflicts();
}

net::task<result<>> state_node::resolve(const agents::field_conflict& found, std::size_t write) {
    return parts_->fields.resolve(found.field, found.agent, found.ticket, write);
}

std::vector<agents::dispute> state_node::disputes() const {
    return parts_->fields.context().schema.disputes();
}

agents::cache_status state_node::cache_status() const {
    return parts_->fields.context().cache.status();
}

node& state_node::base() noexcept {
    return parts_->self;
}

raft::group state_node::group() noexcept {
    return parts_->fields.context().group;
}

member_service* state_node::members() noexcept {
    return parts_->members ? &*parts_->members : nullptr;
}

} // namespace phoenix::replication
