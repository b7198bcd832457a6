// The commands of phoenix-admin, which serve_administration() answers.
//
//   const admin_reply reply = co_await administer(client, health_command(), print);
//
// A command is one call of the method `phoenix.admin`. Its output has no limit, so it is not in the reply: the node
// calls `phoenix.output` on the admin client for each piece, and waits for the answer. A slow reader thus slows the
// command down, and the end of the connection cancels it. Only append commands, and members to them.
#pragma once

#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/inspection.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace phoenix::replication::detail {

inline constexpr std::string_view admin_method = "phoenix.admin";
inline constexpr std::string_view output_method = "phoenix.output";

/// Outputs the verdict. admin_reply::number is its health_level.
struct health_command {
    static constexpr bool is_memberwise = true;
    bool is_json = false;
};

/// Calls request_stop().
struct stop_command {
    static constexpr bool is_memberwise = true;
};

/// Calls the function of member_service or node_admin that the action names. `list` outputs a line for each member.
struct members_command {
    enum class verb : std::uint8_t {
        list,
        bootstrap,
        leave,
        remove,
        recover,
        finalize_upgrade,
        list_guests,
        correct_time
    };

    static constexpr bool is_memberwise = true;
    verb action = verb::list;
    node_id node = 0;
    departure kind = departure::for_good;
    removal_mode mode = removal_mode::checked;
};

/// Calls the function of raft::group or raft::kv that the action names. `status` outputs an encoded vector of
/// raft_report.
struct raft_command {
    enum class verb : std::uint8_t { status, bootstrap, add, remove, transfer, recover, raise };

    static constexpr bool is_memberwise = true;
    verb action = verb::status;
    /// If this is empty, `status` concerns all groups but the member list, and the others need exactly one such group.
    std::string group = {};
    node_id node = 0;
    raft::member_kind kind = raft::member_kind::voter;
    /// The priority of the member, or the floor of the revisions.
    std::uint64_t number = 0;
};

/// Repairs against one peer, or against all if `peer` is 0. A full sync counts its objects in admin_reply::number.
struct repair_command {
    static constexpr bool is_memberwise = true;
    node_id peer = 0;
    bool is_full_sync = false;
};

/// Outputs a backup, whose time is admin_reply::number. With `stored`, only records that the one of this time is safe.
struct backup_command {
    static constexpr bool is_memberwise = true;
    bool allows_partial = false;
    std::optional<std::uint64_t> stored = {};
};

/// Outputs a line of JSON for each object, and counts them in admin_reply::number.
struct objects_command {
    enum class verb : std::uint8_t { list, get, watch };

    static constexpr bool is_memberwise = true;
    verb action = verb::list;
    /// The key for `get`, and otherwise a prefix.
    std::string key = {};
    /// The name of the only type to show; empty for all.
    std::string type = {};
    /// The name of a raft::kv, whose keys are shown instead of the objects.
    std::string group = {};
};

using admin_command = std::variant<health_command, stop_command, members_command, raft_command,
                                   repair_command, backup_command, objects_command>;

/// Unlike the status of an RPC, this has room for a long reason, and for one beside the outcome `ok`.
struct admin_reply {
    static constexpr bool is_memberwise = true;
    replication::outcome outcome = outcome::ok;
    std::string reason = {};
    /// True if the same command can succeed later, without the help of an operator.
    bool is_pending = false;
    std::uint64_t number = 0;
    /// The data that a backup or a listing has left out.
    std::vector<std::string> omitted = {};
};

/// The part of raft::group_status by which a group is judged and recovered.
struct raft_report {
    /// The id of a node, and that of its data directory.
    using member = std::pair<node_id, std::uint64_t>;

    static constexpr bool is_memberwise = true;
    std::string group = {};
    member self = {};
    bool is_running = false;
    raft::role role = raft::role::follower;
    node_id leader = 0;
    std::uint64_t term = 0;
    /// The term and the index of the last entry. The member with the highest pair has the most recent log.
    std::pair<std::uint64_t, std::uint64_t> last = {};
    std::uint64_t cluster_id = 0;
    std::vector<member> voters = {};
    std::vector<member> old_voters = {};
    std::vector<member> learners = {};
    std::string failure = {};
    std::string alarm = {};
};

/// Runs a command on the client's node. `output` may be empty for a command without output. Throws like
/// admin_client::call(), and errc::unknown_method if the node does not serve the command.
[[nodiscard]] net::task<admin_reply> administer(admin_client& client, admin_command command,
                                                admin_client::output_handler output = {});

/// Decodes the output of raft_command::verb::status. Throws crdt::decode_error.
[[nodiscard]] std::vector<raft_report> decode_raft_reports(std::string_view output);

} // namespace phoenix::replication::detail
