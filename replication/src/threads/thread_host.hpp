// The implementation of node_thread: the thread, and the three ways into it.
//
// Calls and writes pass a bounded queue. Increments are summed up in a buffer. Requests of blocked threads, which are
// few and must not be refused, are kept in a list. One coroutine serves all three, in slices of limited time. It
// applies each sum at its position in the queue, and runs a request after all jobs and sums that came before it.
#pragma once

#include <phoenix/net/detail/post_queue.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/replication/node_thread.hpp>

#include "threads/increment_buffer.hpp"
#include "threads/view_host.hpp"

#include <atomic>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

namespace phoenix::replication::detail {

/// node_thread documents the public functions.
class thread_host : public std::enable_shared_from_this<thread_host> {
public:
    using node_factory = std::function<std::unique_ptr<node>(net::loop&)>;

    explicit thread_host(thread_options options);

    /// If this throws, the thread has ended.
    void start(const node_factory& make_node);
    /// Stops and joins the thread. Call this once, before the destructor. In a forked child, leaks the host instead.
    void join() noexcept;

    void wait_until_caught_up();
    void stop();
    void request_stop() noexcept;
    /// Throws on the node's thread and in a forked child, where a wait for the node would never end.
    void expect_other_thread(std::string_view action) const;
    [[nodiscard]] bool is_own_thread() const noexcept;
    /// A refused call is also answered.
    result<> submit(std::unique_ptr<call_job> call);
    result<> submit(std::unique_ptr<write_job> write);
    result<> submit(std::string_view key, const increment& added);
    result<> flush(net::nanoseconds timeout);
    [[nodiscard]] std::shared_ptr<const view_state> open_view(view_source source);
    subscription subscribe(const std::function<subscription(node&)>& start);

private:
    class entry;
    using request = std::function<void()>;

    struct write_failures {
        result<> first;
        std::uint64_t count = 0;
    };

    /// Returns the entry of a thread, and makes room for it. Precondition: `mutex_` is locked.
    [[nodiscard]] write_failures& failures_of(std::uint64_t thread);

    // --- On any thread.
    /// Leaves `work` unchanged if it is refused.
    template <class Work>
    result<> enqueue(Work& work);
    /// Runs `work` after all earlier calls and writes. Returns false if a stop has begun.
    [[nodiscard]] bool ask(request work);
    /// Like ask(), but blocks until `work` has run. Throws its exception, or errc::stopping.
    void ask_and_wait(const request& work);
    /// Blocks until the subscription has ended.
    void unsubscribe(std::uint64_t number) noexcept;
    /// Precondition: the caller has an `entry`.
    void signal() noexcept;
    /// Returns false after the timeout.
    [[nodiscard]] bool wait_for_views(net::nanoseconds timeout);

    /// True in a forked child. It must not touch the rest of the host: the parent's threads may have held its locks.
    [[nodiscard]] bool is_forked() const noexcept { return !domain_->mark.is_set(); }

    result<> refusal() const;

    // --- On the node's thread.
    void run(const node_factory& make_node, std::promise<void>& started);
    [[nodiscard]] static net::task<> serve(net::scope& children, thread_host* host);
    [[nodiscard]] static net::task<> serve_calls(net::scope& tasks, thread_host* host);
    [[nodiscard]] static net::task<> serve_background(net::scope& tasks, thread_host* host);
    [[nodiscard]] net::task<> run_node();
    [[nodiscard]] std::size_t running_tasks() const noexcept;
    [[nodiscard]] net::task<> until_directory_read();
    /// Ends once a stop has begun, unless calls or writes were accepted before it.
    [[nodiscard]] net::task<> until_idle_stop();
    [[nodiscard]] net::task<> pump();
    /// Adds a round of increments to `sums_`. Returns false if there were none.
    bool collect();
    /// Runs the jobs before position `end`, and the sums up to that position.
    [[nodiscard]] net::task<> drain(std::uint64_t end);
    /// The first call in a turn begins a slice.
    [[nodiscard]] bool is_slice_over() noexcept;
    void take_requests();
    void execute(std::unique_ptr<call_job> call);
    [[nodiscard]] net::task<> finish(std::unique_ptr<call_job> call, net::task<> rest);
    void answer(call_job& call, std::exception_ptr error) noexcept;
    template <class Write>
    void execute(const std::string& key, std::uint64_t thread, Write write);
    void execute(const increment_buffer::sum& sum);
    void report(const std::string& key, std::uint64_t thread, const result<>& failure);
    /// Answers everything that a failure of the node has left behind.
    void refuse_rest();
    /// Destroys the user's handles, which must not outlive the node.
    void release_handles(net::loop& loop, node& owner) noexcept;

    const thread_options options_;
    const std::shared_ptr<view_domain> domain_ = std::make_shared<view_domain>();
    net::detail::post_queue queue_;
    increment_buffer increments_;

    /// The number of threads that are handing over work. The loop exists until it is 0 after `is_closed_` was set.
    std::atomic<std::size_t> entered_{0};
    std::atomic<bool> is_closed_{false};
    /// True while pump() is sure to look for work again, as it is before its first pass.
    std::atomic<bool> is_signalled_{true};
    /// True while a timer ensures the next collection of increments.
    std::atomic<bool> is_collecting_{false};
    std::atomic<bool> has_requests_{false};
    /// Set before a job is queued that must wait for sums in `increments_`.
    std::atomic<bool> needs_increments_{false};

    std::mutex mutex_;
    // --- Guarded by `mutex_`.
    std::vector<request> requests_;
    /// By thread_number(), since that thread's last flush().
    std::map<std::uint64_t, write_failures> write_failures_;
    /// Threads up to this number may have lost their entry. An entry with the count 0 says that a thread has not.
    std::uint64_t forgotten_up_to_ = 0;

    // --- Set before start() returns.
    std::uint64_t own_thread_ = 0;
    net::loop* loop_ = nullptr;
    net::event* has_work_ = nullptr;

    // --- Used only by the node's thread.
    alignas(false_sharing_bytes) node* node_ = nullptr;
    view_host* views_ = nullptr;
    /// The tasks of calls; null once no more work is carried out.
    net::scope* tasks_ = nullptr;
    /// The tasks of spawn(); null once the node is being cancelled.
    net::scope* background_ = nullptr;
    std::size_t background_tasks_ = 0;
    /// The first exception of such a task. Other threads may read it after `ended_`.
    std::exception_ptr task_failure_;
    /// Collected increments, by position.
    std::multimap<std::uint64_t, increment_buffer::sum> sums_;
    /// Requests, each with the round of `increments_` that must be complete first.
    std::deque<std::pair<std::uint64_t, request>> waiting_;
    std::map<std::uint64_t, subscription> subscriptions_;
    std::uint64_t last_subscription_ = 0;
    /// The loop's time in the turn of the last job, and the end of that turn's slice.
    net::monotonic_time turn_;
    net::monotonic_time slice_end_;

    std::shared_future<void> ended_;
    std::thread thread_;
    /// Set by join() in a forked child, so that the host is never destroyed.
    std::shared_ptr<thread_host> leaked_;
};

} // namespace phoenix::replication::detail
