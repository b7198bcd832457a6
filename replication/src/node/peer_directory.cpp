#include "node/peer_directory.hpp"

#include <fmt/format.h>

#include <map>
#include <set>

namespace phoenix::replication::detail {

const std::vector<target_status>& peer_directory::targets() const {
    if (!targets_) {
        targets_ = mesh_.targets();
    }
    return *targets_;
}

void peer_directory::mark_named_members() {
    const auto& rows = list_.rows();
    for (const target_status& each : targets()) {
        if (const auto row = rows.find(each.node); row != rows.end() && !row->second.is_named) {
            members_.merge({.node = each.node, .is_named = true});
        }
    }
}

void peer_directory::update_routes(bool stays_out) {
    members_.merge(
        {.node = self().node, .incarnation = self().incarnation, .address = mesh_.address().value_or("")});
    std::map<node_id, std::string> addresses;
    for (const auto& [node, row] : list_.rows()) {
        if (node != self().node && list_.is_listed(node) && !row.is_banned() && !stays_out) {
            addresses.emplace_hint(addresses.end(), node, row.address);
        }
    }
    mesh_.set_members(addresses);
    targets_.reset();
}

std::size_t peer_directory::named_nodes() const {
    std::set<node_id> known;
    std::size_t unknown = 0;
    for (const target_status& each : targets()) {
        if (each.is_self || each.is_spare) {
            continue;
        }
        if (each.node != 0) {
            known.insert(each.node);
        } else {
            ++unknown;
        }
    }
    return known.size() + unknown;
}

named_peers peer_directory::expected_peers() const {
    named_peers named;
    named.reserve(targets().size());
    for (const target_status& each : targets()) {
        if (!each.is_self && !each.is_spare) {
            named.push_back({each.node, each.is_linked && !admission_.is_node_held_back(each.node)});
        }
    }
    return named;
}

std::string peer_directory::unheard_peers() const {
    // The text is made at each tick, and is part of error replies.
    constexpr std::size_t shown_max = 5;
    std::string text;
    std::size_t count = 0;
    for (const target_status& each : targets()) {
        if ((each.is_missing() || admission_.is_node_held_back(each.node)) && ++count <= shown_max) {
            const std::string why =
                each.is_linked ? "one of the two nodes is not a member yet" : each.failure;
            text += (count > 1 ? ", " : "") + each.text() + (why.empty() ? "" : " (" + why + ")");
        }
    }
    if (count > 0) {
        return count > shown_max ? fmt::format("{} and {} more", text, count - shown_max) : text;
    }
    // A seed names no peers, and DNS may know only some of them so far. The ids of the members then show who is missing.
    std::vector<node_id> members = list_.configured();
    for (node_id node = 1; list_.number() == 0 && node <= initial_members_; ++node) {
        members.push_back(node);
    }
    std::erase_if(members, [this](node_id node) {
        const auto row = list_.rows().find(node);
        return node == self().node || (row != list_.rows().end() && row->second.incarnation != 0);
    });
    if (!members.empty()) {
        return describe_nodes(members) + " (expected as a member, but not heard of)";
    }
    return shard_.progress().links().empty() && expects_peers() ? "the peers whose addresses lead back to it"
                                                                : "";
}

bool peer_directory::expects_peers() const {
    // An address may have been meant for a peer even if it leads back to this node: the network can misdirect a
    // connection that leaves the machine, and DNS can give this node's address for the names of others.
    std::set<std::string> host_names;
    for (const target_status& each : targets()) {
        if (!each.is_local && !each.is_spare) {
            return true;
        }
        if (!net::endpoint::try_parse(each.name)) {
            host_names.insert(each.name);
        }
    }
    return host_names.size() > 1;
}

} // namespace phoenix::replication::detail
