// Errors of replication: the std::error_category `phoenix.replication`, and the kinds by which to handle errors.
//
//   try {
//       hits.update([](auto counter) { counter.increment(); });
//   } catch (const std::system_error& e) {
//       if (e.code() != error_kind::try_later)
//           throw;
//       reply_busy();
//   }
//
// Invalid bytes are reported with the error codes of `codec` and `crdt`. Broken connections use the codes of `net`.
#pragma once

#include <phoenix/config.hpp>

#include <optional>
#include <string>
#include <system_error>
#include <type_traits>

namespace phoenix::replication {

enum class errc : int {
    invalid_options = 1, ///< an invalid option, or a type or protocol that cannot be registered
    unknown_type,        ///< an object of a type that is not registered here
    protocol_violation,  ///< a peer sent a message that the protocol does not allow at this point
    limit_exceeded,      ///< a size or a number is above its limit
    refused,             ///< one side refused a new connection; the message says why
    cryptography_failed, ///< a function of OpenSSL failed
    fenced,              ///< a later process runs with this node's id, so this process accepts no more writes
    stopping,            ///< the node is stopping or has stopped, and accepts no more writes
    unsupported_type,    ///< a member of the cluster does not know the type of an object yet
    closed,              ///< one side closed a session; the message says why
    not_durable,         ///< the journal was interrupted, so it is unknown whether a change is durable
    unreadable_data,     ///< data on disk is damaged, and no peer can replace it
    unsupported_format,  ///< a file has the format of another release, or of another program
    storage_full,        ///< there is no disk space for a change that must be durable
    storage_in_use,      ///< another process uses the folder
    unavailable, ///< no node can serve the request now, e.g. because a Raft group has no leader or no quorum
    invalid_request, ///< the request is malformed, or the present state forbids it, e.g. to remove the last voter
    compacted,       ///< the entries of a Raft group were replaced by a snapshot
    level_not_met,    ///< too few members have acknowledged a write or a read in time
    conflict,         ///< a concurrent change stands in the way, or the condition of an update does not hold
    schema_mismatch,  ///< two releases of the program declare a type, a field or a group differently
    outcome_expired,  ///< a Raft group has forgotten whether it has applied a proposal
    not_leader,       ///< another node leads the Raft group, or none does
    queued,           ///< an operation waits for the operations on which it depends
    not_linked,       ///< there is no direct link to the node that a request needs
    not_ready,        ///< this node or a peer is still loading, or cannot serve for the moment
    busy,             ///< an earlier operation of the same kind has not ended yet
    stale,            ///< a node lacks changes that the operation needs
    incomplete,       ///< a peer cannot supply all of its data
    interrupted,      ///< an operation has begun, and was given up or has failed halfway
    invalid_token,    ///< a causal token is malformed, outdated, or from another cluster
    provisional_time, ///< an object seems to have expired, but the members have not confirmed this node's time
    unknown_method,   ///< the receiver of a call does not serve its method
    overloaded,       ///< too many calls, writes or commands are waiting
    handler_failed,   ///< the handler of a call has thrown an exception, or has returned an error of its own
    memory_full, ///< the objects exceed their share of the memory limit, so writes that may add data are refused
    banned,      ///< this node was removed for good, and stays out until it starts with an empty directory
};

/// The remedy for an error: `code == error_kind::try_later`. Each code of replication, net, codec and crdt, and each
/// errno, has exactly one kind. The exception is a cancellation, which has none, so that no handler swallows it.
///
/// An exception of any kind but `outcome_unknown` means that the failing call has changed nothing. Earlier calls stay,
/// even those within the same update() or batch(). In a result, the kind only describes the cause, so test
/// result::outcome first: a Raft group that becomes unavailable may still commit a command.
enum class error_kind : int {
    try_later = 1, ///< the cause can pass, by itself or with an operator's help: retry after a pause
    stopped,       ///< this node accepts no more work until it is restarted: use another node
    conflict,      ///< the data is not as the request expected: read it, and decide again
    outcome_unknown, ///< the request has begun, and its end was not confirmed: repeat it only if that does no harm
    bad_request,   ///< the same request fails again: correct it
    misconfigured, ///< options, types or releases are invalid, or differ between nodes: correct them
    broken,        ///< data is damaged, or a peer or a device is faulty: tell an operator
};

/// Returns nothing for success, for a cancellation, and for the codes of other libraries.
[[nodiscard]] std::optional<error_kind> kind_of(const std::error_code& code) noexcept;

/// Returns a text for a log, such as "try later".
[[nodiscard]] std::string to_string(error_kind kind);

[[nodiscard]] const std::error_category& category() noexcept;

/// The category of error_kind, `phoenix.kind`.
[[nodiscard]] const std::error_category& kind_category() noexcept;

[[nodiscard]] inline std::error_condition make_error_condition(error_kind kind) noexcept {
    return {static_cast<int>(kind), kind_category()};
}

[[nodiscard]] inline std::error_code make_error_code(errc e) noexcept {
    return {static_cast<int>(e), category()};
}

/// Throws std::system_error. `what` should name the failed operation, the expected value and the value found.
[[noreturn]] void throw_error(errc code, const std::string& what);

/// Lets a cancellation pass through the `catch` block that has caught it. Call it only in such a block.
void rethrow_if_canceled(const std::system_error& caught);

} // namespace phoenix::replication

template <>
struct std::is_error_code_enum<phoenix::replication::errc> : std::true_type {};

template <>
struct std::is_error_condition_enum<phoenix::replication::error_kind> : std::true_type {};
