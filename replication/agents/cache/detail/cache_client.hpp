// The caller's side of the cache: sends gets and updates to the owners, and keeps the copies that the replies lease.
//
// A get is sent once. An update is repeated only after a reply which says that nothing was done.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/agents/cache/detail/cache_owner.hpp>
#include <phoenix/replication/result.hpp>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::replication::agents::detail {

class cache_client {
public:
    cache_client(cache_context& shared, cache_owner& owner) noexcept : shared_(shared), owner_(owner) {}

    /// Asks another node for an entry.
    [[nodiscard]] net::task<std::optional<cache_entry>> fetch(std::string key, net::nanoseconds timeout);

    /// Sets the id and the wait of the request.
    [[nodiscard]] net::task<result<>> update(codec::cache_request request, net::nanoseconds timeout);

    /// Throws errc::protocol_violation if no such request was sent on this link.
    void receive(net::monotonic_time now, link_id link, codec::cache_reply reply);

    void link_down(link_id link) noexcept;

    [[nodiscard]] bool has_open_updates() const noexcept;

    [[nodiscard]] std::uint64_t requests_sent() const noexcept { return requests_sent_; }

private:
    struct exchange {
        std::uint64_t id = 0;
        std::string key;
        bool is_get = false;
        net::monotonic_time sent;
        net::event is_over;
        /// Empty if the link has closed.
        std::optional<codec::cache_reply> reply;
    };

    /// Returns the link to the latest process of a node, if that process has a cache.
    [[nodiscard]] std::optional<link_id> link_to(node_id node) const noexcept;
    [[nodiscard]] bool has_room(link_id link) const;
    /// Returns the open get for this key, or starts one. Returns null if the owner cannot be asked now.
    [[nodiscard]] std::shared_ptr<exchange> share_get(const std::string& key);
    /// Passes a request to this node's owner or to a peer. Throws if it does not fit into the peer's frames.
    [[nodiscard]] std::shared_ptr<exchange> start(link_id link, codec::cache_request& request);
    [[nodiscard]] static net::task<> wait_for(std::shared_ptr<exchange> open, net::monotonic_time deadline);
    /// Rejects a request that must not be sent.
    result<> check(const codec::cache_request& request) const;

    cache_context& shared_;
    cache_owner& owner_;
    /// The unanswered requests, by link and id. A request stays even if its callers give up, so that
    /// cache_options::requests_max also bounds the frames that wait for a slow peer.
    std::map<std::pair<link_id, std::uint64_t>, std::shared_ptr<exchange>> open_;
    /// The gets among them, by link and key.
    std::map<std::pair<link_id, std::string>, std::shared_ptr<exchange>> gets_;
    std::uint64_t last_id_ = 0;
    std::uint64_t requests_sent_ = 0;
};

} // namespace phoenix::replication::agents::detail
