#include "workload.hpp"

#include "control.hpp"
#include "workloads.hpp"

#include <array>
#include <stdexcept>
#include <utility>

namespace bench {

net::task<std::unique_ptr<far_side>> workload::reach(net::loop* here, const plan* wanted,
                                                     std::string address) {
    std::unique_ptr<controlled_server> made =
        co_await controlled_server::open(here, wanted, std::move(address));
    co_return std::unique_ptr<far_side>(std::move(made));
}

net::task<> workload::answer(server_run* /*run*/) {
    throw std::runtime_error(std::string(traits().name) + " does not need a phoenix-bench server");
}

std::span<const std::unique_ptr<workload>> all_workloads() {
    static const std::array<std::unique_ptr<workload>, 9> all{make_ping(),    make_stream(),   make_delta(),
                                                              make_join(),    make_converge(), make_repair(),
                                                              make_durable(), make_raft(),     make_resp()};
    return all;
}

workload& find_workload(std::string_view name) {
    std::string names;
    for (const std::unique_ptr<workload>& each : all_workloads()) {
        if (each->traits().name == name) {
            return *each;
        }
        names.append(names.empty() ? "" : ", ").append(each->traits().name);
    }
    // The name is not quoted, since any stray word of the command line arrives here, even a password.
    throw std::runtime_error("unknown workload, expected one of: " + names);
}

} // namespace bench
