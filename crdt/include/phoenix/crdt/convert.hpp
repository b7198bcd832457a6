// Converts a built-in CRDT to the same CRDT with other keys, elements, values or fields.
//
//   lww_map<std::string, bool> before;
//   auto after = convert<lww_map<std::string, flag>>(before, [](bool on) { return flag{on ? 100 : 0}; });
//
// Dots, timestamps, deadlines and removals stay as they are. So converting two states and joining them gives the same
// result as converting their join, and deltas can be converted one at a time. This requires that:
//
// - A function depends only on its argument.
// - Different keys or set elements stay different. A collision is detected only if one state has both keys.
// - The values of a max_register or min_register keep their order.
// - A function for the lattice of a resettable preserves joins.
// - No replica uses one timestamp for two values in an lww_map or lww_register.
//
// The fields of records and composites are matched by the names in fields(), so a renamed member keeps its name there.
// New fields start empty, and fields that the result lacks are dropped.
#pragma once

#include <phoenix/crdt/detail/dot_map.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/operations.hpp>
#include <phoenix/crdt/register.hpp>

#include <algorithm>
#include <array>
#include <functional>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>

namespace phoenix::crdt {

// These are only declared, because every node includes this header.
enum class lww_bias : std::uint8_t;
template <std::copyable Entry>
    requires byte_value<Entry>
class append_log;
template <detail::dot_store Store>
class boxed_store;
template <map_key Element>
class grow_set;
template <ordered_value Value, class Better>
class extreme_register;
template <map_key Key, register_value Value, lww_bias Bias>
class lww_map;
template <register_value Value>
class lww_register;
template <std::semiregular Struct>
class record;
template <delta_crdt Lattice>
class resettable;
template <delta_crdt Lattice>
class resettable_store;
template <map_key Element>
class two_phase_set;
template <class Fields>
class composite_store;

namespace detail {

template <class Entry>
class log_store;
template <class Derived, class Value>
class sequence_state;

template <class Function>
using signature_of = decltype(std::function(std::declval<Function>()));

template <class Function, class To, class From>
concept converts = std::same_as<signature_of<Function>, std::function<To(const From&)>> ||
                   std::same_as<signature_of<Function>, std::function<To(From)>>;

template <class Struct>
inline constexpr auto field_names =
    std::apply([](auto... each) { return std::array<std::string_view, sizeof...(each)>{each.name...}; },
               Struct::fields());

/// Returns the position in From of field `index` of To. The position of a new field is beyond the last.
template <class To, class From>
[[nodiscard]] constexpr std::size_t source_field(std::size_t index) {
    const auto& from = field_names<From>;
    return static_cast<std::size_t>(std::ranges::find(from, field_names<To>[index]) - from.begin());
}

/// A friend of the CRDTs. Each overload of fill() converts one of them into an empty `to`.
template <class... Functions>
class converter {
public:
    explicit converter(const Functions&... functions) noexcept : functions_(functions...) {}

    template <class To, class From>
    [[nodiscard]] To make(const From& from) const {
        if constexpr (std::same_as<To, From>) {
            return from;
        } else if constexpr ((converts<Functions, To, From> || ...)) {
            constexpr std::array<bool, sizeof...(Functions)> fits{converts<Functions, To, From>...};
            constexpr auto index = static_cast<std::size_t>(std::ranges::find(fits, true) - fits.begin());
            return std::get<index>(functions_)(from);
        } else if constexpr (requires { typename From::kept_type; }) {
            expect_known<typename From::kept_type>(from);
            return make<To>(*from);
        } else if constexpr (requires { typename To::kept_type; }) {
            return make<typename To::kept_type>(from);
        } else if constexpr (requires(To& to) { this->fill(to, from); }) {
            To to;
            fill(to, from);
            return to;
        } else {
            static_assert(false, "convert() needs a function `To f(const From&)` for each type that changes");
        }
    }

private:
    template <class To, class From>
    void assign(To& to, const From& from) const {
        to = make<To>(from);
    }

    template <class Plain, class Slot>
    static void expect_known(const Slot& slot) {
        try {
            static_cast<void>(decode<Plain>(encode(slot)));
        } catch (const decode_error& error) {
            throw_error(errc::invalid_operation,
                        std::string("converting a value would lose members: ") + error.what());
        }
    }

    template <class Key>
    static void expect_distinct(bool is_new, const Key& key) {
        expect_ordered("converting a key", key);
        if (!is_new) {
            throw_error(errc::invalid_operation,
                        "converting keys: expected different results for different keys, found " +
                            value_text(key) + " twice");
        }
    }

    template <class To, class From, std::size_t Index = 0>
    void fill_fields(To& to, const From& from) const {
        if constexpr (Index < field_names<To>.size()) {
            constexpr std::size_t source = source_field<To, From>(Index);
            if constexpr (source < field_names<From>.size()) {
                assign(to.*std::get<Index>(To::fields()).member,
                       from.*std::get<source>(From::fields()).member);
            }
            fill_fields<To, From, Index + 1>(to, from);
        }
    }

    template <class To, class ToStore, class From, class FromStore>
    void fill(causal<To, ToStore>& to, const causal<From, FromStore>& from) const {
        to.context_ = from.context_;
        assign(to.store_, from.store_);
    }

    template <class To, class ToInner, class From, class FromInner>
    void fill(wrapped_store<To, ToInner>& to, const wrapped_store<From, FromInner>& from) const {
        assign(to.inner_, from.inner_);
    }

