// Measures how two nodes find the objects in which they differ. For comparison, finds the same differences with
// range-based set reconciliation. Prints a line of JSON for each result.
//
//   phoenix_bench_repair [--cpu N] [--keys N]
//
// Half of the differing keys are missing on one side, and half have different values. The indexes of both methods are
// built before the measurement. Byte counts include frame headers and the envelopes of calls, but not TCP headers.
// Range-based reconciliation finds only hashes of keys and values. The nodes would then have to exchange the keys,
// which is not measured.
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/net/loop.hpp>

#include "crdt/measure.hpp"
#include "program_options.hpp"
#include "range_reconciliation.hpp"
#include "shard/repair/difference_search.hpp"
#include "shard/repair/difference_server.hpp"
#include "shard/repair/repair_methods.hpp"
#include "shard/repair/state_index.hpp"
#include "shard/replicator/replicator.hpp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace {

using namespace phoenix;
using crdt::bench::processor_time_ns;
using replication::object_store;
using value = crdt::lww_register<std::string>;

constexpr std::string_view rival = "range-based";

/// A node without a network.
struct side {
    side(const replication::type_registry& types, std::uint64_t node)
        : objects(types, {node_id(node), 1}), index(objects, {}),
          tree_alone(objects, {}, replication::repair_method::tree) {
        objects.set_wall_time(1'700'000'000'000'000);
    }

    void write(const std::string& key) {
        objects.change<value>(key, [&](auto& state, auto& self) {
            return state.set(self, "value " + std::to_string(++writes) + " of " + key, objects.stamp());
        });
    }

    object_store objects;
    replication::state_index index;
    replication::state_index tree_alone;
    std::uint64_t writes = 0;
};

void copy(const side& from, side& to, std::size_t index) {
    const replication::stored_object& object = from.objects.at(index);
    crdt::byte_writer state;
    object.write_state(state);
    (void)to.objects.join_state(object.type().id(), object.key(), state.bytes());
}

struct cost {
    double bytes = 0;
    double round_trips = 0;
    double cpu_us = 0;
    std::size_t found = 0;
};

/// The peer of a search.
class answering_side final : public replication::repair_host {
public:
    answering_side(const replication::state_index& index, cost& total) : index_(index), total_(total) {}

    [[nodiscard]] net::task<codec::merkle_reply> answer(const codec::merkle_request& request) {
        const std::string method(replication::merkle_method.name);
        const std::uint64_t id = ++calls_;
        ++total_.round_trips;
        const auto received =
            send<codec::merkle_request>(codec::rpc_request{id, method, {}, encode(request)});
        const std::function<bool(const replication::difference&)> accept_all = [](const auto&) {
            return true;
        };
        const codec::merkle_reply reply =
            co_await replication::compare_ranges(&index_, this, received, accept_all);
        co_return send<codec::merkle_reply>(
            codec::rpc_reply{.id = id, .body = encode(reply), .method = method});
    }

    [[nodiscard]] net::task<> pause(net::nanoseconds /*time*/) override { co_return; }

    [[nodiscard]] std::uint64_t last_settled() const noexcept override { return 0; }

private:
    template <class Body, class Envelope>
    [[nodiscard]] Body send(const Envelope& envelope) {
        const codec::frame sent = encode(envelope);
        total_.bytes += static_cast<double>(sent.bytes().size());
        return codec::decode<Body>(codec::decode<Envelope>(sent.payload(), {}).body, {});
    }

