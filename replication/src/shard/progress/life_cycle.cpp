#include "shard/progress/life_cycle.hpp"

#include <phoenix/config.hpp>

#include "base/options_check.hpp"

namespace phoenix::replication {

using codec::node_phase;

void life_cycle_options::validate() const {
    loading.validate();
    constexpr options_check expect("node_options", "life.");
    expect(handover_max >= net::nanoseconds(0), "handover_max", "no less than zero");
}

life_cycle::life_cycle(ack_exchange& acks, const life_cycle_options& options)
    : acks_(acks), options_(options) {
    options_.validate();
    acks_.set_phase(node_phase::loading);
}

void life_cycle::begin(net::monotonic_time now) {
    if (phase() == node_phase::loading) {
        loading_.emplace(acks_, options_.loading, now);
    }
    check();
}

void life_cycle::load_again(net::monotonic_time now) {
    suspend();
    begin(now);
}

void life_cycle::suspend() {
    acks_.set_phase(node_phase::loading);
    loading_.reset();
    check();
}

void life_cycle::set_has_data(bool has_data) {
    evidence_.reset();
    if (!has_data) {
        evidence_.emplace(acks_);
    }
}

void life_cycle::check() const noexcept {
    PHOENIX_ASSERT(!loading_ || phase() == node_phase::loading, "a node loads before it opens", phase());
    PHOENIX_ASSERT(handover_.has_value() == (phase() == node_phase::stopping),
                   "only a stopping node hands over", phase(), is_over_);
    PHOENIX_ASSERT(handover_ || !is_over_, "a process ends after its handover", phase(), is_over_);
}

void life_cycle::link_down(link_id link) {
    const auto found = acks_.links().find(link);
    if (found == acks_.links().end()) {
        return;
    }
    if (evidence_) {
        evidence_->observe(found->second);
    }
    if (loading_) {
        loading_->link_down(found->second);
    }
    if (handover_) {
        handover_->link_down(found->second);
    }
    check();
}

bool life_cycle::take_turn(net::monotonic_time now) noexcept {
    awaits_turn_ = now < next_turn_;
    if (!awaits_turn_) {
        next_turn_ = net::later(now, acks_.pace().turn());
    }
    return !awaits_turn_;
}

bool life_cycle::advance(net::monotonic_time now, const named_peers& named, bool needs_open_peer,
                         std::string_view unheard) {
    awaited_ = loading_ && evidence_ ? evidence_->update(unheard) : std::string();
    const bool lacks_evidence = !awaited_.empty() && !options_.starts_leniently;
    if (loading_ && loading_->is_done(now, named, needs_open_peer, lacks_evidence)) {
        PHOENIX_ASSERT(!lacks_evidence, "a node without data opens only on evidence");
        skipped_peers_ = loading_->stalls().stalled();
        evidence_.reset();
        loading_.reset();
        acks_.set_phase(node_phase::open);
    } else if (handover_ && !is_over_ && handover_->is_done(now, named)) {
        is_over_ = true;
    } else {
        return false;
    }
    check();
    return true;
}

void life_cycle::stop(net::monotonic_time now, bool has_leftovers) {
    if (phase() == node_phase::stopping) {
        return;
    }
    loading_.reset();
    acks_.set_phase(node_phase::stopping);
    handover_.emplace(acks_, met_, now, options_.handover_max, has_leftovers);
    check();
}

void life_cycle::leftovers_published() {
    if (handover_) {
        handover_->leftovers_published();
    }
}

std::uint64_t life_cycle::undelivered() const {
    return handover_ ? handover_->undelivered() : 0;
}

net::monotonic_time life_cycle::next() const noexcept {
    if (awaits_turn_) {
        return next_turn_;
    }
    if (loading_) {
        return loading_->next();
    }
    return handover_ && !is_over_ ? handover_->next() : net::no_deadline;
}

} // namespace phoenix::replication
