// Readers, writers and callers use two linked nodes at once, and one node stops in their midst. Also meant for the thread
// sanitizer. PHOENIX_TEST_CASES sets the number of runs.
#include "../from_environment.hpp"
#include "lab.hpp"

#include <array>
#include <atomic>
#include <random>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(stress_test)

namespace {

class workshop {
public:
    /// Acts at random until `is_over`. Returns the first broken promise, or an empty text.
    std::string work(std::uint64_t seed) {
        std::mt19937_64 random(seed);
        const std::string own = "count:" + std::to_string(seed);
        std::int64_t own_count = 0;
        std::int64_t last_total = 0;
        for (; !is_over; ++steps) {
            const pinned<texts> early = pair_.read();
            const pinned_objects<counter> counts = counts_.read();
            const std::uint64_t choice = random() % 200;
            if (choice < 60) {
                total += two.increment("count:all") ? 1 : 0;
                own_count += two.increment(own) ? 1 : 0;
            } else if (choice < 70) {
                write_pair(choice % 2 == 0 ? one : two, std::to_string(random()));
            } else if (choice < 75) {
                transfer();
            } else if (choice < 80) {
                static_cast<void>(two.increment("count:brief", 1, expiry::unless_set(1ms)));
            } else if (choice < 82 && (!two.flush(1min) || counts_->get(own).value() != own_count)) {
                return "a flush has not shown this thread's increments";
            } else if (choice == 82 && !is_new_view_balanced()) {
                return "a new view has shown half of a batch";
            }
            if (!early->empty() && *early->find("left") != *early->find("right")) {
                return "a view has shown half of an update";
            }
            if (!is_balanced(counts)) {
                return "a view has shown half of a batch";
            }
            if (const std::int64_t seen = counts.get("count:all").value();
                std::exchange(last_total, seen) > seen) {
                return "a view has returned to an earlier state";
            }
        }
        return {};
    }

    std::atomic<bool> is_over = false;
    std::atomic<std::uint64_t> steps = 0;
    /// The accepted increments, the successful transfers, and the calls without an answer.
    std::atomic<std::int64_t> total = 0;
    std::atomic<std::int64_t> transfers = 0;
    std::atomic<std::int64_t> unanswered = 0;

    node_thread one{options_of(1), quiet()};
    node_thread two{options_beside(one), quiet({.queue_capacity = 32})};

private:
    static void write_pair(node_thread& at, const std::string& text) {
        static_cast<void>(at.update<texts>("pair", [text](auto map) {
            map.put("left", text);
            map.put("right", text);
        }));
    }

    void transfer() {
        const auto move_one = [](node& self) {
            self.batch([&] {
                self.open<counter>("count:from").update([](auto count) { count.decrement(); });
                self.open<counter>("count:to").update([](auto count) { count.increment(); });
            });
        };
        ++unanswered;
        two.call(move_one, [this](const std::exception_ptr& error) {
            transfers += error == nullptr ? 1 : 0;
            --unanswered;
        });
    }

    static bool is_balanced(const pinned_objects<counter>& counts) {
        return counts.get("count:from").value() + counts.get("count:to").value() == 0;
    }

    bool is_new_view_balanced() {
        try {
            const prefix_view<counter> fresh = two.view_of_prefix<counter>("count:");
            return is_balanced(fresh.read());
        } catch (const std::system_error& e) {
            return e.code() == errc::stopping;
        }
    }

    const view<texts> pair_ = two.view_of<texts>("pair");
    const prefix_view<counter> counts_ = two.view_of_prefix<counter>("count:");
};

} // namespace

BOOST_AUTO_TEST_CASE(views_stay_consistent_and_a_stop_loses_nothing) {
    const std::uint64_t first = from_environment("PHOENIX_TEST_SEED", std::random_device()());
    for (std::uint64_t seed = first; seed < first + from_environment("PHOENIX_TEST_CASES", 4); ++seed) {
        BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
        workshop here;
        here.two.wait_until_caught_up();
        std::array<std::future<std::string>, 6> workers;
        for (std::size_t index = 0; index < workers.size(); ++index) {
            workers[index] =
                std::async(std::launch::async, &workshop::work, &here, seed * workers.size() + index);
        }
        BOOST_TEST(eventually([&] { return here.steps > 30'000; }));
        here.two.stop();
        here.is_over = true;
        for (std::future<std::string>& each : workers) {
            BOOST_TEST(each.get() == "");
        }
        BOOST_TEST(here.one.flush().is_ok());
        BOOST_TEST(here.unanswered == 0);
        BOOST_TEST(count_at(here.one, "count:all") == here.total);
        BOOST_TEST(count_at(here.one, "count:to") == here.transfers);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
