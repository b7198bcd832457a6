#include <phoenix/crdt/laws.hpp>

#include "../../net/random_seed.hpp"
#include <resp/keyspace/redis_value.hpp>

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(value_test)

namespace {

namespace laws = crdt::laws;

const crdt::replica_id alice{1, 10};
const crdt::replica_id bob{2, 20};
const crdt::replica_id carol{3, 30};

crdt::timestamp at(std::uint64_t us) {
    return {us, 0};
}

template <class Edit>
redis_value change(redis_value& state, const crdt::replica_id& here, Edit&& edit) {
    redis_value delta;
    state.edit(here, delta, std::forward<Edit>(edit));
    return delta;
}

redis_value set(redis_value& state, const crdt::replica_id& here, std::string_view text,
                std::uint64_t us = 1) {
    return change(state, here, [&](auto& value) { value.set_string(text, at(us)); });
}

redis_value incr(redis_value& state, const crdt::replica_id& here, std::int64_t amount = 1) {
    return change(state, here, [&](auto& value) { BOOST_TEST_REQUIRE(value.count(amount)); });
}

redis_value del(redis_value& state, const crdt::replica_id& here) {
    return change(state, here, [](auto& value) { value.remove(); });
}

redis_value sadd(redis_value& state, const crdt::replica_id& here, const std::string& member) {
    return change(state, here, [&](auto& value) { value.add_member(member); });
}

redis_value srem(redis_value& state, const crdt::replica_id& here, const std::string& member) {
    return change(state, here, [&](auto& value) { value.remove_member(member); });
}

redis_value hset(redis_value& state, const crdt::replica_id& here, const std::string& name,
                 std::string_view text, std::uint64_t us = 1) {
    return change(state, here, [&](auto& value) { value.set_field(name, text, at(us)); });
}

redis_value hincrby(redis_value& state, const crdt::replica_id& here, const std::string& name,
                    std::int64_t amount) {
    return change(state, here, [&](auto& value) { BOOST_TEST_REQUIRE(value.count_field(name, amount)); });
}

std::string text(const redis_value& value) {
    scalar::digits room;
    return std::string(value.string().text(room));
}

std::string field(const redis_value& value, std::string_view name) {
    scalar::digits room;
    return std::string(value.field(name).text(room));
}

void exchange(redis_value& a, redis_value& b) {
    a.join(b);
    b.join(a);
    BOOST_TEST((a == b));
}

std::string visible_text(const redis_value& value) {
    std::string all = value.string().exists() ? text(value) : "no string";
    for (const std::string_view member : value.members()) {
        all.append(" member ").append(member);
    }
    for (const auto& [name, content] : value.fields()) {
        all.append(" field ").append(name).append("=").append(field(value, name));
    }
    return all;
}

redis_value random_change(redis_value& state, const crdt::replica_id& here, laws::random_source& random) {
    const std::string name(1, static_cast<char>('a' + random.below(3)));
    const std::string number = std::to_string(random.below(5));
    const auto amount = static_cast<std::int64_t>(random.below(9)) - 4;
    return change(state, here, [&](redis_value::editor& value) {
        for (std::uint64_t left = 1 + random.below(3); left > 0; --left) {
            switch (random.below(13)) {
            case 0:
                value.set_string(number, at(random.below(4)));
                break;
            case 1:
                value.remove();
                break;
            case 2:
                value.add_member(name);
                break;
            case 3:
                value.remove_member(name);
                break;
            case 4:
                value.set_field(name, number, at(random.below(4)));
                break;
            case 5:
                (void)value.count_field(name, amount);
                break;
            case 6:
                value.remove_field(name);
                break;
            case 7:
                value.set_deadline(1 + random.below(5));
                break;
            case 8:
                value.set_deadline(never);
                break;
            case 9:
                value.rewrite_string(number, at(random.below(4)));
                break;
            case 10:
                value.start_anew();
                break;
            default:
                (void)value.count(amount);
                break;
            }
        }
    });
}

} // namespace

