#include "raft/kv/kv_machine.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <charconv>
#include <utility>

namespace phoenix::replication::raft {

namespace {

[[nodiscard]] std::chrono::milliseconds kv_duration(std::uint64_t milliseconds) noexcept {
    return std::chrono::milliseconds(std::min<std::uint64_t>(milliseconds, log_deadline_max.count()));
}

/// Returns the deadline of a step whose number is a TTL.
[[nodiscard]] log_deadline kv_deadline(const kv_step& step, const command& next) noexcept {
    return step.number != 0 ? next.time + kv_duration(step.number) : log_deadline();
}

/// Accepts only what std::to_string() writes.
[[nodiscard]] std::optional<std::int64_t> parse_kv_integer(std::string_view text) {
    std::int64_t number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number);
    return std::to_string(number) == text ? std::optional(number) : std::nullopt;
}

} // namespace

kv::item kv_machine::item_of(std::string_view key, const record* stored) const {
    if (stored == nullptr) {
        return {std::string(key), {}, kv::absent};
    }
    kv::item made{std::string(key), stored->value.text, stored->revision};
    if (stored->deadline) {
        made.ttl = std::chrono::ceil<std::chrono::milliseconds>(*stored->deadline - time());
    }
    if (stored->value.lease != lease_id()) {
        made.lease = stored->value.lease;
    }
    return made;
}

void kv_machine::validate(std::span<const std::byte> data) const {
    validate_kv_command(data);
}

std::vector<std::byte> kv_machine::apply(const command& next) {
    // A majority has validated the command. If this node cannot decode it, stopping is better than diverging.
    kv_reply reply;
    crdt::byte_reader rest(next.data);
    const kv_step first = kv_step::read(rest);
    std::size_t read_bytes = 0;
    check(first, reply, read_bytes);
    for (crdt::byte_reader in = rest; in.remaining() > 0;) {
        check(kv_step::read(in), reply, read_bytes);
    }
    if (reply.kind == kv_reply::verdict::done) {
        execute(first, next, reply);
        while (rest.remaining() > 0) {
            execute(kv_step::read(rest), next, reply);
        }
        if (!changed_locks_.empty()) {
            hand_over_locks();
        }
    }
    return reply.is_plain() && revision_offset_ == 0 ? std::vector<std::byte>()
                                                     : reply.encode(revision_offset_);
}

void kv_machine::check(const kv_step& step, kv_reply& reply, std::size_t& read_bytes) const {
    using verdict = kv_reply::verdict;
    switch (step.action) {
    case kv_action::expect:
        if (const log_index found = revision(step.key);
            reply.kind == verdict::done && found.value != step.number) {
            reply = {verdict::conflict, step.number, step.key, found, std::move(reply.items)};
        }
        break;
    case kv_action::expect_present:
    case kv_action::expect_value:
        if (const kv_value* const found = find(step.key);
            reply.kind == verdict::done &&
            (found == nullptr || (step.action == kv_action::expect_value && found->text != step.value))) {
            reply = {verdict::other_value, 0, step.key, revision(step.key), std::move(reply.items)};
        }
        break;
    case kv_action::expect_lease:
    case kv_action::put_leased:
    case kv_action::renew:
        if (reply.kind == verdict::done && !leases_.contains(lease_id{step.number})) {
            reply.kind = verdict::lease_ended;
            reply.number = step.number;
        }
        break;
    case kv_action::get:
        if (reply.kind != verdict::too_large) {
            const kv::item& added = reply.items.emplace_back(item_of(step.key, records().find(step.key)));
            // Every member stores the reply until the caller has it, also in its snapshots.
            read_bytes += added.key.size() + added.value.size();
            if (read_bytes > command_bytes_max) {
                reply = {verdict::too_large, read_bytes};
            }
        }
        break;
    default:
        break;
    }
}

