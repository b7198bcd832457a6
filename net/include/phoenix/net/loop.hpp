// The event loop: one thread, one driver, and the coroutines that run on them.
//
//   int main() {
//       loop l;                               // io_uring, or Asio if the kernel refuses it
//       l.run(serve());                       // returns the task's result
//   }
//   // on any thread:
//   l.post([&] { reload(); });
//   l.stop();
//
// A loop belongs to the thread that runs it, and so do its streams, listeners, files, timers, scopes, events, channels
// and semaphores. As long as the loop runs, other threads may call only its thread-safe functions, such as post() and
// stop(). Most other calls fail an assertion (see assert_here). Between runs, one thread at a time may use the loop. A
// loop inside an asio::io_context belongs to the thread that runs the context. After the context's run() returns, the
// loop stays with that thread until another thread runs the context or the context's stopped() is true.
//
// On io_uring, only the thread that ran the loop first may run it again (errc::wrong_thread). Another thread may
// destroy the loop's streams and listeners, and then the loop, but any output not yet passed to the kernel is lost. A
// forked child can only destroy a loop; doing so does not affect the parent. For loops inside an asio::io_context, see
// asio/asio_driver.hpp. The library raises no SIGPIPE, and installs signal handlers only in until_signal().
#pragma once

#include <phoenix/net/background.hpp>
#include <phoenix/net/detail/branch.hpp>
#include <phoenix/net/detail/post_queue.hpp>
#include <phoenix/net/detail/strand_list.hpp>
#include <phoenix/net/detail/timer_queue.hpp>
#include <phoenix/net/driver.hpp>
#include <phoenix/net/log.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <initializer_list>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace phoenix::net {

// --- Options.

enum class driver_kind : std::uint8_t {
    automatic, ///< io_uring if the build and the kernel support it, otherwise Asio
    uring,     ///< io_uring; an error if it is not available
    asio,      ///< Asio, with an io_context that belongs to the loop
};

struct loop_options {
    driver_kind driver = driver_kind::automatic;
    log_options log = {};
    /// Called on the loop's thread if a task started by loop::spawn throws. The exception is also logged. Not called
    /// for errc::canceled after a stop. May run during the loop's destruction.
    std::function<void(const std::exception_ptr& error)> on_task_failure = {};
    /// Capacity of the queue of calls from other threads; 2 to 1'048'576, rounded up to a power of two.
    std::size_t post_capacity = 1024;
    /// Number of steps after which a turn ends, and the loop looks at its sockets, posts and timers again; 1 to
    /// 1'000'000. A step is an await, whether or not it suspends, a datagram, or 4 KiB that are sent at once. Once the
    /// budget is spent, even awaits that could continue let other coroutines run first. Writes that are only copied do
    /// not count: stream_options::write_limit_bytes bounds them.
    std::uint32_t inline_budget = 256;
    /// Number of receive buffers, shared by all streams of the loop; 2 to 32'768, a power of two. Only for io_uring.
    std::uint32_t receive_buffers = 256;
    /// Size of a receive buffer; 1 KiB to 1 MiB. Buffers take physical memory on first use, in pages of up to 2 MiB.
    std::uint32_t receive_buffer_bytes = 32 * 1024;
    /// Size of the blocks in which streams gather small writes; 1 KiB to 1 MiB.
    std::uint32_t write_block_bytes = 64 * 1024;
    /// Size of io_uring's submission queue; 8 to 32'768, rounded up to a power of two. The completion queue
    /// is eight times as large, but has at most 65'536 entries.
    std::uint32_t ring_entries = 512;
    /// Time for which an idle loop keeps checking for events before it sleeps; 0 to 24 h. Waking a sleeping CPU takes
    /// longer than handling a small message, so polling lowers the latency. But as long as the gaps between events are
    /// shorter than this time, the loop keeps a CPU busy, so give it a CPU of its own. Has no effect inside an
    /// io_context or a simulator. docs/reference/performance.md has measurements.
    std::chrono::nanoseconds busy_poll{0};
    /// The CPU to which loop::run() pins its thread while running; 0 to 1023. run() throws errc::invalid_options if
    /// the process may not use that CPU. The loop's threads for files, name lookups and offload() are not pinned, but
    /// threads started by your tasks inherit the pinning.
    std::optional<unsigned> cpu = std::nullopt;
    /// Maximum number of threads for offload(); 1 to 1024. They are started on demand, and end with the loop.
    std::uint32_t offload_threads = 4;

