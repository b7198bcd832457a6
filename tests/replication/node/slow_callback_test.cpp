// A subscriber with a slow callback does not delay the frames that its node sends.
#include "node_lab.hpp"
#include "shard/notifier.hpp"

#include <future>
#include <thread>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(slow_callbacks)

namespace {

using namespace std::chrono_literals;

/// A node with a thread of its own. It records that an element of the set "guests" has arrived.
class remote_node {
public:
    explicit remote_node(const std::string& peer) : thread_([this, peer] { run(peer); }) {}

    remote_node(const remote_node&) = delete;
    remote_node& operator=(const remote_node&) = delete;

    ~remote_node() {
        loop_.get_future().get()->stop();
        thread_.join();
    }

    /// Blocks the calling thread until an element of the set has arrived, or the time has passed.
    [[nodiscard]] bool has_guest_within(std::chrono::seconds at_most) {
        return arrived_.get_future().wait_for(at_most) == std::future_status::ready;
    }

private:
    void run(const std::string& peer) {
        net::loop here;
        node_options options = options_of_node(2);
        options.peers = {peer};
        node self(here, node_types(), options);
        const auto watching =
            self.open<names>("guests").on_change([this](const names&) { arrived_.set_value(); });
        loop_.set_value(&here);
        here.run(self.run());
    }

    std::promise<net::loop*> loop_;
    std::promise<void> arrived_;
    std::thread thread_;
};

net::task<> slow_callback(node_lab& here, node_log& /*log*/) {
    loopback_node& a = here.start(1);
    remote_node b(a.address());
    // A peer gets changes only after its first report. So the test waits until the peer has acknowledged a change.
    a.count();
    const write_mark first = a->mark();
    here.expect("the peer acknowledges changes", [&] {
        return !a->is_loading() && a->admin().acknowledged(first, consistency_level::others(1)).is_ok();
    });
    co_await here.expected();
    bool was_told = false;
    const auto watching = a->open<names>("guests").on_change([&](const names&) {
        was_told = true;
        BOOST_TEST(b.has_guest_within(10s));
    });
    a.add("ann");
    here.expect("the subscriber was notified", [&] { return was_told; });
    co_await here.expected();
}

struct notifier_lab {
    net::loop here;
    type_registry types = node_types();
    object_store objects{types, {1, 1}};
    detail::protocol_host frames{here};
    detail::notifier subscribers{here, objects, [this] { return frames.has_unsent(); }};
};

net::task<> notify_until_told(net::scope& children, detail::notifier* subscribers, const int* told) {
    children.spawn(subscribers->run());
    subscribers->notify(false);
    // Each callback takes a millisecond, so the notifier calls only a few of them before it yields.
    BOOST_TEST(*told < 10);
    while (*told < 20) {
        co_await net::sleep_for(1ms);
    }
}

net::task<> notify_twice(net::scope& children, detail::notifier* subscribers, const bool* was_told) {
    children.spawn(subscribers->run());
    subscribers->notify(true);
    subscribers->notify(false);
    BOOST_TEST(!*was_told);
    for (int sleeps = 0; sleeps < 5; ++sleeps) {
        co_await net::sleep_for(1ms);
    }
    BOOST_TEST(*was_told);
}

} // namespace

BOOST_AUTO_TEST_CASE(callbacks_are_postponed_if_frames_are_sent_in_the_same_turn_of_the_event_loop) {
    notifier_lab lab;
    bool was_told = false;
    const auto watching = lab.subscribers.changes().subscribe([&](const change&) { was_told = true; });
    lab.objects.edit<names>("guests", [](auto set) { set.add("ann"); });
    lab.here.run(net::with_scope(&notify_twice, &lab.subscribers, &was_told));
}

BOOST_AUTO_TEST_CASE(slow_callbacks_are_distributed_over_several_turns_of_the_event_loop) {
    notifier_lab lab;
    int told = 0;
    const auto watching = lab.subscribers.changes().subscribe([&](const change&) {
        ++told;
        std::this_thread::sleep_for(1ms);
    });
    for (int i = 0; i < 20; ++i) {
        lab.objects.edit<names>("guests " + std::to_string(i), [](auto set) { set.add("ann"); });
    }
    lab.here.run(net::with_scope(&notify_until_told, &lab.subscribers, &told));
    BOOST_TEST(told == 20);
}

BOOST_AUTO_TEST_CASE(a_change_reaches_peers_while_a_callback_still_runs) {
    on_each_driver(slow_callback);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
