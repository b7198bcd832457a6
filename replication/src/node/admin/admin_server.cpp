// The node's side of detail/admin_commands.hpp. Each command is a call of the supported API.
#include <phoenix/replication/accept_clients.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/detail/admin_commands.hpp>
#include <phoenix/replication/health.hpp>

#include "node/admin/command_output.hpp"
#include "node/admin/object_printer.hpp"
#include "node/backup/backup_file.hpp"
#include "node/list_keeper.hpp"
#include "node/node_impl.hpp"
#include "node/service_host.hpp"
#include "telemetry/utf8.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <utility>

namespace phoenix::replication {

namespace detail {

namespace {

[[nodiscard]] admin_reply admin_reply_of(const result<>& status) {
    return {status.outcome, status.reason, status.outcome == outcome::unknown};
}

[[nodiscard]] raft_report raft_report_of(const raft::group_status& status) {
    const auto ids_of = [](const std::vector<raft::member>& members) {
        std::vector<raft_report::member> ids;
        ids.reserve(members.size());
        for (const raft::member& each : members) {
            ids.emplace_back(each.id.node, each.id.disk);
        }
        return ids;
    };
    return {.group = status.name,
            .self = {status.self.node, status.self.disk},
            .is_running = status.is_running,
            .role = status.role,
            .leader = status.leader.node,
            .term = status.term.value,
            .last = {status.last_term.value, status.last.value},
            .cluster_id = status.members.cluster_id,
            .voters = ids_of(status.members.voters),
            .old_voters = ids_of(status.members.old_voters),
            .learners = ids_of(status.members.learners),
            .failure = status.failure,
            .alarm = status.alarm};
}

[[nodiscard]] net::task<> output_blocks(command_output* out, std::uint64_t /*offset*/,
                                        std::span<const std::byte> blocks) {
    out->add(blocks);
    co_await out->flush();
}

/// One command. A function may throw std::system_error if it has changed nothing, or says otherwise in its message.
class admin_call {
public:
    admin_call(node& served, command_output& out) noexcept
        : node_(served), services_(client_access::services(served)), out_(out) {}

    [[nodiscard]] net::task<admin_reply> run(health_command command);
    [[nodiscard]] net::task<admin_reply> run(stop_command command);
    [[nodiscard]] net::task<admin_reply> run(members_command command);
    [[nodiscard]] net::task<admin_reply> run(raft_command command);
    [[nodiscard]] net::task<admin_reply> run(repair_command command);
    [[nodiscard]] net::task<admin_reply> run(backup_command command);
    [[nodiscard]] net::task<admin_reply> run(objects_command command);

private:
    [[nodiscard]] net::task<admin_reply> leave();
    [[nodiscard]] net::task<result<>> remove_member(members_command command);
    void print_members();
    void print_guests(bool has_details);
    /// Returns `name`, or all groups but the member list if it is empty. Throws if there is none.
    [[nodiscard]] std::vector<std::string> groups_named(const std::string& name) const;
    [[nodiscard]] std::string only_group(const std::string& name) const;
    [[nodiscard]] raft::kv kv_named(const std::string& name) const;
    [[nodiscard]] net::task<> change_group(raft::group group, raft_command command);