    /// Throws errc::invalid_options with the field, its value and the accepted values.
    void validate() const;
};

// --- The choice of a driver.

/// Creates the driver for `options.driver`. Throws std::system_error if it is not available.
/// driver_kind::automatic tries io_uring first. If the kernel refuses, a warning is logged and Asio is used.
[[nodiscard]] std::unique_ptr<driver> make_default_driver(const loop_options& options, logger& log);

/// Creates the io_uring driver.
/// Throws std::system_error if io_uring is missing (ENOSYS) or forbidden (EPERM), if the kernel is older than Linux 6.1
/// (EINVAL), or if the limit on memory (ENOMEM) or on descriptors (EMFILE) is too low. The message suggests a fix.
[[nodiscard]] std::unique_ptr<driver> make_uring_driver(const loop_options& options = loop_options());

namespace detail {

/// Explains why setting up a ring failed with the given `errno`, and how to fix the problem.
[[nodiscard]] std::string explain_ring_refusal(int error);

} // namespace detail

// --- The loop.

class histogram;

namespace detail {
class remote_queue;
}

struct loop_statistics {
    std::uint64_t turns = 0;
    std::uint64_t operations = 0;
    std::uint64_t inline_completions = 0;
    std::uint64_t posts = 0;
};

class loop {
public:
    /// Throws std::system_error if the options are invalid or the requested driver is not available.
    explicit loop(loop_options options = loop_options());

    /// Uses the given driver, such as one inside an asio::io_context (asio/asio_driver.hpp).
    explicit loop(std::unique_ptr<driver> backend, loop_options options = loop_options());

    loop(const loop&) = delete;
    loop& operator=(const loop&) = delete;

    /// Cancels all tasks and runs the loop until they have ended. Every stream, listener and file must already be
    /// destroyed, or be owned by one of these tasks. May be called on any thread if no thread runs the loop.
    ~loop();

    /// Runs the loop until `work` has ended, and returns its result or throws its exception. stop() cancels `work`:
    /// run() then returns normally for a task<void>, and throws errc::canceled for other tasks. Spawned tasks that have
    /// not ended continue in the next run. Throws errc::wrong_thread if the loop uses io_uring and another thread ran
    /// it first, and errc::loop_after_fork in a forked child.
    template <class T>
    T run(task<T> work) {
        detail::branch<T> main(std::move(work), *this);
        run_main(
            [](void* branch, detail::completion& at_end) {
                return static_cast<detail::branch<T>*>(branch)->start(at_end);
            },
            &main, main.own_strand());
        if constexpr (std::is_void_v<T>) {
            if (main_was_stopped_ && is_cancellation(main.result().error())) {
                return;
            }
        }
        return main.result().take();
    }

    template <class F>
        requires(!detail::is_task<std::remove_cvref_t<F>>)
    void run(F&&) {
        static_assert(detail::is_task<F>, "run takes a task: call the lambda, run(f())");
    }

    /// Starts a task that belongs to the loop. The task is cancelled by stop() or ~loop(). Exceptions are logged.
    void spawn(task<> work);

    template <class F>
        requires(!std::convertible_to<F, task<>>)
    void spawn(F&& work) {
        roots_.spawn(std::forward<F>(work)); // fails a static_assert that explains the mistake
    }

    /// Cancels the task of run() and all spawned tasks; run() returns when they have ended. If the loop is not running,
    /// this stops the next run. Thread-safe. With io_uring, stop() may also be called in a signal handler.
    void stop() noexcept;

    /// Calls `function()` on the loop's thread. Calls posted by the same thread run in order. Exceptions are logged. If
    /// the queue is full (loop_options::post_capacity), other threads wait until the loop has run some calls: use
    /// try_post() if the loop may not be running. The loop's destructor may drop queued calls. Thread-safe.
    template <class F>
    void post(F function) {
        if (on_own_thread()) {
            make_ready(*new queued_call<F>(std::move(function), this));
            return;
        }
        auto postable = detail::make_deferrable(std::move(function));
        while (!posts_.try_push(postable)) {
            wait_for_room();
        }
        wake_if_sleeping();
    }

