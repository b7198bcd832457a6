// The object store: creation of objects, pending changes, and notification of observers.
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/error.hpp>

#include "../../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(object_store_test)

namespace {

using text_set = crdt::or_set<std::string>;

const crdt::replica_id self{1, 10};
const crdt::replica_id other{2, 20};

const type_registry& types() {
    static const type_registry made = [] {
        type_registry all;
        all.add<text_set>("set");
        all.add<crdt::pn_counter>("counter");
        return all;
    }();
    return made;
}

const object_type& sets() {
    return types().at<text_set>();
}

std::vector<std::byte> set_of(const std::vector<std::string>& elements) {
    text_set made;
    for (const std::string& each : elements) {
        made.add(other, each);
    }
    return crdt::encode(made);
}

void add(object_store& objects, const std::string& key, const std::string& element) {
    objects.edit<text_set>(key, [&](auto&& set) { set.add(element); });
}

std::vector<std::byte> pending_of(const object_store& objects, const std::string& key) {
    crdt::byte_writer out;
    objects.find_object(sets(), key)->write_pending(out);
    return {out.bytes().begin(), out.bytes().end()};
}

template <class Call>
std::error_code refusal_of(Call&& call) {
    try {
        call();
    } catch (const std::system_error& e) {
        return e.code();
    }
    return {};
}

struct listener final : change_observer {
    explicit listener(const object_store& of) : objects(of) {}

    void changed_locally(const stored_object& object) noexcept override { note("here", object); }

    void changed_remotely(const stored_object& object) noexcept override { note("elsewhere", object); }

    void note(const char* where, const stored_object& object) {
        told.push_back(std::string(where) + " " + std::string(object.key()) + " " +
                       std::to_string(objects.read<text_set>(object.key()).size()));
    }

    const object_store& objects;
    std::vector<std::string> told;
};

} // namespace

BOOST_AUTO_TEST_CASE(an_object_exists_from_its_first_change_on) {
    object_store objects(types(), self);
    BOOST_TEST(objects.find<text_set>("basket") == nullptr);
    BOOST_TEST(objects.read<text_set>("basket").empty());
    BOOST_TEST(objects.size() == 0U);
    add(objects, "basket", "tea");
    BOOST_TEST_REQUIRE(objects.find<text_set>("basket") != nullptr);
    BOOST_TEST(objects.read<text_set>("basket").contains("tea"));
    BOOST_TEST(objects.find_object(sets(), "basket") == &objects.at(0));
}

BOOST_AUTO_TEST_CASE(objects_of_different_types_can_share_a_key) {
    object_store objects(types(), self);
    add(objects, "name", "tea");
    objects.edit<crdt::pn_counter>("name", [](auto counter) { counter.increment(3); });
    BOOST_TEST(objects.size() == 2U);
    BOOST_TEST(objects.read<text_set>("name").size() == 1U);
    BOOST_TEST(objects.read<crdt::pn_counter>("name").value() == 3);
}

BOOST_AUTO_TEST_CASE(a_type_that_is_not_registered_cannot_be_opened) {
    object_store objects(types(), self);
    BOOST_TEST(
        (refusal_of([&] { (void)objects.read<crdt::or_set<std::uint16_t>>("key"); }) == errc::unknown_type));
    BOOST_TEST(objects.size() == 0U);
}

BOOST_AUTO_TEST_CASE(an_edit_that_throws_keeps_and_sends_its_changes_so_far) {
    object_store objects(types(), self);
    add(objects, "basket", "tea");
    objects.settle(*objects.sorted_pending()[0]);
    objects.sweep_pending();
    const std::uint64_t before = objects.changes();
    BOOST_CHECK_THROW(objects.edit<text_set>("basket",
                                             [](auto&& set) {
                                                 set.add("milk");
                                                 throw std::runtime_error("no more");
                                             }),
                      std::runtime_error);
    BOOST_TEST(objects.read<text_set>("basket").contains("milk"));
    BOOST_TEST(objects.changes() == before + 1);
    BOOST_TEST(objects.at(0).changed() == before + 1);
    BOOST_TEST(objects.pending() == 1U);
    const auto delta = crdt::decode<text_set>(pending_of(objects, "basket"));
    BOOST_TEST(delta.contains("milk"));
    BOOST_TEST(!delta.contains("tea"));
}

