// A pure operation-based set, register and counter. Their policies also serve as examples for operation_log.
//
//   pure_set<std::string> shelf;
//   shelf.apply(here, set_operations<std::string>::add{"tea"});
//   pure_register<std::string> name;
//   name.apply(here, register_operations<std::string>::set{"Ann"});
//   pure_counter visits;
//   visits.apply(here, counter_operations::increment{3});
//
// Set: additions win over concurrent removals. Register: a write replaces the values that its replica has seen;
// concurrent values stay. Counter: every operation counts; compact() replaces stable operations (operation_log.hpp) by
// one sum per writer. Source: C. Baquero, P. S. Almeida, A. Shoker, Pure Operation-Based Replicated Data Types (2017).
#pragma once

#include <phoenix/crdt/detail/counter_operations.hpp>
#include <phoenix/crdt/detail/register_operations.hpp>
#include <phoenix/crdt/detail/set_operations.hpp>
#include <phoenix/crdt/operation_log.hpp>

#include <cstdint>
#include <set>
#include <string>
#include <type_traits>
#include <variant>
#include <vector>

namespace phoenix::crdt {

template <class Element>
    requires std::regular<Element> && std::totally_ordered<Element> && byte_value<Element>
struct pure_set_policy {
    using operations = set_operations<Element>;
    using operation =
        std::variant<typename operations::add, typename operations::remove, typename operations::clear>;

    [[nodiscard]] static bool old_is_obsolete(const operation& old, const operation& fresh) {
        const Element& element = std::get<typename operations::add>(old).element;
        return std::visit(
            [&]<class What>(const What& each) {
                if constexpr (std::is_same_v<What, typename operations::clear>) {
                    return true;
                } else {
                    return each.element == element;
                }
            },
            fresh);
    }

    [[nodiscard]] static bool new_is_obsolete(const operation& fresh,
                                              const operation_log<pure_set_policy>& /*log*/) {
        return !is_kept(fresh);
    }

    [[nodiscard]] static bool is_kept(const operation& what) {
        return std::holds_alternative<typename operations::add>(what);
    }

    [[nodiscard]] static std::set<Element> eval(const operation_log<pure_set_policy>& log) {
        std::set<Element> elements;
        for (const auto& [d, entry] : log.operations()) {
            elements.insert(std::get<typename operations::add>(entry.what).element);
        }
        return elements;
    }

    [[nodiscard]] static std::string text(const operation& what) {
        return value_text(std::get<typename operations::add>(what).element);
    }
};

template <class Value>
    requires std::regular<Value> && byte_value<Value>
struct pure_register_policy {
    static constexpr bool keeps_values = true;

    using operations = register_operations<Value>;
    using operation = std::variant<typename operations::set>;

    [[nodiscard]] static bool old_is_obsolete(const operation& /*old*/, const operation& /*fresh*/) {
        return true;
    }

    [[nodiscard]] static bool new_is_obsolete(const operation& /*fresh*/,
                                              const operation_log<pure_register_policy>& /*log*/) {
        return false;
    }

    /// The current values, sorted by the dots of their writes.
    [[nodiscard]] static std::vector<Value> eval(const operation_log<pure_register_policy>& log) {
        std::vector<Value> values;
        for (const auto& [d, entry] : log.operations()) {
            values.push_back(std::get<typename operations::set>(entry.what).value);
        }
        return values;
    }

    [[nodiscard]] static std::string text(const operation& what) {
        return value_text(std::get<typename operations::set>(what).value);
    }
};

struct pure_counter_policy {
    using operations = counter_operations;
    using operation = std::variant<operations::increment, operations::decrement>;
    using folded = std::int64_t;
    using log = operation_log<pure_counter_policy>;

    /// Throws errc::counter_overflow if the total of `here` would exceed 64 bits. May also throw errc::negative_amount.
    static void check(const log& state, const replica_id& here, const operation& what);

    static void fold(folded& sum, const operation& what);

    /// The sum over all replicas, clamped to the range of std::int64_t.
    [[nodiscard]] static std::int64_t eval(const log& state);

    [[nodiscard]] static std::string text(const operation& what);
};

template <class Element>
using pure_set = operation_log<pure_set_policy<Element>>;

template <class Value>
using pure_register = operation_log<pure_register_policy<Value>>;

using pure_counter = operation_log<pure_counter_policy>;

} // namespace phoenix::crdt
