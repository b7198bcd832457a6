#include "kv_ledger.hpp"

#include <phoenix/replication/raft/kv.hpp>

#include <algorithm>
#include <iterator>

namespace phoenix::simulation {

namespace {

[[nodiscard]] kv_ledger::state part_of_kv(const kv_ledger::state& whole, std::string_view prefix) {
    kv_ledger::state part;
    for (const auto& [key, each] : whole) {
        if (key.starts_with(prefix)) {
            part.emplace_hint(part.end(), key, each);
        }
    }
    return part;
}

[[nodiscard]] std::string at_kv_revision(std::string_view what, kv_ledger::log_index revision) {
    return std::string(what) + " at revision " + std::to_string(revision.value);
}

} // namespace

kv_ledger::kv::transaction kv_ledger::request::to_transaction() const {
    kv::transaction made;
    // The writes come first, which must make no difference.
    for (const write& each : writes) {
        if (!each.value) {
            made.remove(each.key);
        } else if (each.lease != lease_id()) {
            made.put(each.key, *each.value, each.lease);
        } else if (each.ttl) {
            made.put(each.key, *each.value, replication::expiry::after(*each.ttl));
        } else {
            made.put(each.key, *each.value);
        }
    }
    for (const auto& [key, revision] : conditions) {
        made.expect(key, revision);
    }
    for (const std::string& key : reads) {
        made.read(key);
    }
    return made;
}

const kv_ledger::state& kv_ledger::at(moment when) const {
    return std::prev(states_.upper_bound(when))->second;
}

kv_ledger::state kv_ledger::part_at(std::string_view prefix, log_index revision) const {
    return part_of_kv(at(2 * revision.value + 1), prefix);
}

std::string kv_ledger::record(const replication::raft::kv_machine& machine, bool is_after_command) {
    const moment when = 2 * machine.revision().value + (is_after_command ? 1 : 0);
    const bool is_same =
        std::ranges::equal(machine.records(), at(when), [](const auto& own, const auto& known) {
            return own.first == known.first && own.second.revision == known.second.revision &&
                   own.second.value.text == known.second.value;
        });
    if (when <= latest_) {
        return is_same ? "" : at_kv_revision("two nodes have different states", machine.revision());
    }
    latest_ = when;
    times_.emplace_hint(times_.end(), machine.revision(), machine.time());
    if (!is_same) {
        state& added = states_[when];
        for (const auto& [key, each] : machine.records()) {
            added.emplace_hint(added.end(), key, entry{each.value.text, each.revision});
        }
    }
    return {};
}

std::string kv_ledger::check(const request& sent, const replication::result<kv::receipt>& found) {
    const log_index revision = found.value.revision;
    state expected = at(2 * revision.value);
    const auto entry_of = [&](const std::string& key) {
        return expected.contains(key) ? expected.at(key) : entry();
    };
    if (!std::ranges::equal(sent.reads, found.value.items, [&](const std::string& key, const kv::item& item) {
            return item.key == key && entry{item.value, item.revision} == entry_of(key);
        })) {
        return at_kv_revision("a transaction has read other items than the kv had", revision);
    }
    const auto failed = std::ranges::find_if(
        sent.conditions, [&](const auto& each) { return entry_of(each.first).revision != each.second; });
    const auto leased = std::ranges::find_if(
        sent.writes, [](const request::write& each) { return each.lease != lease_id(); });
    const bool blames_lease = !found && found.value.key.empty();
    if (leased != sent.writes.end()) {
        note_use(leased->lease, revision, !blames_lease);
    }
    const bool is_right = found ? failed == sent.conditions.end()
                          : blames_lease
                              ? leased != sent.writes.end()
                              : failed != sent.conditions.end() && failed->first == found.value.key &&
                                    entry_of(failed->first).revision == found.value.found;
    if (!is_right) {
        return at_kv_revision("a transaction has misjudged its conditions", revision);
    }
    for (const request::write& each : found ? std::span(sent.writes) : std::span<const request::write>()) {
        if (!each.value) {
            expected.erase(each.key);
        } else {
            expected[each.key] = {*each.value, revision};
        }
        if (each.lease != lease_id()) {
            leases_[each.lease].keys.emplace_back(each.key, expected.at(each.key));
        }
    }
    // A lock may pass on in the same revision.
    state after = at(2 * revision.value + 1);
    after.erase("lock");
    expected.erase("lock");
    return after == expected ? "" : at_kv_revision("a transaction has left a wrong state", revision);
}

std::string kv_ledger::check_copy(const state& copy, std::string_view prefix, log_index revision) const {
    return copy == part_at(prefix, revision) ? "" : at_kv_revision("differs from the kv", revision);
}

bool kv_ledger::has_had(const state& copy, std::string_view prefix, log_index revision) const {
    for (auto next = std::prev(states_.upper_bound(2 * revision.value + 1)); next != states_.end(); ++next) {
        // The state between the expiries and the command of one entry is never visible.
        const bool is_visible = next->first % 2 == 1 || !states_.contains(next->first + 1);
        if (is_visible && copy == part_of_kv(next->second, prefix)) {
            return true;
        }
    }
    return false;
}

std::string kv_ledger::check_quiet(std::string_view prefix, log_index first, log_index end) const {
    for (auto next = states_.lower_bound(2 * first.value);
         next != states_.end() && next->first < 2 * end.value; ++next) {
        if (part_of_kv(next->second, prefix) != part_of_kv(std::prev(next)->second, prefix)) {
            return at_kv_revision("has missed a change", log_index(next->first / 2));
        }
    }
    return {};
}

// --- Leases.

void kv_ledger::note_grant(lease_id lease, log_index revision, std::chrono::milliseconds length) {
    leases_[lease].length = length;
    note_renewal(lease, revision, true);
}

void kv_ledger::note_renewal(lease_id lease, log_index revision, bool was_alive) {
    note_use(lease, revision, was_alive);
    if (was_alive) {
        leases_[lease].renewed = std::max(leases_[lease].renewed, revision);
    }
}

void kv_ledger::note_use(lease_id lease, log_index revision, bool was_alive) {
    lease_record& own = leases_[lease];
    if (was_alive) {
        own.alive = std::max(own.alive, revision);
    } else {
        own.ended = std::min(own.ended.value_or(revision), revision);
    }
}

std::string kv_ledger::check_leases() const {
    for (const auto& [lease, own] : leases_) {
        std::optional<log_index> ended = own.ended;
        for (const auto& [key, written] : own.keys) {
            auto next = states_.upper_bound(2 * written.revision.value + 1);
            while (next != states_.end() && next->second.contains(key) && next->second.at(key) == written) {
                ++next;
            }
            if (next == states_.end()) {
                return at_kv_revision("a key never ends, although it was put with a lease", written.revision);
            }
            if (next->first % 2 == 0) {
                ended = std::min(ended.value_or(log_index(next->first / 2)), log_index(next->first / 2));
            }
        }
        if (!ended) {
            continue;
        }
        if (own.alive >= *ended) {
            return at_kv_revision("a lease was alive after its end", own.alive);
        }
        if (!own.may_be_revoked && times_.at(*ended) < times_.at(own.renewed) + own.length) {
            return at_kv_revision("a lease has ended early", *ended);
        }
        const state after = part_at("", *ended);
        for (const auto& [key, written] : own.keys) {
            if (after.contains(key) && after.at(key) == written) {
                return at_kv_revision("a key has outlived its lease", *ended);
            }
        }
    }
    return {};
}

} // namespace phoenix::simulation
