#include "daemon/control_group.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <fstream>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string_view>
#include <system_error>
#include <vector>

namespace phoenix::replication::detail {

namespace {

struct control_group {
    bool is_v1 = false;
    /// The path in the hierarchy that has the memory controller.
    std::filesystem::path path;
};

struct group_limit {
    std::uint64_t bytes;
    std::filesystem::path file;
};

[[nodiscard]] bool lists_memory(const std::string& names) {
    return (',' + names + ',').contains(",memory,");
}

/// Reads lines such as "4:memory:/a/b" and "0::/a/b". If both exist, the controller belongs to version 1.
[[nodiscard]] std::optional<control_group> find_own_group(const std::filesystem::path& root) {
    std::optional<control_group> found;
    std::ifstream lines(root / "proc/self/cgroup");
    for (std::string id, controllers, path; std::getline(lines, id, ':') &&
                                            std::getline(lines, controllers, ':') &&
                                            std::getline(lines, path);) {
        if (lists_memory(controllers)) {
            return control_group{true, path};
        }
        if (id == "0") {
            found = control_group{false, path};
        }
    }
    return found;
}

/// Decodes a path of /proc/self/mountinfo, in which a space or a backslash is a backslash and three octal digits.
[[nodiscard]] std::filesystem::path decode_mount_path(std::string text) {
    for (std::size_t at = text.find('\\'); at != std::string::npos && at + 4 <= text.size();
         at = text.find('\\', at + 1)) {
        unsigned char code = 0;
        std::from_chars(text.data() + at + 1, text.data() + at + 4, code, 8);
        text.replace(at, 4, 1, static_cast<char>(code));
    }
    return text;
}

/// Returns the folders of the group and of its visible ancestors; none if no mount shows the group.
[[nodiscard]] std::vector<std::filesystem::path> find_group_folders(const std::filesystem::path& root,
                                                                    const control_group& group) {
    std::vector<std::filesystem::path> folders;
    std::ifstream lines(root / "proc/self/mountinfo");
    for (std::string line; std::getline(lines, line);) {
        const std::size_t separator = line.find(" - ");
        std::string ignored;
        std::string top;
        std::string mount_point;
        std::string type;
        std::string options;
        std::istringstream(line) >> ignored >> ignored >> ignored >> top >> mount_point;
        std::istringstream(line.substr(std::min(separator, line.size()))) >> ignored >> type >> ignored >>
            options;
        if (group.is_v1 ? type != "cgroup" || !lists_memory(options) : type != "cgroup2") {
            continue;
        }
        // A container often sees only a subtree, whose top is its own group.
        const std::filesystem::path below = group.path.lexically_relative(decode_mount_path(top));
        if (below.empty() || *below.begin() == "..") {
            continue;
        }
        folders.push_back(root / decode_mount_path(mount_point).relative_path());
        for (const std::filesystem::path& name : below) {
            if (name != ".") {
                folders.push_back(folders.back() / name);
            }
        }
    }
    return folders;
}

/// Reads the limit behind `label`, or else at the start of the file. Returns nothing if there is none. In version 2, the
/// file is missing in the root group, and wherever the controller is not enabled.
[[nodiscard]] std::optional<group_limit> read_group_limit(const std::filesystem::path& file,
                                                          std::string_view label = {}) {
    std::ifstream words(file);
    std::string word;
    while (word != label && words >> word) {
    }
    if (!words) {
        return std::nullopt;
    }
    word.clear();
    words >> word;
    std::uint64_t bytes = 0;
    const auto [end, error] = std::from_chars(word.data(), word.data() + word.size(), bytes);
    if (word != "max" && (error != std::errc() || end != word.data() + word.size())) {
        throw std::runtime_error(
            fmt::format("expected a memory limit in {}, found '{}': set --memory-max", file.string(), word));
    }
    // Version 1 has no word for "no limit", and shows a number just below 2^63.
    return word == "max" || bytes >= std::uint64_t{1} << 60 ? std::nullopt
                                                            : std::optional(group_limit{bytes, file});
}

} // namespace

memory_choice default_memory_max(const std::filesystem::path& root) {
    using net::log_level;
    const std::optional<control_group> group = find_own_group(root);
    const std::vector<std::filesystem::path> folders =
        group ? find_group_folders(root, *group) : std::vector<std::filesystem::path>();
    if (folders.empty()) {
        return {0,
                "no memory limit, since the files of this process's control group cannot be found: set "
                "--memory-max",
                log_level::warning};
    }
    std::optional<group_limit> lowest;
    const auto consider = [&lowest](std::optional<group_limit> found) {
        if (found && (!lowest || found->bytes < lowest->bytes)) {
            lowest = std::move(found);
        }
    };
    for (const std::filesystem::path& folder : folders) {
        consider(read_group_limit(folder / (group->is_v1 ? "memory.limit_in_bytes" : "memory.max")));
        // Above this limit, the kernel throttles the process heavily.
        consider(read_group_limit(folder / "memory.high"));
    }
    if (group->is_v1) {
        // This also covers the ancestors that are not visible.
        consider(read_group_limit(folders.back() / "memory.stat", "hierarchical_memory_limit"));
    }
    if (!lowest) {
        return {0, "no memory limit, since neither --memory-max nor the control group sets one"};
    }
    const std::string source =
        fmt::format("the control group's {} bytes ({})", lowest->bytes, lowest->file.string());
    // Changes from peers are never refused, so two full sides of a partition merge to twice the limit. The last third is
    // for the buffers, the gaps in the heap, and the program itself.
    const auto third = static_cast<std::size_t>(lowest->bytes / 3);
    if (third < memory_max_min) {
        return {
            memory_max_min,
            fmt::format(
                "the memory limit is {} bytes, the lowest possible, which is more than a third of {}. The "
                "kernel may kill this peer: give the group at least 48 MiB",
                memory_max_min, source),
            log_level::warning};
    }
    return {third,
            fmt::format("the memory limit is {} bytes, a third of {}, since two full sides of a partition "
                        "merge to twice the limit. --memory-max overrides this",
                        third, source)};
}

} // namespace phoenix::replication::detail
