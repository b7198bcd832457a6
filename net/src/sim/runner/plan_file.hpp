// Plan files. Their settings override those that the simulator draws from the seed.
//
//   latency = "2 ms"
//   bytes_per_second = 1000000
//   [faults]
//   kills = "500 ms"                 # average time between two kills; "0 s": no kills
//   [disk]
//   sync_error_rate = 10000
#pragma once

#include <phoenix/net/sim/plan.hpp>

#include <string>
#include <vector>

namespace phoenix::net::sim::detail {

struct plan_setting {
    /// The name with its section, such as "faults.kills".
    std::string name;
    std::string value;
};

/// Reads and checks a plan file, so that apply() accepts all returned settings. Throws std::runtime_error,
/// which names the line, the invalid setting and the expected value.
[[nodiscard]] std::vector<plan_setting> read_plan(const std::string& path);

/// Returns the names of all settings: "disk.capacity_bytes, disk.corrupt_rate, ...".
[[nodiscard]] std::string setting_names();

/// Changes one field of the plan. Throws like read_plan().
void apply(const plan_setting& setting, plan& to);

} // namespace phoenix::net::sim::detail
