// Reads the recordings of people typing in traces/.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace phoenix::replication::mirrors {

struct editing_trace {
    struct patch {
        std::size_t position = 0;
        std::size_t erased = 0;
        std::string inserted;
    };

    struct transaction {
        /// 0 or 1.
        std::size_t author = 0;
        /// The number of the other author's transactions that this author had seen.
        std::size_t seen = 0;
        std::vector<patch> patches;
    };

    std::string final_text;
    std::vector<transaction> transactions;
};

/// `name` is "sveltecomponent" or "friendsforever". Fails the test if the file cannot be read.
[[nodiscard]] editing_trace read_editing_trace(const std::string& name);

} // namespace phoenix::replication::mirrors
