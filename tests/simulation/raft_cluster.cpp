#include "raft_cluster.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>

#include "../replication/node/set_options.hpp"

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

namespace phoenix::simulation {

using namespace std::chrono_literals;
namespace raft = replication::raft;

namespace {

/// Returns a text such as "1/43 2/70 ": each member's node id, and the last two digits of its disk id.
[[nodiscard]] std::string names_of(const std::vector<raft::member>& members) {
    std::string text;
    for (const raft::member& each : members) {
        text += std::to_string(each.id.node) + "/" + std::to_string(each.id.disk % 100) + " ";
    }
    return text.empty() ? "nobody " : text;
}

/// Runs a request that may fail. Returns its error.
[[nodiscard]] net::task<std::error_code> attempt(net::task<> request) {
    try {
        co_await std::move(request);
    } catch (const std::system_error& e) {
        if (net::is_canceled(e.code())) {
            throw;
        }
        co_return e.code();
    }
    co_return std::error_code();
}

[[nodiscard]] net::task<> remove_all_files() {
    const std::vector<std::string> names = co_await net::list_directory("/");
    for (const std::string& name : names) {
        co_await net::remove_file("/" + name);
    }
    co_await net::sync_directory("/");
}

} // namespace

raft_cluster::raft_cluster(std::uint64_t seed, const net::sim::plan& options, raft_shape shape,
                           group_clients& clients, net::sim::journal_sink journal)
    : shape_(std::move(shape)), random_(seed, "raft"), clients_(clients),
      cluster_(seed, options, std::move(journal)) {
    clients_.begin(world_);
    for (node_id id = 1; id <= shape_.nodes; ++id) {
        add_machine(id);
    }
}

const std::vector<raft_safety::member>& raft_cluster::running() const {
    running_.clear();
    for (const host& each : cluster_) {
        if (each.core() != nullptr) {
            running_.push_back(each.core());
        }
    }
    return running_;
}

bool raft_cluster::run_until(const std::function<bool()>& done, net::nanoseconds at_most) {
    const auto is_over = [&] {
        if (!cluster_.has_failed()) {
            cluster_.blame(safety_.check(running()));
        }
        return cluster_.has_failed() || done();
    };
    return world_.run_until(is_over, at_most) && !cluster_.has_failed();
}

void raft_cluster::run_for(net::nanoseconds time) {
    const net::nanoseconds end = world_.elapsed() + time;
    run_until([] { return false; }, time);
    if (!cluster_.has_failed() && world_.elapsed() < end) {
        world_.run_for(end - world_.elapsed()); // run_until() returned early, since no event was left
    }
}

// --- Processes.

void raft_cluster::add_machine(node_id id) {
    host& own = cluster_.add();
    own.options = scenario_options("raft", id, test_cluster::addresses(shape_.nodes));
    replication::testing::set_options(own.options, shape_.service);
    own.options.life.handover_max = 100ms;
    own.prepare = [this, &own] {
        return inflict_damage(own);
    };
    own.serve = [this, &own](replication::node&) {
        open_group(own);
        return net::with_scope(&raft_cluster::serve, this, std::ref(own));
    };
}

net::task<> raft_cluster::inflict_damage(host& own) {
    if (own.has_empty_disk) {
        co_await remove_all_files();
    } else if (own.has_changed_byte) {
        co_await change_byte();
    }
    own.has_empty_disk = own.has_changed_byte = false;
}

void raft_cluster::open_group(host& own) {
    own.group = clients_.open(own);
    own.group->follow_members(0);
    own.change_wanted = &own.keep<net::event>();
}

net::task<> raft_cluster::serve(net::scope& children, raft_cluster* all, host& own) {
    children.spawn(own->run());
    children.spawn(all->administer(own));
    children.spawn(all->make_change(own));
    all->clients_.spawn(children, own, *own.group);
    co_await children.join();
}

net::task<> raft_cluster::administer(host& own) {
    for (;;) {
        co_await net::sleep_for(50ms);
        if (own.options.id == 1 && !is_bootstrapped_) {
            const std::error_code failure = co_await attempt(own.group->bootstrap());
            is_bootstrapped_ = !failure || failure == replication::errc::invalid_request;
        }
        for (node_id node = 1; node <= shape_.nodes && adds_members_; ++node) {
            const raft::consensus* const core = own.group->core();
            if (core != nullptr && core->leading() != nullptr &&
                find_node(core->log().members().voters, node) == nullptr) {
                co_await attempt(own.group->add_member(node, raft::member_kind::voter, 0, 500ms));
            }
        }
    }
}

net::task<> raft_cluster::make_change(host& own) {
    for (;;) {
        co_await own.change_wanted->wait();
        const node_id node = node_id(1 + random_.below(shape_.nodes));
        const auto priority = static_cast<std::uint32_t>(random_.below(4) / 3);
        const bool may_shrink = own.group->status().members.voters.size() > (shape_.nodes + 1) / 2;
        const std::uint64_t luck = random_.below(may_shrink ? 6 : 4);
        if (luck < 2) {
            co_await attempt(own.group->transfer(node, 1s));
        } else if (luck == 5) {
            co_await attempt(own.group->remove_member(node, 1s));
        } else {
            const raft::member_kind kind = luck == 4 ? raft::member_kind::learner : raft::member_kind::voter;
            co_await attempt(own.group->add_member(node, kind, priority, 1s));
        }
        own.change_wanted->reset();
    }
}

net::task<> raft_cluster::change_byte() {
    const std::vector<std::string> names = co_await net::list_directory("/");
    net::file_options options;
    options.access = net::file_access::read_write;
    net::file file = co_await net::file::open("/" + names.at(random_.below(names.size())), options);
    const std::uint64_t size = co_await file.size();
    std::vector<std::byte> content(size);
    co_await file.read_at(0, content);
    while (!content.empty() && content.back() == std::byte(0)) {
        content.pop_back(); // unused space
    }
    if (!content.empty()) {
        const std::size_t at = random_.below(content.size());
        content[at] ^= std::byte(1);
        co_await file.write_at(at, std::span(content).subspan(at, 1));
        co_await file.sync_data();
    }
}

// --- Events.

void raft_cluster::disturb_members() {
    if (const host& chosen = cluster_.any(random_); chosen.is_running()) {
        chosen.change_wanted->set();
    }
}

void raft_cluster::damage_disk(bool loses_all) {
    if (run_until([this] { return is_settled(); }, 100ms)) {
        host& victim = cluster_.any(random_);
        if (!loses_all && random_.below(3) != 0) {
            // After a crash, a log that has lost its last records looks like a torn one.
            world_.stop(victim.machine());
            world_.damage_any_file(victim.machine());
            return;
        }
        world_.lose_power(victim.machine());
        (loses_all ? victim.has_empty_disk : victim.has_changed_byte) = true;
    }
}

void raft_cluster::stop_one() {
    world_.stop(cluster_.any(random_).machine());
}

// --- Observations.

bool raft_cluster::is_complete() const {
    return std::ranges::any_of(running(), [&](raft_safety::member each) {
        const raft::entry_log& log = each->log();
        return each->leading() != nullptr && log.members().voters.size() == shape_.nodes &&
               !log.members().is_joint() && log.committed() >= log.members_since();
    });
}

raft_cluster::link_traffic raft_cluster::received_bytes() const {
    link_traffic found;
    for (const host& each : cluster_) {
        if (each.core() != nullptr) {
            const replication::node_status status = each->status();
            for (const replication::link_status& link : status.links) {
                found[{each.options.id, link.peer.node}] = link.received_bytes;
            }
        }
    }
    return found;
}

bool raft_cluster::has_healed(const link_traffic& before) const {
    const link_traffic now = received_bytes();
    return now.size() == shape_.nodes * (shape_.nodes - 1) &&
           std::ranges::none_of(now, [&](const auto& each) {
               const auto earlier = before.find(each.first);
               return earlier != before.end() && earlier->second == each.second;
           });
}

bool raft_cluster::has_relayed_links() const {
    return std::ranges::any_of(cluster_, [](const host& each) {
        return each.core() != nullptr && each->status(replication::status_scope::brief).sessions.relaying > 0;
    });
}

net::nanoseconds raft_cluster::election_timeout() const {
    net::nanoseconds longest = shape_.service.group.election_timeout;
    for (const raft_safety::member each : running()) {
        longest = std::max(longest, each->election_timeout());
    }
    return longest;
}

bool raft_cluster::has_leader() const {
    const std::vector<raft_safety::member>& all = running();
    return std::ranges::any_of(all, [&](raft_safety::member leader) {
        return leader->leading() != nullptr &&
               leader->log().members().has_quorum([&](const raft::member_id& id) {
                   const auto voter = std::ranges::find(all, id, &raft::consensus::self);
                   return voter != all.end() && (*voter)->leader() == leader->self();
               });
    });
}

bool raft_cluster::is_settled() const {
    return running().size() == shape_.nodes && is_complete() &&
           std::ranges::all_of(cluster_, [&](const host& each) {
               const raft::consensus& core = *each.core();
               const host& first = cluster_[1];
               return core.leader() && core.log().members().is_voter(core.self()) &&
                      !core.log().members().is_joint() && each.group->status().applied == core.log().last() &&
                      each.group->applied() == first.group->applied() &&
                      clients_.digest(each.options.id) == clients_.digest(first.options.id);
           });
}

std::string raft_cluster::describe() const {
    std::string text;
    for (const host& each : cluster_) {
        text += "node " + std::to_string(each.options.id);
        if (each.core() == nullptr) {
            text += " is down; ";
            continue;
        }
        const raft::group_status status = each.group->status();
        text += "/" + std::to_string(status.self.disk % 100) + " " + std::string(to_string(status.role)) +
                " of term " + std::to_string(status.term.value) + ", led by " +
                std::to_string(status.leader.node) + ", applied " + std::to_string(status.applied.value) +
                " of " + std::to_string(status.last.value) + ", voters: " + names_of(status.members.voters) +
                (status.members.is_joint() ? "old voters: " + names_of(status.members.old_voters) : "") +
                "learners: " + names_of(status.members.learners);
        for (const raft::group_status::follower& other : status.followers) {
            text += ", node " + std::to_string(other.id.node) + " is " + std::string(to_string(other.state)) +
                    " after entry " + std::to_string(other.matched.value);
        }
        text += (status.failure.empty() ? "" : ", " + status.failure) + "; ";
    }
    return text;
}

} // namespace phoenix::simulation
