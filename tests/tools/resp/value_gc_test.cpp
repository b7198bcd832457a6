// A `redis_value` must eventually drop all data about deleted keys and about earlier runs (incarnations) of a node.
// Replicas that have missed a deletion must get it all the same.
#include <resp/keyspace/redis_value.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(value_gc_test)

using value_edit = std::function<void(redis_value::editor&)>;

/// A replica of one key, which writes and forgets as a node does.
struct key_replica {
    explicit key_replica(const crdt::replica_id& id) : clock{.writer = id} {}

    redis_value change(const value_edit& edit) {
        const crdt::dot_clock::scope writing(clock);
        redis_value delta;
        state.edit(clock.writer, delta, edit);
        clock.close();
        return crdt::decode<redis_value>(crdt::encode(delta));
    }

    redis_value remove() { return change(&redis_value::editor::remove); }

    redis_value renew(unix_milliseconds time) {
        return change([time](auto& value) { value.set_deadline(time); });
    }

    redis_value tidy() {
        const crdt::dot_clock::scope writing(clock);
        return state.tidy(clock.writer);
    }

    /// Forgets all tombstones, and returns the watermark.
    crdt::dot_vector forget() {
        crdt::dot_vector watermark;
        state.context().for_each_interval([&](const crdt::replica_id& replica, std::uint64_t,
                                              std::uint64_t last) { watermark.advance(replica, last); });
        clock.forgotten = std::max(clock.forgotten, watermark.at(clock.writer));
        state.forget(redis_value(state), watermark);
        return watermark;
    }

    crdt::dot_clock clock;
    redis_value state;
};

struct three_replicas {
    key_replica a{{1, 10}};
    key_replica b{{2, 20}};
    key_replica c{{3, 30}};
};

namespace {

void start_counting(redis_value::editor& value) {
    value.start_anew();
    BOOST_TEST(value.count(1));
}

/// The writes that add to a key, and keep its deadline.
std::vector<value_edit> additions() {
    return {[](auto& value) { BOOST_TEST(value.count(1)); }, [](auto& value) { value.add_member("tea"); },
            [](auto& value) { value.set_field("cups", "two", {1, 0}); },
            [](auto& value) { BOOST_TEST(value.count_field("cups", 2)); },
            [](auto& value) { value.rewrite_string("tea", {1, 0}); }};
}

} // namespace

BOOST_AUTO_TEST_CASE(a_replica_that_has_missed_a_forgotten_deletion_gets_it_from_the_watermark) {
    for (const value_edit& add : additions()) {
        auto [a, b, c] = three_replicas();
        a.change(&redis_value::editor::start_anew);
        a.change(add);
        a.renew(500);
        a.change(add);
        b.state = a.state;
        a.remove();
        const crdt::dot_vector watermark = a.forget();
        BOOST_TEST(a.state.is_bottom());
        b.state.join(a.state.forgotten(watermark, b.state));
        BOOST_TEST(b.state.store().empty());
        // The key is created again, with new dots.
        b.state.join(a.change(add));
        BOOST_TEST((b.state.types() == 1 && b.state.deadline() == never));
    }
}

BOOST_AUTO_TEST_CASE(an_addition_that_survives_a_forgotten_expiry_keeps_its_deadline) {
    for (const value_edit& add : additions()) {
        auto [a, b, c] = three_replicas();
        a.change(start_counting);
        a.renew(500);
        b.state = a.state;
        // The removal has seen the first spare, but not the second.
        a.state.join(b.change(add));
        const redis_value late = b.change(add);
        a.change(&redis_value::editor::remove_expired);
        a.tidy();
        a.forget();
        a.state.join(late);
        BOOST_TEST((a.state.types() == 1 && a.state.deadline() == 500));
    }
}

BOOST_AUTO_TEST_CASE(an_addition_keeps_its_deadline_if_a_renewal_and_a_removal_overtake_it) {
    for (const value_edit& add : additions()) {
        auto [a, b, c] = three_replicas();
        a.change([](auto& value) { value.add_member("old"); });
        a.renew(500);
        b.state = c.state = a.state;
        const redis_value late = b.change(add);
        a.state.join(late);
        c.state.join(a.renew(900));
        c.remove();
        c.state.join(late);
        BOOST_TEST((c.state.types() == 1 && c.state.deadline() == 500));
    }
}

