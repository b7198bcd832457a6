// Estimates the heap memory that a value owns, in a time that does not grow with the size of a collection.
//
//   std::size_t lap_times::heap_bytes(heap_meter meter) const { return meter(name_) + meter(laps_); }
//
//   const std::size_t bytes = sizeof(race) + heap_meter()(race);
//
// The meter knows the built-in CRDTs, memberwise structs, and the standard strings and containers. Any other class can
// declare heap_bytes() as above. Without it, the meter encodes the value, and takes the size of the result.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace phoenix::crdt {

namespace detail {

template <class Range>
concept has_random_access = requires(const Range& all) { all.begin()[0]; };

} // namespace detail

struct heap_meter {
    /// The number of elements from which the size of a larger collection is extrapolated; at least 2.
    std::size_t samples = 256;
    /// If false, leaves out the records of removals that garbage collection can drop (gc.hpp).
    bool counts_garbage = true;

    /// Returns the memory that malloc takes for a block of this size.
    [[nodiscard]] static constexpr std::size_t block(std::size_t bytes) noexcept {
        return bytes == 0 ? 0 : std::max<std::size_t>((bytes + 23) / 16 * 16, 32);
    }

    /// Returns the bytes that the value owns beyond its sizeof.
    template <class T>
    [[nodiscard]] std::size_t operator()([[maybe_unused]] const T& value) const {
        if constexpr (requires { value.heap_bytes(heap_meter()); }) {
            return value.heap_bytes(*this);
        } else if constexpr (requires {
                                 value.get_allocator();
                                 value.size();
                                 value.begin();
                             }) {
            return of_container(value);
        } else if constexpr (std::is_trivially_destructible_v<T> || !byte_value<T>) {
            return 0;
        } else if constexpr (requires { value_bytes<T>::member_count(); }) {
            std::size_t sum = 0;
            value_bytes<T>::for_each_member(value, [&](const auto& member) { sum += (*this)(member); });
            return sum;
        } else {
            return of_encoding(value);
        }
    }

    [[nodiscard]] std::size_t operator()(const std::string& text) const noexcept {
        return text.capacity() > std::string().capacity() ? block(text.capacity() + 1) : 0;
    }

    template <class T>
    [[nodiscard]] std::size_t operator()(const std::optional<T>& value) const {
        return value ? (*this)(*value) : 0;
    }

    template <class T>
    [[nodiscard]] std::size_t operator()(const std::unique_ptr<T>& value) const {
        return value != nullptr ? block(sizeof(T)) + (*this)(*value) : 0;
    }

    template <class First, class Second>
    [[nodiscard]] std::size_t operator()(const std::pair<First, Second>& value) const {
        return (*this)(value.first) + (*this)(value.second);
    }

    /// Estimates the sum of measure(meter, position) for all positions below `count`. The positions ascend.
    template <class Measure>
    [[nodiscard]] std::size_t extrapolate(std::size_t count, Measure measure) const {
        const std::size_t taken = std::min(count, samples);
        const heap_meter inner{std::max<std::size_t>(samples / std::max<std::size_t>(taken, 1), 2),
                               counts_garbage};
        std::size_t sum = 0;
        std::size_t largest = 0;
        for (std::size_t each = 0; each < taken; ++each) {
            // The offset varies, since elements may alternate between sizes.
            const std::size_t position =
                taken == count ? each : each * count / taken + each % (count / taken);
            const std::size_t bytes = measure(inner, position);
            sum += bytes;
            largest = std::max(largest, bytes);
        }
        // The largest sample counts only once, or a single huge element could pass for thousands.
        return taken == count ? sum : largest + (sum - largest) * (count - 1) / (taken - 1);
    }

    /// Estimates the bytes that the elements of a collection own. Without random access, the first ones are the sample.
    template <class Range>
    [[nodiscard]] std::size_t elements(const Range& all) const {
        auto next = all.begin();
        return extrapolate(all.size(),
                           [&](heap_meter inner, [[maybe_unused]] std::size_t position) -> std::size_t {
                               if constexpr (detail::has_random_access<Range>) {
                                   return inner(next[static_cast<std::ptrdiff_t>(position)]);
                               } else {
                                   return inner(*next++);
                               }
                           });
    }

private:
    template <class Container>
    [[nodiscard]] std::size_t of_container(const Container& all) const {
        constexpr std::size_t element_bytes = sizeof(typename Container::value_type);
        if constexpr (requires { all.capacity(); }) {
            return block(all.capacity() * element_bytes) + elements(all);
        } else if constexpr (detail::has_random_access<Container>) {
            return block(all.size() * element_bytes) + elements(all);
        } else {
            constexpr std::size_t node_bytes = 4 * sizeof(void*);
            return all.size() * block(node_bytes + element_bytes) + elements(all);
        }
    }

    template <class T>
    [[nodiscard]] std::size_t of_encoding(const T& value) const {
        if constexpr (requires(T state) {
                          T().join(value);
                          state.collect(value, replica_id());
                      }) {
            if (!counts_garbage) {
                T live;
                live.join(value);
                live.collect(value, replica_id());
                return heap_meter().of_encoding(live);
            }
        }
        byte_writer out(large_strings::shared);
        write_value(out, value);
        return block(out.size());
    }
};

} // namespace phoenix::crdt
