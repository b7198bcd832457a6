// The notation of values in printed frames: text or JSON. No result can control a terminal, or has a line break.
#pragma once

#include <phoenix/codec/detail/reflection.hpp>

#include "telemetry/utf8.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::detail {

struct print_syntax {
    bool is_json = false;

    /// In JSON, a number from 2^53 on becomes a string, since many parsers would round it.
    [[nodiscard]] std::string number(std::uint64_t value) const;
    [[nodiscard]] static std::string quoted(std::string_view text);
    [[nodiscard]] std::string hex(std::span<const std::byte> value) const;
    /// Returns printable UTF-8 as a string, and anything else in hex.
    [[nodiscard]] std::string bytes(std::span<const std::byte> value) const;
    [[nodiscard]] std::string field(const codec::reflected_field& value) const;
    /// Returns a member whose name and quotes appear only in JSON.
    [[nodiscard]] std::string word(std::string_view name, std::string_view text) const;

    // --- These functions combine results of the others.
    [[nodiscard]] std::string member(std::string_view name, const std::string& value) const;
    [[nodiscard]] std::string join(const std::vector<std::string>& items) const;

    [[nodiscard]] std::string list(const std::vector<std::string>& items) const {
        return "[" + join(items) + "]";
    }

    [[nodiscard]] std::string object(const std::vector<std::string>& members) const {
        return "{" + join(members) + "}";
    }
};

} // namespace phoenix::replication::detail
