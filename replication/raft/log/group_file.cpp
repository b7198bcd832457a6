#include <phoenix/replication/raft/log/group_file.hpp>

#include <array>
#include <charconv>

namespace phoenix::replication::raft {

namespace {

/// Indexed by group_file::kind.
constexpr std::array<std::string_view, 5> file_prefixes{"snapshot-", "incoming-", "entries-", "discarded-",
                                                        "promise-"};
constexpr std::size_t name_digits = 16;

[[nodiscard]] std::string padded_hex(std::uint64_t number) {
    std::array<char, name_digits> digits{};
    char* const end = std::to_chars(digits.begin(), digits.end(), number, 16).ptr;
    return std::string(static_cast<std::size_t>(digits.end() - end), '0').append(digits.begin(), end);
}

[[nodiscard]] std::string name_of(const group_file& file) {
    std::string name =
        std::string(file_prefixes.at(static_cast<std::size_t>(file.what))) + padded_hex(file.group);
    const bool has_index = file.what == group_file::kind::incoming || file.what == group_file::kind::segment;
    return has_index ? name + "-" + padded_hex(file.index.value) : name;
}

} // namespace

std::string group_file::path_in(const std::string& folder) const {
    return folder + "/" + name_of(*this);
}

std::optional<group_file> group_file::parse(std::string_view name) {
    for (const kind each : {kind::snapshot, kind::incoming, kind::segment, kind::discarded, kind::promise}) {
        const std::string_view prefix = file_prefixes.at(static_cast<std::size_t>(each));
        if (!name.starts_with(prefix)) {
            continue;
        }
        group_file found{each, 0};
        const char* const end = name.data() + name.size();
        const char* const rest = std::from_chars(name.data() + prefix.size(), end, found.group, 16).ptr;
        if (rest != end) {
            std::from_chars(rest + 1, end, found.index.value, 16);
        }
        if (name_of(found) == name) {
            return found;
        }
    }
    return std::nullopt;
}

} // namespace phoenix::replication::raft
