// Measures the CPU time that fields with policies add to the bare work of each tier. Prints a line of JSON for each
// result.
//
//   phoenix_bench_tiers [--cpu N] [--seconds S] [--only WORDS]
//
// A node with agents and a plain node run on one loop, each as a cluster of its own. Both do the same work in
// alternating slices, and each result is the median over these slices. The scenes with a disk write below the current
// directory.
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>

#include "agents/cache/cache_service.hpp"
#include "crdt/measure.hpp"
#include "scratch_folder.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <exception>
#include <map>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
namespace raft = replication::raft;
namespace agents = replication::agents;
using agents::policy;
using replication::consistency_level;

const std::string key = "bench.value/7";
const std::string text = "twelve bytes";
const std::span<const std::byte> text_bytes = std::as_bytes(std::span(text));

struct in_memory {
    agents::field<std::string> local{policy::local.with_factor(1)};
    agents::field<agents::counter> count{policy::crdt.with_factor(1)};
    agents::field<std::string> shared{policy::crdt.with_factor(1)};
    agents::field<std::string> cached{policy::cache.with_factor(1)};
    agents::field<std::string> agreed{policy::consensus.with_factor(1)};
};

struct on_disk {
    agents::field<agents::counter> count{policy::persistent.with_factor(1)};
};

class text_machine final : public raft::state_machine {
    std::vector<std::byte> apply(const raft::command& next) override {
        values_[key].assign(reinterpret_cast<const char*>(next.data.data()), next.data.size());
        return {};
    }

    void snapshot(crdt::byte_writer& out) const override { crdt::write_value(out, values_); }

    void restore(crdt::byte_reader& in) override { values_ = crdt::read_value<decltype(values_)>(in); }

    std::map<std::string, std::string> values_;
};

[[nodiscard]] replication::node_options alone(std::string directory) {
    replication::node_options options;
    options.id = 1;
    options.cluster = "bench";
    options.secret = "the secret of a benchmark without links";
    options.members = {1};
    options.directory = std::move(directory);
    options.tuning.loading.links_max_beside_open = 10ms;
    return options;
}

/// Both sides of the comparison.
struct sides {
    sides(net::loop& loop, bool has_disk)
        : folder(has_disk, 2), fields(loop, alone(folder.of(1)), kinds(has_disk)),
          memory(fields.open_agent<in_memory>("7")), cache(loop, {}),
          bare(loop, types(), alone(folder.of(2))),
          group(bare.open_group("bench", std::make_shared<text_machine>())) {
        bare.admin().add_service(cache);
    }

    [[nodiscard]] static agents::schema kinds(bool has_disk) {
        agents::schema made;
        made.add<in_memory>("bench");
        return has_disk ? made.add<on_disk>("disk") : made;
    }

    [[nodiscard]] static replication::type_registry types() {
        replication::type_registry made;
        made.add<crdt::pn_counter>("counter");
        made.add<crdt::causal_register<std::string>>("register");
        return made;
    }

    const bench::scratch_folder folder;
    replication::node fields;
    agents::agent<in_memory> memory;
    boost::unordered_flat_map<std::string, std::string> map;
    agents::cache_service cache;
    replication::node bare;
    raft::group group;
};

void expect(bool holds) {
    if (!holds) {
        throw std::runtime_error("an operation has failed");
    }
}

constexpr auto increment = [](auto counter) {
    counter.increment();
};

// --- The work. Each function does `count` operations.

template <agents::field<std::string> in_memory::* Member>
net::task<> set_field(sides* all, int count) {
    agents::field<std::string>& target = all->memory.*Member;
    while (count-- > 0) {
        const replication::result<> done = co_await target.set(text);
        expect(static_cast<bool>(done));
    }
}

net::task<> insert_into_map(sides* all, int count) {
    while (count-- > 0) {
        crdt::bench::keep(all->map.insert_or_assign(key, text));
    }
    co_return;
}

net::task<> increment_field(sides* all, int count) {
    while (count-- > 0) {
        const replication::result<> done = co_await all->memory.count.update(increment);
        expect(static_cast<bool>(done));
    }
}

net::task<> increment_object(sides* all, int count) {
    auto counter = all->bare.open<crdt::pn_counter>(key);
    while (count-- > 0) {
        counter.update(increment);
    }
    co_return;
}

net::task<> set_object(sides* all, int count) {
    auto value = all->bare.open<crdt::causal_register<std::string>>(key);
    while (count-- > 0) {
        value.update([&](auto stored) { stored.set(text, all->bare.stamp()); });
    }
    co_return;
}

net::task<> read_cached_field(sides* all, int count) {
    while (count-- > 0) {
        const auto found = co_await all->memory.cached.read();
        expect(found.value.size() == text.size());
    }
}

net::task<> find_in_cache(sides* all, int count) {
    while (count-- > 0) {
        expect(all->cache.find(key) != nullptr);
    }
    co_return;
}

net::task<> put_into_cache(sides* all, int count) {
    while (count-- > 0) {
        std::vector<std::byte> value(text_bytes.begin(), text_bytes.end());
        const replication::result<> done = co_await all->cache.put(key, std::move(value), 0s, 5s);
        expect(static_cast<bool>(done));
    }
}

