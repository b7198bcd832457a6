#include <phoenix/crdt/resettable_counter.hpp>

#include <phoenix/crdt/core/replica_totals.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <type_traits>
#include <utility>

namespace phoenix::crdt {

namespace detail {

namespace {

std::pair<replica_id, std::uint64_t> key_of(const counter_share& share) noexcept {
    return {share.replica, share.birth};
}

} // namespace

void counter_share::write(byte_writer& out) const {
    out.write_varint(replica.node);
    out.write_varint(replica.incarnation);
    out.write_varint(birth);
    out.write_varint(static_cast<std::uint64_t>(plus));
    out.write_varint(static_cast<std::uint64_t>(minus));
}

counter_share counter_share::read(byte_reader& in) {
    constexpr auto most = static_cast<std::uint64_t>(std::numeric_limits<std::int64_t>::max());
    counter_share made;
    const std::size_t at = in.position();
    made.replica.node = node_id(in.read_varint());
    made.replica.incarnation = in.read_varint();
    made.birth = in.read_varint(max_counter, "the number of a dot");
    made.plus = static_cast<std::int64_t>(in.read_varint(most, "a total"));
    made.minus = static_cast<std::int64_t>(in.read_varint(most, "a total"));
    if (made.birth == 0 || (made.plus == 0 && made.minus == 0)) {
        byte_reader::fail_at(at, "a share with a birth and a total above zero");
    }
    return made;
}

counter_floors counter_floors::read(byte_reader& in) {
    const std::size_t at = in.position();
    counter_floors made{read_value<std::vector<counter_share>>(in)};
    const auto out_of_order = [](const counter_share& a, const counter_share& b) {
        return key_of(a) >= key_of(b);
    };
    if (made.all.empty() || std::ranges::adjacent_find(made.all, out_of_order) != made.all.end()) {
        byte_reader::fail_at(at, "one or more floors in ascending order, each once");
    }
    return made;
}

} // namespace detail

using detail::compact_dot;
using detail::counter_floors;
using detail::counter_share;

counter_share resettable_counter_store::unreset(const counter_share& share) const noexcept {
    counter_share rest = share;
    for (const auto& [under, floors] : floors_) {
        const auto found = std::ranges::lower_bound(floors.all, detail::key_of(share), {}, detail::key_of);
        if (found != floors.all.end() && detail::key_of(*found) == detail::key_of(share)) {
            // Concurrent resets may have recorded different floors for this share. The highest ones count.
            rest.plus = std::min(rest.plus, share.plus - std::min(found->plus, share.plus));
            rest.minus = std::min(rest.minus, share.minus - std::min(found->minus, share.minus));
        }
    }
    return rest;
}

std::int64_t resettable_counter_store::value() const noexcept {
    detail::wide_sum sum = 0;
    for_each_share([&](compact_dot, const counter_share& share) {
        const counter_share rest = unreset(share);
        sum += detail::wide_sum(rest.plus) - rest.minus;
    });
    return detail::saturated(sum);
}

bool resettable_counter_store::is_reset(const counter_share& share) const noexcept {
    const counter_share rest = unreset(share);
    return rest.plus == 0 && rest.minus == 0;
}

bool resettable_counter_store::is_present() const noexcept {
    bool present = false;
    for_each_share([&](compact_dot, const counter_share& share) { present = present || !is_reset(share); });
    return present;
}

void resettable_counter_store::compact(const detail::stable_dots& stable, detail::dot_changes& changes) {
    if (!stable.contain_all(floors_)) {
        return;
    }
    changes.removed.make_room_for(*this);
    const auto drop = [&](auto& from, const std::vector<compact_dot>& dots) {
        for (const compact_dot each : dots) {
            from.erase(each);
            changes.removed.push_back(each);
        }
    };
    std::vector<compact_dot> reset;
    detail::replica_slot kept = detail::no_slot;
    for (const auto& [under, share] : shares_) {
        // Drop a replica's shares in order, starting with the oldest. Only the latest stored share affects the value.
        // If that share were dropped first, an earlier one would take effect again.
        if (under.slot() != kept && is_reset(share) && stable.contains(under)) {
            reset.push_back(under);
        } else {
            kept = under.slot();
        }
    }
    drop(shares_, reset);
    const auto has_share = [&](const counter_share& floor) {
        return std::ranges::any_of(
            shares_, [&](const auto& each) { return detail::key_of(each.value) == detail::key_of(floor); });
    };
    std::vector<compact_dot> unused;
    for (const auto& [under, floors] : floors_) {
        if (std::ranges::none_of(floors.all, has_share)) {
            unused.push_back(under);
        }
    }
    drop(floors_, unused);
}

counter_floors resettable_counter_store::floors_of_reset() const {
    std::vector<counter_share> floors;
    for_each_share([&](compact_dot, const counter_share& share) { floors.push_back(share); });
    const std::size_t shares = floors.size();
    for (const auto& [under, earlier] : floors_) {
        for (const counter_share& each : earlier.all) {
            const auto is_over = [&](const counter_share& seen) {
                return seen.replica == each.replica && seen.birth >= each.birth;
            };
            if (std::none_of(floors.begin(), floors.begin() + static_cast<std::ptrdiff_t>(shares), is_over)) {
                floors.push_back(each);
            }
        }
    }
    std::ranges::sort(floors, {}, detail::key_of);
    counter_floors merged;
    for (const counter_share& each : floors) {
        if (!merged.all.empty() && detail::key_of(merged.all.back()) == detail::key_of(each)) {
            merged.all.back().plus = std::max(merged.all.back().plus, each.plus);
            merged.all.back().minus = std::max(merged.all.back().minus, each.minus);
        } else {
            merged.all.push_back(each);
        }
    }
    return merged;
}

void resettable_counter_store::explain(explanation& facts, const causal_context& context) const {
    for_each_share([&](compact_dot under, const counter_share& share) {
        const counter_share rest = unreset(share);
        facts.add(is_reset(share) ? explanation::verdict::loses : explanation::verdict::stands,
                  fmt::format("+{} -{}", rest.plus, rest.minus),
                  fmt::format("the part of +{} -{} that was not reset", share.plus, share.minus),
                  {context.expand(under)});
    });
    for (const auto& [under, floors] : floors_) {
        facts.add(explanation::verdict::stands, {},
                  fmt::format("a reset (replicas whose totals it has seen: {})", floors.all.size()),
                  {context.expand(under)});
    }
}

void resettable_counter_store::editor::count(const char* what, std::int64_t amount,
                                             std::int64_t counter_share::* side) {
    if (amount < 0) {
        throw_error(errc::negative_amount,
                    fmt::format("{}: expected an amount of at least 0, found {}", what, amount));
    }
    if (amount == 0) {
        return;
    }
    const auto own =
        std::ranges::find(mine_.shares_, edit_.here(), [](const auto& each) { return each.under.slot(); });
    counter_share share;
    bool begins = true;
    compact_dot before;
    if (own != mine_.shares_.end()) {
        before = own->under;
        begins = mine_.is_reset(own->value);
        if (!begins) {
            share = own->value;
        }
    }
    if (amount > std::numeric_limits<std::int64_t>::max() - share.*side) {
        throw_error(errc::counter_overflow,
                    fmt::format("{} by {}: the total would exceed 2^63 - 1; it is {} now", what, amount,
                                share.*side));
    }
    share.*side += amount;

    const compact_dot minted = edit_.mint();
    if (begins) {
        share.replica = edit_.context().replica(minted.slot());
        share.birth = minted.counter();
    }
    if (own != mine_.shares_.end()) {
        edit_.supersede(before);
        edit_.mine.removed.push_back(before);
        mine_.shares_.erase(before);
        if (delta_.shares_.find(edit_.in_delta(before)) != nullptr) {
            delta_.shares_.erase(edit_.in_delta(before));
            edit_.delta.removed.push_back(edit_.in_delta(before));
        }
    }
    mine_.shares_.insert(minted, share);
    edit_.mine.added.push_back(minted);
    delta_.shares_.insert(edit_.in_delta(minted), share);
    edit_.delta.added.push_back(edit_.in_delta(minted));
}

void resettable_counter_store::editor::reset() {
    if (!mine_.is_present()) {
        return;
    }
    counter_floors floors = mine_.floors_of_reset();
    counter_floors sent = floors;
    const compact_dot minted = edit_.mint();
    std::vector<compact_dot> earlier;
    mine_.floors_.for_each_dot([&](compact_dot each) { earlier.push_back(each); });
    for (const compact_dot before : earlier) {
        edit_.supersede(before);
        const compact_dot in_delta = edit_.in_delta(before);
        edit_.mine.removed.push_back(before);
        mine_.floors_.erase(before);
        if (delta_.floors_.find(in_delta) != nullptr) {
            edit_.delta.removed.push_back(in_delta);
            delta_.floors_.erase(in_delta);
        }
    }
    mine_.floors_.insert(minted, std::move(floors));
    edit_.mine.added.push_back(minted);
    delta_.floors_.insert(edit_.in_delta(minted), std::move(sent));
    edit_.delta.added.push_back(edit_.in_delta(minted));
}

void resettable_counter_store::editor::apply(const operation& what) {
    std::visit(
        [this]<class What>(const What& each) {
            if constexpr (std::is_same_v<What, operations::increment>) {
                increment(each.amount);
            } else if constexpr (std::is_same_v<What, operations::decrement>) {
                decrement(each.amount);
            } else {
                reset();
            }
        },
        what);
}

} // namespace phoenix::crdt
