#include <phoenix/replication/raft/kv_store.hpp>

#include <algorithm>
#include <iterator>

namespace phoenix::replication::raft {

using std::chrono::microseconds;

lease_id lease_table::grant(const command& at, microseconds length, lease_id least) {
    // Limit the length to half of the type's range (146,000 years), so that the end time cannot overflow.
    length = std::clamp(length, microseconds(0), microseconds::max() / 2);
    // A mere count would repeat the ids of a lost group, whose holders could then renew and revoke the leases of
    // others.
    last_id_ = std::max({last_id_ + 1, at.index.value, static_cast<std::uint64_t>(least)});
    const lease_id made{last_id_};
    leases_.emplace(made, lease{length, at.time + length});
    ends_.reschedule(made, std::nullopt, at.time + length);
    return made;
}

bool lease_table::renew(const command& at, lease_id which) {
    const auto found = leases_.find(which);
    if (found == leases_.end()) {
        return false;
    }
    lease& renewed = found->second;
    ends_.reschedule(which, renewed.end, at.time + renewed.length);
    renewed.end = at.time + renewed.length;
    return true;
}

std::optional<log_index> lease_table::acquire(const command& at, lease_id by, std::string_view key) {
    const auto found = leases_.find(by);
    if (found == leases_.end()) {
        return std::nullopt;
    }
    // The index of the command is the fencing number. It only grows, so a resource can refuse a former holder that was
    // paused, and does not know that its lease has ended.
    const holding& present = holders_.try_emplace(std::string(key), holding{by, at.index}).first->second;
    if (present.lease != by) {
        return std::nullopt;
    }
    found->second.keys.emplace(key);
    return present.fencing_number;
}

bool lease_table::release(lease_id by, std::string_view key) {
    const auto found = holders_.find(key);
    if (found == holders_.end() || found->second.lease != by) {
        return false;
    }
    leases_.at(by).keys.erase(found->first);
    holders_.erase(found);
    return true;
}

std::vector<std::string> lease_table::revoke(lease_id which) {
    const auto ended = leases_.extract(which);
    if (ended.empty()) {
        return {};
    }
    ends_.reschedule(which, ended.mapped().end, std::nullopt);
    std::vector<std::string> keys(ended.mapped().keys.begin(), ended.mapped().keys.end());
    for (const std::string& each : keys) {
        holders_.erase(each);
    }
    return keys;
}

std::vector<std::string> lease_table::expire(microseconds now) {
    std::vector<std::string> freed;
    while (const std::optional<lease_id> ended = pop_expired(now)) {
        std::ranges::move(revoke(*ended), std::back_inserter(freed));
    }
    return freed;
}

std::optional<lease_table::holding> lease_table::holder(std::string_view key) const {
    const auto found = holders_.find(key);
    return found != holders_.end() ? std::optional(found->second) : std::nullopt;
}

void lease_table::snapshot(crdt::byte_writer& out, bool has_keys) const {
    out.write_varint(last_id_);
    out.write_varint(leases_.size());
    for (const auto& [id, each] : leases_) {
        out.write_varint(static_cast<std::uint64_t>(id));
        out.write_varint(static_cast<std::uint64_t>(each.length.count()));
        out.write_varint(static_cast<std::uint64_t>(each.end.count()));
        out.write_varint(has_keys ? each.keys.size() : 0);
        if (!has_keys) {
            continue;
        }
        for (const std::string& key : each.keys) {
            out.write_string(key);
            out.write_varint(holders_.at(key).fencing_number.value);
        }
    }
}

void lease_table::restore(crdt::byte_reader& in) {
    *this = {};
    last_id_ = in.read_varint();
    for (std::size_t left = in.read_count(4, "leases"); left > 0; --left) {
        const lease_id id{in.read_varint(last_id_, "the id of a lease")};
        if (leases_.contains(id)) {
            in.fail("each lease once");
        }
        lease& made = leases_[id];
        made.length = microseconds(in.read_varint(microseconds::max().count() / 2, "the length of a lease"));
        made.end = microseconds(in.read_varint());
        ends_.reschedule(id, std::nullopt, made.end);
        for (std::size_t keys = in.read_count(2, "keys"); keys > 0; --keys) {
            const std::string& key = *made.keys.emplace(in.read_string()).first;
            holders_[key] = {id, log_index(in.read_varint())};
        }
    }
}

} // namespace phoenix::replication::raft
