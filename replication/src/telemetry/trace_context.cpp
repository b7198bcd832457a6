#include <phoenix/codec/detail/generated/trace.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <span>
#include <vector>

namespace phoenix::replication {

namespace {

/// The W3C recommendation allows no upper-case digits.
constexpr std::string_view lower_hex_digits = "0123456789abcdef";

constexpr std::size_t state_members_max = 32;
constexpr std::size_t state_key_bytes_max = 256;
constexpr std::size_t state_value_bytes_max = 256;
/// Members above this size are the first to be removed from a state that is too long.
constexpr std::size_t state_short_member_bytes = 128;

[[nodiscard]] std::string_view without_blanks(std::string_view text) noexcept {
    constexpr std::string_view blanks = " \t";
    text.remove_prefix(std::min(text.find_first_not_of(blanks), text.size()));
    return text.substr(0, text.find_last_not_of(blanks) + 1);
}

/// Removes the text up to the first `separator` and the separator itself, and returns that text.
[[nodiscard]] std::string_view take_until(std::string_view& text, char separator) noexcept {
    const std::string_view taken = text.substr(0, text.find(separator));
    text.remove_prefix(std::min(taken.size() + 1, text.size()));
    return taken;
}

/// Returns false unless `text` has exactly two digits for each byte.
[[nodiscard]] bool read_lower_hex(std::string_view text, std::span<std::byte> bytes) noexcept {
    if (text.size() != 2 * bytes.size() ||
        text.find_first_not_of(lower_hex_digits) != std::string_view::npos) {
        return false;
    }
    for (std::size_t at = 0; at < bytes.size(); ++at) {
        bytes[at] = static_cast<std::byte>(lower_hex_digits.find(text[2 * at]) << 4 |
                                           lower_hex_digits.find(text[2 * at + 1]));
    }
    return true;
}

[[nodiscard]] bool is_zero_id(std::span<const std::byte> id) noexcept {
    return std::ranges::all_of(id, [](std::byte each) { return each == std::byte{0}; });
}

[[nodiscard]] bool is_state_key(std::string_view key) noexcept {
    const auto is_first = [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
    };
    const auto is_later = [&](char c) {
        return is_first(c) || std::string_view("_-*/@").find(c) != std::string_view::npos;
    };
    return !key.empty() && key.size() <= state_key_bytes_max && is_first(key.front()) &&
           std::ranges::all_of(key, is_later);
}

[[nodiscard]] bool is_state_value(std::string_view value) noexcept {
    return !value.empty() && value.size() <= state_value_bytes_max &&
           std::ranges::all_of(value, [](char c) { return c >= ' ' && c <= '~' && c != '='; });
}

/// Returns the first member with each key; no members if the state is invalid.
[[nodiscard]] std::vector<std::string_view> state_members(std::string_view state) {
    std::vector<std::string_view> members;
    for (std::size_t count = 0; !state.empty();) {
        const std::string_view member = without_blanks(take_until(state, ','));
        if (member.empty()) {
            continue;
        }
        std::string_view value = member;
        const std::string_view key = take_until(value, '=');
        if (++count > state_members_max || !is_state_key(key) || !is_state_value(value)) {
            return {};
        }
        const auto has_key = [&](std::string_view earlier) {
            return take_until(earlier, '=') == key;
        };
        if (std::ranges::none_of(members, has_key)) {
            members.push_back(member);
        }
    }
    return members;
}

[[nodiscard]] std::string normalized_state(std::string_view state) {
    std::vector<std::string_view> members = state_members(state);
    // Counts a comma after each member, which is one too many.
    std::size_t bytes = 0;
    for (const std::string_view each : members) {
        bytes += each.size() + 1;
    }
    while (bytes > codec::batch_trace::state_bytes_max + 1) {
        const auto last_long = std::find_if(members.rbegin(), members.rend(), [](std::string_view each) {
            return each.size() > state_short_member_bytes;
        });
        const auto removed = (last_long != members.rend() ? last_long.base() : members.end()) - 1;
        bytes -= removed->size() + 1;
        members.erase(removed);
    }
    return fmt::to_string(fmt::join(members, ","));
}

} // namespace

trace_context::trace_context(const trace_id_bytes& trace_id, const parent_id_bytes& parent_id,
                             std::uint8_t flags, std::string_view tracestate)
    : trace_id_(trace_id), parent_id_(parent_id), flags_(flags & (sampled | random)),
      state_(normalized_state(tracestate)) {
    if (is_zero_id(trace_id) || is_zero_id(parent_id)) {
        throw_error(errc::invalid_options, fmt::format("trace_context: expected a {} id other than zero",
                                                       is_zero_id(trace_id) ? "trace" : "parent"));
    }
}

std::optional<trace_context> trace_context::parse(std::string_view traceparent, std::string_view tracestate) {
    constexpr std::size_t version_0_bytes = 55;
    const std::string_view whole = without_blanks(traceparent);
    std::string_view rest = whole;
    std::byte version{};
    trace_id_bytes trace_id{};
    parent_id_bytes parent_id{};
    std::byte flags{};
    const bool has_fields = read_lower_hex(take_until(rest, '-'), {&version, 1}) &&
                            read_lower_hex(take_until(rest, '-'), trace_id) &&
                            read_lower_hex(take_until(rest, '-'), parent_id) &&
                            read_lower_hex(take_until(rest, '-'), {&flags, 1});
    // Later versions may append further fields. Version ff is forbidden.
    const bool fits_version =
        version == std::byte{0} ? whole.size() == version_0_bytes : version != std::byte{0xff};
    if (!has_fields || !fits_version || is_zero_id(trace_id) || is_zero_id(parent_id)) {
        return std::nullopt;
    }
    return trace_context(trace_id, parent_id, std::to_integer<std::uint8_t>(flags), tracestate);
}

std::string trace_context::traceparent() const {
    return fmt::format("00-{}-{}-{:02x}", crdt::hex_text(trace_id_).substr(2),
                       crdt::hex_text(parent_id_).substr(2), flags_);
}

} // namespace phoenix::replication
