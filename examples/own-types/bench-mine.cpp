// Measures the replication of a type of your own, with the workloads, the sweep and the report of phoenix-bench.
//
//   bench-mine -s                                               # on 10.0.0.2
//   bench-mine -c 10.0.0.2 -P 1000 --sweep --report mine.html   # on another machine
#include <phoenix/bench/run.hpp>

#include <cstdint>
#include <string>

using namespace phoenix;

struct offer {
    static constexpr bool is_memberwise = true;

    std::uint64_t cents = 0;
    std::string note;

    friend bool operator==(const offer&, const offer&) = default;
};

int main(int argc, char** argv) {
    return bench::run<replication::value<offer>>(argc, argv, [](auto& best, const bench::next_write& next) {
        best.update([&](auto value) { value.set({100 + next.number, next.payload}); });
    });
}
