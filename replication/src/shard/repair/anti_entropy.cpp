#include "shard/repair/anti_entropy.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "base/options_check.hpp"
#include "shard/repair/field_element.hpp"
#include "shard/repair/repair_methods.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <iterator>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <utility>

namespace phoenix::replication {

namespace {

/// Returns the value hash that more than half of the copies of an object have, if any. Unknown copies are nullopt.
///
/// If two copies still differ after each was joined into the other, they contradict each other. This can happen if a
/// bit flipped in one copy before that copy was hashed. The copy that most linked nodes have is then considered
/// correct.
[[nodiscard]] std::optional<field_element>
majority_copy(std::span<const std::optional<field_element>> copies) {
    const auto found = std::ranges::find_if(
        copies, [&](const auto& each) { return 2 * std::ranges::count(copies, each) > std::ssize(copies); });
    return found != copies.end() ? *found : std::nullopt;
}

/// Maximum average rate of hashing for comparisons. This rate takes about 2 % of a thread's time. If a round hashes
/// more than the rate allows for one interval, the next rounds are skipped.
constexpr std::uint64_t bytes_per_second = 5'000'000;
/// Delay between a repair and the comparison that verifies it.
constexpr net::nanoseconds until_verification = std::chrono::seconds(1);
/// Number of intervals per thorough round (hourly by default). Such a round also hashes large, changing objects.
constexpr std::uint64_t intervals_per_period = 120;
/// A peer's digest is ignored if the time of its round is more than this far ahead of the local clock.
constexpr std::uint64_t clock_ahead_max_us = 60'000'000;

/// Maximum size of a frame with an answer, unless keys need more. Larger frames would delay others for too long.
constexpr std::uint32_t answer_bytes = 128UL * 1024;

[[nodiscard]] codec::limits limits_of_answers(codec::limits bounds) noexcept {
    bounds.frame_bytes_max =
        std::min(bounds.frame_bytes_max, std::max(answer_bytes, 2 * bounds.key_bytes_max));
    return bounds;
}

} // namespace

anti_entropy::anti_entropy(net::loop& owner, object_store& objects, ack_exchange& others,
                           const change_history& history, rpc_service& calls, const repair_options& options,
                           const codec::limits& frames, std::shared_ptr<const digest256> key,
                           std::size_t admin_bytes_max)
    : objects_(objects), others_(others), options_(options), frames_(frames), wanted_key_(std::move(key)),
      key_(*wanted_key_), full_index_(std::make_shared<shared_index>(owner, objects, key_, options.method)),
      context_(owner, objects, others.others(), history, calls, limits_of_answers(frames),
               [this] { wake_now(); }),
      admin_states_(admin_bytes_max), serving_merkle_(serve<codec::merkle_request>(merkle_method)),
      serving_objects_(serve<codec::object_request>(objects_method)),
      host_{.loop = owner,
            .ticked = changed_,
            .may_run = [] { return true; },
            .request_tick = context_.request_tick,
            .report_failure = [this](std::exception_ptr failure) { failure_ = std::move(failure); }} {
    options_.validate();
}

// --- Rounds.

net::task<> anti_entropy::run_rounds() {
    const procedure::condition has_begun = [this] {
        return is_hashing_;
    };
    for (;;) {
        co_await hashing_.until(has_begun);
        // A later round may begin during this loop. It takes over the work done so far: see begin_round().
        for (std::size_t checked = 0; !full_index_->update(round_changes_) || !check_memory(checked);) {
            context_.busy += hashing_.worked();
            co_await hashing_.yield();
        }
        if (regular_due_ != net::no_deadline) {
            const std::chrono::milliseconds rest((full_index().work() - round_work_) * 1000 /
                                                 bytes_per_second);
            regular_due_ = std::max(regular_due_, next_interval(net::later(hashing_.now(), rest)));
        }
        // The vote on damaged copies needs results from all links, so it uses the previous round's results.
        if (!plan_.partner && digest_ && !digest_->is_pairwise) {
            replace_damaged_copies();
        }
        send_roots();
        context_.busy += hashing_.worked();
    }
}

void anti_entropy::send_roots() {
    const state_index::totals all = full_index().summary();
    digest_ = {round_, all.scope, all.objects, all.root};
    digest_->is_thorough = plan_.is_thorough;
    digest_->is_pairwise = plan_.partner.has_value();
    digest_->checks_memory = plan_.checks_memory;
    // Only now, so that the procedure finishes this round if it is run again after an exception.
    is_hashing_ = false;
    context_.is_hashed = true;
    changed_.notify();
    wake_now();
    std::vector<peer_repair*> partners;
    for (const auto& [id, member] : members_) {
        links_.at(id)->link.notify();
        if (!plan_.partner || plan_.partner == member->peer().node) {
            partners.push_back(member);
        }
    }
    for (peer_repair* const each : partners) {
        // The peer skips all objects whose changes this node has not reported.
        others_.schedule({}, each->peer());
        each->begin_round(*digest_);
    }
    if (std::exchange(offers_busy_, false) && !partners.empty()) {
        offer_busy(std::move(partners));
    }
}

void anti_entropy::receive_digest(net::monotonic_time now, peer_repair& from,
                                  const codec::state_digest& digest) {
    if (digest.round > objects_.wall_time() + clock_ahead_max_us) {
        return;
    }
    from.set_digest(digest);
    const round_plan plan{digest.is_pairwise ? std::optional(from.peer().node) : std::nullopt,
                          digest.is_thorough, digest.checks_memory};
    if (digest.round > round_) {
        begin_round(digest.round, plan);
    } else if (is_hashing_) {
        plan_.include({.partner = plan.partner, .checks_memory = plan.checks_memory});
    } else if (plan_.partner && plan_.partner != from.peer().node) {
        // This peer's round was superseded by a pairwise round with another peer, so a new round is needed.
        schedule_round(now, {.is_thorough = plan.is_thorough, .checks_memory = plan.checks_memory});
    } else if (digest_) {
        from.compare_roots(*digest_);
    }
}

void anti_entropy::offer_busy(std::vector<peer_repair*> ring) {
    // All nodes go equally far around the ring of ids, so each node of a full mesh gets one offer.
    std::ranges::sort(ring, {}, [this](const peer_repair* each) {
        return std::pair(each->peer().node < objects_.self().node, each->peer().node);
    });
    next_busy_ = ring[crdt::detail::mix(round_) % ring.size()]->offer_busy(next_busy_);
}

// --- Links and their tasks.

anti_entropy::linked_peer::linked_peer(anti_entropy& owner, link_id id, const link_peer& peer)
    : described(peer), link(owner.context_, id, peer, owner.index_for(peer)),
      member(peer.is_admin_client() || are_both_guests(owner.objects_.self().node, peer.replica.node)
                 ? nullptr
                 : std::make_unique<peer_repair>(link)),
      server(link, member != nullptr ? &member->comparison() : nullptr, owner.admin_states_) {}

net::task<> anti_entropy::run() {
    return net::with_scope(&host_tasks, this);
}

net::task<> anti_entropy::host_tasks(net::scope& children, anti_entropy* self) {
    self->tasks_ = &children;
    const scope_exit at_end([self] { self->tasks_ = nullptr; });
    children.spawn(self->hashing_.run([self] { return self->run_rounds(); }));
    if (self->options_.scrub_interval > net::nanoseconds(0)) {
        children.spawn(self->scrubbing_.run([self] { return self->scrub(); }));
    }
    for (net::task<>& each : std::exchange(self->unstarted_, {})) {
        children.spawn(std::move(each));
    }
    co_await net::sleep_until(net::no_deadline);
}

net::task<> anti_entropy::run_for(std::shared_ptr<linked_peer> peer, net::task<> work) {
    const scope_exit at_end([&peer] { --peer->tasks; });
    co_await peer->link.supervise(std::move(work));
}

void anti_entropy::spawn(std::shared_ptr<linked_peer> peer, net::task<> work) {
    ++peer->tasks;
    net::task<> owning = run_for(std::move(peer), std::move(work));
    if (tasks_ != nullptr) {
        tasks_->spawn(std::move(owning));
    } else {
        unstarted_.push_back(std::move(owning));
    }
}

template <class Request>
subscription anti_entropy::serve(const wire_method& method) {
    return context_.calls.serve<Request>(method, [this](const rpc_call& call, Request request) {
        const std::shared_ptr<linked_peer>& from = links_.at(call.id.link);
        // A cancelled call stays open until its task has answered. Otherwise, a peer could pile up tasks.
        context_.calls.ignore_cancel(call.id);
        spawn(from, from->server.answer(call.id, std::move(request)));
    });
}

std::span<const codec::frame_kind> anti_entropy::kinds() const noexcept {
    using enum codec::frame_kind;
    static constexpr codec::frame_kind all[] = {state_digest, merkle_end, object_offer};
    return all;
}

void anti_entropy::link_up(net::monotonic_time now, link_id link, const link_peer& peer) {
    follow_key(now);
    const auto added = std::make_shared<linked_peer>(*this, link, peer);
    links_.emplace(link, added);
    if (added->member == nullptr) {
        return;
    }
    members_.emplace(link, added->member.get());
    spawn(added, added->member->run());
    wake_at(now);
    if (regular_due_ == net::no_deadline && options_.interval > net::nanoseconds(0)) {
        regular_due_ = next_interval(now);
        thorough_period_ = period_of(objects_.wall_time());
    }
}

std::shared_ptr<shared_index> anti_entropy::index_for(const link_peer& peer) {
    constexpr std::size_t partial_indexes_max = 8;
    if (!peer.is_client()) {
        return full_index_;
    }
    std::vector<std::uint64_t> types;
    for (const auto& type : objects_.types().all()) {
        if (std::ranges::binary_search(peer.capabilities.types, type->id())) {
            types.push_back(type->id());
        }
    }
    const digest256& key = peer.client_repair_key ? *peer.client_repair_key : key_;
    std::erase_if(partial_indexes_, [](const auto& each) { return each.second.expired(); });
    if (partial_indexes_.size() >= partial_indexes_max && !partial_indexes_.contains({key, types})) {
        types = objects_.types().all() | std::views::transform([](const auto& each) { return each->id(); }) |
                std::ranges::to<std::vector>();
    }
    if (const auto found = partial_indexes_.find({key, types}); found != partial_indexes_.end()) {
        return found->second.lock();
    }
    if (key == key_ && types.size() == objects_.types().all().size()) {
        return full_index_;
    }
    auto index = std::make_shared<shared_index>(context_.loop, objects_, key, options_.method, types);
    partial_indexes_.emplace(std::pair(key, std::move(types)), index);
    return index;
}

void anti_entropy::follow_key(net::monotonic_time now) {
    if (key_ == *wanted_key_) [[likely]] {
        return;
    }
    // A peer's search would go on in the new index, and a call that is left open would block the next one on its link.
    const auto is_comparing = [this](const auto& each) {
        return each.second->comparison().is_open() || links_.at(each.first)->tasks > 1;
    };
    if (is_busy() || std::ranges::any_of(members_, is_comparing)) {
        return;
    }
    key_ = *wanted_key_;
    full_index_ = std::make_shared<shared_index>(context_.loop, objects_, key_, options_.method);
    digest_.reset();
    context_.is_hashed = false;
    round_work_ = 0;
    // Clients keep their indexes, since their keys have not changed.
    for (const link_id id : std::views::keys(members_) | std::ranges::to<std::vector>()) {
        const link_peer peer = links_.at(id)->described;
        link_down(now, id);
        link_up(now, id, peer);
    }
    schedule_round(now, {});
}

void anti_entropy::link_down(net::monotonic_time now, link_id link) noexcept {
    members_.erase(link);
    admin_states_.dequeue(link);
    if (const auto closed = links_.extract(link)) {
        closed.mapped()->link.close();
        wake_at(now);
    }
}

void anti_entropy::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    follow_key(now);
    const auto found = links_.find(link);
    if (found == links_.end()) {
        return;
    }
    wake_at(now);
    peer_repair* const member = found->second->member.get();
    if (member == nullptr) {
        if (frame.kind() != codec::frame_kind::state_digest) {
            throw_error(errc::protocol_violation, "expected only requests from an admin client, found " +
                                                      std::string(codec::to_string(frame.kind())));
        }
        spawn(found->second, found->second->server.describe());
    } else if (frame.kind() == codec::frame_kind::state_digest) {
        receive_digest(now, *member, codec::decode<codec::state_digest>(frame, frames_));
    } else if (frame.kind() == codec::frame_kind::merkle_end) {
        const auto end = codec::decode<codec::merkle_end>(frame, frames_);
        member->comparison().end_search(end.round, {end.bits, end.prefix});
    } else {
        member->receive(codec::decode<codec::object_offer>(frame, frames_));
    }
}

