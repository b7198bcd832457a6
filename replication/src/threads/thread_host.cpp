#include "threads/thread_host.hpp"

#include <phoenix/net/detail/branch.hpp>
#include <phoenix/net/detail/remote_queue.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "node/node_impl.hpp"

#include <fmt/format.h>

#include <algorithm>

#include <pthread.h>

namespace phoenix::replication::detail {

namespace {

/// The time after which the loop gets a turn for its other work.
constexpr std::chrono::microseconds job_slice(500);
/// The pause while another thread is in the middle of handing over work.
constexpr std::chrono::microseconds handover_pause(50);
/// The pause while a peer exceeds delta_options::lag_max. Unlike node::throttle(), polling also notices a stop.
constexpr std::chrono::milliseconds throttle_pause(1);
/// Failed writes are remembered for this many threads. The oldest threads have probably ended.
constexpr std::size_t failed_threads_max = 65'536;

[[nodiscard]] std::exception_ptr to_exception(const result<>& failure) {
    return std::make_exception_ptr(std::system_error(failure.error, failure.reason));
}

void log_callback_failure(net::loop& loop) noexcept {
    loop.log(net::log_level::error, threads_component, "callback_failed",
             "a callback failed: " + net::message_of(std::current_exception()));
}

/// Carries a stop to a task's loop. Unlike loop::post(), it never waits for room, which would be a deadlock: the loop
/// waits for a running stop_callback when the task ends.
class remote_stop final : public net::runnable {
public:
    explicit remote_stop(net::strand& stopped) noexcept : runnable(&arrive), target(&stopped) {}

    /// Null once the task has ended.
    net::strand* target;
    /// Keeps this object alive while it is in the loop's queue.
    std::shared_ptr<remote_stop> queued;

private:
    static void arrive(runnable& item) noexcept {
        const std::shared_ptr<remote_stop> request = std::move(static_cast<remote_stop&>(item).queued);
        if (request->target != nullptr) {
            request->target->request_stop();
        }
    }
};

[[nodiscard]] net::task<> run_until_stop(net::task<> work, std::stop_token stop) {
    net::loop& loop = co_await net::this_loop();
    net::detail::branch_awaiter<void> running(std::move(work), loop);
    const auto request = std::make_shared<remote_stop>(running.own_strand());
    const scope_exit at_end([&request] { request->target = nullptr; });
    const std::stop_callback on_stop(stop, [&loop, &request] {
        request->queued = request;
        loop.remote_ready()->push(*request);
    });
    co_await running;
    running.result().take();
}

} // namespace

/// Permission to hand over work, which is granted until a stop begins, and never in a forked child.
class thread_host::entry {
public:
    // The first check keeps refused threads from holding up the stop.
    explicit entry(thread_host& host) noexcept
        : host_(host), is_counted_(!host.is_closed_ && !host.is_forked()) {
        if (is_counted_) {
            ++host_.entered_;
            is_granted_ = !host_.is_closed_;
        }
    }

    entry(const entry&) = delete;
    entry& operator=(const entry&) = delete;

    ~entry() {
        if (is_counted_) {
            --host_.entered_;
        }
    }

