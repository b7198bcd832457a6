#include "shard/store/change_feed.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>

#include <algorithm>
#include <iterator>
#include <numeric>
#include <utility>

namespace phoenix::replication {

namespace {

// The steps (net::background_slice) for copying a small object, and for queuing its expiry.
constexpr std::size_t steps_per_copy = 8;
constexpr std::size_t steps_per_expiry = 4;

constexpr std::uint32_t no_notification = std::numeric_limits<std::uint32_t>::max();

[[nodiscard]] std::vector<std::byte> visible_content(const stored_object* object) {
    crdt::byte_writer out;
    return object != nullptr && object->write_content(out) ? out.take() : std::vector<std::byte>();
}

[[nodiscard]] crdt::byte_rope to_rope(const crdt::byte_source& bytes) {
    if (bytes.rope != nullptr || bytes.empty()) {
        return bytes.empty() ? crdt::byte_rope() : *bytes.rope;
    }
    return crdt::byte_rope(crdt::shared_bytes(std::vector(bytes.base.begin(), bytes.base.end())));
}

} // namespace

change_feed::~change_feed() {
    stop_observing();
}

void change_feed::stop_observing() noexcept {
    if (std::exchange(is_observing_, false)) {
        objects_->set_watcher(nullptr);
        objects_->remove_observer(*this);
    }
    objects_->remove_erasure_observer(*this);
}

void change_feed::observe() {
    if (!is_observing_) {
        objects_->add_erasure_observer(*this);
        objects_->add_observer(*this);
        objects_->set_watcher(this);
        is_observing_ = true;
    }
}

// --- Subscribing.

subscription change_feed::subscribe(change_callback callback, bool also_here) {
    observe();
    if (!also_here) {
        return to_changes_elsewhere_.add(std::move(callback));
    }
    // A search without a type finds the deadlines of the present objects.
    const auto search =
        std::make_shared<scan>(scan{.known = prefix_walk::by_index(nullptr), .began = objects_->wall_time()});
    if (objects_->size() > 0) {
        scans_.push_back(search);
        wake_();
    }
    return to_all_.add([search, callback = std::move(callback)](const change& seen) { callback(seen); });
}

subscription change_feed::subscribe(const object_type& type, std::string key, change_callback callback) {
    return open_topic(type, std::move(key), false, true).subscribers.add(std::move(callback));
}

subscription change_feed::follow(detail::follow_request request, detail::patch_callback callback) {
    topic& followed = open_topic(*request.type, request.key, request.is_prefix, request.wants_expiry);
    followed.snapshot = request.snapshot;
    last_follow_ = sequence_;
    if (!request.is_prefix && request.first != detail::first_state::sliced) {
        if (const stored_object* const object = objects_->find_object(*request.type, request.key)) {
            close(*object);
        }
        return followed.followers.add(
            [since = sequence_, callback = std::move(callback)](const notification& next) {
                if (next.sequence > since && next.only_for == nullptr) {
                    callback(next.patch);
                }
            });
    }
    const prefix_walk walk = !request.is_prefix     ? prefix_walk::single(*request.type, request.key)
                             : request.examines_all ? prefix_walk::by_index(request.type, request.key)
                                                    : prefix_walk::in_any_order(*request.type, request.key);
    const auto search = std::make_shared<scan>(scan{.known = walk, .request = std::move(request)});
    scans_.push_back(search);
    wake_();
    return followed.followers.add([search, callback = std::move(callback)](const notification& next) {
        if (next.only_for != nullptr ? next.only_for == search
                                     : search->known.has_passed(next.index, next.key)) {
            callback(next.patch);
        }
    });
}

subscription change_feed::watch(const object_type& type, std::string key, change_callback callback,
                                std::function<void()> on_loaded) {
    if (objects_->is_unread()) {
        return postpone([=, this, &type] { return watch(type, key, callback, on_loaded); });
    }
    auto added = std::make_shared<watcher>();
    added->on_loaded = std::move(on_loaded);
    const auto notify = std::make_shared<change_callback>(std::move(callback));
    if (objects_->find_object(type, key) != nullptr) {
        added->begin = [this, &type, key, notify] {
            const stored_object* const found = objects_->find_object(type, key);
            if (found != nullptr && !found->is_removed() && time_for(*found) < found->deadline()) {
                (*notify)({objects_->unpack(found->index())});
            }
        };
    }
    added->changes = subscribe(type, std::move(key), [own = added.get(), notify](const change& seen) {
        // This call has the present state, too.
        own->begin = nullptr;
        (*notify)(seen);
    });
    return start(std::move(added));
}

subscription change_feed::report(detail::follow_request request) {
    // A copy that is taken in the middle of an edit would miss the rest of it.
    if (objects_->has_open_change() || (!request.is_prefix && objects_->is_unread())) {
        return postpone([=, this] { return report(request); });
    }
    topic& reported = open_topic(*request.type, request.key, request.is_prefix, true);
    reported.snapshot = request.snapshot;
    reported.make_source = request.make_source;
    std::shared_ptr<source_table> sources = reported.sources.lock();
    if (sources == nullptr) {
        reported.sources = sources = std::make_shared<source_table>();
    }
    const prefix_walk walk = prefix_walk::in_any_order(*request.type, request.key);
    const auto search = std::make_shared<scan>(scan{.known = walk, .request = std::move(request)});
    if (search->request.is_prefix) {
        scans_.push_back(search);
    } else {
        if (const stored_object* const object = objects_->find_object(*reported.type, reported.key)) {
            close(*object);
            next_.push_back(first_event(search, *object));
        }
        if (search->request.on_loaded) {
            defer([weak = std::weak_ptr(search)] {
                // The first event holds the search only until it is delivered.
                if (const std::shared_ptr<scan> alive = weak.lock()) {
                    alive->request.on_loaded();
                }
            });
        }
    }
    last_follow_ = sequence_;
    wake_();
    return reported.listeners.add([search, sources, since = sequence_](const event& next) {
        const notification& cause = next.cause;
        if (next.is_greeting            ? cause.only_for == search
            : search->request.is_prefix ? search->known.has_passed(cause.index, cause.key)
                                        : cause.sequence > since) {
            search->request.on_event(next.value, next.difference);
        }
    });
}

[[gnu::cold]] subscription change_feed::postpone(std::function<subscription()> subscribe) {
    // The subscription owns the callbacks, so that they end with it.
    auto held = std::make_shared<std::pair<std::function<subscription()>, subscription>>();
    held->first = std::move(subscribe);
    defer([weak = std::weak_ptr(held)] {
        if (const auto alive = weak.lock()) {
            alive->second = std::exchange(alive->first, nullptr)();
        }
    });
    return subscription(std::move(held));
}

subscription change_feed::start(std::shared_ptr<watcher> added) {
    // These are two calls, since the first may throw or end the subscription.
    for (const auto step : {&watcher::begin, &watcher::on_loaded}) {
        if ((*added).*step) {
            defer([weak = std::weak_ptr(added), step] {
                const std::shared_ptr<watcher> alive = weak.lock();
                if (alive != nullptr && (*alive).*step) {
                    std::exchange((*alive).*step, nullptr)();
                }
            });
        }
    }
    return subscription(std::move(added));
}

void change_feed::defer(std::function<void()> callback) {
    deferred_.push_back(std::move(callback));
    wake_();
}

subscription change_feed::on_round_end(std::function<void()> callback) {
    return at_round_end_.add([callback = std::move(callback)](std::monostate) { callback(); });
}

// --- Topics.

change_feed::topic* change_feed::find_topic(const object_type& type, std::string_view key,
                                            bool is_prefix) const noexcept {
    topic* const* const found = by_key_.find(object_table::hash_of(type, key), [&](const topic* each) {
        return each->type == &type && each->is_prefix == is_prefix && each->key == key;
    });
    return found != nullptr ? *found : nullptr;
}

change_feed::topic& change_feed::open_topic(const object_type& type, std::string key, bool is_prefix,
                                            bool wants_expiry) {
    observe();
    topic* found = find_topic(type, key, is_prefix);
    if (found == nullptr) {
        sweep();
        by_key_.make_room();
        if (is_prefix) {
            ++prefix_lengths_[key.size()];
        }
        found = &topics_.emplace_back(topic{&type, std::move(key), is_prefix});
        found->position = std::prev(topics_.end());
        by_key_.insert(object_table::hash_of(type, found->key), found);
    }
    found->wants_expiry |= wants_expiry;
    if (const stored_object* const object = !is_prefix ? objects_->find_object(type, found->key) : nullptr) {
        objects_->set_watched(object->index(), true);
        if (wants_expiry && object->deadline() != detail::no_expiry) {
            track_deadline(*object, time_for(*object));
            wake_();
        }
    }
    return *found;
}

void change_feed::erase_topic(topic& gone) noexcept {
    if (gone.is_prefix && --prefix_lengths_.find(gone.key.size())->second == 0) {
        prefix_lengths_.erase(gone.key.size());
    }
    by_key_.erase(object_table::hash_of(*gone.type, gone.key), &gone);
    topics_.erase(gone.position);
}

void change_feed::sweep() {
    if (topics_.size() < next_sweep_) {
        return;
    }
    for (auto next = topics_.begin(); next != topics_.end();) {
        topic& each = *next++;
        if (each.subscribers.is_over() && each.followers.is_over() && each.sources.expired() &&
            std::ranges::count(notified_, &each) == 0) {
            erase_topic(each);
        }
    }
    // Waiting until the number of topics has doubled keeps the amortized cost of a subscription constant.
    next_sweep_ = std::max<std::size_t>(64, 2 * topics_.size());
}

template <class Visit>
void change_feed::for_each_topic(const object_type& type, std::string_view key, Visit visit) const {
    if (topics_.empty()) {
        return;
    }
    if (topic* const found = find_topic(type, key, false)) {
        visit(*found);
    }
    for (auto each = prefix_lengths_.begin(); each != prefix_lengths_.end() && each->first <= key.size();
         ++each) {
        if (topic* const found = find_topic(type, key.substr(0, each->first), true)) {
            visit(*found);
        }
    }
}

bool change_feed::watches(const stored_object& object) const noexcept {
    bool has_topic = false;
    for_each_topic(object.type(), object.key(), [&](const topic&) { has_topic = true; });
    return has_topic;
}

const change_feed::topic* change_feed::find_followed(const stored_object& object) const noexcept {
    const topic* found = nullptr;
    if (object.is_watched()) {
        for_each_topic(object.type(), object.key(),
                       [&](const topic& each) { found = each.needs_patches() ? &each : found; });
    }
    return found;
}

// --- Recording.

std::uint64_t change_feed::time_for(const stored_object& object) const {
    return object.type().is_expirable() ? objects_->wall_time() : 0;
}

change_feed::notification& change_feed::touch(const stored_object& object) {
    const std::uint64_t now = time_for(object);
    const auto can_extend = [&](const notification& open) {
        // A join without an effect leaves a notification, but no object that a new subscriber could have closed.
        return open.index == object.index() && open.type == &object.type() && open.only_for == nullptr &&
               std::string_view(open.key) == object.key() &&
               (open.sequence > last_follow_ || !object.is_watched() || open.here || open.elsewhere);
    };
    const std::uint32_t position = object.index() < open_.size() ? open_[object.index()] : no_notification;
    notification& open = position < next_.size() && can_extend(next_[position])
                             ? next_[position]
                             : open_notification(object, now);
    open.sequence = ++sequence_;
    open.time = now;
    return open;
}

change_feed::notification& change_feed::open_notification(const stored_object& object, std::uint64_t now) {
    const std::size_t index = object.index();
    if (index >= open_.size()) {
        open_.resize(index + 1, no_notification);
    }
    bool needs_patch = false;
    detail::any_event_source::factory make_source = nullptr;
    if (object.is_watched()) {
        for_each_topic(object.type(), object.key(), [&](const topic& each) {
            needs_patch = needs_patch || each.needs_patches();
            make_source = each.sources.expired() ? make_source : each.make_source;
        });
    }
    notification added{&object.type(), crdt::short_string(object.key()), index};
    if (needs_patch) {
        added.patch = std::make_shared<detail::object_patch>();
        added.patch->key = object.key();
        added.patch->first_time = now;
    }
    if (make_source != nullptr && object.type().plain() != nullptr) {
        last_states_.resize(std::max(last_states_.size(), index + 1));
        added.before = std::make_unique<earlier_state>();
        added.before->time = now;
        added.before->source =
            make_source(previous_ != nullptr ? previous_->find_object(object.type(), object.key()) : &object);
    }
    notification& open = next_.emplace_back(std::move(added));
    open_[index] = static_cast<std::uint32_t>(next_.size() - 1);
    if (open.before != nullptr) {
        if (earlier_state* const last = std::exchange(last_states_[index], open.before.get())) {
            last->next = open.before.get();
        }
    }
    return open;
}

void change_feed::end_changes(const stored_object& object) noexcept {
    close(object);
    if (object.index() < last_states_.size() && last_states_[object.index()] != nullptr) {
        std::exchange(last_states_[object.index()], nullptr)->is_erased = true;
    }
}

void change_feed::close(const stored_object& object) noexcept {
    if (object.index() < open_.size()) {
        open_[object.index()] = no_notification;
    }
}

template <class Record>
void change_feed::record(const stored_object& object, Record record) noexcept {
    try {
        record(touch(object));
    } catch (...) {
        lost_ = std::current_exception();
        wake_();
    }
}

void change_feed::changed_locally(const stored_object& object) noexcept {
    if (reports_local(object)) {
        record(object, [](notification& open) { open.here = true; });
    }
}

void change_feed::changed_remotely(const stored_object& object) noexcept {
    if (reports_local(object) || !to_changes_elsewhere_.empty()) {
        record(object, [](notification& open) { open.elsewhere = true; });
    }
}

object_delta* change_feed::delta_for(const stored_object& object) {
    detail::object_patch* const patch = touch(object).patch.get();
    if (patch == nullptr) {
        return nullptr;
    }
    if (patch->delta == nullptr) {
        patch->delta = object.type().create_delta();
    }
    return patch->delta.get();
}

void change_feed::replaced(const stored_object& object) noexcept {
    if (const topic* const followed = find_followed(object)) {
        // The copy supersedes the open patch, whose change the store may just have undone. A notification without a
        // patch is older than a follower's search, which will find the object.
        record(object, [&](notification& open) {
            if (open.patch != nullptr) {
                open.patch->delta = followed->snapshot(object);
                open.patch->is_replacement = true;
            }
        });
    }
}

void change_feed::cleaned(const stored_object& object, cleanup_kind kind, const crdt::byte_source& stable,
                          const crdt::dot_vector& watermark) noexcept {
    if (find_followed(object) != nullptr) {
        close(object);
        record(object, [&](notification& open) {
            open.patch->then = {kind, to_rope(stable), objects_->self(), watermark};
        });
        close(object);
    }
}

void change_feed::erasing(const stored_object& object) noexcept {
    end_changes(object);
    deadlines_.erase(object.index());
    expired_.erase(object.index());
}

void change_feed::replace_store(object_store& next) noexcept {
    PHOENIX_ASSERT(empty(), "no notification or search refers to the indices of the previous store");
    stop_observing();
    const object_store& previous = *std::exchange(objects_, &next);
    deadlines_.clear();
    expired_.clear();
    if (topics_.empty() && to_all_.empty() && to_changes_elsewhere_.empty()) {
        return;
    }
    try {
        observe();
        previous_ = &previous;
        const scope_exit at_end([this] { previous_ = nullptr; });
        record_differences(previous);
        wake_();
    } catch (...) {
        lost_ = std::current_exception();
    }
}

void change_feed::record_differences(const object_store& previous) {
    const auto is_reported = [this](const stored_object& object) {
        return reports_local(object) || !to_changes_elsewhere_.empty();
    };
    for (std::size_t index = 0; index < previous.indices(); ++index) {
        const stored_object* const old = previous.table().find_at(index);
        if (old != nullptr && is_reported(*old) &&
            objects_->find_object(old->type(), old->key()) == nullptr) {
            notification& vanished = touch(*old);
            vanished.elsewhere = !visible_content(old).empty();
            if (vanished.patch != nullptr) {
                vanished.patch->delta = old->type().create_delta();
                vanished.patch->is_replacement = true;
            }
            end_changes(*old);
        }
    }
    for (std::size_t index = 0; index < objects_->indices(); ++index) {
        if (const stored_object* const object = objects_->table().find_at(index)) {
            objects_->set_watched(index, watches(*object));
            // Followers need the state even if it reads the same, since later deltas build on it.
            replaced(*object);
            if (is_reported(*object)) {
                touch(*object).elsewhere =
                    visible_content(object) !=
                    visible_content(previous.find_object(object->type(), object->key()));
            }
        }
    }
}

// --- Deadlines.

void change_feed::track_deadline(const stored_object& object, std::uint64_t reported) {
    const std::uint64_t deadline = object.is_removed() ? detail::no_expiry : object.deadline();
    if (deadline <= reported) {
        // An entry in `deadlines_` stays, since earlier subscribers may not have heard of the expiry yet.
        expired_.insert(object.index());
        last_expiry_ = std::max(last_expiry_, deadline);
    } else if (deadline != detail::no_expiry) {
        deadlines_.set(object.index(), deadline);
    }
}

std::optional<std::uint64_t> change_feed::check_deadlines() {
    if (deadlines_.size() == 0 && expired_.empty()) {
        return std::nullopt;
    }
    const std::uint64_t now = objects_->wall_time();
    const auto cross = [](notification& open) {
        open.crosses_deadline = true;
    };
    if (now < last_expiry_) {
        last_expiry_ = now;
        for (const std::size_t index : expired_) {
            if (now < objects_->at(index).deadline()) {
                record(objects_->at(index), cross);
            }
        }
    }
    net::background_slice slice = objects_->background();
    do {
        const std::optional<std::size_t> index = deadlines_.pop(now);
        if (!index) {
            return deadlines_.size() > 0 ? std::optional(deadlines_.earliest() - now) : std::nullopt;
        }
        if (const stored_object& object = objects_->at(*index);
            object.is_removed() || now < object.deadline()) {
            track_deadline(object, now);
        } else {
            record(object, cross);
        }
    } while (!slice.spend(steps_per_expiry));
    return 0;
}

// --- Delivery.

void change_feed::begin_round() {
    // Sorting the positions is much faster than moving the notifications.
    order_.resize(next_.size());
    std::iota(order_.begin(), order_.end(), 0);
    if (!std::ranges::is_sorted(next_, {}, &notification::sequence)) {
        std::ranges::sort(order_, {}, [this](std::uint32_t each) { return next_[each].sequence; });
    }
    is_delivering_ = true;
    due_.swap(next_);
    due_calls_.swap(deferred_);
    std::ranges::reverse(due_calls_);
    delivered_ = 0;
    while (!scans_.empty()) {
        const std::shared_ptr<scan> search = scans_.front().lock();
        scans_.pop_front();
        if (search != nullptr) {
            return continue_scan(search);
        }
    }
}

void change_feed::continue_scan(const std::shared_ptr<scan>& search) {
    // The subscriber skips this round's changes of the objects that are found now, because their copies include them.
    due_calls_.emplace(due_calls_.begin(), [this, weak = std::weak_ptr(search)] {
        if (const std::shared_ptr<scan> alive = weak.lock()) {
            if (std::optional<prefix_walk> advanced = std::exchange(alive->advanced, std::nullopt)) {
                alive->known = *std::move(advanced);
            }
            if (!alive->known.is_done()) {
                scans_.push_back(weak);
            } else if (alive->request.on_loaded) {
                alive->request.on_loaded();
            }
        }
    });
    if (search->sliced) {
        return continue_slices(search);
    }
    const detail::follow_request& request = search->request;
    // If this step throws, the next round repeats it.
    prefix_walk cursor = search->known;
    decltype(scan::sliced) sliced;
    std::vector<notification> found;
    net::background_slice slice = objects_->background();
    // Each round makes progress, even if other work has spent the budget.
    for (std::size_t steps = 0; !sliced && !cursor.is_done() && (steps == 0 || !slice.spend(steps));) {
        constexpr std::size_t visits_max = 64;
        std::size_t visits_left = visits_max;
        const stored_object* const object = cursor.next(objects_->table(), visits_left);
        steps = std::max<std::size_t>(visits_max - visits_left, 1);
        if (object == nullptr) {
            continue;
        }
        if (request.type == nullptr) {
            track_deadline(*object, search->began);
            continue;
        }
        objects_->set_watched(object->index(), true);
        std::unique_ptr<object_delta> state;
        steps += steps_per_copy;
        if (request.first == detail::first_state::sliced && object->is_large(crdt::slice_purpose::transfer)) {
            sliced.emplace(object->key(), crdt::slice_cursor(crdt::slice_purpose::transfer));
            state = request.type->create_delta();
        } else if (request.first != detail::first_state::omitted) {
            state = request.on_event ? nullptr : request.snapshot(*object);
            steps += net::background_slice::steps_for_bytes(object->heap_bytes({}) / 2);
        }
        found.push_back(request.on_event ? first_event(search, *object)
                                         : first_patch(search, *object, std::move(state), true));
    }
    // The copies come last, since the round may erase an earlier object with the same key.
    due_.insert(due_.end(), std::move_iterator(found.begin()), std::move_iterator(found.end()));
    search->advanced = std::move(cursor);
    search->sliced = std::move(sliced);
}

void change_feed::continue_slices(const std::shared_ptr<scan>& search) {
    // The walk has passed the object, so the follower also gets its changes. Both may be joined in any order.
    const stored_object* const object = objects_->find_object(*search->request.type, search->sliced->first);
    crdt::slice_cursor cursor = search->sliced->second;
    if (object != nullptr) {
        const std::unique_ptr<unpacked_object> slice = object->slice(cursor);
        crdt::byte_writer encoded(crdt::large_strings::shared);
        slice->write_state(encoded);
        cursor.adapt(encoded.size());
        due_.push_back(first_patch(search, *object, search->request.snapshot(*slice), false));
    }
    if (object == nullptr || cursor.is_done) {
        search->sliced.reset();
    } else {
        search->sliced->second = std::move(cursor);
    }
}

change_feed::notification change_feed::first_patch(const std::shared_ptr<scan>& search,
                                                   const stored_object& object,
                                                   std::unique_ptr<object_delta> state, bool is_replacement) {
    const std::uint64_t now = time_for(object);
    return {.type = &object.type(),
            .key = crdt::short_string(object.key()),
            .index = object.index(),
            .time = now,
            .patch = std::make_shared<detail::object_patch>(detail::object_patch{
                std::string(object.key()), std::move(state), is_replacement, {}, now, now}),
            .only_for = search};
}

change_feed::notification change_feed::first_event(const std::shared_ptr<scan>& search,
                                                   const stored_object& object) {
    notification first{.type = &object.type(),
                       .key = crdt::short_string(object.key()),
                       .index = object.index(),
                       .sequence = ++sequence_,
                       .time = time_for(object),
                       .only_for = search,
                       .before = std::make_unique<earlier_state>()};
    first.before->source = search->request.make_source(&object);
    first.before->time = first.time;
    return first;
}

void change_feed::notify_listeners(notification& next, const stored_object* object,
                                   const error_handler& failed) {
    const bool keeps_copy = next.type->plain() == nullptr;
    const bool is_first = next.only_for != nullptr;
    if (next.before == nullptr && (!keeps_copy || is_first || next.patch == nullptr)) {
        return;
    }
    const std::string_view key = next.key;
    const scope_exit at_end([this] { notified_tables_.clear(); });
    detail::any_event_source::factory make_source = nullptr;
    std::shared_ptr<detail::any_event_source> copy;
    std::size_t entries = 0;
    for (const topic* const each : notified_) {
        if (std::shared_ptr<source_table> table = each->sources.lock()) {
            make_source = each->make_source;
            if (const auto found = table->find(key); found != table->end()) {
                copy = found->second;
                ++entries;
            }
            notified_tables_.push_back(std::move(table));
        }
    }
    if (make_source == nullptr) {
        return;
    }
    bool is_greeting = false;
    const auto call_all = [&](const void* value, const void* difference) {
        for (topic* const each : notified_) {
            each->listeners.call({next, value, difference, is_greeting}, failed);
        }
    };
    const detail::event_callback notify_all = std::cref(call_all);

    bool needs_entry = false;
    if (next.before == nullptr) {
        // If a search has yet to find the object, nobody gets these events, and its first state replaces the copy.
        copy = copy != nullptr ? copy : make_source(nullptr);
        copy->apply(*next.patch, notify_all);
        needs_entry = !copy->is_bottom();
    } else {
        earlier_state& before = *next.before;
        std::unique_ptr<detail::any_event_source> present;
        if (!is_first && before.next == nullptr) {
            present = make_source(before.is_erased ? nullptr : object);
        }
        detail::any_event_source& after = is_first  ? *before.source
                                          : present ? *present
                                                    : *before.next->source;
        // Even a first state can bring news for the other subscribers: its deadline may have passed.
        after.succeed(copy != nullptr ? *copy : *before.source,
                      copy != nullptr ? copy->is_hidden() : entries > 0, key, before.time, next.time,
                      notify_all);
        if (is_first) {
            is_greeting = true;
            after.greet(key, notify_all);
        }
        needs_entry = keeps_copy ? !after.is_bottom() : after.is_hidden();
        copy = keeps_copy ? std::move(before.source) : nullptr;
    }
    if (is_first || entries != (needs_entry ? notified_tables_.size() : 0)) {
        for (const std::shared_ptr<source_table>& table : notified_tables_) {
            if (needs_entry) {
                table->insert_or_assign(std::string(key), copy);
            } else if (const auto found = table->find(key); found != table->end()) {
                table->erase(found);
            }
        }
    }
}

void change_feed::notify(notification& next, const error_handler& failed) {
    if (next.index < last_states_.size() && last_states_[next.index] == next.before.get()) {
        last_states_[next.index] = nullptr;
    }
    std::size_t hint = next.index;
    const stored_object* stored = objects_->table().find(*next.type, next.key, hint);
    notified_.clear();
    for_each_topic(*next.type, next.key, [this](topic& each) { notified_.push_back(&each); });
    if (stored != nullptr && next.type->is_expirable()) {
        if (next.crosses_deadline || stored->is_removed()) {
            expired_.erase(stored->index());
        }
        if (!to_all_.empty() || std::ranges::any_of(notified_, &topic::wants_expiry)) {
            track_deadline(*stored, next.time);
        }
    }

    // Subscribers get a typed_object, which also shows the changes that their callbacks make. Events need none.
    const bool has_event =
        (next.here || next.elsewhere || next.crosses_deadline) &&
        (!to_all_.empty() || !to_changes_elsewhere_.empty() ||
         std::ranges::any_of(notified_, [](const topic* each) { return !each->subscribers.empty(); }));
    if (stored != nullptr && has_event) {
        stored = &objects_->unpack(stored->index());
    }
    const bool is_watched = stored != nullptr && stored->is_watched();

    if (next.patch != nullptr) {
        next.patch->last_time = next.time;
    }
    // These come first, since they may copy the object, which any callback may change.
    notify_listeners(next, stored, failed);
    if (next.patch != nullptr) {
        for (topic* const each : notified_) {
            each->followers.call(next, failed);
        }
    }
    if (has_event) {
        const std::unique_ptr<unpacked_object> erased =
            stored == nullptr ? next.type->create(next.key) : nullptr;
        const stored_object& object = stored != nullptr ? *stored : *erased;
        const change seen{object, next.here, next.elsewhere,
                          !object.is_removed() && object.deadline() <= next.time};
        to_all_.call(seen, failed);
        if (seen.elsewhere) {
            to_changes_elsewhere_.call(seen, failed);
        }
        for (topic* const each : notified_) {
            each->subscribers.call(seen, failed);
        }
    }

    bool has_topic = false;
    for (topic* const each : notified_) {
        if (each->subscribers.empty() && each->followers.empty() && each->sources.expired()) {
            erase_topic(*each);
        } else {
            has_topic = true;
        }
    }
    notified_.clear();
    if (is_watched && !has_topic) {
        objects_->set_watched(hint, watches(objects_->at(hint)));
    }
}

void change_feed::end_round(const error_handler& failed) {
    is_delivering_ = false;
    due_.clear();
    at_round_end_.call({}, failed);
    if (constexpr std::size_t kept_max = 4096; due_.capacity() > kept_max) {
        due_.shrink_to_fit();
    }
}

void change_feed::deliver(const error_handler& failed, std::size_t count) {
    if (lost_ != nullptr) {
        failed(std::exchange(lost_, nullptr));
        // Any copy may lack a patch. Recording which one would have needed memory, too.
        for (std::size_t index = 0; index < objects_->indices(); ++index) {
            if (const stored_object* const object = objects_->table().find_at(index)) {
                replaced(*object);
            }
        }
    }
    if (empty()) {
        return;
    }
    try {
        if (!is_delivering_) {
            begin_round();
        }
        for (; delivered_ < due_.size() && count > 0; --count) {
            const std::size_t position = delivered_++;
            notification next = std::move(due_[position < order_.size() ? order_[position] : position]);
            notify(next, failed);
        }
    } catch (...) {
        lost_ = std::current_exception();
        wake_();
    }
    for (; delivered_ >= due_.size() && !due_calls_.empty() && count > 0; --count) {
        const std::function<void()> call = std::move(due_calls_.back());
        due_calls_.pop_back();
        try {
            call();
        } catch (...) {
            failed(std::current_exception());
        }
    }
    if (delivered_ >= due_.size() && due_calls_.empty()) {
        end_round(failed);
    }
}

subscription detail::watch(change_feed& changes, const object_type& type, std::string key,
                           change_callback callback, std::function<void()> on_loaded) {
    return changes.watch(type, std::move(key), std::move(callback), std::move(on_loaded));
}

subscription detail::report(change_feed& changes, follow_request request) {
    return changes.report(std::move(request));
}

subscription detail::follow(change_feed& changes, follow_request request, patch_callback callback) {
    return changes.follow(std::move(request), std::move(callback));
}

} // namespace phoenix::replication
