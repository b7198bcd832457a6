// Callbacks, each of which is called until its subscription ends.
#pragma once

#include <phoenix/replication/events.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <list>
#include <memory>
#include <utility>

namespace phoenix::replication {

/// A list of callbacks, called in the order in which they were added. A callback may add callbacks and end
/// subscriptions. Not thread-safe.
template <class Event>
class callback_list {
public:
    using callback = std::function<void(const Event&)>;
    using error_handler = std::function<void(const std::exception_ptr&)>;

    [[nodiscard]] subscription add(callback handler) {
        if (all_.size() >= next_sweep_ && !is_calling_) {
            std::erase_if(all_, [](const entry& each) { return each.handler.expired(); });
            // Waiting until the list has doubled keeps the amortized cost of add() constant.
            next_sweep_ = std::max<std::size_t>(8, 2 * all_.size());
        }
        auto kept = std::make_shared<callback>(std::move(handler));
        all_.push_back({++added_, kept});
        return subscription(std::move(kept));
    }

    /// True if there are no callbacks. May be false for a while after the last subscription has ended.
    [[nodiscard]] bool empty() const noexcept { return all_.empty(); }

    /// True if no subscription is active.
    [[nodiscard]] bool is_over() const noexcept {
        return std::ranges::all_of(all_, [](const entry& each) { return each.handler.expired(); });
    }

    /// Calls all callbacks that were added before this call. Passes their exceptions to `failed`.
    void call(const Event& event, const error_handler& failed) {
        is_calling_ = true;
        const std::uint64_t last = added_;
        for (auto at = all_.begin(); at != all_.end() && at->number <= last;) {
            const std::shared_ptr<callback> alive = at->handler.lock();
            if (alive == nullptr) {
                at = all_.erase(at);
                continue;
            }
            try {
                (*alive)(event);
            } catch (...) {
                failed(std::current_exception());
            }
            ++at;
        }
        is_calling_ = false;
    }

private:
    struct entry {
        std::uint64_t number;
        std::weak_ptr<callback> handler;
    };

    std::list<entry> all_;
    std::uint64_t added_ = 0;
    std::size_t next_sweep_ = 8;
    bool is_calling_ = false;
};

} // namespace phoenix::replication
