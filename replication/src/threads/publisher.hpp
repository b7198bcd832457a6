// The thread that updates the views of a node, so that joining, copying and freeing their data never delays the node.
//
//   publisher::batch round;
//   round.steps.push_back({view, patch});
//   round.barriers.push_back([] { ... });       // called when readers see the patch
//   background.submit(round);
#pragma once

#include "threads/published_view.hpp"

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <exception>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication::detail {

class publisher {
public:
    struct target : published_view {
        using published_view::published_view;

        /// Fulfilled when readers may use the view.
        std::promise<void> opened;
        bool is_open = false;
        /// True from an exception or a restart until the view is complete again.
        bool is_broken = false;
        /// Set after an exception, until the node has begun the view anew.
        std::atomic<bool> has_failed{false};
        /// The number of patches that the node has made, and that the publisher has not taken yet.
        std::atomic<std::size_t> backlog{0};
        /// True while the view is in `changed_`, and in `untrimmed_`.
        bool is_changed = false;
        bool is_untrimmed = false;
    };

    struct completion {};

    /// A call of view_sink. A step without one only hands over its reference, so that the view is freed here.
    struct step {
        std::shared_ptr<target> view;
        std::variant<std::monostate, std::unique_ptr<view_copy>, shared_patch, completion> action;
    };

    /// Readers see all of a batch's steps on one view, or none.
    struct batch {
        std::vector<step> steps;
        /// Called on the publisher's thread. They must not throw.
        std::vector<std::function<void()>> barriers;

        [[nodiscard]] bool empty() const noexcept { return steps.empty() && barriers.empty(); }
    };

    explicit publisher(std::shared_ptr<view_domain> domain);
    publisher(const publisher&) = delete;
    publisher& operator=(const publisher&) = delete;
    /// Publishes all submitted batches first.
    ~publisher();

    /// Takes the contents of `work`. Returns false instead of waiting for the publisher's thread, unless `may_wait`.
    [[nodiscard]] bool submit(batch& work, bool may_wait = false);

private:
    using clock = published_view::clock;

    struct barrier {
        /// The views that were behind, each with the number of patches that it must show.
        std::vector<std::pair<std::shared_ptr<target>, std::uint64_t>> awaited;
        std::function<void()> callback;
    };

    void run();
    /// Waits for batches, or for the next retry. Returns false when there is nothing left to do for good.
    [[nodiscard]] bool receive(std::vector<batch>& work);
    void take(step& next);
    void publish();
    /// Returns the result of work(); true after an exception, which makes the view fail.
    template <class Work>
    bool guarded(target& view, Work work) noexcept;

    const std::shared_ptr<view_domain> domain_;

    std::mutex mutex_;
    std::condition_variable has_work_;
    // --- Guarded by `mutex_`.
    std::vector<batch> inbox_;
    bool is_idle_ = false;
    bool is_urgent_ = false;
    bool is_stopping_ = false;

    // --- Used only by `thread_`.
    std::vector<std::shared_ptr<target>> changed_;
    std::vector<std::shared_ptr<target>> untrimmed_;
    std::deque<barrier> barriers_;
    /// The number of broken views. Barriers wait for them.
    std::size_t broken_ = 0;
    std::vector<const view_copy*> announced_;
    clock::time_point next_pass_;
    clock::time_point next_trim_;

    std::thread thread_;
};

} // namespace phoenix::replication::detail
