// Answers the requests of an admin client: a process that is not a node, but compares the objects of nodes
// (inspection.hpp).
//
// An admin client first sends an empty `state_digest`, and gets the digest of the node's present objects. It then sends
// `merkle_request` and `object_request` frames. The answers may include changes made after the digest. The admin client
// must wait for each answer before it asks again. Not thread-safe.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/state_budget.hpp"
#include "shard/repair/difference_server.hpp"
#include "shard/repair/object_server.hpp"
#include "shard/repair/repair_link.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

namespace phoenix::replication {

class admin_link {
public:
    /// `with` and `states` must outlive the link. The answers come from `partial` if it is set, else from `with.index`.
    admin_link(const repair_context& context, state_budget& states, link_id id,
               std::shared_ptr<state_index> partial);

    /// Keeps a request until serve(). Throws errc::protocol_violation if the previous one was not answered yet.
    void receive(const codec::received_frame& frame);

    /// Hashes about `bytes` bytes, if a request needs that. Returns true once serve() may be called.
    [[nodiscard]] bool prepare(std::size_t bytes) {
        return (!probe_ && !answers_.is_busy()) || index_.update(bytes, changes_);
    }

    [[nodiscard]] bool has_partial_index() const noexcept { return partial_ != nullptr; }

    /// Answers a request. Returns the time for the next call.
    net::monotonic_time serve(net::monotonic_time now, protocol_output& out);

private:
    [[nodiscard]] codec::frame digest() const;
    /// Returns false if the answer must wait for memory.
    [[nodiscard]] bool send_objects(const codec::frame& request, protocol_output& out);

    const repair_context& context_;
    state_budget& states_;
    std::shared_ptr<state_index> partial_;
    state_index& index_;
    link_id id_;
    /// The limits of the admin client.
    codec::limits bounds_;
    std::optional<codec::frame> probe_;
    difference_server answers_;
    object_server server_;
    net::monotonic_time objects_sent_{};
    std::uint64_t changes_ = 0;
    /// The scope of the last digest, unless the admin client has asked for a new one.
    std::optional<std::uint64_t> scope_;
};

} // namespace phoenix::replication
