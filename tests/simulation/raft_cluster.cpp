#include "raft_cluster.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>

#include "../replication/node/set_options.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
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

struct raft_cluster::machine {
    replication::node_options options;
    net::sim::node* node = nullptr;
    /// The damage to inflict on the disk at the next start.
    bool has_empty_disk = false;
    bool has_changed_byte = false;
    process* running = nullptr;
};

struct raft_cluster::process {
    process(raft_cluster& all, net::loop& here, const replication::node_options& options)
        : id(options.id), state(std::make_shared<register_file>(
                              all.shape_.filler_bytes,
                              [&all, node = options.id](raft::log_index index, std::uint64_t hash) {
                                  all.clients_.note_applied(node, index, hash);
                              })),
          peer(here, {}, options), group(peer.open_group("registers", state)) {
        group.follow_members(0);
    }

    const node_id id;
    std::shared_ptr<register_file> state;
    replication::node peer;
    raft::group group;
    /// Set to make this process request a random change of the group.
    net::event change_wanted;
};

raft_cluster::raft_cluster(std::uint64_t seed, const net::sim::plan& options, raft_shape shape,
                           net::sim::journal_sink journal)
    : shape_(std::move(shape)), random_(seed, "raft"), clients_(world_),
      world_(seed, options, std::move(journal)) {
    std::vector<std::string> addresses;
    for (std::size_t index = 1; index <= shape_.nodes; ++index) {
        addresses.push_back("10.0.0." + std::to_string(index) + ":7000");
    }
    for (std::size_t index = 1; index <= shape_.nodes; ++index) {
        machine& made = *machines_.emplace_back(std::make_unique<machine>());
        made.options.id = node_id(index);
        made.options.cluster = "raft";
        made.options.secret = "a secret of some length";
        made.options.security.frames = replication::frame_authentication::off;
        made.options.listen = net::endpoint::any_v4(7000);
        made.options.peers = addresses;
        replication::testing::set_options(made.options, shape_.service);
        made.options.life.handover_max = 100ms;
        made.node = &world_.add_node([this, &made](net::sim::node& on) { return run(&on, &made); });
    }
}

raft_cluster::~raft_cluster() = default;

const std::vector<raft_safety::member>& raft_cluster::running() const {
    running_.clear();
    for (const auto& each : machines_) {
        if (each->running != nullptr && each->running->group.core() != nullptr) {
            running_.push_back(each->running->group.core());
        }
    }
    return running_;
}

bool raft_cluster::run_until(const std::function<bool()>& done, net::nanoseconds at_most) {
    const auto is_over = [&] {
        if (violation_.empty()) {
            violation_ = safety_.check(running());
        }
        return !violation_.empty() || done();
    };
    return world_.run_until(is_over, at_most) && violation_.empty();
}

void raft_cluster::run_for(net::nanoseconds time) {
    const net::nanoseconds end = world_.elapsed() + time;
    run_until([] { return false; }, time);
    if (violation_.empty() && world_.elapsed() < end) {
        world_.run_for(end - world_.elapsed()); // run_until() returned early, since no event was left
    }
}

// --- Processes.

net::task<> raft_cluster::run(net::sim::node* on, machine* self) {
    if (self->has_empty_disk) {
        co_await remove_all_files();
    } else if (self->has_changed_byte) {
        co_await change_byte();
    }
    self->has_empty_disk = self->has_changed_byte = false;
    process own(*this, on->here(), self->options);
    self->running = &own;
    const replication::scope_exit guard([self] { self->running = nullptr; });
    co_await net::with_scope(&raft_cluster::serve, this, &own);
}

net::task<> raft_cluster::serve(net::scope& children, raft_cluster* all, process* own) {
    children.spawn(own->peer.run());
    children.spawn(all->administer(own));
    children.spawn(all->make_change(own));
    children.spawn(all->clients_.use(own->group, own->state.get()));
    children.spawn(all->clients_.use(own->group, own->state.get()));
    children.spawn(all->clients_.resolve(own->group));
    children.spawn(all->clients_.watch(own->group));
    co_await children.join();
}

net::task<> raft_cluster::administer(process* own) {
    for (;;) {
        co_await net::sleep_for(50ms);
        if (own->id == 1 && !is_bootstrapped_) {
            const std::error_code failure = co_await attempt(own->group.bootstrap());
            is_bootstrapped_ = !failure || failure == replication::errc::invalid_request;
        }
        for (node_id node = 1; node <= shape_.nodes && adds_members_; ++node) {
            const raft::consensus* const core = own->group.core();
            if (core != nullptr && core->leading() != nullptr &&
                find_node(core->log().members().voters, node) == nullptr) {
                co_await attempt(own->group.add_member(node, raft::member_kind::voter, 0, 500ms));
            }
        }
    }
}

net::task<> raft_cluster::make_change(process* own) {
    for (;;) {
        co_await own->change_wanted.wait();
        const node_id node = node_id(1 + random_.below(shape_.nodes));
        const auto priority = static_cast<std::uint32_t>(random_.below(4) / 3);
        const bool may_shrink = own->group.status().members.voters.size() > (shape_.nodes + 1) / 2;
        const std::uint64_t luck = random_.below(may_shrink ? 6 : 4);
        if (luck < 2) {
            co_await attempt(own->group.transfer(node, 1s));
        } else if (luck == 5) {
            co_await attempt(own->group.remove_member(node, 1s));
        } else {
            const raft::member_kind kind = luck == 4 ? raft::member_kind::learner : raft::member_kind::voter;
            co_await attempt(own->group.add_member(node, kind, priority, 1s));
        }
        own->change_wanted.reset();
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

raft_cluster::machine& raft_cluster::any_machine() {
    return *machines_[random_.below(machines_.size())];
}

void raft_cluster::disturb_members() {
    if (const machine& chosen = any_machine(); chosen.running != nullptr) {
        chosen.running->change_wanted.set();
    }
}

void raft_cluster::damage_disk(bool loses_all) {
    if (run_until([this] { return is_settled(); }, 100ms)) {
        machine& victim = any_machine();
        world_.lose_power(*victim.node);
        (loses_all ? victim.has_empty_disk : victim.has_changed_byte) = true;
    }
}

void raft_cluster::stop_one() {
    world_.stop(*any_machine().node);
}

void raft_cluster::start_all() {
    for (const auto& each : machines_) {
        world_.start(*each->node);
    }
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
    for (const auto& each : machines_) {
        if (each->running != nullptr && each->running->group.core() != nullptr) {
            const replication::node_status status = each->running->peer.status();
            for (const replication::link_status& link : status.links) {
                found[{each->options.id, link.peer.node}] = link.received_bytes;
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
           std::ranges::all_of(machines_, [&](const auto& each) {
               const raft::consensus& core = *each->running->group.core();
               const process& first = *machines_.front()->running;
               return core.leader() && core.log().members().is_voter(core.self()) &&
                      !core.log().members().is_joint() &&
                      each->running->group.applied() == core.log().last() &&
                      core.log().last() == first.group.applied() &&
                      each->running->state->hash == first.state->hash;
           });
}

std::string raft_cluster::describe() const {
    std::string text;
    for (const auto& each : machines_) {
        text += "node " + std::to_string(each->options.id);
        if (each->running == nullptr || each->running->group.core() == nullptr) {
            text += " is down; ";
            continue;
        }
        const raft::group_status status = each->running->group.status();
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
