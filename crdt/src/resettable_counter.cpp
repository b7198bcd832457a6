#include <phoenix/crdt/resettable_counter.hpp>

#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/crdt/detail/writer_facts.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <memory>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt {

using detail::compact_dot;
using detail::counter_amounts;
using detail::counter_entry;

static_assert(foldable<resettable_counter> && tidyable<resettable_counter> &&
              forgets_alone<resettable_counter>);

namespace {

[[nodiscard]] detail::wide_sum net_amount(const counter_amounts& amounts) noexcept {
    return detail::wide_sum(amounts.plus) - amounts.minus;
}

/// Returns the dots whose removal a floor or a sum stands for. A write that removes the entry must repeat that removal.
/// Its receiver may lack the write that made the entry, and would go on counting the removed shares.
[[nodiscard]] std::span<const dot> removals_of(const counter_entry& entry) noexcept {
    return entry.is_sum() ? std::span(*entry.names) : std::span(&entry.share, entry.is_floor() ? 1U : 0U);
}

[[nodiscard]] std::string amounts_text(const counter_amounts& amounts) {
    return fmt::format("+{} -{}", amounts.plus, amounts.minus);
}

} // namespace

auto resettable_counter_store::find_corrections() const noexcept -> corrections {
    corrections found;
    for (const entry& each : inner_) {
        if (!each.value.is_share()) {
            found = {found.first != nullptr ? found.first : &each, &each + 1};
        }
    }
    return found;
}

counter_amounts resettable_counter_store::floor_of(const entry& share, corrections known) noexcept {
    const counter_amounts& total = share.value.total;
    counter_amounts highest = share.value.floor;
    for (const entry* each = known.first; each != known.last; ++each) {
        if (const counter_entry& other = each->value;
            other.is_floor() && other.birth() == share.value.birth()) {
            highest.plus = std::max(highest.plus, std::min(other.floor.plus, total.plus));
            highest.minus = std::max(highest.minus, std::min(other.floor.minus, total.minus));
        }
    }
    return highest;
}

std::optional<counter_amounts> resettable_counter_store::worth_of(const entry& share,
                                                                  corrections known) const noexcept {
    if (!share.value.is_share()) {
        return std::nullopt;
    }
    // If deltas arrive out of order, a share can have several dots. The latest one includes the others.
    for (const entry* later = &share + 1; later != inner_.end() && later->under.slot() == share.under.slot();
         ++later) {
        if (later->value.is_share() && later->value.birth() == share.value.birth()) {
            return std::nullopt;
        }
    }
    // The same holds for the sums of an anchor. Their dots do not tell which is later, but all replicas must agree.
    const counter_entry* sum = nullptr;
    for (const entry* each = known.first; each != known.last; ++each) {
        if (const counter_entry& other = each->value;
            other.is_sum() && other.share == share.value.share &&
            (sum == nullptr || net_amount(other.total) > net_amount(sum->total))) {
            sum = &other;
        }
    }
    if (sum != nullptr) {
        return sum->total;
    }
    const counter_amounts floor = floor_of(share, known);
    const counter_amounts rest{share.value.total.plus - floor.plus, share.value.total.minus - floor.minus};
    return rest.is_zero() ? std::nullopt : std::optional(rest);
}

detail::wide_sum resettable_counter_store::exact_value() const noexcept {
    const corrections known = find_corrections();
    detail::wide_sum sum = 0;
    for (const entry& each : inner_) {
        sum += net_amount(worth_of(each, known).value_or(counter_amounts()));
    }
    return sum;
}

std::int64_t resettable_counter_store::value() const {
    return detail::narrowed(exact_value());
}

detail::observed_count<std::int64_t>
resettable_counter_store::observe(const causal_context& /*context*/) const noexcept {
    return detail::observed(exact_value());
}

bool resettable_counter_store::any_share_counts() const noexcept {
    const corrections known = find_corrections();
    return std::ranges::any_of(inner_, [&](const entry& each) { return worth_of(each, known).has_value(); });
}

bool resettable_counter_store::has_floor_for(const replica_id& writer) const noexcept {
    return std::ranges::any_of(inner_, [&](const entry& each) {
        return each.value.is_floor() && each.value.share.replica == writer;
    });
}

