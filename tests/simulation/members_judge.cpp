#include "members_judge.hpp"

#include <phoenix/replication/status.hpp>

#include "base/builtin_protocol.hpp"
#include "cluster/membership.hpp"

namespace phoenix::simulation {

void members_judge::observer::attach(const replication::node_context& node) {
    id_ = node.self.node;
    others_ = &node.internals.members;
}

void members_judge::observer::link_up(net::monotonic_time /*now*/, replication::link_id link,
                                      const replication::link_peer& peer) {
    links_[link] = peer.replica.node;
}

void members_judge::observer::link_down(net::monotonic_time /*now*/, replication::link_id link) noexcept {
    links_.erase(link);
}

void members_judge::observer::tick(net::monotonic_time /*now*/, replication::protocol_output& /*out*/) {
    if (const std::uint64_t list = others_->members().number(); list != list_) {
        judge_.record_list(id_, service_.status());
        list_ = list;
    }
    for (const auto& [link, peer] : links_) {
        if (list_ != 0 && !judge_.lists_[list_].contains(node_id(peer))) {
            judge_.blame("node " + std::to_string(id_) + " feeds node " + std::to_string(peer) +
                         ", which is not in its list");
        }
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
}

void members_judge::blame(const std::string& wrong) {
    if (violation_.empty()) {
        violation_ = wrong;
    }
}

} // namespace phoenix::simulation