    const replication::state_index& index_;
    cost& total_;
    std::uint64_t calls_ = 0;
};

cost find_by_descent(replication::state_index& ours, replication::state_index& theirs) {
    (void)ours.update();
    (void)theirs.update();
    cost total;
    net::loop here;
    answering_side peer(theirs, total);
    const double from = processor_time_ns();
    here.run(replication::find_differences(&ours, {codec::limits().frame_bytes_max},
                                           std::bind_front(&answering_side::answer, &peer),
                                           [&total](replication::field_element) { ++total.found; }));
    total.cpu_us = (processor_time_ns() - from) / 1000;
    return total;
}

std::vector<bench::set_id> ids_of(const side& from) {
    std::vector<bench::set_id> ids;
    const crdt::keyed_hash hash({});
    for (std::size_t index = 0; index < from.objects.indices(); ++index) {
        const std::array<std::uint64_t, 2> parts{from.index.key_hash(index).value(),
                                                 from.index.value_hash(index).value()};
        const crdt::hash128 first = hash(std::as_bytes(std::span(parts)));
        ids.push_back({first.high, first.low, parts[0], parts[1]});
    }
    return ids;
}

cost find_by_ranges(const side& ours, const side& theirs) {
    bench::range_reconciliation client(ids_of(ours));
    bench::range_reconciliation server(ids_of(theirs));
    cost total;
    const double from = processor_time_ns();
    for (auto message = client.begin(); !message.empty();) {
        ++total.round_trips;
        total.bytes += static_cast<double>(message.size());
        const auto reply = server.answer(message);
        total.bytes += static_cast<double>(reply.size());
        message = client.answer(reply);
    }
    total.cpu_us = (processor_time_ns() - from) / 1000;
    total.found = client.missing().size() + client.additional().size();
    return total;
}

void measure(side& ours, side& theirs, std::size_t keys, std::size_t differing) {
    const std::size_t indices = ours.objects.indices();
    for (std::size_t number = 0; number < differing; ++number) {
        if (number % 2 == 0) {
            ours.write("new " + std::to_string(indices + number));
        } else {
            ours.write(std::to_string(number * 7919 % keys));
        }
    }
    const cost found = find_by_descent(ours.index, theirs.index);
    const cost by_tree = find_by_descent(ours.tree_alone, theirs.tree_alone);
    const cost by_ranges = find_by_ranges(ours, theirs);
    // If an object has a different value on each side, range-based reconciliation counts two differences.
    if (found.found != differing || by_tree.found != differing || by_ranges.found < differing) {
        std::fprintf(stderr, "expected %zu differences, found %zu, %zu and %zu\n", differing, found.found,
                     by_tree.found, by_ranges.found);
        std::exit(1);
    }
    const crdt::bench::report to(crdt::bench::scene_name("repair", differing, "differing keys"));
    to.line("bytes", "bytes", found.bytes, rival.data(), by_ranges.bytes);
    to.line("round trips", "", found.round_trips, rival.data(), by_ranges.round_trips);
    to.line("CPU of both sides", "us", found.cpu_us, rival.data(), by_ranges.cpu_us);
    to.line("bytes, the tree alone", "bytes", by_tree.bytes, rival.data(), by_ranges.bytes);
    to.line("round trips, the tree alone", "", by_tree.round_trips, rival.data(), by_ranges.round_trips);
    to.line("CPU of both sides, the tree alone", "us", by_tree.cpu_us, rival.data(), by_ranges.cpu_us);

    for (std::size_t index = 0; index < ours.objects.indices(); ++index) {
        if (ours.index.value_hash(index) != theirs.index.value_hash_of(ours.index.key_hash(index))) {
            copy(ours, theirs, index);
        }
    }
}

/// Two nodes that synchronize without a network.
class linked_pair {
public:
    linked_pair(object_store& first, object_store& second)
        : members_{{{first.self().node, {}}, {second.self().node, {}}}},
          machines_{replication::replicator(first, members_[0], options()),
                    replication::replicator(second, members_[1], options())} {}

