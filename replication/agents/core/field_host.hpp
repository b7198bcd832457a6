// The functions of a node that fields need.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency_level.hpp>

namespace phoenix::replication::agents {

class field_host {
public:
    virtual ~field_host() = default;

    [[nodiscard]] virtual bool is_loading() const noexcept = 0;
    [[nodiscard]] virtual net::task<> caught_up() = 0;
    [[nodiscard]] virtual net::task<result<acknowledgements>> read_barrier(const consistency_level& wanted,
                                                                           net::nanoseconds timeout) = 0;

    /// Waits until the writes made so far meet a level. `has_own_delta` is false if the last write may have changed
    /// nothing; the writes of other nodes must then meet the level, too.
    [[nodiscard]] virtual net::task<result<acknowledgements>>
    acknowledge_writes(bool has_own_delta, const consistency_level& wanted, net::nanoseconds timeout) = 0;
};

} // namespace phoenix::replication::agents
