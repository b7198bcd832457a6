// Nodes join the member list, leave, are removed, return empty and change their addresses. Meanwhile, clients
// create and delete keys, and networks, disks, processes and clocks fail. members_judge.hpp checks the contracts of the
// list all the time. In the end, all nodes must have the same list and the same content, no write may be lost unless
// all its holders were, no deleted data may have returned, and all deletions must be forgotten.
//
// Machine 1 founds the list. It keeps its address, so that nodes can find each other even if all others have moved. While
// it is no member, it connects nobody, so the operator then tells the members of their new addresses.
//
// If the plan damages data silently, it does so on the disk of one node that cannot vote. A damaged voter counts as a
// lost one, and the group often has only one or two voters. The scenario `raft` damages the disks of voters. If most other
// members have lost their objects, too, the damaged node asks for a repair of its directory, and gets it.
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/unstable.hpp>

#include "cluster_run.hpp"
#include "ledger.hpp"
#include "members_judge.hpp"
#include "packing.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;
using replication::departure;

constexpr net::nanoseconds members_faulty_time = 15s;
constexpr net::nanoseconds members_healing_max = 45s;
constexpr std::uint16_t first_member_port = 7000;

struct member_process {
    replication::member_service* members = nullptr;
    net::event stop_wanted;
    net::event leave_wanted;
    /// The nodes that this process must remove.
    std::map<std::uint64_t, departure> removals;
};

struct member_machine : test_node {
    node_id id = 0;
    bool can_vote = false;
    bool keeps_data = false;
    bool has_damaging_disk = false;
    /// True if the operator repairs the directory before the next process starts.
    bool needs_repair = false;
    /// False until the machine is switched on, and after it has left.
    bool is_wanted = false;
    bool is_isolated = false;
    /// True if the machine was removed and never returns.
    bool is_gone = false;
    /// True if it was off the list when it was last isolated. Its request to join may still be granted afterwards.
    bool may_join_late = false;
    /// True from the time when the latest list lacks this node until it has had open links to all members at once.
    bool is_joining = true;
    /// The number of directories for objects that it has given up, and the last incarnation that used one of them.
    std::size_t volumes = 0;
    std::uint64_t emptied_after = 0;
    /// The highest incarnation of its ended processes.
    std::uint64_t last_incarnation = 0;
    /// Valid while the node runs.
    member_process* process = nullptr;

    [[nodiscard]] bool has_disk() const noexcept { return can_vote || keeps_data; }

    [[nodiscard]] std::uint16_t port() const { return options.listen.at(0).port(); }

    [[nodiscard]] std::string data_directory() const { return "/data" + std::to_string(volumes); }

    /// Gives the next process an empty directory for its objects. The node keeps its list and its votes.
    void empty_directory() {
        ++volumes;
        emptied_after = last_incarnation;
    }

private:
    [[nodiscard]] net::task<> run(net::sim::node& on) override {
        if (is_wanted) {
            net::task<> whole = test_node::run(on);
            co_await std::move(whole);
        }
    }
};

[[nodiscard]] std::map<std::string, std::vector<std::byte>> live_contents(const replication::node& peer) {
    std::map<std::string, std::vector<std::byte>> all;
    const replication::object_table& objects = replication::unstable::objects(peer).table();
    for (std::size_t index = 0; index < objects.indices(); ++index) {
        const replication::stored_object* const object = objects.find_at(index);
        if (crdt::byte_writer content; object != nullptr && object->write_content(content)) {
            all[std::string(object->key())] = content.take();
        }
    }
    return all;
}

[[nodiscard]] net::sim::plan without_silent_damage(net::sim::plan plan) {
    plan.disk.corrupt_rate = plan.disk.misdirect_rate = 0;
    return plan;
}

class agreeing_cluster {
public:
    agreeing_cluster(const net::sim::run_options& options, const net::sim::plan& plan)
        : random_(options.seed, "members"), voters_max_(random_.between(3, 7)),
          ledger_(options.seed, random_.between(1, 4)),
          cluster_(options.seed, without_silent_damage(plan), options.journal) {
        const std::uint64_t size = random_.between(3, 9);
        const std::uint64_t initial_members = random_.between(1, 3);
        for (node_id id = 1; id <= size; ++id) {
            add_machine(id, id <= initial_members);
        }
        const auto damaged = std::ranges::find(cluster_, false, &member_machine::can_vote);
        if (plan.disk.corrupt_rate + plan.disk.misdirect_rate > 0 && damaged != cluster_.end()) {
            damaged->keeps_data = damaged->has_damaging_disk = true;
            world_.change_disk(damaged->machine(), plan.disk);
        }
    }

