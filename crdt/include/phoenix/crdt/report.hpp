// The result of checking laws: one entry per law, with a short counterexample for each broken one.
#pragma once

#include <phoenix/crdt/history.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::crdt::laws {

struct options {
    std::size_t cases = 500;
    std::size_t replicas = 4;
    std::size_t steps_max = 24;
    std::uint64_t seed = 1;

    /// Throws errc::invalid_operation and names the invalid field.
    void validate() const;
};

struct law_result {
    std::string law;
    std::size_t cases = 0;
    bool holds = true;
    /// For a broken law: the shortest failing history that was found, and the states involved.
    std::string counterexample;
};

struct report {
    std::vector<law_result> laws;

    [[nodiscard]] bool all_hold() const noexcept;
    [[nodiscard]] const law_result* find(const std::string& law) const noexcept;

    void append(const report& other) { laws.insert(laws.end(), other.laws.begin(), other.laws.end()); }
};

/// Formats one line per law, followed by the counterexample if the law is broken.
[[nodiscard]] std::string to_string(const report& results);

/// A law for a specific type. `judge` runs one history and describes the violation, if there is one.
struct law {
    std::string name;
    std::function<std::optional<std::string>(const history& steps, std::size_t replicas, std::uint64_t seed)>
        judge;
    /// The steps from which to draw the histories: see basic_kinds().
    std::vector<step::kind> kinds = basic_kinds();
};

/// Checks each law on random histories and shortens the first history that breaks the law.
[[nodiscard]] report check(std::span<const law> laws, const options& settings);

} // namespace phoenix::crdt::laws
