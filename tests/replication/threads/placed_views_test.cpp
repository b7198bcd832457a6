// Views of the objects of a keyspace.
#include <phoenix/replication/keyspace.hpp>

#include "lab.hpp"

#include <optional>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(placed_views)

struct placed_thread {
    explicit placed_thread(const node_options& options)
        : thread(options, quiet({.before_run = [this](node& self) { open(self); }})) {}

    void open(node& self) {
        space = &self.open_keyspace({.name = "hits", .shards = 2, .factor = 1, .is_cache = true});
        add = space->define<counter, std::uint32_t>(
            "add", [](auto count, std::uint32_t amount) { count.increment(amount); });
    }

    void count(const std::string& key) {
        const auto write = [&](node&) {
            return space->update(add.value(), key, 1, call_options(consistency_level::all, 1min));
        };
        thread.call(write).get().throw_if_failed();
    }

    keyspace* space = nullptr;
    std::optional<keyspace_operation<counter, std::uint32_t>> add;
    node_thread thread;
};

BOOST_AUTO_TEST_CASE(views_follow_an_object_on_its_replica_and_on_another_node) {
    const auto as_member = [](node_options options) {
        options.members = {1, 2};
        options.life.handover_max = 20ms;
        return options;
    };
    placed_thread first(as_member(options_of(1)));
    placed_thread second(as_member(options_beside(first.thread)));
    first.count("hits:ann");
    std::int64_t expected = 1;
    for (placed_thread* const each : {&first, &second}) {
        const view<counter> one = each->thread.view_of<counter>(*each->space, "hits:ann");
        const prefix_view<counter> all = each->thread.view_of_prefix<counter>(*each->space, "hits:");
        BOOST_TEST(one->value() == expected);
        BOOST_TEST(all->get("hits:ann").value() == expected);
        second.count("hits:ann");
        ++expected;
        BOOST_TEST(
            eventually([&] { return one->value() == expected && all->get("hits:ann").value() == expected; }));
    }
}

BOOST_AUTO_TEST_CASE(a_view_opens_with_all_slices_of_a_large_collection) {
    using numbers = set<int>;
    constexpr int count = 5000;
    node_options options = options_of(1);
    options.members = {1};
    std::optional<keyspace_operation<numbers, int>> add_up_to;
    keyspace* space = nullptr;
    node_thread one(options, quiet({.before_run = [&](node& self) {
                        space =
                            &self.open_keyspace({.name = "sets", .shards = 2, .factor = 1, .is_cache = true});
                        add_up_to = space->define<numbers, int>("add", [](auto all, int last) {
                            for (int number = 1; number <= last; ++number) {
                                all.add(number);
                            }
                        });
                    }}));
    const auto add = [&](int last) {
        const auto write = [&](node&) {
            return space->update(*add_up_to, "large", last, call_options(consistency_level::all, 1min));
        };
        one.call(write).get().throw_if_failed();
    };
    add(count);
    const view<numbers> single = one.view_of<numbers>(*space, "large");
    const prefix_view<numbers> all = one.view_of_prefix<numbers>(*space, "l");
    BOOST_TEST((single->size() == count && all->get("large").size() == count));
    add(count + 1);
    BOOST_TEST(eventually([&] { return single->size() > count && all->get("large").size() > count; }));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