    [[nodiscard]] net::sim::world& world() noexcept { return world_; }

    [[nodiscard]] std::uint64_t writes() const noexcept { return ledger_.writes(); }

    [[nodiscard]] std::uint64_t repairs() const noexcept { return repairs_; }

    [[nodiscard]] const std::string& violation() const noexcept { return judge_.violation(); }

    [[nodiscard]] std::string describe() const {
        return std::to_string(cluster_.size()) + " nodes, " +
               std::to_string(std::ranges::count(cluster_, true, &member_machine::can_vote)) +
               " that can vote, " + std::to_string(judge_.latest()) + " lists";
    }

    /// Causes a random event, and lets some time pass.
    void disturb() {
        member_machine& chosen = cluster_.any(random_);
        const std::uint64_t event = random_.below(20);
        if (chosen.is_gone) {
            // Only time passes.
        } else if (!chosen.is_wanted || !chosen.machine().is_up()) {
            switch_on(chosen);
        } else if (chosen.is_running() && is_shut_out(chosen)) {
            empty_banned(chosen);
        } else if (event < 6) {
            restart(chosen, event < 2, event % 2 == 0);
        } else if (event < 9 && chosen.is_running()) {
            chosen.post([&chosen] { chosen.process->leave_wanted.set(); });
        } else if (event < 14 && !chosen.is_isolated) {
            send_away(chosen, event == 9 && chosen.id != 1);
        } else if (event < 17) {
            delay_list(chosen);
        } else if (event == 17 && random_.below(3) == 0) {
            for (member_machine& each : cluster_) {
                restart(each, true, true);
            }
        }
        world_.run_for(std::chrono::milliseconds(random_.between(20, 700)));
    }

    /// Stops the writes and the faults, and waits until the nodes converge. Returns an error, or an empty string.
    [[nodiscard]] std::string heal() {
        // If full disks have refused all writes so far, the clients go on until one succeeds.
        is_writing_ = writes() == 0;
        world_.calm();
        cluster_[1].is_wanted = true;
        std::string wrong = cluster_.repeat(members_healing_max, [this]() -> std::string {
            std::ranges::for_each(cluster_, [this](member_machine& each) { attend(each); });
            world_.run_for(1s);
            if (!violation().empty()) {
                return {};
            }
            const bool was_writing = std::exchange(is_writing_, writes() == 0);
            return was_writing ? "the clients still write" : judge_convergence();
        });
        wrong = !violation().empty() ? violation() : wrong.empty() ? judge_content() : wrong;
        for (const member_machine& each : cluster_) {
            if (!wrong.empty() && each.has_objects()) {
                each.note(ledger_.describe(*each, wrong));
            }
        }
        return wrong;
    }

private:
    // --- Processes.

    void add_machine(node_id id, bool is_wanted) {
        member_machine& own = cluster_.add();
        own.id = id;
        own.can_vote = id == 1 || random_.below(3) > 0;
        own.keeps_data = own.can_vote && random_.below(2) == 0;
        own.is_wanted = is_wanted;
        own.options = scenario_options("members", id);
        own.types = ledger::types();
        own.prepare = [this, &own] {
            return prepare(own);
        };
        own.serve = [this, &own](replication::node& peer) {
            member_process& process = own.keep<member_process>();
            own.process = &process;
            process.members = peer.admin().members();
            peer.admin().add_service(std::make_shared<members_judge::observer>(judge_, *process.members));
            return net::with_scope(&agreeing_cluster::serve_until_stopped, this, std::ref(own));
        };
        own.on_end = [this, &own] {
            process_ends(own);
        };
    }

    [[nodiscard]] net::task<> prepare(member_machine& own) {
        if (own.has_disk()) {
            co_await ensure_directory("/raft");
            const std::string data = own.data_directory();
            co_await ensure_directory(data);
        }
        if (own.needs_repair) {
            const std::string data = own.data_directory();
            [[maybe_unused]] const auto found = co_await replication::repair_directory(data);
            own.needs_repair = false;
            ++repairs_;
        }
        configure(own);
    }

