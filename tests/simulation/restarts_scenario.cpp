// Three nodes with disks are stopped, killed or lose power, alone or together, and often while they are cut off. Each
// process reads, writes and subscribes immediately after caught_up(), through every kind of state. It uses its
// object even earlier, from before node::run() on.
//
// Each node is the only writer of one number in each kind of state, and every write adds 1 to what it finds. So the
// model needs only a lower and an upper bound for each number. A call may fail, but no answer may lie outside these
// bounds.
//
// The simulator has no threads. In place of a worker, a node reads the copies from which views are published. The tests
// of node_thread restart real ones.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/view.hpp>

#include "node/node_impl.hpp"
#include "scenario_nodes.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::simulation {

namespace restarts {

namespace {

using namespace std::chrono_literals;
namespace raft = replication::raft;
using replication::consistency_level;
using replication::result;

using number = replication::value<std::int64_t>;
using stored_number = replication::stored_type<number>;
using counter_store = replication::causal::pure_store<crdt::pure_counter>;

constexpr std::size_t cluster_size = 3;
constexpr net::nanoseconds timeout = 1s;

enum kind : std::uint8_t {
    object,
    placed,
    persistent_field,
    consensus_field,
    kv_key,
    machine,
    causal,
    kinds
};

constexpr std::array<const char*, kinds> kind_names{
    "an object", "a placed object", "a persistent field", "a consensus field",
    "a kv",      "a state machine", "a causal counter"};

struct account {
    replication::agents::field<std::int64_t> balance{replication::agents::policy::persistent};
    replication::agents::field<std::int64_t> limit{replication::agents::policy::configuration};
};

/// Counts the commands of each node.
struct command_counts final : raft::state_machine {
    std::vector<std::byte> apply(const raft::command& next) override {
        ++counts[crdt::decode<std::string>(next.data)];
        return {};
    }

    void snapshot(crdt::byte_writer& out) const override { crdt::write_value(out, counts); }

    void restore(crdt::byte_reader& in) override { counts = crdt::read_value<decltype(counts)>(in); }

    std::map<std::string, std::int64_t> counts;
};

/// Passes on each state that a view of a number would publish.
class view_reader final : public replication::detail::view_sink {
public:
    explicit view_reader(std::function<void(std::int64_t)> show) : show_(std::move(show)) {}

    void begin(std::unique_ptr<replication::detail::view_copy> first) override { copy_ = std::move(first); }

    void add(replication::detail::shared_patch patch) override {
        copy_->apply(*patch);
        if (is_complete_) {
            complete();
        }
    }

    void complete() override {
        is_complete_ = true;
        show_(static_cast<const replication::detail::visible_type<number>*>(copy_->value)->get_or(0));
    }

    void restart(const std::string& /*reason*/) override {}

private:
    std::function<void(std::int64_t)> show_;
    std::unique_ptr<replication::detail::view_copy> copy_ =
        std::make_unique<replication::detail::object_copy<stored_number>>(stored_number());
    bool is_complete_ = false;
};

/// The model of one number.
struct bounds {
    /// The number after the last write that is on its node's disk.
    std::int64_t durable = 0;
    /// The number after the last confirmed write, unless a crash may have lost that.
    std::int64_t confirmed = 0;
    std::int64_t attempted = 0;
    bool is_answered = false;
};

struct host : test_node {
    std::array<bounds, kinds> model;
    /// The placed keys that were created durably and not removed, and those that were removed durably.
    std::set<std::string> present;
    std::set<std::string> removed;
    bool has_caught_up = false;
};

/// The handles of one process.
struct process {
    explicit process(host& owner) : own(owner) {}

