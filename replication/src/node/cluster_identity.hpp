// Gives a node its cluster: from its disk, from a peer, or by founding one. Saves each list before the node uses it.
//
//   co_await identity.restore(has_past);            // before the first tick
//   children.spawn(identity.run());
//   co_await identity.join(&peer);                  // at the end of each handshake
//
// The id of the cluster precedes all of its data. A node takes it in a handshake, saves it, and closes its other links
// before it reads a frame of that cluster. So nothing crosses from one cluster to another through a node that had none.
// Use the class only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/options.hpp>

#include "base/change_signal.hpp"
#include "cluster/founding_rules.hpp"
#include "cluster/list_exchange.hpp"
#include "node/list_file.hpp"
#include "shard/progress/opening_rules.hpp"
#include "transport/handshake.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

class peer_directory;

class cluster_identity {
public:
    /// The references must outlive this object.
    cluster_identity(net::loop& owner, member_list& nodes, const peer_directory& peers,
                     const node_options& options);

    [[nodiscard]] list_exchange& lists() noexcept { return lists_; }

    [[nodiscard]] const list_exchange& lists() const noexcept { return lists_; }

    [[nodiscard]] list_file& file() noexcept { return file_; }

    /// Notified whenever the list_exchange has changed.
    [[nodiscard]] change_signal& progress() noexcept { return progress_; }

    /// Sets a function that is called at the same times.
    void on_change(std::function<void()> callback) noexcept { on_change_ = std::move(callback); }

    /// Reads the file. `has_past` is true if the node's directory has members or changes. Throws the errors of net::file.
    [[nodiscard]] net::task<> restore(bool has_past);

    /// Makes the node adopt the list from its disk. Then founds the cluster if that falls to this node, and saves the lists.
    [[nodiscard]] net::task<> run();

    /// 0 until the node is founded.
    [[nodiscard]] std::uint64_t cluster_id() const noexcept { return lists_.current().cluster_id; }

    /// See codec::admission_terms::has_former_cluster.
    [[nodiscard]] bool is_former() const noexcept { return is_former_ && cluster_id() == 0; }

    /// True if the data in the directory is that of a cluster. Valid after restore().
    [[nodiscard]] bool has_belonged() const noexcept { return has_belonged_; }

    /// True if this process has founded the cluster.
    [[nodiscard]] bool is_founder() const noexcept { return is_founder_; }

    // --- Founding.

    /// Must be called when the known nodes or the dialled addresses have changed.
    void peers_changed() noexcept { founding_due_.set(); }

    void allow_lone_founding() noexcept {
        may_be_alone_ = true;
        founding_due_.set();
    }

    /// These implement the functions of shard_host that have the same names.
    [[nodiscard]] founding_stage founding() const;
    [[nodiscard]] std::string describe_founding() const;

    // --- Handshakes. See the functions of cluster_view in transport/handshaker.hpp.

    [[nodiscard]] std::shared_ptr<void> introduce(node_id node, std::uint64_t theirs,
                                                  codec::welcome& greeting);
    [[nodiscard]] net::task<> join(const session_peer* peer);

    /// Returns true if a new link makes is_former() true, so that this node carries the peer's data into no other cluster.
    /// Throws handshake_refused if another link has done that during the handshake.
    [[nodiscard]] bool inherit_former_cluster(const session_peer& peer);

private:
    void changed();
    [[nodiscard]] founding_facts facts() const;
    [[nodiscard]] net::task<> found();
    [[nodiscard]] codec::raft_member_list first_list(const std::vector<node_id>& founders) const;
    [[nodiscard]] net::task<> save_lists();

    net::loop& loop_;
    const peer_directory& peers_;
    std::vector<node_id> members_;
    const std::size_t bootstrap_expect_;
    const net::nanoseconds delay_;
    /// The delay of a node that neither listens nor dials. Its program may still name a peer.
    const net::nanoseconds lone_delay_;
    const bool listens_;
    bool may_be_alone_;
    list_file file_;
    list_exchange lists_;

    /// The list that restore() has read.
    codec::raft_member_list restored_;
    bool is_former_ = false;
    bool has_belonged_ = false;
    bool is_founder_ = false;
    /// The id of the cluster to which the handshakes under way lead, while this node is not founded.
    std::weak_ptr<std::uint64_t> claim_;

    net::event founding_due_;
    net::event saving_due_;
    change_signal progress_;
    std::function<void()> on_change_;
};

} // namespace phoenix::replication::detail
