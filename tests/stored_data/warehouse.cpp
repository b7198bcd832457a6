// A daemon that stores each kind of state and of type. stored_data.py records its directories, and opens them again.
//
// Each connection to --serve sends one request. The reply has lines "NAME = TEXT", and ends with "ok" or "failed: ...".
//
//   write GENERATION STEP NUMBER      writes the ordinary objects (step.hpp)
//   alone GENERATION STEP NUMBER      writes the other state that needs no other node
//   together GENERATION STEP NUMBER   writes the rest
//   lock GENERATION STEP NUMBER       asks for a lock, and keeps it until the process is killed
//   objects GENERATION                lists the ordinary objects
//   services GENERATION               lists the rest
//   status                            lists the members, and the progress of snapshots and moves
//   cut NODE, heal NODE, bootstrap, pad, sync
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/replication/daemon.hpp>
#include <phoenix/replication/testing.hpp>

#include "objects.hpp"
#include "services.hpp"
#include "show.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>

namespace warehouse {

namespace {

using namespace phoenix::replication;
using namespace std::chrono_literals;

std::string list_status(node& node, const services& state) {
    const node_status status = node.status();
    std::set<std::uint64_t> members{status.self.node};
    for (const peer_status& peer : status.peers) {
        if (peer.is_member) {
            members.insert(peer.replica.node);
        }
    }
    std::string listing;
    add_line(listing, "members", members);
    if (node.admin().options().bootstrap_expect != 0) {
        const members_status list = node.admin().members()->status();
        add_line(listing, "members who vote", list.voters.size());
        for (const members_status::member& each : list.members) {
            add_line(listing, "members " + std::to_string(each.node), std::tie(each.address, each.can_vote));
        }
    }
    add_line(listing, "is_loading", node.is_loading());
    add_line(listing, "is_banned", node.admin().is_banned());
    add_line(listing, "snapshots", status.durability.value_or({}).snapshots);
    std::vector<std::uint64_t> snapshots;
    std::vector<std::size_t> voters;
    for (const raft::group& group : state.groups()) {
        const auto members_of_group = group.status().members;
        snapshots.push_back(group.status().snapshot.value);
        voters.push_back(members_of_group.is_joint() ? 0 : members_of_group.voters.size());
    }
    add_line(listing, "group_snapshots", snapshots);
    add_line(listing, "voters", voters);
    const keyspace_status placement = state.placement();
    add_line(listing, "is_settled", placement.is_settled());
    add_line(listing, "holding", placement.holding);
    add_line(listing, "loading", placement.loading);
    return listing;
}

net::task<std::string> execute(node& node, services& state, std::string request) {
    std::istringstream words(request);
    std::string verb;
    std::string subject;
    int kind = 0;
    int number = 0;
    words >> verb >> subject >> kind >> number;
    const turn now{subject, static_cast<step>(kind), number};
    if (verb == "objects") {
        co_return list_objects(node, subject);
    } else if (verb == "services") {
        co_return co_await state.list(subject);
    } else if (verb == "status") {
        co_return list_status(node, state);
    } else if (verb == "write") {
        co_await write_objects(node, now);
    } else if (verb == "lock") {
        (co_await net::this_loop()).spawn(state.hold_lock(now));
    } else if (verb == "alone") {
        co_await state.write_alone(now);
    } else if (verb == "together") {
        co_await state.write_together(now);
    } else if (verb == "cut") {
        testing::cut(node, phoenix::node_id(std::stoull(subject)));
    } else if (verb == "heal") {
        testing::heal(node, phoenix::node_id(std::stoull(subject)));
    } else if (verb == "bootstrap") {
        co_await node.admin().bootstrap(60s);
    } else if (verb == "pad") {
        node.open<value<std::string>>("padding").update(
            [](auto text) { text.set(std::string(100'000, ' ')); });
        co_await state.pad();
    } else if (verb == "sync") {
        co_await or_throw(node.until_durable());
    } else {
        throw std::invalid_argument("expected a request, found '" + request + "'");
    }
    co_return "";
}

net::task<> answer(node& node, services& state, net::stream client) {
    net::line_reader lines(client);
    if (const auto request = co_await lines.next()) {
        std::string reply;
        try {
            reply = co_await execute(node, state, std::string(*request)) + "ok\n";
        } catch (const std::exception& error) {
            reply = std::string("failed: ") + error.what() + '\n';
        }
        co_await client.write(reply);
    }
}

net::task<> serve(node& node, services& state, net::endpoint address) {
    co_await node.until_directory_read();
    net::listener door(co_await net::this_loop(), address);
    co_await net::serve(door, [&](net::stream client) { return answer(node, state, std::move(client)); });
}

net::task<std::shared_ptr<void>> open_services(daemon_context& daemon, services*& opened) {
    auto state = std::make_shared<services>(daemon.node);
    opened = state.get();
    co_return state;
}

/// Makes a few hundred kilobytes of writes cause snapshots and checkpoints.
void snapshot_early(node_options& options) {
    constexpr std::uint64_t bytes = 64UL * 1024;
    options.tuning.durability.snapshot_after_bytes = bytes;
    options.tuning.raft.snapshot_after_bytes = bytes;
    options.tuning.raft.log.checkpoint_after_bytes = bytes;
    options.tuning.causal.log_bytes_max = 4096;
}

} // namespace

} // namespace warehouse

int main(int argc, char** argv) {
    using namespace warehouse;
    std::string address;
    bool snapshots_early = false;
    std::size_t move_rate = node_options().move_bytes_per_second_max;
    services* state = nullptr;

    daemon_options options{.name = "warehouse"};
    options.node.field_shards = 4;
    // The clock of a machine that opens a recording may be earlier than its writes.
    options.node.tuning.store.clock.future_max = std::chrono::years(50);
    options.add_flags = [&](flag_set& flags) {
        flags.add("--serve", address, "ADDRESS:PORT at which requests arrive");
        flags.add("--snapshot-early", snapshots_early, "Write snapshots after a few writes");
        flags.add("--move-rate", move_rate, "Bytes per second at which shards move");
    };
    options.configure = [&](daemon_options& given, flag_set&) {
        given.node.move_bytes_per_second_max = move_rate;
        if (snapshots_early) {
            snapshot_early(given.node);
        }
    };
    options.make_node = [](net::loop& loop, const node_options& given) {
        type_registry types;
        add_named_types(types);
        return std::make_unique<node>(loop, given,
                                      agents::schema(types.with_opened_types()).add<clerk>("clerk"));
    };
    options.prepare = [&](daemon_context& daemon) {
        return open_services(daemon, state);
    };
    return run_daemon(argc, argv, options,
                      [&](node& node) { return serve(node, *state, read_address("--serve", address)); });
}
