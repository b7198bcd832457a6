// Client sessions read and write at random nodes during all kinds of faults, and carry their token along as text. Their
// history must keep the four session guarantees (session_history.hpp). A session whose token is not reached several
// times in a row ends, since its writes may be lost.
//
// Some operations also wait for a majority. A majority read must see every write that a majority acknowledged before it
// began: every durable write, and every other write unless a process has started since. After the faults, each node
// must reach the tokens of all other nodes, and meet consistency_level::all. In half of the runs, the nodes have disks.
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../replication/node/session_history.hpp"
#include "cluster.hpp"
#include "scenario_nodes.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;
using replication::acknowledgements;
using replication::causal_token;
using replication::consistency_level;
using replication::testing::session_operation;

/// A write adds an entry under its own number, and puts its number into the entry `winner_entry`.
using write_log = crdt::lww_map<std::uint64_t, std::uint64_t>;

class session_run {
public:
    static constexpr net::nanoseconds faulty = 10s;

    session_run(const net::sim::run_options& options, const net::sim::plan& plan, cluster_shape shape)
        : shape_(std::move(shape)), cluster_(options.seed, options.adjusted(plan), options.journal) {
        types_.add<write_log>("log");
        for (node_id id = 1; id <= shape_.nodes; ++id) {
            add_machine(id);
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        const std::string about = shape_.describe_links() + (shape_.durability ? "; with disks" : "");
        cluster_.world.note(about);
        cluster_.world.run_for(faulty);
        cluster_.world.calm();
        // Sessions continue for a while, since some runs have no majority before the faults end.
        cluster_.world.run_for(2s);
        is_serving_ = false;
        cluster_.blame(replication::testing::check_sessions(history_));
        cluster_.blame(judge_recovery());
        net::sim::outcome found = cluster_.conclude();
        found.about = about;
        found.operations = history_.size();
        return found;
    }

private:
    /// Covers a timeout of a link, a stalled transfer, and the time until a node publishes changes of lost batches.
    static constexpr net::nanoseconds recovery_max = 90s;
    static constexpr net::nanoseconds patience = 200ms;
    static constexpr std::size_t timeouts_max = 4;
    static constexpr std::size_t keys = 8;
    static constexpr std::uint64_t winner_entry = 0;

    struct session {
        /// 0 until the session's first operation.
        std::size_t id = 0;
        std::string token = causal_token().to_string();
        std::size_t timeouts = 0;
        bool is_busy = false;
    };

    struct majority_write {
        std::uint64_t number;
        bool is_durable;
        /// The value of `starts_` when the write was made.
        std::uint64_t starts;
    };

    void add_machine(node_id id) {
        test_node& own = cluster_.add();
        own.options = shape_.options_of(id, shape_.dials[id - 1]);
        for (node_id member = 1; member <= shape_.nodes; ++member) {
            own.options.members.push_back(member);
        }
        own.types = types_;
        own.serve = [this, &own](replication::node& self) {
            ++starts_;
            return net::with_scope(&session_run::serve_sessions, this, &own.machine(), &self);
        };
    }

    static net::task<> serve_sessions(net::scope& children, session_run* all, net::sim::node* machine,
                                      replication::node* self) {
        children.spawn(self->run());
        while (!self->admin().is_fenced()) {
            co_await net::sleep_for(std::chrono::microseconds(machine->here().random() % 50'000));
            session& chosen = all->sessions_[machine->here().random() % all->sessions_.size()];
            if (!all->is_serving_) {
                co_await net::sleep_for(1s);
            } else if (!chosen.is_busy) {
                co_await all->serve_request(*machine, *self, chosen);
            }
        }
        // A clock was set back. Restart the process, as supervisors do.
        all->cluster_.restart_later(all->cluster_[machine->number()], 1s);
    }

    net::task<> serve_request(net::sim::node& machine, replication::node& self, session& client) {
        if (client.id == 0 || client.timeouts == timeouts_max) {
            client = session();
            client.id = ++sessions_begun_;
        }
        client.is_busy = true;
        const auto release = [&client] {
            client.is_busy = false;
        };
        const replication::scope_exit at_end(release);
        try {
            co_await replication::or_throw(self.reach(causal_token::parse(client.token), patience));
        } catch (const std::system_error& e) {
            if (e.code() != net::errc::timed_out) {
                throw;
            }
            ++client.timeouts;
            co_return;
        }
        client.timeouts = 0;
        const std::size_t key = machine.here().random() % keys;
        const std::uint64_t choice = machine.here().random() % 8;
        if (choice == 0) {
            co_await read_from_majority(self, key);
        }
        if (choice < 4) {
            record(machine, observe(self, client, key));
            client.token = self.token().to_string();
        } else if (replication::unstable::objects(self).can_change(types_.at<write_log>(), {})) {
            const consistency_level wanted =
                choice == 4 ? consistency_level::majority : consistency_level::local;
            co_await write(machine, self, client, key, wanted);
        }
    }

    net::task<> write(net::sim::node& machine, replication::node& self, session& client, std::size_t key,
                      consistency_level wanted) {
        session_operation done = observe(self, client, key);
        done.write = history_.size() + 1;
        const majority_write made{done.write, shape_.durability && done.write % 2 == 0, starts_};
        const bool is_majority = wanted.depends_on_members();
        bool is_applied = false;
        const auto add = [&](auto log) {
            is_applied = true;
            log.put(made.number, made.number, self.stamp());
            log.put(winner_entry, made.number, self.stamp());
        };
        net::task<replication::result<replication::acknowledgements>> pending = log_of(self, key).update(
            add,
            replication::call_options(is_majority && made.is_durable ? wanted.durable() : wanted, patience));
        if (!is_applied) {
            const auto refused = co_await std::move(pending);
            throw std::system_error(refused.error, refused.reason);
        }
        record(machine, std::move(done));
        client.token = self.token().to_string();
        const replication::result<replication::acknowledgements> written = co_await std::move(pending);
        if (written && is_majority) {
            on_majority_[key].push_back(made);
        }
    }

    net::task<> read_from_majority(replication::node& self, std::size_t key) {
        const std::vector<majority_write> earlier = on_majority_[key];
        const replication::result<replication::acknowledgements> fresh =
            co_await self.read_barrier(replication::call_options(consistency_level::majority, patience));
        for (const majority_write& each : earlier) {
            const bool is_kept = each.is_durable || each.starts == starts_;
            if (fresh && is_kept && !log_of(self, key)->contains(each.number)) {
                cluster_.blame("a majority read at node " + std::to_string(self.self().node) +
                               " lacks write " + std::to_string(each.number) +
                               ", which a majority had acknowledged");
            }
        }
    }

    [[nodiscard]] static replication::object<write_log> log_of(replication::node& self, std::size_t key) {
        return self.open<write_log>(std::to_string(key));
    }

    [[nodiscard]] static session_operation observe(replication::node& self, const session& client,
                                                   std::size_t key) {
        session_operation seen{.session = client.id, .key = key};
        const replication::object<write_log> log = log_of(self, key);
        for (const auto& [entry, number] : *log) {
            if (entry == winner_entry) {
                seen.winner = number;
            } else {
                seen.found.insert(number);
            }
        }
        return seen;
    }

    void record(net::sim::node& machine, session_operation done) {
        if (cluster_.world.keeps_journal()) {
            machine.note("session " + std::to_string(done.session) +
                         (done.write != 0 ? " makes write " + std::to_string(done.write) + " to" : " reads") +
                         " key " + std::to_string(done.key));
        }
        history_.push_back(std::move(done));
    }

    /// Returns an error if the nodes do not reach each other's tokens and meet consistency_level::all in time.
    [[nodiscard]] std::string judge_recovery() {
        const auto has_recovered = [this](const test_node& self) {
            const causal_token token = self->token();
            return self->admin().acknowledged(self->mark(), consistency_level::all).is_ok() &&
                   std::ranges::all_of(cluster_,
                                       [&](const test_node& other) { return other->has_reached(token); });
        };
        return cluster_.poll(500ms, recovery_max - cluster_.world.calm_for(), [&] {
            const bool is_done = std::ranges::all_of(cluster_, &test_node::is_running) &&
                                 std::ranges::all_of(cluster_, has_recovered);
            return is_done ? "" : "a token is not reached or level::all is not met";
        });
    }

    cluster_shape shape_;
    replication::type_registry types_;
    std::array<session, 6> sessions_;
    std::size_t sessions_begun_ = 0;
    std::vector<session_operation> history_;
    std::array<std::vector<majority_write>, keys> on_majority_;
    /// The number of processes that have started.
    std::uint64_t starts_ = 0;
    bool is_serving_ = true;
    scenario_cluster<> cluster_;
};

} // namespace

net::sim::outcome run_sessions(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "sessions");
    cluster_shape shape = cluster_shape::drawn_from(random);
    net::sim::plan plan = net::sim::plan::drawn_from(options.seed, session_run::faulty);
    if (options.seed % 2 == 0) {
        replication::durability_options& disk = shape.durability.emplace();
        disk.journal.segment_bytes = 16'384;
        disk.snapshot_after_bytes = 32'768;
        // A process ends if its disk fails while it starts.
        plan.restart_after = 500ms;
        // The guarantees assume that disks keep what they have confirmed.
        plan.disk.corrupt_rate = 0;
        plan.disk.misdirect_rate = 0;
        plan.disk.capacity_bytes = 0;
    }
    return session_run(options, plan, std::move(shape)).run();
}

} // namespace phoenix::simulation
