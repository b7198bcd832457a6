// Nodes with disks and a keyspace, which a test switches off, empties and removes.
#pragma once

#include <phoenix/replication/status.hpp>

#include "member_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <string>
#include <system_error>

namespace phoenix::replication::listed {

inline net::task<> store_placed_names(placed_counters* through, int keys, int* stored) {
    for (int next = 0; next < keys; ++next) {
        const std::string key = std::to_string(next);
        const std::string name(50'000, 'x');
        const auto written = co_await through->space.update(through->add, key, name, 1s);
        *stored += written ? 1 : 0;
    }
}

/// A cluster that is founded by hand, or by itself. All nodes keep their objects on disk.
struct removal_lab : lab {
    void start(std::size_t count, bool uses_raft) {
        has_raft = uses_raft;
        while (nodes().size() < count) {
            test_node& added = add_host(has_raft ? disk : no_service);
            added.options.directory = "/objects";
            added.options.peers = addresses(nodes().size() - 1);
            restart(added);
        }
        world.run_for(6s);
        if (has_raft) {
            BOOST_TEST_REQUIRE(await(at(1), list_of(at(1)).bootstrap()).is_ok());
        }
        world.run_for(4s);
    }

    /// Stores 50 kB for each key.
    void fill(int keys) {
        int stored = 0;
        machine(1).here().spawn(store_placed_names(placed(1), keys, &stored));
        await([&] { return stored == keys; }, 30s);
    }

    void switch_off(std::initializer_list<std::size_t> gone) {
        for (const std::size_t id : gone) {
            world.kill(machine(id));
        }
        world.run_for(1s);
    }

    void start_empty(test_node& emptied) {
        if (has_raft) {
            use_directory(emptied, emptied.options.raft.directory + "-new");
        }
        emptied.options.directory += "-new";
        restart(emptied);
        world.run_for(15s);
    }

    result<std::uint64_t> remove(std::size_t on, node_id gone, departure kind,
                                 removal_mode mode = removal_mode::checked, net::nanoseconds timeout = 10s) {
        const test_node& asked = at(on);
        if (has_raft) {
            return await(asked, list_of(asked).remove(gone, kind, timeout, mode));
        }
        return await(asked, asked->admin().remove_member(gone, kind, timeout, mode));
    }

    [[nodiscard]] bool is_member(node_id node) const {
        return std::ranges::any_of(at(1)->status().peers, [node](const peer_status& each) {
            return each.replica.node == node && each.is_member;
        });
    }

    void expect_banned(const test_node& which) {
        BOOST_TEST(which->admin().is_banned());
        BOOST_TEST(which->is_loading());
        BOOST_TEST(has_logged(which, "banned"));
        const std::string readiness = to_string(readiness_probe(which.machine().here(), *which).check());
        BOOST_TEST(readiness.contains("banned"), readiness);
        BOOST_CHECK_EXCEPTION(put(which, "late"), std::system_error,
                              [](const std::system_error& e) { return e.code() == errc::banned; });
        BOOST_TEST(which.links() == 0U);
        BOOST_TEST(!is_member(which.options.id));
    }

    bool has_raft = false;
};

} // namespace phoenix::replication::listed
