// Answers the calls of repair_methods.hpp on one link, whether a member, a client or an admin client makes them.
//
// Members get the hashes of the present round, without the objects whose changes are in flight. The others take no part
// in rounds. They send an empty `state_digest` first, and get the digest of the present objects. The later answers may
// include later changes. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/net/task.hpp>

#include "base/state_budget.hpp"
#include "shard/repair/object_server.hpp"
#include "shard/repair/peer_comparison.hpp"
#include "shard/repair/repair_link.hpp"

#include <cstdint>
#include <optional>

namespace phoenix::replication {

class repair_server {
public:
    /// The arguments must outlive the server. `member` is null for a client or an admin client, and only for these does
    /// `states` bound the large objects.
    repair_server(repair_link& link, peer_comparison* member, state_budget& states) noexcept
        : link_(link), context_(link.context()), member_(member), states_(states),
          objects_(context_.objects, link.index(), link, context_.bounds, member != nullptr) {}

    /// Returns the task that sends a digest. Throws errc::protocol_violation if the previous one was not sent yet.
    [[nodiscard]] net::task<> describe();

    /// The handler of merkle_method.
    [[nodiscard]] net::task<> answer(call_id call, codec::merkle_request request);
    /// The handler of objects_method.
    [[nodiscard]] net::task<> answer(call_id call, codec::object_request request);

private:
    [[nodiscard]] net::task<> send_digest();
    /// Answers once `states_` has room for the state that the answer leaves behind, if it leaves one.
    [[nodiscard]] net::task<codec::object_copies> answer_within_budget(const codec::object_request& request);
    /// Waits for the request of the next part. Throws if others wait for the state's memory, and it takes too long.
    [[nodiscard]] net::task<> expect_next_request();
    /// Throws errc::unavailable if the index covers other types than it did for the last digest.
    void expect_same_scope() const;

    repair_link& link_;
    repair_context& context_;
    peer_comparison* const member_;
    state_budget& states_;
    object_server objects_;
    std::uint64_t object_requests_ = 0;
    bool owes_digest_ = false;
    /// The scope of the last digest that send_digest() has sent.
    std::optional<std::uint64_t> scope_;
};

} // namespace phoenix::replication
