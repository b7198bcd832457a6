// A benchmark program: phoenix-bench, or a user's program that calls run().
#pragma once

#include <string_view>
#include <vector>

namespace phoenix::bench {

namespace detail {
struct erased_type;
}

struct workload;

struct program {
    /// The type of the objects that the nodes replicate.
    const detail::erased_type& type;
    /// The first one is the default.
    std::vector<const workload*> workloads;

    [[nodiscard]] bool has(std::string_view name) const noexcept;

    /// Throws std::runtime_error if the name is unknown. The error lists all names.
    [[nodiscard]] const workload& find(std::string_view name) const;
};

/// Does what the command line says, and returns the exit status. Prints errors instead of throwing them.
[[nodiscard]] int run_program(const program& self, int argc, char** argv);

} // namespace phoenix::bench
