// Checks the contracts of the member list while a simulated cluster runs.
//
// 1. A number never stands for two different lists.
// 2. Two successive lists differ in at most one member.
#pragma once

#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/builtin_protocol.hpp"

#include <cstdint>
#include <map>
#include <span>
#include <string>

namespace phoenix::simulation {

class members_judge {
public:
    /// Watches one process. Add it to the node.
    class observer final : public replication::protocol {
    public:
        observer(members_judge& judge, const replication::member_service& service) noexcept
            : judge_(judge), service_(service) {}

    private:
        [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

        void receive(net::monotonic_time, replication::link_id, const codec::received_frame&) override {}

        void attach(const replication::node_context& node) override;

        void link_up(net::monotonic_time, replication::link_id, const replication::link_peer&) override {}

        void link_down(net::monotonic_time, replication::link_id) noexcept override {}

        void tick(net::monotonic_time now, replication::protocol_output& out) override;

        members_judge& judge_;
        const replication::member_service& service_;
        const replication::membership* others_ = nullptr;
        node_id id_ = 0;
        /// The number of the node's list at the end of its last tick.
        std::uint64_t list_ = 0;
    };

    /// The first violation; empty if there was none.
    [[nodiscard]] const std::string& violation() const noexcept { return violation_; }

    /// The highest number of a list that any node has used.
    [[nodiscard]] std::uint64_t latest() const noexcept { return lists_.rbegin()->first; }

    /// The members of the latest list, with their addresses.
    [[nodiscard]] const std::map<node_id, std::string>& members() const noexcept {
        return lists_.rbegin()->second;
    }

private:
    void record_list(node_id node, const replication::members_status& status);
    void blame(const std::string& wrong);

    /// The members and addresses of each list, by its number.
    std::map<std::uint64_t, std::map<node_id, std::string>> lists_{{0, {}}};
    std::string violation_;
};

} // namespace phoenix::simulation
