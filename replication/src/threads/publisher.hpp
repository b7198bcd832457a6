// The threads that update the views of a node, so that joining, copying and freeing their data never delays the node.
//
//   publisher::batch round;
//   round.parts.push_back({view, std::move(steps)});
//   round.barriers.push_back([] { ... });       // called when readers see the steps
//   background.submit(round);
//
// The first worker serves the changed views in turns. Some steps cannot be divided, such as copying or freeing a huge
// object of a user's type. So whenever one view keeps a worker busy, the next worker takes over the other views.
#pragma once

#include <phoenix/net/cpu_set.hpp>

#include "threads/published_view.hpp"

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <future>
#include <list>
#include <memory>
#include <mutex>
#include <set>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication::detail {

class publisher {
public:
    struct completion {};

    /// The last step of a view, whose readers are gone.
    struct closure {};

    /// A call of view_sink, the closure, or the failure of a view that has not opened.
    using step =
        std::variant<std::unique_ptr<view_copy>, shared_patch, completion, closure, std::exception_ptr>;

    struct target : published_view {
        using published_view::published_view;

        /// Set after an exception, until the node has begun the view anew.
        std::atomic<bool> has_failed{false};
        /// The number of steps that the node has made, and that no worker has taken yet.
        std::atomic<std::size_t> backlog{0};

        // --- Used only by the worker that serves the view.
        /// Fulfilled when readers may use the view.
        std::promise<void> opened;
        bool is_open = false;
        /// True from an exception or a restart until the view is complete again.
        bool is_broken = false;

        // --- Guarded by `mutex_`.
        std::vector<std::vector<step>> inbox;
        /// The number of the first batch in `inbox`, and of the first one that readers do not see; 0 if there is none.
        std::uint64_t first_waiting = 0;
        std::uint64_t first_unshown = 0;
        /// True while the view waits for a worker, or has one. Invariant: it never has two.
        bool is_scheduled = false;
        /// True while the view is in `untrimmed_`, and from then on until a worker takes it.
        bool is_untrimmed = false;
        bool is_trim_due = false;
    };

    /// Readers see all of a part's steps, or none.
    struct part {
        std::shared_ptr<target> view;
        std::vector<step> steps;
    };

    struct batch {
        std::vector<part> parts;
        /// Called on any thread, once readers see this batch and all earlier ones. They must not throw.
        std::vector<std::function<void()>> barriers;

        [[nodiscard]] bool empty() const noexcept { return parts.empty() && barriers.empty(); }
    };

    /// The workers run on `cpus`.
    publisher(std::shared_ptr<view_domain> domain, const net::cpu_set& cpus);
    publisher(const publisher&) = delete;
    publisher& operator=(const publisher&) = delete;
    /// Publishes all submitted batches first.
    ~publisher();

    /// Takes the contents of `work`. Returns false instead of waiting for a worker, unless `may_wait`.
    [[nodiscard]] bool submit(batch& work, bool may_wait = false);

private:
    using clock = published_view::clock;
    static constexpr clock::time_point never = clock::time_point::max();

    struct worker {
        /// The time from which later workers take over; `never` while this one is idle.
        clock::time_point overdue = never;
        /// The latest time at which an idle worker looks for work.
        clock::time_point alarm = clock::time_point::min();
        std::condition_variable wake_up;
        std::thread thread;
    };

    struct progress {
        /// False if the view waits for a reader.
        bool is_published = true;
        bool is_trimmed = false;
    };

    // --- These need `mutex_`.
    void add_worker();
    void schedule(const std::shared_ptr<target>& view);
    void set_unshown(target& view, std::uint64_t number);
    /// Returns the time at which an idle worker is to take a view.
    [[nodiscard]] clock::time_point start_of(const worker& idle) const noexcept;
    /// Returns null if none of the views is waiting.
    [[nodiscard]] std::shared_ptr<target> take_view(clock::time_point now);
    /// Unlocks the mutex, wakes the worker that is needed next, and calls the barriers that are due.
    void release(std::unique_lock<std::mutex>& lock);

    void run(worker& me);
    void serve_next(worker& me, std::unique_lock<std::mutex>& lock);
    [[nodiscard]] progress update(target& view, std::vector<std::vector<step>> inbox, bool trims) const;

    const std::shared_ptr<view_domain> domain_;
    const net::cpu_set cpus_;

    std::mutex mutex_;
    // --- Guarded by `mutex_`.
    std::list<worker> workers_;
    /// The views that wait in this pass, and for the next one.
    std::deque<std::shared_ptr<target>> pass_;
    std::deque<std::shared_ptr<target>> next_;
    std::vector<std::shared_ptr<target>> untrimmed_;
    clock::time_point next_pass_;
    clock::time_point next_trim_ = never;

    std::uint64_t batches_ = 0;
    /// target::first_unshown of all views that are behind.
    std::multiset<std::uint64_t> unshown_;
    /// Each with the number of its batch.
    std::deque<std::pair<std::uint64_t, std::function<void()>>> barriers_;

    std::size_t scheduled_ = 0;
    std::condition_variable is_drained_;
    bool is_stopping_ = false;
};

} // namespace phoenix::replication::detail
