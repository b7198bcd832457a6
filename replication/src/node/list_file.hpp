// The file `members`, which holds the id of a node's cluster and its latest member list.
//
// A file with an empty list marks a directory that has never belonged to a cluster. Without that mark, the data of a node
// that has opened alone would look like that of a cluster whose list is lost. Use the class only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::replication::detail {

class list_file {
public:
    explicit list_file(std::string directory) noexcept : directory_(std::move(directory)) {}

    /// False if the node has no directory for the file.
    [[nodiscard]] bool is_kept() const noexcept { return !directory_.empty(); }

    [[nodiscard]] std::string path() const { return directory_ + "/members"; }

    /// Returns nothing if the file does not exist, and a list with the number 0 for the mark. Throws
    /// errc::unreadable_data if the file is damaged.
    [[nodiscard]] net::task<std::optional<codec::raft_member_list>> read();

    /// Replaces the file. Throws the errors of net::file, and like expect_same_directory().
    [[nodiscard]] net::task<> write(codec::raft_member_list list);

    /// Removes the file if it holds the mark. Throws like write().
    [[nodiscard]] net::task<> remove_mark();

    /// Throws errc::not_durable if the path no longer leads to the directory of the first call.
    [[nodiscard]] net::task<> expect_same_directory();

private:
    const std::string directory_;
    /// See net::file::origin().
    std::uint64_t origin_ = 0;
    bool has_mark_ = false;
    net::semaphore changing_{1};
};

} // namespace phoenix::replication::detail
