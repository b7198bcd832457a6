// Clients create, delete and expire keys. Meanwhile, nodes restart, are cut off, and return or are removed from the member
// list. No deleted key may return, and no increment may be lost or counted twice. In the end, all nodes must have the same
// content, and no metadata of removed data.
//
// In half of the runs, nodes have no room for tombstones, and forget without the absent members. In a fifth, they keep
// very few batches, so that a returning node must exchange whole objects.
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/unstable.hpp>

#include "base/batch_vector.hpp"
#include "base/builtin_protocol.hpp"
#include "cluster/membership.hpp"
#include "cluster_run.hpp"
#include "forgetter.hpp"
#include "ledger.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds gc_faulty_time = 20s;
constexpr net::nanoseconds gc_healing_max = 90s;

struct gc_machine : test_node {
    /// Valid while the node runs.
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
          cluster_(options.seed, plan, options.journal) {
        requests_full_syncs_ = options.seed % 4 == 0;
        retires_early_ = options.seed % 3 == 2;
        forgets_early_ = random_.below(2) == 0;
        while (cluster_.size() < shape_.nodes) {
            add_machine();
        }
    }

    [[nodiscard]] net::sim::world& world() noexcept { return world_; }

    [[nodiscard]] std::uint64_t writes() const noexcept { return ledger_.writes(); }

