// Answers the requests of one peer's difference_search, a few ranges at a time.
//
//   difference_server answers(index);
//   answers.begin(std::move(request));
//   while (!answers.work()) {}
//   send(answers.finish());
//
// Not thread-safe.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/replication/merkle_tree.hpp>

#include "shard/repair/state_index.hpp"

#include <cstddef>
#include <vector>

namespace phoenix::replication {

class difference_server {
public:
    /// A listed range overflows if this node has more objects in it. This keeps the reply within a frame.
    [[nodiscard]] static constexpr std::size_t compared_objects_max(std::size_t listed) noexcept {
        return 2 * listed + 32;
    }

    /// `index` must outlive the server, and be up to date whenever work() or finish() is called.
    explicit difference_server(const state_index& index) noexcept : index_(index) {}

    /// Begins to answer a request. An unfinished reply is abandoned.
    void begin(codec::merkle_request request);

    /// True from begin() until finish(), unless the request has no reply.
    [[nodiscard]] bool is_busy() const noexcept { return is_busy_; }

    /// Compares the next few ranges. Returns true when the reply is complete.
    [[nodiscard]] bool work();

    /// The differences that were found, sorted by key hash.
    [[nodiscard]] std::vector<difference>& found() noexcept { return found_; }

    /// Returns the reply. It contains the differences in found(); the caller may remove some beforehand.
    [[nodiscard]] codec::merkle_reply finish();

private:
    /// Both return false if the range has too many differences.
    [[nodiscard]] bool compare_sketches(const key_range& range);
    [[nodiscard]] bool compare_lists(const key_range& range);

    const state_index& index_;
    codec::merkle_request request_;
    codec::merkle_reply reply_;
    bool is_busy_ = false;
    /// How many ranges, and how many of their power sums or key hashes, have been read so far.
    std::size_t done_ = 0;
    std::size_t read_ = 0;
    std::vector<difference> found_;
};

} // namespace phoenix::replication