void kv_machine::execute(const kv_step& step, const command& next, kv_reply& reply) {
    switch (step.action) {
    case kv_action::expect:
    case kv_action::expect_present:
    case kv_action::expect_value:
    case kv_action::expect_lease:
    case kv_action::get:
        break;
    case kv_action::put:
        put(step.key, step.value, kv_deadline(step, next), {});
        break;
    case kv_action::put_keeping:
        put_keeping(step.key, step.value, kv_deadline(step, next));
        break;
    case kv_action::put_leased:
        put(step.key, step.value, std::nullopt, lease_id{step.number});
        break;
    case kv_action::set_ttl:
        reply.found = revision(step.key);
        if (const kv_value* const found = find(step.key)) {
            put(step.key, std::string(found->text), kv_deadline(step, next), {});
        }
        break;
    case kv_action::add:
        add(step, reply);
        break;
    case kv_action::erase:
        reply.found = remove(step.key, change_kind::removed);
        break;
    case kv_action::grant:
    case kv_action::claim: {
        // With the revision as its id, a lease differs from all those that a raise is meant to cover.
        const lease_id made = leases_.grant(next, kv_duration(step.number), lease_id{revision().value});
        reply = {kv_reply::verdict::granted, static_cast<std::uint64_t>(made)};
        if (step.action == kv_action::claim) {
            add_claim(made, {std::string(step.key), std::string(step.value)});
            note_lock(step.key);
        }
        break;
    }
    case kv_action::renew:
        leases_.renew(next, lease_id{step.number});
        break;
    case kv_action::revoke:
        end_lease(lease_id{step.number}, change_kind::removed);
        break;
    case kv_action::raise:
        if (step.number > revision().value) {
            revision_offset_ += step.number - revision().value;
            feed_.renumbered(false);
        }
        break;
    }
}

void kv_machine::put(std::string_view key, std::string_view value, log_deadline deadline, lease_id lease) {
    // The holder of a lock notices a write to its key by the loss of the lease. Otherwise, its fencing number would
    // change.
    if (const auto own = claims_.find(lease);
        own != claims_.end() && own->second.is_granted && own->second.key == key) {
        lease = {};
    }
    record& edited = edit_record(key, deadline);
    std::string& text = edited.value.text;
    // A value of another size gets new memory, so that no key keeps that of a larger value.
    if (value.size() == text.size()) {
        value.copy(text.data(), value.size());
    } else {
        std::string(value).swap(text);
    }
    if (const lease_id former = std::exchange(edited.value.lease, lease); former != lease) {
        // Otherwise, the end of the former lease would delete the new value.
        leases_.release(former, key);
        leases_.acquire({}, lease, key);
    }
    const bool is_new = std::exchange(edited.revision, revision()) == kv::absent;
    feed_.publish({is_new ? change_kind::added : change_kind::changed, revision(), key, value});
    if (!queues_.empty()) {
        note_lock(key);
    }
}

void kv_machine::put_keeping(std::string_view key, std::string_view value, log_deadline deadline) {
    const record* const found = records().find(key);
    if (found != nullptr && (found->deadline || found->value.lease != lease_id())) {
        put(key, value, found->deadline, found->value.lease);
    } else {
        put(key, value, deadline, {});
    }
}

void kv_machine::add(const kv_step& step, kv_reply& reply) {
    const record missing{.value = {.text = "0"}};
    const record* const found = records().find(step.key);
    const record& before = found != nullptr ? *found : missing;
    const std::optional<std::int64_t> number = parse_kv_integer(before.value.text);
    std::int64_t sum = 0;
    if (!number || __builtin_add_overflow(*number, static_cast<std::int64_t>(step.number), &sum)) {
        reply = {kv_reply::verdict::not_addable, 0, step.key, before.revision};
    } else {
        put(step.key, std::to_string(sum), before.deadline, before.value.lease);
    }
    reply.items.push_back(item_of(step.key, records().find(step.key)));
}

log_index kv_machine::remove(std::string_view key, change_kind kind) {
    const record* const found = records().find(key);
    if (found == nullptr) {
        return kv::absent;
    }
    const log_index former = found->revision;
    leases_.release(found->value.lease, key);
    erase(key);
    feed_.publish({kind, revision(), key, {}});
    note_lock(key);
    return former;
}

// --- Time and leases.

