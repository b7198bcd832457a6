#include <phoenix/replication/core/error.hpp>

#include <fmt/format.h>

namespace phoenix::replication {

namespace {

class replication_category final : public std::error_category {
public:
    [[nodiscard]] const char* name() const noexcept override { return "phoenix.replication"; }

    [[nodiscard]] std::string message(int value) const override {
        switch (static_cast<errc>(value)) {
        case errc::invalid_options:
            return "invalid options";
        case errc::unknown_type:
            return "unknown type";
        case errc::unknown_method:
            return "unknown method";
        case errc::overloaded:
            return "too many unanswered calls";
        case errc::handler_failed:
            return "the handler failed";
        case errc::protocol_violation:
            return "protocol violation";
        case errc::limit_exceeded:
            return "limit exceeded";
        case errc::refused:
            return "refused";
        case errc::cryptography_failed:
            return "cryptography failed";
        case errc::fenced:
            return "fenced: a later process runs with this node's id";
        case errc::stopping:
            return "the node is stopping";
        case errc::unsupported_type:
            return "unsupported type";
        case errc::closed:
            return "the session was closed";
        case errc::not_durable:
            return "it is unknown whether the change is durable";
        case errc::unreadable_data:
            return "data on disk is damaged";
        case errc::unsupported_format:
            return "unsupported file format";
        case errc::storage_full:
            return "the disk is full";
        case errc::storage_in_use:
            return "another process uses the folder";
        case errc::unavailable:
            return "the group is unavailable";
        case errc::invalid_request:
            return "invalid request";
        case errc::compacted:
            return "the entries are no longer in the log";
        case errc::reloading:
            return "the node is about to load again";
        case errc::level_not_met:
            return "the consistency level was not met";
        case errc::conflict:
            return "conflict with a concurrent change";
        case errc::schema_mismatch:
            return "the schemas of the members differ";
        case errc::outcome_expired:
            return "the outcome is no longer known";
        case errc::not_leader:
            return "this node is not the leader";
        case errc::queued:
            return "the operation is queued";
        case errc::not_linked:
            return "the peer is not linked";
        case errc::not_ready:
            return "the node is not ready";
        case errc::busy:
            return "an earlier operation has not ended";
        case errc::stale:
            return "the node is out of date";
        case errc::incomplete:
            return "the data is incomplete";
        case errc::interrupted:
            return "the operation was interrupted";
        case errc::members_absent:
            return "absent members pin too much memory";
        case errc::provisional_time:
            return "the cluster time is provisional";
        case errc::invalid_token:
            return "invalid token";
        }
        return fmt::format("unknown error {}", value);
    }

    [[nodiscard]] bool equivalent(int value, const std::error_condition& condition) const noexcept override {
        switch (static_cast<errc>(value)) {
        case errc::invalid_options:
        case errc::invalid_token:
            return condition == std::errc::invalid_argument;
        case errc::unknown_type:
        case errc::protocol_violation:
            return condition == std::errc::protocol_error;
        case errc::storage_full:
            return condition == std::errc::no_space_on_device;
        case errc::storage_in_use:
            return condition == std::errc::device_or_resource_busy;
        default:
            return false;
        }
    }
};

} // namespace

const std::error_category& category() noexcept {
    static const replication_category instance;
    return instance;
}

void throw_error(errc code, const std::string& what) {
    throw std::system_error(code, what);
}

} // namespace phoenix::replication
