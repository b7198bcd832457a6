// Clients create, delete and expire keys. Meanwhile, nodes restart, are cut off, are removed from the member list, and
// return or leave for good. No deleted key may return, and no increment may be lost or counted twice. In the end, all
// nodes must have the same content, and no metadata of removed data.
//
// In a fifth of the runs, nodes keep very few batches. A returning node must then send whole objects, which may bring
// back removed data. In that case, the run checks only that the nodes converge and lose no member of a set.
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/builtin_protocol.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/unstable.hpp>

#include "base/batch_vector.hpp"
#include "cluster/membership.hpp"
#include "cluster_run.hpp"
#include "forgetter.hpp"
#include "ledger.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;
using replication::departure;

constexpr net::nanoseconds gc_faulty_time = 20s;
constexpr net::nanoseconds gc_healing_max = 90s;

struct machine {
    std::size_t index = 0;
    net::sim::node* runs_on = nullptr;
    replication::node* peer = nullptr;
    net::event* stop_wanted = nullptr;
    bool is_away = false;
    bool has_left = false;
    forgetter forgets = {};
};

/// The entries that each summary stands for. The checks need them, since a summary also covers batches that were lost.
using summary_table = std::map<std::uint64_t, replication::batch_vector>;

/// Records all summaries that a node could make.
class summary_recorder final : public replication::protocol {
public:
    explicit summary_recorder(summary_table& table) noexcept : table_(table) {}

private:
    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void receive(net::monotonic_time, replication::link_id, const codec::received_frame&) override {}

    void link_up(net::monotonic_time, replication::link_id, const replication::link_peer&) override {}

    void link_down(net::monotonic_time, replication::link_id) noexcept override {}

    void attach(const replication::node_context& node) override {
        self_ = &node.self;
        joined_ = &node.internals.members.joined();
    }

    void tick(net::monotonic_time, replication::protocol_output&) override {
        replication::batch_vector entries;
        for (const auto& [origin, number] : *joined_) {
            if (origin.node == self_->node && origin < *self_) {
                entries.advance(origin, number);
                table_.try_emplace(entries.summarize(origin), entries);
            }
        }
    }

    summary_table& table_;
    const crdt::replica_id* self_ = nullptr;
    const replication::batch_vector* joined_ = nullptr;
};

class changing_cluster {
public:
    changing_cluster(const net::sim::run_options& options, const net::sim::plan& plan, cluster_shape shape)
        : shape_(std::move(shape)), random_(options.seed, "events"), ledger_(options.seed, shape_.keys),
          world_(options.seed, plan, options.journal) {
        requests_full_syncs_ = options.seed % 4 == 0;
        retires_early_ = options.seed % 3 == 2;
        for (std::size_t index = 0; index < shape_.nodes; ++index) {
            machine& added = machines_.emplace_back(machine{index});
            added.runs_on = &world_.add_node([this, &added](net::sim::node&) { return serve(added); });
        }
    }

    [[nodiscard]] net::sim::world& world() noexcept { return world_; }

    [[nodiscard]] std::uint64_t writes() const noexcept { return ledger_.writes(); }