auto resettable_counter_store::find_share(detail::replica_slot slot) const noexcept -> const entry* {
    for (const entry* each = inner_.end(); each != inner_.begin();) {
        if (--each; each->under.slot() == slot && each->value.is_share()) {
            return each;
        }
    }
    return nullptr;
}

auto resettable_counter_store::plan_fold(const dot_vector& ended) const noexcept -> fold_plan {
    const corrections known = find_corrections();
    const entry* anchor = nullptr;
    std::size_t old_entries = 0;
    bool counts = false;
    detail::wide_sum sum = 0;
    for (const entry& each : inner_) {
        if (!ended.is_closed(each.value.share.replica)) {
            continue;
        }
        ++old_entries;
        if (const std::optional<counter_amounts> worth = worth_of(each, known)) {
            counts = true;
            sum += net_amount(*worth);
        }
        if (each.value.is_share() && (anchor == nullptr || each.value.share > anchor->value.share)) {
            anchor = &each;
        }
    }
    if (!counts) {
        return {old_entries > 0, nullptr, {}};
    }
    const auto is_kept = [&](const entry& each) {
        return !each.value.is_floor() && each.value.share == anchor->value.share;
    };
    const detail::wide_sum size = sum < 0 ? -sum : sum;
    const auto amount = static_cast<std::uint64_t>(size);
    // Shares whose sum does not fit into an entry stay as they are.
    return {size == amount && std::cmp_less(std::ranges::count_if(inner_, is_kept), old_entries), anchor,
            sum < 0 ? counter_amounts{0, amount} : counter_amounts{amount, 0}};
}

bool resettable_counter_store::is_masked(const entry& each, const detail::fold_pass& pass) noexcept {
    return pass.mask->contains(pass.context->expand(each.under));
}

bool resettable_counter_store::needs_fold(const detail::fold_pass& pass) const noexcept {
    if (pass.mask != nullptr) {
        return std::ranges::any_of(inner_, [&](const entry& each) { return is_masked(each, pass); });
    }
    return pass.ended != nullptr ? plan_fold(*pass.ended).is_needed : has_floor_for(pass.here);
}

bool resettable_counter_store::join_register(detail::plain_count& delta, causal_context& context) {
    const detail::replica_slot slot = context.find_slot(delta.dots.writer);
    const entry* const old = find_share(slot);
    if (old == nullptr || old->under.counter() != context.known(slot).max() ||
        !delta.dots.replaces(delta.dots.writer, old->under.counter())) {
        return false;
    }
    const bool removes_more =
        old != inner_.begin() && (old - 1)->under >= compact_dot(slot, delta.dots.first);
    if (removes_more) {
        return false;
    }
    inner_.replace(*old, {slot, delta.dots.last}, delta.entry());
    // The intervals overlap, so this needs no memory, and cannot fail after the value has changed.
    context.insert(slot, {delta.dots.first, delta.dots.last});
    return true;
}

void resettable_counter_store::explain(explanation& facts, const causal_context& context) const {
    using enum explanation::verdict;
    const corrections known = find_corrections();
    std::vector<const entry*> sorted;
    for (const entry& each : inner_) {
        sorted.push_back(&each);
    }
    std::ranges::sort(sorted, {}, [&](const entry* each) { return context.expand(each->under); });
    for (const entry* const each : sorted) {
        const counter_entry& value = each->value;
        const std::string writer = detail::replica_text(value.share.replica);
        const dot under = context.expand(each->under);
        if (value.is_sum()) {
            facts.add(stands, {}, fmt::format("a fold into the share of {}", writer), {under});
        } else if (value.is_floor()) {
            facts.add(stands, {},
                      fmt::format("a reset that has seen {} of {}", amounts_text(value.floor), writer),
                      {under});
        } else {
            const std::optional<counter_amounts> worth = worth_of(*each, known);
            facts.add(worth ? stands : loses, amounts_text(worth.value_or(counter_amounts())),
                      worth == value.total ? "" : amounts_text(value.total) + " before resets and folds",
                      {under});
        }
    }
}

