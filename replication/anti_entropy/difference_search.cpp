#include <phoenix/replication/anti_entropy/difference_search.hpp>

#include <phoenix/config.hpp>
#include <phoenix/replication/core/error.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <iterator>
#include <string>
#include <utility>

namespace phoenix::replication {

namespace {

static_assert(codec::sketch_sums_max == key_sketch::sum_count);
static_assert(codec::name_bits == field_element::bits);

/// The first question requests 2^6 sums, enough to estimate the number of differences if it is below about 150.
constexpr unsigned first_sum_bits = 6;
/// Maximum number of sums in an answer. If there are more ranges than this, only the first ranges are summed.
constexpr std::uint32_t sums_max = 1024;
/// If more than this fraction of the sums differs, the number of differences cannot be estimated reliably.
constexpr double differing_part_max = 0.9;
/// Maximum average number of differences in a range. A higher average would overflow many sketches.
constexpr double differences_a_range = 15;
constexpr unsigned sum_bits_max = 24;
constexpr double objects_a_list = 100;

constexpr std::size_t ranges_max = 128;
constexpr std::size_t ranges_left_max = std::size_t{1} << 22;

/// Returns how many power sums suffice for nearly all ranges, given the average number of differences per range.
[[nodiscard]] std::size_t sums_for(double differences) noexcept {
    // The number of differences in a range is Poisson distributed, so its standard deviation is `sqrt(mean)`.
    constexpr double deviations = 1.9;
    const auto needed =
        static_cast<std::size_t>(std::ceil(differences + deviations * std::sqrt(differences)));
    return 2 * std::clamp<std::size_t>(needed, 1, key_sketch::capacity) + 1;
}

} // namespace

std::optional<codec::range_sketches> difference_search::ask(const codec::limits& bounds) {
    PHOENIX_ASSERT(!asked_, "one question is answered before the next", questions_);
    codec::range_sketches question{.comparison = ++questions_};
    if (sum_bits_) {
        // An answer has two bytes for each sum.
        request_sums(question, *sum_bits_, std::min(sums_max, bounds.frame_bytes_max / 4));
    } else if (ranges_.empty()) {
        return std::nullopt;
    } else {
        const unsigned bits = ranges_.begin()->bits;
        question.bits = static_cast<std::uint8_t>(bits);
        if (bits == part_.bits) {
            request_sums(question, bits + first_sum_bits, sums_max);
        }
        if (is_listing_) {
            list_objects(question, bounds.frame_bytes_max / 4);
        } else {
            sketch_ranges(question, bounds.frame_bytes_max / 2);
        }
    }
    return finish(std::move(question));
}

void difference_search::sketch_ranges(codec::range_sketches& question, std::size_t bytes_max) {
    const std::size_t sums = question.bits == estimated_.bits ? estimated_.sums : key_sketch::sum_count;
    const std::size_t bytes_a_range = 8 * (sums + 1);
    const std::size_t most = std::clamp<std::size_t>(bytes_max / bytes_a_range, 1, ranges_max);
    if (questions_ == 1) {
        first_totals_ = index_.summary();
    }
    question.omits_last =
        questions_ == 2 && ranges_.size() >= 2 && ranges_.size() <= most && index_.summary() == first_totals_;
    while (!ranges_.empty() && ranges_.begin()->bits == question.bits && question.prefixes.size() < most) {
        const name_range next = ranges_.extract(ranges_.begin()).value();
        question.prefixes.push_back(next.prefix);
        if (!question.omits_last || !ranges_.empty()) {
            const key_sketch ours = index_.sketch(next);
            std::ranges::transform(std::span(ours.sums()).first(sums),
                                   std::back_inserter(question.power_sums), &field_element::value);
        }
    }
}

codec::range_sketches difference_search::finish(codec::range_sketches question) {
    // The sketches and lists are left out, since take() needs only the ranges.
    asked_ = {.comparison = question.comparison,
              .bits = question.bits,
              .prefixes = question.prefixes,
              .power_sums = {},
              .sum_bits = question.sum_bits,
              .sum_first = question.sum_first,
              .sum_count = question.sum_count};
    return question;
}

void difference_search::list_objects(codec::range_sketches& question, std::size_t bytes_max) {
    constexpr std::size_t bytes_an_object = 16;
    // An answer contains up to 32 names for each range, plus up to three for each listed object.
    const std::size_t most = std::clamp<std::size_t>(bytes_max / 512, 1, ranges_max);
    while (!ranges_.empty() && question.prefixes.size() < most) {
        const name_range next = *ranges_.begin();
        if (question.prefixes.empty()) {
            question.bits = static_cast<std::uint8_t>(next.bits);
        } else if (next.bits != question.bits) {
            return;
        }
        const auto objects = index_.list(next);
        if ((question.names.size() + objects.size()) * bytes_an_object > bytes_max) {
            if (!question.prefixes.empty()) {
                return;
            }
            // The list of this range alone is too long.
            const auto halves = next.halves();
            ranges_.erase(ranges_.begin());
            ranges_.insert(halves.begin(), halves.end());
            continue;
        }
        question.prefixes.push_back(ranges_.extract(ranges_.begin()).value().prefix);
        for (const auto& [name, state] : objects) {
            question.names.push_back(name.value());
            question.states.push_back(state.value());
        }
    }
}

void difference_search::request_sums(codec::range_sketches& question, unsigned bits,
                                     std::uint32_t count_max) const noexcept {
    question.sum_bits = static_cast<std::uint8_t>(bits);
    question.sum_first = part_.prefix << (bits - part_.bits);
    question.sum_count = std::min(count_max, std::uint32_t{1} << (bits - part_.bits));
}

std::vector<std::uint64_t> difference_search::take(const codec::range_differences& answer) {
    if (!asked_ || answer.comparison != asked_->comparison) {
        throw_error(errc::protocol_violation, "comparing objects: expected the answer to question " +
                                                  std::to_string(questions_) + ", found one to question " +
                                                  std::to_string(answer.comparison));
    }
    const codec::range_sketches asked = *std::exchange(asked_, std::nullopt);
    sum_bits_.reset();
    const bool has_sums = answer.sums.size() == asked.sum_count && asked.sum_count > 0;
    if (has_sums) {
        add_ranges(asked, answer);
        return answer.names;
    }
    for (const std::uint64_t prefix : answer.overflowed) {
        if (!std::ranges::binary_search(asked.prefixes, prefix) || asked.bits == field_element::bits) {
            throw_error(errc::protocol_violation,
                        "comparing objects: expected only ranges that were asked for, found another one");
        }
        const auto halves = name_range{asked.bits, prefix}.halves();
        ranges_.insert(halves.begin(), halves.end());
    }
    if (ranges_.size() > ranges_left_max) {
        throw_error(errc::limit_exceeded, "comparing objects: expected at most " +
                                              std::to_string(ranges_left_max) + " differing ranges");
    }
    return answer.names;
}

void difference_search::add_ranges(const codec::range_sketches& asked,
                                   const codec::range_differences& answer) {
    const std::vector<field_element> ours = index_.sums(asked.sum_bits, asked.sum_first, asked.sum_count);
    // Prefixes and lengths are relative to the part that is searched.
    const unsigned sum_bits = asked.sum_bits - part_.bits;
    std::vector<std::uint64_t> differing;
    for (std::size_t prefix = 0; prefix < ours.size(); ++prefix) {
        if (ours[prefix].last_bits() != answer.sums[prefix]) {
            differing.push_back(prefix);
        }
    }
    const auto sums = static_cast<double>(ours.size());
    const double differing_part = static_cast<double>(differing.size()) / sums;
    if (differing_part > differing_part_max && sum_bits < sum_bits_max) {
        sum_bits_ = asked.sum_bits + first_sum_bits;
        return;
    }
    // If differences are distributed at random, a range has none with probability `e^(-differences / ranges)`.
    const double differences = -std::log1p(-std::min(differing_part, differing_part_max)) *
                               std::ldexp(1, static_cast<int>(sum_bits));
    const double objects =
        std::ldexp(static_cast<double>(index_.summary().objects), -static_cast<int>(part_.bits));
    is_listing_ = differences > threshold_ * objects;
    const double wanted = is_listing_ ? objects / objects_a_list : differences / differences_a_range;
    unsigned bits = 1;
    while (std::ldexp(1, static_cast<int>(bits)) < wanted) {
        ++bits;
    }
    estimated_ = {part_.bits + bits, sums_for(std::ldexp(differences, -static_cast<int>(bits)))};
    const auto add = [&](std::uint64_t prefix) {
        ranges_.insert(ranges_.end(), {part_.bits + bits, (part_.prefix << bits) + prefix});
    };
    const bool covers_all = ours.size() == std::size_t{1} << sum_bits;
    if (covers_all && bits <= sum_bits) {
        for (const std::uint64_t prefix : differing) {
            add(prefix >> (sum_bits - bits));
        }
        return;
    }
    for (std::uint64_t prefix = 0; prefix < std::uint64_t{1} << bits; ++prefix) {
        if (!covers_all || std::ranges::binary_search(differing, prefix >> (bits - sum_bits))) {
            add(prefix);
        }
    }
}

} // namespace phoenix::replication
