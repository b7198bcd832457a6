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
            return "overtaken: a later process runs with this node's id";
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
        case errc::limit_exceeded:
        case errc::unknown_method:
        case errc::overloaded:
        case errc::handler_failed:
        case errc::refused:
        case errc::cryptography_failed:
        case errc::fenced:
        case errc::stopping:
        case errc::closed:
        case errc::unsupported_type:
        case errc::not_durable:
        case errc::unreadable_data:
        case errc::unsupported_format:
        case errc::unavailable:
        case errc::provisional_time:
        case errc::invalid_request:
        case errc::compacted:
        case errc::members_absent:
        case errc::reloading:
            break;
        }
        return false;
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
