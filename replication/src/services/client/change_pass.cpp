#include "services/client/change_pass.hpp"

#include <utility>

namespace phoenix::replication {

change_pass::change_pass(const copy_source& source, std::uint64_t covered)
    : objects_(&source.objects()), covered_(covered), indices_(source.changed_since(covered)) {}

change_pass::change_pass(const copy_source& source, const topic_set& topics)
    : objects_(&source.objects()), indices_(std::in_place), topics_(std::in_place) {
    for (copy_topic& each : topics.without_overlaps()) {
        topics_->add(std::move(each));
    }
}

const stored_object* change_pass::next(std::size_t& budget) {
    if (topics_ && !topics_->empty() && position_ == indices_->size()) {
        const stored_object* const object = topics_->next(*objects_, budget);
        if (object == nullptr || object->index() >= end_) {
            return nullptr;
        }
        indices_->assign(1, static_cast<std::uint32_t>(object->index()));
        position_ = 0;
    }
    const std::size_t index = next_index();
    is_done_ = index == no_index;
    return is_done_ ? nullptr : objects_->table().find_at(index);
}

std::size_t change_pass::next_index() noexcept {
    if (indices_) {
        return position_ < indices_->size() ? (*indices_)[position_++] : no_index;
    }
    const std::size_t index = objects_->table().find_changed(position_, covered_);
    position_ = index + 1;
    return index < end_ ? index : no_index;
}

} // namespace phoenix::replication
