// A cluster of delta machines without a network: links are queues, and a seed determines all events. Three to five
// nodes make changes. Meanwhile, links break, frames are lost, processes restart, and small buffers evict batches. When
// these faults have ended, all nodes must reach the same content.
//
//   BOOST_TEST(schedule(seed).run(counts) == "");
#pragma once

#include <cstdint>
#include <memory>
#include <string>

namespace phoenix::replication::testing {

/// Event counts, summed over many schedules. They show whether the schedules really cause the intended faults.
struct schedule_counts {
    std::uint64_t schedules = 0;
    std::uint64_t writes = 0;
    std::uint64_t blocks = 0;
    std::uint64_t batches_joined = 0;
    std::uint64_t batches_redundant = 0;
    std::uint64_t parts = 0;
    std::uint64_t cuts = 0;
    std::uint64_t frames_lost = 0;
    std::uint64_t frames_doubled = 0;
    std::uint64_t frames_swapped = 0;
    std::uint64_t restarts = 0;
    std::uint64_t evictions = 0;
    std::uint64_t transfers = 0;
    std::uint64_t transfers_broken = 0;
    std::uint64_t published = 0;
    std::uint64_t refusals = 0;
};

class schedule {
public:
    explicit schedule(std::uint64_t seed);
    ~schedule();

    /// Runs the schedule. Returns a description of the error, or an empty string.
    [[nodiscard]] std::string run(schedule_counts& counts);

private:
    struct world;
    std::unique_ptr<world> world_;
};

} // namespace phoenix::replication::testing
