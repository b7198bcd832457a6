// Prints percentiles of a histogram, for percentiles_test.py: reads whole numbers from the standard input, and writes a
// line "PERCENT VALUE" for each argument.
#include <phoenix/net/metrics.hpp>

#include <cstdint>
#include <cstdlib>
#include <iostream>

int main(int argc, char** argv) {
    phoenix::net::histogram all;
    for (std::uint64_t value = 0; std::cin >> value;) {
        all.record(value);
    }
    const phoenix::net::histogram_snapshot seen = all.snapshot();
    for (int i = 1; i < argc; ++i) {
        std::cout << argv[i] << ' ' << seen.percentile(std::atof(argv[i])) << '\n';
    }
}
