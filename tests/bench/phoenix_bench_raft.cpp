// Measures Raft groups of three nodes. The workload `raft` of phoenix-bench has only two nodes and no state, so it
// cannot be compared with etcd. Prints a line of JSON for each result.
//
//   phoenix_bench_raft [--only core|memory|disk|idle] [--clients N] [--seconds S] [--cpu N] [--far-cpu N]
//
// - core: the algorithm alone. Three members in one process, without network, disks and state machine.
// - memory, disk: three nodes in three processes. The clients of phoenix-bench's workload `raft` run in the leader's
//   process. Each writes 256 random bytes to a random key of a map with 100,000 keys, and waits until that is applied.
// - idle: the processor time of a node that leads a thousand idle groups.
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/kv_store.hpp>

#include "crdt/measure.hpp"
#include "far_process.hpp"
#include "program_options.hpp"
#include "raft/consensus/consensus.hpp"
#include "scratch_folder.hpp"
#include <tools/bench/workloads/raft.hpp>
#include <tools/bench/workloads/random_values.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <exception>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include <sched.h>
#include <unistd.h>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using crdt::bench::report;
namespace raft = replication::raft;

// scripts/benchmarks/raft.py gives etcd and phoenix-peer the same keys and values.
constexpr std::uint64_t key_count = 100'000;
constexpr std::string_view first_key = "raft:000000000000";
constexpr std::size_t value_bytes = 256;
constexpr std::uint64_t nodes = 3;

struct options {
    std::string only;
    std::size_t clients = 0;
    double seconds = 1;
    int cpu = -1;
    int far_cpu = -1;
};

// --- The algorithm alone.

class bare_group {
public:
    bare_group() {
        raft::snapshot_point first;
        for (std::uint64_t id = 1; id <= nodes; ++id) {
            first.members.voters.push_back({{node_id(id), 1}});
        }
        for (std::uint64_t id = 1; id <= nodes; ++id) {
            members_.push_back(std::make_unique<raft::consensus>(raft::member_id(node_id(id), 1),
                                                                 raft::saved_state{{}, first, {}},
                                                                 raft::raft_options(), id, now_));
        }
        now_ += 1s;
        members_.front()->campaign(now_);
        settle();
    }

    /// Commits `count` commands, proposed at the same time by `count` clients.
    void commit(std::size_t count) {
        static const std::vector<std::byte> command(value_bytes);
        for (std::size_t client = 0; client < count; ++client) {
            members_.front()->propose(
                now_, {client + 1, raft::first_group_kind, raft::shared_bytes::copy_of(command)});
        }
        settle();
    }

    /// Removes the applied entries, like a group that saves snapshots.
    void compact() {
        for (const auto& each : members_) {
            const raft::log_index applied = each->log().applied();
            if (applied > each->log().snapshot().index) {
                each->compact(now_, each->log().point_at(applied));
            }
        }
    }

    [[nodiscard]] std::uint64_t committed() const { return members_.back()->log().applied().value; }

private:
    void settle() {
        for (bool is_busy = true; is_busy;) {
            is_busy = false;
            for (const auto& each : members_) {
                each->tick(now_, out_);
                is_busy = is_busy || !out_.empty();
                std::ranges::move(out_.messages, std::back_inserter(messages_));
                if (out_.write != 0) {
                    each->written(now_, out_.write);
                }
                std::ranges::move(out_.messages_after, std::back_inserter(messages_));
            }
            for (; !messages_.empty(); messages_.pop_front()) {
                members_[messages_.front().to.node - 1]->step(now_, messages_.front());
            }
        }
    }

    net::monotonic_time now_{1s};
    std::vector<std::unique_ptr<raft::consensus>> members_;
    std::deque<raft::message> messages_;
    raft::output out_;
};

void measure_core(const options& settings) {
    const std::size_t clients = settings.clients != 0 ? settings.clients : 1024;
    bare_group group;
    crdt::bench::stopwatch watch;
    const double from = crdt::bench::processor_time_ns();
    while (crdt::bench::processor_time_ns() - from < settings.seconds * 1e9) {
        constexpr std::size_t rounds = 50;
        watch.time(rounds * clients, [&] {
            for (std::size_t round = 0; round < rounds; ++round) {
                group.commit(clients);
            }
            group.compact();
        });
    }
    crdt::bench::keep(group.committed());
    report("core, " + std::to_string(clients) + " clients").line("rate", "puts/s", 1e9 / watch.each_ns());
}

// --- Whole nodes.

/// As long as a key and its value. The first eight bytes select the key, so any random bytes are a valid command.
using put_command = std::vector<std::byte>;

[[nodiscard]] put_command make_put(std::uint64_t key, crdt::bench::random_numbers& random) {
    put_command command(first_key.size() + value_bytes);
    ::bench::random_values(random.next()).fill(command);
    std::memcpy(command.data(), &key, sizeof key);
    return command;
}

