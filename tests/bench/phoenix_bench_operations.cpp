// Runs single operations on users' types, keyspaces and agents in the simulator, for callgrind to count the instructions
// of all nodes. Prints a line of JSON for each scene. Under callgrind, each scene also leaves a profile.
//
//   phoenix_bench_operations [--only WORDS]
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>

#include "callgrind.hpp"
#include "program_options.hpp"
#include "quote.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <exception>
#include <functional>
#include <optional>
#include <random>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
namespace agents = replication::agents;
using bench::quote;
using stored_quote = replication::value<quote>;
using stored_text = replication::value<std::string>;
using level = replication::consistency_level;

/// 20 fields that merge by themselves.
struct limits {
    crdt::lww_register<std::int64_t> a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t;

    static constexpr auto fields() {
        using crdt::field;
        return std::tuple(
            field("a", &limits::a), field("b", &limits::b), field("c", &limits::c), field("d", &limits::d),
            field("e", &limits::e), field("f", &limits::f), field("g", &limits::g), field("h", &limits::h),
            field("i", &limits::i), field("j", &limits::j), field("k", &limits::k), field("l", &limits::l),
            field("m", &limits::m), field("n", &limits::n), field("o", &limits::o), field("p", &limits::p),
            field("q", &limits::q), field("r", &limits::r), field("s", &limits::s), field("t", &limits::t));
    }
};

struct sample {
    static constexpr bool is_memberwise = true;
    std::int64_t sequence = 0;
    std::vector<std::uint8_t> picture;
    std::vector<float> weights;

    bool operator==(const sample&) const = default;
};

struct trader {
    agents::field<quote> latest{agents::policy::crdt};
    agents::field<quote> previous{agents::policy::crdt};
    agents::field<quote> draft{agents::policy::local};
    agents::field<std::string> name{agents::policy::crdt.on_all_nodes()};
    agents::field<std::string> desk{agents::policy::consensus};
    agents::field<replication::counter> orders{agents::policy::crdt};
    agents::field<replication::set<std::string>> venues{agents::policy::crdt};
};

void require(bool holds, const char* expected) {
    if (!holds) {
        throw std::runtime_error(std::string("expected ") + expected);
    }
}

/// Nodes with default options, on a network without faults.
class cluster {
public:
    struct member {
        replication::node* node = nullptr;
        replication::keyspace* space = nullptr;
        std::optional<replication::keyspace_operation<stored_quote, std::int64_t>> touch;
    };

    /// With `is_placed`, the nodes also host a keyspace and agents.
    cluster(std::size_t size, bool is_placed, std::chrono::microseconds latency = 25us)
        : members(size), world(1, {.latency = latency,
                                   .jitter = 0us,
                                   .tail_rate = 0,
                                   .short_rate = 0,
                                   .late_rate = 0,
                                   .disk = {},
                                   .faults = {}}) {
        for (std::size_t index = 0; index < size; ++index) {
            world.add_node([=, this](net::sim::node& machine) {
                return is_placed ? serve_placed(machine, index) : serve(machine, index);
            });
        }
        world.run_for(is_placed ? 8s : 3s);
    }

    [[nodiscard]] replication::node& node(std::size_t index) { return *members.at(index).node; }

    std::vector<member> members;
    net::sim::world world;

private:
    [[nodiscard]] replication::node_options options_of(std::size_t index) const {
        replication::node_options options;
        options.id = node_id(index + 1);
        options.cluster = "bench";
        options.secret = "the secret of a simulated cluster";
        options.listen = net::endpoint::any_v4(7000);
        for (std::size_t id = 1; id <= members.size(); ++id) {
            options.peers.push_back("10.0.0." + std::to_string(id) + ":7000");
            options.members.emplace_back(id);
        }
        return options;
    }

    net::task<> serve(net::sim::node& machine, std::size_t index) {
        replication::node node(machine.here(), options_of(index));
        members[index].node = &node;
        co_await node.run();
    }