// --- The schedule of rounds.

void anti_entropy::tick(net::monotonic_time now, protocol_output& out) {
    // Called in every turn of the event loop, so the usual case must be fast.
    if (now < next_tick_ && (!is_asleep_ || revision() == round_revision_)) {
        return;
    }
    follow_key(now);
    report_corrupt_objects(now);
    follow_up(now);
    next_tick_ = net::no_deadline;
    begin_due_rounds(now);
    out.take_from(context_.out);
    if (failure_) {
        std::rethrow_exception(std::exchange(failure_, nullptr));
    }
}

std::uint64_t anti_entropy::interval_us() const noexcept {
    const auto us = std::chrono::duration_cast<std::chrono::microseconds>(options_.interval).count();
    return static_cast<std::uint64_t>(std::max<std::int64_t>(us, 1));
}

std::uint64_t anti_entropy::period_of(std::uint64_t round) const noexcept {
    return round / interval_us() / intervals_per_period;
}

net::monotonic_time anti_entropy::next_interval(net::monotonic_time now) const {
    return net::later(now, std::chrono::microseconds(interval_us() - objects_.wall_time() % interval_us()));
}

void anti_entropy::repair_now() {
    request_round(std::nullopt);
}

bool anti_entropy::repair_now(node_id peer) {
    if (std::ranges::none_of(members_, [&](const auto& each) { return each.second->peer().node == peer; })) {
        return false;
    }
    request_round(peer);
    return true;
}