    /// Like post(), but if the queue is full, drops `function` and returns false.
    template <class F>
    [[nodiscard]] bool try_post(F function) {
        if (on_own_thread()) {
            make_ready(*new queued_call<F>(std::move(function), this));
            return true;
        }
        auto postable = detail::make_deferrable(std::move(function));
        const bool pushed = posts_.try_push(postable);
        wake_if_sleeping();
        return pushed;
    }

    /// The current time. The clock is read once in each turn (iteration) of the loop, or on each call while the loop
    /// does not run. sleep_for() and with_deadline() ignore this cached time: they count from the moment of the await.
    [[nodiscard]] monotonic_time now() noexcept {
        if (!now_is_fresh_) {
            now_ = driver_->now();
            now_is_fresh_ = polling_;
        }
        return now_;
    }

    [[nodiscard]] wall_time wall_now() noexcept { return driver_->wall_now(); }

    /// Returns 64 random bits for jitter and sampling, but not for secrets.
    [[nodiscard]] std::uint64_t random() noexcept { return driver_->random(); }

    /// Fills `out` with random bytes for keys and nonces. Throws std::system_error.
    void random_bytes(std::span<std::byte> out) { driver_->random_bytes(out); }

    /// "uring", "asio" or "sim".
    [[nodiscard]] std::string_view driver_name() const noexcept { return driver_->capabilities().name; }

    /// In a simulation, returns true at random; otherwise, always false. Lets tests take rare but valid paths, such as
    /// a small buffer or a late flush. `site` names the place in the code.
    [[nodiscard]] bool buggify(std::string_view site) { return driver_->buggify(site); }

    /// Logs a message with this loop's time (log.hpp).
    void log(log_level level, std::string_view component, std::string_view key, std::string_view message,
             std::span<const log_field> fields);

    void log(log_level level, std::string_view component, std::string_view key, std::string_view message,
             std::initializer_list<log_field> fields = {}) {
        log(level, component, key, message, std::span(fields.begin(), fields.size()));
    }

    [[nodiscard]] logger& log_messages() noexcept { return logger_; }

    /// Frees this thread's cached write buffers and coroutine frames. Useful after a load peak. With io_uring, most
    /// receive buffers are freed too, each after its next use. Buffers are allocated again on demand.
    void release_memory() noexcept;

    [[nodiscard]] const loop_statistics& statistics() const noexcept { return statistics_; }

    /// The time for background work in each turn: see background.hpp.
    [[nodiscard]] background_budget& background() noexcept { return background_; }

    /// Describes each task that has started and not ended: what it awaits, and its coroutines, innermost first, with
    /// the lines of their pending co_await. Equal stacks are counted, and the most frequent comes first. The text is
    /// for people, and its format may change. Call this on the loop's thread or between runs. Can throw bad_alloc.
    [[nodiscard]] std::string dump_tasks() const;

    /// Records the CPU time of each turn in `into`, in nanoseconds. Pass null to stop recording. Time in the kernel
    /// counts, but time spent asleep or preempted does not. A loop inside an asio::io_context does not count the
    /// context's own work. Costs a system call per turn. `into` must stay alive until the recording stops.
    void measure_turns(histogram* into) noexcept;

    [[nodiscard]] const loop_options& options() const noexcept { return options_; }

    /// True on the thread that runs the loop. Thread-safe.
    [[nodiscard]] bool on_own_thread() const noexcept {
        return thread_.load(std::memory_order_relaxed) == &detail::thread_frames;
    }

    /// True if another thread runs the loop. Thread-safe.
    [[nodiscard]] bool runs_elsewhere() const noexcept {
        const void* const runner = thread_.load(std::memory_order_relaxed);
        return runner != nullptr && runner != &detail::thread_frames;
    }

    /// Fails an assertion if the loop belongs to another thread. Usually costs a load and a comparison.
    void assert_here() const noexcept {
        if (last_thread_.load(std::memory_order_relaxed) != &detail::thread_frames) [[unlikely]] {
            assert_at_rest();
        }
    }

