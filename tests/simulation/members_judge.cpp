#include "members_judge.hpp"

#include <phoenix/replication/status.hpp>

#include "base/builtin_protocol.hpp"
#include "cluster/membership.hpp"

namespace phoenix::simulation {

void members_judge::observer::start(const replication::node& watched) {
    node_ = &watched;
    judge_.observers_[id_] = this;
}

void members_judge::observer::stop() {
    judge_.check_watermarks();
    judge_.observers_.erase(id_);
}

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
    judge_.had_[{id_, list_}].merge(others_->joined());
    if (const std::uint64_t list = others_->members().number(); list != list_) {
        judge_.check_watermarks();
        judge_.record_list(id_, service_.status());
        list_ = list;
        judge_.had_[{id_, list_}].merge(others_->joined());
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

std::uint64_t members_judge::find_lacking(std::uint64_t list, const crdt::replica_id& origin,
                                          std::uint64_t number) {
    for (const auto& [node, address] : lists_[list]) {
        if (had_[{node, list}].at(origin) < number) {
            return node;
        }
    }
    return 0;
}

void members_judge::check_watermarks() {
    // Nodes also adopt the watermarks of their peers, under any list. So an entry is justified if the list of one of its
    // holders justifies it.
    const crdt::version_vector before = collected_;
    std::vector<std::pair<const observer*, crdt::version_vector>> marks;
    for (const auto& [id, each] : observers_) {
        marks.emplace_back(each, each->node_->status().gc.watermark);
        for (const auto& [origin, number] : marks.back().second) {
            if (number > before.at(origin) && find_lacking(each->list_, origin, number) == 0) {
                collected_.advance(origin, number);
            }
        }
    }
    for (const auto& [each, mark] : marks) {
        for (const auto& [origin, number] : mark) {
            if (number > collected_.at(origin)) {
                blame("node " + std::to_string(each->id_) + " has forgotten removals under list " +
                      std::to_string(each->list_) + ", but node " +
                      std::to_string(find_lacking(each->list_, origin, number)) +
                      " has not had their batches under that list");
            }
        }
    }
}

void members_judge::blame(const std::string& wrong) {
    if (violation_.empty()) {
        violation_ = wrong;
    }
}

} // namespace phoenix::simulation