    net::task<> serve_placed(net::sim::node& machine, std::size_t index) {
        replication::node_options options = options_of(index);
        options.bootstrap_expect = members.size();
        options.bootstrap_delay = 100ms;
        replication::node node(machine.here(), options, agents::schema().add<trader>("trader"));
        replication::keyspace& space = node.open_keyspace({.name = "space"});
        const auto touch = [](auto value, std::int64_t number) {
            value.update([number](quote& stored) { stored.touch(number); });
        };
        members[index] = {&node, &space, space.define<stored_quote, std::int64_t>("touch", touch)};
        co_await node.run();
    }
};

struct scene {
    const char* name;
    void (*play)(const scene&);
    std::size_t keys = 1000;
    std::size_t burst = 100;
    std::size_t bytes = 130; // of a string or a vector
    std::size_t subscribers = 0;
    bool reads = false;
    bool expires = false;
};

/// Calls `run_burst` to warm up, and then `bursts` times for the profile.
void profile(const scene& what, std::size_t bursts, const std::function<void()>& run_burst) {
    for (std::size_t index = 0; index < std::max<std::size_t>(2, bursts / 4); ++index) {
        run_burst();
    }
    bench::begin_counting();
    for (std::size_t index = 0; index < bursts; ++index) {
        run_burst();
    }
    bench::end_counting();
    bench::suspend_callgrind();
    std::printf(R"({"scene": "%s", "operations": %zu})"
                "\n",
                what.name, bursts * what.burst);
}

// --- Ordinary objects, on two nodes.

/// `write(node, object, number, part)` changes one of an object's `parts`. The numbers rise.
template <class T, class Write>
void play_objects(const scene& what, std::size_t parts, const Write& write) {
    cluster pair(2, false);
    replication::node& first = pair.node(0);
    std::vector<std::string> keys;
    std::int64_t number = 0;
    while (keys.size() < what.keys) {
        keys.push_back(bench::key_of(keys.size()));
        for (std::size_t part = 0; part < parts; ++part) {
            write(first, first.open<T>(keys.back()), ++number, part);
            if (number % 500 == 0) {
                pair.world.run_for(1ms);
            }
        }
    }
    std::size_t seen = 0;
    std::vector<replication::subscription> subscriptions;
    while (subscriptions.size() < what.subscribers) {
        subscriptions.push_back(
            pair.node(1).on_change_prefix<T>("key:", [&](const auto&, const auto&) { ++seen; }));
    }
    pair.world.run_for(2100ms);
    seen = 0;
    std::minstd_rand random(7);
    profile(what, what.burst == 1 ? 200 : 10, [&] {
        for (std::size_t index = 0; index < what.burst; ++index) {
            replication::object<T> object = first.open<T>(keys[random() % keys.size()]);
            if (what.reads) {
                require(!crdt::is_bottom(*object), "a value in each object");
            } else {
                write(first, std::move(object), ++number, random() % parts);
            }
        }
        pair.world.run_for(1ms);
    });
    require(subscriptions.empty() || seen > 0, "events for the subscribers");
    pair.world.run_for(100ms);
    for (const std::string& key : std::span(keys).first(100)) {
        crdt::byte_writer written;
        crdt::byte_writer received;
        crdt::write_content(written, *first.open<T>(key));
        crdt::write_content(received, *pair.node(1).open<T>(key));
        require(written.take() == received.take(), "equal objects on both nodes");
    }
}

[[nodiscard]] std::string random_bytes(std::size_t size) {
    std::string bytes(size, '\0');
    std::minstd_rand random(1);
    std::ranges::generate(bytes, [&] { return static_cast<char>(random() >> 8U); });
    return bytes;
}

void strings(const scene& what) {
    std::string next = random_bytes(what.bytes);
    play_objects<stored_text>(what, 1, [&](auto&, auto object, std::int64_t number, std::size_t) {
        std::memcpy(next.data(), &number, sizeof number);
        object.update([&](auto value) { value.set(next); });
        if (what.expires) {
            object.expire_after(1h);
        }
    });
}

void structs(const scene& what) {
    play_objects<stored_quote>(what, 1, [](auto&, auto object, std::int64_t number, std::size_t) {
        object.update(
            [number](auto value) { value.update([number](quote& stored) { stored.touch(number); }); });
    });
}

