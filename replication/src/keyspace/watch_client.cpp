#include "keyspace/watch_client.hpp"

#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>

#include "cluster/clock_exchange.hpp"
#include "keyspace/key_routing.hpp"
#include "keyspace/shard_watch.hpp"
#include "shard/notifier.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <list>
#include <map>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

/// The subscriptions, by their stages. They begin and end within callbacks, so the mirror handles that in a later step.
struct watch_client::agenda {
    struct entry {
        copy_topic topic;
        /// The shards that have the topic, or will get it.
        shard_range shards;
        std::weak_ptr<subscriber> owner = {};
        bool is_active = false;
    };

    void wake() const noexcept {
        if (work != nullptr) {
            work->set();
        }
    }

    std::list<entry> added;
    std::list<entry> active;
    std::list<entry> ended;
    /// Null unless run() is active.
    net::event* work = nullptr;
};

struct watch_client::subscriber {
    subscriber(std::shared_ptr<agenda> all, replication::detail::follow_request wanted, shard_range shards)
        : list(std::move(all)), request(std::move(wanted)),
          position(list->added.insert(
              list->added.end(),
              agenda::entry{copy_topic{request.type->id(), request.key, request.is_prefix}, shards})) {}

    subscriber(const subscriber&) = delete;
    subscriber& operator=(const subscriber&) = delete;

    ~subscriber() {
        if (position->is_active) {
            list->ended.splice(list->ended.end(), list->active, position);
            list->wake();
        } else {
            list->added.erase(position);
        }
    }

    /// True if the subscriber shows nothing before all shards have loaded. It then follows the feed only from then on.
    [[nodiscard]] bool is_view() const noexcept { return request.first == first_state::sliced; }

    const std::shared_ptr<agenda> list;
    const replication::detail::follow_request request;
    const std::list<agenda::entry>::iterator position;
    /// At most one of these two is set.
    replication::detail::patch_callback on_patch;
    change_callback on_change;
    /// The number of shards that have not loaded the topic. For events of a prefix, the feed's search is one more.
    std::size_t awaited = 0;
    /// At the shards and at the feed.
    std::vector<subscription> sources;
};

class watch_client::mirror {
public:
    explicit mirror(watch_client& owner)
        : owner_(owner), loop_(*owner.space_.shared().node.loop), objects_(owner.objects()),
          subscribers_(loop_, objects_, [] { return false; }) {
        owner_.mirror_ = this;
        owner_.agenda_->work = &work_;
    }

    mirror(const mirror&) = delete;
    mirror& operator=(const mirror&) = delete;

    ~mirror() {
        owner_.agenda_->work = nullptr;
        owner_.mirror_ = nullptr;
    }

    /// Returns false if the shard is not watched.
    [[nodiscard]] bool add_barrier(std::uint32_t shard, const std::shared_ptr<watch_barrier>& barrier) {
        const auto found = shards_.find(shard);
        if (found != shards_.end()) {
            found->second.add_barrier(barrier);
            work_.set();
        }
        return found != shards_.end();
    }

    [[nodiscard]] causal_token token(std::uint32_t shard) const {
        const auto found = shards_.find(shard);
        return found != shards_.end() ? found->second.token() : causal_token();
    }

    [[nodiscard]] net::task<> deliver() { return subscribers_.run(); }

    [[nodiscard]] net::task<> update() {
        net::event_timer timer(loop_, work_);
        for (;;) {
            work_.reset();
            timer.set(step(loop_.now()));
            subscribers_.notify(false);
            co_await work_.wait();
            co_await net::next_turn();
        }
    }

private:
    /// The steps of background work for a change of an object or a topic.
    static constexpr std::size_t steps_per_change = 2;

