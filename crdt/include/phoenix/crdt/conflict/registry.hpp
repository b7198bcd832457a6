// Finds strategies by name or by data type, so that a program's configuration can select a strategy.
//
//   registry<value> rules;                                                     // has the standard strategies
//   rules.add(map_merge({.by_key = {{"visits", counter_merge()}}}), "page");
//   rules.use("page", "page");                                                 // data type, strategy
//   rules.use("title", "first_writer");
//   const auto found = rules.resolve(about);                                   // selects by about.data_type
//
// A new registry contains `last_writer`, `first_writer` and `vector_clock`. A `registry<value>` also has `semantic`, and
// `counter`, `set`, `map` and `list`, each used for the data type of the same name. The data type "register" and
// unknown data types use `last_writer`. Replicas reach the same decisions only if they have the same rules.
#pragma once

#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/conflict/vector_clock.hpp>
#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/explain.hpp>

#include <array>
#include <concepts>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

namespace phoenix::crdt::conflict {

template <byte_value Value>
class registry {
public:
    registry() {
        add(last_writer<Value>());
        add(first_writer<Value>());
        add(vector_clock<Value>());
        if constexpr (std::same_as<Value, value>) {
            add(semantic<Value>());
            for (strategy<value>& each :
                 std::array{counter_merge(), set_merge(), map_merge(), list_merge()}) {
                const std::string name = each.name;
                add(std::move(each));
                use(name, name);
            }
        }
        use("register", "last_writer");
    }

    /// Adds or replaces a strategy under its own name. Throws errc::invalid_operation if the strategy has no function.
    void add(strategy<Value> added) {
        std::string name = added.name;
        add(std::move(added), name);
    }

    /// Like `add(added)`, but uses `name` instead of the strategy's own name.
    void add(strategy<Value> added, const std::string& name) {
        if (!added.decide) {
            throw_error(errc::invalid_operation,
                        "expected a function in the strategy " + quoted_text(name) + ", found none");
        }
        added.name = name;
        strategies_.insert_or_assign(name, std::move(added));
    }

    /// Selects the strategy for a data type. Throws errc::invalid_operation if the strategy is unknown.
    void use(const std::string& data_type, std::string_view name) {
        (void)named(name);
        by_data_type_.insert_or_assign(data_type, std::string(name));
    }

    /// Throws errc::invalid_operation if the name is unknown. The reference is valid until the strategy is replaced.
    [[nodiscard]] const strategy<Value>& named(std::string_view name) const {
        const auto found = strategies_.find(name);
        if (found == strategies_.end()) {
            throw_error(errc::invalid_operation,
                        "expected the name of a strategy, found " + quoted_text(name) + ": add it first");
        }
        return found->second;
    }

    /// Returns `last_writer` for an unknown data type. The reference is valid until the strategy is replaced.
    [[nodiscard]] const strategy<Value>& for_data_type(std::string_view data_type) const {
        const auto found = by_data_type_.find(data_type);
        return named(found != by_data_type_.end() ? std::string_view(found->second) : "last_writer");
    }

    [[nodiscard]] outcome<resolution<Value>> resolve(const context<Value>& about) const {
        return conflict::resolve(about, for_data_type(about.data_type));
    }

private:
    std::map<std::string, strategy<Value>, std::less<>> strategies_;
    std::map<std::string, std::string, std::less<>> by_data_type_;
};

} // namespace phoenix::crdt::conflict
