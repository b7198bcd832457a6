// A `redis_value` must eventually drop all data about deleted keys and about earlier runs (incarnations) of a node.
#include <resp/keyspace/redis_value.hpp>

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <string>

namespace resp {

BOOST_AUTO_TEST_SUITE(value_gc_test)

namespace {

template <class Edit>
redis_value change(redis_value& state, const crdt::replica_id& here, Edit&& edit) {
    redis_value delta;
    state.edit(here, delta, std::forward<Edit>(edit));
    return crdt::decode<redis_value>(crdt::encode(delta));
}

void start_counting(redis_value::editor& value) {
    value.start_anew();
    BOOST_TEST(value.count(1));
}

} // namespace

BOOST_AUTO_TEST_CASE(a_recreated_key_gets_the_same_deadline_whether_or_not_a_peer_forgot_the_old_key) {
    const crdt::replica_id creator{1, 10};
    const crdt::replica_id here{2, 10};
    redis_value mine;
    change(mine, creator, start_counting);
    mine.remove_all(here);
    mine.collect(mine, here);
    // collect() keeps the deadline "never". If only `mine` dropped it, peers' copies would override new deadlines.
    BOOST_TEST(!mine.is_bottom());
    redis_value theirs = mine;
    theirs.join(mine.retire(here, mine));
    mine.collect(mine, here);
    BOOST_TEST(mine.is_bottom());
    theirs.join(change(mine, here, start_counting));
    theirs.join(change(mine, here, [](auto& value) { value.set_deadline(500); }));
    BOOST_TEST(theirs.deadline() == 500U);
}

BOOST_AUTO_TEST_CASE(a_hash_and_a_counter_keep_their_size_over_many_incarnations) {
    redis_value hash;
    redis_value counter;
    change(counter, {1, 1}, start_counting);
    std::size_t early = 0;
    for (std::uint64_t life = 2; life <= 100; ++life) {
        const crdt::replica_id here{1, life};
        for (redis_value* const each : {&hash, &counter}) {
            each->prepare_fold(here);
            each->complete_fold(here);
        }
        change(counter, here, [](auto& value) { BOOST_TEST(value.count(1)); });
        change(hash, here, [&](auto& value) {
            value.set_field("name", "x", {life, 0});
            value.set_deadline(500);
            BOOST_TEST(value.count_field("kept", 1));
            BOOST_TEST(value.count_field(std::to_string(life), 1));
            value.remove_field(std::to_string(life));
        });
        for (redis_value* const each : {&hash, &counter}) {
            each->collect(redis_value(*each), here);
            BOOST_TEST(!each->has_garbage());
        }
        early = life == 4 ? crdt::encode(hash).size() + crdt::encode(counter).size() : early;
    }
    BOOST_TEST(counter.string().number().value() == 100);
    BOOST_TEST(hash.field("kept").number().value() == 99);
    BOOST_TEST(hash.deadline() == 500U);
    BOOST_TEST(crdt::encode(hash).size() + crdt::encode(counter).size() <= early + 8);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
