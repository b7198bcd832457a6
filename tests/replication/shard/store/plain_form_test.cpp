// The work on plain forms gives the same bytes and results as the general way, which decodes states.
#include <phoenix/crdt/strings.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/types.hpp>

#include "../../../net/random_seed.hpp"
#include "../../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <optional>
#include <random>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(plain_form_test)

namespace {

using plain_bytes = std::vector<std::byte>;
using numbers_value = replication::value<std::vector<int>>;
using text_value = replication::value<std::string>;

constexpr std::uint64_t plain_epoch = 1'800'000'000'000'000;

struct extended_counter : replication::counter {
    int extra = 0;
};

static_assert(crdt::detail::has_plain_form<stored_type<replication::counter>> &&
              crdt::detail::has_plain_form<stored_type<text_value>> &&
              !crdt::detail::has_plain_form<stored_type<replication::set<int>>> &&
              !crdt::detail::has_plain_form<extended_counter>);

void edit_randomly(crdt::resettable_counter_store::editor count, std::mt19937_64& random) {
    const auto amount = static_cast<std::int64_t>(random() % 200);
    random() % 4 == 0 ? count.decrement(amount) : count.increment(amount);
}

void edit_randomly(text_value::store_type::editor text, std::mt19937_64& random) {
    text.set(std::string(random() % 16 == 0 ? random() % 1100 : 20 + random() % 8, 't'),
             {plain_epoch + random() % 9});
}

void edit_randomly(numbers_value::store_type::editor numbers, std::mt19937_64& random) {
    numbers.set(std::vector<int>(random() % 4, 7), {plain_epoch + random() % 9});
}

/// Returns the deltas and some states of two writers, the first of which makes most changes.
template <class T>
std::vector<plain_bytes> random_messages(std::mt19937_64& random) {
    std::array<T, 2> states;
    std::vector<plain_bytes> messages;
    for (int step = 0; step < 20; ++step) {
        const std::size_t side = random() % 24 == 0 ? 1 : 0;
        const crdt::replica_id writer{node_id(1 + side), plain_epoch + side};
        T& state = states[side];
        T delta;
        do {
            if (const std::uint64_t choice = random() % 32; choice == 0) {
                delta.join(state.remove_all(writer));
            } else if (choice == 1) {
                delta.join(state.expire_at(writer, random() % 2 == 0 ? T::never : 100));
            } else if (choice == 2) {
                state.join(states[1 - side]);
            } else {
                state.update(writer, 0, delta, [&](auto& value, auto& part) {
                    crdt::edit(value, writer, part, [&](auto editor) { edit_randomly(editor, random); });
                });
            }
        } while (random() % 4 == 0);
        messages.push_back(crdt::encode(random() % 8 == 0 ? state : delta));
    }
    return messages;
}

template <class T>
void expect_state(const stored_object& object, const T& expected) {
    crdt::byte_writer state;
    crdt::byte_writer content;
    crdt::byte_writer expected_content;
    object.write_state(state);
    BOOST_TEST_REQUIRE((state.take() == crdt::encode(expected)));
    BOOST_TEST_REQUIRE(object.write_content(content) == !expected.is_removed());
    expected.write_content(expected_content);
    BOOST_TEST_REQUIRE((content.take() == expected_content.take()));
    BOOST_TEST_REQUIRE(object.is_removed() == expected.is_removed());
    BOOST_TEST_REQUIRE(object.has_garbage() == expected.has_garbage());
    BOOST_TEST_REQUIRE(object.deadline() == expected.deadline());
}

/// Messages are lost, repeated, reordered and damaged.
template <class Value>
void compare_joins() {
    using state = stored_type<Value>;
    const std::uint64_t seed = net::testing::random_seed();
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    std::mt19937_64 random(seed);
    type_registry types;
    types.add<Value>();
    const std::uint64_t type = types.at<state>().id();
    std::size_t joined_in_place = 0;
    for (int history = 0; history < 200; ++history) {
        const std::vector<plain_bytes> messages = random_messages<state>(random);
        object_store unpacked(types, {3, 1});
        object_store packed(types, {3, 1}, {.unpacked_objects_min = 0, .unpacked_objects_max = 0});
        state expected;
        for (std::size_t step = 0; step < messages.size(); ++step) {
            plain_bytes message = messages[random() % 16 == 0 ? random() % messages.size() : step];
            if (random() % 12 == 0) {
                message[random() % message.size()] = static_cast<std::byte>(random() % 4);
                message.resize(message.size() + random() % 8 / 6 - random() % 8 / 6);
            }
            try {
                expected.join(crdt::decode<state>(message));
            } catch (const crdt::decode_error&) {
                BOOST_REQUIRE_THROW(unpacked.join(type, "key", std::span(message)), crdt::decode_error);
                BOOST_REQUIRE_THROW(packed.join(type, "key", std::span(message)), crdt::decode_error);
                continue;
            }
            for (object_store* const each : {&unpacked, &packed}) {
                each->join(type, "key", std::span(message));
                expect_state(each->at(0), expected);
            }
            joined_in_place += packed.at(0).is_packed() ? 1U : 0U;
            packed.pack({});
            expect_state(packed.at(0), expected);
        }
    }
    BOOST_TEST(joined_in_place > 500U);
}

} // namespace