BOOST_AUTO_TEST_CASE(the_lattice_laws_hold) {
    laws::options options;
    options.cases = 200;
    options.steps_max = 24;
    options.seed = phoenix::net::testing::random_seed();
    const auto report = laws::check_all(
        laws::subject<redis_value>{.mutate = random_change, .observe = visible_text}, options);
    BOOST_TEST(report.all_hold(), laws::to_string(report));
}

BOOST_AUTO_TEST_CASE(set_5_then_incr_is_6) {
    redis_value value;
    set(value, alice, "5");
    incr(value, alice);
    BOOST_TEST(text(value) == "6");
}

BOOST_AUTO_TEST_CASE(concurrent_set_100_and_incr_is_101) {
    redis_value mine;
    set(mine, alice, "7");
    incr(mine, alice, 3);
    redis_value theirs = mine;
    set(mine, alice, "100");
    incr(theirs, bob);
    exchange(mine, theirs);
    BOOST_TEST(text(mine) == "101");
}

BOOST_AUTO_TEST_CASE(an_unseen_incr_survives_del) {
    redis_value mine;
    incr(mine, alice, 10);
    redis_value theirs = mine;
    incr(theirs, bob, 2);
    del(mine, alice);
    BOOST_TEST((mine.visible() == redis_value::type::none));
    exchange(mine, theirs);
    BOOST_TEST(text(mine) == "2");
}

BOOST_AUTO_TEST_CASE(a_counter_of_0_exists_until_it_is_removed) {
    redis_value value;
    incr(value, alice, 1);
    incr(value, alice, -1);
    BOOST_TEST((value.visible() == redis_value::type::string));
    BOOST_TEST(text(value) == "0");
    del(value, bob);
    BOOST_TEST((value.visible() == redis_value::type::none));
}

BOOST_AUTO_TEST_CASE(a_text_hides_a_concurrent_counter) {
    redis_value mine;
    redis_value theirs;
    set(mine, alice, "tea");
    incr(theirs, bob);
    exchange(mine, theirs);
    BOOST_TEST(text(mine) == "tea");
    BOOST_TEST(!mine.string().number().has_value());
}

BOOST_AUTO_TEST_CASE(fields_merge_like_strings) {
    redis_value mine;
    hset(mine, alice, "f", "5");
    hincrby(mine, alice, "f", 1);
    BOOST_TEST(field(mine, "f") == "6");
    redis_value theirs = mine;
    hset(mine, alice, "f", "100");
    hincrby(theirs, bob, "f", 1);
    hincrby(theirs, bob, "g", 4);
    exchange(mine, theirs);
    BOOST_TEST(field(mine, "f") == "101");
    BOOST_TEST(field(mine, "g") == "4");
    BOOST_TEST(mine.field_count() == 2U);
    change(mine, alice, [](auto& value) { value.remove_field("g"); });
    BOOST_TEST(mine.field_count() == 1U);
    BOOST_TEST(!mine.field("g").exists());
}

BOOST_AUTO_TEST_CASE(the_set_command_replaces_known_content_of_all_types) {
    redis_value mine;
    sadd(mine, alice, "x");
    hset(mine, alice, "f", "1");
    hincrby(mine, alice, "g", 1);
    incr(mine, alice, 4);
    BOOST_TEST(mine.types() == 3U);
    set(mine, bob, "tea");
    BOOST_TEST(mine.types() == 1U);
    BOOST_TEST(text(mine) == "tea");
}

BOOST_AUTO_TEST_CASE(del_removes_only_content_that_it_has_seen) {
    redis_value mine;
    sadd(mine, alice, "x");
    redis_value theirs = mine;
    sadd(theirs, bob, "y");
    hincrby(theirs, bob, "g", 1);
    del(mine, alice);
    exchange(mine, theirs);
    BOOST_TEST(mine.set().size() == 1U);
    BOOST_TEST(mine.set().contains("y"));
    BOOST_TEST(field(mine, "g") == "1");
}