BOOST_FIXTURE_TEST_CASE(a_renewal_that_overtakes_its_key_is_not_tidied_away, three_replicas) {
    const redis_value created = a.change([](auto& value) { value.set_string("tea", {1, 0}); });
    b.state.join(created);
    c.state.join(b.renew(500));
    BOOST_TEST(c.tidy().is_bottom());
    c.state.join(created);
    BOOST_TEST(c.state.deadline() == 500U);
}

BOOST_FIXTURE_TEST_CASE(the_renewal_of_a_deleted_key_goes_with_its_writer_or_with_a_fold, three_replicas) {
    a.change([](auto& value) { value.set_string("tea", {1, 0}); });
    b.state = a.state;
    const redis_value renewal = b.renew(500);
    b.state.join(a.remove());
    a.state.join(renewal);
    a.forget();
    BOOST_TEST(a.state.has_garbage());
    c.state = a.state;
    a.state.join(b.tidy());
    crdt::dot_vector ended;
    ended.advance(b.clock.writer, crdt::dot_vector::closed);
    (void)c.state.fold(c.clock.writer, ended);
    for (key_replica* const each : {&a, &c}) {
        each->forget();
        BOOST_TEST(each->state.is_bottom());
    }
}

BOOST_FIXTURE_TEST_CASE(removing_the_last_member_or_field_removes_the_deadline, three_replicas) {
    a.change([](auto& value) { value.add_member("tea"); });
    b.change([](auto& value) { value.set_field("cups", "two", {1, 0}); });
    a.renew(500);
    b.renew(500);
    a.change([](auto& value) { value.remove_member("tea"); });
    b.change([](auto& value) { value.remove_field("cups"); });
    BOOST_TEST((a.state.store().empty() && b.state.store().empty()));
}

BOOST_FIXTURE_TEST_CASE(a_deleted_count_stays_deleted_when_its_absent_writer_goes_on, three_replicas) {
    a.state.join(
        b.change([](auto& value) { BOOST_TEST((value.count(100) && value.count_field("n", 100))); }));
    a.remove();
    a.tidy();
    a.forget();
    a.state.join(b.change([](auto& value) { BOOST_TEST((value.count(1) && value.count_field("n", 1))); }));
    BOOST_TEST(a.state.string().number().value() == 1);
    BOOST_TEST(a.state.field("n").number().value() == 1);
}

BOOST_AUTO_TEST_CASE(a_hash_and_a_counter_keep_their_size_over_many_incarnations) {
    key_replica hash({1, 1});
    key_replica counter({1, 1});
    counter.change(start_counting);
    std::size_t early = 0;
    for (std::uint64_t life = 2; life <= 100; ++life) {
        crdt::dot_vector ended;
        ended.advance({1, life - 1}, crdt::dot_vector::closed);
        for (key_replica* const each : {&hash, &counter}) {
            each->clock = {.writer = {1, life}};
            const crdt::dot_clock::scope writing(each->clock);
            while (!each->state.fold(each->clock.writer, ended).is_bottom()) {
            }
        }
        counter.change([](auto& value) { BOOST_TEST(value.count(1)); });
        hash.change([&](auto& value) {
            value.set_field("name", "x", {life, 0});
            value.set_deadline(500);
            BOOST_TEST(value.count_field("kept", 1));
            BOOST_TEST(value.count_field(std::to_string(life), 1));
            value.remove_field(std::to_string(life));
        });
        for (key_replica* const each : {&hash, &counter}) {
            each->forget();
            BOOST_TEST(!each->state.has_garbage());
        }
        early = life == 5 ? crdt::encode(hash.state).size() + crdt::encode(counter.state).size() : early;
    }
    BOOST_TEST(counter.state.string().number().value() == 100);
    BOOST_TEST(hash.state.field("kept").number().value() == 99);
    BOOST_TEST(hash.state.deadline() == 500U);
    BOOST_TEST(crdt::encode(hash.state).size() + crdt::encode(counter.state).size() <= early + 8);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
