// Recordings of simulated nodes, and the printing of frames.
#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/codec/detail/keyspace_messages.hpp>
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/codec/detail/reflection.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(traffic_test)

namespace {

using namespace std::chrono_literals;
using word_set = crdt::or_set<std::string>;
using codec::frame_kind;

[[nodiscard]] std::span<const std::byte> raw(std::string_view text) {
    return std::as_bytes(std::span(text));
}

[[nodiscard]] boost::test_tools::assertion_result shows(const std::string& output, std::string_view part) {
    boost::test_tools::assertion_result result(output.contains(part));
    result.message() << " in: " << output.substr(0, 3000);
    return result;
}

[[nodiscard]] frame_printer set_printer(print_options options = {}) {
    printable_types types;
    types.add<word_set>("set");
    return frame_printer(types, std::move(options));
}

[[nodiscard]] std::vector<std::byte> delta_adding(const std::string& word) {
    return crdt::encode(word_set().add({1, 2}, word));
}

[[nodiscard]] codec::frame batch_with(std::string_view key, std::span<const std::byte> delta) {
    codec::entries_writer writer({});
    writer.add(type_id("set", 1), raw(key), delta);
    return writer.finish(codec::batch_head{.origin = {1, 2}, .first = 3, .last = 3});
}

net::task<> load_recording(std::string path, std::vector<std::byte>* bytes) {
    const net::file file = co_await net::file::open(path);
    const std::uint64_t size = co_await file.size();
    bytes->resize(size);
    const std::size_t count = co_await file.read_at(0, *bytes);
    bytes->resize(count);
}

/// Node 1 records, and node 2 dials it.
struct recording_lab : test_cluster {
    recording_lab() {
        one.options.recording.path = "/frames";
        one.options.links.compression = two.options.links.compression = link_compression::none;
    }

    void put(const std::string& key, const std::string& word) {
        two->open<word_set>(key).update([&](auto set) { set.add(word); });
        world.run_for(20ms);
    }

    void restart_recorder() {
        world.stop(one.machine());
        world.run_for(2s);
        BOOST_TEST_REQUIRE(!one.is_running());
        world.start(one.machine());
        world.run_for(3s);
    }

    [[nodiscard]] std::vector<std::byte> bytes(const std::string& path = "/frames") {
        std::vector<std::byte> content;
        world.run_for(200ms);
        one.machine().here().spawn(load_recording(path, &content));
        world.run_for(50ms);
        BOOST_TEST_REQUIRE(one.machine().failure() == "");
        return content;
    }

    [[nodiscard]] std::string text(print_options options = {}, const std::string& path = "/frames") {
        const std::vector<std::byte> content = bytes(path);
        std::span<const std::byte> rest = content;
        frame_printer printer = set_printer(std::move(options));
        codec::recording_reader reader;
        std::string output;
        while (const auto each = reader.next(rest)) {
            printer.add_names(reader.start().value());
            output += printer.print(*each);
        }
        return output;
    }

    test_node& one = add();
    test_node& two = add();
};

} // namespace

BOOST_FIXTURE_TEST_CASE(a_recording_shows_the_handshake_and_the_changes, recording_lab) {
    world.run_for(1s);
    put("basket", "tea");
    one->open<crdt::pn_counter>("hits").update([](auto count) { count.increment(); });
    world.run_for(1s);
    testing::cut(*one, 2);
    const std::string output = text();
    for (const char* part :
         {"sent hello", "received hello", "peer=2 sent welcome", "peer=2 received batch", "sent pong",
          R"(mac="withheld")", "\n  \"basket\" set\n    stands \"tea\"", "\n  \"hits\" note bytes=0x"}) {
        BOOST_TEST(shows(output, part));
    }
    BOOST_TEST(shows(output, "link=2 peer=2 sent bye"));
    BOOST_TEST(shows(text({.keys = {"basket"}, .peers = {2}, .links = {2}, .is_sent = false}), "tea"));
    BOOST_TEST(text({.keys = {"basket"}, .is_sent = true}) == "");
    BOOST_TEST(text({.kinds = {frame_kind::ping}, .keys = {"basket"}}) == "");
    BOOST_TEST(text({.peers = {3}}) == "");
    BOOST_TEST(text({.links = {99}}) == "");
}