BOOST_AUTO_TEST_CASE(trap_additive_delta) {
    redis_value mine;
    const redis_value delta = incr(mine, alice, 3);
    redis_value theirs;
    theirs.join(delta);
    theirs.join(delta);
    BOOST_TEST(text(theirs) == "3");
}

BOOST_AUTO_TEST_CASE(trap_context_max_is_not_a_set) {
    // A replica that has received the second addition must still accept the first.
    redis_value mine;
    const redis_value first = sadd(mine, alice, "x");
    const redis_value second = sadd(mine, alice, "y");
    redis_value theirs;
    theirs.join(second);
    theirs.join(first);
    BOOST_TEST(theirs.set().size() == 2U);
}

BOOST_AUTO_TEST_CASE(trap_update_carries_superseded_dots) {
    // The second SET replaces the first, even if the second arrives earlier and has a lower timestamp.
    redis_value mine;
    const redis_value first = set(mine, alice, "old", 9);
    const redis_value second = set(mine, alice, "new", 1);
    redis_value theirs;
    theirs.join(second);
    theirs.join(first);
    BOOST_TEST(text(theirs) == "new");
}

BOOST_AUTO_TEST_CASE(trap_stale_peer_reinserts) {
    redis_value mine;
    const redis_value added = sadd(mine, alice, "x");
    srem(mine, alice, "x");
    mine.join(added);
    BOOST_TEST(mine.set().size() == 0U);
}

BOOST_AUTO_TEST_CASE(trap_remote_merge_keeps_own_delta) {
    redis_value mine;
    redis_value pending;
    mine.edit(alice, pending, [](auto& value) { (void)value.count(2); });
    redis_value elsewhere;
    mine.join(incr(elsewhere, bob, 5));
    mine.edit(alice, pending, [](auto& value) { (void)value.count(1); });
    redis_value theirs;
    theirs.join(pending);
    BOOST_TEST(text(theirs) == "3");
    BOOST_TEST(text(mine) == "8");
}

BOOST_AUTO_TEST_CASE(trap_node_id_reuse) {
    // After a restart, a node keeps its increments separate from those of its previous incarnation.
    redis_value mine;
    incr(mine, alice, 5);
    redis_value reborn;
    incr(reborn, {alice.node, alice.incarnation + 1}, 2);
    exchange(mine, reborn);
    BOOST_TEST(text(mine) == "7");
}

/// A DEL on a replica that has never seen the key removes nothing.
BOOST_AUTO_TEST_CASE(trap_remove_without_context) {
    redis_value blind;
    const redis_value removal = del(blind, bob);
    BOOST_TEST(removal.is_bottom());
    redis_value mine;
    incr(mine, alice);
    sadd(mine, alice, "x");
    mine.join(removal);
    BOOST_TEST(text(mine) == "1");
    BOOST_TEST(mine.set().size() == 1U);
}

/// An element stays removed if both replicas removed it, even if one of them added it again in between.
BOOST_AUTO_TEST_CASE(trap_present_in_both_still_removed) {
    redis_value mine;
    sadd(mine, alice, "x");
    redis_value theirs = mine;
    srem(mine, alice, "x");
    sadd(mine, alice, "x");
    srem(theirs, bob, "x");
    srem(mine, alice, "x");
    exchange(mine, theirs);
    BOOST_TEST(mine.set().size() == 0U);
}

BOOST_AUTO_TEST_CASE(trap_reset_remove_counter) {
    redis_value mine;
    const redis_value early = incr(mine, alice, 5);
    redis_value theirs = mine;
    mine.join(del(theirs, bob));
    mine.join(early);
    BOOST_TEST((mine.visible() == redis_value::type::none));
    const redis_value later = incr(mine, alice, 2);
    theirs.join(later);
    theirs.join(early);
    BOOST_TEST(text(theirs) == "2");
    BOOST_TEST((mine == theirs));
    // If two peers delete a counter at the same time, its value must be subtracted only once.
    redis_value third = theirs;
    mine.join(del(theirs, bob));
    mine.join(del(third, carol));
    incr(mine, alice, 1);
    BOOST_TEST(text(mine) == "1");
}

