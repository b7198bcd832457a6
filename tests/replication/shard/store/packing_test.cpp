// The compact form of objects: it saves memory, and changes no result.
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/types.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../../net/heap_in_use.hpp"
#include "../../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <random>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(packing_test)

namespace {

using namespace std::chrono_literals;
using timed_set = stored_type<replication::set<std::string>>;
using timed_counter = stored_type<replication::counter>;
using encoding = std::vector<std::byte>;

/// Takes eight bytes, like a real one.
constexpr std::uint64_t packing_incarnation = 1'800'000'000'000'000;

const type_registry& packed_types() {
    static const type_registry made = [] {
        type_registry all;
        all.add<replication::counter>();
        all.add<replication::set<std::string>>();
        return all;
    }();
    return made;
}

encoding encoding_of(const stored_object& object) {
    crdt::byte_writer out;
    object.write_state(out);
    return out.take();
}

std::size_t count_unpacked(const object_store& objects) {
    std::size_t count = 0;
    for (std::size_t index = 0; index < objects.indices(); ++index) {
        const stored_object* const object = objects.table().find_at(index);
        count += object != nullptr && !object->is_packed() ? 1U : 0U;
    }
    return count;
}

struct packing_store : object_store {
    packing_store(std::size_t least, std::size_t most, node_id id = 1)
        : object_store(packed_types(), {id, packing_incarnation},
                       {.clock = {}, .unpacked_objects_min = least, .unpacked_objects_max = most}) {}

    template <class T, class Edit>
    void update(const std::string& key, Edit function) {
        change<T>(key, [&](T& all, const crdt::replica_id& here) {
            T delta;
            all.update(here, 0, delta,
                       [&](auto& state, auto& part) { crdt::edit(state, here, part, function); });
            return delta;
        });
    }

    void count(std::size_t key) {
        update<timed_counter>(std::to_string(key), [](auto hits) { hits.increment(); });
    }

    void add(const std::string& key, const std::string& element) {
        update<timed_set>(key, [&](auto all) { all.add(element); });
    }

    void send(object_store* to = nullptr) {
        for (stored_object* const each : sorted_pending()) {
            if (to != nullptr) {
                crdt::byte_writer delta;
                each->write_pending(delta);
                to->join(each->type().id(), each->key(), delta.bytes());
            }
            settle(*each);
        }
        sweep_pending();
        dots().close();
    }

    void rest() {
        send();
        while (pack(now) <= now) {
        }
    }

    /// Returns the results of all functions that read an object.
    [[nodiscard]] encoding describe() const {
        crdt::byte_writer out;
        for (std::size_t index = 0; index < indices(); ++index) {
            if (const stored_object* const object = table().find_at(index)) {
                crdt::byte_writer visible;
                crdt::byte_writer digest;
                out.write_string(object->key());
                for (const bool each :
                     {object->write_content(visible), object->write_digest(1, digest), object->is_removed(),
                      object->has_garbage(), object->is_expired(50)}) {
                    crdt::write_value(out, each);
                }
                out.write_raw(visible.bytes());
                out.write_raw(digest.bytes());
                out.write_varint(object->changed());
                out.write_varint(object->deadline());
                object->write_state(out);
                object->write_pending(out);
            }
        }
        return out.take();
    }

