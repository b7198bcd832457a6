#include <phoenix/replication/error.hpp>

#include <phoenix/net/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <optional>

namespace phoenix::replication {

namespace {

struct replication_error_row {
    errc code;
    const char* message;
    std::optional<std::errc> condition = {};
};

constexpr replication_error_row replication_errors[] = {
    {errc::invalid_options, "invalid options", std::errc::invalid_argument},
    {errc::unknown_type, "unknown type", std::errc::protocol_error},
    {errc::unknown_method, "unknown method"},
    {errc::overloaded, "too many requests are waiting"},
    {errc::handler_failed, "the handler failed"},
    {errc::protocol_violation, "protocol violation", std::errc::protocol_error},
    {errc::limit_exceeded, "limit exceeded"},
    {errc::refused, "refused"},
    {errc::cryptography_failed, "cryptography failed"},
    {errc::fenced, "fenced: a later process runs with this node's id"},
    {errc::stopping, "the node is stopping"},
    {errc::unsupported_type, "unsupported type"},
    {errc::closed, "the session was closed"},
    {errc::not_durable, "it is unknown whether the change is durable"},
    {errc::unreadable_data, "data on disk is damaged"},
    {errc::unsupported_format, "unsupported file format"},
    {errc::storage_full, "the disk is full", std::errc::no_space_on_device},
    {errc::storage_in_use, "another process uses the folder", std::errc::device_or_resource_busy},
    {errc::unavailable, "the group is unavailable"},
    {errc::invalid_request, "invalid request"},
    {errc::compacted, "the entries are no longer in the log"},
    {errc::reloading, "the node is about to load again"},
    {errc::level_not_met, "the consistency level was not met"},
    {errc::conflict, "conflict with a concurrent change"},
    {errc::schema_mismatch, "the schemas differ"},
    {errc::outcome_expired, "the outcome is no longer known"},
    {errc::not_leader, "this node is not the leader"},
    {errc::queued, "the operation is queued"},
    {errc::not_linked, "the peer is not linked"},
    {errc::not_ready, "the node is not ready"},
    {errc::busy, "an earlier operation has not ended"},
    {errc::stale, "the node is out of date"},
    {errc::incomplete, "the data is incomplete"},
    {errc::interrupted, "the operation was interrupted"},
    {errc::memory_full, "the memory limit is reached", std::errc::not_enough_memory},
    {errc::banned, "this node was removed for good"},
    {errc::members_absent, "absent members pin too much memory"},
    {errc::provisional_time, "the cluster time is provisional"},
    {errc::invalid_token, "invalid token", std::errc::invalid_argument},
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

} // namespace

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
