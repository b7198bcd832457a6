#include "driver_table.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/asio/asio_driver.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>

#include "hosted_world.hpp"
#include "machine.hpp"

#if PHOENIX_HAS_URING
#include <phoenix/net/loop.hpp>
#endif

#include <asio/io_context.hpp>
#include <boost/test/unit_test.hpp>

#include <chrono>
#include <exception>
#include <system_error>
#include <utility>

namespace phoenix::net::conformance {

namespace {

task<> wait(nanoseconds time) {
    co_await sleep_for(time);
}

class self_driven final : public world {
public:
    explicit self_driven(const loop_options& options) : loop_(options) {}

    loop& here() noexcept override { return loop_; }

    void run(task<> work) override { loop_.run(std::move(work)); }

    void run_for(nanoseconds time) override { loop_.run(wait(time)); }

private:
    loop loop_;
};

/// A single node in a simulated world. The world uses the test's random seed.
class simulated final : public world {
public:
    explicit simulated(const loop_options& options)
        : around_(test_seed()), node_(around_.add_node({}, options)) {}

    ~simulated() override { around_.stop(node_); }

    loop& here() noexcept override { return node_.here(); }

    void run(task<> work) override {
        std::exception_ptr failure;
        node_.here().spawn(keep_failure(std::move(work), failure));
        BOOST_REQUIRE(around_.run_until([this] { return !node_.is_busy(); }, std::chrono::hours(1)));
        if (failure && !loop::is_cancellation(failure)) {
            std::rethrow_exception(failure);
        }
    }

    void run_for(nanoseconds time) override { around_.run_for(time); }

    void stand_still(nanoseconds time) override { node_.block_for(time); }

private:
    sim::world around_;
    sim::node& node_;
};

template <driver_kind Kind>
std::unique_ptr<world> open_self_driven(const loop_options& options) {
    loop_options chosen = options;
    chosen.driver = Kind;
    return std::make_unique<self_driven>(chosen);
}

std::unique_ptr<world> open_hosted(const loop_options& options) {
    return std::make_unique<hosted_world<asio::io_context, make_asio_driver>>(options);
}

std::unique_ptr<world> open_simulated(const loop_options& options) {
    return std::make_unique<simulated>(options);
}

std::string not_refused() {
    return {};
}

std::string uring_refusal() {
#if PHOENIX_HAS_URING
    try {
        static_cast<void>(make_uring_driver());
        return {};
    } catch (const std::system_error& refused) {
        return refused.what();
    }
#else
    return "this build has no io_uring driver";
#endif
}

constexpr driver_row rows[] = {
    {.name = "uring",
     .driver_name = "uring",
     .uses_kernel = true,
     .has_files = true,
     .has_ring = true,
     .drives_itself = true,
     .open = &open_self_driven<driver_kind::uring>,
     .refusal = &uring_refusal},
    {.name = "asio",
     .driver_name = "asio",
     .uses_kernel = true,
     .has_files = true,
     .has_ring = false,
     .drives_itself = true,
     .open = &open_self_driven<driver_kind::asio>,
     .refusal = &not_refused},
    {.name = "asio_hosted",
     .driver_name = "asio",
     .uses_kernel = true,
     .has_files = true,
     .has_ring = false,
     .drives_itself = false,
     .open = &open_hosted,
     .refusal = &not_refused},
    {.name = "boost_hosted",
     .driver_name = "asio",
     .uses_kernel = true,
     .has_files = true,
     .has_ring = false,
     .drives_itself = false,
     .open = &open_in_boost_asio,
     .refusal = &not_refused},
    {.name = "sim",
     .driver_name = "sim",
     .uses_kernel = false,
     .has_files = true,
     .has_ring = false,
     .drives_itself = false,
     .open = &open_simulated,
     .refusal = &not_refused},
};

} // namespace

std::span<const driver_row> all_drivers() noexcept {
    return rows;
}

} // namespace phoenix::net::conformance
