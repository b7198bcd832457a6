// Checks the examples in docs/reference/wire.md against the bytes that nodes send. Updates the file if
// `PHOENIX_REWRITE` is set.
#include <phoenix/codec/detail/compact_ack.hpp>
#include <phoenix/codec/detail/frame_compression.hpp>
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/codec/detail/reflection.hpp>
#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "../../shared_types.hpp"
#include "../../transport/memory_transport.hpp"
#include "../repair/driven_repair.hpp"
#include "lab.hpp"
#include "transport/handshake.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <limits>
#include <map>
#include <span>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(wire_examples_test)

namespace {

using codec::frame_kind;

using text = crdt::sequence<char>;

/// Maps the name of each example in the document to the example's bytes.
using examples = std::map<std::string, std::vector<std::byte>>;

[[nodiscard]] std::vector<std::byte> copy_of(std::span<const std::byte> bytes) {
    return {bytes.begin(), bytes.end()};
}

/// The start of a block of hexadecimal bytes. The name of the example follows on the same line.
constexpr std::string_view block_mark = "```hex ";

[[nodiscard]] std::string path_of_document() {
    const char* const source = std::getenv("PHOENIX_SOURCE");
    return std::string(source != nullptr ? source : ".") + "/docs/reference/wire.md";
}

[[nodiscard]] std::string in_hexadecimal(const std::vector<std::byte>& bytes) {
    static constexpr std::string_view digits = "0123456789abcdef";
    std::string lines;
    for (std::size_t i = 0; i < bytes.size(); ++i) {
        const auto value = std::to_integer<std::size_t>(bytes[i]);
        lines += digits[value / 16];
        lines += digits[value % 16];
        lines += i % 16 == 15 || i + 1 == bytes.size() ? '\n' : ' ';
    }
    return lines;
}

[[nodiscard]] std::string in_decimal(const std::vector<std::byte>& bytes) {
    std::string line;
    for (const std::byte each : bytes) {
        line += (line.empty() ? "" : " ") + std::to_string(std::to_integer<int>(each));
    }
    return line;
}

/// Returns `row` with `bytes` in its last cell. Returns `row` unchanged if that cell differs only by commas.
[[nodiscard]] std::string updated_row(const std::string& row, const std::vector<std::byte>& bytes) {
    const std::size_t last_cell = row.rfind('|', row.size() - 2) + 1;
    std::string found = row.substr(last_cell, row.size() - 1 - last_cell);
    std::erase(found, ',');
    const std::string made = " " + in_decimal(bytes) + " ";
    return found == made ? row : row.substr(0, last_cell) + made + "|";
}

/// Returns the document with its examples replaced by those in `made`. Fails the test if the document lacks one.
[[nodiscard]] std::string updated(const std::string& document, examples made) {
    const std::size_t section = document.find("\n## Examples\n");
    BOOST_TEST_REQUIRE(section != std::string::npos);
    std::string out = document.substr(0, section);
    std::istringstream in(document.substr(section));
    for (std::string line; std::getline(in, line);) {
        const bool is_block = line.starts_with(block_mark);
        const bool is_row = line.starts_with("| ");
        const std::string name = is_block ? line.substr(block_mark.size())
                                 : is_row ? line.substr(2, line.find(" |", 2) - 2)
                                          : std::string();
        const auto example = made.extract(name);
        BOOST_TEST((!is_block || !example.empty()),
                   "docs/reference/wire.md: this test has no bytes for " << line);
        if (!example.empty() && is_block) {
            line += "\n" + in_hexadecimal(example.mapped()) + "```";
            in.ignore(std::numeric_limits<std::streamsize>::max(), '`').ignore(3);
        } else if (!example.empty()) {
            line = updated_row(line, example.mapped());
        }
        out += line + "\n";
    }
    for (const auto& [name, bytes] : made) {
        BOOST_TEST(false, "docs/reference/wire.md: expected an example named " << name);
    }
    return out;
}

[[nodiscard]] handshake_options options_of(node_id node, const type_registry& types) {
    handshake_options options;
    options.self = {node, 1000 + node};
    options.cluster = "tea";
    options.secret = "sixteen bytes or more";
    options.types = {{"set", types.at<text_set>().fingerprint()}};
    options.compressions = 0b11110 | codec::compact_acks_bit;
    return options;
}

/// Node 1 dials, and node 2 accepts.
[[nodiscard]] handshake handshake_of(const handshake_options& options) {
    handshake::moment fresh{.time_us = 1'000'000};
    fresh.nonce.fill(static_cast<std::byte>(std::uint64_t{options.self.node}));
    return {options.self.node == 1 ? handshake::side::dialer : handshake::side::acceptor, options, fresh,
            [](node_id /*node*/) -> std::uint64_t { return 0; }};
}

void encrypt_a_frame(examples& made, const handshake& dialer) {
    auto [near, far] = memory_transport::connect(1024);
    record_transport records(std::move(near), dialer.keys().value(), {});
    for (const std::uint64_t token : {6U, 7U}) {
        BOOST_TEST_REQUIRE(records.try_write(codec::encode(codec::ping{token}).bytes()));
        made["record"] = copy_of(far->try_read().value());
    }
}

void shake_hands(examples& made) {
    const handshake_options dialers = options_of(1, lab_types());
    const handshake_options acceptors = options_of(2, lab_types());
    handshake dialer = handshake_of(dialers);
    handshake acceptor = handshake_of(acceptors);
    made["dialer-hello"] = copy_of(dialer.hello().bytes());
    made["acceptor-hello"] = copy_of(acceptor.hello().bytes());
    BOOST_TEST_REQUIRE(acceptor.receive(dialer.hello()).empty());
    const auto first = dialer.receive(acceptor.hello());
    BOOST_TEST_REQUIRE(first.size() == 1U);
    made["dialer-proof"] = copy_of(first[0].bytes());
    const auto second = acceptor.receive(first[0]);
    BOOST_TEST_REQUIRE(second.size() == 2U);
    made["acceptor-proof"] = copy_of(second[0].bytes());
    const auto third = dialer.receive(second[0]);
    BOOST_TEST_REQUIRE(third.size() == 1U);
    made["dialer-welcome"] = copy_of(third[0].bytes());
    encrypt_a_frame(made, dialer);
}

void acknowledge_a_batch(examples& made) {
    lab bench(2);
    bench.connect(0, 1);
    bench.settle();
    add(bench, 0, "x", "tea");
    const std::size_t earlier_reports = bench.sent(1, 0, frame_kind::ack).size();
    bench.pass(ack_options().interval);
    const auto batches = bench.sent(0, 1, frame_kind::batch);
    const auto acks = bench.sent(1, 0, frame_kind::ack);
    BOOST_TEST_REQUIRE(batches.size() == 1U);
    BOOST_TEST_REQUIRE(acks.size() == earlier_reports + 1);
    const codec::entry only = codec::batch_view::read(batches[0].payload(), {}).entries()[0];
    BOOST_TEST(std::ranges::equal(only.key, std::as_bytes(std::span("x", 1))));
    made["batch"] = copy_of(batches[0].bytes());
    const auto with = codec::make_compressor(codec::compression::zlib, codec::compression_window_min);
    made["packed-batch"] = copy_of(codec::pack(*with, codec::compression::zlib, batches[0].bytes()).bytes());
    made["ack"] = copy_of(acks.back().bytes());
    made["compact-ack"] = copy_of(
        codec::ack_compactor().compact(codec::decode<codec::ack>(acks.back().payload(), {}), {}).bytes());
}

/// The repairs of one lab node. It is linked to the other node.
struct comparing_node : driven_repair {
    comparing_node(lab& bench, std::size_t node) : driven_repair(bench.objects(node), bench.machine(node)) {
        link_up(bench.now(), bench.replica(1 - node));
    }