resettable_counter_store resettable_counter_store::read(byte_reader& in, const causal_context& context) {
    resettable_counter_store made;
    for (std::size_t left = in.read_count(4, "entries of a counter"); left > 0; --left) {
        const std::size_t start = in.position();
        const compact_dot under = detail::read_dot(in, context);
        if (!made.empty() && under <= (made.inner_.end() - 1)->under) {
            byte_reader::fail_at(start, "dots in ascending order, each once");
        }
        counter_entry value = counter_entry::read(in);
        if (value.is_share()) {
            value.share = context.expand(under);
            if (value.age >= under.counter()) {
                byte_reader::fail_at(start, "a share that began at a dot");
            }
        }
        made.inner_.insert(under, std::move(value));
    }
    return made;
}

void resettable_counter_store::editor::refuse(const char* call, std::int64_t amount) {
    throw_error(errc::counter_overflow,
                fmt::format("{} by {}: expected a total of at most 2^64 - 1: count in a larger unit", call,
                            detail::unsigned_amount(call, amount)));
}

void resettable_counter_store::editor::insert(compact_dot minted, const counter_entry& added) {
    mine_.inner_.insert(minted, added);
    edit_.mine.added.push_back(minted);
    const compact_dot in_delta = edit_.in_delta(minted);
    delta_.inner_.insert(in_delta, added);
    edit_.delta.added.push_back(in_delta);
}

void resettable_counter_store::editor::erase(compact_dot under) {
    edit_.supersede(under);
    const compact_dot in_delta = edit_.in_delta(under);
    if (mine_.inner_.find(under) != nullptr) {
        edit_.mine.removed.push_back(under);
        mine_.inner_.erase(under);
    }
    if (delta_.inner_.find(in_delta) != nullptr) {
        edit_.delta.removed.push_back(in_delta);
        delta_.inner_.erase(in_delta);
    }
}

void resettable_counter_store::editor::erase_with_names(const entry& gone) {
    for (const dot& named : removals_of(gone.value)) {
        erase(edit_.repeat_removal(named));
    }
    erase(gone.under);
}

bool resettable_counter_store::editor::try_add(std::int64_t amount) {
    if (amount == 0) {
        return true;
    }
    const auto side = amount > 0 ? &counter_amounts::plus : &counter_amounts::minus;
    const auto units =
        amount > 0 ? static_cast<std::uint64_t>(amount) : 0 - static_cast<std::uint64_t>(amount);
    const entry* old = mine_.find_share(edit_.here());
    if (old != nullptr && old->value.total.*side > std::numeric_limits<std::uint64_t>::max() - units) {
        return false;
    }
    const replica_id writer = here();
    if (mine_.inner_.size() > (old != nullptr ? 1U : 0U) && mine_.has_floor_for(writer)) [[unlikely]] {
        // The floor may belong to a mask (expiring.hpp), whose removal this write must not carry out.
        if (!detail::writer_facts::is_masked_now()) {
            absorb_floors();
            old = mine_.find_share(edit_.here());
        }
    }
    const compact_dot minted = edit_.mint();
    counter_entry next{{writer, minted.counter()}};
    if (old == nullptr) {
        next.total.*side = units;
        insert(minted, next);
        return true;
    }
    next.age = old->value.age + (minted.counter() - old->under.counter());
    next.total = old->value.total;
    next.floor = old->value.floor;
    next.total.*side += units;
    const compact_dot replaced = old->under;
    const compact_dot in_delta = edit_.in_delta(minted);
    edit_.supersede(replaced);
    edit_.mine.removed.push_back(replaced);
    mine_.inner_.replace(*old, minted, counter_entry(next));
    edit_.mine.added.push_back(minted);
    if (const entry* const sent = delta_.find_share(in_delta.slot());
        sent != nullptr && sent->under.counter() == replaced.counter()) {
        edit_.delta.removed.push_back(sent->under);
        delta_.inner_.replace(*sent, in_delta, counter_entry(next));
    } else {
        delta_.inner_.insert(in_delta, next);
    }
    edit_.delta.added.push_back(in_delta);
    return true;
}

// The functions below insert before they erase, so that an exception neither loses a count nor brings one back.