net::task<> commit(sides* all, int count) {
    while (count-- > 0) {
        std::vector<std::byte> command(text_bytes.begin(), text_bytes.end());
        const replication::result<raft::receipt> done = co_await all->group.propose(std::move(command));
        expect(done.is_ok());
    }
}

net::task<> increment_field_durably(agents::agent<on_disk>* agent) {
    const replication::result<> done = co_await agent->count.update(increment);
    expect(static_cast<bool>(done));
}

net::task<> increment_object_durably(replication::object<crdt::pn_counter>* counter) {
    const replication::result<replication::acknowledgements> done =
        co_await counter->update(increment, consistency_level::local.durable(), 5s);
    expect(static_cast<bool>(done));
}

/// The writers run at the same time, and share a sync of the disk.
template <class Handle>
net::task<> write_together(net::scope& children, net::task<> (*write)(Handle*), Handle handle, int count) {
    while (count-- > 0) {
        children.spawn(write(&handle));
    }
    co_await children.join();
}

net::task<> journal_fields(sides* all, int count) {
    return net::with_scope(&write_together<agents::agent<on_disk>>, &increment_field_durably,
                           all->fields.open_agent<on_disk>("7"), count);
}

net::task<> journal_objects(sides* all, int count) {
    return net::with_scope(&write_together<replication::object<crdt::pn_counter>>, &increment_object_durably,
                           all->bare.open<crdt::pn_counter>(key), count);
}

// --- The measurement.

using work = net::task<> (*)(sides*, int);

struct scene {
    std::string_view name;
    const char* bare_name;
    work with_field;
    work bare;
    int per_slice = 2000;
    bool has_disk = false;
};

constexpr std::array scenes{
    scene{"local, set a text", "a map insert", set_field<&in_memory::local>, insert_into_map},
    scene{"crdt, increment", "a delta", increment_field, increment_object},
    scene{"crdt, set a text", "a delta", set_field<&in_memory::shared>, set_object},
    scene{"cache, read a text", "a cache hit", read_cached_field, find_in_cache},
    scene{"cache, set a text", "a cache put", set_field<&in_memory::cached>, put_into_cache},
    scene{"persistent, increment", "a journal append", journal_fields, journal_objects, 256, true},
    scene{"consensus, set a text", "a Raft commit", set_field<&in_memory::agreed>, commit, 200},
};

[[nodiscard]] double median(std::vector<double> values) {
    const auto middle = values.begin() + std::ssize(values) / 2;
    std::ranges::nth_element(values, middle);
    return *middle;
}

net::task<double> time_slice(sides* all, work run, int count) {
    co_await net::next_turn();
    const double began = crdt::bench::processor_time_ns();
    co_await run(all, count);
    co_return (crdt::bench::processor_time_ns() - began) / count;
}

net::task<> measure(sides* all, const scene* what, double seconds) {
    co_await all->fields.admin().bootstrap();
    co_await all->bare.admin().bootstrap();
    co_await set_field<&in_memory::cached>(all, 1);
    co_await put_into_cache(all, 1);
    co_await all->bare.caught_up();
    std::vector<double> with_field;
    std::vector<double> bare;
    std::vector<double> added;
    const auto end = std::chrono::steady_clock::now() + std::chrono::duration<double>(seconds);
    while (added.empty() || std::chrono::steady_clock::now() < end) {
        const double ours = co_await time_slice(all, what->with_field, what->per_slice);
        const double theirs = co_await time_slice(all, what->bare, what->per_slice);
        with_field.push_back(ours);
        bare.push_back(theirs);
        added.push_back(ours - theirs);
    }
    const crdt::bench::report to{std::string(what->name)};
    to.line("with a field", "ns", median(with_field));
    to.line(what->bare_name, "ns", median(bare));
    to.line("added", "ns", median(added));
}

} // namespace

int main(int count, char** words) try {
    double seconds = 1;
    std::string_view only;
    net::loop_options quiet;
    quiet.log.level = net::log_level::error;
    for (int at = 1; at < count; at += 2) {
        const std::string_view option = words[at];
        if (at + 1 == count || (option != "--cpu" && option != "--seconds" && option != "--only")) {
            std::fprintf(stderr, "usage: phoenix_bench_tiers [--cpu N] [--seconds S] [--only WORDS]\n");
            return 2;
        }
        if (option == "--only") {
            only = words[at + 1];
        } else if (option == "--cpu") {
            quiet.cpu = static_cast<unsigned>(std::stoul(words[at + 1]));
        } else {
            seconds = std::stod(words[at + 1]);
        }
    }
    for (const scene& each : scenes) {
        if (each.name.find(only) != std::string_view::npos) {
            net::loop loop(quiet);
            sides all(loop, each.has_disk);
            loop.run(net::when_any(all.fields.run(), all.bare.run(), measure(&all, &each, seconds)));
        }
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_tiers: %s\n", error.what());
    return 1;
}