    // --- For awaiters and drivers ---

    [[nodiscard]] driver& backend() noexcept { return *driver_; }

    /// Submits an operation to the driver. Returns true if the operation is done and the caller need not suspend. Once
    /// this turn's `inline_budget` is used up, even finished operations are queued, so that other coroutines run first.
    [[nodiscard]] bool submit(op& operation) noexcept {
        PHOENIX_ASSERT(operation.is_settled(), "an operation was submitted while it is in progress",
                       operation.kind, operation.state);
        ++statistics_.operations;
        if (!driver_->submit(operation)) {
            return false;
        }
        if (take_inline_budget()) {
            spend(extra_steps(operation));
            return true;
        }
        operation.state = op_state::in_flight;
        complete(operation);
        return false;
    }

    void cancel(op& operation) noexcept { driver_->cancel(operation); }

    /// Called by the driver when an operation has ended. Queues the operation, so that the loop runs its callback.
    void complete(op& operation) noexcept {
        PHOENIX_ASSERT(operation.state != op_state::completed && !operation.is_settled(),
                       "a driver completed an operation twice, or one that it did not have", operation.kind,
                       operation.state);
        operation.state = op_state::completed;
        ready_.push(operation);
    }

    /// Called by the driver inside cancel() if the operation ends immediately. The result is -ECANCELED.
    void complete_cancelled(op& operation) noexcept {
        PHOENIX_ASSERT(operation.state != op_state::completed && !operation.is_settled(),
                       "a driver cancelled an operation that it did not have", operation.kind,
                       operation.state);
        operation.result = -ECANCELED;
        operation.state = op_state::completed;
        make_ready(operation);
    }

    void make_ready(runnable& item) noexcept {
        ready_.push(item);
        if (host_is_idle_) [[unlikely]] {
            wake_host();
        }
    }

    /// Like make_ready(), but `item` overtakes all that is ready already.
    void make_ready_first(runnable& item) noexcept {
        ready_.push_front(item);
        if (host_is_idle_) [[unlikely]] {
            wake_host();
        }
    }

    /// Runs `item` once, after the ready coroutines and before the driver's next turn. Streams use this to send output.
    void at_end_of_turn(runnable& item) noexcept {
        end_of_turn_.push(item);
        if (host_is_idle_) [[unlikely]] {
            wake_host();
        }
    }

    /// Makes the next turn check for events without waiting. Needed if a coroutine waits for an eager send (see
    /// send_op::eager), because the completion of such a send does not wake the loop.
    void do_not_wait() noexcept { next_turn_polls_ = true; }

    /// Reports that input has probably arrived for an operation that was just submitted. Overdue timers wait for it.
    void expect_input() noexcept { expects_input_ = true; }

    /// Called by the driver at the end of a driver::collect_input() that has returned false.
    void input_collected() noexcept { is_collecting_ = false; }

    /// True while timers are due, but wait for input that has arrived.
    [[nodiscard]] bool has_overdue_timers() const noexcept { return overdue_at_.has_value(); }

    /// True while overdue timers wait for the input of a long pause. A reader that limits its work in each turn should
    /// not do so then, or the messages behind its backlog would lose to their deadlines.
    [[nodiscard]] bool is_after_pause() const noexcept { return overdue_at_ && pause_ >= long_pause; }

    /// Counts an await that does not suspend. Returns false if loop_options::inline_budget is used up in this turn.
    [[nodiscard]] bool take_inline_budget() noexcept {
        if (inline_budget_ == 0) {
            return false;
        }
        --inline_budget_;
        ++statistics_.inline_completions;
        return true;
    }

    /// Like take_inline_budget(), for a read of input that is already in memory. Overdue timers wait only for a few
    /// rounds, so a reader then gets several steps in each: a message that has arrived may take many small reads.
    [[nodiscard]] bool take_read_budget() noexcept {
        constexpr std::uint8_t reads_per_round = 32;
        return take_inline_budget() || (has_overdue_timers() && ++overdue_reads_ % reads_per_round != 0);
    }

    void arm(timer& item, monotonic_time deadline) {
        assert_here();
        timers_.arm(item, deadline);
        if (host_is_idle_) [[unlikely]] {
            wake_host();
        }
    }