    explicit operator bool() const noexcept { return is_granted_; }

private:
    thread_host& host_;
    const bool is_counted_;
    bool is_granted_ = false;
};

thread_host::thread_host(thread_options options)
    : options_(std::move(options)), queue_(options_.queue_capacity), increments_(queue_.capacity()) {}

// --- Starting and stopping.

void thread_host::start(const node_factory& make_node) {
    std::promise<void> started;
    std::future<void> has_started = started.get_future();
    std::promise<void> ended;
    ended_ = ended.get_future();
    {
        const net::without_signals masked;
        thread_ =
            std::thread([this, &make_node, started = std::move(started), ended = std::move(ended)]() mutable {
                run(make_node, started);
                ended.set_value();
            });
    }
    has_started.wait();
    if (loop_ == nullptr) {
        thread_.join();
    }
    has_started.get();
}

void thread_host::run(const node_factory& make_node, std::promise<void>& started) {
    ::pthread_setname_np(::pthread_self(), "phoenix-node");
    own_thread_ = thread_number();
    // The loop's destructor may still run a posted signal.
    net::event has_work;
    std::optional<net::loop> loop;
    std::unique_ptr<node> owned;
    std::optional<view_host> views;
    const scope_exit at_end([&] {
        if (views) {
            release_handles(*loop, *owned);
        }
    });
    try {
        owned = make_node(loop.emplace(options_.loop));
        views.emplace(*loop, *owned, domain_, options_.view_backlog_max);
        if (options_.before_run) {
            options_.before_run(*owned);
        }
    } catch (...) {
        return started.set_exception(std::current_exception());
    }
    loop_ = &*loop;
    has_work_ = &has_work;
    node_ = owned.get();
    views_ = &*views;
    started.set_value();

    try {
        loop->run(net::with_scope(&serve, this));
    } catch (...) {
        domain_->failure = std::current_exception();
        domain_->has_failed = true;
        loop->log(net::log_level::error, threads_component, "node_failed",
                  "the node has failed: " + net::message_of(domain_->failure));
    }
    refuse_rest();
    views->finish();
}

net::task<> thread_host::serve(net::scope& children, thread_host* host) {
    children.spawn(host->run_node());
    children.spawn(host->views_->run());
    // A sibling of the node, so that a shielded task cannot keep the node from stopping at the end of the grace.
    children.spawn(net::with_scope(&serve_background, host));
    // Calls may rely on an active node::run().
    co_await net::next_turn();
    co_await net::with_scope(&serve_calls, host);
}

net::task<> thread_host::serve_calls(net::scope& tasks, thread_host* host) {
    host->tasks_ = &tasks;
    const scope_exit at_end([host] { host->tasks_ = nullptr; });
    // Otherwise, an update would start from an empty object, and replace the value on the disk.
    co_await net::when_any(host->until_directory_read(), host->until_idle_stop());
    co_await host->pump();
    if (host->background_ != nullptr) {
        host->background_->cancel();
    }
    const net::monotonic_time deadline = net::later(host->loop_->now(), host->options_.stop_grace);
    while (host->running_tasks() > 0 && host->loop_->now() < deadline) {
        co_await net::sleep_for(std::chrono::milliseconds(1));
    }
}

net::task<> thread_host::until_directory_read() {
    try {
        co_await node_access::impl(*node_).until_directory_read();
        co_return;
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
    }
    // The error of node::run() says more, and ends this task.
    co_await net::sleep_until(net::no_deadline);
}

net::task<> thread_host::until_idle_stop() {
    while (!is_closed_) {
        has_work_->reset();
        is_signalled_ = false;
        if (!is_closed_) {
            co_await has_work_->wait();
        }
    }
    while (entered_ != 0) {
        co_await net::sleep_for(handover_pause);
    }
    if (queue_.size() > 0 || !increments_.empty()) {
        // A directory is read in the end, but a guest may never reach the members.
        const bool is_guest = node_->admin().options().is_guest;
        const net::monotonic_time limit =
            is_guest ? net::later(loop_->now(), options_.stop_grace) : net::no_deadline;
        co_await net::sleep_until(limit);
    }
}

net::task<> thread_host::serve_background(net::scope& tasks, thread_host* host) {
    host->background_ = &tasks;
    const scope_exit at_end([host] { host->background_ = nullptr; });
    net::event never;
    co_await never.wait();
}

net::task<> thread_host::run_node() {
    const scope_exit at_end([this] {
        // A shielded task could wait for an acknowledgement that no longer comes.
        if (background_tasks_ > 0) {
            loop_->stop_shielded();
        }
    });
    co_await node_->run();
}

std::size_t thread_host::running_tasks() const noexcept {
    return tasks_->size() + background_tasks_;
}

void thread_host::refuse_rest() {
    increments_.close();
    is_closed_ = true;
    while (entered_ != 0) {
        std::this_thread::sleep_for(handover_pause);
    }
    while (!queue_.empty()) {
        queue_.run_one();
    }
    for (const std::uint64_t last = increments_.round() + 1;; std::this_thread::sleep_for(handover_pause)) {
        collect();
        if (increments_.is_complete(last)) {
            break;
        }
    }
    for (const auto& [position, each] : sums_) {
        execute(each);
    }
    take_requests();
    for (; !waiting_.empty(); waiting_.pop_front()) {
        waiting_.front().second();
    }
}

void thread_host::release_handles(net::loop& loop, node& owner) noexcept {
    while (!subscriptions_.empty()) {
        unsubscribe(subscriptions_.begin()->first);
    }
    try {
        if (options_.after_run) {
            options_.after_run(owner);
        }
    } catch (...) {
        log_callback_failure(loop);
    }
}

void thread_host::request_stop() noexcept {
    if (const entry granted{*this}) {
        increments_.close();
        is_closed_ = true;
        signal();
    }
}

void thread_host::stop() {
    expect_other_thread("stopping a node_thread");
    request_stop();
    ended_.wait();
    if (domain_->has_failed) {
        std::rethrow_exception(domain_->failure);
    }
    if (task_failure_ != nullptr) {
        std::rethrow_exception(task_failure_);
    }
}

void thread_host::join() noexcept {
    if (is_forked()) {
        leaked_ = shared_from_this();
        return;
    }
    PHOENIX_ASSERT(thread_number() != own_thread_,
                   "a node_thread is destroyed by another thread than its own");
    request_stop();
    thread_.join();
}

// --- Handing over work.

void thread_host::signal() noexcept {
    if (!is_signalled_ && !is_signalled_.exchange(true)) {
        loop_->post([this] { has_work_->set(); });
    }
}

result<> thread_host::refusal() const {
    return domain_->refusal();
}

bool thread_host::is_own_thread() const noexcept {
    return thread_number() == own_thread_;
}

void thread_host::expect_other_thread(std::string_view action) const {
    if (is_forked()) {
        refusal().throw_if_failed();
    }
    if (is_own_thread()) {
        throw_error(
            errc::invalid_request,
            fmt::format("{}: expected another thread than the node's, which would wait for itself", action));
    }
}

template <class Work>
result<> thread_host::enqueue(Work& work) {
    const entry granted(*this);
    if (!granted) {
        return refusal();
    }
    if (increments_.may_have_own()) {
        needs_increments_ = true;
    }
    if (!queue_.try_push(work)) {
        return result<>::rejected(errc::overloaded,
                                  fmt::format("{} calls and writes wait for the node "
                                              "(thread_options::queue_capacity): flush() waits for room",
                                              queue_.capacity()));
    }
    increments_.advance(queue_.pushed());
    signal();
    return {};
}

result<> thread_host::submit(std::unique_ptr<call_job> call) {
    call_job& unanswered = *call;
    auto work = [this, call = std::move(call)]() mutable {
        execute(std::move(call));
    };
    result<> queued = enqueue(work);
    if (!queued) {
        unanswered.answer(to_exception(queued));
    }
    return queued;
}

result<> thread_host::submit(std::unique_ptr<write_job> write) {
    auto work = [this, write = std::move(write), thread = thread_number()] {
        execute(write->key, thread, [&] { write->run(*node_); });
    };
    return enqueue(work);
}

result<> thread_host::submit(std::string_view key, const increment& added) {
    using status = increment_buffer::status;
    const status buffered = is_forked() ? status::closed : increments_.add(key, added);
    if (buffered == status::closed) {
        return refusal();
    }
    if (buffered == status::full) {
        const auto apply = [added](node& owner, const std::string& name) {
            added.apply(owner, name, added);
        };
        return submit(std::unique_ptr<write_job>(new typed_write(std::string(key), apply)));
    }
    if (buffered == status::added_first && !is_collecting_) {
        if (const entry granted{*this}) {
            signal();
        }
    }
    return {};
}

bool thread_host::ask(request work) {
    const entry granted(*this);
    if (granted) {
        {
            const std::lock_guard lock(mutex_);
            requests_.push_back(std::move(work));
        }
        has_requests_ = true;
        signal();
    }
    return static_cast<bool>(granted);
}

void thread_host::ask_and_wait(const request& work) {
    const auto task = std::make_shared<std::packaged_task<void()>>([&] {
        if (tasks_ == nullptr) {
            refusal().throw_if_failed();
        }
        work();
    });
    std::future<void> done = task->get_future();
    if (!ask([task] { (*task)(); })) {
        refusal().throw_if_failed();
    }
    done.get();
}

bool thread_host::wait_for_views(net::nanoseconds timeout) {
    const auto shown = std::make_shared<std::promise<void>>();
    std::shared_future<void> done = shown->get_future();
    if (!ask([this, shown] { views_->flush([shown] { shown->set_value(); }); })) {
        done = ended_;
    }
    // A longer time could overflow the clock.
    return done.wait_for(std::min<net::nanoseconds>(timeout, std::chrono::years(100))) ==
           std::future_status::ready;
}

result<> thread_host::flush(net::nanoseconds timeout) {
    if (is_forked()) {
        return refusal();
    }
    expect_other_thread("flushing writes");
    if (!wait_for_views(timeout)) {
        return result<>::unknown(net::errc::timed_out,
                                 "the writes are still queued, or a view does not show them yet");
    }
    const std::lock_guard lock(mutex_);
    const std::uint64_t thread = thread_number();
    const auto failed = write_failures_.extract(thread);
    if (thread <= forgotten_up_to_) {
        failures_of(thread) = {};
        if (failed.empty()) {
            return result<>::unknown(errc::limit_exceeded,
                                     "writes of so many threads have failed that those of this thread may be "
                                     "forgotten: see the log, and let each thread flush() before it ends");
        }
    }
    if (failed.empty()) {
        return {};
    }
    auto& [first, count] = failed.mapped();
    first.reason += count > 1 ? fmt::format(" (the first of {} failed writes)", count) : "";
    return first;
}

thread_host::write_failures& thread_host::failures_of(std::uint64_t thread) {
    if (write_failures_.size() >= failed_threads_max && !write_failures_.contains(thread)) {
        forgotten_up_to_ = std::max(forgotten_up_to_, write_failures_.begin()->first);
        write_failures_.erase(write_failures_.begin());
    }
    return write_failures_[thread];
}

void thread_host::wait_until_caught_up() {
    expect_other_thread("waiting until the node has caught up");
    const auto wait = [](node& owner) {
        return owner.caught_up();
    };
    const auto promise = std::make_shared<std::promise<void>>();
    std::future<void> caught_up = promise->get_future();
    try {
        if (!ask([this, wait, promise] {
                execute(std::unique_ptr<call_job>(new typed_call(wait, std::move(*promise))));
            })) {
            refusal().throw_if_failed();
        }
        caught_up.get();
    } catch (const std::system_error& e) {
        if (e.code() == errc::overloaded) {
            throw;
        }
        stop();
        refusal().throw_if_failed();
    }
    static_cast<void>(wait_for_views(net::nanoseconds::max()));
}

std::shared_ptr<const view_state> thread_host::open_view(view_source source) {
    expect_other_thread("opening a view");
    // A pin that outlives both its view and the node has no owner that could free it, so its state is leaked.
    const std::shared_ptr<publisher::target> view(new publisher::target(domain_),
                                                  [](publisher::target* unused) {
                                                      if (!unused->has_pins()) {
                                                          delete unused;
                                                      }
                                                  });
    std::future<void> opened = view->opened.get_future();
    // The readers have a reference count of their own, from which the node learns that they are gone.
    const std::shared_ptr<const view_state> readers(std::make_shared<std::shared_ptr<view_state>>(view),
                                                    view.get());
    ask_and_wait([&] { views_->open(view, readers, std::move(source)); });
    opened.get();
    if (is_closed_) {
        // The node may have ended before it had read its directory.
        refusal().throw_if_failed();
    }
    return readers;
}

subscription thread_host::subscribe(const std::function<subscription(node&)>& start) {
    expect_other_thread("subscribing through a node_thread");
    std::uint64_t number = 0;
    ask_and_wait([&] {
        number = ++last_subscription_;
        subscriptions_.emplace(number, start(*node_));
    });
    return subscription(std::shared_ptr<void>(&subscriptions_, [weak = weak_from_this(), number](void*) {
        if (const std::shared_ptr<thread_host> host = weak.lock(); host != nullptr && !host->is_forked()) {
            host->unsubscribe(number);
        }
    }));
}

void thread_host::unsubscribe(std::uint64_t number) noexcept {
    const auto end = [&] {
        // The callback may own further subscriptions, so it is destroyed outside the map.
        const auto ended = subscriptions_.extract(number);
    };
    if (is_own_thread()) {
        return end();
    }
    try {
        ask_and_wait(end);
    } catch (const std::system_error&) {
        ended_.wait();
    }
}

// --- Carrying out work.

net::task<> thread_host::pump() {
    net::event_timer timer(*loop_, *has_work_);
    net::monotonic_time next_collection = loop_->now();
    // The first round of increments that began after the last work was accepted.
    std::optional<std::uint64_t> last_round;
    for (;;) {
        has_work_->reset();
        is_signalled_ = false;
        if (!last_round && is_closed_ && entered_ == 0) {
            last_round = increments_.round() + 1;
        }
        take_requests();
        // The end is read first, so that the flag and the round below cover all increments that precede these jobs.
        const std::uint64_t end = queue_.pushed();
        const bool is_needed = needs_increments_.exchange(false);
        const std::uint64_t round = increments_.round() + 1;
        bool has_collected = false;
        if (is_needed || last_round || !waiting_.empty() || loop_->now() >= next_collection) {
            has_collected = collect();
        }
        while (is_needed && !increments_.is_complete(round)) {
            co_await net::sleep_for(handover_pause);
            has_collected = collect() || has_collected;
        }
        // Sums beyond the end wait for a later job, whose signal causes another pass.
        co_await drain(end);
        for (; !waiting_.empty() && increments_.is_complete(waiting_.front().first); waiting_.pop_front()) {
            waiting_.front().second();
        }
        if (last_round && increments_.is_complete(*last_round)) {
            co_return;
        }

        const net::monotonic_time now = loop_->now();
        next_collection = has_collected ? net::later(now, options_.increment_interval) : next_collection;
        // Either a writer sees that the flag is clear, or the check below sees its increment.
        is_collecting_ = now < next_collection;
        if (is_closed_ || !waiting_.empty() || (!is_collecting_ && !increments_.empty())) {
            timer.set(net::later(now, handover_pause));
        } else {
            timer.set(is_collecting_ ? next_collection : net::no_deadline);
        }
        co_await has_work_->wait();
    }
}

void thread_host::take_requests() {
    if (has_requests_.exchange(false)) {
        const std::lock_guard lock(mutex_);
        for (request& each : requests_) {
            waiting_.emplace_back(increments_.round() + 1, std::move(each));
        }
        requests_.clear();
    }
}

bool thread_host::collect() {
    std::vector<increment_buffer::sum> taken = increments_.take();
    for (increment_buffer::sum& each : taken) {
        const std::uint64_t position = each.position;
        sums_.emplace_hint(sums_.end(), position, std::move(each));
    }
    return !taken.empty();
}

net::task<> thread_host::drain(std::uint64_t end) {
    for (;;) {
        for (; !sums_.empty() && sums_.begin()->first <= queue_.begun(); sums_.erase(sums_.begin())) {
            while (is_slice_over()) {
                co_await net::next_turn();
            }
            execute(sums_.begin()->second);
        }
        if (queue_.begun() == end) {
            co_return;
        }
        while (queue_.empty()) {
            co_await net::sleep_for(handover_pause);
        }
        while (is_slice_over()) {
            co_await net::next_turn();
        }
        while (node_->admin().is_throttled() && !is_closed_) {
            co_await net::sleep_for(throttle_pause);
        }
        const std::size_t tasks = running_tasks();
        queue_.run_one();
        if (running_tasks() > tasks) {
            // The new task begins before the next job.
            co_await net::yield();
        }
    }
}

bool thread_host::is_slice_over() noexcept {
    const net::monotonic_time now = loop_->backend().now();
    if (std::exchange(turn_, loop_->now()) != loop_->now()) {
        slice_end_ = now + job_slice;
    }
    return now > slice_end_;
}

void thread_host::execute(std::unique_ptr<call_job> call) {
    std::exception_ptr error;
    std::optional<net::task<>> rest;
    net::scope* const tasks = call->is_background ? background_ : tasks_;
    try {
        if (tasks_ == nullptr || tasks == nullptr) {
            refusal().throw_if_failed();
        } else if (call->stop.stop_requested()) {
            net::throw_error(net::errc::canceled, "the call was cancelled before it began");
        } else if (call->returns_task() && running_tasks() >= queue_.capacity()) {
            throw_error(errc::overloaded, fmt::format("{} tasks are running (thread_options::queue_capacity)",
                                                      running_tasks()));
        }
        rest = call->run(*node_);
        if (rest && call->stop.stop_possible()) {
            rest.emplace(run_until_stop(*std::exchange(rest, std::nullopt), call->stop));
        }
    } catch (...) {
        error = std::current_exception();
    }
    if (rest) {
        const bool is_background = call->is_background;
        tasks->spawn(finish(std::move(call), *std::move(rest)));
        background_tasks_ += is_background ? 1 : 0;
    } else {
        answer(*call, std::move(error));
    }
}

net::task<> thread_host::finish(std::unique_ptr<call_job> call, net::task<> rest) {
    std::exception_ptr error;
    try {
        // The task's frame may refer to the function, so it must be gone before the answer.
        net::task<> running = std::move(rest);
        co_await std::move(running);
    } catch (...) {
        error = std::current_exception();
    }
    if (call->is_background) {
        --background_tasks_;
        if (background_ != nullptr && background_->is_cancelled() && net::loop::is_cancellation(error)) {
            error = nullptr;
        }
    }
    if (tasks_ == nullptr && net::loop::is_cancellation(error)) {
        error =
            to_exception(result<>::unknown(errc::interrupted, "the node has stopped before the task ended"));
    }
    answer(*call, std::move(error));
}

void thread_host::answer(call_job& call, std::exception_ptr error) noexcept {
    try {
        if (call.is_background && error != nullptr) {
            task_failure_ = task_failure_ != nullptr ? task_failure_ : error;
            loop_->log(net::log_level::error, threads_component, "task_failed",
                       "a background task has failed: " + net::message_of(error));
        }
        call.answer(std::move(error));
    } catch (...) {
        log_callback_failure(*loop_);
    }
}

template <class Write>
void thread_host::execute(const std::string& key, std::uint64_t thread, Write write) {
    if (tasks_ == nullptr) {
        return report(key, thread, refusal());
    }
    const std::uint64_t before = detail::node_access::objects(*node_).changes();
    // A function that throws may have made a part of its changes.
    const auto fail = [&](std::error_code error) {
        report(
            key, thread,
            {detail::node_access::objects(*node_).changes() == before ? outcome::rejected : outcome::unknown,
             error, net::message_of(std::current_exception())});
    };
    try {
        write();
    } catch (const std::system_error& e) {
        fail(e.code());
    } catch (...) {
        fail(errc::handler_failed);
    }
}

void thread_host::execute(const increment_buffer::sum& sum) {
    execute(sum.key, sum.thread, [&] { sum.total.apply(*node_, sum.key, sum.total); });
}

void thread_host::report(const std::string& key, std::uint64_t thread, const result<>& failure) {
    const std::string text =
        fmt::format("a queued write of {} has failed: {}", quote_key(key), failure.reason);
    loop_->log(net::log_level::warning, threads_component, "write_failed", text);
    {
        const std::lock_guard lock(mutex_);
        if (write_failures& failed = failures_of(thread); failed.count++ == 0) {
            failed.first = {failure.outcome, failure.error, text};
        }
    }
    try {
        if (options_.on_write_failure) {
            options_.on_write_failure(key, failure);
        }
    } catch (...) {
        log_callback_failure(*loop_);
    }
}

} // namespace phoenix::replication::detail