BOOST_AUTO_TEST_CASE(counters_join_like_decoded_states) {
    compare_joins<replication::counter>();
}

BOOST_AUTO_TEST_CASE(strings_join_like_decoded_states) {
    compare_joins<text_value>();
}

BOOST_AUTO_TEST_CASE(other_values_join_like_decoded_states) {
    compare_joins<numbers_value>();
}

BOOST_AUTO_TEST_CASE(a_string_that_is_overwritten_in_place_gives_the_bytes_of_one_that_is_replaced) {
    const std::uint64_t seed = net::testing::random_seed();
    std::mt19937_64 random(seed);
    crdt::or_map<int, crdt::causal_register_store<std::string>> in_place;
    crdt::or_map<int, crdt::causal_register_store<crdt::shared_string>> replaced;
    for (std::uint64_t step = 0; step < 500; ++step) {
        const crdt::replica_id writer{node_id(1 + random() % 2), 1};
        decltype(in_place) first;
        decltype(replaced) second;
        do {
            const auto key = static_cast<int>(random() % 3);
            const std::string text(random() % 40, 't');
            in_place.edit(writer, first,
                          [&](auto map) { map.update(key, [&](auto entry) { entry.set(text, {step}); }); });
            replaced.edit(writer, second, [&](auto map) {
                map.update(key, [&](auto entry) { entry.set(crdt::shared_string(text), {step}); });
            });
        } while (random() % 2 == 0);
        BOOST_TEST_REQUIRE((crdt::encode(in_place) == crdt::encode(replaced)), "seed " << seed);
        BOOST_TEST_REQUIRE((crdt::encode(first) == crdt::encode(second)), "seed " << seed);
    }
}

BOOST_AUTO_TEST_CASE(the_editor_of_a_counter_collects_the_join_of_the_single_deltas) {
    const std::uint64_t seed = net::testing::random_seed();
    std::mt19937_64 random(seed);
    crdt::resettable_counter edited;
    crdt::resettable_counter changed;
    for (int step = 0; step < 500; ++step) {
        const crdt::replica_id writer{node_id(1 + random() % 2), 1};
        crdt::resettable_counter collected;
        crdt::resettable_counter joined;
        edited.edit(writer, collected, [&](auto editor) {
            do {
                const auto amount = static_cast<std::int64_t>(random() % 3);
                if (const std::uint64_t choice = random() % 5; choice == 0) {
                    editor.reset();
                    joined.join(changed.remove_all(writer));
                } else {
                    choice % 2 == 0 ? editor.increment(amount) : editor.decrement(amount);
                    joined.join(choice % 2 == 0 ? changed.increment(writer, amount)
                                                : changed.decrement(writer, amount));
                }
            } while (random() % 4 != 0);
        });
        BOOST_TEST_REQUIRE((edited == changed && collected == joined), "seed " << seed);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
