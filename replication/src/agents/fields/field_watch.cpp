#include "agents/fields/field_watch.hpp"

#include <phoenix/net/when_any.hpp>

#include "agents/cache/cache_service.hpp"
#include "agents/fields/local_backend.hpp"
#include "agents/fields/raft_backend.hpp"
#include "base/failure.hpp"

#include <algorithm>
#include <chrono>
#include <new>
#include <tuple>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

/// The interval at which a watch checks whether the node holds the field's value again.
constexpr std::chrono::milliseconds held_poll(20);

} // namespace

subscription follow_field(const field_base& field, const patch_maker& maker, patch_callback callback,
                          std::function<void()> on_loaded) {
    return std::make_shared<field_watch>(field_access::handle(field), maker, std::move(callback),
                                         std::move(on_loaded))
        ->start();
}

net::task<> refresh_agreed(std::shared_ptr<field_slot> slot, net::nanoseconds timeout) {
    field_context& context = slot->context();
    // A node without data may wait for its peers for any time, so the timeout begins only after that.
    const call_options patient(consistency_level::local, net::nanoseconds::max());
    co_await net::when_any(context.host.caught_up(), context.group.catch_up(patient));
    if (context.group.status().leader) {
        [[maybe_unused]] const result<> fresh = co_await context.group.catch_up(timeout / 2);
    }
}

field_watch::field_watch(field_handle field, const patch_maker& maker, patch_callback callback,
                         std::function<void()> on_loaded)
    : timer(&wake), slot_(std::move(field.slot)), context_(slot_->context()), cell_(slot_->find_cell()),
      maker_(maker), callback_(std::move(callback)), on_loaded_(std::move(on_loaded)),
      handle_floor_(std::move(field.floor)),
      floor_(handle_floor_ != nullptr ? *handle_floor_ : read_floor()) {}

subscription field_watch::start() {
    // The watch outlives its subscription if the subscriber ends that in its callback.
    subscription started(
        std::shared_ptr<void>(this, [watch = shared_from_this()](void*) { watch->close(); }));
    slot_->watches().push_back(this);
    if (slot_->where() == tier::consensus) {
        commits_ = context_.agreed.on_change(
            slot_->key(),
            [this](std::span<const raft::kv::event> events) { shared_from_this()->add_commits(events); },
            std::exchange(on_loaded_, nullptr));
    } else if (slot_->where() != tier::cache && !may_be_updating()) {
        capture();
    }
    schedule();
    return started;
}

bool field_watch::may_be_updating() const {
    if (cell_ == nullptr) {
        return local().is_updating();
    }
    const object_store* const store = cell_->home().store();
    return store != nullptr && store->has_open_change();
}

void field_watch::close() noexcept {
    is_open_ = false;
    commits_.end();
    cell_changes_.end();
    remote_changes_.end();
    cell_patches_.end();
    context_.loop.disarm(*this);
    std::erase(slot_->watches(), this);
}

void field_watch::wake_at(net::monotonic_time time) {
    if (is_open_ && time < (is_armed() ? wake_time_ : net::no_deadline)) {
        context_.loop.disarm(*this);
        context_.loop.arm(*this, wake_time_ = time);
    }
}

void field_watch::wake(net::timer& fired) noexcept {
    auto& watch = static_cast<field_watch&>(fired);
    try {
        watch.schedule();
    } catch (const std::bad_alloc&) {
        // This does not allocate, since the timer has just left the queue.
        watch.wake_at(watch.context_.loop.now() + held_poll);
    }
}

// --- In a round.

void field_watch::schedule() {
    if (is_scheduled_ || slot_->where() == tier::consensus) {
        return;
    }
    context_.changes.defer([weak = weak_from_this()] {
        if (const std::shared_ptr<field_watch> watch = weak.lock(); watch != nullptr && watch->is_open_) {
            // A round of the node covers all earlier changes, so it must not wait for the round of a placed copy.
            if (change_feed* const feed = watch->copy_ != 0 ? watch->cell_->home().changes() : nullptr) {
                feed->deliver(std::bind_front(&field_context::report_failure, &watch->context_));
            }
            watch->is_scheduled_ = false;
            watch->update();
        }
    });
    is_scheduled_ = true;
}

void field_watch::update() {
    if (!is_open_) {
        return;
    }
    if (slot_->where() == tier::cache) {
        poll_cache();
    } else {
        capture();
        start_fetch();
    }
    deliver();
    if (is_open_ && on_loaded_ && (slot_->where() == tier::cache ? !awaits_first_answer_ : is_held_)) {
        std::exchange(on_loaded_, nullptr)();
    }
}

void field_watch::add_commits(std::span<const raft::kv::event> events) {
    for (const raft::kv::event& each : events) {
        try {
            if (each.kind == change_kind::removed || each.kind == change_kind::expired) {
                replace(nullptr, 0, each.kind == change_kind::expired);
            } else {
                // The group's time may stand still, so only the group can end the TTL.
                const field_source source =
                    static_cast<raft_backend&>(slot_->backend()).source_of(each.value, each.revision);
                replace(&source, no_expiry);
            }
        } catch (...) {
            context_.report_failure();
        }
        deliver();
    }
}

