// phoenix-bench: measures throughput and latency between machines. See docs/guides/benchmarking.md.
#include <bench/program/workloads.hpp>

int main(int argc, char** argv) {
    return phoenix::bench::run_program(phoenix::bench::phoenix_bench(), argc, argv);
}
