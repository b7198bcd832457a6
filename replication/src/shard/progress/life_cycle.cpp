#include "shard/progress/life_cycle.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "base/options_check.hpp"

namespace phoenix::replication {

using codec::node_phase;

void life_cycle_options::validate() const {
    loading.validate();
    constexpr options_check expect("node_options", "life.");
    expect(stop_grace >= net::nanoseconds(0), "stop_grace", "no less than zero");
    expect(handover_max >= net::nanoseconds(0), "handover_max", "no less than zero");
}

life_cycle::life_cycle(net::loop& loop, ack_exchange& acks, life_host& host,
                       const life_cycle_options& options)
    : acks_(acks), host_(host), options_(options),
      steps_host_{
          .loop = loop,
          .ticked = ticked_,
          .may_run =
              [this] { return !is_closed_ && (stage_ != stage::loading || host_.may_finish_loading()); },
          .request_tick = [this] { host_.request_tick(); },
          .report_failure = [this](const std::exception_ptr& failure) { host_.report_failure(failure); }} {
    options_.validate();
    enter(stage::suspended);
}

// --- The procedures.

net::task<> life_cycle::run() {
    return steps_.run([this] { return live(); });
}

net::task<> life_cycle::live() {
    if (stage_ == stage::loading) {
        co_await load();
    } else if (stage_ == stage::handing_over) {
        co_await hand_over();
    }
}

net::task<> life_cycle::load() {
    loading start(acks_, steps_, host_, evidence_, options_);
    loading_ = &start;
    const scope_exit at_end([this] { loading_ = nullptr; });
    const loading_gaps gaps = co_await start.run();
    evidence_.reset();
    enter(stage::open);
    host_.loaded(gaps);
}

net::task<> life_cycle::hand_over() {
    co_await steps_.until([this] { return handover_->is_done(host_.expected_peers()); }, handover_due_);
    enter(stage::over);
    host_.handed_over();
}

// --- Transitions.

void life_cycle::enter(stage next) {
    PHOENIX_ASSERT(stage_ < stage::handing_over || next == stage::over,
                   "a node that stops does not load again", stage_, next);
    stage_ = next;
    if (next != stage::over) {
        acks_.set_phase(next < stage::open    ? node_phase::loading
                        : next == stage::open ? node_phase::open
                                              : node_phase::stopping);
    }
}

void life_cycle::begin() {
    enter(stage::loading);
    steps_.restart();
}

void life_cycle::suspend() {
    enter(stage::suspended);
    steps_.restart();
}

void life_cycle::stop() {
    if (phase() != node_phase::stopping) {
        enter(stage::handing_over);
        handover_.emplace(acks_, met_);
        handover_due_ = net::later(steps_.now(), options_.handover_max);
        steps_.restart();
    }
}

void life_cycle::set_has_data(bool has_data) {
    if (has_data) {
        evidence_.reset();
    } else {
        evidence_.emplace(acks_);
    }
}

// --- Events.

net::monotonic_time life_cycle::take_turn() {
    if (loading_ != nullptr && !steps_host_.may_run()) {
        // The answers so far do not count, since the host has found further peers.
        steps_.restart();
    }
    // Both procedures examine all links, so a node with many links wakes them only once in each turn of its acks.
    if (steps_.now() < next_turn_) {
        return next_turn_;
    }
    next_turn_ = net::later(steps_.now(), acks_.pace().turn());
    ticked_.notify();
    return net::no_deadline;
}

void life_cycle::link_down(link_id link) {
    const auto found = acks_.links().find(link);
    if (found == acks_.links().end()) {
        return;
    }
    if (evidence_) {
        evidence_->observe(found->second);
    }
    if (loading_ != nullptr) {
        loading_->link_down(found->second);
    }
    if (handover_) {
        handover_->link_down(found->second);
    }
}

} // namespace phoenix::replication
