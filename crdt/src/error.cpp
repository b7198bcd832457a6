#include <phoenix/crdt/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <optional>

namespace phoenix::crdt {

namespace {

struct crdt_error_row {
    errc code;
    const char* message;
    std::optional<std::errc> condition = {};
};

constexpr crdt_error_row crdt_errors[] = {
    {errc::malformed_bytes, "malformed bytes", std::errc::bad_message},
    {errc::limit_exceeded, "limit exceeded"},
    {errc::negative_amount, "negative amount: use the opposite operation", std::errc::invalid_argument},
    {errc::counter_overflow, "counter overflow", std::errc::result_out_of_range},
    {errc::insufficient_rights,
     "insufficient rights: use a smaller amount, or transfer rights from another replica"},
    {errc::clock_too_far_ahead, "timestamp too far in the future: check the sender's clock",
     std::errc::result_out_of_range},
    {errc::invalid_operation, "invalid operation", std::errc::invalid_argument},
    {errc::unknown_members, "unknown members"},
};

class crdt_category final : public std::error_category {
public:
    [[nodiscard]] const char* name() const noexcept override { return "phoenix.crdt"; }

    [[nodiscard]] std::string message(int value) const override {
        const auto* const row = std::ranges::find(crdt_errors, errc{value}, &crdt_error_row::code);
        return row != std::end(crdt_errors) ? row->message : fmt::format("unknown error {}", value);
    }

    [[nodiscard]] bool equivalent(int value, const std::error_condition& condition) const noexcept override {
        const auto* const row = std::ranges::find(crdt_errors, errc{value}, &crdt_error_row::code);
        return row != std::end(crdt_errors) && row->condition && condition == *row->condition;
    }
};

} // namespace

const std::error_category& category() noexcept {
    static const crdt_category instance;
    return instance;
}

void throw_error(errc code, const std::string& what) {
    throw std::system_error(code, what);
}

decode_error::decode_error(errc code, std::size_t offset, const std::string& expected)
    : std::system_error(code, fmt::format("at byte {}: expected {}", offset, expected)), offset_(offset) {}

} // namespace phoenix::crdt
