// Answers the questions of one peer's difference_search, a few ranges at a time.
//
//   difference_server answers(index);
//   answers.begin(std::move(question));
//   while (!answers.work()) {}
//   send(answers.finish());
//
// Not thread-safe.
#pragma once

#include <phoenix/codec/repair_messages.hpp>
#include <phoenix/replication/anti_entropy/difference.hpp>
#include <phoenix/replication/anti_entropy/key_sketch.hpp>
#include <phoenix/replication/anti_entropy/name_range.hpp>
#include <phoenix/replication/anti_entropy/state_index.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::replication {

class difference_server {
public:
    /// `index` must outlive the server, and be up to date whenever work() or finish() is called.
    explicit difference_server(const state_index& index) noexcept : index_(index) {}

    /// Begins to answer a question. An unfinished answer is abandoned.
    void begin(codec::range_sketches question);

    /// True from begin() until finish().
    [[nodiscard]] bool is_busy() const noexcept { return is_busy_; }

    /// Compares the next few ranges. Returns true when the answer is complete.
    [[nodiscard]] bool work();

    /// The differences that were found, sorted by name.
    [[nodiscard]] std::vector<difference>& found() noexcept { return found_; }

    /// Returns the answer. It contains the differences in found(); the caller may remove some beforehand.
    [[nodiscard]] codec::range_differences finish();

private:
    /// The peer's sketch of a range minus this node's sketch, and the totals of the index at the time of subtraction.
    struct remainder {
        key_sketch sketch;
        state_index::totals totals;
    };

    /// Returns the peer's sketch of the next range minus this node's sketch; nothing if the result cannot be derived.
    [[nodiscard]] std::optional<key_sketch> subtract_sketch(const name_range& range, std::size_t sums);
    void compare_sketches(const name_range& range);
    /// Compares this node's objects in a range with those that the question lists.
    void compare_lists(const name_range& range);

    const state_index& index_;
    codec::range_sketches question_;
    bool is_busy_ = false;
    /// How many ranges, and how many listed objects, have been compared so far.
    std::size_t done_ = 0;
    std::size_t listed_ = 0;
    std::vector<difference> found_;
    std::vector<std::uint64_t> overflowed_;
    /// Set when a question has a single range. The next question may omit its last sketch
    /// (codec::range_sketches::omits_last). The difference in the last range is then `remainder_` minus the differences
    /// in the other ranges of that question.
    std::optional<remainder> remainder_;
};

} // namespace phoenix::replication