BOOST_AUTO_TEST_CASE(trap_canonical_bytes) {
    redis_value one;
    const redis_value a = hincrby(one, alice, "g", 1);
    const redis_value b = hset(one, alice, "f", "1");
    const redis_value c = incr(one, alice, 4);
    redis_value other;
    other.join(c);
    other.join(b);
    other.join(a);
    BOOST_TEST((crdt::encode(one) == crdt::encode(other)));
    BOOST_TEST((crdt::decode<redis_value>(crdt::encode(one)) == one));
}

/// A copy of a value shares no state with the original.
BOOST_AUTO_TEST_CASE(trap_context_alias_on_copy) {
    redis_value mine;
    sadd(mine, alice, "x");
    hincrby(mine, alice, "f", 1);
    redis_value copy = mine;
    del(mine, alice);
    BOOST_TEST(copy.set().contains("x"));
    BOOST_TEST(field(copy, "f") == "1");
    const redis_value& same = copy;
    copy = same; // self-assignment
    BOOST_TEST(field(copy, "f") == "1");
}

BOOST_AUTO_TEST_CASE(trap_map_type_conflict) {
    redis_value mine;
    redis_value theirs;
    redis_value third;
    set(mine, alice, "tea");
    sadd(theirs, bob, "x");
    hset(third, carol, "f", "1");
    redis_value first_two = mine;
    first_two.join(theirs);
    BOOST_TEST((first_two.visible() == redis_value::type::set));
    exchange(mine, theirs);
    exchange(theirs, third);
    mine.join(theirs);
    BOOST_TEST((mine == third));
    BOOST_TEST((mine.visible() == redis_value::type::hash));
    BOOST_TEST(mine.types() == 3U);
    BOOST_TEST(text(mine) == "tea");
    change(mine, alice, [](auto& value) { value.remove_field("f"); });
    BOOST_TEST((mine.visible() == redis_value::type::set));
}

BOOST_AUTO_TEST_CASE(a_sum_fits_into_64_bits_although_its_counter_does_not) {
    redis_value value;
    set(value, alice, "-2");
    incr(value, alice, INT64_MAX);
    incr(value, alice, 2);
    BOOST_TEST(text(value) == std::to_string(INT64_MAX));
    set(value, alice, "2");
    incr(value, alice, INT64_MIN);
    incr(value, alice, -2);
    BOOST_TEST(text(value) == std::to_string(INT64_MIN));
}

BOOST_AUTO_TEST_CASE(counting_fails_if_the_total_would_overflow) {
    redis_value value;
    incr(value, alice, INT64_MAX);
    incr(value, alice, INT64_MAX);
    BOOST_TEST(text(value) == "18446744073709551614");
    const redis_value before = value;
    change(value, alice, [](auto& editor) { BOOST_TEST(!editor.count(INT64_MAX)); });
    BOOST_TEST((value == before));
    incr(value, bob, INT64_MIN);
    BOOST_TEST(text(value) == std::to_string(INT64_MAX - 1));
}

