// The trial of suspensions: time passes while machines sleep.
//
// Clients begin sessions that last from seconds to a day. One machine sleeps for seconds, or all sleep for hours. By
// the true time, each node must show a session until its deadline and no longer, even in its first turn afterwards.
#include "cluster/clock_rules.hpp"
#include "removals_trial.hpp"

#include <fmt/format.h>

#include <utility>

namespace phoenix::simulation::removals {

namespace {

using namespace std::chrono_literals;

class suspension_trial {
public:
    explicit suspension_trial(const net::sim::run_options& run)
        : trial_(run, "suspensions", [this](const test_node& own) { judge_soon(own); }) {}

    [[nodiscard]] net::sim::outcome run() {
        const std::size_t count = random_.between(2, 4);
        while (cluster_.size() < count) {
            trial_.add_node(count);
        }
        for (int round = 0; round < 2; ++round) {
            trial_.settle();
            const bool all_sleep = random_.below(2) == 0;
            // The nodes that stay awake would take long to simulate.
            const std::chrono::seconds time(all_sleep ? 4U << random_.below(14) : random_.between(4, 8));
            begin_sessions(time);
            sleep(all_sleep, time);
        }
        trial_.settle();
        trial_.pass(1s);
        return trial_.conclude();
    }

private:
    struct session {
        std::string key;
        /// By the true time, which is that of the world.
        net::nanoseconds deadline;
        /// True once all nodes have it.
        bool has_spread = false;
    };

    [[nodiscard]] static auto open(const test_node& own, const std::string& key) {
        return own->open<replication::value<std::string>>(key);
    }

    /// The sessions end during the sleep, soon after it, and much later.
    void begin_sessions(std::chrono::seconds sleep_time) {
        for (const std::chrono::seconds lifetime : {sleep_time / 3, sleep_time + 4s, 3 * sleep_time}) {
            const test_node& own = cluster_.any(random_);
            const std::string key = fmt::format("session:{}", sessions_.size());
            const std::error_code error = trial_.run_on(own, [&] {
                open(own, key).update([](auto user) { user.set("ann"); });
                open(own, key).expire_after(lifetime);
                sessions_.push_back({key, cluster_.world.elapsed() + lifetime});
                trial_.record(key, own, fmt::format("begins it for {} s", lifetime.count()));
            });
            if (error) {
                trial_.fail(key, own, "refuses a write: " + error.message());
            }
        }
        trial_.settle();
        for (session& each : sessions_) {
            each.has_spread = true;
        }
    }

    void sleep(bool all_sleep, std::chrono::seconds time) {
        if (cluster_.has_failed()) {
            return;
        }
        ++trial_.tallies["suspensions"];
        const test_node& chosen = cluster_.any(random_);
        for (const test_node& each : cluster_) {
            if (all_sleep || &each == &chosen) {
                cluster_.world.suspend(each.machine(), time, net::sim::suspension::noticed);
                judge_soon(each);
                for (const session& open_session : sessions_) {
                    trial_.record(open_session.key, each, fmt::format("sleeps for {} s", time.count()));
                }
            }
        }
        if (all_sleep) {
            cluster_.world.run_for(time - 1s);
        }
        trial_.pass(all_sleep ? 1s : time);
    }

    /// A machine that sleeps reads nothing, so the reads wait for the node's next turn.
    void judge_soon(const test_node& own) {
        own.post([this, &own] { judge(own); });
    }

    void judge(const test_node& own) {
        for (const session& each : sessions_) {
            const net::nanoseconds age = cluster_.world.elapsed() - each.deadline;
            const bool is_shown = !open(own, each.key)->empty();
            if (is_shown && age > replication::clock_tolerance) {
                trial_.fail(each.key, own, fmt::format("shows a session {} s after its deadline", age / 1s));
            } else if (!is_shown && each.has_spread && -age > replication::clock_tolerance) {
                trial_.fail(each.key, own,
                            fmt::format("lacks a session {} s before its deadline", -age / 1s));
            }
        }
    }

    std::vector<session> sessions_;
    trial trial_;
    scenario_cluster<>& cluster_ = trial_.cluster;
    net::sim::random_source& random_ = trial_.random;
};

} // namespace

net::sim::outcome try_suspensions(const net::sim::run_options& run) {
    return suspension_trial(run).run();
}

} // namespace phoenix::simulation::removals
