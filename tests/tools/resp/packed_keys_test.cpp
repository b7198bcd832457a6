// Clients cannot tell whether a key is packed.
#include "../../net/random_seed.hpp"
#include "command_bench.hpp"

#include <boost/test/unit_test.hpp>

#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(packed_keys_test)

namespace {

const replication::store_options all_packed{
    .clock = {}, .unpacked_objects_min = 0, .unpacked_objects_max = 0};

/// Settles and packs all keys. Returns the live dots of their deltas, and their states. The delta of a SET in place also
/// repeats the removal of the writer's earlier strings.
std::vector<std::byte> end_turn(bench& peer) {
    crdt::byte_writer out;
    for (replication::stored_object* const each : peer.objects.sorted_pending()) {
        crdt::byte_writer delta;
        each->write_pending(delta);
        crdt::decode<redis_value>(delta.bytes()).causal::write_content(out);
        peer.objects.settle(*each);
    }
    peer.objects.dots().close();
    peer.objects.sweep_pending();
    peer.objects.pack({});
    for (std::size_t index = 0; index < peer.objects.indices(); ++index) {
        crdt::byte_writer content;
        crdt::write_value(out, peer.objects.at(index).write_content(content));
        out.write_raw(content.bytes());
        crdt::write_value(out, peer.objects.at(index).has_garbage());
        peer.objects.at(index).write_state(out);
        crdt::write_value(out, peer.objects.at(index).is_expired(peer.clock.time * 1000));
    }
    return out.take();
}

} // namespace

BOOST_AUTO_TEST_CASE(compact_and_full_forms_give_equal_bytes_and_replies_on_random_histories) {
    std::mt19937 random(1);
    bench compact({1, 10}, {}, all_packed);
    bench full;
    bench other({2, 20});
    for (int step = 0; step < 2000; ++step) {
        const std::string_view key = std::string_view("abc").substr(random() % 3, 1);
        const std::string_view word = std::string_view("123").substr(random() % 3);
        const std::vector<std::vector<std::string_view>> requests{{"SET", key, word},
                                                                  {"SET", key, word, "PX", word},
                                                                  {"INCR", key},
                                                                  {"APPEND", key, word},
                                                                  {"SADD", key, word},
                                                                  {"SREM", key, word},
                                                                  {"HSET", key, word, word},
                                                                  {"HINCRBY", key, word, word},
                                                                  {"HDEL", key, word},
                                                                  {"DEL", key},
                                                                  {"PEXPIRE", key, word},
                                                                  {"PERSIST", key},
                                                                  {"GET", key},
                                                                  {"MGET", "a", "b", "c"},
                                                                  {"SET", key, "tea", "PX", word},
                                                                  {"SMEMBERS", key},
                                                                  {"HGETALL", key},
                                                                  {"PTTL", key},
                                                                  {"KEYS", "*"},
                                                                  {"SCAN", "0", "TYPE", "set"},
                                                                  {"DBSIZE"},
                                                                  {"FLUSHALL"}};
        const std::vector<std::string_view>& request = requests[random() % requests.size()];
        if (random() % 4 == 0) {
            other(request);
            compact.join(other);
            full.join(other);
            other.join(full);
        } else {
            BOOST_TEST_REQUIRE(compact(request) == full(request), "step " << step);
        }
        compact.clock.time = full.clock.time = ++other.clock.time;
        BOOST_TEST_REQUIRE((end_turn(compact) == end_turn(full)), "step " << step);
    }
    BOOST_TEST((compact.objects.at(0).is_packed() && !full.objects.at(0).is_packed()));
}