BOOST_AUTO_TEST_CASE(the_plain_form_agrees_with_the_value) {
    const auto check = [](const redis_value& state, const redis_value& delta, bool is_plain_join) {
        const std::vector<std::byte> state_bytes = crdt::encode(state);
        const std::vector<std::byte> delta_bytes = crdt::encode(delta);
        redis_value joined = state;
        joined.join(delta);
        redis_value::plain_form form;
        redis_value::plain_form change;
        BOOST_TEST_REQUIRE(crdt::detail::read_plain(state_bytes, form));
        const bool is_plain = crdt::detail::read_plain(delta_bytes, change);
        redis_value unpacked = state;
        BOOST_TEST((is_plain && unpacked.join_plain(change)) == is_plain_join);
        BOOST_TEST((unpacked == (is_plain_join ? joined : state)));
        BOOST_TEST_REQUIRE((is_plain && form.join(change)) == is_plain_join);
        if (is_plain_join) {
            crdt::byte_writer found;
            crdt::byte_writer expected;
            crdt::detail::write_plain(found, form);
            form.write_content(found);
            expected.write_raw(crdt::encode(joined));
            joined.write_content(expected);
            BOOST_TEST((found.take() == expected.take()));
        }
    };
    redis_value string;
    set(string, alice, "tea");
    redis_value next = string;
    check(string, set(next, alice, "milk"), true);
    next = string;
    check(string, change(next, alice, [](auto& value) { value.set_string("milk", at(2), nullptr, 9); }),
          false);

    redis_value counter;
    change(counter, alice, [](auto& value) { value.start_anew(); });
    incr(counter, alice, 5);
    next = counter;
    check(counter, incr(next, alice, -2), true);
    // This delta also removes the renewal "never".
    next = counter;
    redis_value again = del(next, alice);
    again.join(incr(next, alice));
    check(counter, again, false);
}

BOOST_AUTO_TEST_CASE(the_slices_of_a_large_value_contain_all_of_its_parts) {
    redis_value mine;
    (void)incr(mine, alice, 5);
    (void)sadd(mine, alice, "tea");
    (void)hincrby(mine, bob, "", 1);
    for (std::size_t i = 0; i < crdt::unsliced_entries_max; ++i) {
        (void)hincrby(mine, bob, std::to_string(i), 3);
    }
    for (const auto purpose : {crdt::slice_purpose::transfer, crdt::slice_purpose::hash}) {
        BOOST_TEST(mine.is_large(purpose));
        redis_value theirs;
        for (crdt::slice_cursor at(purpose); !at.is_done;) {
            const redis_value part = mine.slice(at);
            BOOST_TEST(part.field_count() <= at.count);
            theirs.join(part);
        }
        BOOST_TEST((theirs == mine));
    }
}

BOOST_AUTO_TEST_CASE(the_slices_contain_the_reset_of_a_counter_that_was_overwritten_between_them) {
    for (const int counters : {0, 5000}) {
        redis_value mine;
        (void)hincrby(mine, bob, "visits", 7);
        for (int i = 0; i < counters; ++i) {
            (void)hincrby(mine, bob, std::to_string(i), 1);
        }
        for (int i = 0; i < 40; ++i) {
            (void)hset(mine, bob, std::to_string(i), "tea");
        }
        crdt::slice_cursor at(crdt::slice_purpose::transfer);
        redis_value theirs = mine.slice(at);
        (void)hset(mine, bob, "visits", "8");
        while (!at.is_done) {
            theirs.join(mine.slice(at));
        }
        BOOST_TEST((theirs == mine));
    }
}

BOOST_AUTO_TEST_CASE(many_counted_fields_are_tidied_in_place_and_freed_in_steps) {
    redis_value mine;
    for (int i = 0; i < 5000; ++i) {
        (void)hincrby(mine, bob, std::to_string(i), 3);
    }
    BOOST_TEST(!mine.has_garbage());
    (void)hset(mine, alice, "7", "tea");
    BOOST_TEST(redis_value(mine).has_garbage());
    BOOST_TEST(crdt::encode(mine.tidy(bob)).size() < 100U);
    crdt::slice_cursor cursor(crdt::slice_purpose::collect);
    const redis_value outline = mine.slice(cursor);
    BOOST_TEST(crdt::encode(outline).size() < 100U);
    mine.collect(outline, bob);
    BOOST_TEST((!mine.has_garbage() && mine.field_count() == 5000));

    crdt::reclaimer garbage;
    const crdt::reclaimer::scope deferring(garbage);
    mine = redis_value();
    while (garbage.free_some()) {
    }
    BOOST_TEST(garbage.steps() >= 8U);
}

