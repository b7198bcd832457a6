// The cost of reads and increments on a worker thread, beside posted calls with futures. Run `scripts/bench threads`.
//
//   phoenix_bench_threads [--seconds S]
//   phoenix_bench_threads --map-keys N      changes single keys of a viewed map, between two lines of standard input
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/node_thread.hpp>

#include "crdt/measure.hpp"
#include "program_options.hpp"

#include <atomic>
#include <ctime>
#include <iostream>
#include <unordered_map>

namespace {

using namespace phoenix;
using namespace phoenix::replication;
using namespace std::chrono_literals;
using crdt::bench::keep;
using crdt::bench::report;
using flag_map = map<std::string, int>;

constexpr std::size_t key_count = 1000;
constexpr const char* posted = "posted call";

std::string key_of(std::size_t number) {
    return "user:" + std::to_string(number);
}

node_thread make_node(node_id id, std::vector<std::string> peers = {},
                      net::driver_kind driver = net::driver_kind::automatic) {
    node_options options{.id = id, .cluster = "bench", .secret = "a secret of some length"};
    options.listen = net::endpoint::loopback_v4(0);
    options.peers = std::move(peers);
    options.life.handover_max = 10ms;
    thread_options thread;
    thread.loop.driver = driver;
    thread.loop.log.level = net::log_level::error;
    return node_thread(options, thread);
}

void fill(node_thread& at, std::size_t keys) {
    for (std::size_t first = 0; first < keys; first += key_count) {
        at.update<flag_map>("flags", [=](auto flags) {
              for (std::size_t number = first; number < std::min(keys, first + key_count); ++number) {
                  flags.put(key_of(number), 1);
              }
          }).throw_if_failed();
        at.flush(10min).throw_if_failed();
    }
}

/// Changes one flag every 100 microseconds.
net::task<> change_flags(node* writer, const std::atomic<bool>* is_over) {
    net::loop& loop = co_await net::this_loop();
    auto flags = writer->open<flag_map>("flags");
    const net::monotonic_time began = loop.now();
    for (int change = 1; !*is_over; ++change) {
        flags.update(
            [change](auto map) { map.put(key_of(static_cast<std::size_t>(change) % key_count), change); });
        const net::monotonic_time next = began + change * 100us;
        co_await net::sleep_until(next);
    }
}

class workload {
public:
    explicit workload(std::chrono::duration<double> time) : time_(time) {
        for (std::size_t number = 0; number < key_count; ++number) {
            private_[keys_.emplace_back(key_of(number))] = 1;
        }
        own_.wait_until_caught_up();
        fill(own_, key_count);
    }

    void run() {
        const auto viewed_flag = [&](const std::string& key) {
            keep(int(*flags_->find(key)));
        };
        const auto posted_flag = [&](const std::string& key) {
            keep(own_.call([&key](node& self) { return *self.open<flag_map>("flags")->find(key); }).get());
        };
        compare("all threads", "read a flag", CLOCK_PROCESS_CPUTIME_ID, viewed_flag, posted, posted_flag);

        std::int64_t increments = 0;
        const auto queued_increment = [&](const std::string& key) {
            own_.increment(key, 1, 1h).throw_if_failed();
            ++increments;
        };
        const auto posted_increment = [&](const std::string& key) {
            own_.call([&key](node& self) {
                    auto count = self.open<counter>(key);
                    count.update([](auto editor) { editor.increment(); });
                    if (!count.deadline()) {
                        count.expire_after(1h);
                    }
                })
                .get();
            ++increments;
        };
        compare("all threads", "increment an expiring counter", CLOCK_PROCESS_CPUTIME_ID, queued_increment,
                posted, posted_increment);
        counts_->for_each([&](const std::string&, const counter& each) { increments -= each.value(); });
        if (increments != 0) {
            throw std::runtime_error("expected the view to show all increments");
        }

        const auto viewed_count = [&](const std::string& key) {
            keep(counts_->get(key).value());
        };
        const auto posted_count = [&](const std::string& key) {
            keep(own_.call([&key](node& self) { return self.open<counter>(key)->value(); }).get());
        };
        compare("all threads", "read an expiring counter", CLOCK_PROCESS_CPUTIME_ID, viewed_count, posted,
                posted_count);

        std::atomic<bool> is_over = false;
        std::future<void> changing = peer_.call([&](node& self) { return change_flags(&self, &is_over); });
        const auto private_flag = [&](const std::string& key) {
            keep(int(private_.find(key)->second));
        };
        compare("the reader, during 10,000 changes a second", "read a flag", CLOCK_THREAD_CPUTIME_ID,
                viewed_flag, "std::unordered_map", private_flag);
        is_over = true;
        changing.get();
    }

private:
    static double time_ns(clockid_t clock) {
        timespec now{};
        clock_gettime(clock, &now);
        return static_cast<double>(now.tv_sec) * 1e9 + static_cast<double>(now.tv_nsec);
    }