    void configure(member_machine& own) {
        replication::node_options& options = own.options;
        vary_packing(options);
        const member_machine& any = cluster_.any(random_);
        const bool has_moved = own.port() != first_member_port;
        options.peers = {(!has_moved && judge_.members().contains(any.id) ? any : cluster_[1]).address()};
        options.tuning.session.ping_interval = 400ms;
        options.links.silence_max = 1200ms;
        options.tuning.session.longest_pause = 500ms;
        options.tuning.delta.acks.repeat_interval = 1s;
        options.tuning.loading = {.links_max = 3s, .links_max_beside_open = 1s};
        options.life.handover_max = 2s;
        options.tuning.gc = {.interval = 400ms, .search_interval = 2s};
        // Repairs would hide bugs.
        options.repair.interval = options.tuning.repair.scrub_interval = {};
        options.raft_members = {.directory = own.has_disk() ? "/" : "", .may_vote = own.can_vote};
        options.bootstrap_expect = 1;
        options.bootstrap_delay = 0s; // the first node never loses its disk
        options.raft = {.directory = own.can_vote ? "/raft" : "", .voters_max = voters_max_};
        options.tuning.raft.snapshot_after_entries = 20;
        options.tuning.raft.log.journal.segment_bytes = 16UL * 1024;
        options.tuning.raft_group.trailing_entries = 5;
        if (own.keeps_data) {
            options.directory = own.data_directory();
            options.tuning.durability.journal.segment_bytes = 32UL * 1024;
            options.tuning.durability.snapshot_after_bytes = 32UL * 1024;
        }
    }

    [[nodiscard]] static net::task<> serve_until_stopped(net::scope& children, agreeing_cluster* all,
                                                         member_machine& own) {
        children.spawn(own->run());
        children.spawn(all->write(own));
        children.spawn(all->administer(own));
        children.spawn(leave_when_told(own));
        co_await own.process->stop_wanted.wait();
    }

    [[nodiscard]] net::task<> write(member_machine& own) {
        replication::node& peer = *own;
        while (is_writing_) {
            if (!peer.is_loading() && replication::unstable::objects(peer).can_change(
                                          *replication::unstable::objects(peer).types().all().front(), {})) {
                own.note(ledger_.write(peer));
                if (own.keeps_data && random_.below(4) == 0) {
                    co_await make_durable(peer);
                }
            }
            co_await net::sleep_for(std::chrono::milliseconds(random_.below(80 * cluster_.size())));
        }
    }

    [[nodiscard]] net::task<> make_durable(replication::node& peer) {
        const replication::write_mark mark = peer.mark();
        try {
            co_await replication::or_throw(peer.until_durable());
            durable_.advance(mark.origin, mark.number);
        } catch (const std::system_error& e) {
            if (e.code() != replication::errc::not_durable) {
                throw;
            }
        }
    }

    /// Founds the list, and removes other nodes.
    [[nodiscard]] net::task<> administer(member_machine& own) {
        member_process& process = *own.process;
        for (;;) {
            own.is_joining =
                !judge_.members().contains(own.id) || (own.is_joining && !is_linked_to_all(process));
            co_await net::sleep_for(200ms);
            if (own.id == 1 && process.members->status().number == 0) {
                const replication::result<std::uint64_t> founded = co_await process.members->bootstrap();
                own.note("founds the list: " + text_of(founded));
            } else if (!process.removals.empty()) {
                const auto next = process.removals.extract(process.removals.begin());
                const node_id gone(next.key());
                replication::result<std::uint64_t> removed =
                    co_await process.members->remove(gone, next.mapped(), 2s);
                // A node may have been added as the second member just before it went for good.
                if (world_.is_calm() && cluster_[gone].is_gone && judge_.members().size() == 2 &&
                    removed.reason.contains("force the removal")) {
                    removed = co_await process.members->remove(gone, next.mapped(), 2s,
                                                               replication::removal_mode::forced);
                }
                own.note("removes node " + std::to_string(next.key()) + ": " + text_of(removed));
            }
        }
    }

    [[nodiscard]] bool is_linked_to_all(const member_process& process) const {
        const replication::members_status status = process.members->status();
        return status.number == judge_.latest() &&
               std::ranges::all_of(status.members, [](const auto& each) { return each.list.has_value(); });
    }