void field_watch::deliver() {
    open_delta_ = nullptr;
    for (const replication::detail::shared_patch& patch : std::exchange(queue_, {})) {
        try {
            if (is_open_) {
                callback_(patch);
            }
        } catch (...) {
            context_.report_failure();
        }
    }
}

// --- Following the cell from node to node.

std::uint64_t field_watch::serving_copy() const {
    return handle_floor_ != nullptr && cell_->is_here() ? cell_->store()->self().incarnation : 0;
}

void field_watch::subscribe() {
    const cell_home& home = cell_->home();
    const object_type& type = *slot_->definition().stored;
    const object_store* const store = home.store();
    const std::uint64_t copy = serving_copy();
    if (std::exchange(copy_, copy) != copy) {
        cell_changes_.end();
        cell_patches_.end();
    }
    if (store != nullptr && !cell_changes_.is_active()) {
        cell_changes_ = home.changes()->subscribe(type, slot_->key(), [this](const change&) {
            if (copy_ == 0) {
                return shared_from_this()->update();
            }
            schedule();
            capture();
        });
    }
    if (store != nullptr) {
        remote_changes_.end();
    } else if (!remote_changes_.is_active()) {
        // The reported state may be older than this node's own updates, so it only causes a fetch.
        remote_changes_ =
            raw_keyspace::of(*home.space()).watch_raw(type, slot_->key(), [this](const change&) {
                is_outdated_ = true;
                schedule();
            });
    }
}

void field_watch::start_fetch() {
    if (cell_ == nullptr || is_fetching_ || (is_held_ && (cell_->is_here() || !is_outdated_))) {
        return;
    }
    if (context_.tasks == nullptr || context_.loop.now() < next_fetch_) {
        return wake_at(context_.loop.now() + held_poll);
    }
    is_fetching_ = true;
    is_outdated_ = false;
    context_.tasks->spawn(fetch(shared_from_this()));
}

net::task<> field_watch::fetch(std::shared_ptr<field_watch> self) {
    const std::string failure = co_await failure_of(self->reach_floor());
    if (!failure.empty()) {
        self->is_outdated_ = true;
        self->next_fetch_ = net::later(self->context_.loop.now(), std::chrono::milliseconds(250));
    }
    self->is_fetching_ = false;
    self->schedule();
}

net::task<> field_watch::reach_floor() {
    if (context_.host.is_loading()) {
        co_await context_.host.caught_up();
    }
    // The replica that answers may lag behind the one that has reported the change.
    causal_token reported = raw_keyspace::of(*cell_->home().space()).watched_token(cell_->key());
    field_call call{consistency_level::local, net::later(context_.loop.now(), default_timeout), &reported};
    try {
        co_await cell_->until_loaded(call);
        const read_floor before = floor_;
        read_floor reached = before;
        try {
            if (!cell_->admit(reached)) {
                co_await cell_->catch_up(&reached, call.deadline);
            }
        } catch (const refusal&) {
            reached = {};
        }
        if (reached == read_floor()) {
            // Only the answers of all replicas prove that the state is lost, and not merely out of reach.
            call = {consistency_level::all, net::later(context_.loop.now(), default_timeout)};
            co_await cell_->until_loaded(call);
            if (!cell_->admit(floor_)) {
                context_.loop.log(net::log_level::warning, "fields", "field_write_lost",
                                  "no replica has all that a subscriber has seen of the field " +
                                      cell_->key() + ": its next event may undo a write",
                                  {{"field", cell_->key()}});
            }
        }
        floor_ = floor_ == before ? reached : floor_;
    } catch (const refusal& why) {
        throw std::system_error(why.error, why.what());
    }
}

// --- Making patches.

const local_backend& field_watch::local() const noexcept {
    return static_cast<const local_backend&>(slot_->backend());
}

void field_watch::capture() {
    try {
        if (cell_ != nullptr) {
            cell_->refresh();
            subscribe();
        }
        // Like the subscribers of objects, the watch follows the cell on a node that is still loading.
        if (handle_floor_ != nullptr) {
            is_held_ = cell_->is_known() && cell_->admit(floor_);
            // The handle's next read must not be older than this event.
            std::ignore = is_held_ && cell_->admit(*handle_floor_);
        }
        if (!is_held_) {
            wake_at(context_.loop.now() + held_poll);
        } else if (maker_.copy_cell != nullptr && cell_ != nullptr && cell_->is_here()) {
            follow_cell();
        } else {
            cell_patches_.end();
            capture_value();
        }
    } catch (...) {
        context_.report_failure();
    }
}