    /// Causes a random event, and lets some time pass.
    void disturb() {
        gc_machine& chosen = cluster_.any(random_);
        const std::uint64_t event = random_.below(10);
        if (event < 6 && !chosen.has_left) {
            restart(chosen, event < 2 && !shape_.is_orderly);
        } else if (event >= 6 && !chosen.is_away && count(&gc_machine::is_away) + 3 <= cluster_.size()) {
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
        std::string wrong = cluster_.repeat(gc_healing_max, [this] {
            for (gc_machine& each : cluster_) {
                if (each.has_left) {
                    remove_member(each);
                    stop_dialling(each);
                } else if (!each.machine().is_up()) {
                    world_.start(each.machine());
                }
            }
            world_.run_for(1s);
            return judge_convergence();
        });
        wrong = wrong.empty() ? judge_content() : wrong;
        for (const gc_machine& each : cluster_) {
            if (!wrong.empty() && each.is_running()) {
                each.note(ledger_.describe(*each, wrong));
            }
        }
        return wrong;
    }

private:
    [[nodiscard]] replication::node_options options_of(node_id id) const {
        replication::node_options options = shape_.options_of(id, shape_.dials[id - 1]);
        options.tuning.session.ping_interval = 400ms;
        options.links.silence_max = 1200ms;
        options.tuning.session.longest_pause = 500ms;
        options.tuning.delta.acks.repeat_interval = 1s;
        options.tuning.loading = {.links_max = 3s, .links_max_beside_open = 1s};
        options.tuning.gc = {.interval = 200ms, .search_interval = 1s};
        options.gc.pinned_bytes_max = forgets_early_ ? 1 : 0;
        if (retires_early_) {
            options.tuning.gc.incarnations_kept = 1;
            options.gc.incarnation_retention = {};
        }
        return options;
    }

    void add_machine() {
        gc_machine& own = cluster_.add();
        own.options = options_of(node_id(cluster_.size()));
        own.types = ledger::types();
        own.serve = [this, &own](replication::node& peer) {
            if (retires_early_) {
                peer.admin().add_service(std::make_shared<summary_recorder>(summaries_));
            }
            own.stop_wanted = &own.keep<net::event>();
            return net::with_scope(&changing_cluster::serve_until_stopped, this, std::ref(own));
        };
        own.on_end = [this, &own] {
            process_ends(own);
        };
    }

    [[nodiscard]] static net::task<> serve_until_stopped(net::scope& children, changing_cluster* all,
                                                         gc_machine& own) {
        children.spawn(own->run());
        children.spawn(all->write(own));
        children.spawn(own.forgets.run(&own.machine(), own.get()));
        if (all->requests_full_syncs_) {
            children.spawn(all->request_full_syncs(own));
        }
        co_await own.stop_wanted->wait();
    }

    [[nodiscard]] net::task<> write(gc_machine& own) {
        const auto pause_max = static_cast<std::uint64_t>(2 * shape_.write_every.count());
        while (is_writing_) {
            write_once(own);
            co_await net::sleep_for(net::nanoseconds(own.machine().here().random() % pause_max));
        }
    }

    /// Requests full syncs from random nodes, whether they are linked, loading or stale.
    [[nodiscard]] net::task<> request_full_syncs(gc_machine& own) {
        net::loop& loop = own.machine().here();
        while (is_writing_) {
            const replication::result<replication::transfer_status> result =
                co_await own->admin().request_full_sync(node_id(1 + loop.random() % shape_.nodes));
            own.note("full sync of " + std::to_string(result.value.objects) +
                     " objects: " + to_string(result));
            co_await net::sleep_for(std::chrono::milliseconds(loop.random() % 3000));
        }
    }

    void write_once(gc_machine& own) {
        if (is_writing_ && !own->is_loading() &&
            replication::unstable::objects(*own).can_change(*own.types.all().front(), {})) {
            own.note(ledger_.write(*own));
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

    void process_ends(const gc_machine& own) {
        const replication::node_status last = own->status();
        may_have_lost_ = may_have_lost_ || std::ranges::none_of(cluster_, [&](const gc_machine& other) {
                             return &other != &own && other.is_running() && !other.has_left &&
                                    expand(last.has).leq(expand(other->status().has));
                         });
    }

    [[nodiscard]] std::size_t count(bool gc_machine::* flag) const {
        return static_cast<std::size_t>(std::ranges::count(cluster_, true, flag));
    }

    [[nodiscard]] bool is_full_mesh() const {
        return std::ranges::all_of(shape_.dials,
                                   [&](const auto& each) { return each.size() + 1 == shape_.nodes; });
    }

    void restart(gc_machine& own, bool crashes) {
        if (!own.machine().is_up()) {
            return world_.start(own.machine());
        }
        if (crashes) {
            world_.lose_power(own.machine());
        } else {
            own.post([&own] { own.stop_wanted->set(); });
        }
        start_when_down(own, 100);
    }

    void start_when_down(gc_machine& own, int attempts) {
        world_.after(100ms, [this, &own, attempts] {
            if (!own.machine().is_up() && !own.has_left) {
                world_.start(own.machine());
            } else if (attempts > 0 && own.is_running() && own.stop_wanted->is_set()) {
                start_when_down(own, attempts - 1);
            }
        });
    }

    /// Makes a node write many batches at once, and delays their delivery to one of its peers.
    void delay_burst() {
        gc_machine& from = cluster_.any(random_);
        const gc_machine& to =
            cluster_[(from.options.id - 1 + random_.between(1, cluster_.size() - 1)) % cluster_.size() + 1];
        world_.clog(from.machine(), to.machine());
        world_.after(900ms, [this, &from, &to] { world_.unclog(from.machine(), to.machine()); });
        from.post([this, &from] {
            for (int left = 30; left > 0; --left) {
                write_once(from);
            }
        });
    }

    /// Isolates a node, whose clients go on writing. A node that never returns is removed from the member list.
    void send_away(gc_machine& own, bool is_for_good) {
        own.is_away = true;
        own.has_left = is_for_good;
        may_have_lost_ = may_have_lost_ || is_for_good;
        world_.isolate(own.machine());
        if (is_for_good) {
            world_.after(1700ms, [this, &own] { remove_member(own); });
        } else {
            world_.after(std::chrono::milliseconds(random_.between(1'800, 6'000)), [this, &own] {
                own.is_away = false;
                world_.rejoin(own.machine());
            });
        }
    }

    /// If no node has loaded, all wait for every peer that they dial.
    void stop_dialling(const gc_machine& gone) {
        const std::string address = gone.address();
        for (gc_machine& each : cluster_) {
            if (each.is_running() && each->is_loading()) {
                each.post([&each, address] { each->admin().stop_dialling(address); });
            }
        }
    }

    void remove_member(gc_machine& gone) {
        if (gone.machine().is_up()) {
            world_.kill(gone.machine());
        }
        const auto asked = std::ranges::find_if(
            cluster_, [](const gc_machine& each) { return !each.is_away && each.is_running(); });
        if (asked != cluster_.end()) {
            asked->forgets.request(gone.options.id);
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

    [[nodiscard]] gc_machine& first() { return *std::ranges::find(cluster_, false, &gc_machine::has_left); }

    [[nodiscard]] std::string judge_convergence() {
        std::string unforgotten;
        for (const gc_machine& each : cluster_) {
            const std::string who = "node " + std::to_string(each.options.id) + " ";
            if (each.has_left) {
                continue;
            }
            if (!each.is_running() || each->is_loading() || each.is_away || each.stop_wanted->is_set()) {
                return who + "is not open" +
                       (each.machine().failure().empty() ? "" : ": " + each.machine().failure());
            }
            const replication::node_status status = each->status();
            if (status.has != first()->status().has || status.links.empty()) {
                return who + "has other batches than the first node";
            }
            std::string wrong;
            std::string ignored;
            const auto ours = contents_of(*each, wrong);
            const auto theirs = contents_of(*first(), ignored);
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
        const crdt::version_vector joined = expand(first()->status().has);
        world_.note(std::to_string(joined.size() - first()->status().has.size()) + " entries were retired");
        if (!may_have_lost_ && !ledger_.written().leq(joined)) {
            return "a write is lost, although each process had handed over everything";
        }
        return ledger_.judge(*first(), joined);
    }

    const cluster_shape shape_;
    net::sim::random_source random_;
    ledger ledger_;
    bool is_writing_ = true;
    bool requests_full_syncs_ = false;
    bool retires_early_ = false;
    bool forgets_early_ = false;
    summary_table summaries_;
    /// True if a process has ended with batches that no other process had.
    bool may_have_lost_ = false;
    scenario_cluster<gc_machine> cluster_;
    net::sim::world& world_ = cluster_.world;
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
