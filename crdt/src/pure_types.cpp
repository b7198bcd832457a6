#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/crdt/operation_log.hpp>

#include <fmt/format.h>

#include <string>

namespace phoenix::crdt {

namespace {

std::int64_t amount_of(const pure_counter_policy::operation& what) noexcept {
    return std::visit([](const auto& each) { return each.amount; }, what);
}

/// Returns false and leaves `sum` unchanged if the result would exceed 64 bits.
[[nodiscard]] bool add_to(std::int64_t& sum, const pure_counter_policy::operation& what) noexcept {
    std::int64_t made = 0;
    const bool overflows = std::holds_alternative<pure_counter_policy::operations::increment>(what)
                               ? __builtin_add_overflow(sum, amount_of(what), &made)
                               : __builtin_sub_overflow(sum, amount_of(what), &made);
    sum = overflows ? sum : made;
    return !overflows;
}

[[nodiscard]] detail::wide_sum sum_of(const pure_counter_policy::log& state) {
    detail::wide_sum sum = 0;
    for (const auto& [replica, prefix] : state.folded_prefixes()) {
        sum += prefix.value;
    }
    for (const auto& [d, entry] : state.operations()) {
        sum += std::holds_alternative<counter_operations::increment>(entry.what)
                   ? detail::wide_sum(amount_of(entry.what))
                   : -detail::wide_sum(amount_of(entry.what));
    }
    return sum;
}

} // namespace

void pure_counter_policy::check(const log& state, const replica_id& here, const operation& what) {
    if (amount_of(what) < 0) {
        throw_error(
            errc::negative_amount,
            fmt::format(
                "pure counter: expected an amount of at least 0, found {}: use the opposite operation",
                amount_of(what)));
    }
    const auto prefix = state.folded_prefixes().find(here);
    std::int64_t sum = prefix == state.folded_prefixes().end() ? 0 : prefix->second.value;
    bool fits = true;
    for (auto each = state.operations().lower_bound(dot{here, 1});
         each != state.operations().end() && each->first.replica == here; ++each) {
        fits = fits && add_to(sum, each->second.what);
    }
    if (!fits || !add_to(sum, what)) {
        throw_error(errc::counter_overflow,
                    "pure counter: expected a total per replica within 64 bits, found a larger one");
    }
}

void pure_counter_policy::fold(folded& sum, const operation& what) {
    // check() prevents overflow when an operation is written. Only a forged operation can overflow; it is ignored.
    (void)add_to(sum, what);
}

std::int64_t pure_counter_policy::eval(const log& state) {
    return detail::narrowed(sum_of(state));
}

detail::observed_count<std::int64_t> pure_counter_policy::observe(const log& state) {
    return detail::observed(sum_of(state));
}

std::string pure_counter_policy::text(const operation& what) {
    return (std::holds_alternative<operations::increment>(what) ? "+" : "-") +
           std::to_string(amount_of(what));
}

} // namespace phoenix::crdt
