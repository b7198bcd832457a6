// Shared by the tests of node_thread. Its nodes are linked over the loopback interface.
#pragma once

#include <phoenix/replication/node_thread.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <future>
#include <string>
#include <system_error>
#include <thread>

namespace phoenix::replication::testing {

using namespace std::chrono_literals;
using texts = map<std::string, std::string>;

inline node_options options_of(node_id id) {
    node_options options{.id = id, .cluster = "lab", .secret = "a secret of some length"};
    options.listen = net::endpoint::loopback_v4(0);
    options.links.silence_max = 1min;
    options.tuning.loading.links_max_beside_open = 20ms;
    options.life.handover_max = options.bootstrap_delay = 20ms;
    return options;
}

/// Returns the options of node 2, which hands all of its changes over to `first` before it stops.
inline node_options options_beside(node_thread& first) {
    node_options options = options_of(2);
    options.peers = {first.call([](node& self) { return self.local_endpoint()->to_string(); }).get()};
    options.tuning.loading.links_max = options.life.handover_max = 1min;
    return options;
}

inline thread_options quiet(thread_options options = {}) {
    options.loop.log.level = net::log_level::off;
    return options;
}

inline result<> put(node_thread& at, const std::string& key, const std::string& value) {
    return at.update<texts>("texts", [key, value](auto map) { map.put(key, value); });
}

inline std::int64_t count_at(node_thread& at, const std::string& key) {
    return at.call([&key](node& self) { return self.open<counter>(key)->value(); }).get();
}

/// Returns the code of the std::system_error that `action` throws, if any.
template <class Action>
std::error_code error_of(Action action) {
    try {
        static_cast<void>(action());
    } catch (const std::system_error& e) {
        return e.code();
    }
    return {};
}

/// Waits for a condition. Returns false after a minute.
template <class Condition>
bool eventually(Condition holds) {
    const auto late = std::chrono::steady_clock::now() + 1min;
    while (!holds()) {
        if (std::chrono::steady_clock::now() > late) {
            return false;
        }
        std::this_thread::sleep_for(200us);
    }
    return true;
}

/// Keeps a node's thread busy until this object is destroyed.
class blockade {
public:
    explicit blockade(node_thread& at) {
        std::promise<void> entered;
        const std::future<void> has_entered = entered.get_future();
        done_ = at.call([entered = std::move(entered), released = release_.get_future()](node&) mutable {
            entered.set_value();
            released.wait();
        });
        has_entered.wait();
    }

    ~blockade() {
        release_.set_value();
        done_.wait();
    }

private:
    std::promise<void> release_;
    std::future<void> done_;
};

} // namespace phoenix::replication::testing
