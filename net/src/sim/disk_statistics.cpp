#include <phoenix/net/sim/world.hpp>

#include <fmt/format.h>

#include <array>

namespace phoenix::net::sim {

std::string disk_statistics::describe_faults_since(const disk_statistics& before) const {
    using named = std::pair<const char*, std::uint64_t disk_statistics::*>;

    static constexpr std::array all{named{"stalls", &disk_statistics::stalls},
                                    named{"interruptions", &disk_statistics::interruptions},
                                    named{"read errors", &disk_statistics::read_errors},
                                    named{"write errors", &disk_statistics::write_errors},
                                    named{"sync errors", &disk_statistics::sync_errors},
                                    named{"name errors", &disk_statistics::name_errors},
                                    named{"corruptions", &disk_statistics::corruptions},
                                    named{"misdirections", &disk_statistics::misdirections},
                                    named{"no room", &disk_statistics::full},
                                    named{"shortages", &disk_statistics::shortages},
                                    named{"dropped sectors", &disk_statistics::dropped_sectors},
                                    named{"kept sectors", &disk_statistics::kept_sectors},
                                    named{"lost sectors", &disk_statistics::lost_sectors},
                                    named{"torn writes", &disk_statistics::torn_writes},
                                    named{"lost sizes", &disk_statistics::lost_sizes},
                                    named{"kept names", &disk_statistics::kept_names},
                                    named{"lost names", &disk_statistics::lost_names}};
    std::string text;
    for (const auto& [name, count] : all) {
        if (const std::uint64_t more = this->*count - before.*count; more > 0) {
            text += fmt::format("{}{}: {}", text.empty() ? "" : ", ", name, more);
        }
    }
    return text;
}

} // namespace phoenix::net::sim