void field_watch::follow_cell() {
    if (cell_patches_.is_active()) {
        return;
    }
    revision_.reset();
    const object_type& type = *slot_->definition().stored;
    const stored_object* const cell = cell_->object();
    object_patch& first = queue_patch(cell != nullptr ? maker_.copy_cell(*cell) : type.create_delta());
    first.is_replacement = true;
    first.last_time = context_.store.wall_time();
    cell_patches_ = cell_->home().changes()->follow(
        {.type = &type, .key = slot_->key(), .wants_expiry = true, .snapshot = maker_.copy_cell},
        [this](const replication::detail::shared_patch& patch) {
            // The patches of a copy that loads again may lead below the floor.
            if (copy_ == serving_copy()) {
                queue_.push_back(patch);
            } else {
                cell_patches_.end();
            }
            if (copy_ != 0) {
                return schedule();
            }
            shared_from_this()->deliver();
        });
}

void field_watch::capture_value() {
    const field_source source = cell_ != nullptr ? cell_->stored_value() : *slot_->backend().held();
    std::uint64_t end = no_expiry;
    bool has_expired = false;
    if (source.at.where == tier::local) {
        wake_at(local().deadline());
        end = to_cluster_time(local().deadline());
    } else if (const stored_object* const cell = cell_->object()) {
        end = cell->deadline();
        has_expired = end <= context_.store.wall_time();
        if (!has_expired && end != no_expiry && !cell_->is_here()) {
            const std::chrono::microseconds left(
                std::min<std::uint64_t>(end - context_.store.wall_time(), 3'600'000'000));
            wake_at(net::later(context_.loop.now(), left));
        }
    }
    if (revision_ != source.at) {
        replace(&source, end, has_expired);
        revision_ = source.at;
    }
}

void field_watch::expire() {
    schedule();
    if (revision_) {
        replace(nullptr, 0, true);
        revision_.reset();
    }
}

void field_watch::add_local(const void* delta) {
    // After a gap, such as an update that has thrown, capture() copies the whole value.
    if (!revision_ || revision_->number + 1 != local().revision()) {
        return;
    }
    if (open_delta_ == nullptr) {
        open_delta_ = static_cast<field_delta*>(queue_patch(maker_.copy(*slot_, nullptr, 0)).delta.get());
    }
    maker_.join(*open_delta_, delta);
    open_delta_->end = to_cluster_time(local().deadline());
    ++revision_->number;
}

void field_watch::replace(const field_source* source, std::uint64_t end, bool has_expired) {
    object_patch& patch = queue_patch(maker_.copy(*slot_, source, end));
    patch.is_replacement = true;
    // Each tier has its own clock. So the patch's time is either after all deadlines, or before all of them.
    patch.first_time = has_expired ? no_expiry : 0;
}

object_patch& field_watch::queue_patch(std::unique_ptr<object_delta> delta) {
    open_delta_ = nullptr;
    const auto patch = std::make_shared<object_patch>();
    patch->key = slot_->key();
    patch->delta = std::move(delta);
    queue_.push_back(patch);
    return *patch;
}

std::uint64_t field_watch::to_cluster_time(net::monotonic_time time) const {
    if (time == net::no_deadline) {
        return no_expiry;
    }
    const auto left = std::chrono::ceil<std::chrono::microseconds>(context_.time_left(time));
    return context_.store.wall_time() + static_cast<std::uint64_t>(left.count());
}

// --- The tier `cache`.

void field_watch::poll_cache() {
    const net::monotonic_time now = context_.loop.now();
    if (now >= expiry_) {
        // The revision stays, so that an answer that is still on its way does not bring the value back.
        replace(nullptr, 0, true);
        expiry_ = net::no_deadline;
    }
    if (!next_request_ || now >= *next_request_) {
        awaits_first_answer_ = !next_request_;
        const bool is_asked = context_.cache.refresh(slot_->key());
        awaits_first_answer_ = awaits_first_answer_ && is_asked;
        // Fields that were opened together must not ask together, since only so many requests may be open.
        const net::nanoseconds pause = context_.cache.lease() / (is_asked ? 4 : 32);
        next_request_ = now + pause +
                        net::nanoseconds(context_.loop.random() % static_cast<std::uint64_t>(pause.count()));
    }
    if (now >= confirmed_until_) {
        set_cached(nullptr, net::no_deadline);
    }
    wake_at(std::min({*next_request_, expiry_, confirmed_until_}));
}

void field_watch::set_cached(const cache_entry* entry, net::monotonic_time expiry) {
    const net::monotonic_time now = context_.loop.backend().now();
    awaits_first_answer_ = false;
    confirmed_until_ = entry != nullptr ? now + context_.cache.lease() : net::no_deadline;
    const field_source source =
        entry != nullptr ? field_source{{tier::cache, false, entry->version}, nullptr, entry->value}
                         : field_source{{tier::cache}};
    if (std::exchange(revision_, source.at) == source.at) {
        return;
    }
    schedule();
    try {
        const bool has_expired = now >= std::exchange(expiry_, expiry);
        replace(&source, to_cluster_time(expiry), has_expired);
    } catch (...) {
        context_.report_failure();
    }
}

} // namespace phoenix::replication::agents::detail
