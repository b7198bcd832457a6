// The data directories of a benchmark's nodes.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <system_error>

#include <unistd.h>

namespace phoenix::bench {

/// A folder below the current directory, with a subfolder for each node from 1 on. The destructor removes it.
class scratch_folder {
public:
    scratch_folder(bool is_needed, std::uint64_t nodes)
        : path_(is_needed ? "phoenix-bench-" + std::to_string(getpid()) : "") {
        for (std::uint64_t id = 1; is_needed && id <= nodes; ++id) {
            std::filesystem::create_directories(of(id));
        }
    }

    scratch_folder(const scratch_folder&) = delete;
    scratch_folder& operator=(const scratch_folder&) = delete;

    ~scratch_folder() {
        if (!path_.empty()) {
            std::error_code ignored;
            std::filesystem::remove_all(path_, ignored);
        }
    }

    [[nodiscard]] std::string of(std::uint64_t id) const {
        return path_.empty() ? "" : path_ + "/" + std::to_string(id);
    }

private:
    const std::string path_;
};

} // namespace phoenix::bench
