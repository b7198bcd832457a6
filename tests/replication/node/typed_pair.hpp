// A fixture for the tests of types.
#pragma once

#include "../../support/test_cluster.hpp"

namespace phoenix::replication::testing {

/// Two nodes with disks, and without registered types.
struct typed_pair : test_cluster {
    typed_pair() {
        for (test_node* const each : {&one, &two}) {
            each->options.directory = "/";
            each->options.tuning.durability.journal.segment_bytes = 16'384;
            each->types = type_registry().with_opened_types();
        }
        world.run_for(std::chrono::seconds(1));
    }

    void restart_and_load(const test_node& peer) {
        world.run_for(std::chrono::seconds(2));
        restart_at_once(peer);
        world.run_for(std::chrono::seconds(4));
    }

    test_node& one = add(options(1, {"10.0.0.2:7000"}));
    test_node& two = add(options(2, {"10.0.0.1:7000"}));
};

} // namespace phoenix::replication::testing
