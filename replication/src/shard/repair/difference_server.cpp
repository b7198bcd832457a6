#include "shard/repair/difference_server.hpp"

#include <algorithm>
#include <map>
#include <span>
#include <utility>

namespace phoenix::replication {

void difference_server::begin(codec::merkle_request request) {
    request_ = std::move(request);
    reply_ = {.request = request_.request};
    is_busy_ = request_.query != codec::merkle_query::end;
    done_ = read_ = 0;
    found_.clear();
}

bool difference_server::work() {
    constexpr std::size_t ranges_a_turn = 8;
    for (std::size_t left = ranges_a_turn; done_ < request_.prefixes.size() && left > 0; ++done_, --left) {
        const key_range range{request_.bits, request_.prefixes[done_]};
        if (request_.query == codec::merkle_query::children) {
            for (const digest256& hash : index_.tree().children(range)) {
                reply_.hashes.insert(reply_.hashes.end(), hash.begin(), hash.begin() + request_.hash_bytes);
            }
        } else if (!(request_.query == codec::merkle_query::sketch ? compare_sketches(range)
                                                                   : compare_lists(range))) {
            reply_.overflowed.push_back(range.prefix);
        }
    }
    return done_ == request_.prefixes.size();
}

bool difference_server::compare_sketches(const key_range& range) {
    if (!index_.has_sketches()) {
        return false;
    }
    const std::size_t sums = 2 * std::size_t{request_.capacities[done_]} + 1;
    key_sketch::power_sums theirs{};
    std::ranges::transform(std::span(request_.power_sums).subspan(read_, sums), theirs.begin(),
                           [](std::uint64_t each) { return field_element(each); });
    read_ += sums;
    key_sketch sketch(theirs);
    sketch -= index_.sketch(range);
    const auto differing = sketch.decode(sums);
    if (!differing) {
        return false;
    }
    for (const auto& [key_hash, value_hash] : *differing) {
        // Only the sketch of a faulty peer has other key hashes.
        if (range.contains(tree_key(key_hash))) {
            found_.push_back({key_hash, value_hash + index_.value_hash_of(key_hash)});
        }
    }
    return true;
}

bool difference_server::compare_lists(const key_range& range) {
    std::map<field_element, field_element> theirs;
    for (; read_ < request_.names.size() && range.contains(tree_key(field_element(request_.names[read_])));
         ++read_) {
        theirs.emplace(request_.names[read_], request_.states[read_]);
    }
    if (index_.tree().size(range) > compared_objects_max(theirs.size())) {
        return false;
    }
    for (const auto& [key_hash, value_hash] : index_.list(range)) {
        const auto [their, is_missing] = theirs.try_emplace(key_hash);
        if (!is_missing && their->second == value_hash) {
            theirs.erase(their);
        }
    }
    for (const auto& [key_hash, value_hash] : theirs) {
        found_.push_back({key_hash, value_hash});
    }
    return true;
}

codec::merkle_reply difference_server::finish() {
    for (const difference& each : found_) {
        reply_.names.push_back(each.key_hash.value());
    }
    is_busy_ = false;
    return std::move(reply_);
}

} // namespace phoenix::replication
