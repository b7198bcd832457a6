#include "shard/repair/anti_entropy.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/crdt/detail/key_hash.hpp>

#include "base/options_check.hpp"
#include "shard/repair/field_element.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace phoenix::replication {

namespace {

/// Returns the value hash that more than half of the copies of an object have, if any. Unknown copies are nullopt.
///
/// If two copies still differ after each was joined into the other, they contradict each other. This can happen if a
/// bit flipped in one copy before that copy was hashed. The copy that most nodes have is then considered correct.
[[nodiscard]] std::optional<field_element>
majority_copy(std::span<const std::optional<field_element>> copies) {
    const auto found = std::ranges::find_if(
        copies, [&](const auto& each) { return 2 * std::ranges::count(copies, each) > std::ssize(copies); });
    return found != copies.end() ? *found : std::nullopt;
}

/// Number of bytes to hash in one turn of the event loop. Hashing this many takes about 0.1 ms.
constexpr std::size_t bytes_a_turn = 64UL * 1024;
/// Maximum average rate of hashing for comparisons. This rate takes about 2 % of a thread's time. If a round hashes
/// more than the rate allows for one interval, the next rounds are skipped.
constexpr std::uint64_t bytes_per_second = 5'000'000;
/// Delay between a repair and the comparison that verifies it.
constexpr net::nanoseconds until_verification = std::chrono::seconds(1);
/// Number of intervals per thorough round (hourly by default). Such a round also hashes large, changing objects.
constexpr std::uint64_t intervals_per_period = 120;
/// A peer's digest is ignored if the time of its round is more than this far ahead of the local clock.
constexpr std::uint64_t clock_ahead_max_us = 60'000'000;

} // namespace

anti_entropy::anti_entropy(object_store& objects, const ack_exchange& others, const repair_options& options,
                           const codec::limits& frames, std::span<const std::byte> key,
                           std::size_t admin_bytes_max)
    : objects_(objects), others_(others), options_(options), frames_(frames),
      index_(objects, key, options.method), context_{objects, index_, others, options_, frames_},
      key_(key.begin(), key.end()), admin_states_(admin_bytes_max) {
    options_.validate();
}

std::span<const codec::frame_kind> anti_entropy::kinds() const noexcept {
    using enum codec::frame_kind;
    static constexpr codec::frame_kind all[] = {state_digest,   merkle_request, merkle_reply,
                                                object_request, object_copies,  object_offer};
    return all;
}

void anti_entropy::link_up(net::monotonic_time now, link_id link, const link_peer& peer) {
    if (peer.is_admin_client()) {
        admin_links_.try_emplace(link, context_, admin_states_, link,
                                 peer.is_client() ? partial_index_for(peer) : nullptr);
        return;
    }
    links_.try_emplace(link, context_, link, peer);
    has_work_ = true;
    if (regular_due_ == net::no_deadline && options_.interval > net::nanoseconds(0)) {
        regular_due_ = next_interval(now);
        thorough_period_ = period_of(objects_.wall_time());
    }
}

std::shared_ptr<state_index> anti_entropy::partial_index_for(const link_peer& peer) {
    constexpr std::size_t partial_indexes_max = 8;
    std::vector<std::uint64_t> types;
    for (const auto& type : objects_.types().all()) {
        if (std::ranges::binary_search(peer.capabilities.types, type->id())) {
            types.push_back(type->id());
        }
    }
    std::erase_if(partial_indexes_, [](const auto& each) { return each.second.expired(); });
    if (const auto found = partial_indexes_.find(types); found != partial_indexes_.end()) {
        return found->second.lock();
    }
    if (types.size() == objects_.types().all().size() || partial_indexes_.size() >= partial_indexes_max) {
        return nullptr;
    }
    auto index = std::make_shared<state_index>(objects_, key_, options_.method, types);
    partial_indexes_.emplace(std::move(types), index);
    return index;
}

void anti_entropy::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    admin_links_.erase(link);
    admin_states_.dequeue(link);
    active_.erase(link);
    const crdt::reclaimer::scope deferring(objects_.reclaimer());
    links_.erase(link);
}