    void disarm(timer& item) noexcept { timers_.disarm(item); }

    /// Runs one turn. A hosted driver (driver_capabilities::hosted) calls this on completions, timers and wake().
    void poll() noexcept;

    /// A function for the ready queue of `owner`. It deletes itself when it has run, and logs an exception.
    template <class F>
    class queued_call final : public runnable, public detail::pooled {
    public:
        queued_call(F function, loop* owner)
            : runnable(&call), function_(std::move(function)), owner_(owner) {}

    private:
        static void call(runnable& self) noexcept {
            const std::unique_ptr<queued_call> here(static_cast<queued_call*>(&self));
            if (!here->owner_->drops_calls_) {
                here->owner_->guarded([](void* function) { (*static_cast<F*>(function))(); },
                                      &here->function_);
            }
        }

        F function_;
        loop* owner_;
    };

    /// The thread-safe counterpart of make_ready(). See detail/remote_queue.hpp.
    [[nodiscard]] const std::shared_ptr<detail::remote_queue>& remote_ready() const noexcept {
        return remote_ready_;
    }

    /// Counts a closed stream or listener that the driver still uses. ~loop() waits until the count is 0.
    void linger_begins() noexcept { ++lingering_; }

    void linger_ended() noexcept {
        PHOENIX_ASSERT(lingering_ > 0, "each abandoned stream or listener ends once", lingering_);
        --lingering_;
    }

    /// Registers a task that runs under shielded(). stop() does not cancel such a task. But if the driver can no longer
    /// run, the task could wait forever, so the loop's destructor cancels it.
    void shield_begins(strand& shielded) noexcept {
        shielded.is_shielded_ = true;
        if (ignores_shields_) {
            shielded.request_stop();
        }
    }

    /// Cancels all tasks that run under shielded(), now or later. Call this only if their waits can no longer end.
    void stop_shielded() noexcept {
        ignores_shields_ = true;
        strands_.stop_shielded();
    }

    /// The number of closed streams that only wait for their peers. The streams keep it up to date.
    [[nodiscard]] std::size_t& lingering_streams() noexcept { return lingering_streams_; }

    /// The memory that closed streams hold for output that the kernel has not taken, in bytes.
    [[nodiscard]] std::size_t& lingering_bytes() noexcept { return lingering_bytes_; }

    /// False if only closed streams and listeners could still keep the loop, or the io_context around it, from ending.
    [[nodiscard]] bool has_tasks() const noexcept {
        return !destroying_ && (main_strand_ != nullptr || !roots_.empty());
    }

    [[nodiscard]] bool is_at_rest() const noexcept { return roots_.empty() && lingering_ == 0; }

    /// Counts a stream, listener or file until the driver has finished with it. Such objects must not outlive the loop.
    void owned_begins() noexcept { ++owned_; }

    void owned_ended() noexcept {
        PHOENIX_ASSERT(owned_ > 0, "each stream, listener and file of a loop ends once", owned_);
        --owned_;
    }

    /// Returns a pooled block of options().write_block_bytes.
    [[nodiscard]] std::byte* take_write_block();
    void give_write_block(std::byte* block) noexcept;

    [[nodiscard]] static bool is_cancellation(const std::exception_ptr& error) noexcept;

    /// The exceptions that detail::to_exception() has made for this loop's tasks.
    [[nodiscard]] std::vector<detail::failure>& known_failures() noexcept { return known_failures_; }

    /// A shared pointer to a pointer to this loop. The loop's destructor sets the inner pointer to null.
    [[nodiscard]] const std::shared_ptr<const loop*>& lifeline() const noexcept { return lifeline_; }

private:
    friend class scope;
    friend class detail::remote_queue;
    friend class detail::strand_list;

    using start_function = bool (*)(void* branch, detail::completion& at_end);

    /// The cost of an operation that has ended at once, beyond the step for its await.
    [[nodiscard]] static std::size_t extra_steps(const op& ended) noexcept {
        constexpr std::size_t bytes_per_step = 4096;
        if (ended.result <= 1) {
            return 0;
        }
        const auto count = static_cast<std::size_t>(ended.result);
        return ended.kind == op_kind::send_to ? count - 1
               : ended.kind == op_kind::send  ? count / bytes_per_step
                                              : 0;
    }

