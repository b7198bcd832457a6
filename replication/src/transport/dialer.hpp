// Dials one address whenever there is no direct session with the node at that address.
//
//   dialer one(loop, "db.internal:7000", endpoint, sessions, connector, options);
//   co_await one.run();                             // until stopped, or until the address is dropped
//
// Only a handshake tells which node is at an address. The address is dialled again when the session with that node has
// ended. A connection may have been misdirected, and another node may take over the address. So the dialer also redials
// at growing intervals if the address led to the dialling node itself, or to a node that has not announced it as
// its own. Use only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/status.hpp>

#include "base/part_options.hpp"
#include "transport/session_table.hpp"

#include <optional>
#include <string>

namespace phoenix::replication {

/// The outcome of an attempt to open a session with the node at an address.
struct dial_result {
    /// The process that answered, if it proved that it belongs to the cluster; otherwise `peer.node` is 0.
    crdt::replica_id peer{};
    /// True if the address leads to this node itself.
    bool is_self = false;
    /// Set if there is no session because one side refused the other.
    std::optional<close_reason> refusal{};
    /// Reason why there is no session with the peer; empty if there is one, or if `is_self` is set.
    std::string failure{};
    /// True if the refusal is harmless: another connection is used instead.
    bool is_duplicate = false;
    /// See target_status::is_local.
    bool is_local = false;
};

class session_connector {
public:
    virtual ~session_connector() = default;

    /// Connects to `where` and starts a session, without waiting for its end. Throws only errc::canceled.
    /// `deadline` limits the time until the connection is established, before the handshake.
    [[nodiscard]] virtual net::task<dial_result> connect(net::endpoint where, net::nanoseconds deadline) = 0;

    virtual void targets_changed() noexcept = 0;
};

class dialer {
public:
    /// `where` is an address of `name`, or `name` itself. `sessions`, `connector` and `options` must outlive the
    /// dialer.
    dialer(net::loop& owner, std::string name, const net::endpoint& where, session_table& sessions,
           session_connector& connector, const session_options& options);

    dialer(const dialer&) = delete;
    dialer& operator=(const dialer&) = delete;

    /// Dials and watches the address until this coroutine is stopped or the address is dropped. Call once.
    [[nodiscard]] net::task<> run();

    /// Pass true if the name no longer resolves to this address. run() then ends once an attempt finds no peer there.
    void set_dropped(bool is_dropped) noexcept { is_dropped_ = is_dropped; }

    /// True if the address leads to a linked node or to this node.
    [[nodiscard]] bool is_settled() const noexcept { return last_.is_self || is_linked(); }

    [[nodiscard]] const net::endpoint& address() const noexcept { return address_; }

    [[nodiscard]] target_status status() const;

private:
    /// Dials with short deadlines, since a new attempt is faster than the kernel's retransmissions.
    [[nodiscard]] net::task<dial_result> connect_in_hurry();
    void apply(const dial_result& result);
    void log(const dial_result& result);
    [[nodiscard]] bool is_linked() const noexcept;

    [[nodiscard]] bool is_named(const std::string& address) const noexcept {
        return address == address_text_ || address == name_;
    }

    /// Waits until the session with the peer ends. Unless the peer has announced this address, waits at most `recheck`,
    /// since the address may belong to a different node. A node with many links may wait longer.
    [[nodiscard]] net::task<> while_linked(net::nanoseconds recheck);
    /// Returns false if the peer is still linked, or its link still cut, after `timeout`.
    [[nodiscard]] net::task<bool> until_missing(net::nanoseconds timeout);

    net::loop& loop_;
    const std::string name_;
    const net::endpoint address_;
    const std::string address_text_ = address_.to_string();
    session_table& sessions_;
    session_connector& connector_;
    const session_options& options_;
    dial_result last_;
    /// The last process that answered, even if later attempts failed. `peer_.node` is 0 if none has answered, or if the
    /// address leads to this node.
    crdt::replica_id peer_{};
    bool is_dropped_ = false;
};

} // namespace phoenix::replication
