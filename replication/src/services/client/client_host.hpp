// The interface through which client_server.hpp reaches its node.
#pragma once

#include <phoenix/codec/detail/generated/membership.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

namespace phoenix::replication {

class client_host {
public:
    /// Returns nothing once a write has met its level; until then, the members that have acknowledged it.
    using level_check = std::function<std::optional<acknowledgements>()>;

    virtual ~client_host() = default;

    /// False while the node's objects may be incomplete or outdated, for example while it is loading.
    [[nodiscard]] virtual bool can_serve_clients() const noexcept = 0;

    /// See shard::last_block_change().
    [[nodiscard]] virtual std::uint64_t last_block_change() = 0;

    /// True while writers must wait (node_admin::is_throttled). The results of their writes are then delayed.
    [[nodiscard]] virtual bool is_throttled() const noexcept = 0;

    /// Asks for acknowledgements of the latest write, which has this type. The result is empty if none are needed.
    [[nodiscard]] virtual level_check watch_level(const object_type& type, consistency_level wanted) = 0;

    /// Returns a number that changes whenever the result of a level_check may have changed.
    [[nodiscard]] virtual std::uint64_t level_progress() const noexcept = 0;

    /// Rejects a level that the node cannot count.
    [[nodiscard]] virtual result<> expect_members(const consistency_level& wanted) const = 0;

    /// See format_catalog::admit().
    [[nodiscard]] virtual std::string admit_format(const codec::data_format& written) = 0;

    /// Starts a task that ends before the node does. Precondition: the node is running.
    virtual void spawn(net::task<> work) = 0;
};

} // namespace phoenix::replication