BOOST_FIXTURE_TEST_CASE(frames_are_recorded_without_their_compression, recording_lab) {
    one.options.links.compression = two.options.links.compression = link_compression::zlib;
    world.run_for(1s);
    for (const char* word : {"tea", "milk", "salt", "rice"}) {
        put("basket", word);
    }
    const std::string output = text();
    BOOST_TEST(shows(output, R"(stands "rice")"));
    BOOST_TEST(!shows(output, "payload="));
}

BOOST_FIXTURE_TEST_CASE(a_refused_peer_is_recorded, recording_lab) {
    two.options.cluster = "elsewhere";
    world.run_for(100ms);
    const std::string output = text({.peers = {2}});
    BOOST_TEST(shows(output, "peer=2 10.0.0.2:"));
    BOOST_TEST(shows(output, R"(cluster="elsewhere")"));
    BOOST_TEST(shows(output, "sent bye"));
}

BOOST_AUTO_TEST_CASE(a_recording_with_a_repair_is_the_same_for_any_secret) {
    const auto record = [](char secret, bool includes_hashes) {
        recording_lab here;
        here.one.options.secret = here.two.options.secret = std::string(32, secret);
        here.one.options.recording.includes_hashes = includes_hashes;
        here.world.run_for(1s);
        here.put("basket", "tea");
        here.world.run_for(1s);
        unstable::objects(*here.two).restore(type_id("set", 1), "basket", crdt::encode(word_set()));
        here.world.run_for(65s);
        BOOST_TEST(shows(here.text({.kinds = {frame_kind::rpc_reply}}), R"(stands "tea")"));
        BOOST_TEST(shows(here.text({.kinds = {frame_kind::proof}}), "withheld"));
        return here.bytes();
    };
    BOOST_TEST((record('a', false) == record('b', false)));
    BOOST_TEST((record('a', true) != record('b', true)));
}

BOOST_FIXTURE_TEST_CASE(files_are_bounded_and_the_previous_run_is_kept, recording_lab) {
    one.options.recording.file_bytes_max = 64UL * 1024;
    const auto fill = [this](const std::string& key) {
        for (char letter = 'a'; letter <= 'z'; ++letter) {
            put(key, std::string(6000, letter));
        }
    };
    world.run_for(1s);
    fill("first run");
    restart_recorder();
    fill("second run");
    for (const std::string ending : {"", ".1", ".previous", ".previous.1"}) {
        BOOST_TEST(bytes("/frames" + ending).size() <= one.options.recording.file_bytes_max);
    }
    BOOST_TEST(shows(text({}, "/frames.1"), "second run"));
    BOOST_TEST(shows(text({}, "/frames.previous.1"), "first run"));
    BOOST_TEST(shows(text({}, "/frames.previous"), "the program is stopping the node"));
}

BOOST_FIXTURE_TEST_CASE(a_stalled_disk_costs_frames_but_does_not_delay_the_node, recording_lab) {
    one.options.tuning.recording_buffer_bytes_max = 8192;
    world.run_for(1s);
    world.stall_disk(one.machine(), 2s);
    for (char letter = 'a'; letter <= 'z'; ++letter) {
        put("basket", std::string(500, letter));
    }
    BOOST_TEST(one->open<word_set>("basket")->size() == 26U);
    world.run_for(2s);
    put("basket", "afterwards");
    const std::string output = text({.keys = {"basket"}});
    BOOST_TEST(shows(output, "afterwards"));
    BOOST_TEST(output.find("dropped=") < output.find("afterwards"));
}

