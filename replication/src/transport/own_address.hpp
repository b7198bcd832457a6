// The address that a node announces to the other members (node_options::address). Not thread-safe.
#pragma once

#include <phoenix/net/endpoint.hpp>

#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace phoenix::replication {

/// Returns 0 for no address, 1 for one that works only on its own machine, and 2 for all others.
[[nodiscard]] int scope_of(std::string_view address) noexcept;

class own_address {
public:
    /// Without `configured`, the address is derived from the listeners.
    void configure(const std::optional<std::string>& configured) {
        is_configured_ = configured.has_value();
        text_ = configured.value_or("");
    }

    void add_listener(const net::endpoint& local);

    /// True if the node listens on all interfaces, and does not know yet which of them its peers reach.
    [[nodiscard]] bool is_undecided() const noexcept { return wildcard_ && scope_of(text_) < 2; }

    /// Takes the local end of a connection to a peer. Returns true if the address has changed.
    bool learn(const net::endpoint& local);

    /// Returns nothing while there is only a wildcard, and an empty text if the node cannot be dialled. The address changes
    /// only to one with a wider scope_of().
    [[nodiscard]] std::optional<std::string> text() const {
        return wildcard_ && text_.empty() ? std::nullopt : std::optional(text_);
    }

private:
    bool offer(const net::endpoint& candidate);

    bool is_configured_ = false;
    std::optional<net::endpoint> wildcard_;
    std::string text_;
};

} // namespace phoenix::replication
