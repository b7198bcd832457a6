#include "threads/view_host.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/node.hpp>

#include "shard/store/change_feed.hpp"

#include <algorithm>
#include <iterator>

namespace phoenix::replication::detail {

subscription feed_object(node& owner, change_feed& changes, view_sink& sink, follow_request request) {
    const auto add = [&sink](const shared_patch& patch) {
        sink.add(patch);
    };
    const stored_object* const object = node_access::objects(owner).find_object(*request.type, request.key);
    if (object != nullptr && object->is_large(crdt::slice_purpose::transfer)) {
        request.first = first_state::sliced;
        request.on_loaded = [&sink] {
            sink.complete();
        };
        return changes.follow(std::move(request), add);
    }
    // The copy is made here, so that its exception reaches the thread that opens the view.
    subscription patches = changes.follow(request, add);
    if (object != nullptr) {
        add(std::make_shared<object_patch>(
            object_patch{request.key, request.snapshot(*object), true, {}, 0, 0}));
    }
    sink.complete();
    return patches;
}

class view_host::feeder final : public view_sink {
public:
    feeder(view_host& host, std::shared_ptr<publisher::target> view, std::weak_ptr<const void> readers,
           view_source source)
        : host_(host), view_(std::move(view)), readers_(std::move(readers)), source_(std::move(source)) {
        subscription_ = source_(host_.node_, host_.changes_, *this);
    }

    feeder(const feeder&) = delete;
    feeder& operator=(const feeder&) = delete;

    ~feeder() override { set_restarting(false); }

    void begin(std::unique_ptr<view_copy> first) override {
        is_paused_ = is_complete_ = false;
        queue(std::move(first));
    }

    void add(shared_patch patch) override {
        if (is_paused_) {
            return;
        }
        // One large round is no reason to pause.
        if (std::exchange(round_, host_.rounds_) != host_.rounds_ && is_complete_) {
            const std::size_t backlog = view_->backlog;
            least_backlog_ = std::min(least_backlog_, backlog);
            if (backlog - least_backlog_ > host_.backlog_max_) {
                return restart("its changes arrive faster than they can be published");
            }
        }
        try {
            queue(std::move(patch));
        } catch (...) {
            restart(net::message_of(std::current_exception()));
        }
    }

    void complete() override {
        if (!is_paused_) {
            has_opened_ = is_complete_ = true;
            queue(publisher::completion());
            least_backlog_ = view_->backlog;
            set_restarting(false);
        }
    }

    void restart(const std::string& reason) override {
        // Readers must not see a part of a round.
        if (has_part()) {
            view_->backlog -= std::exchange(host_.outgoing_.parts[part_].steps, {}).size();
        }
        is_paused_ = true;
        if (const std::exception_ptr failure = std::current_exception(); failure != nullptr && !has_opened_) {
            // The failure may repeat for ever, so it goes to the thread that waits for the view.
            queue(failure);
        }
        set_restarting(true);
        host_.loop_.log(net::log_level::warning, threads_component, "view_restarts",
                        "a view shows an outdated state until it has been copied anew: " + reason);
    }

    /// Returns false if the view has no readers any more.
    [[nodiscard]] bool maintain() {
        if (readers_.expired()) {
            queue(publisher::closure());
            return false;
        }
        if (view_->has_failed.exchange(false)) {
            restart("copying or joining its state has thrown an exception");
        }
        if (is_paused_) {
            subscription_.end();
        }
        if (view_->backlog == 0) {
            resume();
        }
        return true;
    }

    void resume() {
        try {
            if (is_paused_) {
                subscription_.end();
                subscription_ = source_(host_.node_, host_.changes_, *this);
            }
        } catch (...) {
            restart(net::message_of(std::current_exception()));
        }
    }

    [[nodiscard]] publisher::target& view() const noexcept { return *view_; }

private:
    [[nodiscard]] bool has_part() const noexcept {
        return part_ < host_.outgoing_.parts.size() && host_.outgoing_.parts[part_].view == view_;
    }

    void queue(publisher::step next) {
        if (host_.outgoing_.empty() && !host_.changes_.is_delivering()) {
            host_.changes_.defer([] {});
        }
        if (!has_part()) {
            part_ = host_.outgoing_.parts.size();
            host_.outgoing_.parts.push_back({view_, {}});
        }
        host_.outgoing_.parts[part_].steps.push_back(std::move(next));
        view_->backlog.fetch_add(1, std::memory_order_relaxed);
    }

