#include <phoenix/net/error.hpp>
#include <phoenix/net/sim/world.hpp>

#include "sim/sim_driver.hpp"
#include "sim/world_core.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <functional>
#include <system_error>
#include <utility>

namespace phoenix::net::sim {

node::node(world_core& around, node_number number, program runs, loop_options options)
    : around_(around), number_(number), program_(std::move(runs)), options_(adapted(std::move(options))) {
    start();
}

node::~node() {
    if (is_up()) {
        end(ending::killed);
    }
}

void node::start() {
    comes_back_ = false;
    starts_anew_ = is_ending_ || is_over_;
    if (is_up()) {
        return;
    }
    machine& own = around_.at_machine(number_);
    own.continue_clock(around_.now());
    if (!std::exchange(own.has_power, true)) {
        own.uptime_offset += world_core::first_time - own.own_time(around_.now());
    }
    // Pauses and slow reading affected only the previous process.
    own.pauses.end_all();
    own.blocked_until = {};
    own.slow_reader.end_all();
    ++own.starts;
    auto backend = std::make_unique<sim_driver>(around_, number_);
    driver_ = backend.get();
    around_.tell({.what = happening::started, .node = number_, .number = own.starts});
    loop_ = std::make_unique<loop>(std::move(backend), options_);
    around_.open_links_to(number_);
    if (program_) {
        try {
            loop_->spawn(run_to_end(program_(*this)));
        } catch (...) {
            // The program threw before it returned a task.
            fail(std::current_exception());
        }
    }
}

void node::end(ending kind, bool by_itself) {
    around_.tell({.what = kind == ending::killed       ? happening::killed
                          : kind == ending::lost_power ? happening::lost_power
                                                       : happening::stopped,
                  .node = number_});
    if (kind == ending::lost_power) {
        around_.lose_power(number_);
    }
    if (kind != ending::stopped) {
        driver_->end_process();
    }
    starts_anew_ = by_itself && starts_anew_;
    if (std::exchange(is_ending_, true)) {
        // An outer call of end() is still destroying the loop, and will finish the cleanup.
        return;
    }
    // `loop_.reset()` would set the pointer to null first, but tasks may still call here() while they unwind.
    delete loop_.get();
    static_cast<void>(loop_.release());
    driver_ = nullptr;
    is_ending_ = is_over_ = false;
    if (starts_anew_) {
        start();
    }
}

bool node::take_signal(int signal) {
    net::detail::signal_source& signals = *driver_->own_signals();
    if (!signals.handled.test(static_cast<std::size_t>(signal))) {
        return false;
    }
    signals.inbox.add(signal);
    signals.arrived.set();
    return true;
}

loop_options node::silent() {
    loop_options options;
    options.log.sink = nullptr;
    return options;
}

void node::fail(const std::exception_ptr& error) {
    if (!driver_->runs_here()) {
        // The process was killed, so its errors have no effect.
        return;
    }
    std::string why = message_of(error);
    around_.tell({.what = happening::failed, .node = number_, .text = why});
    if (around_.options().restart_after > nanoseconds(0)) {
        crash();
    } else if (failure_.empty()) {
        failure_ = std::move(why);
    }
}

task<> node::run_to_end(task<> program) {
    try {
        co_await std::move(program);
    } catch (const std::system_error& e) {
        if (!is_canceled(e.code())) {
            throw;
        }
    }
    if (is_ending_) {
        co_return;
    }
    is_over_ = true;
    loop_->stop();
    driver_->when_at_rest([this] { end_soon([this] { end(ending::stopped, true); }); });
}

void node::crash() {
    end_soon([this] {
        ++around_.counted().crashes;
        end(ending::crashed);
        comes_back_ = true;
        at(around_.now() + around_.options().restart_after, [this, process = starts()] {
            if (starts() == process && comes_back_) {
                start();
            }
        });
    });
}

void node::end_soon(std::function<void()> action) {
    // The process ends in a separate event, since the program may return while start() still uses the loop.
    at(around_.now(), [this, process = starts(), action = std::move(action)] {
        if (is_up() && !is_ending_ && starts() == process) {
            action();
        }
    });
}

void node::at(monotonic_time when, std::function<void()> what) {
    around_.at(when, [this, what = std::move(what)] { around_.when_over(what); });
}

loop_options node::adapted(loop_options options) {
    options.on_task_failure = [this,
                               own = std::move(options.on_task_failure)](const std::exception_ptr& error) {
        fail(error);
        if (own) {
            own(error);
        }
    };
    if (around_.keeps_journal()) {
        journal(options.log);
    }
    return options;
}

void node::journal(log_options& options) {
    if (!options.sink) {
        // Without a sink, the log goes only to the journal, so everything can be logged.
        options.level = log_level::trace;
        options.messages_per_window = std::max(options.messages_per_window, 10'000U);
    }
    options.sink = [this, own = std::move(options.sink)](const log_record& record) {
        if (own) {
            own(record);
        }
        const std::string text =
            fmt::format("{} {}: {}", to_string(record.level), record.component, record.message);
        around_.tell({.what = happening::logged, .node = number_, .text = text});
    };
}

loop& node::here() noexcept {
    PHOENIX_ASSERT(is_up(), "a simulated node that is down has no loop: check is_up() first", number_);
    return *loop_;
}

endpoint node::address() const noexcept {
    return sim_driver::address_of(number_, 0);
}

void node::block_for(nanoseconds time) {
    monotonic_time& until = around_.at_machine(number_).blocked_until;
    until = later(std::max(until, around_.now()), time);
    around_.begin_spell(number_, &machine::pauses, until - around_.now());
}

void node::note(std::string_view text) const {
    around_.tell({.what = happening::note, .node = number_, .text = text});
}

bool node::is_busy() const noexcept {
    return is_up() && driver_->is_busy();
}

std::uint32_t node::starts() const noexcept {
    return around_.at_machine(number_).starts;
}

} // namespace phoenix::net::sim
