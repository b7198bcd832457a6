#include "services/client/followed_copy.hpp"

#include <algorithm>
#include <new>
#include <utility>

namespace phoenix::replication {

followed_copy::followed_copy(client_keyspace& keyspace, std::size_t bytes_max, std::function<void()> wake)
    : keyspace_(keyspace), objects_(keyspace.objects()), bytes_max_(bytes_max), wake_(std::move(wake)),
      source_(std::make_shared<copy_source>(objects_, bytes_max / 2)) {
    objects_.add_observer(*this);
    try {
        objects_.add_erasure_observer(*this);
    } catch (...) {
        objects_.remove_observer(*this);
        throw;
    }
}

followed_copy::~followed_copy() {
    objects_.remove_erasure_observer(*this);
    objects_.remove_observer(*this);
}

// --- Topics.

std::size_t followed_copy::cost_of(const copy_topic& topic, bool is_first) const {
    // Each follower and each shard has the topic in about four containers.
    constexpr std::size_t entry_bytes = 64;
    return 4 * (entry_bytes + topic.key.size()) * (1 + (is_first ? keyspace_.shards_in(topic) : 0));
}

void followed_copy::add(const copy_topic& topic) {
    const std::size_t cost = cost_of(topic, !topics_.contains(topic));
    if (bytes_ + cost > bytes_max_) {
        throw_error(errc::limit_exceeded,
                    "the keys and prefixes of this member's clients exceed "
                    "node_options::clients.client_bytes_max: follow fewer, or raise the limit");
    }
    followed_topic& state = topics_[topic];
    bytes_ += cost;
    if (++state.followers > 1) {
        return;
    }
    try {
        selected_.insert(topic);
        state.source = keyspace_.follow(topic, [this, &state] {
            state.has_loaded = true;
            wake_();
        });
    } catch (...) {
        remove(topic);
        throw;
    }
}

void followed_copy::remove(const copy_topic& topic) noexcept {
    const auto found = topics_.find(topic);
    const bool is_last = --found->second.followers == 0;
    bytes_ -= cost_of(topic, is_last);
    if (is_last) {
        selected_.erase(topic);
        topics_.erase(found);
    }
}

// --- Objects.

void followed_copy::changed_remotely(const stored_object& object) noexcept {
    // The store also has the objects that only the member's own subscribers follow.
    if (!selected_.covers(object.type().id(), object.key())) {
        return set_size(object.index(), 0);
    }
    try {
        sizes_.resize(std::max(sizes_.size(), object.index() + 1));
        set_size(object.index(), object.block_bytes() + object.key().size() + object.heap_bytes({}));
    } catch (const std::bad_alloc&) { // NOLINT(bugprone-empty-catch): the next change measures it again
    }
    wake_();
}

void followed_copy::erasing(const stored_object& object) noexcept {
    set_size(object.index(), 0);
}

void followed_copy::set_size(std::size_t index, std::size_t bytes) noexcept {
    if (index >= sizes_.size()) {
        return;
    }
    const std::size_t before = std::exchange(sizes_[index], bytes);
    bytes_ = bytes_ - before + bytes;
    if (bytes > before + growth_) {
        grown_ = index;
        growth_ = bytes - before;
    }
}

const stored_object* followed_copy::take_excess() noexcept {
    return std::exchange(growth_, 0) > 0 && bytes_ > bytes_max_ ? objects_.table().find_at(grown_) : nullptr;
}

// --- The topics of one client.

client_selection::client_selection(std::shared_ptr<followed_copy> copy, const codec::client_subscribe& wanted,
                                   const codec::member& capabilities)
    : copy_(std::move(copy)) {
    try {
        for (const auto& type : copy_->keyspace().objects().types().all()) {
            if (!std::ranges::binary_search(capabilities.types, type->id()) &&
                !std::ranges::binary_search(capabilities.types, type->previous_id())) {
                continue;
            }
            for (const std::string& key : wanted.keys) {
                add({type->id(), key, false});
            }
            for (const std::string& prefix : wanted.prefixes) {
                add({type->id(), prefix, true});
            }
        }
    } catch (...) {
        release();
        throw;
    }
}

void client_selection::add(copy_topic topic) {
    topics_.insert(topic);
    added_.push_back(std::move(topic));
    try {
        copy_->add(added_.back());
    } catch (...) {
        added_.pop_back();
        throw;
    }
}

void client_selection::release() noexcept {
    for (const copy_topic& topic : added_) {
        copy_->remove(topic);
    }
}

bool client_selection::has_loaded() {
    while (loaded_ < added_.size() && copy_->has_loaded(added_[loaded_])) {
        ++loaded_;
    }
    return loaded_ == added_.size();
}

} // namespace phoenix::replication
