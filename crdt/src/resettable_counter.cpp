#include <phoenix/crdt/resettable_counter.hpp>

#include <phoenix/crdt/detail/replica_totals.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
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

namespace {

constexpr std::uint64_t folded_share_bit = std::uint64_t{1} << 63;

[[nodiscard]] bool is_folded_share(const counter_share& share) noexcept {
    return share.replica.incarnation >= folded_share_bit;
}

[[nodiscard]] bool is_prepared_share(const detail::dot_fun<counter_share>::entry& each) noexcept {
    return is_folded_share(each.value) && each.under.counter() == each.value.birth;
}

[[nodiscard]] bool is_former_share(const counter_share& share, const replica_id& folder) noexcept {
    return share.replica.node == folder.node &&
           (share.replica.incarnation & ~folded_share_bit) < (folder.incarnation & ~folded_share_bit);
}

/// A replica starts a new share only after its last one was reset completely. So a floor also stands for the floors
/// of all older shares of its replica, and a reset needs only one floor per replica.
[[nodiscard]] bool applies_to(const counter_share& floor, const counter_share& share) noexcept {
    return floor.replica == share.replica && floor.birth >= share.birth;
}

/// Returns the lowest birth to which none of the floors applies. The replica's next dot is lower only if a repair could
/// not read its used numbers from the damaged object.
[[nodiscard]] std::uint64_t first_birth_above(const detail::dot_fun<counter_floors>& resets,
                                              const replica_id& replica) noexcept {
    std::uint64_t latest = 0;
    for (const auto& [under, floors] : resets) {
        for (const counter_share& floor : floors.all) {
            latest = floor.replica == replica ? std::max(latest, floor.birth) : latest;
        }
    }
    return std::min(latest + 1, detail::max_counter);
}

} // namespace

template <class Visitor>
void resettable_counter_store::for_each_share(Visitor&& visit) const {
    for (auto each = shares_.begin(); each != shares_.end(); ++each) {
        bool is_latest = true;
        for (auto next = each + 1;
             is_latest && next != shares_.end() && next->under.slot() == each->under.slot(); ++next) {
            is_latest = is_folded_share(next->value) != is_folded_share(each->value);
        }
        if (is_latest) {
            visit(*each);
        }
    }
}

counter_share resettable_counter_store::unreset(const counter_share& share) const noexcept {
    counter_share rest = share;
    for (const auto& [under, floors] : floors_) {
        const auto found = std::ranges::lower_bound(floors.all, detail::key_of(share), {}, detail::key_of);
        if (found == floors.all.end() || !applies_to(*found, share)) {
            continue;
        }
        const counter_share& floor = found->birth == share.birth ? *found : share;
        // Concurrent resets may have recorded different floors for this share. The highest ones count.
        rest.plus = std::min(rest.plus, share.plus - std::min(floor.plus, share.plus));
        rest.minus = std::min(rest.minus, share.minus - std::min(floor.minus, share.minus));
    }
    return rest;
}

std::int64_t resettable_counter_store::value() const noexcept {
    detail::wide_sum sum = 0;
    for_each_share([&](const share_entry& each) {
        const counter_share rest = unreset(each.value);
        sum += is_prepared_share(each) ? 0 : detail::wide_sum(rest.plus) - rest.minus;
    });
    return detail::saturated(sum);
}

bool resettable_counter_store::is_reset(const counter_share& share) const noexcept {
    const counter_share rest = unreset(share);
    return rest.plus == 0 && rest.minus == 0;
}

bool resettable_counter_store::is_present() const noexcept {
    bool present = false;
    for_each_share([&](const share_entry& each) {
        present = present || !(is_prepared_share(each) || is_reset(each.value));
    });
    return present;
}

bool resettable_counter_store::may_compact() const noexcept {
    return std::ranges::any_of(floors_, [&](const auto& each) { return !belongs_to_fold(each.under); }) ||
           std::ranges::any_of(shares_, is_prepared_share);
}

bool resettable_counter_store::belongs_to_fold(compact_dot floors) const noexcept {
    return std::ranges::any_of(shares_, [&](const share_entry& each) {
        return is_folded_share(each.value) && !is_prepared_share(each) &&
               each.under.slot() == floors.slot() && each.under.counter() + 1 == floors.counter();
    });
}

auto resettable_counter_store::sum_former(const replica_id& folder) const noexcept -> former_shares {
    former_shares found;
    for_each_share([&](const share_entry& each) {
        if (is_former_share(each.value, folder)) {
            const counter_share rest = is_prepared_share(each) ? counter_share() : unreset(each.value);
            found.count += is_reset(each.value) ? 0 : 1;
            found.plus += rest.plus;
            found.minus += rest.minus;
        }
    });
    return found;
}

