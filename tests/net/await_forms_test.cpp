// The forms of co_await that the documents allow. Each test compares the order of all calls, constructors and
// destructors with the order that C++ requires, so a compiler that gets a form wrong fails it.
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/task.hpp>

#include <boost/test/unit_test.hpp>

#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

BOOST_AUTO_TEST_SUITE(await_forms_test)

namespace {

using namespace phoenix::net;

struct events {
    std::string text;

    void add(const std::string& event) { text += text.empty() ? event : ' ' + event; }
};

/// Records "+name" when it is constructed, and "-name" when it is destroyed. A second destructor would show, too.
class marker {
public:
    marker(events* seen, std::string name) : seen_(seen), name_(std::move(name)) { seen_->add('+' + name_); }

    marker(const marker& other) : marker(other.seen_, other.name_ + "'") {}

    marker& operator=(const marker&) = delete;

    ~marker() { seen_->add('-' + name_); }

    [[nodiscard]] int one() const { return name_.empty() ? 0 : 1; }

private:
    events* seen_;
    std::string name_;
};

struct parcel {
    marker content;
    int size = 0;
};

/// Suspends, records `value`, and returns it.
task<int> step(events* seen, int value) {
    co_await yield();
    seen->add(std::to_string(value));
    co_return value;
}

task<int> weigh(events* seen, const parcel& given) {
    co_return co_await step(seen, given.size + given.content.one());
}

task<int> call_later(events* seen, const auto& function) {
    co_await yield();
    co_return co_await step(seen, function());
}

task<std::vector<int>> two_steps(events* seen) {
    co_return std::vector<int>{co_await step(seen, 1), co_await step(seen, 2)};
}

task<std::pair<int, int>> pair_of_steps(events* seen) {
    co_return std::pair<int, int>{co_await step(seen, 1), co_await step(seen, 2)};
}

task<int> fail_later() {
    co_await yield();
    throw std::runtime_error("failed");
}

std::string events_of(task<> (*form)(events*)) {
    events seen;
    loop().run(form(&seen));
    return seen.text;
}

} // namespace

BOOST_AUTO_TEST_CASE(the_condition_of_if_awaits) {
    const std::string found = events_of([](events* seen) -> task<> {
        if (co_await step(seen, 0)) {
            seen->add("first");
        } else if (!co_await step(seen, marker(seen, "a").one())) {
            seen->add("second");
        } else if (const int value = co_await step(seen, 2)) {
            seen->add("third" + std::to_string(value));
        }
    });
    BOOST_TEST(found == "0 +a 1 -a 2 third2");
}

BOOST_AUTO_TEST_CASE(a_branch_in_another_part_of_a_header_skips_its_side) {
    const std::string found = events_of([](events* seen) -> task<> {
        if (const int value = co_await step(seen, 0); value != 0 && marker(seen, "a").one() != 0) {
            seen->add("wrong");
        }
        for (int turn = 0; turn < 2 || (turn > 5 && marker(seen, "b").one() != 0);
             turn += co_await step(seen, 1)) {
            seen->add("body");
        }
        const int first = seen->text.empty() ? marker(seen, "c").one() : 7, second = co_await step(seen, 8);
        seen->add(std::to_string(first + second));
    });
    BOOST_TEST(found == "0 body 1 body 1 8 15");
}

BOOST_AUTO_TEST_CASE(the_condition_of_while_awaits_after_continue) {
    const std::string found = events_of([](events* seen) -> task<> {
        int left = 2;
        while (const int value = co_await step(seen, marker(seen, "a").one() * left--)) {
            if (value == 2) {
                continue;
            }
            seen->add("body");
        }
    });
    BOOST_TEST(found == "+a 2 -a +a 1 -a body +a 0 -a");
}

BOOST_AUTO_TEST_CASE(each_part_of_for_awaits) {
    const std::string found = events_of([](events* seen) -> task<> {
        for (int left = co_await step(seen, 4); co_await step(seen, left); left -= co_await step(seen, 2)) {
            if (left == 4) {
                continue;
            }
            seen->add("body");
        }
    });
    BOOST_TEST(found == "4 4 2 2 body 2 0");
}

