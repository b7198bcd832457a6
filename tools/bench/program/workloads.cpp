#include <bench/program/workloads.hpp>

#include <phoenix/bench/run.hpp>

#include <bench/workloads/workload.hpp>

#include <string>
#include <string_view>

namespace phoenix::bench {

const program& phoenix_bench() {
    using text = replication::value<std::string>;
    static const detail::erased_type type = detail::erase_type<text>(
        [](auto& object, const next_write& next) {
            object.update([&](auto value) { value.set(next.payload); });
        },
        [](const text& state) {
            return state.empty() ? std::string_view() : std::string_view(*state.get());
        });
    static const program self{type,
                              {&ping_workload, &stream_workload, &delta_workload, &cluster_workload,
                               &join_workload, &converge_workload, &repair_workload, &durable_workload,
                               &raft_workload, &resp_workload}};
    return self;
}

} // namespace phoenix::bench
