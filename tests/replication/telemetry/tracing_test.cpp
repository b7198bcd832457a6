// Traced writes and log events of whole nodes, on simulated machines.
#include <phoenix/replication/telemetry.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "base/part_options.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <random>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(tracing_test)

namespace {

using namespace std::chrono_literals;

trace_context context_of(std::uint64_t write) {
    return {{std::byte{1}}, {std::byte{2}}, trace_context::sampled, "write=" + std::to_string(write)};
}

struct seen_span {
    trace_context context;
    /// The events, such as "joined 1, sent 3, abandoned 3 timeout, ended timeout".
    std::string steps = {};
    std::vector<net::wall_time> times = {};
    std::uint64_t batch = 0;
    std::set<std::uint64_t> unacknowledged = {};
    bool has_ended = false;
};

/// Linked nodes with hooks. The hooks check the rules that hold for every span.
class traced_cluster : public test_cluster {
public:
    enum class shape : std::uint8_t { line, mesh };

    explicit traced_cluster(std::uint64_t nodes, shape links = shape::line,
                            const std::function<void(node_options&)>& adjust = {}, std::uint64_t seed = 1)
        : test_cluster(seed) {
        for (node_id id = 1; id <= nodes; ++id) {
            test_node& added = links == shape::line && id > 1 ? add_dialling({id - 1}) : add();
            if (adjust) {
                adjust(added.options);
            }
        }
        world.run_for(5s);
        for (node_id id = 1; id <= nodes; ++id) {
            BOOST_TEST_REQUIRE(at(id).is_running(), at(id).machine().failure());
            hooks_.push_back(at(id)->on_trace([this, id](const trace_event& event) { record(id, event); }));
        }
    }

    /// Nodes call their hooks when they end.
    ~traced_cluster() { shut_down(); }

    void remove_hook(node_id id) { hooks_.at(id - 1).end(); }

    void put(node_id id, const std::string& name, const std::string& key = "names") {
        at(id)->open<crdt::or_set<std::string>>(key).update([&](auto set) { set.add(name); });
    }

    void add_traced(node_id id, std::uint64_t write) {
        at(id)->traced(context_of(write), [&] { put(id, std::to_string(write)); });
    }

    [[nodiscard]] bool has(node_id id, const std::string& name) {
        return at(id)->open<crdt::or_set<std::string>>("names")->contains(name);
    }

    [[nodiscard]] const std::map<std::uint64_t, seen_span>& spans(node_id id) { return spans_[id]; }

    /// Returns the steps of a write on a node. If the write has several spans there, a semicolon separates them.
    [[nodiscard]] std::string steps(node_id id, std::uint64_t write = 1) {
        std::string all;
        for (const auto& [number, span] : spans_[id]) {
            all += span.context == context_of(write) ? (all.empty() ? "" : "; ") + span.steps : "";
        }
        return all;
    }

private:
    void record(node_id id, const trace_event& event) {
        const auto [found, is_new] = spans_[id].try_emplace(event.span, seen_span{event.context});
        seen_span& span = found->second;
        BOOST_TEST(is_new == (event.step == trace_step::changed || event.step == trace_step::joined));
        BOOST_TEST(!span.has_ended);
        BOOST_TEST((is_new || span.times.back() <= event.time));
        if (event.step == trace_step::sent) {
            BOOST_TEST(span.unacknowledged.insert(event.peer).second);
        } else {
            span.unacknowledged.erase(event.peer);
        }
        span.has_ended = event.step == trace_step::ended;
        BOOST_TEST((!span.has_ended || span.unacknowledged.empty()));
        span.times.push_back(event.time);
        span.batch = event.batch;
        span.steps.append(is_new ? "" : ", ").append(to_string(event.step));
        span.steps += event.peer != 0 ? " " + std::to_string(event.peer) : "";
        span.steps += event.outcome != trace_outcome::ok ? " " + std::string(to_string(event.outcome)) : "";
    }

    std::map<std::uint64_t, std::map<std::uint64_t, seen_span>> spans_;
    std::vector<subscription> hooks_;
};

const std::string delivered = "changed, batched, sent 2, acknowledged 2, ended";

} // namespace

