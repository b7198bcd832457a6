// A dynamically typed value. The strategies in semantic.hpp merge concurrent values as counters, sets, maps or lists.
//
//   const value cart(value::map{{"tea", 2}, {"notes", value(value::list{"green", "loose"})}});
//   if (const auto* const items = cart.as<value::map>()) { ... items->at("tea") ... }
//   to_string(cart);                               // {"notes": ["green", "loose"], "tea": 2}
//
// Values of different kinds are ordered by kind and never equal, not even the integer 1 and the real 1.0. To keep
// equality, ordering and serialization consistent, -0.0 becomes 0.0, and all NaNs are one value that is greater than
// all other reals. Lists, sets and maps are immutable and shared, so copying one only increments a reference count.
// Values nested deeper than `depth_max` can be neither constructed (errc::limit_exceeded) nor read (decode_error).
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <bit>
#include <compare>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt::conflict {

class value {
public:
    static constexpr bool is_canonical = true;

    using bytes = std::vector<std::byte>;
    using list = std::vector<value>;
    using set = std::set<value>;
    using map = std::map<std::string, value, std::less<>>;

    enum class kind : std::uint8_t { integer, real, text, bytes, list, set, map };

    /// Maximum nesting: scalars have depth 0, and a container is one level deeper than its deepest item.
    static constexpr std::size_t depth_max = 32;

    value() noexcept : held_(std::int64_t(0)) {}

    /// Throws errc::invalid_operation for a number above 2^63 - 1.
    template <std::integral Number>
    value(Number number) : held_(static_cast<std::int64_t>(number)) {
        if constexpr (std::is_unsigned_v<Number> && sizeof(Number) == sizeof(std::int64_t)) {
            expect_signed(number);
        }
    }

    // There is no boolean kind. Use numbers instead.
    value(bool) = delete;

    template <std::floating_point Number>
    value(Number number) noexcept
        : held_(std::bit_cast<double>(value_bytes<double>::canonical(static_cast<double>(number)))) {}

    value(std::string text) noexcept : held_(std::move(text)) {}

    value(const char* text) : held_(std::string(text)) {}

    explicit value(bytes data) noexcept : held_(std::move(data)) {}

    // Explicit, because `list{other}` would otherwise be a list that contains the list `other`, not a copy of `other`.
    explicit value(list items);
    explicit value(set elements);
    explicit value(map entries);

    [[nodiscard]] kind what() const noexcept { return static_cast<kind>(held_.index()); }

    /// Returns the content if it is a T, else null. T is std::int64_t, double, std::string, bytes, list, set or map.
    template <class T>
    [[nodiscard]] const T* as() const noexcept {
        if constexpr (std::same_as<T, list> || std::same_as<T, set> || std::same_as<T, map>) {
            const auto* const shared = std::get_if<std::shared_ptr<const T>>(&held_);
            return shared != nullptr ? shared->get() : nullptr;
        } else {
            return std::get_if<T>(&held_);
        }
    }

    friend bool operator==(const value& a, const value& b) noexcept { return (a <=> b) == 0; }

    friend std::strong_ordering operator<=>(const value& a, const value& b) noexcept;

    void write(byte_writer& out) const;
    [[nodiscard]] static value read(byte_reader& in);

private:
    template <class Items>
    explicit value(Items items, std::size_t deepest);

    [[nodiscard]] static value read(byte_reader& in, std::size_t depth);

    static void expect_signed(std::uint64_t number);

    std::variant<std::int64_t, double, std::string, bytes, std::shared_ptr<const list>,
                 std::shared_ptr<const set>, std::shared_ptr<const map>>
        held_;
    std::uint8_t depth_ = 0;
};

[[nodiscard]] const char* name(value::kind kind) noexcept;

/// Returns the value as readable text: like JSON, but with sets in {braces} and bytes in hexadecimal.
[[nodiscard]] std::string to_string(const value& shown);

} // namespace phoenix::crdt::conflict