    host& own;
    const std::string key = std::to_string(own.options.id);
    replication::keyspace& space = own->open_keyspace({.name = "numbers", .shards = 2});
    replication::keyspace_operation<number, std::int64_t> add =
        space.define<number, std::int64_t>("add", [](auto held, std::int64_t amount) {
            held.update([amount](std::int64_t& sum) { sum += amount; });
        });
    replication::agents::agent<account> agent = own->open_agent<account>(key);
    raft::kv map = own->open_kv("numbers");
    std::shared_ptr<command_counts> commands = std::make_shared<command_counts>();
    raft::group group = own->open_group("commands", commands);
    counter_store& counters = own->open_causal<counter_store>();
    std::vector<replication::subscription> subscriptions;
};

class deployment {
public:
    deployment(const net::sim::run_options& run, const net::sim::plan& plan)
        : random_(run.seed, "restarts"), agrees_on_members_(random_.below(4) == 0),
          snapshot_after_(random_.below(2) == 0 ? 20 : 100'000), cluster_(run.seed, plan, run.journal) {
        for (node_id id = 1; id <= cluster_size; ++id) {
            add_machine(id);
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        // From now on, each node has a copy of each shard, so its own disk gets its writes.
        cluster_.blame(cluster_.poll(200ms, 60s, [this] {
            return std::ranges::all_of(cluster_, &host::has_settled) ? "" : "the cluster has not settled";
        }));
        world_.run_for(1500ms);
        has_begun_ = true;
        for (int left = 4; left > 0 && !cluster_.has_failed(); --left) {
            restart_some();
        }
        world_.calm();
        is_writing_ = false;
        // By now, a write that has started from an older value has replaced the later one.
        pass(1s, 1500ms);
        for (host& each : cluster_) {
            std::ranges::for_each(each.model, [](bounds& known) { known.is_answered = false; });
        }
        cluster_.blame(cluster_.poll(200ms, 60s, [this] { return find_silence(); }));
        net::sim::outcome found = cluster_.conclude();
        found.about = agrees_on_members_ ? "agreed members" : "configured members";
        found.operations = tallies_["reads"] + tallies_["writes"];
        found.tallies = tallies_;
        return found;
    }

private:
    // --- Restarts.

    void pass(std::chrono::milliseconds shortest, std::chrono::milliseconds longest) {
        const auto spread = static_cast<std::uint64_t>((longest - shortest).count());
        world_.run_for(shortest + std::chrono::milliseconds(random_.below(spread)));
    }

    void restart_some() {
        pass(100ms, 900ms);
        host& first = cluster_.any(random_);
        // While the node is cut off, its disk gets writes that no other node has.
        const bool is_cut_off = random_.below(3) != 0;
        if (is_cut_off) {
            world_.isolate(first.machine());
            pass(100ms, 500ms);
        }
        const bool ends_all = random_.below(4) == 0;
        for (host& each : cluster_) {
            if (&each == &first || ends_all) {
                end_process(each);
            }
        }
        pass(10ms, 500ms);
        const bool starts_alone = is_cut_off && random_.below(4) == 0;
        if (is_cut_off && !starts_alone) {
            world_.rejoin(first.machine());
        }
        for (const host& each : cluster_) {
            world_.start(each.machine());
        }
        cluster_.blame(cluster_.poll(20ms, 60s, [&] {
            const bool is_open = starts_alone ? agrees_on_members_ || first.has_caught_up
                                              : std::ranges::all_of(cluster_, &host::has_caught_up);
            return is_open ? "" : "a node does not catch up";
        }));
        if (starts_alone) {
            pass(100ms, 900ms);
            world_.rejoin(first.machine());
        }
    }

    void end_process(host& own) {
        const std::uint64_t ending = random_.below(3);
        if (ending == 0) {
            world_.stop(own.machine());
        } else if (ending == 1) {
            world_.kill(own.machine());
        } else {
            world_.lose_power(own.machine());
        }
        if (!world_.run_until([&own] { return !own.machine().is_up(); }, 60s)) {
            cluster_.blame("a node does not stop");
        }
        own.has_caught_up = false;
        for (bounds& each : own.model) {
            each.durable = each.confirmed = ending == 0 ? each.confirmed : each.durable;
        }
    }

    [[nodiscard]] std::string find_silence() const {
        for (const host& each : cluster_) {
            for (std::size_t which = 0; which < kinds; ++which) {
                if (!each.model[which].is_answered) {
                    return std::string(kind_names[which]) + " cannot be read " + each.machine().failure();
                }
            }
        }
        return {};
    }

    // --- Processes.

    void add_machine(node_id id) {
        host& own = cluster_.add();
        replication::node_options& options = own.options;
        options = scenario_options("restarts", id, test_cluster::addresses(cluster_size));
        options.directory = "/data";
        options.bootstrap_expect = cluster_size;
        options.field_shards = 2;
        if (agrees_on_members_) {
            options.raft_members.emplace();
        } else {
            options.members = {1, 2, 3};
        }
        // Short waits and small files make a seed cheap.
        replication::node_tuning& tuning = options.tuning;
        options.bootstrap_delay = options.life.handover_max = 200ms;
        tuning.loading.links_max = tuning.loading.links_max_beside_open = 300ms;
        tuning.keyspaces.load_timeout = 300ms;
        tuning.durability.journal.segment_bytes = tuning.raft.log.journal.segment_bytes = 32UL * 1024;
        tuning.raft.snapshot_after_entries = snapshot_after_;
        own.declare = [](replication::agents::schema& schema) {
            schema.add<account>("account");
        };
        own.serve = [this, &own](replication::node&) {
            return net::with_scope(&deployment::serve, this, &own.keep<process>(own));
        };
    }

    [[nodiscard]] static net::task<> serve(net::scope& children, deployment* all, process* handles) {
        replication::node& peer = *handles->own;
        all->subscribe_to_object(*handles);
        bool is_served = all->try_object(*handles);
        children.spawn(peer.run());
        while (!is_served) {
            const std::chrono::microseconds pause(all->random_.below(500));
            co_await net::sleep_for(pause);
            if (all->random_.below(8) == 0) {
                all->subscribe_to_object(*handles);
            }
            is_served = all->try_object(*handles);
        }
        co_await peer.caught_up();
        handles->own.has_caught_up = true;
        while (!all->has_begun_) {
            co_await net::sleep_for(100ms);
        }
        all->subscribe(*handles);
        for (std::uint8_t which = 0; which < kinds; ++which) {
            children.spawn(all->use(handles, kind{which}));
        }
        co_await all->use_placed_keys(handles);
    }

    [[nodiscard]] net::nanoseconds draw_pause() { return 1ms * (random_.below(4) * random_.below(200)); }

    // --- The judge.

    void judge(const host& own, kind which, std::string_view source, std::int64_t least, std::int64_t found) {
        if (found < least || found > own.model[which].attempted) {
            own.note("has found " + std::to_string(found) + ", but has written " + std::to_string(least));
            cluster_.blame(
                std::string(source) + " of " + kind_names[which] +
                (found < least ? " is behind the node's writes" : " has a value that nobody wrote"));
        }
    }

    /// Returns a function that judges values by the writes so far.
    [[nodiscard]] std::function<void(std::int64_t)> judge_from_now(const host& own, kind which,
                                                                   const char* source) {
        return [this, &own, which, source, least = own.model[which].confirmed](std::int64_t found) {
            ++tallies_["events"];
            judge(own, which, source, least, found);
        };
    }

    // --- Events and views.

    void subscribe_to_object(process& handles) {
        const auto show = [judged = judge_from_now(handles.own, object, "an event")](
                              const replication::detail::visible_type<number>& held) {
            judged(held.get_or(0));
        };
        const auto show_event = [show](const auto& held, const auto& /*event*/) {
            show(held);
        };
        const replication::object<number> target = handles.own->open<number>(handles.key);
        handles.subscriptions.push_back(target.on_change(show));
        handles.subscriptions.push_back(target.on_change(show_event));
        handles.subscriptions.push_back(handles.own->on_change_prefix<number>(handles.key, show_event));
    }

    void subscribe(process& handles) {
        const host& own = handles.own;
        std::vector<replication::subscription>& all = handles.subscriptions;
        const auto of_number = [&](kind which) {
            return [show = judge_from_now(own, which, "an event")](
                       const replication::detail::visible_type<number>& held) {
                show(held.get_or(0));
            };
        };
        subscribe_to_object(handles);
        all.push_back(handles.space.on_change<number>(handles.key, of_number(placed)));
        all.push_back(handles.agent.balance.on_change(judge_from_now(own, persistent_field, "an event")));
        all.push_back(handles.agent.limit.on_change(judge_from_now(own, consensus_field, "an event")));
        all.push_back(handles.map.on_change(handles.key, [show = judge_from_now(own, kv_key, "an event")](
                                                             std::span<const raft::kv::event> events) {
            for (const raft::kv::event& each : events) {
                show(std::stoll(each.value));
            }
        }));
        open_views(handles);
    }

    /// Does what node_thread::view_of() does on the node's thread. Views of fields and of a kv show their events.
    void open_views(process& handles) {
        namespace detail = replication::detail;
        host& own = handles.own;
        detail::shard& data = detail::node_access::impl(*own).data();
        detail::follow_request request{.type = &data.objects().types().at<stored_number>(),
                                       .key = handles.key};
        request.snapshot = &detail::snapshot_of<stored_number>;
        view_reader& of_object = own.keep<view_reader>(judge_from_now(own, object, "a view"));
        own.keep<replication::subscription>(
            detail::feed_object(*own, data.subscribers().changes(), of_object, request));

        view_reader& of_placed = own.keep<view_reader>(judge_from_now(own, placed, "a view"));
        request.first = detail::first_state::sliced;
        request.on_loaded = [&of_placed] {
            of_placed.complete();
        };
        own.keep<replication::subscription>(
            replication::raw_keyspace::of(handles.space)
                .follow(request, std::bind_front(&view_reader::add, &of_placed)));
    }

    // --- Reads and writes.

    /// Reads or writes the node's object without waiting. Returns false if the node is not ready for that.
    [[nodiscard]] bool try_object(process& handles) {
        bounds& known = handles.own.model[object];
        replication::object<number> target = handles.own->open<number>(handles.key);
        const auto add = [&](std::int64_t& sum) {
            judge(handles.own, object, "an early write", known.confirmed, sum++);
            ++known.attempted;
            ++known.confirmed;
        };
        try {
            if (is_writing_ && random_.below(2) == 0) {
                target.update([&add](auto held) { held.update(add); });
            } else {
                judge(handles.own, object, "an early read", known.confirmed, target->get_or(0));
            }
            return true;
        } catch (const std::system_error& e) {
            if (e.code() != replication::errc::not_ready) {
                cluster_.blame(std::string("an early call fails: ") + e.what());
            }
            ++tallies_["early_refusals"];
            return false;
        }
    }

    [[nodiscard]] net::task<> use(process* handles, kind which) {
        bounds& known = handles->own.model[which];
        for (;;) {
            try {
                if (is_writing_ && random_.below(2) == 0) {
                    const bool is_durable =
                        (which != object && which != placed && which != causal) || random_.below(2) == 0;
                    ++known.attempted;
                    const result<> written = co_await add_one(handles, which, is_durable);
                    ++tallies_[written ? "writes" : "failed_writes"];
                    known.confirmed += written ? 1 : 0;
                    known.durable = written && is_durable ? known.confirmed : known.durable;
                } else {
                    const result<std::int64_t> found = co_await read(handles, which);
                    ++tallies_[found ? "reads" : "failed_reads"];
                    if (found) {
                        known.is_answered = true;
                        judge(handles->own, which, "a read", known.confirmed, found.value);
                    }
                }
            } catch (const std::system_error& e) {
                replication::rethrow_if_canceled(e);
            }
            const net::nanoseconds pause = draw_pause();
            co_await net::sleep_for(pause);
        }
    }

    [[nodiscard]] static net::task<result<>> add_one(process* handles, kind which, bool is_durable) {
        const consistency_level level =
            is_durable ? consistency_level::local.durable() : consistency_level::local;
        const auto increment = [](std::int64_t& sum) {
            ++sum;
        };
        const auto edit = [increment](auto held) {
            held.update(increment);
        };
        replication::node& peer = *handles->own;
        result<> written;
        if (which == object) {
            replication::object<number> target = peer.open<number>(handles->key);
            written = co_await target.update(edit, replication::call_options(level, timeout));
        } else if (which == placed) {
            written = co_await handles->space.update(handles->add, handles->key, 1,
                                                     replication::call_options(level, timeout));
        } else if (which == persistent_field) {
            written = co_await handles->agent.balance.update(increment, timeout);
        } else if (which == consensus_field) {
            written = co_await handles->agent.limit.update(increment, timeout);
        } else if (which == kv_key) {
            written = co_await handles->map.add(handles->key, 1, timeout);
        } else if (which == machine) {
            std::vector<std::byte> command = crdt::encode(handles->key);
            written = co_await handles->group.propose(std::move(command), timeout);
        } else {
            written = handles->counters.open<crdt::pure_counter>(handles->key)
                          .publish(crdt::counter_operations::increment{1});
            if (written && is_durable) {
                written = co_await peer.until_durable();
            }
        }
        co_return written;
    }

    [[nodiscard]] static net::task<result<std::int64_t>> read(process* handles, kind which) {
        const consistency_level local = consistency_level::local;
        result<std::int64_t> found;
        if (which == object) {
            found.value = handles->own->open<number>(handles->key)->get_or(0);
        } else if (which == placed) {
            const auto held =
                co_await handles->space.read<number>(handles->key, replication::call_options(local, timeout));
            found = {held, held.value.get_or(0)};
        } else if (which == persistent_field) {
            found = co_await handles->agent.balance.read(replication::call_options(local, timeout));
        } else if (which == consensus_field) {
            found = co_await handles->agent.limit.read(replication::call_options(local, timeout));
        } else if (which == kv_key) {
            const auto item =
                co_await handles->map.read(handles->key, replication::call_options(local, timeout));
            found = {item, item.value.found ? std::stoll(item.value.found->value) : 0};
        } else if (which == machine) {
            co_await replication::or_throw(handles->group.catch_up(
                replication::call_options(replication::consistency_level::local, timeout)));
            const auto& counts = handles->commands->counts;
            found.value = counts.contains(handles->key) ? counts.at(handles->key) : 0;
        } else {
            found.value = handles->counters.open<crdt::pure_counter>(handles->key).value();
        }
        co_return found;
    }

    /// Creates placed keys, removes the latest ones, and lists them.
    [[nodiscard]] net::task<> use_placed_keys(process* handles) {
        host& own = handles->own;
        const consistency_level local = consistency_level::local;
        const consistency_level durable = local.durable();
        const std::string prefix = handles->key + "/";
        for (;;) {
            const std::uint64_t luck = is_writing_ ? random_.below(4) : 0;
            if (luck == 0) {
                const auto page = co_await handles->space.list<number>(
                    prefix, std::nullopt, 1000, replication::call_options(local, timeout));
                const std::vector<std::string>& keys = page.value.keys;
                const auto was_removed = [&own](const std::string& key) {
                    return own.removed.contains(key);
                };
                if (page &&
                    (!std::ranges::includes(keys, own.present) || std::ranges::any_of(keys, was_removed))) {
                    cluster_.blame("a listing is behind the node's writes or removals");
                }
            } else if (luck == 1 && !own.present.empty()) {
                const std::string key = own.present.extract(std::prev(own.present.end())).value();
                const auto done =
                    co_await handles->space.remove<number>(key, replication::call_options(durable, timeout));
                if (done) {
                    own.removed.insert(key);
                }
            } else {
                const std::string key = prefix + std::to_string(++last_key_);
                const auto done = co_await handles->space.update(handles->add, key, 1,
                                                                 replication::call_options(durable, timeout));
                if (done) {
                    own.present.insert(key);
                }
            }
            const net::nanoseconds pause = draw_pause();
            co_await net::sleep_for(pause);
        }
    }

    net::sim::random_source random_;
    const bool agrees_on_members_;
    const std::uint64_t snapshot_after_;
    /// All keys have the same length, so the latest one is the last.
    std::uint64_t last_key_ = 100'000;
    std::map<std::string, std::uint64_t> tallies_;
    bool has_begun_ = false;
    bool is_writing_ = true;
    scenario_cluster<host> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

} // namespace restarts

net::sim::outcome run_restarts(const net::sim::run_options& options) {
    // The scenario causes its own faults. A node whose disk stalls would leave its writes to other replicas.
    return restarts::deployment(options, options.adjusted(net::sim::plan())).run();
}

} // namespace phoenix::simulation
