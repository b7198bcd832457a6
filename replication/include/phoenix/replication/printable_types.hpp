// The types whose deltas and operations a frame_printer decodes, with the names and versions of the type_registry.
//
//   printable_types types;
//   types.add<cart>("cart", 2);
//   types.add<old_cart>("cart", 1);
#pragma once

#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/replication/detail/reflection.hpp>
#include <phoenix/replication/type_id.hpp>
#include <phoenix/replication/types.hpp>

#include <boost/pfr/core.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <type_traits>
#include <variant>

namespace phoenix::replication {

namespace detail {

/// The type that defines the operations on a T.
template <class T>
struct operand_of : std::type_identity<T> {};

template <class T>
struct operand_of<crdt::expiring<T>> : std::type_identity<T> {};

/// Returns an operation in the form of a call, such as `add("tea")`.
template <class Value>
[[nodiscard]] std::string operation_text(const Value& value) {
    std::string arguments;
    [[maybe_unused]] const auto add = [&arguments](const auto& each) {
        arguments += (arguments.empty() ? "" : ", ") + detail::operation_text(each);
    };
    if constexpr (requires { std::variant_size<Value>::value; }) {
        std::visit(add, value);
        return arguments;
    } else if constexpr (requires { value.begin(); } && !std::is_convertible_v<Value, std::string_view>) {
        for (const auto& each : value) {
            add(each);
        }
        return "[" + arguments + "]";
    } else if constexpr (std::is_aggregate_v<Value>) {
        boost::pfr::for_each_field(value, add);
        return name_of<Value>() + "(" + arguments + ")";
    } else if constexpr (crdt::byte_value<Value>) {
        return crdt::value_text(value);
    } else {
        return "?";
    }
}

} // namespace detail

class printable_types {
public:
    /// Each function takes canonical bytes, and throws if they are malformed. If it is null, they are printed in hex.
    struct decoder {
        std::string name;
        crdt::explanation (*explain)(std::span<const std::byte> delta) = nullptr;
        std::string (*describe)(std::span<const std::byte> operation) = nullptr;
    };

    template <crdt::explainable T>
    void add(const std::string& name, std::uint32_t version = 1) {
        decoder added{name, [](std::span<const std::byte> delta) {
                          return crdt::explain(crdt::decode<stored_type<T>>(delta));
                      }};
        using operand = typename detail::operand_of<T>::type;
        if constexpr (requires { typename operand::operation; }) {
            added.describe = [](std::span<const std::byte> operation) {
                return detail::operation_text(crdt::decode<typename operand::operation>(operation));
            };
        }
        add(added, version);
    }

    template <crdt::explainable T>
    void add() {
        add<T>(default_name<T>(), default_version<T>());
    }

    /// Adds functions of your own, for example for a type without explain().
    void add(const decoder& added, std::uint32_t version = 1) {
        decoders_[type_id(added.name, version)] = added;
    }

    /// Returns null for an unknown id.
    [[nodiscard]] const decoder* find(std::uint64_t id) const {
        const auto found = decoders_.find(id);
        return found != decoders_.end() ? &found->second : nullptr;
    }

private:
    std::map<std::uint64_t, decoder> decoders_;
};

} // namespace phoenix::replication
