// The caller's side of the cache: sends gets and updates to the owners, and keeps the copies that the replies lease.
//
// A get is sent once. An update is repeated only after a reply which says that nothing was done.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/result.hpp>

#include "agents/cache/cache_context.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::replication::agents::detail {

class cache_client {
public:
    explicit cache_client(cache_context& shared) noexcept : shared_(shared) {}

    /// Asks another node for an entry.
    [[nodiscard]] net::task<std::optional<cache_entry>> fetch(std::string key, net::nanoseconds timeout);

    /// Like fetch(), but does not wait. Returns false if the owner cannot be asked now.
    [[nodiscard]] bool prefetch(const std::string& key) { return share_get(key) != nullptr; }

    /// Sets the wait of the request.
    [[nodiscard]] net::task<result<>> update(codec::cache_request request, net::nanoseconds timeout);

    [[nodiscard]] bool has_open_updates() const noexcept { return open_updates_ > 0; }

    [[nodiscard]] std::uint64_t requests_sent() const noexcept { return requests_sent_; }

private:
    struct shared_get {
        /// The value of `requests_sent_` after this request.
        std::uint64_t number = 0;
        net::monotonic_time sent;
        net::event is_over;
        /// Empty if the call has failed.
        std::optional<codec::cache_reply> reply;
    };

    /// Returns nothing for the node 0, which owns all keys until the cache runs in a node.
    [[nodiscard]] std::optional<link_id> link_to(node_id node) const noexcept;
    /// Returns the open get for this key, or starts one. Returns null if the owner cannot be asked now.
    [[nodiscard]] std::shared_ptr<shared_get> share_get(const std::string& key);
    void finish_get(link_id link, const std::string& key, result<codec::cache_reply> reply);
    /// Rejects a request that must not be sent.
    result<> check(const codec::cache_request& request) const;

    cache_context& shared_;
    /// The unanswered gets, by link and key. A get stays for later callers even if its own give up.
    std::map<std::pair<link_id, std::string>, std::shared_ptr<shared_get>> gets_;
    std::size_t open_updates_ = 0;
    std::uint64_t requests_sent_ = 0;
};

} // namespace phoenix::replication::agents::detail
