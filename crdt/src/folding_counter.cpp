#include <phoenix/crdt/folding_counter.hpp>

#include <phoenix/crdt/detail/replica_totals.hpp>

#include <fmt/format.h>

#include <utility>

namespace phoenix::crdt {

template class detail::share_table<2>;

static_assert(foldable<folding_counter> && decomposable<folding_counter>);

namespace {

[[noreturn, gnu::noinline]] void refuse_total(const char* call, std::int64_t amount) {
    throw_error(
        errc::counter_overflow,
        fmt::format("{} by {}: expected a total of at most 2^64 - 1: count in a larger unit", call, amount));
}

} // namespace

folding_counter folding_counter::increment(const replica_id& here, std::int64_t amount) {
    folding_counter delta;
    count(here, shares::up, amount, delta);
    return delta;
}

folding_counter folding_counter::decrement(const replica_id& here, std::int64_t amount) {
    folding_counter delta;
    count(here, shares::down, amount, delta);
    return delta;
}

folding_counter folding_counter::apply(const replica_id& here, const operation& what) {
    if (const auto* const added = std::get_if<operations::increment>(&what)) {
        return increment(here, added->amount);
    }
    return decrement(here, std::get<operations::decrement>(what).amount);
}

void folding_counter::count(const replica_id& here, std::size_t lane, std::int64_t amount,
                            folding_counter& delta) {
    const char* const call = lane == shares::up ? "increment" : "decrement";
    const std::uint64_t units =
        amount > 0 ? static_cast<std::uint64_t>(amount) : detail::unsigned_amount(call, amount);
    if (units > 0 && shares_.add(here, lane, units, above_, delta.shares_) == 0) {
        refuse_total(call, amount);
    }
}

std::int64_t folding_counter::value() const noexcept {
    return detail::saturated(shares_.sum(shares::up) - shares_.sum(shares::down));
}

folding_counter folding_counter::remove_all(const replica_id& /*here*/) {
    folding_counter delta;
    shares_.reset(shares::up, delta.shares_);
    shares_.reset(shares::down, delta.shares_);
    return delta;
}

void folding_counter::collect(const folding_counter& stable, const replica_id& here) {
    start_above({.totals = shares_.collect(stable.shares_, here, above_)});
}

folding_counter folding_counter::prepare_fold(const replica_id& here) {
    folding_counter delta;
    shares_.prepare_fold(here, delta.shares_);
    return delta;
}

folding_counter folding_counter::complete_fold(const replica_id& here) {
    folding_counter delta;
    shares_.complete_fold(here, delta.shares_);
    return delta;
}

folding_counter folding_counter::retire(const replica_id& here, const folding_counter& stable) {
    return is_removed() && *this == stable ? remove_all(here) : folding_counter();
}

folding_counter folding_counter::delta_and_merge(const folding_counter& theirs) {
    folding_counter fresh = theirs.delta_since(*this);
    join(fresh);
    return fresh;
}

folding_counter folding_counter::delta_since(const folding_counter& theirs) const {
    folding_counter missing;
    missing.shares_ = shares_.delta_since(theirs.shares_);
    return missing;
}

std::vector<folding_counter> folding_counter::decompose() const {
    std::vector<folding_counter> parts;
    for (shares& each : shares_.decompose()) {
        parts.emplace_back().shares_ = std::move(each);
    }
    return parts;
}

folding_counter folding_counter::read(byte_reader& in) {
    folding_counter made;
    made.shares_ = shares::read(in);
    return made;
}

} // namespace phoenix::crdt