void resettable_counter_store::editor::absorb_floors() {
    const replica_id writer = here();
    const resettable_counter_store before = mine_;
    const corrections known = before.find_corrections();
    for (const entry& each : before.inner_) {
        if (each.under.slot() != edit_.here() || !before.worth_of(each, known)) {
            continue;
        }
        if (const counter_amounts floor = floor_of(each, known); floor != each.value.total) {
            const compact_dot minted = edit_.mint();
            const std::uint64_t age = minted.counter() - each.value.birth().counter;
            insert(minted, {{writer, minted.counter()}, age, each.value.total, floor});
        }
    }
    for (const bool is_floor : {false, true}) {
        for (const entry& each : before.inner_) {
            if (each.value.share.replica == writer && each.value.is_floor() == is_floor) {
                erase_with_names(each);
            }
        }
    }
}

void resettable_counter_store::editor::reset() {
    if (std::ranges::none_of(mine_.inner_, [](const entry& each) { return each.value.is_share(); })) {
        return;
    }
    const replica_id writer = here();
    const auto before = mine_.inner_;
    for (const auto& [under, value] : before) {
        if (value.is_share() && under.slot() != edit_.here()) {
            insert(edit_.mint(), {value.share, value.age, {}, value.total});
        }
    }
    for (const entry& each : before) {
        if (each.value.is_share()) {
            erase(each.under);
        }
    }
    // A sum without its anchor is left to the next fold. A receiver that still has the anchor would otherwise count
    // that share again, without the floors that the sum has replaced.
    const auto has_anchor = [&](const counter_entry& sum) {
        return std::ranges::any_of(before, [&](const entry& each) {
            return each.value.is_share() && each.value.share == sum.share;
        });
    };
    // This writer has no share left, so its own floors can go, too, unless they may belong to a mask.
    const bool drops_floors = !detail::writer_facts::is_masked_now();
    for (const entry& each : before) {
        if (each.value.is_sum()
                ? has_anchor(each.value)
                : drops_floors && each.value.is_floor() && each.value.share.replica == writer) {
            erase_with_names(each);
        }
    }
}

void resettable_counter_store::editor::fold(detail::fold_pass& pass) {
    if (pass.counters_left > 0) {
        --pass.counters_left;
        pass.mask != nullptr    ? renew_masked_floors(pass)
        : pass.ended != nullptr ? fold_ended(*pass.ended)
                                : absorb_floors();
    }
}

void resettable_counter_store::editor::renew_masked_floors(const detail::fold_pass& pass) {
    const replica_id writer = here();
    const auto before = mine_.inner_;
    const auto is_needed = [&](const counter_entry& floor) {
        return floor.share.replica != writer || std::ranges::any_of(before, [&](const entry& each) {
                   return each.value.is_share() && each.value.birth() == floor.birth();
               });
    };
    for (const entry& each : before) {
        if (is_masked(each, pass) && is_needed(each.value)) {
            insert(edit_.mint(), each.value);
        }
    }
    for (const entry& each : before) {
        if (is_masked(each, pass)) {
            erase(each.under);
        }
    }
}

void resettable_counter_store::editor::fold_ended(const dot_vector& ended) {
    const fold_plan plan = mine_.plan_fold(ended);
    const dot anchor = plan.anchor != nullptr ? plan.anchor->value.share : dot();
    std::vector<compact_dot> removed;
    std::vector<dot> names;
    for (const entry& each : mine_.inner_) {
        if (&each == plan.anchor || !ended.is_closed(each.value.share.replica)) {
            continue;
        }
        for (const dot& named : removals_of(each.value)) {
            if (named != anchor) {
                removed.push_back(edit_.repeat_removal(named));
            }
        }
        removed.push_back(each.under);
        names.push_back(edit_.context().expand(each.under));
    }
    PHOENIX_ASSERT(plan.is_needed && !names.empty(), "a fold replaces something", names.size());
    // Nothing may fail between the insertion of the sum and the last removal, or shares would count twice.
    edit_.prepare_removal(removed);
    if (plan.anchor != nullptr) {
        std::ranges::sort(names);
        const counter_entry sum{
            anchor, 0, plan.sum, {}, std::make_shared<const std::vector<dot>>(std::move(names))};
        insert(edit_.mint(), sum);
    }
    for (const compact_dot each : removed) {
        erase(each);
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