    template <class ToKey, class To, class FromKey, class From>
    void fill(dot_map<ToKey, To>& to, const dot_map<FromKey, From>& from) const {
        for (const auto& each : from) {
            auto key = make<ToKey>(each.key);
            expect_distinct(!to.contains(key), key);
            if (To store = make<To>(each.store); !store.empty()) {
                to.add(std::move(key), std::move(store));
            }
        }
    }

    template <class To, class From>
    void fill(dot_fun<To>& to, const dot_fun<From>& from) const {
        for (const auto& each : from) {
            to.insert(each.under, make<To>(each.value));
        }
    }

    template <class To, class From>
    void fill(stamped<To>& to, const stamped<From>& from) const {
        to.time = from.time;
        assign(to.value, from.value);
    }

    template <class To, class From>
    void fill(std::optional<To>& to, const std::optional<From>& from) const {
        if (from) {
            to.emplace(make<To>(*from));
        }
    }

    template <class To, class From>
    void fill(boxed_store<To>& to, const boxed_store<From>& from) const {
        to = boxed_store<To>(make<To>(from.get()));
    }

    template <class To, class From>
    void fill(composite_store<To>& to, const composite_store<From>& from) const {
        fill_fields(to.fields_, from.fields_);
    }

    template <class To, class From>
    void fill(record<To>& to, const record<From>& from) const {
        if (!from.unknown_.empty()) {
            throw_error(errc::invalid_operation,
                        "converting a record: expected only known fields, found those of a later release");
        }
        fill_fields(to.fields_, from.fields_);
    }

    template <class To, class From>
    void fill(expiring<To>& to, const expiring<From>& from) const {
        assign(to.value_, from.value_);
        to.deadline_ = from.deadline_;
        to.deadline_.convert_masks(
            [this](std::span<const std::byte> mask) { return encode(make<To>(decode<From>(mask))); });
        to.update_masking();
    }

    template <class To, class From>
    void fill(lww_register<To>& to, const lww_register<From>& from) const {
        if (from.value_) {
            to.assign(make<value_slot<To>>(from.slot()));
        }
        to.stamp_ = from.stamp_;
        to.is_tombstone_ = from.is_tombstone_;
    }

    template <class ToKey, class To, class FromKey, class From, lww_bias Bias>
    void fill(lww_map<ToKey, To, Bias>& to, const lww_map<FromKey, From, Bias>& from) const {
        for (const auto& each : from.entries_) {
            auto key = make<ToKey>(each.key);
            expect_distinct(to.stamp(key) == nullptr, key);
            to.take({std::move(key), each.stamp, make<std::optional<value_slot<To>>>(each.value)});
        }
    }

    template <class To, class From, template <class> class Better>
    void fill(extreme_register<To, Better<To>>& to, const extreme_register<From, Better<From>>& from) const {
        assign(to.value_, from.value_);
        if (to.value_) {
            expect_ordered("converting a value", *to.value_);
        }
    }

    template <class To, class From>
    void fill(grow_set<To>& to, const grow_set<From>& from) const {
        for (const From& each : from.elements_) {
            const To element = make<To>(each);
            expect_distinct(!to.contains(element), element);
            to.elements_.insert(element);
        }
    }

    template <class To, class From>
    void fill(two_phase_set<To>& to, const two_phase_set<From>& from) const {
        for (const bool is_live : {true, false}) {
            for (const From& each : is_live ? from.live_ : from.removed_) {
                const To element = make<To>(each);
                expect_distinct(!to.knows(element), element);
                (is_live ? to.live_ : to.removed_).insert(element);
            }
        }
    }

    template <class To, class From>
    void fill(append_log<To>& to, const append_log<From>& from) const {
        to.marks_ = from.marks_;
        to.chains_ = from.chains_;
        for (const auto& [position, entry] : from.entries_) {
            to.entries_.assign(position, make<value_slot<To>>(entry));
        }
    }

    template <class To, class From>
    void fill(log_store<To>& to, const log_store<From>& from) const {
        assign(to.inner_, from.inner_);
        to.order_ = from.order_;
    }

    template <class To, class From>
    void fill(resettable_store<To>& to, const resettable_store<From>& from) const {
        for (const auto& each : from.inner_) {
            std::string key = to.key_of(from.rank_of(each.key), make<To>(from.delta_of(each.key)));
            expect_distinct(!to.inner_.contains(key), key);
            to.inner_.add(std::move(key), decltype(each.store)(each.store));
        }
        to.rebuild();
    }

    template <class To, class ToSlot, class From, class FromSlot>
    void fill(sequence_state<To, ToSlot>& to, const sequence_state<From, FromSlot>& from) const {
        to.seen_ = from.seen_;
        to.tree_ = from.tree_;
        from.tree_.for_each([&](const auto& span) {
            for (std::uint64_t counter = span.first.counter(); span.live && counter <= span.last();
                 ++counter) {
                to.values_.insert(span.slot(), counter,
                                  make<ToSlot>(from.values_.from(span.slot(), counter).front()));
            }
        });
    }

    std::tuple<const Functions&...> functions_;
};

} // namespace detail

/// Returns `from` as a To. Wherever From has an A and To has a B, calls the function `B f(const A&)` or `B f(A)`, which
/// must not be generic. A and B may also be whole CRDTs. Parts that keep their type are copied, and functions that are
/// not needed are ignored.
///
/// Throws errc::invalid_operation if two keys collide, or if a converted struct or record has unknown members or
/// fields. Data that a class skips in its own read() is lost.
template <class To, class From, class... Functions>
[[nodiscard]] To convert(const From& from, const Functions&... functions) {
    return detail::converter<Functions...>(functions...).template make<To>(from);
}

} // namespace phoenix::crdt
