// Recognizes a copy of a node's directory, and carries out node_options::on_copy.
//
// The file `stamp` records its own net::file::origin(), which a copy does not share. A directory without an intact
// stamp, such as a new one, counts as an original. Simulated files have no origin, and get no stamp.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>

#include "cluster/member_list.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace phoenix::replication::detail {

/// The past of a directory that was separated from another cluster. It is applied at each start, so that a crash cannot
/// leave a separation half done.
struct separation {
    /// The disk id of the original's Raft directory; 0 if it had none.
    std::uint64_t former_disk = 0;
    /// The other nodes of the former cluster, each with the codec::member::listing that removes it.
    std::map<std::uint64_t, std::uint64_t> former_members;
};

class directory_stamp {
public:
    directory_stamp(net::loop& owner, const node_options& options);

    /// Reads the stamp. Throws errc::invalid_options, and changes no file, unless the options allow a start.
    [[nodiscard]] net::task<> check();

    /// Stamps the directory, unless its stamp is valid. Call this once it is locked, and `members` has been restored.
    [[nodiscard]] net::task<> renew(const member_list* members);

    [[nodiscard]] bool is_copy() const noexcept { return is_copy_; }

    /// True if this start separates the directory from its cluster. Valid after check().
    [[nodiscard]] bool separates() const noexcept { return is_copy_ && on_copy_ == copied_data::separate; }

    /// Empty unless the directory was ever separated. Complete after renew().
    [[nodiscard]] const std::optional<separation>& separated() const noexcept { return separated_; }

private:
    [[nodiscard]] net::task<> read();
    [[nodiscard]] net::task<> write() const;
    void expect_permission() const;
    [[nodiscard]] net::task<> renew_raft_directory();

    net::loop& loop_;
    const std::string directory_;
    const std::string raft_directory_;
    const std::string list_directory_;
    const std::string cluster_;
    const copied_data on_copy_;
    const bool is_needed_;
    /// The name of the cluster in the stamp; empty if there is no intact stamp.
    std::string stamped_cluster_;
    bool is_copy_ = false;
    std::optional<separation> separated_;
};

} // namespace phoenix::replication::detail