BOOST_AUTO_TEST_CASE(a_write_is_followed_through_three_nodes_in_a_line) {
    traced_cluster all(3);
    all.put(1, "untraced");
    all.world.run_for(1s);
    const net::wall_time began = all.machine(1).here().wall_now();
    all.add_traced(1, 1);
    BOOST_TEST(all.steps(1) == "changed");
    all.world.run_for(1s);
    BOOST_TEST(all.steps(1) == delivered);
    BOOST_TEST(all.steps(2) == "joined 1, sent 3, acknowledged 3, ended");
    BOOST_TEST_REQUIRE(all.steps(3) == "joined 2, ended");
    const auto span_at = [&](node_id id) {
        return all.spans(id).begin()->second;
    };
    for (const node_id id : {1U, 2U, 3U}) {
        BOOST_TEST(all.spans(id).size() == 1U);
        BOOST_TEST(span_at(id).batch == 2U);
    }
    BOOST_TEST((span_at(1).times.front() == began));
    BOOST_TEST((span_at(1).times.back() >= began + 2 * net::sim::plan().latency));
    BOOST_TEST((span_at(1).times.back() < began + 100ms));
}

BOOST_AUTO_TEST_CASE(in_a_mesh_each_node_joins_a_write_once) {
    traced_cluster all(3, traced_cluster::shape::mesh);
    all.add_traced(1, 1);
    all.world.run_for(1s);
    BOOST_TEST(all.steps(2) == "joined 1, acknowledged 3, ended");
    BOOST_TEST(all.steps(3) == "joined 1, acknowledged 2, ended");
}

BOOST_AUTO_TEST_CASE(each_write_of_a_batch_keeps_its_context_even_through_a_node_without_a_hook) {
    traced_cluster all(3);
    all.remove_hook(2);
    for (const std::uint64_t write : {1U, 2U, 2U}) {
        all.add_traced(1, write);
    }
    all.world.run_for(1s);
    BOOST_TEST(all[1]->mark().number == 1U);
    BOOST_TEST(all.steps(3, 1) == "joined 2, ended");
    BOOST_TEST(all.steps(3, 2) == "joined 2, ended; joined 2, ended");
}

BOOST_AUTO_TEST_CASE(a_write_in_several_batches_counts_as_joined_once_its_last_batch_is_joined) {
    for (const bool is_group : {false, true}) {
        traced_cluster all(3);
        all[1]->traced(context_of(1), [&] {
            for (const char* const key : {"a", "b", "c"}) {
                all.put(1, std::string(delta_options().filled_frame_bytes, 'x'), key);
            }
            if (is_group) {
                unstable::objects(*all[1]).keep_together();
            }
        });
        all.world.run_for(1s);
        BOOST_TEST(all.steps(1) == delivered);
        BOOST_TEST_REQUIRE(all.steps(3) == "joined 2, ended");
        BOOST_TEST(all.spans(3).begin()->second.batch == 3U);
    }
}

BOOST_AUTO_TEST_CASE(a_peer_without_tracing_acknowledges_writes_but_does_not_forward_their_contexts) {
    traced_cluster all(3, traced_cluster::shape::line,
                       [](node_options& options) { options.tracing.writes_max = options.id == 2 ? 0 : 8; });
    all.add_traced(1, 1);
    all.add_traced(2, 2);
    all.world.run_for(1s);
    BOOST_TEST(all.steps(1) == delivered);
    BOOST_TEST(all.has(3, "1"));
    BOOST_TEST(all.has(3, "2"));
    BOOST_TEST(all.spans(2).empty());
    BOOST_TEST(all.spans(3).empty());
    // If node 2 had received a context, it would have logged that it has no room for it.
    BOOST_TEST(!all[2].has_said("not traced"));
}

BOOST_AUTO_TEST_CASE(a_cut_link_ends_the_span_and_the_context_is_sent_once_the_link_is_restored) {
    traced_cluster all(2);
    all.world.cut(all.machine(1), all.machine(2));
    all.add_traced(1, 1);
    all.await([&] { return all[1].links() == 0; }, 20s);
    all.add_traced(1, 2);
    all.world.run_for(1s);
    all.world.heal(all.machine(1), all.machine(2));
    all.world.run_for(20s);
    BOOST_TEST(all.steps(1, 1) == "changed, batched, sent 2, abandoned 2 link_lost, ended link_lost");
    BOOST_TEST(all.steps(1, 2) == "changed, batched, ended no_peer");
    BOOST_TEST(all.steps(2, 1) == "joined 1, ended");
    BOOST_TEST(all.steps(2, 2) == "joined 1, ended");
}

