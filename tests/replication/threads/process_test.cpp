// A node_thread in a process that loads plugins, or that forks.
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/unstable.hpp>

#include "lab.hpp"
#include "plugin/plugin.hpp"

#include <csignal>
#include <optional>

#include <sys/wait.h>
#include <unistd.h>

namespace phoenix::replication::testing {

namespace {

struct anonymous_state {
    agents::field<int> load{agents::policy::local};
};

enum class anonymous_note : int {};

/// Returns true if `check` returns true in a forked child, within ten seconds.
template <class Check>
bool holds_in_child(Check check) {
    const pid_t child = ::fork();
    if (child == 0) {
        // Boost.Test's handlers would run the remaining tests in the child.
        std::signal(SIGABRT, SIG_DFL);
        std::signal(SIGALRM, SIG_DFL);
        ::alarm(10);
        ::_exit([&]() noexcept {
            return check() ? 0 : 1;
        }());
    }
    int status = 0;
    return ::waitpid(child, &status, 0) == child && status == 0;
}

} // namespace

enum class hidden_note : int {};

BOOST_AUTO_TEST_SUITE(process_test)

BOOST_AUTO_TEST_CASE(a_plugin_with_hidden_symbols_shares_its_types) {
    node_thread one(options_of(1), quiet());
    BOOST_TEST(to_string(plugin::count(one)) == "ok");
    BOOST_TEST(count_at(one, "hits") == 1);
    const auto is_counter = [](node& owner) {
        const object_store& objects = unstable::objects(owner);
        return plugin::is_counter({*objects.find_object(objects.types().at<stored_type<counter>>(), "hits")});
    };
    BOOST_TEST(one.call(is_counter).get());
}

BOOST_AUTO_TEST_CASE(types_of_a_plugin_that_only_have_the_same_name_stay_apart) {
    type_registry types;
    types.add<crdt::lww_register<anonymous_note>>();
    types.add<crdt::lww_register<hidden_note>>();
    BOOST_TEST(!plugin::finds_anonymous_note(types));
    BOOST_TEST(!plugin::finds_hidden_note(types));

    node_thread one(options_of(1), agents::schema().add<shared_state>("a").add<anonymous_state>("b"),
                    quiet());
    BOOST_TEST(!error_of([&] { one.call(plugin::open_shared_state).get(); }));
    BOOST_TEST((error_of([&] { one.call(plugin::open_anonymous_state).get(); }) == errc::unknown_type));
}

BOOST_AUTO_TEST_CASE(a_forked_child_is_refused_and_does_not_disturb_the_parent) {
    std::optional<node_thread> one(std::in_place, options_of(1), quiet());
    one->wait_until_caught_up();
    const auto hits = one->view_of<counter>("hits");
    const auto all = one->view_of_prefix<counter>("");
    const auto watch = [](node& owner) {
        return owner.open<counter>("hits").on_change([](const counter&) {});
    };
    subscription watching = one->subscribe(watch);
    const auto is_refused = [](auto action) {
        return holds_in_child([&] { return error_of(action) == net::errc::loop_after_fork; });
    };
    const auto is_rejected = [](auto action) {
        return holds_in_child([&] {
            const result<> found = action();
            return found.outcome == outcome::rejected && found.error == net::errc::loop_after_fork &&
                   found.reason.contains("after fork");
        });
    };
    BOOST_TEST(is_rejected([&] { return one->increment("hits"); }));
    BOOST_TEST(is_rejected([&] { return put(*one, "a", "b"); }));
    BOOST_TEST(is_rejected([&] { return one->flush(); }));
    BOOST_TEST(is_refused([&] { return count_at(*one, "hits"); }));
    BOOST_TEST(is_refused([&] { return hits->value(); }));
    BOOST_TEST(is_refused([&] { return all->get("hits").value(); }));
    BOOST_TEST(is_refused([&] { return one->view_of<counter>("other"); }));
    BOOST_TEST(is_refused([&] { return one->subscribe(watch); }));
    BOOST_TEST(is_refused([&] { one->wait_until_caught_up(); }));
    BOOST_TEST(is_refused([&] { one->stop(); }));
    BOOST_TEST(holds_in_child([&] {
        watching.end();
        one->request_stop();
        one.reset();
        return true;
    }));
    BOOST_TEST((one->increment("hits") && one->flush()));
    BOOST_TEST(hits->value() == 1);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
