// Lets admin clients list and resolve the conflicts of a node's fields. inspection.hpp is the other side.
//
//   conflict_server server(source);                 // `source` implements conflict_source
//   server.serve(node.rpc());
//
// An admin client knows the cluster's secret, but is not a member. Each client has at most one request at a
// time. A list must fit into one frame: long texts are shortened, and conflicts that do not fit are only counted. Use
// the server only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/generated/state.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/rpc.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication {
struct call_id;
}

namespace phoenix::replication::agents {

/// The owner of the conflicts. If one of its tasks throws, the client gets the text of the exception.
class conflict_source {
public:
    virtual ~conflict_source() = default;

    [[nodiscard]] virtual net::task<std::vector<field_conflict>> conflicts() = 0;

    /// Keeps the write with the index `write`, and discards the others. The arguments come from a client and are not
    /// checked yet: reject an unknown field or agent, a stale ticket and an invalid index, each with a reason.
    [[nodiscard]] virtual net::task<result<>> resolve(std::string field, std::string agent,
                                                      std::uint64_t ticket, std::size_t write) = 0;
};

class conflict_server {
public:
    /// A task of the source is cancelled after this time, so that it cannot block the other clients.
    static constexpr net::nanoseconds request_timeout = std::chrono::seconds(10);
    /// Longer values and reasons are shortened to this size, and then end with "...".
    static constexpr std::size_t text_bytes_max = 512;
    /// The size of the largest reply, unless the limit for frames is lower.
    static constexpr std::uint32_t list_bytes_max = 256 * 1024;

    /// `source` and the server must outlive the node's run().
    explicit conflict_server(conflict_source& source) noexcept : source_(source) {}

    /// Serves requests one at a time, in the order of their arrival, until the server is destroyed.
    void serve(rpc& calls);

private:
    [[nodiscard]] net::task<> answer(call_id call, codec::conflict_request request, std::size_t bytes_max);

    conflict_source& source_;
    rpc_service* calls_ = nullptr;
    net::semaphore turn_{1};
    subscription serving_;
};

} // namespace phoenix::replication::agents