void anti_entropy::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    has_work_ = true;
    if (const auto admin = admin_links_.find(link); admin != admin_links_.end()) {
        return admin->second.receive(frame);
    }
    const auto found = links_.find(link);
    if (found == links_.end()) {
        return;
    }
    active_.insert(link);
    if (frame.kind() != codec::frame_kind::state_digest) {
        found->second.receive(frame);
        return;
    }
    const auto digest = codec::decode<codec::state_digest>(frame.payload(), frames_);
    if (digest.round > objects_.wall_time() + clock_ahead_max_us) {
        return;
    }
    found->second.set_digest(digest);
    const round_plan plan{digest.is_pairwise ? std::optional(found->second.peer().node) : std::nullopt,
                          digest.is_thorough, digest.checks_memory};
    if (digest.round > round_) {
        begin_round(digest.round, plan);
    } else if (is_hashing_) {
        plan_.include({.partner = plan.partner, .checks_memory = plan.checks_memory});
    } else if (plan_.partner && plan_.partner != found->second.peer().node) {
        // This peer's round was superseded by a pairwise round with another peer, so a new round is needed.
        schedule_round(now, {.is_thorough = plan.is_thorough, .checks_memory = plan.checks_memory});
    } else if (digest_) {
        found->second.compare(*digest_);
    }
}

// --- Rounds.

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
    if (std::ranges::none_of(links_, [&](const auto& each) { return each.second.peer().node == peer; })) {
        return false;
    }
    request_round(peer);
    return true;
}

void anti_entropy::request_round(std::optional<node_id> partner) {
    schedule_round({}, {.partner = partner, .is_thorough = true, .checks_memory = true});
    // Contradictory copies are exchanged in this round, recognized in the next one, and voted on in the third.
    follow_ups_ = 2;
    request_tick();
}

void anti_entropy::schedule_round(net::monotonic_time due, const round_plan& plan) {
    if (extra_due_ == net::no_deadline) {
        extra_plan_ = plan;
    } else {
        extra_plan_.include(plan);
    }
    extra_due_ = std::min(extra_due_, due);
    has_work_ = true;
}

std::uint64_t anti_entropy::revision() const noexcept {
    return objects_.changes() + others_.members().cluster().changes().count() +
           others_.members().formats().changes();
}

bool anti_entropy::is_idle() const noexcept {
    return digest_ && !is_hashing_ && extra_due_ == net::no_deadline && revision() == round_revision_ &&
           !index_.has_deferred() &&
           std::ranges::all_of(links_, [this](const auto& each) { return each.second.matches(*digest_); });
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
    if (links_.empty() || is_asleep_) {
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
            checked_ = 0;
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
        round_work_ = index_.work();
        index_.begin_round(plan_.is_thorough);
        is_hashing_ = true;
    }
}

bool anti_entropy::hash(net::monotonic_time now, protocol_output& out) {
    for (auto& [id, admin] : admin_links_) {
        if (!admin.has_partial_index() && !admin.prepare(bytes_a_turn)) {
            return false;
        }
    }
    if (is_hashing_ && index_.update(bytes_a_turn, round_changes_) && check_memory()) {
        is_hashing_ = false;
        if (regular_due_ != net::no_deadline) {
            const std::chrono::milliseconds rest((index_.work() - round_work_) * 1000 / bytes_per_second);
            regular_due_ = std::max(regular_due_, next_interval(net::later(now, rest)));
        }
        // The vote on damaged copies needs results from all links, so it uses the previous round's results.
        if (!plan_.partner && digest_ && !digest_->is_pairwise) {
            replace_damaged_copies(out);
        }
        const state_index::totals all = index_.summary();
        digest_ = {round_, all.scope, all.objects, all.root};
        digest_->is_thorough = plan_.is_thorough;
        digest_->is_pairwise = plan_.partner.has_value();
        digest_->checks_memory = plan_.checks_memory;
        for (auto& [id, link] : links_) {
            if (!plan_.partner || plan_.partner == link.peer().node) {
                active_.insert(id);
                link.begin_round(*digest_, out);
            }
        }
        if (std::exchange(offers_busy_, false)) {
            offer_busy(out);
        }
    }
    // Objects that were erased since the round began have changed the tree, too.
    if (!is_hashing_ && digest_) {
        index_.tree().update(bytes_a_turn);
        return index_.tree().is_up_to_date();
    }
    return !is_hashing_;
}

