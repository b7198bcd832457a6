// Compares the replicated types with plain containers. Prints a line of JSON for each result.
//
//   phoenix_bench_crdt [--only WORDS] [--most N] [--seed N] [--cpu N] [--heap settled|fresh]
//
// Sets and maps are measured with 1,000 to 1,000,000 elements, and sequences with 10,000 and 100,000 edits. `--most`
// leaves out the sizes above N. Phoenix and its rivals run in turn on the same random keys, and small sizes are
// repeated. `--heap fresh` maps new memory for each large block, so that page faults are measured, too.
#include "crdt/measure.hpp"
#include "program_options.hpp"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>

namespace {

namespace bench = phoenix::crdt::bench;

struct part {
    const char* type;
    const char* of;
    void (*measure)(const bench::report& to, std::size_t size, std::uint64_t seed);
    std::size_t least;
    std::size_t most;
};

constexpr part parts[] = {
    {"or_set", "elements", bench::measure_or_set, 1000, 1'000'000},
    {"or_set's flatness", "elements", bench::measure_or_set_flatness, 1000, 1'000'000},
    {"lww_map", "keys", bench::measure_lww_map, 1000, 1'000'000},
    {"or_map", "keys", bench::measure_or_map, 1000, 1'000'000},
    {"sequence", "edits", bench::measure_sequence, 10'000, 100'000},
    {"repair of an or_set", "elements", bench::measure_set_digest, 10'000, 100'000},
    {"repair of an or_map", "fields", bench::measure_hash_digest, 10'000, 100'000},
    {"repair of an lww_map", "keys", bench::measure_lww_digest, 10'000, 100'000},
};

/// Heap bytes to reserve per element: enough for two states and the deltas between them.
constexpr std::size_t heap_bytes_each = 600;

struct options {
    std::string_view only;
    std::size_t most = 1'000'000;
    std::uint64_t seed = 1;
    bench::heap heap = bench::heap::settled;
};

bool read(options& into, std::string_view name, const char* value) {
    if (name == "--only") {
        into.only = value;
    } else if (name == "--most") {
        into.most = std::strtoull(value, nullptr, 10);
    } else if (name == "--seed") {
        into.seed = std::strtoull(value, nullptr, 10);
    } else if (name == "--heap") {
        into.heap = std::string_view(value) == "fresh" ? bench::heap::fresh : bench::heap::settled;
    } else if (name == "--cpu") {
        phoenix::bench::pin_to(std::atoi(value));
    } else {
        return false;
    }
    return true;
}

/// Runs the measurements whose names match --only. Returns false if there are none.
bool measure_all(const options& wanted) {
    bool any = false;
    for (const part& each : parts) {
        for (std::size_t size = each.least; size <= std::min(wanted.most, each.most); size *= 10) {
            const std::string scene = bench::scene_name(each.type, size, each.of);
            if (scene.find(wanted.only) != std::string::npos) {
                bench::prepare_heap(wanted.heap, size * heap_bytes_each);
                each.measure(bench::report(scene), size, wanted.seed);
                any = true;
            }
        }
    }
    return any;
}

} // namespace

int main(int count, char** words) {
    options wanted;
    for (int i = 1; i < count; i += 2) {
        if (i + 1 == count || !read(wanted, words[i], words[i + 1])) {
            std::fprintf(stderr, "usage: phoenix_bench_crdt [--only WORDS] [--most N] [--seed N] [--cpu N] "
                                 "[--heap settled|fresh]\n");
            return 2;
        }
    }
    if (!measure_all(wanted)) {
        std::fprintf(stderr, "--only: expected a part of a name like 'or_set, 1,000 elements', found '%s'\n",
                     std::string(wanted.only).c_str());
        return 2;
    }
    return 0;
}