BOOST_FIXTURE_TEST_CASE(a_recording_resumes_after_a_full_disk, recording_lab) {
    world.run_for(1s);
    world.change_disk(one.machine(), {.capacity_bytes = bytes().size() + 1024});
    put("large", std::string(5000, 'x'));
    world.run_for(1s);
    BOOST_TEST(one.has_event("recording_failed"));
    BOOST_TEST(shows(text(), "welcome"));
    world.change_disk(one.machine(), {});
    put("basket", "afterwards");
    BOOST_TEST(shows(text(), "xxxxx"));
    BOOST_TEST(shows(text(), "afterwards"));
    BOOST_TEST(one.has_event("recording_resumed"));
}

BOOST_FIXTURE_TEST_CASE(a_node_stops_although_it_cannot_record, recording_lab) {
    one.options.recording.path = "/missing/frames";
    world.run_for(1s);
    BOOST_TEST(one.has_event("recording_failed"));
    restart_recorder();
    BOOST_TEST(one.is_linked(2));
}

BOOST_FIXTURE_TEST_CASE(a_killed_node_leaves_its_recording, recording_lab) {
    world.run_for(1s);
    put("basket", "tea");
    restart_at_once(one);
    world.run_for(3s);
    BOOST_TEST(shows(text({.kinds = {frame_kind::batch}}, "/frames.previous"), "tea"));
}

BOOST_AUTO_TEST_CASE(all_kinds_but_the_compressed_ones_have_tables) {
    for (int number = 0; number < 256; ++number) {
        const auto kind = static_cast<frame_kind>(number);
        BOOST_TEST(codec::has_table(kind) == (!codec::to_string(kind).empty() && !codec::is_compressed(kind)),
                   "kind " << number);
    }
    BOOST_TEST(set_printer().print(codec::frame::of(frame_kind{200}, codec::lane::bulk, raw("ab"))) ==
               "200 length=2 payload=0x6162\n");
}

BOOST_AUTO_TEST_CASE(json_is_exact_for_binary_keys_and_large_numbers) {
    frame_printer printer = set_printer({.is_json = true});
    BOOST_TEST(
        shows(printer.print(codec::encode(codec::ping{(1ULL << 53) - 1})), R"({"token":9007199254740991})"));
    BOOST_TEST(shows(printer.print(codec::encode(codec::ping{(1ULL << 53) + 1})),
                     R"({"token":"9007199254740993"})"));
    const std::string output = printer.print(batch_with("\xff\n", delta_adding("\xc2\x9b")));
    BOOST_TEST(shows(output, R"("objects":[{"key":{"hex":"ff0a"},"type":"set","delta":[{)"));
    BOOST_TEST(shows(output, "\\u009b"));
}

BOOST_AUTO_TEST_CASE(an_object_in_parts_is_decoded_at_its_last_part) {
    const std::vector<std::byte> delta = delta_adding("tea");
    const auto part = [&](std::size_t begin, std::size_t end) {
        return codec::encode(codec::transfer_part{1,
                                                  {type_id("set", 1), raw("basket"), begin, delta.size(),
                                                   std::span(delta).subspan(begin, end - begin)}});
    };
    frame_printer printer = set_printer();
    BOOST_TEST(shows(printer.print(part(4, delta.size())), "part_bytes="));
    BOOST_TEST(shows(printer.print(part(0, 4)), R"("basket" set part_bytes=4)"));
    BOOST_TEST(shows(printer.print(part(4, delta.size())), R"(stands "tea")"));
    frame_printer small = set_printer({.parts_bytes_max = 3});
    static_cast<void>(small.print(part(0, 4)));
    BOOST_TEST(shows(small.print(part(4, delta.size())), "part_bytes="));
}