void anti_entropy::request_round(std::optional<node_id> partner) {
    schedule_round({}, {.partner = partner, .is_thorough = true, .checks_memory = true});
    // Contradictory copies are exchanged in this round, recognized in the next one, and voted on in the third.
    follow_ups_ = 2;
    wake_now();
}

void anti_entropy::schedule_round(net::monotonic_time due, const round_plan& plan) {
    if (extra_due_ == net::no_deadline) {
        extra_plan_ = plan;
    } else {
        extra_plan_.include(plan);
    }
    extra_due_ = std::min(extra_due_, due);
}

std::uint64_t anti_entropy::revision() const noexcept {
    return objects_.changes() + context_.others.members().cluster().changes().count() +
           context_.others.members().formats().changes();
}

bool anti_entropy::is_idle() const noexcept {
    return digest_ && !is_hashing_ && extra_due_ == net::no_deadline && revision() == round_revision_ &&
           !full_index().has_deferred() &&
           std::ranges::all_of(members_, [this](const auto& each) { return each.second->matches(*digest_); });
}

void anti_entropy::update_sleep(net::monotonic_time now) {
    if (!is_asleep_) {
        is_asleep_ = others_.sleeps_when_idle() && regular_due_ <= now && is_idle();
    } else if (!is_idle()) {
        is_asleep_ = false;
        regular_due_ = next_interval(now);
    }
}