void records(const scene& what) {
    const auto members =
        std::apply([](auto... each) { return std::array{each.member...}; }, limits::fields());
    const auto write = [&](replication::node& node, auto object, std::int64_t number, std::size_t part) {
        object.update([&](auto all) {
            all.update(members[part], [&](auto field) { field.set(number, node.stamp()); });
        });
    };
    play_objects<crdt::record<limits>>(what, members.size(), write);
}

void play_samples(const scene& what, sample next) {
    play_objects<replication::value<sample>>(what, 1,
                                             [&](auto&, auto object, std::int64_t number, std::size_t) {
                                                 next.sequence = number;
                                                 object.update([&](auto value) { value.set(next); });
                                             });
}

void byte_vectors(const scene& what) {
    const std::string bytes = random_bytes(what.bytes);
    play_samples(what, {0, {bytes.begin(), bytes.end()}, {}});
}

void float_vectors(const scene& what) {
    const std::string bytes = random_bytes(what.bytes / sizeof(float));
    play_samples(what, {0, {}, {bytes.begin(), bytes.end()}});
}

// --- Keyspaces and agents, on four nodes. The first node is a replica of each key, and makes all requests.

using request = net::task<bool> (*)(cluster::member&, const std::string& key, std::int64_t number);

net::task<bool> read_keyspace(cluster::member& first, const std::string& key, std::int64_t) {
    const replication::call_options local(level::local, 10s);
    const auto done = co_await first.space->read<stored_quote>(key, local);
    co_return static_cast<bool>(done);
}

net::task<bool> write_keyspace(cluster::member& first, const std::string& key, std::int64_t number) {
    const replication::call_options local(level::local, 10s);
    const auto done = co_await first.space->update(*first.touch, key, number, local);
    co_return static_cast<bool>(done);
}

net::task<bool> read_field(cluster::member& first, const std::string& key, std::int64_t) {
    auto agent = first.node->open_agent<trader>(key);
    const auto look = [](const quote& stored) {
        return stored.sequence;
    };
    const auto done = co_await agent.latest.read(look, level::local);
    co_return static_cast<bool>(done);
}

net::task<bool> write_field(cluster::member& first, const std::string& key, std::int64_t number) {
    auto agent = first.node->open_agent<trader>(key);
    const auto touch = [number](quote& stored) {
        stored.touch(number);
    };
    const auto done = co_await agent.latest.update(touch, level::local);
    co_return static_cast<bool>(done);
}

net::task<> count_success(net::task<bool> work, std::size_t& successes) {
    const bool is_done = co_await std::move(work);
    successes += is_done ? 1 : 0;
}

template <class Replicas>
void play_requests(const scene& what, request read, request write, const Replicas& replicas_of) {
    cluster four(4, true);
    cluster::member& first = four.members[0];
    std::vector<std::string> keys;
    for (std::size_t index = 0; keys.size() < what.keys; ++index) {
        if (std::ranges::count(replicas_of(first, bench::key_of(index)), node_id(1)) > 0) {
            keys.push_back(bench::key_of(index));
        }
    }
    std::size_t started = 0;
    std::size_t successes = 0;
    const auto run_burst = [&](request make, const auto& next_key) {
        for (std::size_t index = 0; index < what.burst; ++index, ++started) {
            const auto number = static_cast<std::int64_t>(started);
            four.world.nodes()[0]->here().spawn(
                count_success(make(first, keys[next_key() % keys.size()], number), successes));
        }
        require(four.world.run_until([&] { return successes == started; }, 60s), "each request to succeed");
        four.world.run_for(1ms);
    };
    while (started < keys.size()) {
        run_burst(write, [&] { return started; });
    }
    four.world.run_for(30ms);
    std::minstd_rand random(7);
    profile(what, 5, [&] { run_burst(what.reads ? read : write, std::ref(random)); });
}

