// A folder for a single test case, on a real or simulated disk.
#pragma once

#include "../temporary_folder.hpp"
#include "driver_table.hpp"

#include <optional>
#include <string>

namespace phoenix::net::conformance {

/// An empty folder. The destructor removes a real folder with its contents. A simulated folder is always "/".
class folder {
public:
    explicit folder(const driver_row& row) {
        if (row.uses_kernel) {
            own_.emplace();
        }
    }

    folder(const folder&) = delete;
    folder& operator=(const folder&) = delete;

    [[nodiscard]] const std::string& path() const noexcept { return own_ ? own_->path() : root_; }

    [[nodiscard]] std::string operator/(const std::string& name) const {
        return own_ ? *own_ / name : root_ + name;
    }

private:
    const std::string root_ = "/";
    std::optional<testing::temporary_folder> own_;
};

} // namespace phoenix::net::conformance