void anti_entropy::begin_due_rounds(net::monotonic_time now) {
    update_sleep(now);
    if (members_.empty() || is_asleep_) {
        return;
    }
    if (!is_open()) {
        // This protocol is not notified when the node's phase changes, so it checks the phase every second.
        wake_at(net::later(now, std::chrono::seconds(1)));
        return;
    }
    if ((regular_due_ <= now || extra_due_ <= now) && round_ > objects_.wall_time() + clock_ahead_max_us) {
        // The cluster time was set back, and peers ignore rounds of the future.
        round_ = 0;
    }
    if (regular_due_ <= now) {
        regular_due_ = next_interval(now);
        // All nodes begin this round at about the same time, with the same number.
        const std::uint64_t round = objects_.wall_time() / interval_us() * interval_us();
        begin_round(round, {.is_thorough = period_of(round) != thorough_period_});
    }
    if (extra_due_ <= now) {
        extra_due_ = net::no_deadline;
        begin_round(std::max(objects_.wall_time(), round_ + 1), extra_plan_);
    }
    wake_at(std::min(regular_due_, extra_due_));
}

void anti_entropy::begin_round(std::uint64_t round, const round_plan& plan) {
    if (round > round_ && is_open()) {
        if (is_hashing_) {
            plan_.include(plan); // this round takes over the work of the unfinished one
        } else {
            plan_ = plan;
        }
        // The rounds that verify a repair are thorough too, but must not send the same collections again.
        const bool begins_period = regular_due_ != net::no_deadline && period_of(round) != thorough_period_;
        offers_busy_ = offers_busy_ || plan_.checks_memory || (plan_.is_thorough && begins_period);
        if (plan_.is_thorough && !plan_.partner) {
            thorough_period_ = period_of(round);
        }
        round_ = round;
        round_changes_ = objects_.changes();
        round_revision_ = revision();
        round_work_ = full_index().work();
        full_index().begin_round(plan_.is_thorough);
        is_hashing_ = true;
        context_.is_hashed = false;
        changed_.notify();
    }
}

