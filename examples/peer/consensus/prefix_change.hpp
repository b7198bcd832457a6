// Keeps a change of --consensus-prefix or --placed-prefix from hiding keys.
//
//   prefix_change change(prefixes, placed, directory);
//   co_await change.settle(keys, consensus, space);     // serve no keys while change.is_pending()
//
// A file in the data directory has the prefixes that the keys are known to fit; without it, these are the default
// ones. So a peer can always start again with its former prefixes, and then needs no check and no majority.
#pragma once

#include <phoenix/net/task.hpp>

#include <peer/commands/executor.hpp>
#include <peer/consensus/raft_frontend.hpp>
#include <peer/placed/placed_keys.hpp>

#include <optional>
#include <string>

namespace resp {

class prefix_change {
public:
    /// `directory` is empty for a peer without a disk, which has no past. Throws if the file cannot be read, or if
    /// the directory has placed keys whose layout differs from the wanted one.
    prefix_change(key_prefixes wanted, placed_settings placed, const std::string& directory);

    /// The layout with which the keyspace of the placed keys must be opened, if at all. After --placed-prefix was
    /// dropped, the check still needs that keyspace.
    [[nodiscard]] std::optional<placed_layout> layout() const;

    [[nodiscard]] bool is_pending() const noexcept { return !obstacle_.empty(); }

    /// The reason why the change is pending.
    [[nodiscard]] const std::string& obstacle() const noexcept { return obstacle_; }

    /// Waits until no key is hidden, and then records the prefixes. Call this once the node has caught up. Changes no
    /// key. Throws the errors of net::file. `placed` is null unless there is a layout().
    [[nodiscard]] net::task<> settle(const keyspace& ordinary, const raft_frontend& consensus,
                                     const placed_keys* placed);

private:
    [[nodiscard]] net::task<> check_ordinary(const keyspace& keys);
    [[nodiscard]] net::task<> check_consensus(const raft_frontend& consensus);
    [[nodiscard]] net::task<> check_placed(replication::keyspace& space);
    [[nodiscard]] std::string describe_hidden(std::string_view kind, std::string_view key) const;
    /// Logs an obstacle if it is new, and waits before the next attempt.
    [[nodiscard]] net::task<> wait_because(std::string obstacle);

    const key_prefixes wanted_;
    const placed_settings placed_;
    const std::string directory_;
    /// Empty if unknown.
    std::string former_;
    /// The second line of the file. Empty if the directory has no placed keys.
    std::string former_placed_;
    std::string obstacle_;
};

} // namespace resp
