#include "causal_judge.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <set>
#include <utility>

namespace phoenix::simulation {

namespace {

/// A payload starts with the index of its request.
constexpr std::size_t request_index_bytes = 8;

[[nodiscard]] std::size_t request_of(std::span<const std::byte> payload) {
    return crdt::byte_reader(payload).read_fixed64();
}

[[nodiscard]] std::string operation_text(const crdt::dot& id) {
    return "operation " + replication::to_string(id.replica) + ":" + std::to_string(id.counter);
}

} // namespace

void causal_history::blame(node_id node, const std::string& what) const {
    report("node " + std::to_string(node) + " " + what);
}

std::vector<std::byte> causal_witness::record(const causal_request& request) {
    using operations = crdt::set_operations<std::int64_t>;
    crdt::byte_writer out;
    out.write_fixed64(history_.requests.size());
    if (request.what == causal_request::action::count) {
        out.write_raw(objects::payload_of<crdt::pure_counter>(
            "sum", crdt::counter_operations::increment{request.amount}));
    } else if (request.what == causal_request::action::add) {
        out.write_raw(objects::payload_of<set>("set", operations::add{request.amount}));
    } else {
        out.write_raw(objects::payload_of<set>("set", operations::remove{request.amount}));
    }
    history_.requests.push_back(request);
    return out.take();
}

void causal_witness::settle(std::size_t request) {
    if (std::exchange(history_.requests.at(request).is_settled, true)) {
        history_.blame(node_, "delivered or dropped its request " + std::to_string(request) + " twice");
    }
    --unsettled;
}

void causal_witness::prepare(const crdt::replica_id& self, std::vector<std::byte>& payload) {
    std::vector<std::byte> inner(payload.begin() + request_index_bytes, payload.end());
    objects_.prepare(self, inner);
    std::ranges::copy(inner, payload.begin() + request_index_bytes);
    is_publishing_ = true;
}

void causal_witness::deliver(const replication::causal::operation& delivered) {
    const crdt::dot id = delivered.id();
    const std::size_t request = request_of(delivered.payload);
    if (std::exchange(is_publishing_, false)) {
        settle(request);
        history_.operations.try_emplace(id, causal_history::entry{request, seen_});
    }
    const auto found = history_.operations.find(id);
    if (found == history_.operations.end() || found->second.request != request) {
        history_.blame(node_,
                       "delivered " + operation_text(id) + " with a payload that was not published as such");
    } else if (id.counter <= seen_.at(id.replica)) {
        history_.blame(node_, "delivered " + operation_text(id) + " twice");
    } else if (delivered.past != found->second.past) {
        history_.blame(node_, "delivered " + operation_text(id) + " with a wrong past");
    } else if (!found->second.past.leq(seen_) || !history_.requests.at(request).after.leq(seen_)) {
        history_.blame(node_, "delivered " + operation_text(id) + " before one of its dependencies");
    } else if (history_.is_stability_exact && !stable_.leq(found->second.past)) {
        history_.blame(node_, "delivered " + operation_text(id) + ", which is concurrent with a stable one");
    }
    seen_.advance(id.replica, id.counter);
    objects_.deliver({delivered.origin,
                      delivered.past,
                      {delivered.payload.begin() + request_index_bytes, delivered.payload.end()}});
}

void causal_witness::stabilize(const crdt::version_vector& stable) {
    if (!stable_.leq(stable) || !stable.leq(seen_)) {
        history_.blame(node_, "announced a stable vector that shrinks, or contains operations that it lacks");
    }
    stable_ = stable;
    objects_.stabilize(stable);
}

std::vector<std::byte> causal_witness::save_state() const {
    crdt::byte_writer out;
    seen_.write(out);
    out.write_raw(objects_.save_state());
    return out.take();
}

void causal_witness::merge_state(std::span<const std::byte> state, const crdt::version_vector& covered) {
    crdt::byte_reader in(state);
    const auto theirs = crdt::version_vector::read(in);
    if (theirs != covered) {
        history_.blame(node_, "received a state with the vector of another state");
    }
    if (history_.is_stability_exact) {
        for (const auto& [origin, number] : theirs) {
            const crdt::dot first_new{origin, seen_.at(origin) + 1};
            if (number >= first_new.counter && !stable_.leq(history_.operations.at(first_new).past)) {
                history_.blame(node_, "merged " + operation_text(first_new) +
                                          ", which is concurrent with a stable one");
            }
        }
    }
    objects_.merge_state(state.subspan(in.position()), covered);
    seen_.merge(theirs);
}

void causal_witness::dropped(std::span<const std::byte> payload, const std::system_error& /*why*/) {
    is_publishing_ = false;
    settle(request_of(payload));
}

std::string causal_witness::judge_values() const {
    std::int64_t sum = 0;
    // For each element, the operations that some removal of it had seen.
    std::map<std::int64_t, crdt::version_vector> removed;
    std::vector<std::pair<std::int64_t, crdt::dot>> added;
    for (const auto& [id, entry] : history_.operations) {
        if (id.counter > seen_.at(id.replica)) {
            continue; // lost with its only holders
        }
        const causal_request& request = history_.requests[entry.request];
        if (request.what == causal_request::action::count) {
            sum += request.amount;
        } else if (request.what == causal_request::action::add) {
            added.emplace_back(request.amount, id);
        } else {
            removed[request.amount].merge(entry.past);
        }
    }
    std::set<std::int64_t> elements;
    for (const auto& [element, id] : added) {
        if (id.counter > removed[element].at(id.replica)) {
            elements.insert(element);
        }
    }
    if (const std::int64_t found = objects_.find<crdt::pure_counter>("sum").value(); found != sum) {
        return "has the sum " + std::to_string(found) + ", expected " + std::to_string(sum);
    }
    return objects_.find<set>("set").value() == elements ? "" : "has a set that contradicts its operations";
}

std::size_t causal_witness::count_orphans() const {
    return static_cast<std::size_t>(std::ranges::count_if(
        history_.operations, [this](const auto& each) { return !each.second.past.leq(seen_); }));
}

bool causal_witness::is_compacted() const {
    return objects_.find<crdt::pure_counter>("sum").operations().empty() &&
           std::ranges::none_of(objects_.find<set>("set").operations(),
                                [](const auto& each) { return each.second.timestamp.has_value(); });
}

} // namespace phoenix::simulation