auto resettable_counter_store::find_folded(const replica_id& folder) const noexcept -> const share_entry* {
    const replica_id folded{folder.node, folder.incarnation | folded_share_bit};
    const auto found =
        std::ranges::find(shares_, folded, [](const share_entry& each) { return each.value.replica; });
    return found != shares_.end() ? &*found : nullptr;
}

bool resettable_counter_store::needs_fold(const detail::fold_pass& pass) const noexcept {
    const share_entry* const own = find_folded(pass.here);
    if (own != nullptr || pass.is_completing) {
        return own != nullptr && pass.is_completing && is_prepared_share(*own);
    }
    const former_shares former = sum_former(pass.here);
    const detail::wide_sum higher = std::max(former.plus, former.minus);
    return former.count >= 2 && higher > 0 && higher <= std::numeric_limits<std::int64_t>::max();
}

void resettable_counter_store::compact(const detail::stable_dots& stable, detail::dot_changes& changes) {
    if (!may_compact() || !stable.contain_all(floors_)) {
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
    std::array kept{detail::no_slot, detail::no_slot};
    for (const share_entry& each : shares_) {
        const auto& [under, share] = each;
        const former_shares sources = is_prepared_share(each) ? sum_former(share.replica) : former_shares();
        const bool is_needless = is_prepared_share(each) && sources.plus == 0 && sources.minus == 0;
        detail::replica_slot& last_kept = kept[is_folded_share(share) ? 1 : 0];
        // Drop a replica's shares in order, starting with the oldest. Only the latest stored share affects the value.
        // If that share were dropped first, an earlier one would take effect again.
        if (under.slot() != last_kept && (is_needless || is_reset(share)) && stable.contains(under)) {
            reset.push_back(under);
        } else {
            last_kept = under.slot();
        }
    }
    drop(shares_, reset);
    const auto has_share = [&](const counter_share& floor) {
        return std::ranges::any_of(shares_, [&](const auto& each) { return applies_to(floor, each.value); });
    };
    std::vector<compact_dot> unused;
    for (const auto& [under, floors] : floors_) {
        if (std::ranges::none_of(floors.all, has_share) && !belongs_to_fold(under)) {
            unused.push_back(under);
        }
    }
    drop(floors_, unused);
}

counter_floors resettable_counter_store::floors_of_reset() const {
    std::vector<counter_share> floors;
    for_each_share([&](const share_entry& each) { floors.push_back(each.value); });
    // The reset replaces the earlier ones, which may have seen deltas that have not arrived here.
    for (const auto& [under, earlier] : floors_) {
        floors.insert(floors.end(), earlier.all.begin(), earlier.all.end());
    }
    std::ranges::sort(floors, {}, detail::key_of);
    counter_floors merged;
    for (const counter_share& each : floors) {
        if (merged.all.empty() || merged.all.back().replica != each.replica) {
            merged.all.push_back(each);
        } else if (counter_share& floor = merged.all.back(); floor.birth < each.birth) {
            floor = each;
        } else {
            floor.plus = std::max(floor.plus, each.plus);
            floor.minus = std::max(floor.minus, each.minus);
        }
    }
    return merged;
}

void resettable_counter_store::explain(explanation& facts, const causal_context& context) const {
    for_each_share([&](const share_entry& each) {
        const counter_share& share = each.value;
        const counter_share rest = unreset(share);
        if (is_prepared_share(each)) {
            facts.add(explanation::verdict::loses, {}, "a fold that is not complete",
                      {context.expand(each.under)});
            return;
        }
        facts.add(is_reset(share) ? explanation::verdict::loses : explanation::verdict::stands,
                  fmt::format("+{} -{}", rest.plus, rest.minus),
                  fmt::format("the part of +{} -{} that was not reset", share.plus, share.minus),
                  {context.expand(each.under)});
    });
    for (const auto& [under, floors] : floors_) {
        facts.add(explanation::verdict::stands, {},
                  fmt::format("a {} (replicas whose totals it has seen: {})",
                              belongs_to_fold(under) ? "fold" : "reset", floors.all.size()),
                  {context.expand(under)});
    }
}

template <class Value>
void resettable_counter_store::editor::insert(part<Value> to, compact_dot minted, Value value) {
    (mine_.*to).insert(minted, value);
    edit_.mine.added.push_back(minted);
    (delta_.*to).insert(edit_.in_delta(minted), std::move(value));
    edit_.delta.added.push_back(edit_.in_delta(minted));
}

template <class Value>
void resettable_counter_store::editor::erase(part<Value> from, compact_dot under) {
    edit_.supersede(under);
    const compact_dot in_delta = edit_.in_delta(under);
    edit_.mine.removed.push_back(under);
    (mine_.*from).erase(under);
    if ((delta_.*from).find(in_delta) != nullptr) {
        edit_.delta.removed.push_back(in_delta);
        (delta_.*from).erase(in_delta);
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
    const auto own = std::ranges::find_if(mine_.shares_, [&](const share_entry& each) {
        return each.under.slot() == edit_.here() && !is_folded_share(each.value);
    });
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
        share.birth = std::max(minted.counter(), first_birth_above(mine_.floors_, share.replica));
    }
    if (own != mine_.shares_.end()) {
        erase(&resettable_counter_store::shares_, before);
    }
    insert(&resettable_counter_store::shares_, minted, share);
}

void resettable_counter_store::editor::reset() {
    if (!mine_.is_present()) {
        return;
    }
    counter_floors floors = mine_.floors_of_reset();
    const compact_dot minted = edit_.mint();
    std::vector<compact_dot> earlier;
    mine_.floors_.for_each_dot([&](compact_dot each) { earlier.push_back(each); });
    for (const compact_dot before : earlier) {
        erase(&resettable_counter_store::floors_, before);
    }
    insert(&resettable_counter_store::floors_, minted, std::move(floors));
}

void resettable_counter_store::editor::fold(detail::fold_pass& pass) {
    if (pass.is_completing) {
        return complete_fold(pass.here);
    }
    if (pass.counters_left == 0) {
        return;
    }
    --pass.counters_left;
    const former_shares former = mine_.sum_former(pass.here);
    const compact_dot minted = edit_.mint();
    insert(&resettable_counter_store::shares_, minted,
           counter_share{{pass.here.node, pass.here.incarnation | folded_share_bit},
                         minted.counter(),
                         static_cast<std::int64_t>(former.plus),
                         static_cast<std::int64_t>(former.minus)});
}

void resettable_counter_store::editor::complete_fold(const replica_id& here) {
    const share_entry prepared = *mine_.find_folded(here);
    const former_shares former = mine_.sum_former(here);
    if (mine_.unreset(prepared.value) != prepared.value || former.plus != prepared.value.plus ||
        former.minus != prepared.value.minus) {
        return erase(&resettable_counter_store::shares_, prepared.under);
    }
    // A process that was fenced may still send a higher total, or complete its own fold. With these floors, which
    // stay until the next fold, only the part that was not folded counts.
    counter_floors floors;
    mine_.for_each_share([&](const share_entry& each) {
        if (is_former_share(each.value, here) && (!is_folded_share(each.value) || is_prepared_share(each))) {
            floors.all.push_back(each.value);
        }
    });
    std::ranges::sort(floors.all, {}, detail::key_of);
    std::vector<compact_dot> replaced{prepared.under};
    for (const share_entry& each : mine_.shares_) {
        if (is_former_share(each.value, here)) {
            replaced.push_back(each.under);
        }
    }
    std::vector<compact_dot> outdated;
    for (const auto& [under, earlier] : mine_.floors_) {
        if (mine_.belongs_to_fold(under) && is_former_share(earlier.all.front(), here)) {
            outdated.push_back(under);
        }
    }
    insert(&resettable_counter_store::shares_, edit_.mint(), prepared.value);
    // Minted in any case, so that belongs_to_fold() cannot mistake a later reset for these floors.
    if (const compact_dot next = edit_.mint(); !floors.all.empty()) {
        insert(&resettable_counter_store::floors_, next, std::move(floors));
    }
    for (const compact_dot each : replaced) {
        erase(&resettable_counter_store::shares_, each);
    }
    for (const compact_dot each : outdated) {
        erase(&resettable_counter_store::floors_, each);
    }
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

resettable_counter resettable_counter::increment(const replica_id& here, std::int64_t amount) {
    return mutate(here, [&](auto&& counter) { counter.increment(amount); });
}

resettable_counter resettable_counter::decrement(const replica_id& here, std::int64_t amount) {
    return mutate(here, [&](auto&& counter) { counter.decrement(amount); });
}

resettable_counter resettable_counter::reset(const replica_id& here) {
    return mutate(here, [](auto&& counter) { counter.reset(); });
}

} // namespace phoenix::crdt
