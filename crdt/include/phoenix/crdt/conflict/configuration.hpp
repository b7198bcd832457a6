// Resolves conflicts between configurations: the newest valid one wins.
//
//   const auto rule = configuration<settings>([](const settings& s) {
//       return s.workers > 0 ? std::optional<std::string>() : "expected workers above 0";
//   });
//   resolve({.siblings = {...}, .current = running}, rule);
//
// The validator checks the siblings (the concurrent values) from the newest write to the oldest (writer_order.hpp). The
// first valid one wins, and the outcome's why() lists the newer siblings that were rejected. If no sibling is valid,
// the context's `current` value (the last known good configuration) stays in force without being checked again. Without
// a current value, the conflict stays unresolved. A validator can also reject a value by throwing. A field with this
// strategy rejects each invalid write. The strategy is thread-safe if the validator is.
#pragma once

#include <phoenix/crdt/conflict/writer_order.hpp>

#include <exception>
#include <functional>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::crdt::conflict {

/// Returns the reason why a value is invalid, or nothing if it is valid.
template <byte_value Value>
using validator = std::function<std::optional<std::string>(const Value&)>;

template <byte_value Value>
[[nodiscard]] std::optional<std::string> complaint_of(const validator<Value>& check, const Value& value) {
    try {
        return check(value);
    } catch (const std::exception& e) {
        return e.what();
    } catch (...) {
        return "the validator threw something other than a std::exception";
    }
}

/// Throws errc::invalid_operation if `check` is empty.
template <byte_value Value>
[[nodiscard]] strategy<Value> configuration(validator<Value> check) {
    if (!check) {
        throw_error(errc::invalid_operation,
                    "configuration: expected a validator, found none: to accept all values, use last_writer");
    }
    return {"configuration",
            [check](const context<Value>& about) {
                std::string refused;
                for (const sibling<Value>* const each : newest_first(about.siblings)) {
                    const std::optional<std::string> complaint = complaint_of(check, each->value);
                    if (!complaint) {
                        return outcome<Value>::resolved(each->value, "the newest valid one, " +
                                                                         write_text(*each) + refused);
                    }
                    refused += "; refused " + write_text(*each) + ": " + *complaint;
                }
                if (about.current) {
                    return outcome<Value>::resolved(*about.current, "the last known good one" + refused);
                }
                return outcome<Value>::unresolved("expected a valid configuration or a last known good one" +
                                                  refused);
            },
            [check](const Value* /*before*/, const Value& after) {
                return complaint_of(check, after);
            }};
}

} // namespace phoenix::crdt::conflict