    void set_restarting(bool is_restarting) noexcept {
        host_.restarting_ -= is_restarting_ ? 1 : 0;
        host_.restarting_ += is_restarting ? 1 : 0;
        is_restarting_ = is_restarting;
    }

    view_host& host_;
    const std::shared_ptr<publisher::target> view_;
    const std::weak_ptr<const void> readers_;
    const view_source source_;
    /// The position of this view in the outgoing batch, if has_part().
    std::size_t part_ = 0;
    /// The last round with a patch.
    std::uint64_t round_ = 0;
    /// The minimum since complete(). The limit applies on top of it, or else a large view could restart without end.
    std::size_t least_backlog_ = 0;
    bool has_opened_ = false;
    bool is_complete_ = false;
    /// True from restart() until begin(), and until complete().
    bool is_paused_ = false;
    bool is_restarting_ = false;
    subscription subscription_;
};

view_host::view_host(net::loop& loop, node& owner, std::shared_ptr<view_domain> domain,
                     std::size_t backlog_max)
    : loop_(loop), node_(owner), changes_(owner.changes_), domain_(std::move(domain)),
      backlog_max_(backlog_max), round_end_(changes_.on_round_end([this] { end_round(); })) {}

view_host::~view_host() = default;

void view_host::open(std::shared_ptr<publisher::target> view, std::weak_ptr<const void> readers,
                     view_source source) {
    if (!publisher_) {
        publisher_.emplace(domain_, cpus_);
    }
    feeders_.emplace_back(*this, std::move(view), std::move(readers), std::move(source));
    has_views_.set();
}

void view_host::flush(std::function<void()> callback) {
    if (feeders_.empty()) {
        return callback();
    }
    changes_.defer([this, callback = std::move(callback)] { flushes_.push_back(callback); });
}

void view_host::end_round() {
    ++rounds_;
    if (restarting_ == 0) {
        outgoing_.barriers.swap(flushes_);
    }
    if (outgoing_.empty()) {
        return;
    }
    set_clock();
    if (!publisher_->submit(outgoing_)) {
        // A view may restart before the next attempt, and drop steps that the flushes must wait for.
        std::ranges::move(std::exchange(outgoing_.barriers, {}), std::back_inserter(flushes_));
        changes_.defer([] {});
    }
}

void view_host::set_clock() noexcept {
    const auto steady_us = loop_.now().time_since_epoch() / std::chrono::microseconds(1);
    const std::uint64_t offset = node_.cluster_time() - static_cast<std::uint64_t>(steady_us);
    // A difference of one is due to rounding. Storing it would take the cache line away from all readers.
    if (offset - domain_->clock_offset.load(std::memory_order_relaxed) + 1 > 2) {
        domain_->clock_offset.store(offset, std::memory_order_relaxed);
    }
}

net::task<> view_host::run() {
    constexpr std::chrono::milliseconds interval(50);
    for (;;) {
        co_await has_views_.wait();
        co_await net::sleep_for(interval);
        set_clock();
        feeders_.remove_if([](feeder& each) { return !each.maintain(); });
        std::size_t bytes = 0;
        for (const feeder& each : feeders_) {
            bytes += each.view().bytes();
        }
        node_access::set_view_bytes(node_, bytes);
        if (feeders_.empty()) {
            has_views_.reset();
        }
    }
}

void view_host::finish() {
    if (!publisher_) {
        return;
    }
    // From now on, the patches of all rounds form one batch, and no view pauses.
    round_end_.end();
    backlog_max_ = std::numeric_limits<std::size_t>::max();
    std::ranges::for_each(feeders_, &feeder::resume);
    // This ends, since callbacks can no longer write.
    while (!changes_.empty()) {
        changes_.deliver([this](const std::exception_ptr& failure) {
            loop_.log(net::log_level::error, threads_component, "callback_failed",
                      "a subscriber's callback failed: " + net::message_of(failure));
        });
    }
    std::ranges::move(flushes_, std::back_inserter(outgoing_.barriers));
    set_clock();
    static_cast<void>(publisher_->submit(outgoing_, true));
    publisher_.reset();
    for (const feeder& each : feeders_) {
        if (!each.view().is_open) {
            each.view().opened.set_exception(std::make_exception_ptr(
                std::system_error(errc::stopping, "opening a view: the node has stopped")));
        }
    }
}

} // namespace phoenix::replication::detail