void kv_machine::pass_time(std::chrono::microseconds now) {
    kv_store::pass_time(now);
    while (const std::optional<lease_id> ended = leases_.pop_expired(now)) {
        end_lease(*ended, change_kind::expired);
    }
    // Only now, so that no lock goes to a lease that has run out, too.
    if (!changed_locks_.empty()) {
        hand_over_locks();
    }
}

void kv_machine::end_leases() {
    while (const std::optional<lease_id> ended = leases_.pop_expired(std::chrono::microseconds::max())) {
        end_lease(*ended, change_kind::removed);
    }
    changed_locks_.clear();
}

log_deadline kv_machine::next_deadline() const {
    const log_deadline key = kv_store::next_deadline();
    const log_deadline lease = leases_.next_deadline();
    return key && lease ? std::min(key, lease) : key ? key : lease;
}

void kv_machine::end_lease(lease_id lease, change_kind kind) {
    for (const std::string& key : leases_.revoke(lease)) {
        remove(key, kind);
    }
    if (const auto ended = claims_.extract(lease)) {
        queues_.erase({ended.mapped().key, lease});
        note_lock(ended.mapped().key);
    }
    feed_.wake(lease);
}

// --- Locks.

void kv_machine::add_claim(lease_id lease, claim added) {
    queues_.emplace(claims_.emplace(lease, std::move(added)).first->second.key, lease);
}

lease_id kv_machine::first_claimant(std::string_view key) const noexcept {
    const auto first = queues_.lower_bound({key, lease_id()});
    return first != queues_.end() && first->first == key ? first->second : lease_id();
}

void kv_machine::note_lock(std::string_view key) {
    if (first_claimant(key) != lease_id()) {
        changed_locks_.emplace_back(key);
    }
}

void kv_machine::hand_over_locks() {
    while (!changed_locks_.empty()) {
        const std::string key = std::move(changed_locks_.back());
        changed_locks_.pop_back();
        const lease_id first = first_claimant(key);
        if (first == lease_id()) {
            continue;
        }
        if (claim& next = claims_.at(first); !next.is_granted && find(key) == nullptr) {
            put(key, next.holder, std::nullopt, first);
            next.is_granted = true;
        }
        feed_.wake(first);
    }
}

std::optional<log_index> kv_machine::fencing_number(lease_id claimant) const {
    const auto own = claims_.find(claimant);
    if (own == claims_.end()) {
        return leases_.contains(claimant) ? std::optional(log_index(static_cast<std::uint64_t>(claimant)))
                                          : std::nullopt;
    }
    if (!own->second.is_granted) {
        return kv::absent;
    }
    const record* const shown = records().find(own->second.key);
    return shown != nullptr && shown->value.lease == claimant ? std::optional(shown->revision) : std::nullopt;
}

// --- Snapshots.

void kv_machine::snapshot(crdt::byte_writer& out) const {
    kv_store::snapshot(out);
    out.write_varint(revision_offset_);
    leases_.snapshot(out, false);
    out.write_varint(claims_.size());
    for (const auto& [lease, each] : claims_) {
        out.write_varint(static_cast<std::uint64_t>(lease));
        out.write_string(each.key);
        out.write_string(each.holder);
        out.write_byte(each.is_granted ? 1 : 0);
    }
}

void kv_machine::restore(crdt::byte_reader& in) {
    kv_store::restore(in);
    revision_offset_ = in.read_varint();
    feed_.restart();
    leases_.restore(in);
    queues_.clear();
    claims_.clear();
    changed_locks_.clear();
    for (std::size_t left = in.read_count(4, "claims"); left > 0; --left) {
        const lease_id lease{in.read_varint()};
        if (!leases_.contains(lease) || claims_.contains(lease)) {
            in.fail("at most one claim for each lease, and no others");
        }
        add_claim(lease, {std::string(in.read_string()), std::string(in.read_string()),
                          in.read_varint(1, "a flag") != 0});
    }
}

void kv_machine::on_restored(const std::string& key, const kv_value& value) {
    leases_.acquire({}, value.lease, key);
}

} // namespace phoenix::replication::raft
