#include "members_judge.hpp"

#include <phoenix/replication/status.hpp>

#include "base/builtin_protocol.hpp"
#include "cluster/membership.hpp"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <vector>

namespace phoenix::simulation {

void members_judge::observer::attach(const replication::node_context& node) {
    id_ = node.self.node;
    others_ = &node.internals.members;
}

void members_judge::observer::tick(net::monotonic_time /*now*/, replication::protocol_output& /*out*/) {
    if (const std::uint64_t list = others_->members().number(); list != list_) {
        judge_.record_list(id_, service_.status());
        list_ = list;
    }
}

void members_judge::record_list(node_id node, const replication::members_status& status) {
    std::map<node_id, std::string> addresses;
    for (const replication::members_status::member& each : status.members) {
        addresses[each.node] = each.address;
    }
    if (lists_.try_emplace(status.number, addresses).first->second != addresses) {
        blame("node " + std::to_string(node) + " has another list with the number " +
              std::to_string(status.number));
    }
    if (const auto earlier = lists_.find(status.number - 1); earlier != lists_.end() && earlier->first != 0) {
        std::vector<node_id> changed;
        std::ranges::set_symmetric_difference(std::views::keys(earlier->second), std::views::keys(addresses),
                                              std::back_inserter(changed));
        if (changed.size() > 1) {
            blame("list " + std::to_string(status.number) + " changes more than one member");
        }
    }
}

void members_judge::blame(const std::string& wrong) {
    if (violation_.empty()) {
        violation_ = wrong;
    }
}

} // namespace phoenix::simulation
