#include <phoenix/replication/anti_entropy/difference_server.hpp>

#include <phoenix/config.hpp>

#include <algorithm>
#include <iterator>
#include <map>
#include <span>
#include <utility>

namespace phoenix::replication {

void difference_server::begin(codec::range_sketches question) {
    if (!question.omits_last || question.comparison != question_.comparison + 1 ||
        question_.prefixes.size() != 1) {
        remainder_.reset();
    }
    question_ = std::move(question);
    is_busy_ = true;
    done_ = listed_ = 0;
    found_.clear();
    overflowed_.clear();
}

bool difference_server::work() {
    constexpr std::size_t ranges_a_turn = 8;
    for (std::size_t left = ranges_a_turn; done_ < question_.prefixes.size() && left > 0; ++done_, --left) {
        const name_range range{question_.bits, question_.prefixes[done_]};
        if (question_.power_sums.empty()) {
            compare_lists(range);
        } else {
            compare_sketches(range);
        }
    }
    return done_ == question_.prefixes.size();
}

std::optional<key_sketch> difference_server::subtract_sketch(const name_range& range, std::size_t sums) {
    if (remainder_ && remainder_->totals != index_.summary()) {
        remainder_.reset();
    }
    if (done_ == question_.sketches()) {
        return remainder_ ? std::optional(remainder_->sketch) : std::nullopt;
    }
    key_sketch::power_sums theirs{};
    std::ranges::transform(std::span(question_.power_sums).subspan(done_ * sums, sums), theirs.begin(),
                           [](std::uint64_t each) { return field_element(each); });
    key_sketch differing(theirs);
    differing -= index_.sketch(range);
    if (question_.prefixes.size() == 1) {
        remainder_ = {differing, index_.summary()};
    } else if (remainder_) {
        remainder_->sketch -= differing;
    }
    return differing;
}

void difference_server::compare_sketches(const name_range& range) {
    const std::size_t sums = question_.power_sums.size() / question_.sketches();
    const std::optional<key_sketch> sketch = subtract_sketch(range, sums);
    const auto differing = sketch ? sketch->decode(sums) : std::nullopt;
    if (!differing) {
        if (!PHOENIX_PLANTED(sketch_overflow_trusted)) {
            overflowed_.push_back(range.prefix);
        }
        return;
    }
    for (const auto& [name, state] : *differing) {
        // If the peer wrongly considered a range equal, a sketch derived from `remainder_` can have names from it.
        if (range.contains(name)) {
            found_.push_back({name, state + index_.state_of(name)});
        }
    }
}

void difference_server::compare_lists(const name_range& range) {
    std::map<field_element, field_element> theirs;
    const std::size_t begin = listed_;
    for (; listed_ < question_.names.size() && range.contains(field_element(question_.names[listed_]));
         ++listed_) {
        theirs.emplace(question_.names[listed_], question_.states[listed_]);
    }
    // If this node has far more objects than the peer, the answer would not fit into a frame. The range is then halved.
    const std::size_t objects_max = 2 * (listed_ - begin) + 32;
    const bool is_far_larger = index_.summary().objects >> range.bits > 4 * objects_max;
    const auto ours =
        is_far_larger ? std::vector<std::pair<field_element, field_element>>() : index_.list(range);
    if ((is_far_larger || ours.size() > objects_max) && range.bits < field_element::bits) {
        overflowed_.push_back(range.prefix);
        return;
    }
    for (const auto& [name, state] : ours) {
        const auto [their, is_missing] = theirs.try_emplace(name);
        if (!is_missing && their->second == state) {
            theirs.erase(their);
        }
    }
    for (const auto& [name, state] : theirs) {
        found_.push_back({name, state});
    }
}

codec::range_differences difference_server::finish() {
    codec::range_differences answer{.comparison = question_.comparison};
    for (const difference& each : found_) {
        answer.names.push_back(each.name.value());
    }
    if (question_.prefixes.empty() || !overflowed_.empty()) {
        std::ranges::transform(index_.sums(question_.sum_bits, question_.sum_first, question_.sum_count),
                               std::back_inserter(answer.sums), &field_element::last_bits);
    }
    answer.overflowed = std::move(overflowed_);
    is_busy_ = false;
    return answer;
}

} // namespace phoenix::replication