class key_value_map final : public raft::state_machine {
    std::vector<std::byte> apply(const raft::command& next) override {
        const std::string_view put(reinterpret_cast<const char*>(next.data.data()), next.data.size());
        std::uint64_t number = 0;
        std::memcpy(&number, put.data(), sizeof number);
        std::array<char, first_key.size()> key{};
        std::ranges::copy(first_key, key.begin());
        number %= key_count;
        for (std::size_t at = key.size(); at > 0 && number > 0; number /= 10) {
            key[--at] = static_cast<char>('0' + number % 10);
        }
        values_.edit(std::string_view(key.data(), key.size())) = put.substr(first_key.size());
        return {};
    }

    void snapshot(crdt::byte_writer& /*out*/) const override {}

    std::unique_ptr<raft::snapshot_parts> stream_parts() override { return values_.stream_parts(); }

    void restore(crdt::byte_reader& /*in*/) override { values_.clear(); }

    void restore_part(crdt::byte_reader& in) override { values_.restore_part(in); }

    raft::snapshot_map<std::string, std::string> values_;
};

struct board {
    std::atomic<bool> unused;
};

struct results {
    ::bench::plan load;
    ::bench::recorder recorder;
    net::histogram_snapshot times;
    net::nanoseconds took{0};
};

struct run_plan {
    std::uint64_t id = 1;
    std::uint16_t first_port = 0;
    std::string directory = {};
    std::size_t clients = 0;
    /// The number of additional groups, which stay idle.
    std::size_t idle = 0;
    net::nanoseconds length{0};
    results* seen = nullptr;
};

void require_committed(const replication::result<raft::receipt>& outcome) {
    if (!outcome.is_ok()) {
        throw std::runtime_error("a command was not committed: " + outcome.reason);
    }
}

net::task<> create_keys(raft::group* group, std::uint64_t first, std::uint64_t step) {
    crdt::bench::random_numbers random(first);
    for (std::uint64_t key = first; key < key_count; key += step) {
        const put_command command = make_put(key, random);
        const replication::result<raft::receipt> outcome = co_await group->propose(command);
        require_committed(outcome);
    }
}

net::task<> fill_map(net::scope& children, raft::group* group) {
    constexpr std::uint64_t writers = 1000;
    for (std::uint64_t writer = 0; writer < writers; ++writer) {
        children.spawn(create_keys(group, writer, writers));
    }
    co_await children.join();
}

net::task<> run_clients(net::scope& children, raft::group* group, const run_plan* options) {
    net::loop& here = co_await net::this_loop();
    const net::monotonic_time began = here.now();
    for (std::size_t client = 0; client < options->clients; ++client) {
        children.spawn(
            ::bench::propose_commands(group, &options->seen->load, &options->seen->recorder, client));
    }
    co_await net::sleep_for(options->length);
    options->seen->times = options->seen->recorder.take_latencies();
    options->seen->took = here.now() - began;
}

net::task<> found_with_all(raft::group* group) {
    co_await group->bootstrap();
    for (std::uint64_t id = 2; id <= nodes; ++id) {
        co_await group->add_member(node_id(id));
    }
}

/// Creates idle groups, waits until their heartbeats stop, and measures the CPU time that they still use.
net::task<> lead_idle(std::vector<raft::group>* groups, const run_plan* options) {
    for (raft::group& each : *groups) {
        co_await found_with_all(&each);
    }
    co_await net::sleep_for(4s);
    net::loop& here = co_await net::this_loop();
    const net::monotonic_time began = here.now();
    const double from = crdt::bench::processor_time_ns();
    co_await net::sleep_for(options->length);
    const double used = crdt::bench::processor_time_ns() - from;
    report("idle, " + std::to_string(groups->size()) + " groups")
        .line("processor time", "%", 100 * used / static_cast<double>((here.now() - began).count()));
}

net::task<> lead(raft::group* group, const run_plan* options) {
    co_await found_with_all(group);
    co_await net::with_scope(&fill_map, group);
    if (!options->directory.empty()) {
        // New members allocate the spare files of their journals in the background, which keeps the disk busy.
        co_await net::sleep_for(1s);
    }
    co_await net::with_scope(&run_clients, group, options);
}

net::task<> serve(net::scope& children, replication::node* self, raft::group* group,
                  std::vector<raft::group>* idle, const run_plan* options) {
    children.spawn(self->run());
    if (options->id == 1 && options->idle > 0) {
        co_await lead_idle(idle, options);
    } else if (options->clients > 0) {
        co_await lead(group, options);
    } else {
        co_await children.join();
    }
}

