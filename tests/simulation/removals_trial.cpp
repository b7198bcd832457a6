#include "removals_trial.hpp"

#include "packing.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

namespace phoenix::simulation::removals {

namespace {

using namespace std::chrono_literals;

[[nodiscard]] net::sim::plan draw_trial_plan(net::sim::random_source& random) {
    net::sim::plan plan;
    plan.latency = plan.jitter = std::chrono::microseconds(random.between(100, 5'000));
    plan.disk.sync = std::chrono::microseconds(random.between(200, 10'000));
    plan.connect_retry = plan.retransmit_max = 500ms;
    return plan;
}

} // namespace

trial::trial(const net::sim::run_options& run, std::string name, std::function<void(const test_node&)> judge)
    : random(run.seed, "removals trial"), name_(std::move(name)), judge_(std::move(judge)),
      has_disks_(random.below(2) == 0),
      cluster(run.seed, run.adjusted(draw_trial_plan(random)), run.journal) {}

test_node& trial::add_node(std::size_t count) {
    test_node& own = cluster.add();
    own.options = scenario_options("removals", node_id(cluster.size()), test_cluster::addresses(count));
    vary_packing(own.options);
    own.options.directory = has_disks_ ? "/volume" : "";
    own.options.links.silence_max = 1200ms;
    own.options.links.compression = replication::link_compression::none;
    own.options.life.handover_max = 300ms;
    replication::node_tuning& tuning = own.options.tuning;
    tuning.session.ping_interval = tuning.session.longest_pause = 500ms;
    tuning.gc = {.interval = 400ms, .search_interval = 800ms};
    tuning.durability.journal.first_segment_bytes = tuning.durability.journal.segment_bytes = 16UL * 1024;
    own.types.add<replication::counter>();
    own.types.add<replication::set<std::string>>();
    own.types.add<replication::value<std::string>>();
    own.types.add<replication::map<std::string, std::string>>();
    return own;
}

// --- Time.

void trial::look(bool judges_all) {
    for (const test_node& each : cluster) {
        if (!each.has_objects() || cluster.has_failed()) {
            continue;
        }
        const std::tuple version(each.machine().starts(),
                                 replication::detail::node_access::objects(*each).changes(),
                                 each->is_loading());
        if (std::exchange(versions_[each.options.id], version) != version || judges_all) {
            ++tallies["judged_states"];
            judge_(each);
        }
    }
}

void trial::pass(net::nanoseconds time) {
    const net::nanoseconds end = cluster.world.elapsed() + time;
    while (cluster.world.elapsed() < end && !cluster.has_failed()) {
        const net::nanoseconds step = std::min<net::nanoseconds>(end - cluster.world.elapsed(), 200ms);
        // The timer keeps the world going if all machines are down.
        cluster.world.after(step, [] {});
        static_cast<void>(cluster.world.run_until(
            [this] {
                look(false);
                return cluster.has_failed();
            },
            step));
        // Neither expiry nor garbage collection counts as a change.
        look(true);
    }
}

void trial::pass(std::chrono::milliseconds shortest, std::chrono::milliseconds longest) {
    pass(std::chrono::milliseconds(random.between(shortest.count(), longest.count())));
}

void trial::await(const std::string& what, const std::function<bool()>& is_done) {
    const auto has_ended = [&] {
        look(false);
        return cluster.has_failed() || is_done();
    };
    if (!has_ended() && !cluster.world.run_until(has_ended, 1min)) {
        cluster.blame(fmt::format("{}: waited in vain for {}", name_, what));
    }
}

void trial::settle() {
    const auto has_settled = [this](const test_node& each) {
        return each.is_running() && each.links() + 1 == cluster.size() &&
               !each->admin().is_time_provisional() && each.has_settled();
    };
    cluster.blame(cluster.repeat(1min, [&] {
        pass(100ms);
        const auto found = std::ranges::find_if_not(cluster, has_settled);
        return found == cluster.end() ? ""
                                      : fmt::format("{}: node {} does not settle {}", name_,
                                                    found->options.id, found->machine().failure());
    }));
}

std::error_code trial::run_on(const test_node& own, const std::function<void()>& action) {
    if (cluster.has_failed()) {
        return {};
    }
    // The wait can end first. The trial has failed then, and no further time passes.
    const auto result = std::make_shared<std::optional<std::error_code>>();
    own.post([result, action] {
        try {
            action();
            *result = std::error_code();
        } catch (const std::system_error& e) {
            if (e.code().category() != replication::category()) {
                throw;
            }
            *result = e.code();
        }
    });
    await(fmt::format("a call on node {}", own.options.id), [&result] { return result->has_value(); });
    return result->value_or(std::error_code());
}

// --- The story.

void trial::record(const std::string& key, const test_node& own, const std::string& event) {
    if (cluster.world.keeps_journal() && !cluster.has_failed()) {
        own.note(key + ": " + event);
        histories_[key].push_back(
            fmt::format("  at {} ms, node {} {}", cluster.world.elapsed() / 1ms, own.options.id, event));
    }
}

void trial::fail(const std::string& key, const test_node& own, const std::string& fault) {
    if (!cluster.has_failed()) {
        cluster.blame(fmt::format("{}: node {} {}, in {}", name_, own.options.id, fault, key));
        cluster.world.note("This is the history of " + key + ":");
        for (const std::string& line : histories_[key]) {
            cluster.world.note(line);
        }
    }
}

net::sim::outcome trial::conclude() {
    net::sim::outcome found = cluster.conclude();
    found.about = fmt::format("the trial of {}, {} nodes {} disks", name_, cluster.size(),
                              has_disks_ ? "with" : "without");
    found.tallies = tallies;
    return found;
}

} // namespace phoenix::simulation::removals
