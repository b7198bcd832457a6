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

void peer_directory::update_routes(bool stays_out) {
    // Guests dial the members, and each other once they have loaded. So a paused guest holds up no other's start.
    const bool is_guest = codec::is_guest(self().node);
    const bool has_opened = shard_.progress().has_opened();
    members_.merge({.node = self().node,
                    .incarnation = self().incarnation,
                    .address = !is_guest || has_opened ? mesh_.address().value_or("") : ""});
    std::map<node_id, std::string> addresses;
    for (const auto& [node, row] : list_.rows()) {
        if (node != self().node && list_.is_known(node) && !row.is_banned() && !stays_out &&
            (has_opened || !codec::is_guest(node))) {
            addresses.emplace_hint(addresses.end(), node,
                                   is_guest || !codec::is_guest(node) ? row.address : "");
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
            named.push_back({each.node, each.is_linked});
        }
    }
    return named;
}

std::string peer_directory::silent_peers() const {
    // The text is made at each tick, and is part of error replies.
    constexpr std::size_t shown_max = 5;
    std::string text;
    std::size_t count = 0;
    for (const target_status& each : targets()) {
        if (each.is_missing() && ++count <= shown_max) {
            const std::string& why = each.failure;
            text += (count > 1 ? ", " : "") + each.text() + (why.empty() ? "" : " (" + why + ")");
        }
    }
    if (count > 0) {
        return count > shown_max ? fmt::format("{} and {} more", text, count - shown_max) : text;
    }
    return shard_.progress().links().empty() && expects_peers() ? "the peers whose addresses lead back to it"
                                                                : "";
}

void peer_directory::describe_dialling(node_id peer, codec::list_status& into) const {
    const auto reached = std::ranges::find_if(
        targets(), [peer](const target_status& each) { return each.node == peer && each.is_linked; });
    if (reached != targets().end()) {
        constexpr std::size_t bytes_max = codec::limits().name_bytes_max;
        into.dialled_address = reached->address.substr(0, bytes_max);
        into.dialled_name = std::ranges::count(targets(), reached->name, &target_status::name) == 1
                                ? reached->name.substr(0, bytes_max)
                                : "";
    }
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
