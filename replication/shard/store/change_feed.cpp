#include <phoenix/replication/shard/store/change_feed.hpp>

#include <algorithm>
#include <iterator>
#include <new>
#include <utility>

namespace phoenix::replication {

change_feed::~change_feed() {
    for (watched_object& each : watched_) {
        objects_.remove_watch(each);
    }
    if (is_observing_) {
        objects_.remove_observer(*this);
    }
    objects_.remove_erasure_observer(*this);
}

void change_feed::observe() {
    if (!is_observing_) {
        objects_.add_erasure_observer(*this);
        objects_.add_observer(*this);
        is_observing_ = true;
    }
}

subscription change_feed::subscribe(callback handler, bool also_here) {
    observe();
    return (also_here ? to_all_ : to_changes_elsewhere_).add(std::move(handler));
}

subscription change_feed::subscribe(const object_type& type, std::string key, callback handler,
                                    bool wants_delta) {
    observe();
    watched_object* watched = find_watched(type, key);
    if (watched == nullptr) {
        sweep();
        watched = &watched_.emplace_back(type, std::move(key));
        watched->index = std::prev(watched_.end());
        try {
            objects_.add_watch(*watched);
        } catch (...) {
            watched_.pop_back();
            throw;
        }
    }
    if (wants_delta) {
        watched->collect_deltas();
    }
    return watched->interested.add(std::move(handler));
}

change_feed::watched_object* change_feed::find_watched(const object_type& type,
                                                       std::string_view key) const noexcept {
    return static_cast<watched_object*>(objects_.find_watch(type, key));
}

void change_feed::sweep() {
    if (watched_.size() < next_sweep_) {
        return;
    }
    for (auto each = watched_.begin(); each != watched_.end();) {
        if (&*each != notified_ && each->interested.is_over()) {
            objects_.remove_watch(*each);
            each = watched_.erase(each);
        } else {
            ++each;
        }
    }
    // Waiting until the number of watched objects has doubled keeps the amortized cost of subscribe() constant.
    next_sweep_ = std::max<std::size_t>(64, 2 * watched_.size());
}

void change_feed::changed_locally(const stored_object& object) noexcept {
    if (reports_local(object)) {
        note(object, true);
    }
}

void change_feed::changed_remotely(const stored_object& object) noexcept {
    if (!to_all_.empty() || !to_changes_elsewhere_.empty() || object.is_watched()) {
        note(object, false);
    }
}

std::uint64_t change_feed::first_change_in_use() const noexcept {
    return !due_.empty()    ? due_from_
           : !seen_.empty() ? seen_from_
                            : std::numeric_limits<std::uint64_t>::max();
}

void change_feed::note(const stored_object& object, bool here) noexcept {
    seen_from_ = seen_.empty() ? object.changed() : std::min(seen_from_, object.changed());
    // Consecutive changes of one object share an entry, to save memory.
    if (!seen_.empty() && seen_.back().object == &object) {
        seen_.back().here |= here;
        seen_.back().elsewhere |= !here;
        return;
    }
    try {
        seen_.push_back({&object, here, !here});
    } catch (const std::bad_alloc&) {
        lost_ = std::current_exception();
    }
}

void change_feed::collect_due() {
    std::vector<seen> all = std::exchange(seen_, {});
    due_from_ = seen_from_;
    std::ranges::sort(all, {}, [](const seen& each) { return each.object->changed(); });
    for (const seen& each : all) {
        if (!due_.empty() && due_.back().change.object == each.object) {
            due_.back().change.here |= each.here;
            due_.back().change.elsewhere |= each.elsewhere;
            continue;
        }
        object_watch* const watch = each.object->is_watched()
                                        ? objects_.find_watch(each.object->type(), each.object->key())
                                        : nullptr;
        due_.push_back({each, watch != nullptr ? watch->take_delta() : nullptr});
    }
}

void change_feed::deliver(const error_handler& failed, std::size_t objects) {
    if (lost_ != nullptr) {
        failed(std::exchange(lost_, nullptr));
    }
    if (due_.empty()) {
        try {
            collect_due();
        } catch (const std::bad_alloc&) {
            failed(std::current_exception());
        }
        std::ranges::reverse(due_);
    }
    for (; !due_.empty() && objects > 0; --objects) {
        const notification next = std::move(due_.back());
        due_.pop_back();
        const stored_object& object = *next.change.object;
        const change event{object, next.change.here, next.change.elsewhere, next.delta.get()};
        to_all_.call(event, failed);
        if (event.elsewhere) {
            to_changes_elsewhere_.call(event, failed);
        }
        if (!object.is_watched()) {
            continue;
        }
        watched_object* const watched = find_watched(object.type(), object.key());
        notified_ = watched;
        watched->interested.call(event, failed);
        notified_ = nullptr;
        if (watched->interested.empty()) {
            objects_.remove_watch(*watched);
            watched_.erase(watched->index);
        }
    }
    if (constexpr std::size_t kept_max = 4096; due_.empty() && due_.capacity() > kept_max) {
        due_.shrink_to_fit();
    }
}

subscription detail::subscribe(change_feed& changes, const object_type& type, std::string key,
                               change_callback callback, bool wants_delta) {
    return changes.subscribe(type, std::move(key), std::move(callback), wants_delta);
}

} // namespace phoenix::replication
