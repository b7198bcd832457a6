#include "keyspace/page_merger.hpp"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <utility>

namespace phoenix::replication::detail {

namespace {

constexpr std::size_t concurrent_questions_max = 64;

} // namespace

page_merger::page_merger(shard_range shards, const std::optional<std::string>& after, std::size_t limit)
    : limit_(limit) {
    const std::size_t share = limit / (shards.end - shards.first);
    // Keys without tags are spread at random, so few shards exceed their share by twice its square root.
    const auto margin = static_cast<std::size_t>(2 * std::sqrt(static_cast<double>(share))) + 2;
    for (std::uint32_t shard = shards.first; shard < shards.end; ++shard) {
        unasked_.push_back({shard, after, share + std::min(margin, limit - share)});
    }
}

std::vector<page_merger::question> page_merger::take_questions() {
    std::vector<question> questions;
    for (; !unasked_.empty() && questions.size() < concurrent_questions_max; unasked_.pop_front()) {
        question& next = unasked_.front();
        if (next.given > 0 && keys_.size() == limit_ && *next.after >= *keys_.rbegin()) {
            has_more_ = true;
        } else {
            questions.push_back(std::move(next));
        }
    }
    return questions;
}

void page_merger::add(std::string key) {
    keys_.insert(std::move(key));
    if (keys_.size() > limit_) {
        keys_.erase(std::prev(keys_.end()));
        has_more_ = true;
    }
}

void page_merger::resume(const question& answered, std::size_t count, std::string last) {
    const std::size_t given = answered.given + count;
    if (given < limit_) {
        unasked_.push_back({answered.shard, std::move(last), std::min(given, limit_ - given), given});
    } else {
        has_more_ = true;
    }
}

bool page_merger::move_keys(key_page& page, std::size_t count) {
    page.keys.reserve(page.keys.size() + keys_.size());
    for (; count > 0 && !keys_.empty(); --count) {
        page.keys.push_back(std::move(keys_.extract(keys_.begin()).value()));
    }
    if (keys_.empty() && has_more_) {
        page.next = page.keys.back();
    }
    return keys_.empty();
}

} // namespace phoenix::replication::detail