    void spend(std::size_t steps) noexcept { inline_budget_ -= std::min(inline_budget_, steps); }

    void assert_at_rest() const noexcept;
    void take_thread() noexcept;
    void release_write_blocks() noexcept;
    void run_main(start_function start, void* branch, strand& main);
    void drive(bool (*is_over)(const void*), const void* subject);
    void work() noexcept;
    void finish_turn();
    /// Handles the input that has arrived, and fires the overdue timers. Stops early if the driver is still collecting.
    void catch_up() noexcept;
    void give_up_where_lost() noexcept;
    void wait();
    /// Polls the driver for at most loop_options::busy_poll. Returns true if there is work or if `deadline` has passed.
    [[nodiscard]] bool poll_busily(monotonic_time deadline);
    void run_round() noexcept;
    void drain_posts() noexcept;
    void begin_turn() noexcept;
    void record_turn() noexcept;
    void apply_stop() noexcept;
    void guarded(void (*call)(void*), void* argument) noexcept;
    void root_failed(const std::exception_ptr& error) noexcept;
    void roots_emptied() noexcept;
    void wait_for_room() noexcept;
    void wake_if_sleeping() noexcept;
    void wake_host() noexcept;
    [[nodiscard]] bool has_remote_work() const noexcept;
    [[nodiscard]] bool prepare_to_sleep() noexcept;
    [[nodiscard]] bool may_catch_up() const noexcept;

    static constexpr nanoseconds long_pause = std::chrono::milliseconds(100);

    loop_options options_;
    logger logger_;
    std::unique_ptr<driver> driver_;

    run_queue ready_;
    run_queue end_of_turn_;
    bool now_is_fresh_ = false;
    bool next_turn_polls_ = false;
    bool host_is_idle_ = false;
    bool polling_ = false;
    bool drops_calls_ = false;
    bool expects_input_ = false;
    bool is_collecting_ = false;
    std::uint8_t overdue_reads_ = 0;
    std::size_t inline_budget_ = 0;
    // The time at which timers were found to be due, until they have fired, the time for which the loop had not looked
    // at its timers by then, and the rounds that have run since.
    std::optional<monotonic_time> overdue_at_;
    nanoseconds pause_{0};
    int catch_up_rounds_ = 0;
    monotonic_time now_{};
    timer_queue timers_;
    loop_statistics statistics_;
    background_budget background_{*this};
    // Null unless turns are measured. `turn_began_` is the thread's CPU time at the beginning of this turn.
    histogram* turn_times_ = nullptr;
    nanoseconds turn_began_{0};

    detail::strand_list strands_;
    scope roots_;
    strand* main_strand_ = nullptr;
    bool main_was_stopped_ = false;
    std::size_t lingering_ = 0;
    std::size_t lingering_streams_ = 0;
    std::size_t lingering_bytes_ = 0;
    std::size_t owned_ = 0;
    bool destroying_ = false;
    // True if the loop is destroyed on a thread where its driver cannot run. Timers then fire immediately.
    bool gave_up_ = false;
    bool ignores_shields_ = false;
    std::vector<std::byte*> write_blocks_;

    // The loop's current thread and its most recent thread. Each is identified by the address of its thread_frames.
    std::atomic<const void*> thread_{nullptr};
    std::atomic<const void*> last_thread_{nullptr};
    const std::shared_ptr<const loop*> lifeline_;
    std::atomic<bool> sleeping_{true};
    std::atomic<bool> stop_requested_{false};
    const std::shared_ptr<detail::remote_queue> remote_ready_;
    detail::post_queue posts_;

    std::vector<detail::failure> known_failures_;
};

class this_loop_awaiter {
public:
    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
        found_ = &awaiting.promise().current_strand().owner();
        return false;
    }

    [[nodiscard]] loop& await_resume() const noexcept { return *found_; }

private:
    loop* found_ = nullptr;
};

/// Returns the loop that runs the awaiting coroutine. Does not suspend.
///
///   loop& here = co_await this_loop();
[[nodiscard]] inline this_loop_awaiter this_loop() noexcept {
    return this_loop_awaiter();
}

} // namespace phoenix::net
