// The implementation of replication::client: dials the members, and connects the link with the copy and the writers.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/replication/client.hpp>

#include "services/client/client_copy.hpp"
#include "services/client/copy_repair.hpp"
#include "shard/consistency/quorum.hpp"
#include "shard/notifier.hpp"
#include "transport/handshaker.hpp"
#include "transport/link_credentials.hpp"
#include "transport/rpc_service.hpp"
#include "transport/session.hpp"

#include <cstdint>
#include <deque>
#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

[[nodiscard]] handshake_options handshake_of(const client_options& options, const type_registry& types);

[[nodiscard]] session_options client_session_options(const client_options& options);

class client_impl final : private session_receiver, private cluster_view {
public:
    client_impl(net::loop& owner, type_registry types, client_options options);
    client_impl(const client_impl&) = delete;
    client_impl& operator=(const client_impl&) = delete;
    ~client_impl() override;

    [[nodiscard]] net::task<> run();
    [[nodiscard]] net::task<> caught_up();
    [[nodiscard]] net::task<result<>> write(codec::client_write message, call_options options);

    [[nodiscard]] client_copy& copy() noexcept { return copy_; }

    [[nodiscard]] change_feed& changes() noexcept { return subscribers_.changes(); }

    void repair_now() noexcept { repair_due_.set(); }

    void replace_credentials(const net::tls_credentials& credentials);
    [[nodiscard]] std::uint64_t cluster_time() const noexcept;
    [[nodiscard]] client_status status() const;
    void expect_followed(const object_type& type, const std::string& key) const;

private:
    enum class phase : std::uint8_t { created, running, ended };

    /// The present link, as `calls_` knows it. It is up while `link_` is set.
    static constexpr link_id member_link{1};

    struct pending_write {
        /// Emptied when it is sent.
        codec::client_write message;
        net::monotonic_time deadline{};
        bool is_sent = false;
        std::optional<result<>> status;
        /// Set when `status` is known, the client has stopped, or a timeout has passed.
        net::event ended;
    };

    [[nodiscard]] net::task<> keep_link();
    /// Tries each address of a name once.
    [[nodiscard]] net::task<> try_name(std::string name);
    /// Opens and serves a link. Throws the reason for its end.
    [[nodiscard]] net::task<> run_link(net::endpoint address);
    [[nodiscard]] static net::task<> serve(net::scope& children, client_impl* self);
    /// Ends the link if the member does not begin to send objects, so that another one is tried.
    [[nodiscard]] net::task<> expect_objects();
    [[nodiscard]] net::task<> repair_at_intervals();
    [[nodiscard]] net::task<> compare();
    [[nodiscard]] net::task<codec::state_digest> ask_for_digest();
    template <class Reply, class Request>
    [[nodiscard]] net::task<Reply> ask_member(wire_method method, const Request& request);
    /// Notifies the subscribers, and schedules the work that the changes of the copy have left.
    void copy_changed();
    [[nodiscard]] net::task<> tidy_copy();
    /// Passes the output of `calls_` to the link.
    void send_calls();
    void end_link() noexcept;
    /// Sets `unknown_types_` for the present link, and logs them.
    void record_unknown_types();
    /// Rethrows a cancellation.
    void record_failure(const std::string& address, const std::exception_ptr& failure);
    void receive_objects(codec::client_objects message);
    /// Sends as many queued writes as the link accepts.
    void send_queued();
    /// Returns the reason why a write cannot be sent now.
    [[nodiscard]] std::string describe_obstacle() const;

    [[nodiscard]] bool is_current() const noexcept {
        return link_ != nullptr && !link_->is_ending() && copy_.is_complete();
    }

    // --- session_receiver and cluster_view
    void received(session& from, const codec::received_frame& frame) override;

    [[nodiscard]] std::uint64_t highest_incarnation(node_id /*node*/) const override { return 0; }

    [[nodiscard]] std::uint64_t kept_time() const override { return 0; }

    [[nodiscard]] std::vector<codec::data_format> offered_formats() const override;

    net::loop& loop_;
    const type_registry types_;
    const client_options options_;
    const session_options session_options_;
    handshake_options identity_;
    const std::unique_ptr<link_credentials> credentials_;
    mesh_counters counters_;
    handshaker handshaker_;
    rpc_service calls_;
    client_copy copy_;
    /// The types that the sender of the last complete copy does not know.
    std::vector<const object_type*> unknown_types_;
    notifier subscribers_;
    phase phase_ = phase::created;
    /// Has only the counters and the last failure.
    client_status status_;
    /// The cluster time at `time_received_`; 0 if none has arrived.
    std::uint64_t time_us_ = 0;
    net::monotonic_time time_received_{};
    /// The time stands still until it has reached this value.
    std::uint64_t time_floor_us_ = 0;
    /// The unsent writes, oldest first. An entry expires when its caller stops waiting.
    std::deque<std::weak_ptr<pending_write>> queued_;
    /// Notified when the copy becomes current, and when run() ends.
    change_signal progress_;
    net::event repair_due_;
    net::event tidy_due_;

    // --- The present link.
    session* link_ = nullptr;
    /// The limits that both sides accept.
    codec::limits frames_;
    std::uint64_t received_frames_ = 0;
    copy_repair* repair_ = nullptr;
    /// Set while the comparison waits for the member's digest.
    std::function<void(codec::state_digest)> on_digest_;
};

} // namespace phoenix::replication::detail
