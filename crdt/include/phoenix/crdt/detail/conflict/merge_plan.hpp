// Describes a strategy that merges changes, so that merged_value.hpp can follow it without a common ancestor.
#pragma once

#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/conflict/strategy.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>

namespace phoenix::crdt::conflict::detail {

template <byte_value Value>
[[nodiscard]] std::string bytes_of(const Value& written) {
    byte_writer out;
    write_value(out, written);
    return {reinterpret_cast<const char*>(out.bytes().data()), out.size()};
}

/// Throws decode_error.
template <byte_value Value>
[[nodiscard]] Value value_from(std::string_view bytes) {
    byte_reader in(std::as_bytes(std::span(bytes)));
    Value found = read_value<Value>(in);
    in.expect_end();
    return found;
}

struct merge_plan {
    /// The kinds that are split into parts. For a value of another kind, the last writer wins.
    std::set<value::kind> kinds;
    /// If false, a number is a counter only as the whole value, and not under a key of a map.
    bool counts_under_keys = true;
    /// The strategies for the keys of a map. Without `otherwise`, the other keys follow this plan.
    std::map<std::string, strategy<value>, std::less<>> by_key = {};
    std::optional<strategy<value>> otherwise = {};

    // --- For a strategy whose type is not `value`: the translation of its values, in the form of write_value().

    /// `stored` is the value that the result replaces; null if there is none.
    std::function<value(std::string_view bytes, const value* stored)> to_value = {};
    std::function<std::string(const value& stored)> to_bytes = {};

    /// Sets both functions from `split(Value, const value* stored)` and `assemble(stored)`.
    template <byte_value Value, class Split, class Assemble>
    void translate(Split split, Assemble assemble) {
        to_value = [split](std::string_view bytes, const value* stored) {
            return split(value_from<Value>(bytes), stored);
        };
        to_bytes = [assemble](const value& stored) {
            return bytes_of<Value>(assemble(stored));
        };
    }
};

/// Returns the entries of a map; none if `held` is null or of another kind.
[[nodiscard]] const value::map& entries_of(const value* held) noexcept;

/// Returns null if `held` is null, is no map, or lacks the key.
[[nodiscard]] const value* find_key(const value* held, std::string_view key);

/// Returns the integer under a key; 0 if there is none.
[[nodiscard]] std::int64_t integer_at(const value* held, std::string_view key);

/// Returns an unresolved outcome if several siblings must be compared with a past that the context lacks.
template <byte_value Value>
[[nodiscard]] std::optional<outcome<Value>> without_ancestor(const context<Value>& about) {
    if (!about.has_unknown_past || about.siblings.size() < 2) {
        return std::nullopt;
    }
    return outcome<Value>::unresolved(
        "expected the value from which all writes derive, found that they share "
        "earlier changes: merging them could count those twice");
}

} // namespace phoenix::crdt::conflict::detail
