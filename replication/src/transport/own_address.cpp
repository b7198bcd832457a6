#include "transport/own_address.hpp"

namespace phoenix::replication {

int scope_of(std::string_view address) noexcept {
    const std::optional<net::endpoint> numeric = net::endpoint::try_parse(address);
    const bool is_local = numeric && (!numeric->is_ip() || address.starts_with("127.") ||
                                      address.starts_with("[::1]") || address.starts_with("[::ffff:127."));
    return address.empty() ? 0 : is_local ? 1 : 2;
}

void own_address::add_listener(const net::endpoint& local) {
    if (is_configured_) {
        return;
    }
    if (local != net::endpoint::any_v4(local.port()) && local != net::endpoint::any_v6(local.port())) {
        offer(local);
    } else if (!wildcard_ || local.family() == net::address_family::v6) {
        wildcard_ = local;
    }
}

bool own_address::learn(const net::endpoint& local) {
    // A listener for IPv6 accepts IPv4, too. The scope of a link-local address means nothing on another machine.
    return wildcard_ && local.is_ip() && local.scope() == 0 &&
           (local.family() == net::address_family::v4 || wildcard_->family() == net::address_family::v6) &&
           offer(local.with_port(wildcard_->port()));
}

bool own_address::offer(const net::endpoint& candidate) {
    std::string text = candidate.to_string();
    const bool is_wider = scope_of(text) > scope_of(text_);
    if (is_wider) {
        text_ = std::move(text);
    }
    return is_wider;
}

} // namespace phoenix::replication
