#include "services/causal/causal_log.hpp"

#include <phoenix/crdt/detail/compact_dot.hpp>

#include <algorithm>
#include <limits>

namespace phoenix::replication::causal::detail {

namespace {

/// Two nodes can save the same operations in different bytes. Either result will do, but all must keep the same one.
[[nodiscard]] bool replaces(const checkpoint& one, const checkpoint& other) {
    return one.covered == other.covered ? crdt::encode(one) >= crdt::encode(other)
                                        : other.covered.leq(one.covered);
}

/// Only a faulty member makes two versions of an operation. The join keeps just the dependencies that both have, since
/// a false one would block all that depends on the operation.
[[nodiscard]] log_entry join_versions(const log_entry& one, const log_entry& other) {
    log_entry both{{}, std::max(one.payload, other.payload)};
    for (const auto& [origin, number] : one.dependencies) {
        if (const std::uint64_t common = std::min(number, other.dependencies.at(origin)); common > 0) {
            both.dependencies.advance(origin, common);
        }
    }
    return both;
}

} // namespace

void log_entry::write(crdt::byte_writer& out) const {
    dependencies.write(out);
    out.write_string(payload);
}

log_entry log_entry::read(crdt::byte_reader& in) {
    return {crdt::version_vector::read(in), std::string(in.read_string())};
}

void checkpoint::write(crdt::byte_writer& out) const {
    covered.write(out);
    crdt::write_value(out, predecessors);
    out.write_string(state);
}

checkpoint checkpoint::read(crdt::byte_reader& in) {
    checkpoint made{crdt::version_vector::read(in), crdt::read_value<predecessor_map>(in),
                    std::string(in.read_string())};
    for (const auto& [origin, number] : made.covered) {
        // The origin would continue above this number, and its peers could not read the ids of its operations.
        if (number > crdt::detail::max_counter / 2) {
            in.fail("operation numbers below 2^46");
        }
    }
    for (const auto& [origin, earlier] : made.predecessors) {
        // Nodes would leave real dependencies out of their operations, or put false ones into each past.
        if (made.covered.at(origin) == 0 || !earlier.leq(made.covered)) {
            in.fail("predecessors and origins that the checkpoint covers");
        }
    }
    return made;
}

causal_log::causal_log(const crdt::dot& id, const log_entry& entry) {
    add(id, entry);
    extend_deliverable();
}

causal_log::causal_log(const checkpoint& saved) {
    add(saved);
    extend_deliverable();
}

std::size_t causal_log::checkpoint_bytes() const noexcept {
    std::size_t bytes = 0;
    for (const checkpoint& each : checkpoints_) {
        bytes += memory_bytes(each.covered, each.state.size());
    }
    return bytes;
}

const std::pair<const crdt::dot, log_entry>*
causal_log::find_ready(const crdt::version_vector& delivered) const {
    for (auto first = entries_.begin(); first != entries_.end();) {
        const crdt::replica_id origin = first->first.replica;
        const auto next = entries_.find({origin, delivered.at(origin) + 1});
        if (next != entries_.end() && next->second.dependencies.leq(delivered)) {
            return &*next;
        }
        first = entries_.upper_bound({origin, std::numeric_limits<std::uint64_t>::max()});
    }
    return nullptr;
}

bool causal_log::includes(const crdt::dot& id, const log_entry& entry) const {
    const auto own = entries_.find(id);
    return own == entries_.end() ? contains(covered_, id) : join_versions(own->second, entry) == own->second;
}

bool causal_log::includes(const checkpoint& saved) const {
    return std::ranges::any_of(checkpoints_, [&](const checkpoint& own) { return replaces(own, saved); });
}

void causal_log::add(const crdt::dot& id, const log_entry& entry) {
    if (includes(id, entry)) {
        return;
    }
    const auto [own, is_new] = entries_.try_emplace(id, entry);
    if (!is_new) {
        entry_bytes_ -= own->second.bytes();
        own->second = join_versions(own->second, entry);
    }
    entry_bytes_ += own->second.bytes();
}

void causal_log::add(const checkpoint& saved) {
    if (includes(saved)) {
        return;
    }
    checkpoints_.push_back(saved);
    const auto is_replaced = [&](const checkpoint& own) {
        return replaces(saved, own);
    };
    checkpoints_.erase(std::remove_if(checkpoints_.begin(), checkpoints_.end() - 1, is_replaced),
                       checkpoints_.end() - 1);
    std::ranges::sort(checkpoints_, {}, [](const checkpoint& each) { return crdt::encode(each.covered); });
    covered_.merge(saved.covered);
    std::erase_if(entries_, [this](const auto& each) {
        const bool is_covered = contains(covered_, each.first);
        entry_bytes_ -= is_covered ? each.second.bytes() : 0;
        return is_covered;
    });
}

void causal_log::extend_deliverable() {
    deliverable_.merge(covered_);
    while (const auto* const ready = find_ready(deliverable_)) {
        deliverable_.advance(ready->first.replica, ready->first.counter);
    }
}

void causal_log::join(const causal_log& theirs) {
    for (const checkpoint& each : theirs.checkpoints_) {
        add(each);
    }
    for (const auto& [id, entry] : theirs.entries_) {
        add(id, entry);
    }
    extend_deliverable();
}

bool causal_log::leq(const causal_log& theirs) const {
    return std::ranges::all_of(checkpoints_, [&](const checkpoint& each) { return theirs.includes(each); }) &&
           std::ranges::all_of(entries_,
                               [&](const auto& each) { return theirs.includes(each.first, each.second); });
}

void causal_log::write(crdt::byte_writer& out) const {
    crdt::write_value(out, checkpoints_);
    crdt::write_value(out, entries_);
}

causal_log causal_log::read(crdt::byte_reader& in) {
    const auto checkpoints = crdt::read_value<std::vector<checkpoint>>(in);
    const auto entries = crdt::read_value<std::map<crdt::dot, log_entry>>(in);
    causal_log made;
    for (const checkpoint& each : checkpoints) {
        made.add(each);
    }
    for (const auto& [id, entry] : entries) {
        made.add(id, entry);
    }
    if (made.checkpoints_ != checkpoints || made.entries_.size() != entries.size()) {
        in.fail("sorted checkpoints that cover neither each other nor an operation");
    }
    made.extend_deliverable();
    return made;
}

} // namespace phoenix::replication::causal::detail
