#include <phoenix/crdt/pn_counter.hpp>

#include <fmt/format.h>

namespace phoenix::crdt {

template class max_map<replica_id, 2>;
template class detail::totals_lattice<pn_counter, 2>;

pn_counter pn_counter::increment(const replica_id& here, std::int64_t amount) {
    return change("increment", here, plus, amount);
}

pn_counter pn_counter::decrement(const replica_id& here, std::int64_t amount) {
    return change("decrement", here, minus, amount);
}

std::int64_t pn_counter::value() const {
    return detail::narrowed(totals_.sum(plus) - totals_.sum(minus));
}

detail::observed_count<std::int64_t> pn_counter::observe() const noexcept {
    return detail::observed(totals_.sum(plus) - totals_.sum(minus));
}

pn_counter pn_counter::apply(const replica_id& here, const operation& what) {
    if (const auto* const more = std::get_if<operations::increment>(&what)) {
        return increment(here, more->amount);
    }
    return decrement(here, std::get<operations::decrement>(what).amount);
}

void pn_counter::explain(explanation& facts) const {
    for (const auto& each : totals_) {
        const detail::wide_sum share = detail::wide_sum(each.total[plus]) - each.total[minus];
        facts.path.push_back(detail::replica_text(each.key));
        facts.add(explanation::verdict::stands, fmt::to_string(share),
                  fmt::format("added {}, took {}", each.total[plus], each.total[minus]));
        facts.path.pop_back();
    }
}

pn_counter pn_counter::change(const char* call, const replica_id& here, std::size_t index,
                              std::int64_t amount) {
    const std::uint64_t total = totals_.find(here)[index];
    const std::uint64_t raised = detail::raised_total(call, total, detail::unsigned_amount(call, amount));
    const detail::wide_sum now = totals_.sum(plus) - totals_.sum(minus);
    const detail::wide_sum then = index == plus ? now + amount : now - amount;
    // If concurrent changes have taken the value out of range, a change back towards the range is still accepted.
    if (amount > 0 && then != detail::saturated(then) && (then > 0) == (index == plus)) {
        throw_error(
            errc::counter_overflow,
            fmt::format(
                "{}: expected a value within 64 bits, found {} and a change by {}: count in a larger unit",
                call, now, amount));
    }
    return raise(here, index, amount == 0 ? 0 : raised);
}

} // namespace phoenix::crdt