    net::monotonic_time now{};
};

/// Takes a copy of the generator, so that the same step can be repeated on other stores.
void take_step(std::array<packing_store, 2>& both, std::minstd_rand random) {
    const std::size_t side = random() % 2;
    packing_store& own = both[side];
    packing_store& peer = both[1 - side];
    const std::string key(random() % 2 * 40, 'k');
    const std::string element(random() % 16 == 0 ? stored_object::packed_bytes_max : random() % 2, 'e');
    const std::size_t index = random() % 4;
    const stored_object* const object = own.table().find_at(index);
    switch (random() % (object != nullptr ? 11 : 6)) {
    case 0:
        return own.count(index % 2);
    case 1:
        return own.add(key, element);
    case 2:
        return own.update<timed_set>(key, [&](auto all) { all.remove(element); });
    case 3:
        return own.change<timed_set>(
            key, [&](timed_set& all, const auto& here) { return all.expire_at(here, 1 + random() % 100); });
    case 4:
        return static_cast<void>(own.find<timed_set>(key));
    case 5:
        return own.send(&peer);
    case 6:
        return own.remove(index);
    case 7:
        return own.publish(index, *object);
    case 8:
        return static_cast<void>(peer.join_state(object->type().id(), object->key(), encoding_of(*object)));
    default:
        own.send(&peer);
        peer.send(&own);
        own.pack(own.now);
        if (!own.collect(index)) {
            own.tidy(index);
        }
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(compact_and_full_forms_give_equal_bytes_and_results_on_random_histories) {
    std::size_t packed = 0;
    for (unsigned seed = 1; seed <= 10; ++seed) {
        std::mt19937 random(seed);
        std::array<packing_store, 2> compact{packing_store(0, 0, 1), packing_store(1, 1, 2)};
        std::array<packing_store, 2> full{packing_store(9, 9, 1), packing_store(9, 9, 2)};
        for (int step = 0; step < 300; ++step) {
            const std::minstd_rand choices(random());
            take_step(compact, choices);
            take_step(full, choices);
            for (const std::size_t side : {0U, 1U}) {
                compact[side].pack({});
                BOOST_TEST_REQUIRE((compact[side].describe() == full[side].describe()),
                                   "seed " << seed << ", step " << step);
                packed += compact[side].size() - count_unpacked(compact[side]);
            }
        }
    }
    BOOST_TEST(packed > 6000U);
}

BOOST_AUTO_TEST_CASE(a_packed_part_is_published_without_the_rest_of_its_object) {
    packing_store own(0, 0, 1);
    packing_store other(0, 0, 2);
    own.count(0);
    other.count(0);
    other.send(&own);
    own.rest();
    other.rest();
    BOOST_TEST_REQUIRE(other.at(0).is_packed());
    own.publish(0, other.at(0));
    crdt::byte_writer published;
    own.at(0).write_pending(published);
    BOOST_TEST((published.take() == encoding_of(other.at(0))));
}

BOOST_AUTO_TEST_CASE(a_store_that_is_never_packed_creates_no_packed_objects) {
    packing_store writer(0, 0, 1);
    packing_store deltas(0, 0, 2);
    writer.count(0);
    writer.send(&deltas);
    BOOST_TEST(count_unpacked(deltas) == 1U);
    deltas.rest();
    writer.count(1);
    writer.send(&deltas);
    BOOST_TEST(count_unpacked(deltas) == 0U);
}

BOOST_AUTO_TEST_CASE(the_working_set_grows_only_if_that_avoids_conversions) {
    packing_store objects(10, 300);
    const auto count_all = [&](std::size_t keys, int rounds) {
        for (std::size_t each = 0; each < keys * rounds; ++each) {
            objects.count(each % keys);
            objects.rest();
        }
    };
    count_all(1000, 3);
    BOOST_TEST(count_unpacked(objects) == 10U);
    std::mt19937 random(1);
    for (int each = 0; each < 3000; ++each) {
        objects.count(random() % 1000);
        objects.rest();
    }
    BOOST_TEST(count_unpacked(objects) < 30U);
    count_all(200, 4);
    for (std::size_t index = 0; index < 200; ++index) {
        BOOST_TEST_REQUIRE(!objects.at(index).is_packed());
    }
    count_all(290, 4);
    count_all(400, 4);
    BOOST_TEST(count_unpacked(objects) <= 300U);
    for (net::monotonic_time due = objects.now; due != net::no_deadline; due = objects.pack(objects.now)) {
        objects.now = due;
    }
    BOOST_TEST(count_unpacked(objects) == 10U);
    for (std::size_t index = 1000; index-- > 0;) {
        objects.remove(objects.use(objects.at(index)).index());
        objects.rest();
    }
    BOOST_TEST(count_unpacked(objects) == 10U);
}

BOOST_AUTO_TEST_CASE(an_object_in_constant_use_stays_unpacked_during_a_load) {
    packing_store objects(10, 10);
    for (std::size_t key = 1; key < 100; ++key) {
        objects.count(0);
        objects.count(key);
        objects.rest();
        BOOST_TEST_REQUIRE((key < 20 || !objects.at(0).is_packed()));
    }
}

BOOST_AUTO_TEST_CASE(a_backlog_is_packed_in_several_calls) {
    packing_store objects(0, 0);
    for (std::size_t key = 0; key < 2000; ++key) {
        objects.count(key);
    }
    BOOST_TEST((objects.pack(objects.now) == net::no_deadline));
    objects.send();
    BOOST_TEST((objects.pack(objects.now) == objects.now));
    objects.rest();
    BOOST_TEST(count_unpacked(objects) == 0U);
}

BOOST_AUTO_TEST_CASE(an_object_is_not_packed_while_it_is_large_or_has_unsent_changes) {
    packing_store objects(0, 0);
    const std::string large(stored_object::packed_bytes_max, 'x');
    objects.add("basket", "tea");
    while (objects.pack(objects.now) <= objects.now) {
    }
    BOOST_TEST(!objects.at(0).is_packed());
    objects.add("basket", large);
    objects.rest();
    BOOST_TEST(!objects.at(0).is_packed());
    objects.update<timed_set>("basket", [&](auto all) { all.remove(large); });
    objects.rest();
    BOOST_TEST(objects.at(0).is_packed());
}

BOOST_AUTO_TEST_CASE(reads_keep_fewer_objects_unpacked_if_these_are_larger) {
    packing_store objects(40, 40);
    for (std::size_t key = 0; key < 100; ++key) {
        objects.count(key);
    }
    for (std::size_t each = 0; each < 4000; ++each) {
        objects.add("set " + std::to_string(each / 100), std::to_string(each % 100));
    }
    objects.rest();
    BOOST_TEST(count_unpacked(objects) == 40U);
    // The second read of a set shows that it is in demand.
    for (std::size_t each = 0; each < 120; ++each) {
        BOOST_TEST(objects.read<timed_set>("set " + std::to_string(each / 3)).value().size() == 100U);
        objects.rest();
    }
    BOOST_TEST(count_unpacked(objects) <= 10U);
}

BOOST_AUTO_TEST_CASE(relocating_leaves_objects_packed) {
    packing_store objects(0, 0);
    objects.add("basket", "tea");
    objects.rest();
    const encoding before = objects.describe();
    BOOST_TEST((objects.relocate(0) == nullptr));
    BOOST_TEST((objects.at(0).is_packed() && objects.describe() == before));
}

BOOST_AUTO_TEST_CASE(a_packed_object_with_unreadable_bytes_has_other_content_and_can_be_restored) {
    packing_store objects(0, 0);
    objects.add("basket", "tea");
    objects.rest();
    const stored_object& object = objects.at(0);
    const encoding state = encoding_of(object);
    crdt::byte_writer before;
    crdt::byte_writer after;
    object.write_content(before);
    // The state follows the key.
    std::fill_n(const_cast<char*>(object.key().data()) + object.key().size(), 8, '\xff');
    object.write_content(after);
    BOOST_TEST((before.take() != after.take()));
    BOOST_CHECK_THROW((void)objects.find<timed_set>("basket"), crdt::decode_error);
    objects.restore(object.type().id(), "basket", state);
    BOOST_TEST(objects.read<timed_set>("basket").value().contains("tea"));
}

BOOST_AUTO_TEST_CASE(memory_per_key) {
    constexpr std::size_t keys = 3000;
    packing_store objects(0, 0);
    const std::size_t before = net::testing::heap_in_use_bytes();
    for (std::size_t key = 0; key < keys; ++key) {
        objects.count(key);
        objects.rest();
    }
    BOOST_TEST(net::testing::heap_in_use_bytes() < before + keys * 72);
}

BOOST_AUTO_TEST_CASE(a_changed_object_returns_to_its_block) {
    packing_store objects(0, 0);
    objects.count(0);
    objects.rest();
    const stored_object* const block = &objects.at(0);
    objects.count(0);
    objects.rest();
    BOOST_TEST(&objects.at(0) == block);
}

BOOST_AUTO_TEST_CASE(memory_returns_after_scattered_objects_were_erased) {
    constexpr std::size_t keys = 6000;
    packing_store objects(0, 0);
    const std::string element(200, 'e');
    for (std::size_t key = 0; key < keys; ++key) {
        objects.add(std::to_string(key), element);
        objects.rest();
    }
    const std::size_t full = net::testing::heap_in_use_bytes();
    for (std::size_t index = 0; index < keys; ++index) {
        if (index % 10 != 0) {
            objects.remove(index);
            objects.send();
            BOOST_TEST_REQUIRE(objects.collect(index));
        } else if (index % 100 == 0) {
            // The block of an unpacked object may move, too.
            static_cast<void>(objects.unpack(index));
            objects.publish(index, objects.at(index));
            objects.pack(objects.now);
        }
    }
    objects.rest();
    BOOST_TEST(net::testing::heap_in_use_bytes() + keys * element.size() * 8 / 10 < full);
    for (std::size_t key = 0; key < keys; key += 10) {
        BOOST_TEST_REQUIRE(objects.read<timed_set>(std::to_string(key)).value().contains(element));
    }
}

BOOST_AUTO_TEST_CASE(states_with_any_prefixes_and_repeats_keep_their_bytes) {
    std::mt19937 random(1);
    type_registry types;
    types.add<crdt::grow_set<std::string>>();
    const std::uint64_t type = types.all().front()->id();
    object_store objects(types, {1, 1}, {.unpacked_objects_min = 0, .unpacked_objects_max = 0});
    std::vector<encoding> states;
    for (std::size_t index = 0; index < 2000; ++index) {
        std::string text;
        for (std::size_t parts = random() % 12; parts > 0; --parts) {
            text.append(random() % 8 == 0 ? random() % 300 : random() % 3, 'x');
            text.append(7, static_cast<char>(0x80 + random() % (1 + index % 2 * 100))).push_back('\1');
        }
        crdt::grow_set<std::string> state;
        static_cast<void>(state.add({1, 1}, text));
        const std::string key = std::to_string(index) + std::string(random() % 300, 'k');
        objects.join(type, key, std::span(states.emplace_back(crdt::encode(state))));
        objects.pack({});
        BOOST_TEST_REQUIRE(objects.at(index).key() == key);
        BOOST_TEST_REQUIRE(objects.at(index).is_packed() ==
                           (states.back().size() <= stored_object::packed_bytes_max &&
                            key.size() <= stored_object::packed_key_bytes_max));
    }
    for (std::size_t index = 0; index < states.size(); ++index) {
        BOOST_TEST_REQUIRE((encoding_of(objects.at(index)) == states[index]));
    }
}

BOOST_AUTO_TEST_CASE(nodes_keep_objects_packed_through_transfers_repairs_and_restarts) {
    test_cluster here;
    const auto start = [&](node_id id) -> test_node& {
        node_options settings = test_cluster::options(id, {"10.0.0.1:7000"});
        settings.directory = "/";
        settings.tuning.store.unpacked_objects_min = 4;
        test_node& added = here.add(settings);
        added.types = packed_types();
        here.world.run_for(3s);
        return added;
    };
    const test_node& one = start(1);
    for (int key = 0; key < 100; ++key) {
        one->open<replication::counter>(std::to_string(key)).update([](auto hits) { hits.increment(); });
    }
    const test_node& two = start(2);
    here.restart(two);
    here.world.run_for(3s);
    one->admin().repair_now();
    here.world.run_for(3s);
    BOOST_TEST(unstable::objects(*two).size() == 100U);
    BOOST_TEST(count_unpacked(unstable::objects(*one)) == 4U);
    BOOST_TEST(count_unpacked(unstable::objects(*two)) == 4U);

    // The object is packed again before it expires, and the callback changes it.
    auto first = one->open<replication::counter>("0");
    first.expire_after(90s);
    here.world.run_for(1s);
    for (int each = 3; each < 60; ++each) {
        BOOST_TEST(one->open<replication::counter>(std::to_string(each % 19 + 1))->value() == 1);
        unstable::objects(*one).pack({});
    }
    std::int64_t seen = 0;
    const subscription watching = one->on_any_change([&](const replication::change& event) {
        if (event.is_expired) {
            first.update([](auto hits) { hits.increment(7); });
            seen = event.state<replication::counter>()->value();
        }
    });
    here.world.run_for(85s);
    BOOST_TEST(unstable::objects(*one).at(0).is_packed());
    here.world.run_for(10s);
    BOOST_TEST(seen == 7);
}

BOOST_AUTO_TEST_CASE(packed_objects_count_with_their_packed_size_towards_the_memory_limit) {
    test_cluster here;
    node_options settings = test_cluster::options(1);
    settings.memory_max = 16UL << 20;
    settings.tuning.store.unpacked_objects_min = 0;
    settings.tuning.gc.interval = 10s;
    test_node& one = here.add(settings);
    one.types = packed_types();
    here.world.run_for(2s);
    for (int key = 0; !unstable::objects(*one).is_memory_full(); ++key) {
        one->open<replication::counter>(std::to_string(key)).update([](auto hits) { hits.increment(); });
        if (key == 0) {
            // The node measures its objects now, and not again during this test.
            here.world.run_for(100ms);
        }
    }
    here.world.run_for(100ms);
    BOOST_TEST(!unstable::objects(*one).is_memory_full());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
