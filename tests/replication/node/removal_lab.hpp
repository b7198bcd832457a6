// Nodes with disks and a keyspace, which a test switches off, empties and removes.
#pragma once

#include <phoenix/replication/status.hpp>

#include "member_lab.hpp"
#include "sim_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <string>
#include <system_error>

namespace phoenix::replication::listed {

inline net::task<> store_placed_names(placed_counters* through, int keys, int* stored) {
    for (int next = 0; next < keys; ++next) {
        const std::string key = std::to_string(next);
        const std::string name(50'000, 'x');
        const auto written =
            co_await through->space.update(through->add, key, name, consistency_level::local, 1s);
        *stored += written ? 1 : 0;
    }
}

/// A cluster with or without a Raft-managed list. All nodes keep their objects on disk.
struct removal_lab : lab {
    void start(std::size_t nodes, bool uses_raft) {
        has_raft = uses_raft;
        while (hosts.size() < nodes) {
            host& added = add(has_raft ? disk : no_service);
            added.data_directory = "/objects";
            for (std::size_t other = 1; other < hosts.size(); ++other) {
                added.peers.push_back((*this)[other].address());
            }
            restart(added);
        }
        all.run_for(6s);
        if (has_raft) {
            BOOST_TEST_REQUIRE(finish(hosts[0], hosts[0].members->bootstrap()).is_ok());
        }
        all.run_for(4s);
    }

    /// Stores 50 kB for each key.
    void fill(int keys) {
        int stored = 0;
        hosts[0].machine->here().spawn(store_placed_names(hosts[0].placed, keys, &stored));
        BOOST_TEST_REQUIRE(all.run_until([&] { return stored == keys; }, 30s));
    }

    void switch_off(std::initializer_list<std::size_t> gone) {
        for (const std::size_t id : gone) {
            all.kill(*(*this)[id].machine);
        }
        all.run_for(1s);
    }

    void start_empty(host& emptied) {
        emptied.directory += "-new";
        emptied.data_directory += "-new";
        restart(emptied);
        all.run_for(15s);
    }

    result<std::uint64_t> remove(std::size_t at, node_id gone, departure kind,
                                 removal_mode mode = removal_mode::checked, net::nanoseconds timeout = 10s) {
        const host& asked = (*this)[at];
        if (has_raft) {
            return finish(asked, asked.members->remove(gone, kind, timeout, mode));
        }
        return testing::await_removal(all, *asked.machine,
                                      asked.self->admin().remove_member(gone, kind, timeout, mode));
    }

    [[nodiscard]] bool is_member(node_id node) const {
        return std::ranges::any_of(hosts[0].self->status().peers, [node](const peer_status& each) {
            return each.replica.node == node && each.is_member;
        });
    }

    void expect_banned(const host& which) {
        BOOST_TEST(which.self->admin().is_banned());
        BOOST_TEST(which.self->is_loading());
        BOOST_TEST(which.has_logged("banned"));
        const std::string readiness = to_string(readiness_probe(which.machine->here(), *which.self).check());
        BOOST_TEST(readiness.find("banned") != std::string::npos, readiness);
        BOOST_CHECK_EXCEPTION(which.write("late"), std::system_error,
                              [](const std::system_error& e) { return e.code() == errc::banned; });
        BOOST_TEST(which.links() == 0U);
        BOOST_TEST(!is_member(which.id));
    }

    bool has_raft = false;
};

} // namespace phoenix::replication::listed