    /// Causes a random event, and lets some time pass.
    void disturb() {
        machine& chosen = machines_[random_.below(machines_.size())];
        const std::uint64_t event = random_.below(10);
        if (event < 6 && !chosen.has_left) {
            restart(chosen, event < 2 && !shape_.is_orderly);
        } else if (event >= 6 && !chosen.is_away && count(&machine::is_away) + 3 <= machines_.size()) {
            send_away(chosen, event == 9 && is_full_mesh());
        }
        if (shape_.delta.switch_delay > 1s) {
            delay_burst();
        }
        world_.run_for(std::chrono::milliseconds(random_.between(20, 1'500)));
    }

    /// Stops the writes, lets all nodes return, and waits until they converge. Returns an error, or an empty string.
    [[nodiscard]] std::string heal() {
        is_writing_ = false;
        world_.calm();
        const net::nanoseconds late = world_.elapsed() + gc_healing_max;
        std::string wrong = "not judged yet";
        while (!wrong.empty() && world_.elapsed() < late) {
            for (machine& each : machines_) {
                if (each.has_left) {
                    remove_member(each, departure::with_loss);
                    stop_dialling(each);
                } else if (!each.runs_on->is_up()) {
                    world_.start(*each.runs_on);
                }
            }
            if (stale_handovers() > 0) {
                // After a returning node has sent whole objects, nodes can differ until anti-entropy repairs them.
                run_inside(first(), [&at = first()] { at.peer->admin().repair_now(); });
            }
            world_.run_for(1s);
            if (const std::string before = std::exchange(wrong, judge_convergence()); wrong != before) {
                world_.note(wrong.empty() ? "all nodes hold the same content" : wrong);
            }
        }
        wrong = wrong.empty() ? judge_content() : wrong;
        for (const machine& each : machines_) {
            if (!wrong.empty() && each.peer != nullptr) {
                each.runs_on->note(ledger_.describe(*each.peer, wrong));
            }
        }
        return wrong;
    }

private:
    [[nodiscard]] replication::node_options options_of(const machine& own) const {
        replication::node_options options =
            shape_.options_of(node_id(own.index + 1), shape_.dials[own.index]);
        options.tuning.session.ping_interval = 400ms;
        options.links.silence_max = 1200ms;
        options.tuning.session.longest_pause = 500ms;
        options.tuning.delta.acks.repeat_interval = 1s;
        options.tuning.loading = {.links_max = 3s, .links_max_beside_open = 1s};
        options.tuning.gc = {.interval = 200ms, .search_interval = 1s};
        if (retires_early_) {
            options.tuning.gc.incarnations_kept = 1;
            options.gc.incarnation_retention = {};
        }
        return options;
    }

    [[nodiscard]] net::task<> serve(machine& own) {
        summary_recorder recorder(summaries_);
        replication::node peer(own.runs_on->here(), types_, options_of(own));
        if (retires_early_) {
            peer.admin().add_service(recorder);
        }
        net::event stop_wanted;

        const struct leaving {
            leaving(changing_cluster& all, machine& own) noexcept : all(all), own(own) {}

            leaving(const leaving&) = delete;
            leaving& operator=(const leaving&) = delete;

            ~leaving() { all.process_ends(own); }

            changing_cluster& all;
            machine& own;
        } at_end(*this, own);

        own.peer = &peer;
        own.stop_wanted = &stop_wanted;
        co_await net::with_scope(&changing_cluster::serve_until_stopped, this, &own);
    }

    [[nodiscard]] static net::task<> serve_until_stopped(net::scope& children, changing_cluster* all,
                                                         machine* own) {
        children.spawn(own->peer->run());
        children.spawn(all->write(*own));
        children.spawn(own->forgets.run(own->runs_on, own->peer));
        if (all->requests_full_syncs_) {
            children.spawn(all->request_full_syncs(*own));
        }
        co_await own->stop_wanted->wait();
    }

    [[nodiscard]] net::task<> write(machine& own) {
        const auto pause_max = static_cast<std::uint64_t>(2 * shape_.write_every.count());
        while (is_writing_) {
            write_once(own);
            co_await net::sleep_for(net::nanoseconds(own.runs_on->here().random() % pause_max));
        }
    }

    /// Requests full syncs from random nodes, whether they are linked, loading or stale.
    [[nodiscard]] net::task<> request_full_syncs(machine& own) {
        net::loop& loop = own.runs_on->here();
        while (is_writing_) {
            const replication::result<replication::transfer_status> result =
                co_await own.peer->admin().request_full_sync(node_id(1 + loop.random() % shape_.nodes));
            own.runs_on->note("full sync of " + std::to_string(result.value.objects) +
                              " objects: " + to_string(result));
            co_await net::sleep_for(std::chrono::milliseconds(loop.random() % 3000));
        }
    }

    void write_once(machine& own) {
        if (is_writing_ && !own.peer->is_loading() &&
            replication::unstable::objects(*own.peer).can_change(*types_.all().front(), {})) {
            own.runs_on->note(ledger_.write(*own.peer));
        }
    }

    /// Replaces each summary by its entries.
    [[nodiscard]] crdt::version_vector expand(const crdt::version_vector& has) const {
        crdt::version_vector all;
        for (const auto& [origin, number] : has) {
            if (replication::batch_vector::is_summary(number)) {
                all.merge(expand(summaries_.at(number)));
            } else {
                all.advance(origin, number);
            }
        }
        return all;
    }

    void process_ends(machine& own) {
        const replication::node_status last = std::exchange(own.peer, nullptr)->status();
        own.stop_wanted = nullptr;
        stale_handovers_ += last.delta.stale_handovers;
        may_have_lost_ = may_have_lost_ || std::ranges::none_of(machines_, [&](const machine& other) {
                             return other.peer != nullptr && !other.has_left &&
                                    expand(last.has).leq(expand(other.peer->status().has));
                         });
    }

    [[nodiscard]] std::size_t count(bool machine::* flag) const {
        return static_cast<std::size_t>(std::ranges::count(machines_, true, flag));
    }

    [[nodiscard]] std::uint64_t stale_handovers() const {
        std::uint64_t sum = stale_handovers_;
        for (const machine& each : machines_) {
            sum += each.peer != nullptr ? each.peer->status().delta.stale_handovers : 0;
        }
        return sum;
    }

    [[nodiscard]] bool is_full_mesh() const {
        return std::ranges::all_of(shape_.dials,
                                   [&](const auto& each) { return each.size() + 1 == shape_.nodes; });
    }

    /// Calls `what()` in a machine's event loop. Does nothing if the machine's process is not running.
    void run_inside(machine& own, std::function<void()> what) {
        if (own.peer != nullptr) {
            own.runs_on->here().post([&own, what = std::move(what)] {
                if (own.peer != nullptr) {
                    what();
                }
            });
        }
    }

    void restart(machine& own, bool crashes) {
        if (!own.runs_on->is_up()) {
            return world_.start(*own.runs_on);
        }
        if (crashes) {
            world_.lose_power(*own.runs_on);
        } else {
            run_inside(own, [&own] { own.stop_wanted->set(); });
        }
        start_when_down(own, 100);
    }

    void start_when_down(machine& own, int attempts) {
        world_.after(100ms, [this, &own, attempts] {
            if (!own.runs_on->is_up() && !own.has_left) {
                world_.start(*own.runs_on);
            } else if (attempts > 0 && own.stop_wanted != nullptr && own.stop_wanted->is_set()) {
                start_when_down(own, attempts - 1);
            }
        });
    }

    /// Makes a node write many batches at once, and delays their delivery to one of its peers.
    void delay_burst() {
        machine& from = machines_[random_.below(machines_.size())];
        const machine& to =
            machines_[(from.index + random_.between(1, machines_.size() - 1)) % machines_.size()];
        world_.clog(*from.runs_on, *to.runs_on);
        world_.after(900ms, [this, &from, &to] { world_.unclog(*from.runs_on, *to.runs_on); });
        run_inside(from, [this, &from] {
            for (int left = 30; left > 0; --left) {
                write_once(from);
            }
        });
    }

    /// Isolates a node, whose clients go on writing. In most cases, also removes the node from the member list.
    void send_away(machine& own, bool is_for_good) {
        own.is_away = true;
        own.has_left = is_for_good;
        may_have_lost_ = may_have_lost_ || is_for_good;
        world_.isolate(*own.runs_on);
        if (is_for_good || random_.below(5) > 0) {
            world_.after(1700ms, [this, &own] {
                remove_member(own, own.has_left ? departure::with_loss : departure::for_now);
            });
        }
        if (!is_for_good) {
            world_.after(std::chrono::milliseconds(random_.between(1'800, 6'000)), [this, &own] {
                own.is_away = false;
                world_.rejoin(*own.runs_on);
            });
        }
    }

    /// If no node has loaded, all wait for every peer that they dial.
    void stop_dialling(const machine& gone) {
        const std::string address = "10.0.0." + std::to_string(gone.index + 1) + ":7000";
        for (machine& each : machines_) {
            if (each.peer && each.peer->is_loading()) {
                run_inside(each, [&each, address] { each.peer->admin().stop_dialling(address); });
            }
        }
    }

    void remove_member(machine& gone, departure kind) {
        if (gone.has_left && gone.runs_on->is_up()) {
            world_.kill(*gone.runs_on);
        }
        const auto asked =
            std::ranges::find_if(machines_, [](const machine& each) { return !each.is_away && each.peer; });
        if (asked != machines_.end()) {
            asked->forgets.request(node_id(gone.index + 1), kind);
        }
    }

    /// Returns the content of all objects. Sets `wrong` if an object still has data that should have been forgotten.
    [[nodiscard]] static std::map<std::string, std::string> contents_of(const replication::node& peer,
                                                                        std::string& wrong) {
        std::map<std::string, std::string> all;
        const replication::object_table& objects = replication::unstable::objects(peer).table();
        for (std::size_t index = 0; index < objects.indices(); ++index) {
            const replication::stored_object* const object = objects.find_at(index);
            if (object == nullptr) {
                continue;
            }
            if (object->is_removed() || object->has_garbage() || object->deadline() != resp::never) {
                wrong = "has not forgotten all removed data of " + std::string(object->key());
            }
            if (crdt::byte_writer content; object->write_content(content)) {
                all[std::string(object->key())].assign(reinterpret_cast<const char*>(content.bytes().data()),
                                                       content.size());
            }
        }
        return all;
    }

    [[nodiscard]] machine& first() { return *std::ranges::find(machines_, false, &machine::has_left); }

    [[nodiscard]] std::string judge_convergence() {
        std::string unforgotten;
        for (const machine& each : machines_) {
            const std::string who = "node " + std::to_string(each.index + 1) + " ";
            if (each.has_left) {
                continue;
            }
            if (each.peer == nullptr || each.peer->is_loading() || each.is_away ||
                each.stop_wanted->is_set()) {
                return who + "is not open" +
                       (each.runs_on->failure().empty() ? "" : ": " + each.runs_on->failure());
            }
            const replication::node_status status = each.peer->status();
            if (status.has != first().peer->status().has || status.links.empty()) {
                return who + "has other batches than the first node";
            }
            std::string wrong;
            std::string ignored;
            const auto ours = contents_of(*each.peer, wrong);
            const auto theirs = contents_of(*first().peer, ignored);
            if (const auto [a, b] = std::ranges::mismatch(ours, theirs);
                a != ours.end() || b != theirs.end()) {
                return who + "differs from the first node in " +
                       (b == theirs.end() || (a != ours.end() && *a < *b) ? a : b)->first;
            }
            if (!wrong.empty() || status.gc.fold_blocked_by != 0) {
                unforgotten = who + (wrong.empty() ? "has not folded its counters" : wrong) +
                              ", and waits for node " +
                              std::to_string(std::max(status.gc.blocked_by, status.gc.fold_blocked_by));
            }
        }
        return unforgotten;
    }

    [[nodiscard]] std::string judge_content() {
        const crdt::version_vector joined = expand(first().peer->status().has);
        world_.note(std::to_string(joined.size() - first().peer->status().has.size()) +
                    " entries were retired");
        if (!may_have_lost_ && !ledger_.written().leq(joined)) {
            return "a write is lost, although each process had handed over everything";
        }
        const bool is_exact = stale_handovers() == 0;
        world_.note(is_exact ? "the content must be exact" : "a stale node has handed over whole objects");
        return ledger_.judge(*first().peer, joined, is_exact);
    }

    const cluster_shape shape_;
    const replication::type_registry types_ = ledger::types();
    net::sim::random_source random_;
    ledger ledger_;
    std::deque<machine> machines_;
    bool is_writing_ = true;
    bool requests_full_syncs_ = false;
    bool retires_early_ = false;
    summary_table summaries_;
    /// True if a process has ended with batches that no other process had.
    bool may_have_lost_ = false;
    std::uint64_t stale_handovers_ = 0;
    // Destroyed first, since its tasks use the other members.
    net::sim::world world_;
};

[[nodiscard]] cluster_shape draw_gc_shape(net::sim::random_source& random) {
    cluster_shape shape = cluster_shape::drawn_from(random);
    if (random.below(2) == 0) {
        for (std::size_t from = 0; from < shape.nodes; ++from) {
            shape.dials[from].clear();
            for (std::size_t other = 1; other < shape.nodes; ++other) {
                shape.dials[from].push_back((from + other) % shape.nodes);
            }
        }
    }
    shape.is_orderly = random.below(2) == 0;
    shape.keys = random.between(1, 6);
    shape.write_every = std::chrono::milliseconds(shape.nodes * random.between(15, 60));
    if (random.below(5) > 0) {
        shape.delta = {};
    } else {
        shape.delta.buffer_batches_max = random.between(2, 30);
    }
    if (shape.is_orderly && random.below(3) == 0) {
        // These limits delay batches: reports overtake them, and a removal often arrives before the matching addition.
        shape.delta.window_bytes = shape.delta.frames.frame_bytes_max = 1024;
        shape.delta.frames.key_bytes_max = 64;
        shape.delta.switch_delay = 1100ms;
    }
    if (random.below(3) == 0) {
        shape.repair.interval = 2s;
    }
    if (random.below(4) == 0) {
        replication::durability_options& disk = shape.durability.emplace();
        disk.journal.segment_bytes = 4096 * random.between(4, 16);
        disk.snapshot_after_bytes = 4096 * random.between(1, 32);
    }
    return shape;
}

} // namespace

net::sim::outcome run_gc(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "cluster");
    const cluster_shape shape = draw_gc_shape(random);
    // This scenario causes its own crashes and long faults. Disk faults are left to the scenario `durable`.
    net::sim::plan plan = draw_orderly_plan(options.seed);
    plan.faults.clock_jumps = {};
    plan.disk = {};
    changing_cluster nodes(options, options.adjusted(plan), shape);
    nodes.world().note(shape.describe());
    nodes.world().run_for(4s);
    while (nodes.world().elapsed() < gc_faulty_time) {
        nodes.disturb();
    }
    const net::nanoseconds calm_since = nodes.world().elapsed();
    net::sim::outcome found = net::sim::conclude(nodes.world(), nodes.heal());
    found.about = shape.describe();
    found.operations = nodes.writes();
    found.healing = nodes.world().elapsed() - calm_since;
    return found;
}

} // namespace phoenix::simulation