void anti_entropy::offer_busy(protocol_output& out) {
    std::vector<repair_link*> ring;
    for (auto& [id, link] : links_) {
        if (!plan_.partner || plan_.partner == link.peer().node) {
            ring.push_back(&link);
        }
    }
    // All nodes go equally far around the ring of ids, so each node of a full mesh gets one offer.
    std::ranges::sort(ring, {}, [this](const repair_link* each) {
        return std::pair(each->peer().node < objects_.self().node, each->peer().node);
    });
    if (!ring.empty()) {
        next_busy_ = ring[crdt::detail::mix(round_) % ring.size()]->offer_busy(next_busy_, out);
    }
}

bool anti_entropy::is_corrupt(std::size_t index) {
    if (!index_.is_known(index)) {
        return false;
    }
    const bool had_content = index_.value_hash(index) != field_element();
    if (!index_.is_corrupt(index)) {
        return false;
    }
    if (had_content) {
        corrupt_.push_back(index);
        has_work_ = true;
        request_tick();
    }
    return true;
}

bool anti_entropy::check_memory() {
    constexpr std::size_t bytes_an_object = 256;
    for (std::size_t bytes = 0; plan_.checks_memory && checked_ < objects_.indices(); ++checked_) {
        if (bytes >= bytes_a_turn || !prepare_check(checked_)) {
            return false;
        }
        bytes += bytes_an_object + index_.bytes(checked_);
        static_cast<void>(is_corrupt(checked_));
    }
    return true;
}

net::monotonic_time anti_entropy::scrub(net::monotonic_time now) {
    const std::uint64_t objects = digest_ ? digest_->objects : 0;
    if (objects == 0 || options_.scrub_interval == net::nanoseconds(0)) {
        return net::no_deadline;
    }
    if (now < scrub_due_) {
        return scrub_due_;
    }
    scrubbed_ = objects_.table().find_present(scrubbed_);
    if (scrubbed_ == no_index) {
        scrubbed_ = 0;
    } else if (!prepare_check(scrubbed_)) {
        return now;
    } else {
        static_cast<void>(is_corrupt(scrubbed_++));
    }
    scrub_due_ = net::later(now, options_.scrub_interval / static_cast<std::int64_t>(objects));
    return scrub_due_;
}

void anti_entropy::replace_damaged_copies(protocol_output& out) {
    std::set<field_element> key_hashes;
    for (const auto& [id, link] : links_) {
        for (const auto& [key_hash, copies] : link.contradictions()) {
            if (index_.value_hash_of(key_hash) == copies.ours) {
                key_hashes.insert(key_hash);
            }
        }
    }
    for (const field_element key_hash : key_hashes) {
        const field_element ours = index_.value_hash_of(key_hash);
        std::vector<std::optional<field_element>> copies{ours};
        for (const auto& [id, link] : links_) {
            copies.push_back(link.value_hash_of(key_hash));
        }
        const std::optional<field_element> correct = majority_copy(copies);
        if (!correct || *correct != ours) {
            out.log(net::log_level::warning, "copies_contradict",
                    "this node's copy of an object contradicts those of peers" + describe(key_hash) +
                        (correct ? ": it is replaced, since most nodes have a different copy"
                                 : ": it is kept, since no copy has a majority"));
        }
        for (auto& [id, link] : links_) {
            const std::optional<field_element> theirs = link.value_hash_of(key_hash);
            if (correct == ours && theirs && *theirs != ours) {
                link.offer_replacement(key_hash, ours);
            } else if (correct && *correct != ours && theirs == correct) {
                link.fetch_replacement(key_hash, *correct);
                break;
            }
        }
    }
}

