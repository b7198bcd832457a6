// A selection of objects, by their keys and by prefixes. Not thread-safe.
#pragma once

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace phoenix::replication {

/// One object, or the objects of a type whose keys begin with `key`.
struct copy_topic {
    std::uint64_t type = 0;
    std::string key = {};
    bool is_prefix = false;

    [[nodiscard]] bool covers(std::uint64_t object_type_id, std::string_view object_key) const noexcept {
        return object_type_id == type && (is_prefix ? object_key.starts_with(key) : object_key == key);
    }

    friend std::strong_ordering operator<=>(const copy_topic&, const copy_topic&) = default;
};

class topic_set {
public:
    void insert(const copy_topic& topic) {
        if (topics_.emplace(topic.type, topic.is_prefix, topic.key).second && topic.is_prefix) {
            ++prefix_lengths_[topic.key.size()];
        }
    }

    void erase(const copy_topic& topic) {
        if (topics_.erase(std::tuple(topic.type, topic.is_prefix, topic.key)) > 0 && topic.is_prefix &&
            --prefix_lengths_[topic.key.size()] == 0) {
            prefix_lengths_.erase(topic.key.size());
        }
    }

    [[nodiscard]] bool covers(std::uint64_t type, std::string_view key) const {
        return topics_.contains(std::tuple(type, false, key)) ||
               std::ranges::any_of(prefix_lengths_, [&](const auto& each) {
                   return topics_.contains(std::tuple(type, true, key.substr(0, each.first)));
               });
    }

    /// Returns topics that cover each selected object once.
    [[nodiscard]] std::vector<copy_topic> without_overlaps() const {
        std::vector<copy_topic> found;
        for (const auto& entry : topics_) {
            const copy_topic topic{std::get<0>(entry), std::get<2>(entry), std::get<1>(entry)};
            const auto is_wider = [&](const auto& each) {
                return each.first < topic.key.size() + (topic.is_prefix ? 0 : 1) &&
                       topics_.contains(
                           std::tuple(topic.type, true, std::string_view(topic.key).substr(0, each.first)));
            };
            if (std::ranges::none_of(prefix_lengths_, is_wider)) {
                found.push_back(topic);
            }
        }
        return found;
    }

    [[nodiscard]] std::size_t size() const noexcept { return topics_.size(); }

private:
    std::set<std::tuple<std::uint64_t, bool, std::string>, std::less<>> topics_;
    /// The number of prefixes of each length.
    std::map<std::size_t, std::size_t> prefix_lengths_;
};

} // namespace phoenix::replication
