#include <phoenix/net/sim/detail/port_table.hpp>

#include <phoenix/net/sim/detail/address.hpp>
#include <phoenix/net/sim/random.hpp>

#include <algorithm>

namespace phoenix::net::sim {

namespace {

constexpr std::uint16_t first_free = 32'768;
constexpr std::uint16_t last_free = 60'999;

bool hears_v4(const listening& who) noexcept {
    return who.local.family() == address_family::v4 || (is_any(who.local) && !who.options.v6_only);
}

/// True if both listeners could receive the same connection. Precondition: they have the same port.
bool meet(const listening& one, const listening& other) noexcept {
    if (one.local.family() != other.local.family()) {
        return hears_v4(one) && hears_v4(other);
    }
    return is_any(one.local) || is_any(other.local) || one.local == other.local;
}

/// Returns how precisely a listener matches an address: the highest value wins, and 0 is no match.
int closeness(const listening& who, const endpoint& to) noexcept {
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

bool port_table::is_free(node_number node, const listening& who, bool may_share) const {
    const auto found = listening_.find({node, who.local.port()});
    return found == listening_.end() || std::ranges::none_of(found->second, [&](const listening* other) {
               const bool both_share = may_share && who.options.reuse_port && other->options.reuse_port;
               return !both_share && meet(who, *other);
           });
}

bool port_table::listen(node_number node, listening& who) {
    bool has_port = who.local.port() != 0 && is_free(node, who, true);
    if (who.local.port() == 0) {
        for (std::uint32_t tries = last_free - first_free + 1U; tries > 0 && !has_port; --tries) {
            who.local = who.local.with_port(next_outgoing(node));
            has_port = is_free(node, who, false);
        }
    }
    if (has_port) {
        listening_[{node, who.local.port()}].push_back(&who);
    }
    return has_port;
}

void port_table::stop_listening(node_number node, const listening& who) noexcept {
    const auto found = listening_.find({node, who.local.port()});
    if (found != listening_.end() && std::erase(found->second, &who) > 0 && found->second.empty()) {
        listening_.erase(found);
    }
}

std::uint16_t port_table::next_outgoing(node_number node) {
    std::uint16_t& last = last_[node];
    last = last < first_free || last == last_free ? first_free : static_cast<std::uint16_t>(last + 1);
    return last;
}

listening* port_table::listener_at(node_number node, const endpoint& to, const endpoint& from) const {
    const auto found = listening_.find({node, to.port()});
    if (found == listening_.end()) {
        return nullptr;
    }
    int closest = 1;
    std::vector<listening*> sharing;
    for (listening* const each : found->second) {
        const int its = closeness(*each, to);
        if (its > closest) {
            sharing.clear();
        }
        if (its >= closest) {
            closest = its;
            sharing.push_back(each);
        }
    }
    if (sharing.size() < 2) {
        return sharing.empty() ? nullptr : sharing.front();
    }
    // The choice depends only on the two endpoints, so a repeated connection request reaches the same listener, even if
    // the backlog of this listener is full.
    return sharing[random_source::mix(seed_, from.to_string() + to.to_string()) % sharing.size()];
}

} // namespace phoenix::net::sim
