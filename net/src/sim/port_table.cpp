#include "sim/port_table.hpp"

#include <phoenix/net/sim/random.hpp>

#include "kernel/address.hpp"

#include <algorithm>
#include <iterator>

namespace phoenix::net::sim {

namespace {

using net::detail::is_any;

constexpr std::uint16_t first_free = 32'768;
constexpr std::uint16_t last_free = 60'999;

bool hears_v4(const binding& who) noexcept {
    return who.local.family() == address_family::v4 || (is_any(who.local) && !who.v6_only);
}

/// True if both sockets could receive the same connection. Precondition: they have the same port.
bool meet(const binding& one, const binding& other) noexcept {
    if (one.local.family() != other.local.family()) {
        return hears_v4(one) && hears_v4(other);
    }
    return is_any(one.local) || is_any(other.local) || one.local == other.local;
}

/// Returns how precisely a socket matches an address: the highest value wins, and 0 is no match.
int closeness(const binding& who, const endpoint& to, const endpoint& from) noexcept {
    if (who.peer.is_ip()) {
        return who.local == to && who.peer == from ? 4 : 0;
    }
    if (who.local == to) {
        return 3;
    }
    if (!is_any(who.local)) {
        return 0;
    }
    if (who.local.family() == to.family()) {
        return 2;
    }
    return to.family() == address_family::v4 && hears_v4(who) ? 1 : 0;
}

} // namespace

bool port_table::is_free(node_number node, const binding& who, bool may_share) const {
    const auto found = bound_.find({node, who.local.port()});
    return found == bound_.end() || std::ranges::none_of(found->second, [&](const binding* other) {
               const bool both_share = may_share && ((who.reuse_port && other->reuse_port) ||
                                                     (who.reuse_address && other->reuse_address));
               return !both_share && meet(who, *other);
           });
}

bool port_table::bind(node_number node, binding& who) {
    bool has_port = who.local.port() != 0 && is_free(node, who, true);
    if (who.local.port() == 0) {
        for (std::uint32_t tries = last_free - first_free + 1U; tries > 0 && !has_port; --tries) {
            who.local = who.local.with_port(next_outgoing(node));
            has_port = is_free(node, who, false);
        }
    }
    if (has_port) {
        bound_[{node, who.local.port()}].push_back(&who);
    }
    return has_port;
}

void port_table::unbind(node_number node, const binding& who) noexcept {
    const auto found = bound_.find({node, who.local.port()});
    if (found != bound_.end() && std::erase(found->second, &who) > 0 && found->second.empty()) {
        bound_.erase(found);
    }
}

std::uint16_t port_table::next_outgoing(node_number node) {
    std::uint16_t& last = last_[node];
    last = last < first_free || last == last_free ? first_free : static_cast<std::uint16_t>(last + 1);
    return last;
}

std::vector<binding*> port_table::receivers_at(node_number node, const endpoint& to,
                                               const endpoint& from) const {
    std::vector<binding*> all;
    if (const auto found = bound_.find({node, to.port()}); found != bound_.end()) {
        std::ranges::copy_if(found->second, std::back_inserter(all),
                             [&](const binding* each) { return closeness(*each, to, from) > 0; });
    }
    return all;
}

std::vector<node_number> port_table::machines_at(std::uint16_t port) const {
    std::vector<node_number> all;
    for (const auto& [where, sockets] : bound_) {
        if (where.second == port) {
            all.push_back(where.first);
        }
    }
    return all;
}

binding* port_table::receiver_at(node_number node, const endpoint& to, const endpoint& from) const {
    int closest = 1;
    std::vector<binding*> sharing;
    for (binding* const each : receivers_at(node, to, from)) {
        const int its = closeness(*each, to, from);
        if (its > closest) {
            sharing.clear();
        }
        if (its >= closest) {
            closest = its;
            sharing.push_back(each);
        }
    }
    if (sharing.size() < 2 || !sharing.back()->reuse_port) {
        return sharing.empty() ? nullptr : sharing.back();
    }
    // The choice depends only on the two endpoints, so a repeated connection request reaches the same listener, even if
    // the backlog of this listener is full.
    return sharing[random_source::mix(seed_, from.to_string() + to.to_string()) % sharing.size()];
}

} // namespace phoenix::net::sim
