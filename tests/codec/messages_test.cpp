#include <phoenix/codec/detail/messages.hpp>

#include "hand_made.hpp"
#include "random_source.hpp"
#include "refusal.hpp"

#include <boost/test/unit_test.hpp>

#include <cstring>
#include <limits>

namespace phoenix::codec {

BOOST_AUTO_TEST_SUITE(messages_test)

namespace {

using testing::case_count;
using testing::random_source;
using testing::refusal;
using testing::says;
using testing::some;

template <class Message>
void expect_same_after_decoding(random_source& from) {
    for (std::size_t left = case_count(200); left > 0; --left) {
        const auto sent = some<Message>(from);
        const auto whole = encode(sent);
        if constexpr (testing::has_kind<Message>) {
            BOOST_TEST((whole.kind() == Message::kind));
            BOOST_TEST((whole.on() == lane_of(Message::kind)));
        }
        BOOST_TEST((decode<Message>(whole, limits{}) == sent));
    }
}

template <class Message>
[[nodiscard]] std::string encoding_refusal(errc expected, const Message& message, const limits& bounds = {}) {
    return refusal(expected, [&] { (void)encode(message, bounds); });
}

constexpr identity ann{1, 5};
constexpr identity bob{2, 5};

} // namespace

BOOST_AUTO_TEST_CASE(every_message_survives_encoding_and_decoding) {
    random_source from;
    const auto expect = [&]<class Message>() {
        // Messages with views cannot be compared. hostile_payload_test compares their encodings.
        if constexpr (std::equality_comparable<Message>) {
            expect_same_after_decoding<Message>(from);
        }
    };
    testing::for_each_type<generated_messages>(expect);
    testing::for_each_type<testing::handwritten_messages>(expect);
}

BOOST_AUTO_TEST_CASE(default_messages_survive_encoding_and_decoding) {
    BOOST_TEST((decode<hello>(encode(hello{}).payload(), {}) == hello{}));
    BOOST_TEST((decode<welcome>(encode(welcome{}).payload(), {}) == welcome{}));
    BOOST_TEST((decode<bye>(encode(bye{}).payload(), {}) == bye{}));
    BOOST_TEST((decode<ack>(encode(ack{}).payload(), {}) == ack{}));
    BOOST_TEST((decode<transfer_begin>(encode(transfer_begin{}).payload(), {}) == transfer_begin{}));
}

BOOST_AUTO_TEST_CASE(a_hello_is_sent_with_a_file_identifier_and_accepted_without) {
    const frame greeting = encode(hello{});
    BOOST_TEST(std::memcmp(greeting.payload().data() + 4, "PHNX", 4) == 0);
    std::vector<std::uint64_t> changed(greeting.payload().size() / 8);
    std::memcpy(changed.data(), greeting.payload().data(), greeting.payload().size());
    changed[0] ^= std::uint64_t{1} << 32;
    BOOST_TEST((decode<hello>(std::as_bytes(std::span(changed)), {}) == hello{}));
}

BOOST_AUTO_TEST_CASE(a_hello_must_support_at_least_one_version) {
    BOOST_TEST(says(encoding_refusal(errc::malformed_message, hello{.wire_min = 0}), "hello.wire_min"));
    BOOST_TEST(says(encoding_refusal(errc::malformed_message, hello{.wire_min = 3, .wire_max = 2}),
                    "hello.wire_max: expected wire_min (3) or more, found 2"));
}

BOOST_AUTO_TEST_CASE(a_request_for_objects_must_name_at_least_one) {
    BOOST_TEST(says(encoding_refusal(errc::malformed_message, object_request{.offset = 1}),
                    "object_request.names: expected at least one name"));
}

BOOST_AUTO_TEST_CASE(overlong_names_and_texts_are_neither_encoded_nor_decoded) {
    const hello greeting{.cluster = std::string(20, 'x')};
    const limits narrow{.name_bytes_max = 19, .text_bytes_max = 9};
    BOOST_TEST(says(encoding_refusal(errc::limit_exceeded, greeting, narrow), "hello.cluster"));
    BOOST_TEST(
        says(refusal(errc::limit_exceeded, [&] { (void)decode<hello>(encode(greeting).payload(), narrow); }),
             "hello.cluster in bytes: expected at most 19, found 20"));
    const bye farewell{.text = "ten bytes!"};
    BOOST_TEST(says(encoding_refusal(errc::limit_exceeded, farewell, narrow), "bye.text"));
    BOOST_TEST(
        says(refusal(errc::limit_exceeded, [&] { (void)decode<bye>(encode(farewell).payload(), narrow); }),
             "bye.text"));
}

BOOST_AUTO_TEST_CASE(types_of_a_welcome_must_be_sorted_and_unique) {
    const auto with = [](std::vector<type_entry> types) {
        return welcome{.types = std::move(types)};
    };
    BOOST_TEST(says(encoding_refusal(errc::malformed_message, with({{"b", 1}, {"a", 2}})),
                    "welcome.type_names: expected each name once, in order, found a"));
    BOOST_TEST(says(encoding_refusal(errc::malformed_message, with({{"a", 1}, {"a", 2}})), "found a"));
    BOOST_TEST(says(encoding_refusal(errc::malformed_message, with({{"", 1}})), "a name for each type"));
    BOOST_TEST(says(encoding_refusal(errc::limit_exceeded, with({{"a", 1}, {"b", 2}}), {.types_max = 1}),
                    "welcome.types: expected at most 1, found 2"));
}

BOOST_AUTO_TEST_CASE(a_welcome_must_allow_at_least_1024_bytes_per_frame_and_one_frame_per_window) {
    BOOST_TEST(says(encoding_refusal(errc::malformed_message, welcome{.frames = {.frame_bytes_max = 1023}}),
                    "welcome.frame_bytes_max: expected 1024 or more, found 1023"));
    BOOST_TEST(says(encoding_refusal(errc::malformed_message,
                                     welcome{.frames = {.frame_bytes_max = 4096}, .window_bytes = 4095}),
                    "welcome.window_bytes"));
}

BOOST_AUTO_TEST_CASE(version_vectors_must_be_sorted_without_duplicates_or_zeros) {
    using entries = std::vector<vector_entry>;
    for (const entries& wrong :
         {entries{{bob, 1}, {ann, 1}}, entries{{ann, 1}, {ann, 2}}, entries{{ann, 0}}}) {
        BOOST_TEST(says(encoding_refusal(errc::malformed_message, behind{.has = wrong}), "behind.has["));
        BOOST_TEST(says(encoding_refusal(errc::malformed_message, transfer_begin{.has = wrong}),
                        "transfer_begin.has["));
        BOOST_TEST(says(encoding_refusal(errc::malformed_message, ack{.has = wrong}), "ack.has["));
    }
    BOOST_TEST(says(encoding_refusal(errc::malformed_message, behind{.has = {{bob, 1}, {ann, 1}}}),
                    "behind.has[1]: expected more than the previous value 2/5, found 1/5"));
    BOOST_TEST(says(encoding_refusal(errc::limit_exceeded, behind{.has = {{ann, 1}, {bob, 1}}},
                                     {.vector_entries_max = 1}),
                    "behind.has: expected at most 1, found 2"));
}

BOOST_AUTO_TEST_CASE(fields_that_a_later_version_has_appended_are_ignored) {
    const auto longer =
        testing::hand_made().number(0, 7).column(10, std::vector(20, 'x')).number(11, 1).payload();
    BOOST_TEST((decode<transfer_cancel>(longer.bytes(), {}) == transfer_cancel{7}));
}

BOOST_AUTO_TEST_CASE(a_node_that_decompresses_frames_must_accept_a_window) {
    BOOST_TEST(says(encoding_refusal(errc::malformed_message,
                                     welcome{.compressions = 2, .compression_window_bytes = 4095}),
                    "welcome.compression_window_bytes: expected 4096 or more, found 4095"));
}

BOOST_AUTO_TEST_CASE(a_message_larger_than_the_frame_limit_is_refused) {
    std::vector<vector_entry> has;
    for (std::uint64_t node = 0; node < 50; ++node) {
        has.push_back({{node, 1}, 1});
    }
    BOOST_TEST(says(encoding_refusal(errc::limit_exceeded, behind{.has = has}, {.frame_bytes_max = 1024}),
                    "behind in bytes: expected at most 1024"));
    BOOST_TEST(says(refusal(errc::limit_exceeded,
                            [&] {
                                (void)decode<behind>(encode(behind{.has = has}).payload(),
                                                     {.frame_bytes_max = 1024});
                            }),
                    "behind: expected at most 1024"));
}

BOOST_AUTO_TEST_CASE(kinds_have_the_numbers_of_the_specification) {
    BOOST_TEST(static_cast<int>(frame_kind::hello) == 1);
    BOOST_TEST(static_cast<int>(frame_kind::pong) == 6);
    BOOST_TEST(static_cast<int>(frame_kind::fragment) == 7);
    BOOST_TEST(static_cast<int>(frame_kind::ack) == 16);
    BOOST_TEST(static_cast<int>(frame_kind::transfer_cancel) == 26);
    BOOST_TEST(static_cast<int>(frame_kind::batch_ack) == 27);
    BOOST_TEST(static_cast<int>(frame_kind::members) == 28);
    BOOST_TEST(static_cast<int>(frame_kind::object_offer) == 34);
    BOOST_TEST(static_cast<int>(frame_kind::durable_batches) == 129);
    BOOST_TEST(static_cast<int>(frame_kind::packed) == 8);
    int named = 0;
    for (int number = 0; number < 256; ++number) {
        named += to_string(static_cast<frame_kind>(number)).empty() ? 0 : 1;
    }
    BOOST_TEST(static_cast<int>(frame_kind::raft_snapshot_ack) == 139);
    BOOST_TEST(static_cast<int>(frame_kind::packed_batch) == 9);
    BOOST_TEST(static_cast<int>(frame_kind::packed_objects) == 10);
    BOOST_TEST(static_cast<int>(frame_kind::ack_request) == 128);
    BOOST_TEST(static_cast<int>(frame_kind::barrier) == 31);
    BOOST_TEST(static_cast<int>(frame_kind::sync_request) == 130);
    BOOST_TEST(static_cast<int>(frame_kind::clock_probe) == 29);
    BOOST_TEST(static_cast<int>(frame_kind::raft_member_list) == 132);
    BOOST_TEST(static_cast<int>(frame_kind::list_request) == 134);
    BOOST_TEST(static_cast<int>(frame_kind::presence_heartbeat) == 144);
    BOOST_TEST(static_cast<int>(frame_kind::keyspace_copies) == 141);
    BOOST_TEST(static_cast<int>(frame_kind::compact_ack) == 11);
    BOOST_TEST(static_cast<int>(frame_kind::batch_subscription) == 30);
    BOOST_TEST(static_cast<int>(frame_kind::field_schema) == 143);
    BOOST_TEST(static_cast<int>(frame_kind::client_subscribe) == 147);
    BOOST_TEST(static_cast<int>(frame_kind::rpc_request) == 35);
    BOOST_TEST(named == 55);
}

BOOST_AUTO_TEST_CASE(half_of_the_optional_kinds_are_free) {
    int unused = 0;
    for (int number = 128; number < 192; ++number) {
        unused += to_string(static_cast<frame_kind>(number)).empty() ? 1 : 0;
    }
    BOOST_TEST(unused >= 32, "only " << unused << " are free: give a new request a method, not a kind");
}

BOOST_AUTO_TEST_CASE(a_schema_has_ascending_names_and_a_bounded_size) {
    (void)refusal(errc::malformed_message, [] { (void)encode(field_schema{{{"b"}, {"a"}}}); });
    (void)refusal(errc::malformed_message, [] { (void)encode(field_schema{{{"a"}, {"a"}}}); });
    (void)refusal(errc::limit_exceeded, [] {
        (void)encode(field_schema{{{"a", std::string(field_schema::text_bytes_max, 't')}}});
    });
}

BOOST_AUTO_TEST_CASE(the_size_of_a_list_of_conflicts_is_known_before_it_is_encoded) {
    random_source from;
    for (std::size_t left = case_count(200); left > 0; --left) {
        const auto reply = some<conflict_reply>(from);
        std::size_t bytes = 0;
        for (const listed_conflict& each : reply.conflicts) {
            bytes += each.bytes();
        }
        BOOST_TEST(encode(reply).size() >= bytes);
        BOOST_TEST(encode(reply).size() <= bytes + conflict_reply::overhead_bytes);
        const rpc_reply outer{.id = 1, .body = encode(reply), .method = "a method with a name of 32 bytes"};
        BOOST_TEST(encode(outer).payload().size() <= outer.body.size() + rpc_reply::overhead_bytes);
    }
}

BOOST_AUTO_TEST_CASE(a_cache_revocation_fits_every_frame) {
    std::string key(cache_request::key_bytes_max, 'k');
    (void)encode(rpc_request{1, "phoenix.cache.revoke", std::chrono::nanoseconds::max(),
                             encode(cache_revocation{key})},
                 {.frame_bytes_max = 1024});
    key += 'k';
    (void)refusal(errc::limit_exceeded, [&] { (void)encode(cache_request{.key = key}); });
    (void)refusal(errc::malformed_message,
                  [] { (void)encode(cache_reply{.lease = std::chrono::nanoseconds(-1)}); });
}

BOOST_AUTO_TEST_CASE(one_envelope_carries_the_frames_of_all_channels_in_one_lane) {
    const channel_address first{1, 2, 3, 4};
    const channel_address second{1, 5, 6, 7};
    const frame bulk = encode(ack_request{});
    const frame control = encode(sync_request{1});
    const std::vector<frame> wrapped = encode_envelopes(
        std::vector<addressed_frame>{{first, bulk}, {first, bulk}, {second, control}, {second, bulk}}, 1024);
    BOOST_TEST_REQUIRE(wrapped.size() == 2U);
    BOOST_TEST((wrapped[0].on() == lane::control && wrapped[1].on() == lane::bulk));
    BOOST_TEST(wrapped[0].payload().size() <= control.payload().size() + envelope_overhead_bytes);
    BOOST_TEST(wrapped[1].has_correct_checksum());
    const std::vector<channel_frames> opened = read_envelope(wrapped[1].payload());
    BOOST_TEST_REQUIRE(opened.size() == 2U);
    BOOST_TEST((opened[0].address == first && opened[1].address == second));
    BOOST_TEST((opened[0].frames.data() - wrapped[1].payload().data()) % 8 == 0);
    BOOST_TEST(opened[0].frames.size() == 2 * bulk.bytes().size());
    BOOST_TEST(std::ranges::equal(opened[1].frames, bulk.bytes()));

    const std::vector<addressed_frame> many(100, {first, bulk});
    std::size_t carried = 0;
    for (const frame& each : encode_envelopes(many, 1024, {.frame_bytes_max = 1024})) {
        carried += read_envelope(each.payload()).at(0).frames.size();
    }
    BOOST_TEST(carried == many.size() * bulk.bytes().size());
    (void)refusal(errc::limit_exceeded,
                  [&] { (void)encode_envelopes(many, 4096, {.frame_bytes_max = 1024}); });
    (void)refusal(errc::malformed_message, [&] { (void)read_envelope(wrapped[1].payload().first(40)); });
    // The size of the second channel's frames follows its offers and its shard.
    const std::array<std::uint32_t, 5> before_size{6, 0, 7, 0, 5};
    for (const int change : {-8, 1, 8}) {
        std::vector<std::byte> altered(wrapped[1].payload().begin(), wrapped[1].payload().end());
        std::byte& size = *std::ranges::search(altered, std::as_bytes(std::span(before_size))).end();
        size = static_cast<std::byte>(std::to_integer<int>(size) + change);
        (void)refusal(errc::malformed_message, [&] { (void)read_envelope(altered); });
    }
    (void)refusal(errc::malformed_message, [] { (void)encode(keyspace_copies{1, 4, 3, 1, {{.shard = 4}}}); });
    (void)refusal(errc::malformed_message,
                  [] { (void)encode(keyspace_copies{.shards = 4, .whole_copies = {{.shard = 4}}}); });
    (void)encode(keyspace_copies{1, 1, 1, 1, std::vector<announced_copy>(keyspace_copies::page_size)},
                 {.frame_bytes_max = 1024});
}

BOOST_AUTO_TEST_CASE(an_error_names_the_invalid_limit) {
    BOOST_TEST(says(refusal(errc::invalid_options, [] { limits{.frame_bytes_max = 3}.validate(); }),
                    "limits.frame_bytes_max is 3, expected 1024 to 268435456"));
    BOOST_TEST(
        says(refusal(errc::invalid_options, [] { limits{.peers_max = 0}.validate(); }), "limits.peers_max"));
    limits{}.validate();
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::codec