BOOST_AUTO_TEST_CASE(states_that_look_the_same_to_clients_have_the_same_content) {
    const auto content = [](const redis_value& value) {
        crdt::byte_writer out;
        value.write_content(out);
        return std::vector<std::byte>(out.bytes().begin(), out.bytes().end());
    };
    redis_value lived;
    (void)incr(lived, alice, 5);
    (void)hincrby(lived, bob, "stock", 3);
    (void)sadd(lived, alice, "tea");
    BOOST_TEST(!content(lived).empty());
    (void)del(lived, bob);
    BOOST_TEST(!lived.is_bottom());
    BOOST_TEST(content(lived).empty());
    (void)lived.tidy(alice);
    // A write recreates the deleted key in `lived`. `fresh` gets only that write. Clients see no difference.
    redis_value fresh;
    fresh.join(sadd(lived, alice, "milk"));
    BOOST_TEST((lived != fresh));
    BOOST_TEST((content(lived) == content(fresh)));
    (void)incr(fresh, bob);
    BOOST_TEST((content(lived) != content(fresh)));
}

BOOST_AUTO_TEST_CASE(copies_differ_in_content_if_each_lacks_a_different_one_of_two_equal_increments) {
    const auto content_after_increment = [](const crdt::replica_id& by) {
        redis_value value;
        (void)incr(value, by, 5);
        crdt::byte_writer out;
        value.write_content(out);
        return out.take();
    };
    BOOST_TEST((content_after_increment({1, 10}) != content_after_increment({1, 11})));
    // This copy has only the second of two equal increments by one replica.
    redis_value both;
    (void)incr(both, {1, 10}, 5);
    crdt::byte_writer second;
    incr(both, {1, 10}, 5).write_content(second);
    BOOST_TEST((second.take() != content_after_increment({1, 10})));
}

BOOST_AUTO_TEST_CASE(a_value_that_never_had_a_deadline_is_encoded_without_one) {
    const crdt::replica_id here{1, 10};
    redis_value value;
    // The encoding: version, context (6 bytes), slots, count, dot (2), time (2), text (2).
    BOOST_TEST(crdt::encode(set(value, here, "5")).size() == 15U);
    BOOST_TEST(crdt::encode(change(value, here, [](auto& editor) {
                   editor.set_string("5", at(1), nullptr, 9);
               })).size() == 16U);
    redis_value counter;
    // The encoding: version, context (6 bytes), slots, count, dot (2), age, total.
    incr(counter, here);
    BOOST_TEST(crdt::encode(incr(counter, here)).size() == 13U);
    BOOST_TEST(crdt::encode(counter).size() == 13U);
    // start_anew() writes the renewal "never": count, dot (2), time, kind, covered strings.
    redis_value fresh;
    const redis_value started = change(fresh, here, [](auto& editor) {
        editor.start_anew();
        BOOST_TEST(editor.count(1));
    });
    BOOST_TEST(crdt::encode(started).size() == 19U);
}

BOOST_AUTO_TEST_CASE(unknown_slots_and_malformed_deadlines_are_refused_with_a_clear_error) {
    const auto refusal = [](std::vector<int> bytes) {
        std::vector<std::byte> raw;
        for (const int each : bytes) {
            raw.push_back(static_cast<std::byte>(each));
        }
        try {
            (void)crdt::decode<redis_value>(raw);
        } catch (const crdt::decode_error& refused) {
            return std::string(refused.what());
        }
        return std::string("taken");
    };
    const std::string slot = refusal({1, 1, 1, 1, 1, 0, 0, 64, 0});
    BOOST_TEST(slot.contains("found field 7, which a later release may know"), slot);
    // An empty slot must be left out of the encoding, and so must the deadline "never" of a string.
    BOOST_TEST(refusal({1, 1, 1, 1, 1, 0, 0, 32, 0}).contains("a field that is not empty"));
    BOOST_TEST(refusal({1, 1, 1, 1, 1, 0, 0, 1, 1, 0, 1, 5, 1, 0, 9}) == "taken");
    BOOST_TEST(refusal({1, 1, 1, 1, 1, 0, 0, 1, 1, 0, 1, 5, 1, 0, 0}).contains("a string with a deadline"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
