// Views of the keys of a raft::kv.
#include <phoenix/replication/raft/kv.hpp>

#include "lab.hpp"

#include <optional>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(kv_views)

struct kv_thread {
    explicit kv_thread(std::size_t voters = 1)
        : thread(expecting(voters),
                 quiet({.before_run = [this](node& self) { store = self.open_kv("settings"); }})) {}

    [[nodiscard]] static node_options expecting(std::size_t voters) {
        node_options options = options_of(1);
        options.bootstrap_expect = voters;
        options.bootstrap_delay = 0s;
        return options;
    }

    void commit(const raft::kv::transaction& steps) {
        thread.call([&](node&) { return store->commit(steps, 1min); }).get().throw_if_failed();
    }

    std::optional<raft::kv> store;
    node_thread thread;
};

BOOST_AUTO_TEST_CASE(views_show_the_present_keys_and_then_changes_removals_and_expiry) {
    kv_thread here;
    here.commit(raft::kv::transaction().put("route:a", "1").put("route:b", "").put("other", "x"));
    const table_view<std::string> routes = here.thread.view_of_prefix(*here.store, "route:");
    const auto one = here.thread.view_of(*here.store, "route:a");
    BOOST_TEST((routes->size() == 2 && routes->get("route:a") == "1" && routes->contains("route:b")));
    const pinned<std::string> first = one.read();
    BOOST_TEST((first.exists() && *first == "1"));
    const std::string& copied = routes->get("route:a");

    here.commit(raft::kv::transaction().remove("route:a").put("route:ab", "2"));
    BOOST_TEST(eventually([&] { return routes->get("route:ab") == "2" && !one.read().exists(); }));
    BOOST_TEST((!routes->contains("route:a") && copied == "1"));
    here.commit(raft::kv::transaction().put("route:b", "brief", expiry::after(20ms)));
    BOOST_TEST(eventually([&] { return routes->size() == 1; }));
}

BOOST_AUTO_TEST_CASE(a_view_never_shows_a_part_of_a_transaction) {
    kv_thread here;
    here.commit(raft::kv::transaction().put("n:first", "0").put("n:second", "0"));
    const table_view<std::string> numbers = here.thread.view_of_prefix(*here.store, "n:");
    constexpr int last = 300;
    auto reader = std::async(std::launch::async, [&] {
        bool is_whole = true;
        const bool has_ended = eventually([&] {
            const auto state = numbers.read();
            is_whole = is_whole && state.get("n:first") == state.get("n:second");
            return state.get("n:first") == std::to_string(last);
        });
        return has_ended && is_whole;
    });
    for (int number = 1; number <= last; ++number) {
        const std::string text = std::to_string(number);
        here.commit(raft::kv::transaction().put("n:first", text).put("n:second", text));
    }
    BOOST_TEST(reader.get());
}

BOOST_AUTO_TEST_CASE(a_node_that_has_never_had_the_data_opens_no_empty_view) {
    kv_thread here(3);
    BOOST_TEST(error_of([&] { return here.thread.view_of_prefix(*here.store, "route:", 20ms); }) ==
               errc::unavailable);
}

BOOST_AUTO_TEST_CASE(the_nodes_own_thread_cannot_open_a_view) {
    kv_thread here;
    const auto open = [&](node&) {
        return error_of([&] { return here.thread.view_of(*here.store, "key"); });
    };
    BOOST_TEST(here.thread.call(open).get() == errc::invalid_request);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
