#include <phoenix/replication/error.hpp>

#include <phoenix/codec/error.hpp>
#include <phoenix/crdt/error.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/tls/context.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <optional>

namespace phoenix::replication {

namespace {

struct replication_error_row {
    errc code;
    error_kind kind;
    const char* message;
    std::optional<std::errc> condition = {};
};

constexpr replication_error_row replication_errors[] = {
    {errc::invalid_options, error_kind::misconfigured, "invalid options", std::errc::invalid_argument},
    {errc::unknown_type, error_kind::misconfigured, "unknown type", std::errc::protocol_error},
    {errc::unknown_method, error_kind::misconfigured, "unknown method"},
    {errc::overloaded, error_kind::try_later, "too many requests are waiting"},
    {errc::handler_failed, error_kind::outcome_unknown, "the handler failed"},
    {errc::protocol_violation, error_kind::broken, "protocol violation", std::errc::protocol_error},
    {errc::limit_exceeded, error_kind::bad_request, "limit exceeded"},
    {errc::refused, error_kind::misconfigured, "refused"},
    {errc::cryptography_failed, error_kind::broken, "cryptography failed"},
    {errc::fenced, error_kind::stopped, "fenced: a later process runs with this node's id"},
    {errc::stopping, error_kind::stopped, "the node is stopping"},
    {errc::unsupported_type, error_kind::try_later, "unsupported type"},
    {errc::closed, error_kind::outcome_unknown, "the session was closed"},
    {errc::not_durable, error_kind::outcome_unknown, "it is unknown whether the change is durable"},
    {errc::unreadable_data, error_kind::broken, "data on disk is damaged"},
    {errc::unsupported_format, error_kind::misconfigured, "unsupported file format"},
    {errc::storage_full, error_kind::try_later, "the disk is full or has failed",
     std::errc::no_space_on_device},
    {errc::storage_in_use, error_kind::misconfigured, "another process uses the folder",
     std::errc::device_or_resource_busy},
    {errc::unavailable, error_kind::try_later, "the group is unavailable"},
    {errc::invalid_request, error_kind::bad_request, "invalid request"},
    {errc::compacted, error_kind::conflict, "the entries are no longer in the log"},
    {errc::level_not_met, error_kind::outcome_unknown, "the consistency level was not met"},
    {errc::conflict, error_kind::conflict, "conflict with a concurrent change"},
    {errc::schema_mismatch, error_kind::misconfigured, "the schemas differ"},
    {errc::outcome_expired, error_kind::outcome_unknown, "the outcome is no longer known"},
    {errc::not_leader, error_kind::try_later, "this node is not the leader"},
    {errc::queued, error_kind::outcome_unknown, "the operation is queued"},
    {errc::not_linked, error_kind::try_later, "the peer is not linked"},
    {errc::not_ready, error_kind::try_later, "the node is not ready"},
    {errc::busy, error_kind::try_later, "an earlier operation has not ended"},
    {errc::stale, error_kind::try_later, "the node is out of date"},
    {errc::incomplete, error_kind::misconfigured, "the data is incomplete"},
    {errc::interrupted, error_kind::outcome_unknown, "the operation was interrupted"},
    {errc::memory_full, error_kind::try_later, "the memory limit is reached", std::errc::not_enough_memory},
    {errc::banned, error_kind::stopped, "this node was removed for good"},
    {errc::provisional_time, error_kind::try_later, "the cluster time is provisional"},
    {errc::invalid_token, error_kind::bad_request, "invalid token", std::errc::invalid_argument},
};

class replication_category final : public std::error_category {
public:
    [[nodiscard]] const char* name() const noexcept override { return "phoenix.replication"; }

    [[nodiscard]] std::string message(int value) const override {
        const auto* const row =
            std::ranges::find(replication_errors, errc{value}, &replication_error_row::code);
        return row != std::end(replication_errors) ? row->message : fmt::format("unknown error {}", value);
    }

