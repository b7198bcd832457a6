// The warehouse's own types, one for each way to define a type. Stored data depends on their names and members.
#pragma once

#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/resettable_counter.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <variant>
#include <vector>

namespace warehouse {

namespace crdt = phoenix::crdt;

enum class grade : std::uint8_t { plain, fine, rare };

/// An element of sets, and a key of maps.
struct place {
    static constexpr bool is_memberwise = true;
    std::string aisle;
    std::int32_t shelf = 0;

    [[nodiscard]] auto parts() const { return std::tie(aisle, shelf); }

    auto operator<=>(const place&) const = default;
};

struct supplier {
    static constexpr bool is_memberwise = true;
    std::string full_name;
    std::uint16_t rating = 3;

    static constexpr auto renamed() { return std::tuple(crdt::field("name", &supplier::full_name)); }

    [[nodiscard]] auto parts() const { return std::tie(full_name, rating); }

    bool operator==(const supplier&) const = default;
};

/// A class with an encoding of its own.
class serial_number {
public:
    serial_number() = default;

    explicit serial_number(std::uint64_t number) : number_(number) {}

    void write(crdt::byte_writer& out) const { out.write_varint(number_); }

    static serial_number read(crdt::byte_reader& in) { return serial_number(in.read_varint()); }

    [[nodiscard]] std::uint64_t parts() const { return number_; }

    bool operator==(const serial_number&) const = default;

private:
    std::uint64_t number_ = 0;
};

/// A struct with a member of each serializable kind.
struct article {
    static constexpr bool is_memberwise = true;
    bool is_stocked = false;
    std::tuple<std::int8_t, std::int16_t, std::int32_t, std::int64_t> lowest;
    std::tuple<std::uint8_t, std::uint16_t, std::uint32_t, std::uint64_t> highest;
    std::pair<float, double> weights;
    char32_t symbol = 0;
    grade quality = grade::plain;
    std::string name;
    std::vector<std::int32_t> sizes;
    std::vector<std::string> notes;
    std::array<std::uint16_t, 3> dimensions{};
    std::set<std::string> tags;
    std::unordered_set<std::int64_t> codes;
    std::map<place, std::uint32_t> stock;
    std::unordered_map<std::string, double> prices;
    std::optional<supplier> source;
    std::optional<std::int32_t> discount;
    std::variant<std::int64_t, std::string, place> origin;
    std::vector<crdt::kept<supplier>> former_sources;
    std::chrono::milliseconds lead_time{};
    std::chrono::sys_seconds arrival;
    std::chrono::year_month_day best_before{std::chrono::sys_days()};
    serial_number serial;

    /// Returns an article in which no member but `discount` has its default.
    static article sample(int number) {
        using namespace std::chrono;
        using widest = std::numeric_limits<std::int64_t>;
        return {.is_stocked = true,
                .lowest = {-128, -32768, -2147483647 - 1, widest::min()},
                .highest = {255, 65535, 4294967295U, std::numeric_limits<std::uint64_t>::max()},
                .weights = {0.1F, -1e300},
                .symbol = U'\u8336',
                .quality = grade::rare,
                .name = std::string("tea\0\n\xff ", 7) + std::to_string(number),
                .sizes = {3, -1, number},
                .notes = {"", "loose", std::string(200, 'x')},
                .dimensions = {1, 256, 65535},
                .tags = {"green", "black"},
                .codes = {-5, widest::max()},
                .stock = {{{"north", 2}, 7}, {{"south", -1}, 0}},
                .prices = {{"small", 2.5}, {"large", 4.25}},
                .source = supplier{"hill farm", 5},
                .discount = std::nullopt,
                .origin = place{"dock", number},
                .former_sources = {crdt::kept<supplier>(supplier{"valley farm", 1})},
                .lead_time = milliseconds(-1500),
                .arrival = sys_seconds(seconds(1'700'000'000)),
                .best_before = year(2031) / 2 / 28,
                .serial = serial_number(1'000'000 + number)};
    }

    [[nodiscard]] auto parts() const {
        return std::tie(is_stocked, lowest, highest, weights, symbol, quality, name, sizes, notes, dimensions,
                        tags, codes, stock, prices, source, discount, origin, former_sources, lead_time,
                        arrival, best_before, serial);
    }

    bool operator==(const article&) const = default;
};

/// A struct with a merge rule.
struct peak {
    static constexpr bool is_memberwise = true;
    std::int32_t load = 0;

    void join(const peak& other) { load = std::max(load, other.load); }

    [[nodiscard]] bool leq(const peak& other) const { return load <= other.load; }

    [[nodiscard]] std::int32_t parts() const { return load; }

    bool operator==(const peak&) const = default;
};

/// A whole CRDT: the highest bid of each bidder.
struct bids {
    std::map<std::string, std::int32_t> highest;

    bids delta_and_merge(const bids& other) {
        bids delta;
        for (const auto& [bidder, amount] : other.highest) {
            if (std::int32_t& known = highest[bidder]; amount > known) {
                delta.highest[bidder] = known = amount;
            }
        }
        return delta;
    }

    void join(const bids& other) { delta_and_merge(other); }

    [[nodiscard]] bool leq(const bids& other) const { return bids(other).delta_and_merge(*this).is_bottom(); }

    [[nodiscard]] bool is_bottom() const { return highest.empty(); }

    void write(crdt::byte_writer& out) const { crdt::write_value(out, highest); }

    static bids read(crdt::byte_reader& in) { return {crdt::read_value<decltype(highest)>(in)}; }

    [[nodiscard]] const auto& parts() const { return highest; }

    bool operator==(const bids&) const = default;
};

/// The fields of a crdt::record.
struct account {
    crdt::pn_counter balance;
    crdt::or_set<std::string> owners;

    static constexpr auto fields() {
        return std::tuple(crdt::field("balance", &account::balance), crdt::field("owners", &account::owners));
    }
};

/// The fields of a crdt::composite.
struct page {
    crdt::or_set_store<std::string> tags;
    crdt::resettable_counter_store visits;

    static constexpr auto fields() {
        return std::tuple(crdt::field("tags", &page::tags), crdt::field("visits", &page::visits));
    }
};

} // namespace warehouse

template <>
struct std::hash<warehouse::place> {
    std::size_t operator()(const warehouse::place& key) const noexcept {
        return std::hash<std::string>()(key.aisle) + key.shelf;
    }
};