void anti_entropy::follow_up(net::monotonic_time now) {
    if (members_.empty() || is_hashing_ || is_busy()) {
        return;
    }
    const bool differs = follow_ups_ > 0 && std::ranges::any_of(members_, [](const auto& each) {
                             return each.second->status().state == agreement::different;
                         });
    if (const std::uint64_t repaired = context_.repaired - verified_; repaired > 0) {
        context_.out.log(net::log_level::info, "repaired",
                         fmt::format("repaired {} objects that differed from those of peers", repaired),
                         {{"objects", repaired}});
        verified_ = context_.repaired;
    } else if (differs && extra_due_ == net::no_deadline) {
        --follow_ups_;
    } else {
        return;
    }
    schedule_round(net::later(now, until_verification), {.is_thorough = plan_.is_thorough});
}

// --- Damaged memory.

net::task<> anti_entropy::scrub() {
    const procedure::condition has_objects = [this] {
        return digest_ && digest_->objects > 0;
    };
    for (std::size_t index = 0;;) {
        while (!has_objects()) {
            co_await scrubbing_.until(has_objects);
        }
        const net::nanoseconds rest = options_.scrub_interval / static_cast<std::int64_t>(digest_->objects);
        index = objects_.table().find_present(index);
        if (index == no_index) {
            index = 0;
        } else {
            while (!prepare_check(index)) {
                context_.busy += scrubbing_.worked();
                co_await scrubbing_.yield();
            }
            static_cast<void>(is_corrupt(index++));
        }
        context_.busy += scrubbing_.worked();
        // A time that has come already would not let other tasks run.
        const net::monotonic_time next = net::later(scrubbing_.now(), std::max(rest, net::nanoseconds(1)));
        co_await scrubbing_.sleep_until(next);
    }
}

bool anti_entropy::check_memory(std::size_t& next) {
    constexpr std::size_t bytes_an_object = 256;
    net::background_slice slice = objects_.background();
    for (bool has_time = true; plan_.checks_memory && next < objects_.indices(); ++next) {
        if (!has_time || !prepare_check(next)) {
            return false;
        }
        const std::size_t bytes = bytes_an_object + full_index().bytes(next);
        static_cast<void>(is_corrupt(next));
        has_time = !slice.spend(state_index::steps_for_hashing(bytes));
    }
    return true;
}