    /// Links the nodes until both have everything. Returns the number of bytes that they have sent.
    double synchronize() {
        const replication::link_id link{++links_};
        for (const std::size_t each : {0, 1}) {
            machines_[each].link_up(now_, link, {machines_[1 - each].self()});
        }
        double bytes = 0;
        while (bytes == 0 || machines_[0].joined() != machines_[1].joined()) {
            for (const std::size_t each : {0, 1}) {
                replication::protocol_output out;
                machines_[each].tick(now_, out);
                for (const auto& [to, frame] : out.frames) {
                    bytes += static_cast<double>(frame.bytes().size());
                    machines_[1 - each].receive(now_, link, frame);
                }
            }
            now_ += std::chrono::milliseconds(1);
        }
        for (auto& each : machines_) {
            each.link_down(now_, link);
        }
        // Let time pass: about once a second, a node records which changes its batches contain. Without this record,
        // the next synchronization would send all objects.
        for (int seconds = 0; seconds < 3; ++seconds) {
            now_ += std::chrono::seconds(1);
            for (auto& each : machines_) {
                replication::protocol_output out;
                each.tick(now_, out);
            }
        }
        return bytes;
    }

private:
    /// Returns options with a delta buffer too small to hold all the changes that a disconnected node misses.
    [[nodiscard]] static replication::delta_options options() {
        replication::delta_options made;
        made.frames.frame_bytes_max = 128 * 1024;
        made.buffer_bytes_max = made.frames.frame_bytes_max;
        return made;
    }

    std::array<replication::member_list, 2> members_;
    std::array<replication::replicator, 2> machines_;
    net::monotonic_time now_{std::chrono::seconds(1)};
    std::uint64_t links_ = 0;
};

/// Measures the traffic needed to catch up after reconnecting, as a percentage of the traffic for a new node.
void measure_return(const replication::type_registry& types, std::size_t keys) {
    side ours(types, 1);
    side theirs(types, 2);
    linked_pair both(ours.objects, theirs.objects);
    for (std::size_t key = 0; key < keys; ++key) {
        ours.write(std::to_string(key));
    }
    const double all = both.synchronize();
    for (std::size_t number = 0; number < keys / 100; ++number) {
        ours.write(std::to_string(number * 7919 % keys));
    }
    const double missed = both.synchronize();
    if (theirs.objects.size() != keys) {
        std::fprintf(stderr, "expected %zu objects at the other node, found %zu\n", keys,
                     theirs.objects.size());
        std::exit(1);
    }
    const crdt::bench::report to("repair");
    to.line("bytes for a node that missed 1 % of the changes, relative to a new node", "%",
            100 * missed / all);
}

} // namespace

int main(int count, char** words) {
    std::size_t keys = 1'000'000;
    for (int at = 1; at + 1 < count; at += 2) {
        const std::size_t number = std::strtoull(words[at + 1], nullptr, 10);
        if (std::string_view(words[at]) == "--keys") {
            keys = number;
        } else if (std::string_view(words[at]) == "--cpu") {
            phoenix::bench::pin_to(static_cast<int>(number));
        }
    }
    if (count % 2 == 0 || keys < 1000) {
        std::fprintf(stderr, "usage: phoenix_bench_repair [--cpu N] [--keys N], with at least 1000 keys\n");
        return 2;
    }

    replication::type_registry types;
    types.add<value>("value");
    measure_return(types, keys);
    side ours(types, 1);
    side theirs(types, 2);
    for (std::size_t key = 0; key < keys; ++key) {
        ours.write(std::to_string(key));
        copy(ours, theirs, key);
    }
    crdt::bench::stopwatch hashing;
    hashing.time(keys, [&] { (void)ours.index.update(); });
    const crdt::bench::report general("repair");
    general.line("hash a changed object", "ns", hashing.each_ns());
    general.line(
        "heartbeat", "bytes",
        static_cast<double>(encode(codec::state_digest{1, 2, 3, ours.index.tree().root()}).bytes().size()));
    for (const std::size_t differing : {0, 1, 20, 100, 10'000, 100'000}) {
        if (differing <= keys / 10) {
            measure(ours, theirs, keys, differing);
        }
    }
    return 0;
}
