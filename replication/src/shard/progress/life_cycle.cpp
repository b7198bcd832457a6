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
    if (phase() == node_phase::loading && !std::holds_alternative<held>(stage_)) {
        stage_.emplace<loading>(acks_, options_.loading, now);
    }
    check();
}

void life_cycle::load_again(net::monotonic_time now) {
    suspend();
    begin(now);
}

void life_cycle::suspend() {
    PHOENIX_ASSERT(phase() != node_phase::stopping, "a node that stops does not load again");
    acks_.set_phase(node_phase::loading);
    if (!std::holds_alternative<held>(stage_)) {
        stage_.emplace<suspended>();
    }
}

void life_cycle::hold() noexcept {
    stage_.emplace<held>();
    awaits_turn_ = false;
    check();
}

void life_cycle::release(net::monotonic_time now) {
    if (std::holds_alternative<held>(stage_)) {
        stage_.emplace<loading>(acks_, options_.loading, now);
    }
}

void life_cycle::set_has_data(bool has_data) {
    if (has_data) {
        evidence_.reset();
    } else {
        evidence_.emplace(acks_);
    }
}

void life_cycle::check() const noexcept {
    PHOENIX_ASSERT(std::holds_alternative<open>(stage_) == (phase() == node_phase::open) &&
                       std::holds_alternative<handover>(stage_) == (phase() == node_phase::stopping),
                   "peers are told the phase of the stage", phase(), stage_.index());
}

void life_cycle::link_down(link_id link) {
    const auto found = acks_.links().find(link);
    if (found == acks_.links().end()) {
        return;
    }
    if (evidence_) {
        evidence_->observe(found->second);
    }
    if (loading* const load = std::get_if<loading>(&stage_)) {
        load->link_down(found->second);
    } else if (handover* const stopping = std::get_if<handover>(&stage_)) {
        stopping->link_down(found->second);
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
                         std::string_view unheard, const std::function<bool()>& may_open,
                         std::string_view witnesses) {
    loading* const load = std::get_if<loading>(&stage_);
    const handover* const stopping = std::get_if<handover>(&stage_);
    if (load != nullptr && !witnesses.empty()) {
        // Damaged data shows that the cluster is not new, so no peer may conclude that all nodes are empty.
        acks_.set_empty_hops(0);
        awaited_ = witnesses;
    } else {
        awaited_ = load != nullptr && evidence_ ? evidence_->update(unheard) : std::string();
    }
    const bool lacks_evidence = !awaited_.empty() && !options_.starts_leniently;
    if (load != nullptr && load->is_done(now, named, needs_open_peer, lacks_evidence) &&
        (!may_open || may_open())) {
        PHOENIX_ASSERT(!lacks_evidence, "a node without data opens only on evidence");
        skipped_peers_ = load->stalls().stalled();
        evidence_.reset();
        stage_.emplace<open>();
        acks_.set_phase(node_phase::open);
    } else if (stopping != nullptr && !is_over_ && stopping->is_done(now, named)) {
        is_over_ = true;
    } else {
        return false;
    }
    check();
    return true;
}

void life_cycle::stop(net::monotonic_time now) {
    if (phase() == node_phase::stopping) {
        return;
    }
    acks_.set_phase(node_phase::stopping);
    stage_.emplace<handover>(acks_, met_, now, options_.handover_max);
    check();
}

std::uint64_t life_cycle::undelivered() const {
    return phase() == node_phase::stopping ? std::get<handover>(stage_).undelivered() : 0;
}

net::monotonic_time life_cycle::next() const noexcept {
    if (awaits_turn_) {
        return next_turn_;
    }
    if (const loading* const load = std::get_if<loading>(&stage_)) {
        return load->next();
    }
    const handover* const stopping = std::get_if<handover>(&stage_);
    return stopping != nullptr && !is_over_ ? stopping->next() : net::no_deadline;
}

} // namespace phoenix::replication