BOOST_AUTO_TEST_CASE(local_changes_with_long_keys_are_refused_and_create_no_object) {
    object_store objects(types(), self, {.key_bytes_max = 8, .clock = {}});
    add(objects, "12345678", "tea");
    BOOST_TEST((refusal_of([&] { add(objects, "123456789", "tea"); }) == errc::limit_exceeded));
    BOOST_TEST(objects.size() == 1U);
    BOOST_TEST(objects.pending() == 1U);
    BOOST_TEST(objects.find<text_set>("123456789") == nullptr);
    // Longer keys are accepted from other nodes, whose tuning.store.key_bytes_max may be higher.
    objects.join(sets().id(), "123456789", set_of({"tea"}));
    BOOST_TEST(objects.read<text_set>("123456789").contains("tea"));
    BOOST_TEST(objects.can_change(sets(), "12345678"));
    BOOST_TEST(!objects.can_change(sets(), "123456789"));
}

BOOST_AUTO_TEST_CASE(received_deltas_are_joined_and_not_pending) {
    object_store objects(types(), self);
    add(objects, "basket", "milk");
    BOOST_TEST((objects.join(sets().id(), "basket", set_of({"tea"})) == 0U));
    BOOST_TEST((objects.join(sets().id(), "shelf", set_of({"tea"})) == 1U));
    BOOST_TEST(objects.read<text_set>("basket").size() == 2U);
    BOOST_TEST(objects.pending() == 1U);
    BOOST_TEST(!crdt::decode<text_set>(pending_of(objects, "basket")).contains("tea"));
}

BOOST_AUTO_TEST_CASE(objects_of_an_unknown_type_are_skipped_and_the_type_is_recorded) {
    object_store objects(types(), self);
    BOOST_TEST(!objects.join(12345, "basket", set_of({"tea"})).has_value());
    BOOST_TEST(!objects.join_state(99, "basket", set_of({"tea"})).has_value());
    BOOST_TEST((objects.skipped_types() == std::vector<std::uint64_t>{99, 12345}));
    BOOST_TEST(objects.size() == 0U);
    BOOST_TEST(objects.changes() == 0U);
}

BOOST_AUTO_TEST_CASE(a_failed_join_does_not_create_an_object_or_occupy_a_place) {
    object_store objects(types(), self);
    const std::vector<std::byte> garbage(20, std::byte{0xee});
    BOOST_CHECK_THROW(objects.join(sets().id(), "basket", garbage), crdt::decode_error);
    BOOST_TEST(objects.size() == 0U);
    BOOST_TEST(objects.find<text_set>("basket") == nullptr);
    BOOST_TEST((objects.join(sets().id(), "basket", set_of({"tea"})) == 0U));
    BOOST_TEST(objects.read<text_set>("basket").contains("tea"));
}

BOOST_AUTO_TEST_CASE(a_failed_join_increments_the_change_counter_but_keeps_the_state) {
    object_store objects(types(), self);
    add(objects, "basket", "tea");
    const std::uint64_t before = objects.changes();
    BOOST_CHECK_THROW(objects.join(sets().id(), "basket", std::vector<std::byte>(20, std::byte{0xee})),
                      crdt::decode_error);
    BOOST_TEST(objects.size() == 1U);
    BOOST_TEST(objects.changes() == before + 1);
    BOOST_TEST(objects.read<text_set>("basket").size() == 1U);
}

BOOST_AUTO_TEST_CASE(joining_an_already_known_state_changes_nothing) {
    object_store objects(types(), self);
    BOOST_TEST((objects.join_state(sets().id(), "basket", set_of({"tea", "milk"})) == 0U));
    const std::uint64_t before = objects.changes();
    BOOST_TEST((objects.join_state(sets().id(), "basket", set_of({"tea"})) == std::nullopt));
    BOOST_TEST(objects.changes() == before);
    BOOST_TEST((objects.join_state(sets().id(), "basket", set_of({"tea", "milk", "salt"})) == 0U));
    BOOST_TEST(objects.changes() == before + 1);
}