    /// Returns the CPU time for each operation, including the work that it leaves to the node.
    template <class Operation>
    double slice(clockid_t clock, const Operation& operation) {
        const auto end = std::chrono::steady_clock::now() + time_ / slices;
        const double began = time_ns(clock);
        std::size_t done = 0;
        for (; done == 0 || std::chrono::steady_clock::now() < end; done += key_count) {
            for (std::size_t step = 0; step < key_count; ++step) {
                operation(keys_[random_.next() % key_count]);
            }
        }
        own_.flush().throw_if_failed();
        return (time_ns(clock) - began) / static_cast<double>(done);
    }

    template <class Ours, class Theirs>
    void compare(const char* scene, const char* label, clockid_t clock, Ours ours, const char* rival,
                 Theirs theirs) {
        double our_ns = 0;
        double their_ns = 0;
        for (int turn = 0; turn < slices; ++turn) {
            our_ns += slice(clock, ours) / slices;
            their_ns += slice(clock, theirs) / slices;
        }
        report(scene).line(label, "ns", our_ns, rival, their_ns);
    }

    static constexpr int slices = 5;

    const std::chrono::duration<double> time_;
    crdt::bench::random_numbers random_{1};
    std::vector<std::string> keys_;
    std::unordered_map<std::string, int> private_;
    node_thread peer_ = make_node(1);
    node_thread own_ =
        make_node(2, {peer_.call([](node& self) { return self.local_endpoint()->to_string(); }).get()});
    const view<flag_map> flags_ = own_.view_of<flag_map>("flags");
    const prefix_view<counter> counts_ = own_.view_of_prefix<counter>("user:");
};

/// Prints a line, and waits for one, so that the caller can switch its counters on and off.
void pause_at(const std::string& step) {
    std::cout << step << std::endl;
    std::string line;
    std::getline(std::cin, line);
}

void change_single_keys(std::size_t keys) {
    constexpr int changes = 2000;
    // Under Valgrind, a wait of io_uring would stop all threads.
    node_thread own = make_node(1, {}, net::driver_kind::asio);
    own.wait_until_caught_up();
    fill(own, keys);
    const view<flag_map> flags = own.view_of<flag_map>("flags");
    crdt::bench::random_numbers random(1);
    const auto change_keys = [&](int first) {
        for (int value = first; value < first + changes; ++value) {
            const std::string key = key_of(random.below(keys));
            own.update<flag_map>("flags", [key, value](auto map) { map.put(key, value); }).throw_if_failed();
            own.flush(10min).throw_if_failed();
            if (*flags->find(key) != value) {
                throw std::runtime_error("expected the view to show the change of " + key);
            }
        }
    };
    change_keys(0);
    pause_at("ready");
    change_keys(changes);
    pause_at(std::to_string(changes));
}

} // namespace

int main(int count, char** words) try {
    double seconds = 1;
    std::size_t map_keys = 0;
    const auto take = [&](std::string_view name, const std::string& value) {
        seconds = name == "--seconds" ? std::stod(value) : seconds;
        map_keys = name == "--map-keys" ? std::stoul(value) : map_keys;
        // The threads are not pinned, as in a service.
        return name == "--seconds" || name == "--map-keys" || name == "--cpu";
    };
    if (!phoenix::bench::for_each_option(std::span(words, static_cast<std::size_t>(count)), take)) {
        std::cerr << "usage: phoenix_bench_threads [--seconds S] [--map-keys N]\n";
        return 2;
    }
    if (map_keys != 0) {
        change_single_keys(map_keys);
    } else {
        workload(std::chrono::duration<double>(seconds)).run();
    }
} catch (const std::exception& error) {

    std::cerr << "phoenix_bench_threads: " << error.what() << '\n';
    return 1;
}
