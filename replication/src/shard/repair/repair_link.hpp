// One link to a member, a client or an admin client, as the coroutines of repair see it.
//
//   co_await link.until(has_work);
//   const auto reply = co_await link.call<codec::merkle_reply>(merkle_method, request);
//
// These coroutines wait only through their link. Each wait ends with the index up to date, or else throws
// errc::canceled because the link has closed. So no task joins a copy that anti_entropy::is_busy() no longer
// counts. Not thread-safe.
#pragma once

#include <phoenix/codec/limits.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/change_signal.hpp"
#include "shard/progress/change_history.hpp"
#include "shard/progress/shard_membership.hpp"
#include "shard/repair/repair_host.hpp"
#include "shard/repair/state_index.hpp"
#include "transport/rpc_service.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::replication {

/// An index that several tasks update. However many they are, together they hash only a little in each turn.
struct shared_index {
    template <class... Arguments>
    explicit shared_index(const net::loop& owner, Arguments&&... arguments)
        : index(std::forward<Arguments>(arguments)...), loop(owner) {}

    /// Hashes for the rest of this turn. Returns true if the index covers all changes up to number `changes`.
    [[nodiscard]] bool update(std::uint64_t changes);

    state_index index;
    const net::loop& loop;
    /// The last turn in which the time for hashing has run out.
    std::optional<std::uint64_t> spent_turn;
};

/// The state that the links of a shard share.
struct repair_context {
    net::loop& loop;
    object_store& objects;
    const shard_membership& others;
    const change_history& history;
    rpc_service& calls;
    /// The limits for requests and replies.
    const codec::limits bounds;
    /// Causes a tick of anti_entropy, which passes `out` on.
    const std::function<void()> request_tick;
    protocol_output out = {};
    /// False before the first round's digest, and while a round hashes objects. Links to members wait meanwhile.
    bool is_hashed = false;
    /// Number of objects that were changed by repairs.
    std::uint64_t repaired = 0;
    /// See convergence_status::busy.
    net::nanoseconds busy{0};
};

class repair_link final : public repair_host {
public:
    /// `context` must outlive the link.
    repair_link(repair_context& context, link_id id, const link_peer& peer,
                std::shared_ptr<shared_index> index)
        : context_(context), id_(id), peer_(peer.replica), is_member_(!peer.is_admin_client()),
          index_(std::move(index)) {}

    [[nodiscard]] repair_context& context() const noexcept { return context_; }

    [[nodiscard]] link_id id() const noexcept { return id_; }

    [[nodiscard]] const crdt::replica_id& peer() const noexcept { return peer_; }

    [[nodiscard]] state_index& index() const noexcept { return index_->index; }

    [[nodiscard]] std::uint64_t last_settled() const noexcept override;
    [[nodiscard]] std::optional<std::uint64_t> shared_watermark() const noexcept override;

    /// For clients and admin clients, which take no part in rounds: the next waits hash all changes made until now.
    void cover_present_changes() noexcept { changes_ = context_.objects.changes(); }

    // --- Tasks.

    /// Runs a task of this link. If it throws, the link closes, and the node goes on.
    [[nodiscard]] net::task<> supervise(net::task<> work);

    /// Waits until the index is up to date. Does not suspend if it is.
    [[nodiscard]] net::task<> until_hashed();
    /// Waits until a condition holds at a notify(), or until `deadline`.
    [[nodiscard]] net::task<> until(change_signal::condition holds,
                                    net::monotonic_time deadline = net::no_deadline);
    [[nodiscard]] net::task<> pause(net::nanoseconds time = {}) override;

    /// Calls a method of the peer. Throws if the call fails. It has no timeout: a peer that falls silent loses its link.
    template <class Reply, class Request>
    [[nodiscard]] net::task<Reply> call(wire_method method, const Request& request) {
        stop_timing();
        result<Reply> reply = co_await context_.calls.call<Reply>(id_, method, request, net::no_deadline);
        co_await until_hashed();
        reply.throw_if_failed();
        co_return std::move(reply.value);
    }

    template <class Message>
    void send(const Message& message) {
        context_.out.send(id_, codec::encode(message, context_.bounds));
        context_.request_tick();
    }

    /// Must be called when a condition of until() may have become true, or repair_context::is_hashed.
    void notify() noexcept { changed_.notify(); }

    /// Ends the tasks at their present wait, even if its condition has already been met.
    void close() noexcept {
        is_closed_ = true;
        notify();
    }

private:
    /// Adds the time since the last wait to repair_context::busy.
    void stop_timing() noexcept;

    repair_context& context_;
    const link_id id_;
    const crdt::replica_id peer_;
    const bool is_member_;
    const std::shared_ptr<shared_index> index_;
    /// See cover_present_changes().
    std::uint64_t changes_ = 0;
    change_signal changed_;
    /// Set while one of the tasks runs.
    std::optional<net::monotonic_time> resumed_;
    bool is_closed_ = false;
};

} // namespace phoenix::replication