    node& node_;
    service_host& services_;
    command_output& out_;
};

net::task<admin_reply> admin_call::run(health_command command) {
    const cluster_health health = co_await check_health(node_);
    out_.add(command.is_json ? to_json(health) + '\n' : to_string(health));
    co_return admin_reply{.number = static_cast<std::uint64_t>(health.level)};
}

net::task<admin_reply> admin_call::run(stop_command /*command*/) {
    const result<> allowed = co_await request_stop(node_);
    co_return admin_reply_of(allowed);
}

// --- Members.

net::task<admin_reply> admin_call::run(members_command command) {
    using verb = members_command::verb;
    result<> done;
    if (command.action == verb::list || command.action == verb::list_guests) {
        print_members();
        print_guests(command.action == verb::list_guests);
    } else if (command.action == verb::bootstrap) {
        done = co_await services_.members().bootstrap();
    } else if (command.action == verb::leave) {
        co_return co_await leave();
    } else if (command.action == verb::remove) {
        done = co_await remove_member(command);
    } else if (command.action == verb::recover) {
        done = co_await services_.members().recover();
    } else if (command.action == verb::finalize_upgrade) {
        done = co_await node_.admin().finalize_upgrade();
    } else if (command.action == verb::correct_time) {
        done = co_await node_.admin().correct_time();
    } else {
        throw_error(errc::invalid_request, "expected an action that this release knows");
    }
    co_return admin_reply_of(done);
}

net::task<admin_reply> admin_call::leave() {
    const result<std::uint64_t> left = co_await services_.members().leave();
    admin_reply reply = admin_reply_of(left);
    reply.is_pending = reply.is_pending || left.error == net::errc::timed_out;
    co_return reply;
}

net::task<result<>> admin_call::remove_member(members_command command) {
    if (command.kind > departure::with_loss || command.mode > removal_mode::forced) {
        throw_error(errc::invalid_request, "expected a kind of removal that this release knows");
    }
    const net::nanoseconds timeout = member_service::default_timeout;
    co_return result<>(
        co_await services_.members().remove(command.node, command.kind, timeout, command.mode));
}

void admin_call::print_members() {
    const members_status list = services_.members().status();
    const auto link_to = [this](node_id node) {
        return node == node_.self().node                           ? "asked"
               : services_.core().sessions().find(node) != nullptr ? "linked"
                                                                   : "not linked";
    };
    out_.add(list.number == 0
                 ? "no member list yet\n"
                 : fmt::format("member list {} of the cluster {:x}{}\n", list.number, list.cluster_id,
                               list.is_member ? "" : ", which lacks the asked node"));
    for (const members_status::member& each : list.members) {
        const bool is_voter = std::ranges::count(list.voters, each.node) > 0;
        out_.add(fmt::format("node {} at {}: {}{}\n", each.node, without_controls(each.address),
                             link_to(each.node),
                             each.node == list.leader ? ", leads the list"
                             : is_voter               ? ", votes on the list"
                                                      : ""));
    }
    for (const node_id node : services_.core().others().all_nodes()) {
        if (!std::ranges::contains(list.members, node, &members_status::member::node)) {
            out_.add(fmt::format("node {}: {}, not a member\n", node, link_to(node)));
        }
    }
    if (list.number != 0 && list.voters.empty()) {
        out_.add("the asked node does not know the voters: ask one of them\n");
    }
}

void admin_call::print_guests(bool has_details) {
    const guest_counts guests = node_.status(status_scope::brief).guests;
    if (has_details || guests.linked + guests.absent > 0) {
        out_.add(fmt::format("guests: {} linked, {} absent\n", guests.linked, guests.absent));
    }
    const member_list& known = services_.core().others().members();
    for (const crdt::replica_id& each : has_details ? known.guests() : std::vector<crdt::replica_id>()) {
        const session* const link = services_.core().sessions().find(each.node);
        const std::string address = without_controls(known.rows().at(each.node).address);
        out_.add(fmt::format("guest {}{}: {}\n", each.node, address.empty() ? "" : " at " + address,
                             each == node_.self() ? "asked"
                             : link != nullptr    ? "linked, " + without_controls(link->peer().software)
                                                  : "absent"));
    }
}

// --- Raft groups.

std::vector<std::string> admin_call::groups_named(const std::string& name) const {
    std::vector<std::string> names = services_.groups().group_names();
    std::erase(names, list_keeper::group_name);
    std::ranges::sort(names);
    if (names.empty()) {
        throw_error(errc::invalid_request, fmt::format("node {} has no Raft group", node_.self().node));
    }
    if (!name.empty() && !std::ranges::binary_search(names, name)) {
        throw_error(errc::invalid_request,
                    fmt::format("expected one of the groups {}, found {}", fmt::join(names, ", "), name));
    }
    return name.empty() ? names : std::vector{name};
}

std::string admin_call::only_group(const std::string& name) const {
    const std::vector<std::string> names = groups_named(name);
    if (names.size() > 1) {
        throw_error(errc::invalid_request,
                    fmt::format("expected the name of one of the groups {}", fmt::join(names, ", ")));
    }
    return names.front();
}

raft::kv admin_call::kv_named(const std::string& name) const {
    const auto found = services_.maps.find(only_group(name));
    if (found == services_.maps.end()) {
        throw_error(errc::invalid_request,
                    "expected a group that is a raft::kv, found another state machine");
    }
    return found->second;
}

net::task<admin_reply> admin_call::run(raft_command command) {
    if (command.action == raft_command::verb::status) {
        std::vector<raft_report> reports;
        for (const std::string& name : groups_named(command.group)) {
            reports.push_back(raft_report_of(services_.groups().handle_of(name).status()));
        }
        out_.add(crdt::encode(reports));
        co_return admin_reply();
    }
    if (command.action == raft_command::verb::raise) {
        raft::kv keys = kv_named(command.group);
        const raft::log_index floor(command.number);
        const result<raft::kv::receipt> raised = co_await keys.raise_revisions(floor);
        co_return admin_reply_of(raised);
    }
    const raft::group group = services_.groups().handle_of(only_group(command.group));
    try {
        co_await change_group(group, command);
    } catch (const std::system_error& e) {
        if (e.code() != errc::unavailable) {
            throw;
        }
        // A change that has timed out may still complete.
        co_return admin_reply{outcome::unknown, e.what()};
    }
    co_return admin_reply();
}

net::task<> admin_call::change_group(raft::group group, raft_command command) {
    using verb = raft_command::verb;
    if (command.action == verb::bootstrap) {
        co_await group.bootstrap();
    } else if (command.action == verb::add && std::in_range<std::uint32_t>(command.number) &&
               command.kind <= raft::member_kind::learner) {
        const auto priority = static_cast<std::uint32_t>(command.number);
        co_await group.add_member(command.node, command.kind, priority);
    } else if (command.action == verb::remove) {
        co_await group.remove_member(command.node);
    } else if (command.action == verb::transfer) {
        co_await group.transfer(command.node);
    } else if (command.action == verb::recover) {
        group.recover();
        // A linearizable read succeeds only after this node has committed an entry as the new leader.
        co_await or_throw(group.catch_up());
    } else {
        throw_error(errc::invalid_request, "expected an action that this release knows");
    }
}

// --- Data.

net::task<admin_reply> admin_call::run(repair_command command) {
    if (command.is_full_sync) {
        const result<transfer_status> synced = co_await node_.admin().request_full_sync(command.peer);
        admin_reply reply = admin_reply_of(synced);
        reply.number = synced.value.objects;
        co_return reply;
    }
    if (command.peer == 0) {
        node_.admin().repair_now();
    } else if (!node_.admin().repair_now(command.peer)) {
        throw_error(errc::not_linked,
                    fmt::format("expected the id of a linked peer, found {}", command.peer));
    }
    co_return admin_reply();
}

net::task<admin_reply> admin_call::run(backup_command command) {
    if (command.stored) {
        if (const auto& record = services_.core().backups().on_stored) {
            record(*command.stored);
        }
        co_return admin_reply();
    }
    const backup_options options{.allows_partial = command.allows_partial};
    const block_writer::sink sink = std::bind_front(&output_blocks, &out_);
    backup_summary saved = co_await stream_backup(node_, sink, options);
    // The reply must fit into a frame. The backup itself has the whole list.
    constexpr std::size_t omissions_max = 20;
    if (const std::size_t count = saved.omitted.size(); count > omissions_max) {
        saved.omitted.resize(omissions_max);
        saved.omitted.push_back(fmt::format("{} further parts", count - omissions_max));
    }
    co_return admin_reply{.number = saved.time, .omitted = std::move(saved.omitted)};
}

net::task<admin_reply> admin_call::run(objects_command command) {
    admin_reply reply;
    if (command.action > objects_command::verb::watch) {
        throw_error(errc::invalid_request, "expected an action that this release knows");
    }
    if (command.group.empty()) {
        reply = co_await print_objects(node_, command, out_);
    } else {
        const raft::kv keys = kv_named(command.group);
        reply.number = co_await print_keys(keys, command, out_);
    }
    co_return reply;
}

[[nodiscard]] net::task<> answer_admin_call(node* served, call_id call, admin_command command) {
    rpc_service& calls = *served->rpc().service();
    if (!calls.is_up(call.link)) {
        co_return;
    }
    command_output out(node_access::impl(*served).loop(), calls, call.link);
    admin_call running(*served, out);
    admin_reply reply;
    try {
        net::task<admin_reply> work =
            std::visit([&running](auto& each) { return running.run(each); }, command);
        reply = co_await std::move(work);
        co_await out.flush();
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        reply = {outcome::rejected, e.what()};
    }
    const codec::rpc_value body{crdt::encode(reply)};
    calls.reply(call, body);
}

} // namespace

} // namespace detail

subscription serve_administration(node& served) {
    rpc_service* const calls = served.rpc().service().get();
    const auto accept = [&served, calls](const rpc_call& call, const codec::rpc_value& request) {
        try {
            auto command = crdt::decode<detail::admin_command>(request.value);
            calls->spawn(call, detail::answer_admin_call(&served, call.id, std::move(command)));
        } catch (const crdt::decode_error&) {
            calls->fail(call.id,
                        result<>::rejected(errc::invalid_request,
                                           "expected a command that this release of the node knows"));
        }
    };
    return calls->serve<codec::rpc_value>({detail::admin_method, 1, rpc_callers::admin_clients}, accept);
}

} // namespace phoenix::replication
