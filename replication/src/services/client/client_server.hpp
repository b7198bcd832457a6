// The member's side of the protocol for clients (client.hpp): keeps their copies current, and applies their
// writes.
//
//   client_server clients(objects, host, frames, bytes_max);
//   clients.set_handler(type, handler);             // otherwise, clients can only read this type
//   self.add(clients);
//
// Nothing of a client outlives its link. Without subscribers, the protocol does not observe the store. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/builtin_protocol.hpp"
#include "base/state_budget.hpp"
#include "raft/group/apply_budget.hpp"
#include "services/client/client_host.hpp"
#include "services/client/copy_stream.hpp"
#include "services/client/followed_copy.hpp"
#include "transport/rpc_service.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>

namespace phoenix::replication {

class client_server final : public builtin_protocol {
public:
    /// See set_client_handler().
    using write_handler = std::function<void(const codec::client_write&)>;

    /// `objects` and `host` must outlive the protocol. `bytes_max` is session_options::client_bytes_max.
    client_server(object_store& objects, client_host& host, const codec::limits& frames,
                  std::size_t bytes_max)
        : objects_(objects), host_(host), frames_(frames), bytes_max_(bytes_max), states_(bytes_max / 2) {}

    void set_handler(const object_type& type, write_handler handler);

    /// Offers a keyspace to clients. Throws errc::invalid_options if the name is in use.
    void add_keyspace(const std::string& name, std::unique_ptr<client_keyspace> keyspace);

    /// Returns null if no keyspace has this name.
    [[nodiscard]] client_keyspace* find_keyspace(const std::string& name) const;

    // --- protocol
    [[nodiscard]] std::string_view name() const noexcept override { return "clients"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void attach(const node_context& node) override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;
    [[nodiscard]] net::monotonic_time next_tick() const noexcept override;
    void add_status(node_status& status) const override;

    [[nodiscard]] bool serves_admin_clients() const noexcept override { return true; }

    [[nodiscard]] bool delays_stop() const noexcept override { return !writers_.empty(); }

private:
    struct unsent_result {
        call_id call;
        result<> status;
        /// The client must get the changes up to this number first; 0 for a rejected write.
        std::uint64_t changes = 0;
        /// Empty once the outcome is known.
        client_host::level_check check = {};
        net::monotonic_time deadline = net::no_deadline;
        /// True while the write is postponed, and until a client_keyspace has told the outcome.
        bool is_pending = false;
    };

    /// A write that waits for a later turn.
    struct postponed_write {
        unsent_result* answer;
        codec::client_write message;
    };

    struct offered_keyspace {
        std::unique_ptr<client_keyspace> keyspace;
        /// Owned by the selections.
        std::weak_ptr<followed_copy> copy = {};
    };

    /// A write to a client_keyspace. It begins when the client's previous write of the same key has ended.
    struct forwarded_write {
        link_id link;
        /// Valid while the link is up.
        unsent_result* answer;
        codec::client_write message;
        std::shared_ptr<net::event> previous_end;
        std::shared_ptr<net::event> end;
    };

    struct client_link {
        codec::member capabilities;
        /// The formats of the types that the client has not written yet.
        std::vector<codec::data_format> formats;
        std::optional<codec::client_subscribe> subscribed = {};
        /// Null unless the client has subscribed to a keyspace, and the node can serve it.
        std::unique_ptr<client_selection> selection = {};
        /// The end of the last write of each key that has forwarded writes.
        std::map<std::string, std::shared_ptr<net::event>> last_ends = {};
        /// Begins once the client has subscribed and the node can serve it.
        std::optional<copy_stream> stream = {};
        std::list<unsent_result> results = {};
        /// In the order of arrival.
        std::list<postponed_write> postponed = {};
        raft::apply_budget::ticket ticket = {};
        bool has_written = false;
        /// The time of the last acknowledgement, or else of the beginning of the stream.
        net::monotonic_time acknowledged = {};
        /// True while the link is in `ready_`.
        bool is_ready = false;
    };

    void receive_write(const rpc_call& call, const codec::client_write& write);
    /// Returns `ok` unless the write must be rejected, whatever its object.
    [[nodiscard]] result<> admit_write(client_link& link, const codec::client_write& write);
    /// Applies or rejects a write to the node's own objects, and stores the outcome in `answer`.
    void carry_out(client_link& link, const codec::client_write& write, unsent_result& answer);
    [[nodiscard]] result<> apply(const codec::client_write& write);
    void postpone(link_id id, client_link& link, postponed_write write);
    /// Carries out the oldest postponed write of a link.
    void resume_write(client_link& link);
    /// Runs until the link has no postponed writes.
    [[nodiscard]] net::task<> resume_writes(link_id id);
    [[nodiscard]] net::task<> forward(std::unique_ptr<forwarded_write> write);
    void finish(const forwarded_write& write, const result<>& status);
    /// Begins the link's stream, unless its objects have yet to arrive.
    void begin_stream(net::monotonic_time now, client_link& link);
    /// For each followed_copy that exceeds its limit, closes the links that have made it grow.
    void limit_keyspaces(net::monotonic_time now, protocol_output& out);

    /// A number that grows with each change that may concern a client.
    [[nodiscard]] std::uint64_t changes() const noexcept { return objects_.changes() + keyspace_changes_; }

    [[nodiscard]] const object_store& objects_of(const client_link& link) const;
    void schedule(link_id id, client_link& link);
    /// Schedules the links that are affected by changes, acknowledgements or the time.
    void schedule_due(net::monotonic_time now);
    /// Resumes the stream that has waited longest for memory, if there is room.
    void resume_next();
    /// Returns true if the stream has more to send at once.
    [[nodiscard]] bool send_objects(net::monotonic_time now, link_id id, client_link& link,
                                    protocol_output& out);
    void send_results(net::monotonic_time now, link_id id, client_link& link);

    object_store& objects_;
    client_host& host_;
    const codec::limits frames_;
    const std::size_t bytes_max_;
    /// Null until the server is added to a node.
    net::loop* loop_ = nullptr;
    std::shared_ptr<rpc_service> calls_;
    subscription serving_;
    state_budget states_;
    /// By the id of the type's latest version.
    std::map<std::uint64_t, write_handler> handlers_;
    /// Owned by the streams.
    std::weak_ptr<copy_source> source_;
    std::map<std::string, offered_keyspace> keyspaces_;
    std::uint64_t keyspace_changes_ = 0;
    /// The memory of the writes that forward() has not finished.
    std::size_t forwarded_bytes_ = 0;
    /// The time for the handlers of all links in one turn, and the memory of the writes that wait for it.
    raft::apply_budget applying_{std::chrono::milliseconds(2)};
    std::size_t postponed_bytes_ = 0;
    std::map<link_id, client_link> links_;
    /// The links with work, which take turns. Some may be down.
    std::deque<link_id> ready_;
    /// The links with unsent results.
    std::set<link_id> writers_;
    /// The values that schedule_due() has last acted on.
    std::uint64_t changes_seen_ = 0;
    std::uint64_t progress_seen_ = 0;
    bool could_serve_ = false;
    net::monotonic_time changes_due_{};
    net::monotonic_time heartbeat_due_{};
    net::monotonic_time timeout_due_ = net::no_deadline;
    std::uint64_t applied_ = 0;
    std::uint64_t rejected_ = 0;
};

} // namespace phoenix::replication
