// A short description of a causal state. It tells other replicas what the state lacks.
//
//   const causal_digest theirs = state.digest(seed);
//   const auto lacking = mine.delta_since(theirs);
//
// The digest contains the state's causal context, so the receiver knows exactly which dots the state has not seen. To
// reveal missed removals, the digest also describes the state's live dots, as intervals of consecutive counters. Up to
// `most_listed` intervals are listed. If there are more, the digest groups neighbouring intervals into ranges, and
// stores a hash for each range. For n intervals, there are about sqrt(n) ranges, and each range takes about 7 bytes.
// The receiver of the digest hashes its own live dots in each range. If the two hashes differ, the receiver reports all
// of its removed dots in that range. This report takes about 2 bytes per interval.
//
// Different live dots in a range give the same hash with a probability of 2^-32. The removals in that range then go
// unnoticed until a digest with another seed is sent.
#pragma once

#include <phoenix/crdt/detail/causal_context.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::crdt {

class causal_digest {
public:
    static constexpr std::size_t most_listed = 32;

    // The special members are defined out of line, because their code is slow to compile.
    causal_digest() noexcept;
    causal_digest(const causal_digest& other);
    causal_digest(causal_digest&& other) noexcept;
    causal_digest& operator=(const causal_digest& other);
    causal_digest& operator=(causal_digest&& other) noexcept;
    ~causal_digest();

    /// `live` must be a subset of `seen`. `seed` determines the hashes.
    causal_digest(causal_context seen, const causal_context& live, std::uint64_t seed);

    /// All dots that the described state has seen.
    [[nodiscard]] const causal_context& seen() const noexcept { return seen_; }

    /// Returns the dots that another replica has removed, but that may still be live in the described state. The
    /// arguments are that replica's seen and live dots.
    [[nodiscard]] causal_context removed_from(const causal_context& seen, const causal_context& live) const;

    friend bool operator==(const causal_digest&, const causal_digest&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static causal_digest read(byte_reader& in);

private:
    /// A range of one replica's dots that begins and ends with a live dot.
    struct live_range {
        replica_id replica;
        detail::interval dots;
        /// The hash of the live dots in the range; empty if all are live.
        std::optional<std::uint32_t> hash;

        friend bool operator==(const live_range&, const live_range&) = default;
    };

    causal_context seen_;
    /// Sorted by replica and counter. Ranges neither overlap nor touch.
    std::vector<live_range> ranges_;
    /// 0 if there are no hashes, so that the digests of equal small states are equal.
    std::uint64_t seed_ = 0;
};

} // namespace phoenix::crdt