    [[nodiscard]] net::monotonic_time step(net::monotonic_time now) {
        agenda& list = *owner_.agenda_;
        net::background_slice slice(loop_.background());
        bool has_time = true;
        for (; !list.ended.empty() && has_time; has_time = !slice.spend(steps_per_change)) {
            agenda::entry& gone = list.ended.front();
            const auto watch = shards_.find(gone.shards.first);
            watch->second.remove(gone.topic);
            if (watch->second.empty()) {
                shards_.erase(watch);
            }
            if (++gone.shards.first == gone.shards.end) {
                list.ended.pop_front();
            }
        }
        while (!list.added.empty() && has_time) {
            list.active.splice(list.active.end(), list.added, list.added.begin());
            has_time = !slice.spend(steps_per_change * activate(list.active.back()));
        }
        net::monotonic_time due = has_time ? net::no_deadline : now;
        // The shards get a slice of their own, so that new topics cannot starve them.
        slice.begin();
        has_time = true;
        // The shards take turns, so that busy ones cannot starve the others.
        auto next = shards_.upper_bound(last_shard_);
        for (std::size_t left = shards_.size(); left > 0 && has_time; --left, ++next) {
            next = next != shards_.end() ? next : shards_.begin();
            last_shard_ = next->first;
            const std::uint64_t before = objects_.changes();
            due = std::min(due, next->second.advance(now));
            // Idle shards must not end the pass: many of them would keep the loop busy for ever.
            const std::uint64_t changes = objects_.changes() - before;
            has_time = changes == 0 || !slice.spend(steps_per_change * changes);
        }
        due = std::min(due, objects_.pack(now));
        return objects_.reclaimer().free_some() || !has_time ? now : due;
    }

    /// Returns the number of shards.
    [[nodiscard]] std::uint32_t activate(agenda::entry& entry) {
        entry.is_active = true;
        const std::shared_ptr<subscriber> added = entry.owner.lock();
        const std::function<void()> count_down = [this, weak = entry.owner] {
            if (const auto alive = weak.lock(); alive != nullptr && --alive->awaited == 0) {
                finish_loading(weak);
            }
        };
        added->awaited = entry.shards.end - entry.shards.first;
        if (entry.topic.is_prefix && (added->on_patch || added->request.on_event) && !added->is_view()) {
            // An unreachable shard does not hold up the events of the others.
            ++added->awaited;
            replication::detail::follow_request request = added->request;
            request.on_loaded = count_down;
            added->sources.push_back(added->on_patch ? subscribers_.changes().follow(
                                                           std::move(request), std::move(added->on_patch))
                                                     : subscribers_.changes().report(std::move(request)));
        }
        const shard_watch::context context{owner_.space_, owner_.client_, objects_, work_};
        for (std::uint32_t shard = entry.shards.first; shard < entry.shards.end; ++shard) {
            shard_watch& watch = shards_.try_emplace(shard, context, shard).first->second;
            added->sources.push_back(watch.add(entry.topic, count_down));
        }
        return entry.shards.end - entry.shards.first;
    }

    void finish_loading(const std::weak_ptr<subscriber>& weak) {
        if (weak.lock()->is_view()) {
            return subscribers_.changes().defer([this, weak] {
                if (const auto alive = weak.lock()) {
                    alive->sources.push_back(subscribers_.changes().follow(alive->request, alive->on_patch));
                }
            });
        }
        if (const auto alive = weak.lock(); alive->request.on_event && !alive->request.is_prefix) {
            return alive->sources.push_back(subscribers_.changes().report(alive->request));
        }
        // These are two calls, since the first may throw or end the subscription.
        subscribers_.changes().defer([this, weak] {
            if (const auto alive = weak.lock(); alive != nullptr && !alive->request.is_prefix) {
                begin_key(*alive);
            }
        });
        subscribers_.changes().defer([weak] {
            if (const auto alive = weak.lock(); alive != nullptr && alive->request.on_loaded) {
                alive->request.on_loaded();
            }
        });
    }

