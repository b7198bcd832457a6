// Visits the objects of a queue of topics, in steps of bounded work. The store may change between the steps.
#pragma once

#include "services/client/copy_source.hpp"
#include "services/client/topic_set.hpp"
#include "shard/store/prefix_walk.hpp"

#include <cstddef>
#include <deque>
#include <optional>
#include <utility>

namespace phoenix::replication {

class topic_walk {
public:
    /// The topic's type must be registered.
    void add(copy_topic topic) { topics_.push_back(std::move(topic)); }

    /// The number of unfinished topics. A topic ends in the step after its last object, when that object was sent.
    [[nodiscard]] std::size_t size() const noexcept { return topics_.size(); }

    [[nodiscard]] bool empty() const noexcept { return topics_.empty(); }

    /// Returns the next object; null if `budget` is spent, or at the end of a topic. Precondition: !empty().
    [[nodiscard]] const stored_object* next(const object_store& objects, std::size_t& budget) {
        if (!search_) {
            const copy_topic& topic = topics_.front();
            const object_type& type = *objects.types().find(topic.type);
            search_ = topic.is_prefix ? prefix_walk::in_any_order(type, topic.key)
                                      : prefix_walk::single(type, topic.key);
        }
        const stored_object* const object = search_->next(objects.table(), budget);
        if (search_->is_done()) {
            search_.reset();
            topics_.pop_front();
        }
        return object;
    }

private:
    std::deque<copy_topic> topics_;
    /// The progress in the first topic.
    std::optional<prefix_walk> search_;
};

} // namespace phoenix::replication