void run_node(const run_plan& settings) {
    net::loop_options quiet;
    quiet.log.level = net::log_level::error;
    net::loop here(quiet);
    replication::node_options options;
    options.id = node_id(settings.id);
    options.cluster = "bench";
    options.secret = "a secret for benchmarks only";
    options.life.handover_max = 10ms;
    for (std::uint64_t id = 1; id <= nodes; ++id) {
        options.peers.push_back("127.0.0.1:" + std::to_string(settings.first_port + id));
    }
    options.listen = net::endpoint::parse(options.peers[settings.id - 1]);
    options.raft.directory = settings.directory;
    replication::node self(here, {}, options);
    const auto open = [&](const std::string& name) {
        raft::group opened = self.open_group(name, std::make_shared<key_value_map>());
        opened.follow_members(0);
        return opened;
    };
    raft::group group = open("bench");
    std::vector<raft::group> idle;
    while (idle.size() < settings.idle) {
        idle.push_back(open("idle" + std::to_string(idle.size())));
    }
    here.run(net::with_scope(&serve, &self, &group, &idle, &settings));
}

void measure_idle(const options& settings) {
    constexpr std::size_t groups = 1000;
    const auto first_port = static_cast<std::uint16_t>(30'000 + getpid() % 2'000);
    std::deque<phoenix::bench::far_process<board>> others;
    for (std::uint64_t id = 2; id <= nodes; ++id) {
        others.emplace_back([&](board&) {
            phoenix::bench::pin_to(settings.far_cpu);
            run_node({.id = id, .first_port = first_port, .idle = groups});
        });
    }
    const std::chrono::duration<double> length(settings.seconds);
    run_node({.id = 1,
              .first_port = first_port,
              .idle = groups,
              .length = std::chrono::duration_cast<net::nanoseconds>(length)});
}

void measure_group(const options& settings, bool has_disk, std::size_t clients) {
    const phoenix::bench::scratch_folder folder(has_disk, nodes);
    // Each run uses new ports, since those of the previous group may still be in use.
    static auto first_port = static_cast<std::uint16_t>(10'000 + getpid() % 5'000 * 4);
    first_port = static_cast<std::uint16_t>(first_port + nodes);
    std::deque<phoenix::bench::far_process<board>> others;
    for (std::uint64_t id = 2; id <= nodes; ++id) {
        others.emplace_back([&](board&) {
            phoenix::bench::pin_to(settings.far_cpu);
            run_node({.id = id, .first_port = first_port, .directory = folder.of(id)});
        });
    }
    results seen;
    seen.load.bytes = first_key.size() + value_bytes;
    run_node({.id = 1,
              .first_port = first_port,
              .directory = folder.of(1),
              .clients = clients,
              .length = std::chrono::duration_cast<net::nanoseconds>(
                  std::chrono::duration<double>(settings.seconds)),
              .seen = &seen});
    const auto percentile = [&](double share) {
        return static_cast<double>(seen.times.percentile(100 * share)) / 1000;
    };
    const report to(std::string(has_disk ? "disk" : "memory") + ", " + std::to_string(clients) + " clients");
    to.line("rate", "commits/s",
            static_cast<double>(seen.times.count()) * 1e9 / static_cast<double>(seen.took.count()));
    to.line("p50", "us", percentile(0.5));
    to.line("p99", "us", percentile(0.99));
    to.line("p99.9", "us", percentile(0.999));
}

[[nodiscard]] std::optional<options> read_options(std::span<char*> words) {
    options made;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--cpu") {
            made.cpu = std::atoi(value.c_str());
        } else if (name == "--far-cpu") {
            made.far_cpu = std::atoi(value.c_str());
        } else if (name == "--seconds") {
            made.seconds = std::atof(value.c_str());
        } else if (name == "--clients") {
            made.clients = static_cast<std::size_t>(std::atoi(value.c_str()));
        } else if (name == "--only") {
            made.only = value;
        } else {
            return false;
        }
        return true;
    };
    return phoenix::bench::for_each_option(words, take) ? std::optional(made) : std::nullopt;
}

} // namespace

int main(int count, char** words) try {
    const std::optional<options> settings = read_options(std::span(words, static_cast<std::size_t>(count)));
    if (!settings) {
        std::fprintf(
            stderr,
            "usage: phoenix_bench_raft [--only core|memory|disk|idle] [--clients N] [--seconds S] [--cpu N] "
            "[--far-cpu N]\n");
        return 2;
    }
    phoenix::bench::pin_to(settings->cpu);
    if (settings->only.empty() || settings->only == "core") {
        measure_core(*settings);
    }
    if (settings->only.empty() || settings->only == "idle") {
        measure_idle(*settings);
    }
    for (const std::string_view kind : {"memory", "disk"}) {
        for (const std::size_t clients : {1, 16, 64, 256, 1024}) {
            if ((settings->only.empty() || settings->only == kind) &&
                (settings->clients == 0 || settings->clients == clients)) {
                measure_group(*settings, kind == "disk", clients);
            }
        }
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_raft: %s\n", error.what());
    return 1;
}