    /// Subscribes to the feed, and reports the present state.
    void begin_key(subscriber& added) {
        const replication::detail::follow_request& request = added.request;
        const stored_object* const found = objects_.find_object(*request.type, request.key);
        const std::unique_ptr<unpacked_object> bottom = request.type->create(request.key);
        const stored_object& object = found != nullptr ? objects_.unpack(found->index()) : *bottom;
        const std::uint64_t now = objects_.wall_time();
        change_feed& changes = subscribers_.changes();
        if (added.on_change) {
            const auto notify = std::make_shared<change_callback>(std::move(added.on_change));
            added.sources.push_back(changes.subscribe(*request.type, request.key,
                                                      [notify](const change& seen) { (*notify)(seen); }));
            (*notify)(
                {object, false, true, !object.is_removed() && object.deadline() <= objects_.wall_time()});
        } else if (added.on_patch) {
            using replication::detail::object_patch;
            const auto notify =
                std::make_shared<replication::detail::patch_callback>(std::move(added.on_patch));
            added.sources.push_back(
                changes.follow(request, [notify](const auto& patch) { (*notify)(patch); }));
            (*notify)(std::make_shared<object_patch>(
                object_patch{request.key, request.snapshot(object), true, {}, now, objects_.wall_time()}));
        }
    }

    watch_client& owner_;
    net::loop& loop_;
    net::event work_;
    object_store& objects_;
    replication::detail::notifier subscribers_;
    /// None of them is empty.
    std::map<std::uint32_t, shard_watch> shards_;
    std::uint32_t last_shard_ = 0;
};

watch_client::watch_client(const keyspace_machine& space, request_client& client)
    : space_(space), client_(client), agenda_(std::make_shared<agenda>()) {}

subscription watch_client::follow(replication::detail::follow_request request,
                                  replication::detail::patch_callback callback) {
    const std::shared_ptr<subscriber> added = add(std::move(request));
    added->on_patch = std::move(callback);
    return subscription(added);
}

subscription watch_client::watch(const object_type& type, std::string key, change_callback callback) {
    const std::shared_ptr<subscriber> added = add({.type = &type, .key = std::move(key)});
    added->on_change = std::move(callback);
    return subscription(added);
}

subscription watch_client::keep(replication::detail::follow_request request) {
    return subscription(add(std::move(request)));
}

object_store& watch_client::objects() {
    if (objects_ == nullptr) {
        const shard_settings& node = space_.shared().node;
        objects_ =
            std::make_unique<object_store>(node.types, crdt::replica_id{node_id(codec::client_node), 1});
        objects_->set_budget(node.loop->background());
        objects_->set_wall_clock([&node] { return node.clocks->at(node.loop->now()); });
    }
    return *objects_;
}

net::task<bool> watch_client::reach(std::uint32_t shard, causal_token token, net::monotonic_time deadline) {
    const auto barrier = std::make_shared<watch_barrier>();
    barrier->token = std::move(token);
    if (mirror_ != nullptr && mirror_->add_barrier(shard, barrier)) {
        net::event_timer timer(*space_.shared().node.loop, barrier->ended);
        timer.set(deadline);
        co_await barrier->ended.wait();
    }
    co_return barrier->is_passed;
}

std::shared_ptr<watch_client::subscriber> watch_client::add(replication::detail::follow_request request) {
    space_.expect_node();
    const auto expect = [this](std::size_t found, std::size_t limit, std::string_view unit) {
        if (found > limit) {
            throw_error(errc::limit_exceeded,
                        fmt::format("watching keyspace '{}': expected at most {} {}, found {}",
                                    space_.options().name, limit, unit, found));
        }
    };
    const codec::limits& frames = space_.shared().node.shard.delta.frames;
    expect(request.key.size(), std::min(frames.key_bytes_max, frames.frame_bytes_max / 4), "bytes in a key");
    expect(agenda_->added.size() + agenda_->active.size() + 1, space_.shared().options.watches_max,
           "subscriptions (tuning.keyspaces.watches_max)");
    const shard_range shards = shards_of(space_.options(), request.key, request.is_prefix);
    auto added = std::make_shared<subscriber>(agenda_, std::move(request), shards);
    added->position->owner = added;
    agenda_->wake();
    return added;
}

causal_token watch_client::token(std::uint32_t shard) const {
    return mirror_ != nullptr ? mirror_->token(shard) : causal_token();
}

net::task<> watch_client::run() {
    mirror copies(*this);
    co_await net::when_all(copies.update(), copies.deliver());
}

} // namespace phoenix::replication::detail
