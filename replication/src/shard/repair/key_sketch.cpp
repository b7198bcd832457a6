#include "shard/repair/key_sketch.hpp"

#include <phoenix/config.hpp>

#include "shard/repair/polynomial.hpp"

#include <span>

namespace phoenix::replication {

namespace {

/// Returns the value hashes of the objects with these key hashes. Each object contributes a term
/// `value_hash / (1 - key_hash * z)`. The terms add up to a power series in z whose coefficients are the power sums.
/// `recurrence` is the product of their denominators. So the series times `recurrence` is a polynomial. Evaluating that
/// polynomial gives the value hashes.
std::vector<key_sketch::difference> find_value_hashes(std::span<const field_element> sums,
                                                      std::span<const field_element> recurrence,
                                                      std::span<const field_element> key_hashes) {
    polynomial numerator(key_hashes.size());
    for (std::size_t power = 0; power < numerator.size(); ++power) {
        product_sum sum;
        for (std::size_t i = 0; i <= power; ++i) {
            sum.add(recurrence[i], sums[power - i]);
        }
        numerator[power] = sum.result();
    }
    std::vector<key_sketch::difference> found;
    for (const field_element key_hash : key_hashes) {
        const field_element z = key_hash.inverse();
        field_element others(1);
        for (const field_element other : key_hashes) {
            if (other != key_hash) {
                others = others * (field_element(1) - other * z);
            }
        }
        found.push_back({key_hash, evaluate(numerator, z) * others.inverse()});
    }
    return found;
}

} // namespace

void key_sketch::add(field_element key_hash, field_element value_hash) noexcept {
    PHOENIX_ASSERT(key_hash != field_element(), "a key hash is not 0");
    // Four independent chains of multiplications are faster than one.
    constexpr std::size_t chains = 4;
    const field_element square = key_hash * key_hash;
    const field_element step = square * square;
    std::array<field_element, chains> next{value_hash, value_hash * key_hash, value_hash * square,
                                           value_hash * key_hash * square};
    std::size_t power = 0;
    for (; power + chains <= sum_count; power += chains) {
        for (std::size_t chain = 0; chain < chains; ++chain) {
            sums_[power + chain] += next[chain];
            next[chain] = next[chain] * step;
        }
    }
    static_assert(sum_count % chains == 1);
    sums_[power] += next[0];
}

key_sketch& key_sketch::operator+=(const key_sketch& other) noexcept {
    for (std::size_t power = 0; power < sum_count; ++power) {
        sums_[power] += other.sums_[power];
    }
    return *this;
}

key_sketch& key_sketch::operator-=(const key_sketch& other) noexcept {
    for (std::size_t power = 0; power < sum_count; ++power) {
        sums_[power] -= other.sums_[power];
    }
    return *this;
}

std::optional<std::vector<key_sketch::difference>> key_sketch::decode(std::size_t sums) const {
    const polynomial recurrence = find_recurrence(std::span(sums_).first(sums));
    // The degree of the recurrence is the number of differences, provided that there are enough sums to find them all.
    if (recurrence.size() > (sums - 1) / 2 + 1 || recurrence.back() == field_element()) {
        return std::nullopt;
    }
    // The recurrence is a product of factors 1 - key_hash * z. Reversing its coefficients turns each factor into z -
    // key_hash.
    const auto key_hashes = find_roots({recurrence.rbegin(), recurrence.rend()});
    return key_hashes ? std::optional(find_value_hashes(sums_, recurrence, *key_hashes)) : std::nullopt;
}

} // namespace phoenix::replication
