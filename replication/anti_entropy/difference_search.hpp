// Finds the objects that differ between this node and a peer. state_index.hpp explains names and states.
//
//   difference_search search(index);
//   while (const auto question = search.ask(peer_limits)) {
//       ... send the question, and wait for the answer ...
//       for (const std::uint64_t name : search.take(answer)) { ... }
//   }
//
// The first question contains a sketch (key_sketch.hpp) of all objects. If there are too many differences for this
// sketch, the peer divides its objects into ranges, and answers with the sum of the objects' hashes in each range. From
// the number of sums that differ, this node estimates how many objects differ. Later questions contain sketches of
// ranges with about ten differences each. A range that turns out to have too many differences is halved. If all ranges
// fit into the second question, the last range's sketch is omitted: the peer derives it by subtracting the other
// sketches from the sketch of all objects. If many of the objects differ, lists are smaller than sketches, so the
// questions list all names and states instead.
//
// The index may change between questions. At worst, a difference is missed until the next search. Not thread-safe.
#pragma once

#include <phoenix/codec/limits.hpp>
#include <phoenix/codec/repair_messages.hpp>
#include <phoenix/replication/anti_entropy/name_range.hpp>
#include <phoenix/replication/anti_entropy/repair_options.hpp>
#include <phoenix/replication/anti_entropy/state_index.hpp>

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

namespace phoenix::replication {

class difference_search {
public:
    /// Searches only the objects in `part`. `index` must outlive the search, and be up to date at each call.
    /// `threshold` is repair_options::divergence_threshold.
    explicit difference_search(const state_index& index, const name_range& part = {},
                               double threshold = repair_options().divergence_threshold)
        : index_(index), part_(part), threshold_(threshold), ranges_{part} {}

    [[nodiscard]] const name_range& part() const noexcept { return part_; }

    /// Returns the next question; nothing if the search is over. Precondition: the previous question was answered.
    [[nodiscard]] std::optional<codec::range_sketches> ask(const codec::limits& bounds);

    /// Returns the names of the differing objects in an answer. Throws errc::protocol_violation if the answer does not
    /// belong to the last question, and errc::limit_exceeded if too many ranges differ.
    std::vector<std::uint64_t> take(const codec::range_differences& answer);

    [[nodiscard]] bool is_waiting() const noexcept { return asked_.has_value(); }

private:
    /// Remembers the question until it is answered.
    [[nodiscard]] codec::range_sketches finish(codec::range_sketches question);
    /// Adds the sketches of the next ranges to `question`, using at most `bytes_max` bytes.
    void sketch_ranges(codec::range_sketches& question, std::size_t bytes_max);
    /// Divides part() into ranges with prefixes of `bits` bits, and requests the sums of the first `count_max` ranges.
    void request_sums(codec::range_sketches& question, unsigned bits, std::uint32_t count_max) const noexcept;
    void add_ranges(const codec::range_sketches& asked, const codec::range_differences& answer);
    /// Adds the objects of the next ranges to `question`, using at most `bytes_max` bytes.
    void list_objects(codec::range_sketches& question, std::size_t bytes_max);

    const state_index& index_;
    name_range part_;
    double threshold_;
    /// True if so many objects differ that the questions contain lists of all objects instead of sketches.
    bool is_listing_ = false;
    std::set<name_range> ranges_;
    std::optional<codec::range_sketches> asked_;
    /// If set, the next question requests the sums of ranges whose prefixes have this many bits.
    std::optional<unsigned> sum_bits_;
    std::uint64_t questions_ = 0;
    /// The totals of the index at the first question.
    state_index::totals first_totals_;

    /// The prefix length and the number of power sums per range. Both follow from the estimated number of differences.
    struct {
        unsigned bits = 0;
        std::size_t sums = key_sketch::sum_count;
    } estimated_;
};

} // namespace phoenix::replication