BOOST_AUTO_TEST_CASE(the_body_of_do_awaits) {
    const std::string found = events_of([](events* seen) -> task<> {
        int left = 2;
        do {
            if (co_await step(seen, left--) == 2) {
                continue;
            }
            seen->add("body");
        } while (left > 0 && marker(seen, "a").one() != 0);
    });
    BOOST_TEST(found == "2 +a -a 1 body");
}

BOOST_AUTO_TEST_CASE(the_condition_of_switch_awaits) {
    const std::string found = events_of([](events* seen) -> task<> {
        switch (co_await step(seen, marker(seen, "a").one())) {
        case 1:
            co_await step(seen, 5);
            break;
        default:
            seen->add("wrong");
        }
    });
    BOOST_TEST(found == "+a 1 -a 5");
}

BOOST_AUTO_TEST_CASE(a_range_and_a_structured_binding_are_awaited) {
    const std::string found = events_of([](events* seen) -> task<> {
        for (const int each : co_await two_steps(seen)) {
            co_await step(seen, 10 * each);
        }
        auto&& [first, second] = co_await pair_of_steps(seen);
        co_await step(seen, 10 * first + second);
    });
    BOOST_TEST(found == "1 2 10 20 1 2 12");
}

BOOST_AUTO_TEST_CASE(an_aggregate_in_the_operand_is_destroyed_once_after_the_await) {
    const std::string found = events_of([](events* seen) -> task<> {
        co_await weigh(seen, parcel{marker(seen, "a"), 2});
        co_await weigh(seen, {.content = {seen, "b"}, .size = 4});
    });
    BOOST_TEST(found == "+a 3 -a +b 5 -b");
}

BOOST_AUTO_TEST_CASE(a_capture_in_the_operand_is_destroyed_once_after_the_await) {
    const std::string found = events_of([](events* seen) -> task<> {
        const marker original(seen, "a");
        co_await call_later(seen, [original] { return original.one(); });
        co_await call_later(seen,
                            [made = marker(seen, "b"), &original] { return made.one() + original.one(); });
    });
    BOOST_TEST(found == "+a +a' 1 -a' +b 2 -b -a");
}

BOOST_AUTO_TEST_CASE(a_branch_in_the_body_of_a_lambda_skips_its_side) {
    const std::string found = events_of([](events* seen) -> task<> {
        co_await call_later(seen, [&] { return seen->text.empty() ? 7 : marker(seen, "a").one(); });
    });
    BOOST_TEST(found == "7");
}

BOOST_AUTO_TEST_CASE(an_await_is_part_of_a_larger_expression) {
    const std::string found = events_of([](events* seen) -> task<> {
        int sum = 1 + co_await step(seen, 1);
        sum += co_await step(seen, co_await step(seen, 2) + 1);
        sum += (co_await two_steps(seen)).back();
        // C++ leaves the order of arguments open, so they record the same.
        sum += std::pair(co_await step(seen, 4), co_await step(seen, 4)).second;
        seen->add(std::to_string(sum));
    });
    BOOST_TEST(found == "1 2 3 1 2 4 4 11");
}

BOOST_AUTO_TEST_CASE(an_initializer_awaits) {
    const std::string found = events_of([](events* seen) -> task<> {
        const parcel made{marker(seen, std::to_string(co_await step(seen, 1))), 2};
        co_await weigh(seen, made);
    });
    BOOST_TEST(found == "1 +1 3 -1");
}

BOOST_AUTO_TEST_CASE(an_exception_destroys_the_temporaries_of_the_operand) {
    const std::string found = events_of([](events* seen) -> task<> {
        try {
            if (co_await call_later(
                    seen, [made = marker(seen, "a")]() -> int { throw std::range_error("none"); })) {
                seen->add("wrong");
            }
        } catch (const std::range_error& error) {
            seen->add(error.what());
        }
        try {
            co_await step(seen, co_await fail_later());
        } catch (const std::runtime_error& error) {
            seen->add(error.what());
        }
    });
    BOOST_TEST(found == "+a -a none failed");
}

BOOST_AUTO_TEST_SUITE_END()