BOOST_AUTO_TEST_CASE(writes_and_joins_in_place_give_the_bytes_and_replies_of_unpacked_keys) {
    const std::uint64_t seed = phoenix::net::testing::random_seed();
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    std::mt19937_64 random(seed);
    constexpr std::uint64_t incarnation = 1'800'000'000'000'000;
    std::size_t in_place = 0;
    for (int history = 0; history < 60; ++history) {
        bench compact({1, incarnation}, {}, all_packed);
        bench full({1, incarnation});
        bench other({2, incarnation});
        bench compact_follower({3, incarnation}, {}, all_packed);
        bench full_follower({3, incarnation});
        redis_value expected;
        redis_value from_full;
        for (int step = 0; step < 30; ++step) {
            do {
                const std::string text(random() % 16 == 0 ? 990 + random() % 40 : random() % 40, '1');
                const std::vector<std::vector<std::string_view>> rare{
                    {"GET", "a"}, {"DEL", "a"}, {"INCR", "a"}, {"PEXPIRE", "a", "9"}, {"SADD", "a", "1"}};
                const std::vector<std::string_view> usual =
                    history % 3 == 0 ? rare[2] : std::vector<std::string_view>{"SET", "a", text};
                const std::vector<std::string_view>& request =
                    random() % 16 == 0 ? rare[random() % 5] : usual;
                BOOST_TEST_REQUIRE(compact(request) == full(request));
            } while (random() % 4 == 0);
            if (random() % 24 == 0) {
                other({"SET", "a", "other"});
                compact.join(other);
                full.join(other);
            }
            for (replication::stored_object* const each : compact.objects.sorted_pending()) {
                in_place += each->is_packed() ? 1U : 0U;
                crdt::byte_writer delta;
                each->write_pending(delta);
                expected.join(crdt::decode<redis_value>(delta.bytes()));
                for (bench* const follower : {&compact_follower, &full_follower}) {
                    follower->objects.join(each->type().id(), "a", delta.bytes());
                    crdt::byte_writer state;
                    follower->objects.at(0).write_state(state);
                    BOOST_TEST_REQUIRE((state.take() == crdt::encode(expected)));
                }
            }
            for (replication::stored_object* const each : full.objects.sorted_pending()) {
                crdt::byte_writer delta;
                each->write_pending(delta);
                from_full.join(crdt::decode<redis_value>(delta.bytes()));
            }
            BOOST_TEST_REQUIRE((from_full == expected));
            BOOST_TEST_REQUIRE((end_turn(compact) == end_turn(full)));
            BOOST_TEST_REQUIRE((end_turn(compact_follower) == end_turn(full_follower)));
            BOOST_TEST_REQUIRE(compact_follower({"DBSIZE"}) == full_follower({"DBSIZE"}));
            if (full.objects.size() > 0 && full.objects.at(0).is_removed() && step % 2 == 0) {
                BOOST_TEST_REQUIRE(compact.objects.collect(0) == full.objects.collect(0));
                compact.objects.dots().forgotten = full.objects.dots().forgotten = full.objects.dots().floor;
            }
        }
    }
    BOOST_TEST(in_place > 100U);
}

BOOST_AUTO_TEST_CASE(scans_leave_keys_packed) {
    bench peer({1, 10}, {}, all_packed);
    peer({"SET", "a", "tea", "EX", "10"});
    end_turn(peer);
    BOOST_TEST(peer({"KEYS", "*"}) == "*1\r\n$1\r\na\r\n");
    BOOST_TEST(peer({"SCAN", "0", "TYPE", "string"}).ends_with("$1\r\na\r\n"));
    BOOST_TEST(peer.objects.at(0).is_packed());
}

BOOST_AUTO_TEST_CASE(get_leaves_a_string_packed_and_obeys_its_deadline) {
    bench peer({1, 10}, {}, all_packed);
    peer({"SET", "a", "tea", "PX", "10"});
    peer({"SET", "b", "7"});
    end_turn(peer);
    peer.clock.time += 9;
    BOOST_TEST(peer({"GET", "a"}) == "$3\r\ntea\r\n");
    BOOST_TEST(peer({"MGET", "b"}) == "*1\r\n$1\r\n7\r\n");
    BOOST_TEST((peer.objects.at(0).is_packed() && peer.objects.at(1).is_packed()));
    ++peer.clock.time;
    BOOST_TEST(peer({"GET", "a"}) == "$-1\r\n");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
