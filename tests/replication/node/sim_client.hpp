// A replication client on a simulated machine.
//
//   sim_client guest(world, types, options);
//   guest.catch_up();
//   BOOST_TEST(guest.succeeds(guest->open<counter>("hits").update(increment{1})));
#pragma once

#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

class sim_client {
public:
    using future = pending<result<>>;

    /// `world` must outlive this object.
    sim_client(net::sim::world& world, type_registry types,
               client_options options = lab_options({"10.0.0.1:7000"}))
        : world_(world), types_(std::move(types)), options_(std::move(options)),
          machine_(world.add_node([this](net::sim::node& on) { return run(&on.here()); }, logging())) {
        await_start();
    }

    sim_client(const sim_client&) = delete;
    sim_client& operator=(const sim_client&) = delete;

    ~sim_client() {
        world_.kill(machine_);
        world_.run_for(std::chrono::milliseconds(1));
    }

    [[nodiscard]] static client_options lab_options(std::vector<std::string> members = {"10.0.0.1:7000"}) {
        return {.cluster = "lab", .secret = "a secret of some length", .members = std::move(members)};
    }

    [[nodiscard]] client* operator->() const noexcept { return running_; }

    [[nodiscard]] client& operator*() const noexcept { return *running_; }

    [[nodiscard]] net::sim::node& machine() const noexcept { return machine_; }

    void await_start() {
        BOOST_REQUIRE(world_.run_until([this] { return running_ != nullptr; }, patience));
    }

    void catch_up() {
        const bool is_current = world_.run_until([this] { return running_->status().is_current; }, patience);
        BOOST_REQUIRE_MESSAGE(is_current, running_->status().last_failure);
    }

    future begin(net::task<result<>> write) {
        auto result = std::make_shared<future::element_type>();
        machine_.here().spawn(keep_result(std::move(write), result));
        return result;
    }

    result<> finish(const future& result) {
        BOOST_REQUIRE(world_.run_until([&] { return result->has_value(); }, patience));
        return result->value();
    }

    result<> finish(net::task<result<>> write) { return finish(begin(std::move(write))); }

    [[nodiscard]] bool succeeds(net::task<result<>> write) {
        const result<> result = finish(std::move(write));
        BOOST_TEST_INFO(result.reason);
        return static_cast<bool>(result);
    }

    /// Compares the copy, and returns the number of objects that were replaced.
    std::uint64_t repair() {
        const client_status before = running_->status();
        machine_.here().post([this] { running_->repair_now(); });
        BOOST_REQUIRE(
            world_.run_until([&] { return running_->status().comparisons > before.comparisons; }, patience));
        return running_->status().repaired - before.repaired;
    }

    /// The log of all processes, one line for each record.
    std::string said;

private:
    static constexpr std::chrono::seconds patience{30};

    [[nodiscard]] net::loop_options logging() {
        net::loop_options options;
        options.log.sink = [this](const net::log_record& each) {
            said.append(each.message).push_back('\n');
        };
        return options;
    }

    net::task<> run(net::loop* loop) {
        client process(*loop, types_, options_);
        running_ = &process;
        const scope_exit at_end([this] { running_ = nullptr; });
        co_await process.run();
    }

    net::sim::world& world_;
    type_registry types_;
    client_options options_;
    client* running_ = nullptr;
    net::sim::node& machine_;
};

} // namespace phoenix::replication::testing