    [[nodiscard]] bool equivalent(int value, const std::error_condition& condition) const noexcept override {
        const auto* const row =
            std::ranges::find(replication_errors, errc{value}, &replication_error_row::code);
        return row != std::end(replication_errors) && row->condition && condition == *row->condition;
    }
};

[[nodiscard]] std::optional<error_kind> kind_of_error(errc code) noexcept {
    const auto* const row = std::ranges::find(replication_errors, code, &replication_error_row::code);
    return row != std::end(replication_errors) ? std::optional(row->kind) : std::nullopt;
}

[[nodiscard]] std::optional<error_kind> kind_of_error(codec::errc code) noexcept {
    switch (code) {
    case codec::errc::limit_exceeded:
        return error_kind::bad_request;
    case codec::errc::invalid_options:
    case codec::errc::unsupported_compression:
        return error_kind::misconfigured;
    case codec::errc::malformed_frame:
    case codec::errc::bad_checksum:
    case codec::errc::malformed_message:
    case codec::errc::stream_lost:
    case codec::errc::bad_compression:
    case codec::errc::malformed_state:
        return error_kind::broken;
    }
    return std::nullopt;
}

[[nodiscard]] std::optional<error_kind> kind_of_error(crdt::errc code) noexcept {
    switch (code) {
    case crdt::errc::insufficient_rights:
        return error_kind::conflict;
    case crdt::errc::limit_exceeded:
    case crdt::errc::negative_amount:
    case crdt::errc::counter_overflow:
    case crdt::errc::invalid_operation:
        return error_kind::bad_request;
    case crdt::errc::clock_too_far_ahead:
    case crdt::errc::unknown_members:
        return error_kind::misconfigured;
    case crdt::errc::malformed_bytes:
        return error_kind::broken;
    }
    return std::nullopt;
}

[[nodiscard]] std::optional<error_kind> kind_of_errno(int number) noexcept {
    switch (number) {
    case 0:
    case ECANCELED:
        return std::nullopt;
    // The peer may have received the request before the connection ended.
    case ETIMEDOUT:
    case ECONNRESET:
    case ENETRESET:
    case EPIPE:
        return error_kind::outcome_unknown;
    case ENOSPC:
    case EDQUOT:
        return error_kind::try_later;
    case EINVAL:
    case EBADF:
    case EMSGSIZE:
    case ENOTCONN:
        return error_kind::bad_request;
    case EACCES:
    case EPERM:
    case EADDRINUSE:
    case ENOENT:
    case EEXIST:
    case ENOTDIR:
    case EISDIR:
    case ENAMETOOLONG:
    case ESPIPE:
    case EROFS:
    case EAFNOSUPPORT:
    case EPROTONOSUPPORT:
    case EOPNOTSUPP:
    case ENOSYS:
        return error_kind::misconfigured;
    default:
        const bool can_pass = net::retry_advice({number, std::generic_category()}) != net::retry::never;
        return can_pass ? error_kind::try_later : error_kind::broken;
    }
}

[[nodiscard]] std::optional<error_kind> kind_of_error(net::errc code) noexcept {
    switch (code) {
    case net::errc::canceled:
        return std::nullopt;
    case net::errc::resolve_try_again:
    case net::errc::queue_full:
    case net::errc::no_thread:
        return error_kind::try_later;
    case net::errc::timed_out:
    case net::errc::end_of_stream:
        return error_kind::outcome_unknown;
    case net::errc::closed:
    case net::errc::loop_after_fork:
    case net::errc::wrong_thread:
        return error_kind::bad_request;
    case net::errc::invalid_options:
    case net::errc::invalid_endpoint:
    case net::errc::host_not_found:
    case net::errc::resolve_failed:
    case net::errc::not_supported:
        return error_kind::misconfigured;
    }
    return kind_of_errno(static_cast<int>(code));
}

[[nodiscard]] std::optional<error_kind> kind_of_error(const std::error_code& code) noexcept {
    if (code.category() == category()) {
        return kind_of_error(errc{code.value()});
    }
    if (code.category() == net::category()) {
        return kind_of_error(net::errc{code.value()});
    }
    if (code.category() == codec::category()) {
        return kind_of_error(codec::errc{code.value()});
    }
    if (code.category() == crdt::category()) {
        return kind_of_error(crdt::errc{code.value()});
    }
    const std::error_condition portable = code.default_error_condition();
    if (portable.category() == std::generic_category()) {
        return kind_of_errno(portable.value());
    }
    // The errors of TLS that the network can cause equal an errno. Nearly all others concern certificates or versions.
    if (code.category() == net::tls_category()) {
        return code == net::tls_errc::protocol_violation ? error_kind::broken : error_kind::misconfigured;
    }
    return std::nullopt;
}

class error_kind_category final : public std::error_category {
public:
    [[nodiscard]] const char* name() const noexcept override { return "phoenix.kind"; }

    [[nodiscard]] std::string message(int value) const override {
        switch (error_kind{value}) {
        case error_kind::try_later:
            return "try later";
        case error_kind::stopped:
            return "stopped";
        case error_kind::conflict:
            return "conflict";
        case error_kind::outcome_unknown:
            return "outcome unknown";
        case error_kind::bad_request:
            return "bad request";
        case error_kind::misconfigured:
            return "misconfigured";
        case error_kind::broken:
            return "broken";
        }
        return fmt::format("unknown kind {}", value);
    }

    [[nodiscard]] bool equivalent(const std::error_code& code, int kind) const noexcept override {
        return kind_of_error(code) == error_kind{kind};
    }
};

} // namespace

std::optional<error_kind> kind_of(const std::error_code& code) noexcept {
    return kind_of_error(code);
}

std::string to_string(error_kind kind) {
    return make_error_condition(kind).message();
}

const std::error_category& kind_category() noexcept {
    static const error_kind_category instance;
    return instance;
}

const std::error_category& category() noexcept {
    static const replication_category instance;
    return instance;
}

void rethrow_if_canceled(const std::system_error& caught) {
    if (net::is_canceled(caught.code())) {
        throw;
    }
}

void throw_error(errc code, const std::string& what) {
    throw std::system_error(code, what);
}

} // namespace phoenix::replication
