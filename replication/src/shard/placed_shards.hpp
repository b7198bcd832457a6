// The shards that a node holds for its keyspaces.
//
//   placed.restore(id, name);                                // during the recovery
//   for (auto& each : placed.claim(space, shards)) { ... }   // once the program has opened the keyspace
//
// The node restores all copies on its disk, even if their keyspace is not open yet. Such a copy has no host and no
// links, but writes snapshots, so it does not pin the journal. Use these classes only on the loop's thread.
#pragma once

#include "base/tick_agenda.hpp"
#include "cluster/holder_record.hpp"
#include "shard/shard.hpp"

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

class placed_shards;

/// The room that the frames of a placed shard leave for an envelope, or for a reply to an admin client, in bytes.
inline constexpr std::uint32_t outer_frame_overhead = 176;

/// Returns the options of a placed shard's replicator, given those of the node.
[[nodiscard]] delta_options placed_delta_options(delta_options node, std::size_t log_bytes_max) noexcept;

/// A shard with the list of the nodes that may have a copy of it. It passes the shard's calls on to its host.
class placed_shard final : private shard_host {
public:
    placed_shard(placed_shards& owner, std::uint64_t incarnation, const shard_options& options);
    ~placed_shard() override;

    /// The shard must not be ticked without a host. Pass null when the copy is dropped.
    void set_host(shard_host* host);

    const shard_id id;
    tick_agenda work;
    member_list list;
    member_exchange exchange;
    /// Carries the calls between the copies of this shard. Its run() is not needed.
    rpc_service calls;
    shard data;

private:
    friend class placed_shards;

    [[nodiscard]] named_peers expected_peers() const override { return host_->expected_peers(); }

    [[nodiscard]] bool may_finish_loading() override { return host_->may_finish_loading(); }

    [[nodiscard]] bool may_open() override;

    void loaded() override { host_->loaded(); }

    [[nodiscard]] bool has_unsent_frames() const noexcept override {
        return host_ != nullptr && host_->has_unsent_frames();
    }

    placed_shards& owner_;
    const std::string name_;
    shard_host* host_ = nullptr;
    /// Empty once placed_shards::pass_barrier() has succeeded for this shard.
    std::optional<read_tracker::poll> barrier_ = read_tracker::poll();
};

class placed_shards {
public:
    /// The parts of the node, which must outlive all placed shards.
    struct context {
        net::loop& loop;
        const type_registry& types;
        member_list& members;
        clock_exchange& clocks;
        shard& ordinary;
        /// Causes a tick of the node.
        tick_agenda& work;
        /// Null if the node has no directory.
        shard_log* log;
        /// See keyspace_tuning::log_bytes_max.
        std::size_t log_bytes_max;
        /// See shard_host::may_open().
        std::function<bool(shard&)> may_open;
    };

    struct unclaimed_copy {
        /// A text such as "shard 3 of 'carts'".
        std::string name;
        std::string keyspace;
    };

    /// `options` are those of the ordinary objects.
    placed_shards(const context& node, shard_options options) : node_(node), options_(std::move(options)) {}

    [[nodiscard]] holder_record& holders() noexcept { return holders_; }

    [[nodiscard]] const holder_record& holders() const noexcept { return holders_; }

    /// Returns an incarnation for a copy that is later than `above`, and than that of the node.
    [[nodiscard]] std::uint64_t next_incarnation(std::uint64_t above) const;

    /// Returns an empty copy whose incarnation is later than `above`. `name` is for the log.
    [[nodiscard]] std::unique_ptr<placed_shard> create(const shard_id& id, std::string name,
                                                       std::size_t log_bytes_max, std::uint64_t above);

    // --- Restored copies.

    /// Creates a copy that the node's disk is about to fill.
    void restore(const shard_id& id, std::string name);
    /// Hands out the restored copies of a keyspace. Drops those from another number of shards, which the log has found
    /// to be empty. Call it after the recovery.
    [[nodiscard]] std::vector<std::unique_ptr<placed_shard>> claim(std::uint64_t space, std::uint32_t shards);
    /// Must be called when the node's members or formats have changed.
    void members_changed();

    /// Calls closing_ledger::excuse() for the restored copies.
    void excuse_restored() noexcept;
    /// Names an unclaimed copy that has objects. The names are empty if there is none.
    [[nodiscard]] unclaimed_copy find_unclaimed() const;

    // --- Copies with a host.

    /// Returns null if there is no such copy.
    [[nodiscard]] shard* find(const shard_id& id) const noexcept;

    /// True while a copy of a stopping node waits for another copy to take its data.
    [[nodiscard]] bool is_handing_over() const noexcept;

    /// Returns true once each copy has everything that all other copies had at some moment after reset_barrier().
    /// Otherwise, it asks them, and must be called again.
    [[nodiscard]] bool pass_barrier();
    void reset_barrier() noexcept;

private:
    friend class placed_shard;

    const context node_;
    const shard_options options_;
    batch_pacer pacer_;
    holder_record holders_{node_.members, node_.loop, node_.work};
    std::map<shard_id, placed_shard*> hosted_;
    std::map<shard_id, std::unique_ptr<placed_shard>> unclaimed_;
};

} // namespace phoenix::replication::detail