BOOST_AUTO_TEST_CASE(a_transfer_ends_the_span_and_is_logged) {
    traced_cluster all(2, traced_cluster::shape::line,
                       [](node_options& options) { options.tuning.delta.buffer_batches_max = 2; });
    all.add_traced(1, 1);
    for (const char* const name : {"evicts", "the", "traced", "batch"}) {
        static_cast<void>(all[1]->mark());
        all.put(1, name);
    }
    all.world.run_for(1s);
    BOOST_TEST(all.steps(1) == "changed, batched, abandoned 2 transfer, ended transfer");
    BOOST_TEST(all.has(2, "1"));
    BOOST_TEST(all.spans(2).empty());
    BOOST_TEST(all[1].has_event(R"("transfer_sending","fields":{"node":1,"peer":2})"));
    BOOST_TEST(all[1].has_event(R"("transfer_sent","fields":{"node":1,"peer":2})"));
    BOOST_TEST(all[2].has_event(R"("transfer_requested","fields":{"node":2,"peer":1})"));
    BOOST_TEST(all[2].has_event(R"("transfer_received","fields":{"node":2,"peer":1})"));
}

BOOST_AUTO_TEST_CASE(spans_beyond_the_limit_end_at_once_and_finished_spans_make_room_for_new_ones) {
    traced_cluster all(2, traced_cluster::shape::line,
                       [](node_options& options) { options.tracing.writes_max = 2; });
    for (const std::uint64_t write : {1U, 2U, 3U}) {
        all.add_traced(1, write);
    }
    BOOST_TEST(all.steps(1, 3) == "changed, ended limit");
    all.world.run_for(1s);
    BOOST_TEST(all.steps(1, 2) == delivered);
    BOOST_TEST(all.has(2, "3"));
    testing::cut(*all[1], 2);
    for (const std::uint64_t write : {4U, 5U, 6U}) {
        all.world.run_for(1s);
        all.add_traced(1, write);
    }
    all.world.run_for(1s);
    BOOST_TEST(all.steps(1, 6) == "changed, batched, ended no_peer");
}

BOOST_AUTO_TEST_CASE(a_span_times_out_on_time_even_if_the_wall_clock_is_set_back) {
    traced_cluster all(2, traced_cluster::shape::line,
                       [](node_options& options) { options.tracing.timeout = 333ms; });
    all.world.clog(all.machine(2), all.machine(1));
    all.add_traced(1, 1);
    all.world.jump_clock(all.machine(1), -1h);
    all.world.run_for(1s);
    BOOST_TEST_REQUIRE(all.steps(1) == "changed, batched, sent 2, abandoned 2 timeout, ended timeout");
    const std::vector<net::wall_time>& times = all.spans(1).begin()->second.times;
    BOOST_TEST((times.back() - times.front()) / 1ms == 333);
}

BOOST_AUTO_TEST_CASE(the_end_of_a_node_ends_its_spans) {
    traced_cluster all(2, traced_cluster::shape::line,
                       [](node_options& options) { options.life.handover_max = 10ms; });
    all.world.clog(all.machine(2), all.machine(1));
    all.add_traced(1, 1);
    all.world.stop(all.machine(1));
    all.await([&] { return !all[1].is_running(); }, 5s);
    BOOST_TEST(all.steps(1) == "changed, batched, sent 2, abandoned 2 stopped, ended stopped");
}

BOOST_AUTO_TEST_CASE(a_node_that_never_ran_ends_its_spans_when_it_is_destroyed) {
    std::vector<trace_outcome> ends;
    subscription hook;
    {
        net::loop loop;
        type_registry types;
        types.add<crdt::grow_counter>("counter");
        node_options options = test_cluster::options(1);
        options.listen = {};
        node self(loop, types, options);
        hook = self.on_trace([&](const trace_event& event) { ends.push_back(event.outcome); });
        self.traced(context_of(1), [&] {
            self.open<crdt::grow_counter>("hits").update([](auto counter) { counter.increment(); });
        });
    }
    BOOST_TEST((ends == std::vector{trace_outcome::ok, trace_outcome::stopped}));
}

BOOST_AUTO_TEST_CASE(only_sampled_writes_that_change_something_are_traced) {
    traced_cluster all(2);
    all[1]->traced(context_of(1), [] {});
    all[1]->traced({{std::byte{1}}, {std::byte{2}}, trace_context::random}, [&] { all.put(1, "unsampled"); });
    all.world.run_for(1s);
    BOOST_TEST(all.has(2, "unsampled"));
    BOOST_TEST(all.spans(1).empty());
    BOOST_TEST(all.spans(2).empty());
}