    /// Sends all frames to the other node, and keeps the first frame of each kind or body as an example.
    void tick(lab& bench, comparing_node& other, examples& made) {
        const protocol_output out = driven_repair::tick(bench.now());
        for (const auto& [to, frame] : out.frames) {
            std::string name(codec::to_string(frame.kind()));
            if (std::ranges::count(calls.kinds(), frame.kind()) > 0) {
                name = codec::body_table(frame.kind(), codec::reflect(name, frame.payload()));
            }
            std::ranges::replace(name, '_', '-');
            made.try_emplace(name, copy_of(frame.bytes()));
            other.receive(bench.now(), frame);
        }
    }
};

void repair_an_object(examples& made) {
    lab bench(2);
    bench.connect(0, 1);
    add(bench, 0, "x", "tea");
    bench.settle();
    comparing_node first(bench, 0);
    comparing_node second(bench, 1);
    bench.objects(1).restore(lab_types().at<text_set>().id(), "x", crdt::encode(text_set()));
    for (const std::size_t node : {0U, 1U}) {
        bench.objects(node).set_wall_time(2'000'000);
    }
    // Before the repair, both nodes must learn that all changes have arrived.
    examples ignored;
    for (int i = 0; i < 3; ++i) {
        first.tick(bench, second, ignored);
        second.tick(bench, first, ignored);
        bench.pass(std::chrono::seconds(1));
    }
    first.repair.repair_now();
    for (int i = 0; i < 10; ++i) {
        first.tick(bench, second, made);
        second.tick(bench, first, made);
    }
    BOOST_TEST(bench.set(1, "x").contains("tea"));
}

[[nodiscard]] const type_registry& types_of_states() {
    static const type_registry made = [] {
        type_registry all;
        all.add<text_set>("set");
        all.add<crdt::pn_counter>("counter");
        all.add<crdt::resettable_counter>("resettable");
        all.add<crdt::pure_counter>("pure");
        all.add<text>("text");
        return all;
    }();
    return made;
}

void write(lab& bench, std::size_t node, std::uint64_t index, std::string_view characters) {
    bench.objects(node).change<text>("sequence of characters", [&](text& all, const crdt::replica_id& here) {
        return all.insert(here, index, characters);
    });
}

/// Adds the entries of a frame as examples. The key of an entry is the name of its example.
void collect(examples& made, const codec::entries_view& entries) {
    for (const codec::entry& each : entries) {
        const std::string name(reinterpret_cast<const char*>(each.key.data()), each.key.size());
        if (name != "flush") {
            made[name] = copy_of(each.delta);
        }
    }
}

void remove_elements(examples& made) {
    const std::string name = "removal from an or-set";
    lab bench(2);
    bench.connect(0, 1);
    for (const char* const element : {"1", "2", "3", "4", "5", "6", "7", "8"}) {
        add(bench, 0, name, element);
    }
    bench.settle();
    bench.set(0, name, [](auto&& set) {
        for (const char* const element : {"1", "2", "3", "4", "5", "8"}) {
            set.remove(element);
        }
    });
    bench.settle();
    const auto batches = bench.sent(0, 1, frame_kind::batch);
    collect(made, codec::batch_view::read(batches.back().payload(), {}).entries());
}

void transfer_states(examples& made) {
    const std::string set = "or-set of strings";
    lab bench(3, small_buffers(), types_of_states());
    bench.connect(0, 1);
    add(bench, 0, set, "x");
    bench.count(0, "pn counter", 5);
    bench.objects(0).change<crdt::resettable_counter>(
        "resettable counter", [](auto& counter, const auto& here) { return counter.increment(here, 4); });
    bench.objects(0).change<crdt::pure_counter>("pure counter", [](auto& counter, const auto& here) {
        return counter.apply(here, crdt::counter_operations::increment{3});
    });
    write(bench, 0, 0, "hi");
    bench.settle();
    add(bench, 1, set, "x");
    bench.count(1, "pn counter", 1);
    write(bench, 1, 0, "A");
    bench.settle();
    add(bench, 0, set, "y");
    bench.settle();
    bench.set(0, set, [](auto&& all) { all.remove("y"); });
    write(bench, 0, 3, "z");
    bench.objects(0).change<text>("sequence of characters",
                                  [](text& all, const crdt::replica_id& here) { return all.erase(here, 1); });
    bench.settle();
    bench.restart(0);
    bench.connect(0, 1);
    bench.settle();
    add(bench, 0, set, "w");
    bench.objects(0).change<crdt::pn_counter>(
        "pn counter", [](auto& counter, const auto& here) { return counter.decrement(here, 6); });
    bench.settle();
    flush_buffer(bench, 1);
    bench.connect(1, 2);
    bench.settle();
    const auto transferred = bench.sent(1, 2, frame_kind::transfer_objects);
    BOOST_TEST(!transferred.empty());
    for (const codec::frame& each : transferred) {
        collect(made, codec::transfer_objects_view::read(each.payload(), {}).entries());
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(the_documented_examples_match_the_bytes_that_nodes_send) {
    examples made;
    shake_hands(made);
    acknowledge_a_batch(made);
    repair_an_object(made);
    remove_elements(made);
    transfer_states(made);

    const std::string path = path_of_document();
    std::ostringstream content;
    content << std::ifstream(path).rdbuf();
    const std::string document = content.str();
    BOOST_TEST_REQUIRE(!document.empty(), "expected to find "
                                              << path << ": run this test at the root of the tree, or "
                                              << "set PHOENIX_SOURCE to its path");
    const std::string expected = updated(document, made);
    if (std::getenv("PHOENIX_REWRITE") != nullptr) {
        std::ofstream(path) << expected;
        return;
    }
    const auto [found, right] = std::ranges::mismatch(document, expected);
    BOOST_TEST(
        (document == expected),
        path << " has other bytes than the nodes sent. To update it, run this test with PHOENIX_REWRITE=1. "
             << "Expected, from the first difference on:\n"
             << std::string(right, right + std::min<std::ptrdiff_t>(200, expected.end() - right)));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