bool anti_entropy::is_corrupt(std::size_t index) {
    if (!full_index().is_known(index)) {
        return false;
    }
    const bool had_content = full_index().value_hash(index) != field_element();
    if (!full_index().is_corrupt(index)) {
        return false;
    }
    if (had_content) {
        corrupt_.push_back(index);
        wake_now();
    }
    return true;
}

void anti_entropy::report_corrupt_objects(net::monotonic_time now) {
    for (const std::string& key : full_index().take_wrong_joins()) {
        context_.out.log(
            net::log_level::warning, "wrong_join",
            fmt::format("nodes may show different values for '{}': the join of a type in its "
                        "resettable depends on the order of the writes. Check it with crdt::laws",
                        key),
            {{"key", key}});
    }
    std::ranges::copy(full_index().take_damaged_keys(), std::back_inserter(corrupt_));
    for (const std::size_t index : std::exchange(corrupt_, {})) {
        const stored_object* const object = objects_.table().find_at(index);
        context_.out.log(
            net::log_level::error, "object_corrupt",
            fmt::format("the memory of an object has changed by itself: '{}'. It is replaced with a "
                        "peer's copy. Check the memory of this machine",
                        object ? object->key() : ""),
            {{"key", std::string(object ? object->key() : "")}});
        if (!is_hashing_) {
            schedule_round(now, {});
        }
    }
}

void anti_entropy::replace_damaged_copies() {
    // The findings about a peer are incomplete while its repair is under way.
    const auto vote_of = [](peer_repair& member, field_element key_hash) {
        return member.is_busy() ? std::nullopt : member.comparison().value_hash_of(key_hash);
    };
    std::set<field_element> key_hashes;
    for (const auto& [id, member] : members_) {
        for (const auto& [key_hash, copies] : member->comparison().contradictions()) {
            if (!member->is_busy() && full_index().value_hash_of(key_hash) == copies.ours) {
                key_hashes.insert(key_hash);
            }
        }
    }
    for (const field_element key_hash : key_hashes) {
        const field_element ours = full_index().value_hash_of(key_hash);
        std::vector<std::optional<field_element>> copies{ours};
        for (const auto& [id, member] : members_) {
            copies.push_back(vote_of(*member, key_hash));
        }
        const std::optional<field_element> correct = majority_copy(copies);
        if (!correct || *correct != ours) {
            context_.out.log(net::log_level::warning, "copies_contradict",
                             "this node's copy of an object contradicts those of peers" + describe(key_hash) +
                                 (correct ? ": it is replaced, since most nodes have a different copy"
                                          : ": it is kept, since no copy has a majority"));
        }
        for (const auto& [id, member] : members_) {
            const std::optional<field_element> theirs = vote_of(*member, key_hash);
            if (correct == ours && theirs && *theirs != ours) {
                member->offer_replacement(key_hash, ours);
            } else if (correct && *correct != ours && theirs == correct) {
                member->fetch_replacement(key_hash, *correct);
                break;
            }
        }
    }
}

std::string anti_entropy::describe(field_element key_hash) const {
    const std::optional<std::size_t> index = full_index().find(key_hash);
    return index ? fmt::format(" (key '{}')", objects_.at(*index).key()) : std::string();
}

convergence_status anti_entropy::status() const {
    convergence_status all;
    all.objects = digest_ ? digest_->objects : 0;
    for (const auto& [id, member] : members_) {
        all.peers.push_back(member->status());
    }
    all.root = digest_ ? digest_->root : digest256();
    all.compared_us = digest_ ? digest_->round : 0;
    all.repaired = context_.repaired;
    all.busy = context_.busy;
    return all;
}

void repair_options::validate() const {
    constexpr options_check expect("node_options");
    expect(interval >= net::nanoseconds(0), "repair.interval", "no less than zero");
    expect(scrub_interval >= net::nanoseconds(0), "tuning.repair.scrub_interval", "no less than zero");
}

} // namespace phoenix::replication
