// Lets visitors list and resolve the conflicts of a node's fields. conflict_client.hpp is the other side.
//
//   conflict_server server(source);                 // `source` implements conflict_source
//   self.add(server);                               // before run()
//   children.spawn(server.run());
//
// A visitor (admin_client.hpp) knows the cluster's secret, but is not a member. Each visitor has at most one request at a
// time. A list must fit into one frame: long texts are shortened, and conflicts that do not fit are only counted. Use
// the server only on the loop's thread.
#pragma once

#include <phoenix/codec/state_messages.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/agents/conflict.hpp>
#include <phoenix/replication/core/protocol.hpp>
#include <phoenix/replication/result.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents {

/// The owner of the conflicts. If one of its tasks throws, the visitor gets the text of the exception.
class conflict_source {
public:
    virtual ~conflict_source() = default;

    [[nodiscard]] virtual net::task<std::vector<field_conflict>> conflicts() = 0;

    /// Keeps the write with the index `write`, and discards the others. The arguments come from a visitor and are not
    /// checked yet: reject an unknown field or agent, a stale ticket and an invalid index, each with a reason.
    [[nodiscard]] virtual net::task<result<>> resolve(std::string field, std::string agent,
                                                      std::uint64_t ticket, std::size_t write) = 0;
};

class conflict_server final : public protocol {
public:
    /// A task of the source is cancelled after this time, so that it cannot block the other visitors.
    static constexpr net::nanoseconds request_timeout = std::chrono::seconds(10);
    /// Longer values and reasons are shortened to this size, and then end with "...".
    static constexpr std::size_t text_bytes_max = 512;
    /// The size of the largest reply, unless the visitor's limit for frames is lower.
    static constexpr std::uint32_t list_bytes_max = 256 * 1024;

    /// `source` must outlive run(). The server must outlive its node.
    explicit conflict_server(conflict_source& source) noexcept : source_(source) {}

    /// Serves requests one at a time, in the order of their arrival, until the task is cancelled.
    [[nodiscard]] net::task<> run();

private:
    struct visit {
        /// The size of the largest reply.
        std::uint32_t bytes_max = 0;
        /// Set from the arrival of a request until its reply is sent.
        std::optional<codec::conflict_request> request = {};
    };

    [[nodiscard]] std::string_view name() const noexcept override { return "conflicts"; }

    [[nodiscard]] bool serves_admin_clients() const noexcept override { return true; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

    /// Turns a failure or a timeout of the source into a reply.
    [[nodiscard]] net::task<codec::conflict_reply> answer(codec::conflict_request request,
                                                          std::uint32_t bytes_max);

    conflict_source& source_;
    std::map<link_id, visit> visits_;
    /// The links in `visits_` whose request run() has not taken yet, oldest first.
    std::deque<link_id> queue_;
    net::event has_requests_;
    /// The replies for the next tick.
    std::vector<protocol_output::outgoing> replies_;
};

} // namespace phoenix::replication::agents