BOOST_AUTO_TEST_CASE(observers_are_notified_of_an_edit_that_throws) {
    object_store objects(types(), self);
    listener hears(objects);
    objects.add_observer(hears);
    BOOST_CHECK_THROW(objects.edit<text_set>("basket",
                                             [](auto&& set) {
                                                 set.add("milk");
                                                 throw std::runtime_error("no more");
                                             }),
                      std::runtime_error);
    BOOST_TEST(hears.told == std::vector<std::string>{"here basket 1"}, boost::test_tools::per_element());
    objects.remove_observer(hears);
}

BOOST_AUTO_TEST_CASE(observers_are_notified_once_after_each_change) {
    object_store objects(types(), self);
    listener hears(objects);
    objects.add_observer(hears);
    objects.edit<text_set>("basket", [](auto&& set) {
        set.add("tea");
        set.add("milk");
    });
    objects.join(sets().id(), "basket", set_of({"salt"}));
    (void)objects.join_state(sets().id(), "shelf", set_of({"salt"}));
    (void)objects.join_state(sets().id(), "shelf", set_of({"salt"}));
    BOOST_CHECK_THROW(objects.join(sets().id(), "basket", std::vector<std::byte>(9, std::byte{0xee})),
                      crdt::decode_error);
    objects.remove_observer(hears);
    add(objects, "basket", "bread");
    const std::vector<std::string> expected{"here basket 2", "elsewhere basket 3", "elsewhere shelf 1"};
    BOOST_TEST(hears.told == expected, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(observers_are_notified_in_the_order_in_which_they_were_added) {
    object_store objects(types(), self);
    listener first(objects);
    listener second(objects);
    objects.add_observer(first);
    objects.add_observer(second);
    add(objects, "basket", "tea");
    objects.remove_observer(first);
    objects.join(sets().id(), "basket", set_of({"salt"}));
    BOOST_TEST(first.told == std::vector<std::string>{"here basket 1"}, boost::test_tools::per_element());
    const std::vector<std::string> expected{"here basket 1", "elsewhere basket 2"};
    BOOST_TEST(second.told == expected, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(a_restored_object_reuses_no_dots_even_if_a_removal_would_leave_some_alive) {
    using visits = crdt::resettable_counter;
    type_registry known;
    known.add<visits>("visits");
    object_store objects(known, self);
    visits theirs;
    objects.edit<visits>("home", [](auto&& counter) { counter.increment(1); });
    objects.settle(*objects.sorted_pending().front());
    objects.sweep_pending();
    theirs.join(objects.read<visits>("home"));
    (void)theirs.reset(other);
    objects.restore(known.at<visits>().id(), "home", crdt::encode(visits()));
    objects.edit<visits>("home", [](auto&& counter) { counter.increment(100); });
    theirs.join(objects.read<visits>("home"));
    BOOST_TEST(theirs.value() == 100);
}

BOOST_AUTO_TEST_CASE(restoring_an_object_replaces_its_state_and_notifies_observers_but_sends_nothing) {
    object_store objects(types(), self);
    listener hears(objects);
    objects.join(sets().id(), "basket", set_of({"damaged"}));
    add(objects, "basket", "mine");
    objects.add_observer(hears);
    const std::uint64_t before = objects.changes();
    BOOST_TEST(objects.restore(sets().id(), "basket", set_of({"tea"})) == 0U);
    BOOST_TEST(objects.restore(sets().id(), "shelf", set_of({"salt"})) == 1U);
    const text_set& basket = objects.read<text_set>("basket");
    BOOST_TEST(basket.size() == 2U);
    BOOST_TEST(basket.contains("tea"));
    // The object keeps its pending change, so that change still reaches the other nodes.
    BOOST_TEST(basket.contains("mine"));
    BOOST_TEST(objects.pending() == 1U);
    BOOST_TEST(crdt::decode<text_set>(pending_of(objects, "basket")).size() == 1U);
    const std::vector<std::string> expected{"elsewhere basket 2", "elsewhere shelf 1"};
    BOOST_TEST(hears.told == expected, boost::test_tools::per_element());
    // Restored states count as changes, so they are included when a peer later asks for the changes that it missed.
    BOOST_TEST(objects.table().find_changed(0, before) == 0U);
    BOOST_TEST(objects.table().find_changed(1, before) == 1U);
    BOOST_CHECK_THROW(objects.restore(sets().id(), "none", std::vector<std::byte>(9, std::byte{0xee})),
                      crdt::decode_error);
    BOOST_TEST(objects.size() == 2U);
    objects.remove_observer(hears);
}

BOOST_AUTO_TEST_CASE(publishing_makes_the_whole_state_pending) {
    object_store objects(types(), self);
    const std::size_t index = *objects.join(sets().id(), "basket", set_of({"tea", "milk"}));
    const std::uint64_t before = objects.changes();
    BOOST_TEST(objects.pending() == 0U);
    objects.publish(index, objects.at(index));
    objects.publish(index, objects.at(index));
    BOOST_TEST(objects.pending() == 1U);
    BOOST_TEST(objects.changes() > before);
    BOOST_TEST((crdt::decode<text_set>(pending_of(objects, "basket")) == objects.read<text_set>("basket")));
}

BOOST_AUTO_TEST_CASE(each_pending_object_is_listed_once_and_the_list_is_sorted_by_type_and_key) {
    object_store objects(types(), self);
    for (const char* key : {"c", "a", "b", "a"}) {
        add(objects, key, "tea");
        objects.change<crdt::pn_counter>(
            key, [](auto& counter, auto& here) { return counter.increment(here, 1); });
    }
    BOOST_TEST(objects.pending() == 6U);
    std::vector<std::pair<std::uint64_t, std::string>> names;
    for (const stored_object* each : objects.sorted_pending()) {
        names.emplace_back(each->type().id(), each->key());
    }
    BOOST_TEST(names.size() == 6U);
    BOOST_TEST(std::ranges::is_sorted(names));
}

BOOST_AUTO_TEST_CASE(sweep_pending_removes_settled_objects_from_the_list) {
    object_store objects(types(), self);
    add(objects, "a", "tea");
    add(objects, "b", "tea");
    objects.settle(*objects.sorted_pending()[0]);
    objects.sweep_pending();
    BOOST_TEST_REQUIRE(objects.pending() == 1U);
    BOOST_TEST(objects.sorted_pending()[0]->key() == "b");
    BOOST_TEST(crdt::decode<text_set>(pending_of(objects, "a")).is_bottom());
    add(objects, "a", "milk");
    BOOST_TEST(objects.pending() == 2U);
    BOOST_TEST(!crdt::decode<text_set>(pending_of(objects, "a")).contains("tea"));
}

BOOST_AUTO_TEST_CASE(objects_that_changed_after_a_given_change_are_found) {
    object_store objects(types(), self);
    for (int i = 0; i < 300; ++i) {
        add(objects, std::to_string(i), "tea");
    }
    const std::uint64_t since = objects.changes();
    BOOST_TEST(objects.table().find_changed(0, 0) == 0U);
    BOOST_TEST(objects.table().find_changed(7, 0) == 7U);
    BOOST_TEST(objects.table().find_changed(0, since) >= objects.indices());
    add(objects, "130", "milk");
    objects.join(sets().id(), "131", set_of({"milk"}));
    add(objects, "299", "milk");
    BOOST_TEST(objects.table().find_changed(0, since) == 130U);
    BOOST_TEST(objects.table().find_changed(131, since) == 131U);
    BOOST_TEST(objects.table().find_changed(132, since) == 299U);
    BOOST_TEST(objects.table().find_changed(0, since + 2) == 299U);
    BOOST_TEST(objects.table().find_changed(300, since) >= objects.indices());
}

BOOST_AUTO_TEST_CASE(relocating_an_object_keeps_its_place_and_state_and_does_not_count_as_a_change) {
    object_store objects(types(), self);
    const std::size_t index = *objects.join(sets().id(), "basket", set_of({"tea", "rum"}));
    const stored_object* const before = &objects.at(index);
    const auto old = objects.relocate(index);
    BOOST_TEST((old.get() == before && objects.find_object(sets(), "basket") == &objects.at(index)));
    BOOST_TEST((&objects.at(index) != before && objects.at(index).index() == index));
    BOOST_TEST(objects.at(index).changed() == objects.changes());
    BOOST_TEST(objects.pending() == 0U);
    objects.join(sets().id(), "basket", set_of({"tea"}));
    BOOST_TEST(objects.read<text_set>("basket").size() == 2U);
}

BOOST_AUTO_TEST_CASE(an_object_with_unsent_changes_is_not_relocated) {
    object_store objects(types(), self);
    add(objects, "basket", "tea");
    BOOST_TEST((objects.relocate(0) == nullptr));
}

BOOST_AUTO_TEST_CASE(a_relocated_object_does_not_reuse_the_dots_of_a_forgotten_object) {
    object_store objects(types(), self);
    const auto send = [&] {
        objects.settle(*objects.sorted_pending().front());
        objects.sweep_pending();
        objects.dots().close();
    };
    add(objects, "basket", "tea");
    objects.remove(0);
    text_set removed = objects.read<text_set>("basket");
    send();
    BOOST_TEST(objects.collect(0));
    objects.join(sets().id(), "basket", set_of({"rum"}));
    BOOST_TEST((objects.relocate(0) != nullptr));
    add(objects, "basket", "tea");
    removed.join(objects.read<text_set>("basket"));
    BOOST_TEST(removed.contains("tea"));
}

BOOST_AUTO_TEST_CASE(stamps_follow_the_given_wall_time_and_never_go_back) {
    object_store objects(types(), self);
    objects.set_wall_time(5'000'000);
    BOOST_TEST(objects.wall_time() == 5'000'000U);
    const crdt::timestamp first = objects.stamp();
    BOOST_TEST(first.wall_us == 5'000'000U);
    const crdt::timestamp second = objects.stamp();
    BOOST_TEST((second > first));
    objects.set_wall_time(4'000'000);
    const crdt::timestamp third = objects.stamp();
    BOOST_TEST((third > second));
    objects.set_wall_time(6'000'000);
    BOOST_TEST(objects.stamp().wall_us == 6'000'000U);
}

BOOST_AUTO_TEST_CASE(a_watermark_removes_only_the_dots_in_it_that_the_other_side_has_not_seen) {
    crdt::dot_vector mark;
    mark.advance(other, 2);
    const crdt::dot_vector* const own[] = {&mark};
    object_store objects(types(), self);
    const auto size_of = [&](const char* key) {
        return objects.read<text_set>(key).size();
    };
    objects.join_state(sets().id(), "theirs", set_of({"tea", "rum", "gin"}));
    BOOST_TEST(objects.join_state(sets().id(), "theirs", set_of({"tea"}), {.theirs = &mark}).has_value());
    BOOST_TEST((size_of("theirs") == 2U && !objects.read<text_set>("theirs").contains("rum")));
    BOOST_TEST(objects.sweep(0, mark));
    BOOST_TEST(!objects.sweep(0, mark));
    BOOST_TEST((size_of("theirs") == 1U && objects.read<text_set>("theirs").contains("gin")));

    objects.join_state(sets().id(), "own", set_of({"tea"}));
    objects.join_state(sets().id(), "own", set_of({"tea", "rum", "gin"}), {.own = own});
    BOOST_TEST(
        !objects.join_state(sets().id(), "forgotten", set_of({"tea", "rum"}), {.own = own}).has_value());
    BOOST_TEST(objects.size() == 2U);
    BOOST_TEST((size_of("own") == 2U && !objects.read<text_set>("own").contains("rum")));
}

BOOST_AUTO_TEST_CASE(dots_rise_with_each_batch_and_leave_no_holes_in_a_context) {
    object_store objects(types(), self);
    for (const char* const key : {"first", "second", "third", "first"}) {
        add(objects, key, "tea");
        const std::uint64_t floor = objects.dots().floor;
        BOOST_TEST(objects.read<text_set>(key).context().max(self) == floor + 1);
        BOOST_TEST(objects.dots().close() == floor + 1);
    }
    BOOST_TEST(objects.read<text_set>("first").context().floor(self) == 4U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
