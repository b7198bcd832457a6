#include <phoenix/net/loop.hpp>

#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/detail/exception_in.hpp>
#include <phoenix/net/detail/failure.hpp>
#include <phoenix/net/detail/remote_queue.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/metrics.hpp>

#include "kernel/machine.hpp"

#include <algorithm>
#include <exception>
#include <string>

#include <sched.h>

namespace phoenix::net {

namespace {

// The rounds for which overdue timers wait. Input needs two rounds to reach its reader, and one for each task that
// passes it on. Without a limit, one busy socket would stop the timers.
constexpr int usual_catch_up_rounds = 16;

// More input gathers in a longer pause, so each such period beyond loop::long_pause adds a round. An ordinary
// preemption adds none. The maximum is enough to empty a receive buffer of 6 MiB in blocks of the default size.
constexpr nanoseconds pause_per_round = std::chrono::milliseconds(4);
constexpr int catch_up_rounds_max = 512;

constexpr std::size_t kept_write_blocks = 256;

loop_options validated(loop_options options) {
    options.validate();
    return options;
}

/// False for the timer of next_turn(), and for others that allow hardly any sleep.
[[nodiscard]] bool is_far_off(monotonic_time deadline, monotonic_time now) noexcept {
    return deadline > later(now, background_budget::usual);
}

} // namespace

loop::loop(loop_options options) : loop(nullptr, std::move(options)) {}

loop::loop(std::unique_ptr<driver> backend, loop_options options)
    : options_(validated(std::move(options))), logger_(options_.log), driver_(std::move(backend)),
      roots_(*this), lifeline_(std::make_shared<const loop*>(this)),
      remote_ready_(std::make_shared<detail::remote_queue>(*this)), posts_(options_.post_capacity) {
    roots_.is_root_ = true;
    if (driver_ == nullptr) {
        driver_ = make_default_driver(options_, logger_);
    }
    write_blocks_.reserve(kept_write_blocks);
    driver_->bind(*this);
    host_is_idle_ = driver_->capabilities().hosted;
}

loop::~loop() {
    PHOENIX_ASSERT(!polling_ || !driver_->is_usable(),
                   "a loop was destroyed by a task or call that runs on it: "
                   "call stop(), and destroy the loop when run() has returned");
    *lifeline_ = nullptr;
    destroying_ = true;
    take_thread();
    polling_ = true;
    host_is_idle_ = false;
    if (driver_->is_usable()) {
        give_up_where_lost();
        roots_.cancel();
        drive([](const void* self) { return static_cast<const loop*>(self)->is_at_rest(); }, this);
        PHOENIX_ASSERT(owned_ == 0, "a stream, a listener or a file outlives its loop: destroy the loop last",
                       owned_);
        remote_ready_->close();
        remote_ready_->move_to(ready_);
    } else {
        // In a forked child, the tasks belong to the parent and must not run.
        roots_.abandon();
        ready_.clear();
        end_of_turn_.clear();
    }
    // Delete the posted calls that are left, without calling their functions.
    drops_calls_ = true;
    while (!ready_.empty()) {
        ready_.pop().run();
    }
    // Not reset(): it would set `driver_` to null before the driver's destructor stops the threads that use it.
    delete driver_.get();
    static_cast<void>(driver_.release());
    release_write_blocks();
}

void loop::assert_at_rest() const noexcept {
    const bool was_run = last_thread_.load(std::memory_order_relaxed) != nullptr;
    const bool is_used_elsewhere = runs_elsewhere() || (was_run && driver_->may_run_elsewhere());
    // A forked child may destroy the loop on any thread: the thread that ran it exists only in the parent.
    PHOENIX_ASSERT(
        !is_used_elsewhere || !driver_->is_usable(),
        "a loop, or something that belongs to it, was used on another thread than its own: use loop::post");
}

void loop::take_thread() noexcept {
    thread_.store(&detail::thread_frames, std::memory_order_relaxed);
    last_thread_.store(&detail::thread_frames, std::memory_order_relaxed);
}

void loop::spawn(task<> work) {
    if (roots_.empty()) {
        driver_->hold(true);
    }
    roots_.spawn(std::move(work));
}

void loop::stop() noexcept {
    stop_requested_.store(true);
    driver_->wake();
}

void loop::run_main(start_function start, void* branch, strand& main) {
    class main_completion : public detail::completion {
    public:
        main_completion() noexcept : completion(&set) {}

        bool ended = false;

    private:
        static void set(completion& self) noexcept { static_cast<main_completion&>(self).ended = true; }
    };

    if (!driver_->is_usable()) {
        throw_error(errc::loop_after_fork,
                    "this loop belongs to the parent process: create a new loop after fork");
    }
    if (!driver_->runs_here()) {
        throw_error(errc::wrong_thread,
                    "another thread ran this loop first: run it there, or create a loop for each thread");
    }
    PHOENIX_ASSERT(main_strand_ == nullptr && !polling_,
                   "loop::run was called while the loop runs: await the task, or spawn it");
    const cpu_pin pinned(options_.cpu);
    polling_ = true;
    // If the driver cannot run here, this throws before any task has begun.
    try {
        driver_->turn(monotonic_time::min());
    } catch (...) {
        polling_ = false;
        throw;
    }
    main_completion at_end;
    main_strand_ = &main;
    main_was_stopped_ = false;
    take_thread();
    host_is_idle_ = false;
    roots_.cancelled_ = false;
    begin_turn();
    at_end.ended = start(branch, at_end);
    drive([](const void* ended) { return *static_cast<const bool*>(ended); }, &at_end.ended);
    do {
        if (stop_requested_.exchange(false)) {
            main_was_stopped_ = true;
            roots_.cancel();
        }
        if (main_was_stopped_) {
            drive([](const void* roots) { return static_cast<const scope*>(roots)->empty(); }, &roots_);
        }
        // The first turn submits the last output, and the second turn closes descriptors.
        for (int i = 0; i < 2; ++i) {
            next_turn_polls_ = true;
            wait();
            finish_turn();
        }
        // Spawned tasks may have called stop() in these turns.
    } while (stop_requested_.load() || (main_was_stopped_ && !roots_.empty()));
    main_strand_ = nullptr;
    roots_.cancelled_ = false;
    polling_ = false;
    now_is_fresh_ = false;
    thread_.store(nullptr, std::memory_order_relaxed);
    if (driver_->capabilities().hosted) {
        // Spawned tasks continue whenever this loop's host (an asio::io_context or a simulator) runs.
        host_is_idle_ = true;
        driver_->wake();
    }
}

void loop::drive(bool (*is_over)(const void*), const void* subject) {
    finish_turn();
    while (!is_over(subject)) {
        wait();
        finish_turn();
    }
}

void loop::finish_turn() {
    work();
    while (is_collecting_) [[unlikely]] {
        driver_->turn(monotonic_time::min());
        work();
    }
}

[[gnu::always_inline]] inline void loop::run_round() noexcept {
    // All that is ready runs, whatever the budget. Otherwise, the queue could grow faster than the turns shorten it.
    const std::size_t count = ready_.size();
    for (std::size_t left = count; left > 0; --left) {
        ready_.pop().run();
    }
    spend(count);
}

void loop::work() noexcept {
    if (overdue_at_) [[unlikely]] {
        catch_up();
        if (is_collecting_) {
            return;
        }
    }
    do {
        run_round();
        if (ready_.empty() || inline_budget_ == 0) {
            // A send of gathered output may finish immediately, and wake coroutines for another round.
            while (!end_of_turn_.empty()) {
                end_of_turn_.pop().run();
            }
        }
    } while (!ready_.empty() && inline_budget_ > 0);
}

bool loop::may_catch_up() const noexcept {
    const int extra_rounds = catch_up_rounds_ - usual_catch_up_rounds;
    // A slow catch-up counts as a pause of the next one. With half the time, each is shorter than the one before.
    return extra_rounds < 0 || (catch_up_rounds_ < catch_up_rounds_max &&
                                extra_rounds < (pause_ - long_pause) / pause_per_round &&
                                driver_->now() - *overdue_at_ < pause_ / 2);
}

void loop::catch_up() noexcept {
    for (; is_collecting_ || may_catch_up(); ++catch_up_rounds_) {
        if (!is_collecting_ && std::exchange(expects_input_, false)) {
            is_collecting_ = !driver_->collect_input();
        }
        if (is_collecting_) {
            return;
        }
        if (ready_.empty()) {
            break;
        }
        run_round();
    }
    inline_budget_ = options_.inline_budget;
    timers_.expire(*std::exchange(overdue_at_, std::nullopt));
}

void loop::give_up_where_lost() noexcept {
    if (!gave_up_ && !driver_->runs_here()) {
        gave_up_ = true;
        driver_->give_up();
        stop_shielded();
    }
}

void loop::wait() {
    if (destroying_) [[unlikely]] {
        // In a simulation, a process can be killed while it destroys this loop. The driver can then no longer run.
        give_up_where_lost();
    }
    monotonic_time deadline = timers_.next_deadline();
    const bool has_work = next_turn_polls_ || !ready_.empty() || (gave_up_ && !timers_.empty());
    if (turn_times_ != nullptr) [[unlikely]] {
        record_turn();
    }
    ++statistics_.turns;
    if (background_.stopped_ > 0 && !background_.was_idle_ && !has_work) [[unlikely]] {
        background_.was_idle_ = is_far_off(deadline, driver_->now());
    }
    if (has_work || options_.busy_poll == nanoseconds(0) || !poll_busily(deadline)) {
        if (has_work || !prepare_to_sleep()) {
            deadline = monotonic_time::min();
        }
        driver_->turn(deadline);
        sleeping_.store(false, std::memory_order_relaxed);
    }
    begin_turn();
}

bool loop::poll_busily(monotonic_time deadline) {
    if (driver_->capabilities().hosted || destroying_) {
        return false;
    }
    // The loop does not count as sleeping, so other threads need no system call to wake it.
    sleeping_.store(false, std::memory_order_relaxed);
    const monotonic_time give_up = later(driver_->now(), options_.busy_poll);
    for (;;) {
        driver_->turn(monotonic_time::min());
        if (!ready_.empty() || !end_of_turn_.empty() || has_remote_work()) {
            return true;
        }
        if (const monotonic_time now = driver_->now(); now >= std::min(deadline, give_up)) {
            return now >= deadline;
        }
    }
}

void loop::begin_turn() noexcept {
    PHOENIX_ASSERT(polling_, "a turn begins inside run() or poll()");
    now_is_fresh_ = false;
    // A hosted loop gets here again if its turn was interrupted by the collection of input.
    if (!overdue_at_) [[likely]] {
        next_turn_polls_ = false;
        // Without timers, the clock is not read, so the beginning of such a turn is unknown.
        const monotonic_time previous_turn = std::exchange(now_, no_deadline);
        if (!timers_.empty() && (gave_up_ || timers_.next_deadline() <= now())) {
            // The clock is read before the input is collected, since the thread may stand still at any point. The
            // budget is renewed only when the timers fire, so that a busy task does not delay them by a second budget.
            overdue_at_ = gave_up_ ? no_deadline : now();
            const monotonic_time since =
                previous_turn != no_deadline ? previous_turn : timers_.next_deadline();
            pause_ = gave_up_ ? nanoseconds(0) : *overdue_at_ - std::max(since, monotonic_time());
            timers_.close_at(*overdue_at_);
            catch_up_rounds_ = 0;
            expects_input_ = true;
        } else {
            inline_budget_ = options_.inline_budget;
        }
    }
    if (stop_requested_.load(std::memory_order_relaxed)) [[unlikely]] {
        apply_stop();
    }
    drain_posts();
    if (!remote_ready_->empty()) {
        remote_ready_->move_to(ready_);
    }
}

std::string loop::dump_tasks() const {
    assert_here();
    return strands_.dump();
}

void loop::measure_turns(histogram* into) noexcept {
    assert_here();
    turn_times_ = into;
    turn_began_ = detail::machine::thread_time();
}

void loop::record_turn() noexcept {
    const nanoseconds began = std::exchange(turn_began_, detail::machine::thread_time());
    turn_times_->record(static_cast<std::uint64_t>(std::max(turn_began_ - began, nanoseconds(0)).count()));
}

void loop::apply_stop() noexcept {
    if (main_strand_ != nullptr) {
        if (!stop_requested_.exchange(false)) {
            return;
        }
        main_was_stopped_ = true;
        main_strand_->request_stop();
    } else {
        stop_requested_.store(false);
    }
    roots_.cancel();
    if (roots_.empty()) {
        roots_emptied();
    }
}

void loop::drain_posts() noexcept {
    if (posts_.empty()) [[likely]] {
        return;
    }
    // Later calls wait for the next turn. Otherwise, a thread that posts constantly could starve the sockets.
    for (std::size_t left = posts_.size(); left > 0 && !posts_.empty(); --left) {
        ++statistics_.posts;
        guarded([](void* posts) { static_cast<detail::post_queue*>(posts)->run_one(); }, &posts_);
    }
}

void loop::poll() noexcept {
    if (polling_) {
        return;
    }
    polling_ = true;
    host_is_idle_ = false;
    take_thread();
    sleeping_.store(false, std::memory_order_relaxed);
    statistics_.turns += overdue_at_ ? 0U : 1U;
    if (turn_times_ != nullptr) [[unlikely]] {
        turn_began_ = detail::machine::thread_time();
    }
    begin_turn();
    work();
    if (turn_times_ != nullptr) [[unlikely]] {
        record_turn();
    }
    thread_.store(nullptr, std::memory_order_relaxed);
    polling_ = false;
    now_is_fresh_ = false;
    if (is_collecting_) [[unlikely]] {
        return; // the driver polls the loop when it is done
    }
    if (next_turn_polls_ || !ready_.empty() || !prepare_to_sleep()) {
        driver_->wake();
        return;
    }
    if (background_.stopped_ > 0 && !background_.was_idle_) [[unlikely]] {
        background_.was_idle_ = is_far_off(timers_.next_deadline(), driver_->now());
    }
    host_is_idle_ = true;
    driver_->arm(timers_.next_deadline());
}

bool loop::has_remote_work() const noexcept {
    return !posts_.empty() || !remote_ready_->empty() || stop_requested_.load();
}

bool loop::prepare_to_sleep() noexcept {
    // This thread writes `sleeping_`, then reads `posts_`. A posting thread writes `posts_`, then reads `sleeping_`.
    // The accesses are sequentially consistent, so at least one thread sees the other's write.
    sleeping_.store(true);
    if (!has_remote_work()) {
        return true;
    }
    sleeping_.store(false, std::memory_order_relaxed);
    return false;
}

void loop::wake_if_sleeping() noexcept {
    if (sleeping_.load() && sleeping_.exchange(false)) {
        driver_->wake();
    }
}

void loop::wake_host() noexcept {
    host_is_idle_ = false;
    driver_->wake();
}

void loop::wait_for_room() noexcept {
    if (driver_->is_host_thread()) {
        // Waiting would deadlock, since this thread runs the host (Asio or a simulator). Run the loop to make room.
        poll();
        return;
    }
    wake_if_sleeping();
    ::sched_yield();
}

void loop::guarded(void (*call)(void*), void* argument) noexcept {
    try {
        call(argument);
    } catch (...) {
        const std::string what = message_of(std::current_exception());
        log(log_level::error, "net.loop", "post_threw", "a posted call threw an exception: " + what);
    }
}

void loop::root_failed(const std::exception_ptr& error) noexcept {
    log(log_level::error, "net.loop", "task_threw", "a spawned task failed: " + message_of(error));
    if (!options_.on_task_failure) {
        return;
    }
    try {
        options_.on_task_failure(error);
    } catch (...) {
        log(log_level::error, "net.loop", "callback_threw",
            "on_task_failure threw an exception: " + message_of(std::current_exception()));
    }
}

void loop::roots_emptied() noexcept {
    // After a stop, `cancelled_` also cancels newly spawned tasks. Now that no spawned task is left, clear the flag,
    // unless run() or the destructor is still active.
    roots_.cancelled_ = destroying_ || (roots_.cancelled_ && main_strand_ != nullptr);
    driver_->hold(false);
}

void loop::log(log_level level, std::string_view component, std::string_view key, std::string_view message,
               std::span<const log_field> fields) {
    if (logger_.enabled(level)) {
        logger_.log(level, component, key, now(), message, driver_->wall_now(), fields);
    }
}

void loop::release_memory() noexcept {
    assert_here();
    release_write_blocks();
    detail::release_frames();
    driver_->release_memory();
}

void loop::release_write_blocks() noexcept {
    for (std::byte* const block : write_blocks_) {
        ::operator delete(block);
    }
    write_blocks_.clear();
}

std::byte* loop::take_write_block() {
    if (write_blocks_.empty()) {
        return static_cast<std::byte*>(::operator new(options_.write_block_bytes));
    }
    std::byte* const block = write_blocks_.back();
    write_blocks_.pop_back();
    return block;
}

void loop::give_write_block(std::byte* block) noexcept {
    PHOENIX_ASSERT(block != nullptr, "a returned block is not null", write_blocks_.size());
    if (write_blocks_.size() < kept_write_blocks) {
        write_blocks_.push_back(block);
    } else {
        ::operator delete(block);
    }
}

bool loop::is_cancellation(const std::exception_ptr& error) noexcept {
    const auto* const found = detail::exception_in<std::system_error>(error);
    return found != nullptr && is_canceled(found->code());
}

} // namespace phoenix::net
