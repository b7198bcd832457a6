// A replicator for tests without a node. Its tick() includes the steps of its coroutine, and the ticks that these request.
#pragma once

#include "../../task_runner.hpp"
#include "shard/replicator/replicator.hpp"

#include <utility>

namespace phoenix::replication::testing {

class driven_replicator {
public:
    driven_replicator(object_store& objects, member_list& members, const delta_options& options)
        : machine_(objects, members, options) {
        machine_.set_host([this] { is_tick_requested_ = true; });
        tasks_.spawn(machine_.receive_transfers());
        tasks_.run_for();
    }

    [[nodiscard]] replicator& operator*() noexcept { return machine_; }

    [[nodiscard]] replicator* operator->() noexcept { return &machine_; }

    [[nodiscard]] const replicator* operator->() const noexcept { return &machine_; }

    void tick(net::monotonic_time now, protocol_output& out) {
        do {
            protocol_output more;
            machine_.tick(now, more);
            out.take_from(more);
            tasks_.run_for();
        } while (std::exchange(is_tick_requested_, false));
    }

private:
    replicator machine_;
    bool is_tick_requested_ = false;
    task_runner tasks_;
};

} // namespace phoenix::replication::testing