BOOST_AUTO_TEST_CASE(the_objects_and_writes_of_clients_are_decoded) {
    const std::uint64_t type = type_id("set", 1);
    const std::vector<std::byte> delta = delta_adding("tea");
    const codec::copy_entry whole{.type = type, .key = "cup", .state = delta_adding("milk")};
    const codec::copy_entry head{.type = type, .key = "basket", .state = {delta.begin(), delta.end() - 2}};
    const codec::copy_entry tail{.type = type, .key = "basket", .state = {delta.end() - 2, delta.end()}};
    frame_printer printer = set_printer();
    BOOST_TEST(
        shows(printer.print(codec::encode(codec::client_objects{.entries = {whole, head}, .remaining = 2})),
              R"(stands "milk")"));
    BOOST_TEST(shows(printer.print(codec::encode(codec::client_objects{.entries = {tail, whole}})),
                     R"(stands "tea")"));
    const word_set::operation operation = word_set::operations::add{"salt"};
    const codec::client_write write{.type = type, .key = "basket", .operation = crdt::encode(operation)};
    const codec::rpc_request request{.id = 1, .method = "phoenix.write", .body = codec::encode(write)};
    BOOST_TEST(shows(printer.print(codec::encode(request)), R"x("basket" set add("salt"))x"));
}

BOOST_AUTO_TEST_CASE(frames_inside_an_envelope_are_redacted_filtered_and_printed) {
    const std::vector<codec::addressed_frame> inner{
        {{1, 2, 3, 4}, codec::encode(codec::object_offer{.names = {123456}})},
        {{1, 5, 6, 7}, batch_with("basket", delta_adding("tea"))}};
    const codec::frame envelope = codec::encode_envelopes(inner, 4096).at(0);
    BOOST_TEST(shows(set_printer().print(envelope), "names=[123456]"));
    BOOST_TEST(shows(set_printer().print(codec::redact(envelope)), "names=[0]"));
    const std::string output = set_printer({.kinds = {frame_kind::batch}}).print(codec::redact(envelope));
    BOOST_TEST(shows(output, "\n    \"basket\" set\n      stands \"tea\""));
    BOOST_TEST(!shows(output, "object_offer"));
    BOOST_TEST(set_printer({.keys = {"other"}}).print(envelope) == "");
}

BOOST_AUTO_TEST_CASE(deadlines_and_operations_of_an_expiring_type_are_decoded) {
    printable_types types;
    types.add<crdt::expiring<word_set>>("set");
    const auto delta = crdt::encode(crdt::expiring<word_set>().expire_at({1, 2}, 77));
    BOOST_TEST(shows(frame_printer(types).print(batch_with("basket", delta)), "stands deadline = 77"));
    const word_set::operation operation = word_set::operations::remove{"tea"};
    BOOST_TEST(types.find(type_id("set", 1))->describe(crdt::encode(operation)) == R"(remove("tea"))");
}

BOOST_AUTO_TEST_CASE(the_deltas_of_a_counter_are_explained) {
    crdt::resettable_counter count;
    static_cast<void>(count.increment({1, 2}, 3));
    BOOST_TEST(shows(crdt::to_string(crdt::explain(count.increment({1, 2}, 4))), "stands +7 -0 by 1.2:2"));
    const std::string removal = crdt::to_string(crdt::explain(count.remove_all({3, 4})));
    BOOST_TEST(shows(removal, "a reset that has seen +7 -0 of 1.2"));
    BOOST_TEST(shows(removal, "gone: 1.2:2"));
}

BOOST_AUTO_TEST_CASE(malformed_payloads_are_printed_with_an_error) {
    frame_printer printer = set_printer({.is_json = true});
    BOOST_TEST(shows(printer.print(batch_with("basket", raw("??"))), R"("bytes":{"hex":"3f3f"})"));
    const codec::frame proof = codec::frame::of(frame_kind::proof, codec::lane::control, raw("??"));
    BOOST_TEST(shows(printer.print(codec::redact(proof)), R"("payload":{"hex":"0000"})"));
    const codec::frame batch = batch_with("basket", delta_adding("tea"));
    std::size_t errors = 0;
    for (std::size_t bit = 0; bit < 8 * batch.payload().size(); ++bit) {
        std::vector<std::byte> payload(batch.payload().begin(), batch.payload().end());
        payload[bit / 8] ^= std::byte{1} << (bit % 8);
        const std::string output = printer.print(codec::frame::of(batch.kind(), batch.on(), payload));
        BOOST_TEST_REQUIRE(std::ranges::count(output, '\n') == 1);
        errors += shows(output, R"("error":)") ? 1U : 0U;
    }
    BOOST_TEST(errors > 100U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