    [[nodiscard]] static net::task<> leave_when_told(member_machine& own) {
        member_process& process = *own.process;
        for (;;) {
            co_await process.leave_wanted.wait();
            const replication::result<std::uint64_t> left = co_await process.members->leave(2s);
            own.note("leaves: " + text_of(left));
            if (left.is_ok()) {
                own.is_wanted = false;
                process.stop_wanted.set();
            }
            if (left.outcome != replication::outcome::unknown) {
                process.leave_wanted.reset();
            }
        }
    }

    [[nodiscard]] static std::string text_of(const replication::result<std::uint64_t>& found) {
        return found.is_ok() ? "list " + std::to_string(found.value) : found.reason;
    }

    /// Notes which writes may be lost with a process. A node that has left has no such excuse.
    void process_ends(member_machine& own) {
        const replication::node_status last = own->status();
        own.last_incarnation = std::max(own.last_incarnation, last.self.incarnation);
        if (!own.is_wanted && !own.is_gone) {
            return;
        }
        crdt::version_vector elsewhere;
        for (const member_machine& each : cluster_) {
            // A node that leaves relies on the reports of this process, and may be about to drop its data.
            if (&each != &own && each.is_running() && each.is_wanted &&
                !each.process->leave_wanted.is_set() && !each->is_loading()) {
                elsewhere.merge(each->status().has);
            }
        }
        crdt::version_vector had = last.has;
        had.advance(last.self, ledger_.written().at(last.self));
        for (const auto& [origin, number] : had) {
            if (number > elsewhere.at(origin)) {
                std::uint64_t& kept = surviving_.try_emplace(origin, number).first->second;
                kept = std::min(kept, elsewhere.at(origin));
            }
        }
    }

    // --- Events.

    void switch_on(member_machine& own) {
        // A process that has left may still be stopping.
        if (!own.machine().is_up()) {
            // Some nodes that have left return with their objects, and are banned.
            if (!own.is_wanted && random_.below(4) != 0) {
                own.empty_directory();
            }
            own.is_wanted = true;
            world_.start(own.machine());
        }
    }

    /// A node that is off the list may hear of a closing before it hears of its ban, and even while its request to join is
    /// being granted. It is then refused after each restart, too. A node that stays a member must never be refused.
    [[nodiscard]] bool is_shut_out(const member_machine& own) const {
        return own->admin().is_banned() || ((own.is_joining || !judge_.members().contains(own.id)) &&
                                            own->admin().loading_obstacle().contains("closing"));
    }

    void empty_banned(member_machine& own) {
        world_.kill(own.machine());
        world_.run_for(10ms);
        own.empty_directory();
        world_.start(own.machine());
    }