BOOST_AUTO_TEST_CASE(a_write_may_throw_or_close_its_batch_or_contain_another_write) {
    traced_cluster all(2);
    const auto change_and_throw = [&] {
        all.add_traced(1, 2);
        static_cast<void>(all[1]->mark());
        throw std::runtime_error("after the change");
    };
    BOOST_CHECK_THROW(all[1]->traced(context_of(1), change_and_throw), std::runtime_error);
    all.world.run_for(1s);
    for (const std::uint64_t write : {1U, 2U}) {
        BOOST_TEST(all.steps(1, write) == delivered);
        BOOST_TEST(all.steps(2, write) == "joined 1, ended");
    }
}

BOOST_AUTO_TEST_CASE(a_hook_may_throw_and_may_make_traced_writes) {
    traced_cluster all(2);
    const subscription answering = all[2]->on_trace([&](const trace_event& event) {
        if (event.step == trace_step::joined) {
            all.add_traced(2, 2);
        }
        throw std::runtime_error("the exporter is down");
    });
    all.add_traced(1, 1);
    all.world.run_for(1s);
    BOOST_TEST(all.steps(1, 1) == delivered);
    BOOST_TEST(all.steps(2, 2) == "changed, batched, sent 1, acknowledged 1, ended");
    BOOST_TEST(all.steps(1, 2) == "joined 2, ended");
    BOOST_TEST(
        all[2].has_event(R"("trace_hook_failed","fields":{"node":2,"reason":"the exporter is down"})"));
}

BOOST_AUTO_TEST_CASE(every_span_ends_whatever_happens_to_the_links) {
    for (const std::uint64_t seed : {1U, 2U, 3U}) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        const auto narrow = [](node_options& options) {
            options.tracing = {16, 3s};
            options.tuning.delta.buffer_batches_max = 8;
        };
        traced_cluster all(3, traced_cluster::shape::mesh, narrow, seed);
        std::mt19937_64 random(seed);
        constexpr std::uint64_t writes = 150;
        for (std::uint64_t write = 1; write <= writes; ++write) {
            const node_id id = node_id(1 + random() % 3);
            const net::sim::node& one = all.machine(id);
            const net::sim::node& other = all.at(node_id(id % 3 + 1)).machine();
            all.add_traced(id, write);
            if (const std::uint64_t fault = random() % 16; fault == 0) {
                all.world.cut(one, other);
            } else if (fault == 1) {
                all.world.reset_connection(one, other);
            } else if (fault < 6) {
                all.world.heal(one, other);
            }
            all.world.run_for(std::chrono::microseconds(1U << random() % 20));
        }
        // Links that return in this time still deliver contexts, which begin further spans.
        all.world.run_for(15s);
        std::uint64_t local = 0;
        for (const node_id id : {1U, 2U, 3U}) {
            std::set<std::string> contexts;
            for (const auto& [number, span] : all.spans(id)) {
                BOOST_TEST(span.has_ended, span.steps);
                BOOST_TEST((span.times.back() - span.times.front()) / 1ms <= 3000);
                BOOST_TEST(contexts.insert(span.context.tracestate()).second);
                local += span.steps.starts_with("changed") ? 1 : 0;
            }
        }
        BOOST_TEST(local == writes);
    }
}

BOOST_AUTO_TEST_CASE(the_life_of_a_link_and_of_a_node_is_logged_with_fields) {
    traced_cluster all(3, traced_cluster::shape::line,
                       [](node_options& options) { options.cluster = options.id == 3 ? "other" : "lab"; });
    all.world.stop(all.machine(1));
    all.world.run_for(1s);
    const test_node& two = all[2];
    BOOST_TEST(two.has_event(R"("link_up","fields":{"node":2,"peer":1,"incarnation":)"));
    BOOST_TEST(two.has_event(R"("address":"10.0.0.1:7000","dialled":true})"));
    BOOST_TEST(two.has_event(R"("caught_up","fields":{"node":2,"complete":true)"));
    BOOST_TEST(two.has_event(R"("link_refused","fields":{"node":2,)"));
    BOOST_TEST(two.has_event(R"("reason":"another cluster"})"));
    BOOST_TEST(
        two.has_event(R"("link_down","fields":{"node":2,"peer":1,"address":"10.0.0.1:7000","reason":")"));
    BOOST_TEST(all[1].has_event(R"("stopping","fields":{"node":1})"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
