// Helpers for tests that run on each available I/O driver (io_uring and Asio). ON_EACH_DRIVER defines such a test.
//
//   ON_EACH_DRIVER(a_sleep_ends_after_its_time) {
//       loop l(options_on(driver));
//       l.run(sleeper());
//   }
//
// This creates a suite with the given name and the cases `uring` and `asio`. The body gets a `driver_kind driver`.
#pragma once

#include <phoenix/net/error.hpp>
#include <phoenix/net/log.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>

#include <boost/test/unit_test.hpp>

#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::net::testing {

/// The precondition of a test case on a driver: this build and this kernel support the driver.
class driver_is_here {
public:
    explicit driver_is_here(driver_kind kind) noexcept : kind_(kind) {}

    boost::test_tools::assertion_result operator()(boost::unit_test::test_unit_id) const {
        if (kind_ == driver_kind::asio) {
            return true;
        }
        static const std::string refusal = why_no_uring();
        boost::test_tools::assertion_result here(refusal.empty());
        here.message() << refusal;
        return here;
    }

private:
    static std::string why_no_uring() {
        try {
            loop_options options;
            options.driver = driver_kind::uring;
            const loop opened(options);
            return {};
        } catch (const std::system_error& refused) {
            return refused.what();
        }
    }

    driver_kind kind_;
};

class captured_log {
public:
    [[nodiscard]] log_options options() {
        log_options made;
        made.sink = [this](const log_record& record) {
            messages_.emplace_back(record.message);
        };
        return made;
    }

    [[nodiscard]] const std::vector<std::string>& messages() const noexcept { return messages_; }

    [[nodiscard]] std::size_t count(std::string_view part) const {
        std::size_t found = 0;
        for (const std::string& each : messages_) {
            found += each.contains(part) ? 1 : 0;
        }
        return found;
    }

private:
    std::vector<std::string> messages_;
};

[[nodiscard]] inline loop_options options_on(driver_kind driver) {
    loop_options options;
    options.driver = driver;
    return options;
}

[[nodiscard]] inline loop_options options_on(driver_kind driver, captured_log& log) {
    loop_options options = options_on(driver);
    options.log = log.options();
    return options;
}

template <class T>
task<std::error_code> error_of(task<T> work) {
    std::error_code code;
    try {
        co_await std::move(work);
    } catch (const std::system_error& e) {
        code = e.code();
    }
    co_return code;
}

template <class T>
task<std::string> message_of(task<T> work) {
    std::string message;
    try {
        co_await std::move(work);
    } catch (const std::exception& e) {
        message = e.what();
    }
    co_return message;
}

class set_on_exit {
public:
    explicit set_on_exit(bool& flag) noexcept : flag_(&flag) {}

    set_on_exit(set_on_exit&& other) noexcept : flag_(std::exchange(other.flag_, nullptr)) {}

    set_on_exit& operator=(set_on_exit&&) = delete;

    ~set_on_exit() {
        if (flag_ != nullptr) {
            *flag_ = true;
        }
    }

private:
    bool* flag_;
};

} // namespace phoenix::net::testing

// The function's name has the suffix `_on`, since Boost.Test uses the plain name for the suite's namespace.
#define ON_EACH_DRIVER(name)                                                                                 \
    static void name##_on(phoenix::net::driver_kind driver);                                                 \
    BOOST_AUTO_TEST_SUITE(name)                                                                              \
    BOOST_AUTO_TEST_CASE(uring, *boost::unit_test::precondition(phoenix::net::testing::driver_is_here(       \
                                    phoenix::net::driver_kind::uring))) {                                    \
        name##_on(phoenix::net::driver_kind::uring);                                                         \
    }                                                                                                        \
    BOOST_AUTO_TEST_CASE(asio) {                                                                             \
        name##_on(phoenix::net::driver_kind::asio);                                                          \
    }                                                                                                        \
    BOOST_AUTO_TEST_SUITE_END()                                                                              \
    static void name##_on([[maybe_unused]] phoenix::net::driver_kind driver)