    void restart(member_machine& own, bool crashes, bool moves) {
        if (!own.is_wanted) {
            return;
        }
        if (crashes) {
            world_.lose_power(own.machine());
        } else {
            own.post([&own] { own.process->stop_wanted.set(); });
        }
        world_.after(std::chrono::milliseconds(random_.between(50, 1'000)), [this, &own, moves] {
            if (own.is_wanted && !own.machine().is_up()) {
                if (moves && own.id != 1) {
                    own.options.listen = net::endpoint::any_v4(static_cast<std::uint16_t>(own.port() + 1));
                }
                world_.start(own.machine());
            }
        });
    }

    /// Changes the list while a node cannot save it. Unless that node keeps its data on disk, it still answers
    /// barriers.
    void delay_list(const member_machine& late) {
        world_.stall_disk(late.machine(), 2500ms);
        member_machine& other =
            cluster_.nodes()[(late.id + random_.below(cluster_.size() - 1)) % cluster_.size()];
        if (other.is_wanted) {
            other.post([&other] { other.process->leave_wanted.set(); });
        } else if (!other.is_gone) {
            switch_on(other);
        }
        world_.run_for(1500ms);
    }

    /// Isolates a node, whose clients go on writing, and may try to remove it.
    void send_away(member_machine& own, bool is_for_good) {
        own.is_isolated = true;
        own.may_join_late = !judge_.members().contains(own.id);
        world_.isolate(own.machine());
        if (own.id != 1 && (is_for_good || random_.below(2) == 0)) {
            const departure kind = random_.below(2) == 0 ? departure::for_good : departure::with_loss;
            world_.after(1500ms, [this, &own, kind] { ask_to_remove(own, kind); });
        }
        world_.after(std::chrono::milliseconds(random_.between(1'600, 5'000)), [this, &own, is_for_good] {
            if (is_for_good && judge_.latest() != 0 && !judge_.members().contains(own.id)) {
                own.is_gone = true;
                own.is_wanted = false;
                world_.lose_power(own.machine());
            }
            own.is_isolated = false;
            world_.rejoin(own.machine());
        });
    }

    void ask_to_remove(const member_machine& removed, departure kind) {
        const std::size_t first = random_.below(cluster_.size());
        for (std::size_t step = 0; step < cluster_.size(); ++step) {
            member_machine& asked = cluster_.nodes()[(first + step) % cluster_.size()];
            if (asked.is_running() && !asked.is_isolated && judge_.members().contains(asked.id)) {
                asked.process->removals[removed.id] = kind;
                return;
            }
        }
    }

    /// Does what an operator must do once the faults have ended.
    void attend(member_machine& own) {
        if (own.is_wanted || own.id == 1) {
            switch_on(own);
        }
        const auto waits_for_it = [&](const member_machine& each) {
            return each.is_running() && each->status().gc.fold_blocked_by == own.id;
        };
        if (own.is_gone &&
            (judge_.members().contains(own.id) ? own.may_join_late
                                               : std::ranges::any_of(cluster_, waits_for_it))) {
            ask_to_remove(own, departure::with_loss);
        }
        if (!own.is_running()) {
            return;
        }
        const bool is_last_voter = std::ranges::none_of(cluster_, [&](const member_machine& each) {
            return each.id != own.id && each.can_vote && judge_.members().contains(each.id);
        });
        if (is_shut_out(own)) {
            empty_banned(own);
        } else if (own.has_damaging_disk && asks_for_repair(*own)) {
            own.needs_repair = true;
            restart(own, false, false);
        } else if (own->admin().is_fenced() || (own.process->leave_wanted.is_set() && is_last_voter)) {
            // Its clock was set back, or all other voters have left while it was leaving.
            restart(own, false, false);
        } else if (const auto row = judge_.members().find(own.id);
                   row == judge_.members().end() || row->second.empty()) {
            // No member dials this node, and the address that it was given may lead to no other member.
            const auto guide = std::ranges::find_if(cluster_, [&](const member_machine& each) {
                return each.id != own.id &&
                       (each.id == 1 || (each.is_running() && judge_.members().contains(each.id)));
            });
            if (guide != cluster_.end()) {
                own.post([&own, address = guide->address()] { own->admin().dial(address); });
            }
        } else if (!judge_.members().contains(1)) {
            for (const member_machine& each : cluster_) {
                const auto listed = judge_.members().find(each.id);
                if (each.id != own.id && listed != judge_.members().end() &&
                    listed->second != each.address()) {
                    own.post([&own, address = each.address()] { own->admin().dial(address); });
                }
            }
        } else if (std::ranges::all_of(cluster_, [](const member_machine& each) {
                       return !each.is_running() || each->is_loading();
                   })) {
            drop_outdated_peer(own);
        }
    }

    /// Without a loaded member, a node waits for the peer that it was given, even if that has left or moved.
    void drop_outdated_peer(member_machine& own) {
        const std::vector<replication::target_status> targets = own->status().targets;
        const auto is_there = [&](const member_machine& each) {
            return (each.is_wanted || each.id == 1) && each.address() == targets.front().name;
        };
        if (!targets.empty() && std::ranges::none_of(cluster_, is_there)) {
            own.post([&own, address = targets.front().name] { own->admin().stop_dialling(address); });
        }
    }

    // --- The final checks.

    [[nodiscard]] std::string judge_convergence() {
        std::map<node_id, std::string> wanted;
        std::size_t disks = 0;
        for (const member_machine& each : cluster_) {
            if (!each.is_wanted && each.id != 1) {
                continue;
            }
            if (!each.is_running() || each.is_isolated || each->is_loading() ||
                each.process->stop_wanted.is_set() || each.process->leave_wanted.is_set()) {
                return "node " + std::to_string(each.id) + " is not open";
            }
            wanted[each.id] = each.address();
            disks += each.can_vote ? 1 : 0;
        }
        // A wildcard stands for the interface of a link, and the first node may never have had one for long.
        if (wanted.size() == 1 && judge_.members().contains(1) && judge_.members().at(1).empty()) {
            wanted[1].clear();
        }
        if (wanted != judge_.members()) {
            return "the latest list does not consist of the running nodes and their addresses";
        }
        std::size_t voters = 0;
        for (const auto& [id, address] : wanted) {
            const member_machine& each = cluster_[id];
            if (const std::string wrong = judge_member(each); !wrong.empty()) {
                return "node " + std::to_string(id) + " " + wrong;
            }
            if (const replication::members_status status = each.process->members->status();
                status.leader == id) {
                voters = status.voters.size();
            }
        }
        return voters == std::min(disks, voters_max_)
                   ? ""
                   : "the group has " + std::to_string(voters) + " voters, with " + std::to_string(disks) +
                         " disks and a limit of " + std::to_string(voters_max_);
    }

    [[nodiscard]] std::string judge_member(const member_machine& own) {
        const replication::node& first = *cluster_[1];
        const replication::node_status status = own->status();
        if (own.process->members->status().number != judge_.latest()) {
            return "does not use the latest list";
        }
        if (status.links.size() + 1 != judge_.members().size()) {
            return "is not linked to all members";
        }
        if (status.has != first.status().has) {
            return "has other batches than node 1";
        }
        if (status.gc.removed_objects != 0) {
            return "has not forgotten all deleted keys, and waits for node " +
                   std::to_string(status.gc.blocked_by != 0 ? status.gc.blocked_by
                                                            : status.gc.fold_blocked_by);
        }
        const auto all = own->admin().acknowledged({}, replication::consistency_level::all);
        if (all.value.nodes.size() + all.value.missing.size() != judge_.members().size()) {
            return "counts a node that is not a member";
        }
        const auto ours = live_contents(*own);
        const auto theirs = live_contents(first);
        const auto [a, b] = std::ranges::mismatch(ours, theirs);
        if (a == ours.end() && b == theirs.end()) {
            return {};
        }
        return "differs from node 1 in " + (b == theirs.end() || (a != ours.end() && *a < *b) ? a : b)->first;
    }

    [[nodiscard]] std::string judge_content() {
        replication::node& first = *cluster_[1];
        const crdt::version_vector joined = first.status().has;
        for (const auto& [origin, number] : ledger_.written()) {
            const auto excused = surviving_.find(origin);
            const member_machine& writer = cluster_[origin.node];
            const bool has_its_disk =
                writer.is_wanted && !writer.has_damaging_disk && origin.incarnation > writer.emptied_after;
            const std::uint64_t on_disk = has_its_disk ? durable_.at(origin) : 0;
            const std::uint64_t held =
                excused != surviving_.end() ? std::min(excused->second, number) : number;
            if (joined.at(origin) < std::max(held, on_disk)) {
                return "a write of node " + std::to_string(origin.node) + " is lost, although it was " +
                       (joined.at(origin) < on_disk ? "durable" : "never without a running holder");
            }
        }
        return ledger_.judge(first, joined);
    }

    net::sim::random_source random_;
    const std::size_t voters_max_;
    ledger ledger_;
    members_judge judge_;
    bool is_writing_ = true;
    std::uint64_t repairs_ = 0;
    /// The writes that were confirmed to be on their node's disk.
    crdt::version_vector durable_;
    /// For each origin of which some batches have been without a running holder: the last batch before those.
    std::map<crdt::replica_id, std::uint64_t> surviving_;
    scenario_cluster<member_machine> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

net::sim::outcome run_members(const net::sim::run_options& options) {
    net::sim::plan plan = net::sim::plan::drawn_from(options.seed, members_faulty_time);
    plan.restart_after = 500ms;
    agreeing_cluster nodes(options, options.adjusted(plan));
    while (nodes.world().elapsed() < members_faulty_time && nodes.violation().empty()) {
        nodes.disturb();
    }
    const net::nanoseconds calm_since = nodes.world().elapsed();
    net::sim::outcome found = net::sim::conclude(nodes.world(), nodes.heal());
    found.about = nodes.describe();
    found.operations = nodes.writes();
    found.tallies["repaired_directories"] = nodes.repairs();
    found.healing = nodes.world().elapsed() - calm_since;
    return found;
}

} // namespace phoenix::simulation