void anti_entropy::tick(net::monotonic_time now, protocol_output& out) {
    // Called in every turn of the event loop, so the usual case must be fast.
    if (!has_work_ && now < next_tick_ && (!is_asleep_ || revision() == round_revision_)) {
        return;
    }
    has_work_ = false;
    next_tick_ = net::no_deadline;
    wake_at(scrub(now));
    for (const std::size_t index : std::exchange(corrupt_, {})) {
        const stored_object* const object = objects_.table().find_at(index);
        out.log(net::log_level::error, "object_corrupt",
                fmt::format("the memory of an object has changed by itself: '{}'. It is replaced with a "
                            "peer's copy. Check the memory of this machine",
                            object ? object->key() : ""),
                {{"key", std::string(object ? object->key() : "")}});
        if (!is_hashing_) {
            schedule_round(now, {});
        }
    }
    begin_due_rounds(now);
    const bool has_hashed = hash(now, out);
    for (const std::size_t index : index_.take_damaged_keys()) {
        corrupt_.push_back(index);
        wake_at(now);
    }
    if (!has_hashed) {
        wake_at(now);
        return;
    }
    serve_links(now, out);
    follow_up(now, out);
}

void anti_entropy::follow_up(net::monotonic_time now, protocol_output& out) {
    if (links_.empty() || is_busy()) {
        return;
    }
    const bool differs = follow_ups_ > 0 && std::ranges::any_of(links_, [](const auto& each) {
                             return each.second.status().state == agreement::different;
                         });
    if (repaired_ > verified_) {
        out.log(net::log_level::info, "repaired",
                fmt::format("repaired {} objects that differed from those of peers", repaired_ - verified_),
                {{"objects", repaired_ - verified_}});
        verified_ = repaired_;
    } else if (differs && extra_due_ == net::no_deadline) {
        --follow_ups_;
    } else {
        return;
    }
    schedule_round(net::later(now, until_verification), {.is_thorough = plan_.is_thorough});
    wake_at(extra_due_);
}

void anti_entropy::serve_links(net::monotonic_time now, protocol_output& out) {
    // Returns true if the link needs another call, even without a frame.
    const auto serve = [&](link_id id, auto& link) {
        try {
            const net::monotonic_time due = link.serve(now, out);
            wake_at(due);
            return due != net::no_deadline;
        } catch (const std::exception& e) {
            out.fail(id, e.what(), true);
            return false;
        }
    };
    for (auto id = active_.begin(); digest_ && id != active_.end();) {
        repair_link& link = links_.at(*id);
        const std::uint64_t before = link.repaired();
        const bool has_more = serve(*id, link) || link.is_busy();
        repaired_ += link.repaired() - before;
        id = has_more ? std::next(id) : active_.erase(id);
    }
    // Members do not wait for the partial index of a client, which may take seconds to build.
    bool has_hashed = false;
    for (auto& each : admin_links_) {
        if (!each.second.has_partial_index() || (!has_hashed && each.second.prepare(bytes_a_turn))) {
            serve(each.first, each.second);
        } else {
            has_hashed = true;
            wake_at(now);
        }
    }
}

std::string anti_entropy::describe(field_element key_hash) const {
    const std::optional<std::size_t> index = index_.find(key_hash);
    return index ? fmt::format(" (key '{}')", objects_.at(*index).key()) : std::string();
}

convergence_status anti_entropy::status() const {
    convergence_status all;
    all.objects = digest_ ? digest_->objects : 0;
    for (const auto& [id, link] : links_) {
        all.peers.push_back(link.status());
    }
    all.root = digest_ ? digest_->root : digest256();
    all.compared_us = digest_ ? digest_->round : 0;
    all.repaired = repaired_;
    return all;
}

void repair_options::validate() const {
    constexpr options_check expect("node_options");
    expect(interval >= net::nanoseconds(0), "repair.interval", "no less than zero");
    expect(scrub_interval >= net::nanoseconds(0), "tuning.repair.scrub_interval", "no less than zero");
}

} // namespace phoenix::replication