void keyspaces(const scene& what) {
    play_requests(what, read_keyspace, write_keyspace, [](cluster::member& first, const std::string& key) {
        return first.space->status(first.space->shard_of(key)).replicas;
    });
}

void fields(const scene& what) {
    play_requests(what, read_field, write_field, [](cluster::member& first, const std::string& key) {
        return first.node->open_agent<trader>(key).latest.replicas();
    });
}

// --- A question and its answer, in simulated time.

/// One node sets a question, and a second one answers from its subscriber. Each also counts its work 15 microseconds
/// after a write, and a third node listens. That gives pacing a reason to hold the answer back.
void answers(const scene& what) {
    cluster three(3, false, 10us);
    const auto write = [&](std::size_t index, const char* key, const std::string& next) {
        replication::node& node = three.node(index);
        node.open<stored_text>(key).update([&](auto value) { value.set(next); });
        three.world.after(15us, [&node] {
            node.open<replication::counter>("work").update([](auto work) { work.increment(); });
        });
    };
    const auto answering =
        three.node(1).open<stored_text>("question").on_change([&](const stored_text& asked) {
            write(1, "answer", asked.get_or(""));
        });
    std::vector<std::chrono::duration<double, std::micro>> delays;
    while (delays.size() < 500) {
        const std::string question = std::to_string(delays.size());
        const auto is_answered = [&] {
            return three.node(0).open<stored_text>("answer")->get_or("") == question;
        };
        const auto asked_at = three.world.elapsed();
        write(0, "question", question);
        require(three.world.run_until(is_answered, 1s), "an answer");
        delays.emplace_back(three.world.elapsed() - asked_at);
        three.world.run_for(5us);
    }
    three.world.run_for(1ms);
    std::ranges::sort(delays);
    std::printf(R"({"scene": "%s", "p50_us": %g})"
                "\n",
                what.name, delays[delays.size() / 2].count());
}

constexpr scene scenes[] = {
    {.name = "write a string of 130 bytes", .play = strings},
    {.name = "write a string, alone", .play = strings, .burst = 1},
    {.name = "write a string and renew its deadline", .play = strings, .expires = true},
    {.name = "write a string with a subscriber", .play = strings, .subscribers = 1},
    {.name = "write a string of 4 KiB", .play = strings, .keys = 100, .burst = 10, .bytes = 4096},
    {.name = "write 4 KiB of bytes in a struct",
     .play = byte_vectors,
     .keys = 100,
     .burst = 10,
     .bytes = 4096},
    {.name = "write 4 KiB of floats in a struct",
     .play = float_vectors,
     .keys = 100,
     .burst = 10,
     .bytes = 4096},
    {.name = "write a struct", .play = structs},
    {.name = "write a struct with a subscriber", .play = structs, .keys = 200, .subscribers = 1},
    {.name = "write a struct with ten subscribers", .play = structs, .keys = 200, .subscribers = 10},
    // These runs are so short that most objects are packed, as they always are in a large store.
    {.name = "write a struct in a large store", .play = structs, .keys = 20'000},
    {.name = "read a struct in a large store", .play = structs, .keys = 20'000, .reads = true},
    {.name = "write a record's field in a large store", .play = records, .keys = 8000},
    {.name = "write to a keyspace", .play = keyspaces, .keys = 500},
    {.name = "read from a keyspace", .play = keyspaces, .keys = 500, .reads = true},
    {.name = "write an agent's field", .play = fields, .keys = 500},
    {.name = "read an agent's field", .play = fields, .keys = 500, .reads = true},
    {.name = "a question and its answer", .play = answers},
};

} // namespace

int main(int count, char** words) try {
    std::string only;
    const auto take = [&](std::string_view name, const std::string& value) {
        only = value;
        return name == "--only";
    };
    if (!bench::for_each_option(std::span(words, static_cast<std::size_t>(count)), take)) {
        std::fputs("usage: phoenix_bench_operations [--only WORDS]\n", stderr);
        return 2;
    }
    for (const scene& each : scenes) {
        if (std::string_view(each.name).contains(only)) {
            each.play(each);
        }
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_operations: %s\n", error.what());
    return 1;
}
