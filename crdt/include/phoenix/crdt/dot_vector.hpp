// A set of dots across all objects of a shard, and the clock that makes such a set small.
//
//   dot_clock clock{.writer = here};
//   {
//       const dot_clock::scope writing(clock);
//       (void)tags.add(here, "tea");                    // the dot is above clock.floor
//   }
//   sent.advance(here, clock.close());                  // later writes to any object get dots outside of `sent`
//
// Source: L. Novik et al., Peer-to-Peer Replication in WinFS (2006), for one vector that describes many objects.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>
#include <vector>

namespace phoenix::crdt {

class byte_reader;
class byte_writer;

namespace detail {
struct writer_facts;
}

/// For each replica, all dots up to a counter. One entry can stand for all dots of a node's former incarnations.
class dot_vector {
public:
    /// The counter of a replica whose dots are all included, like those of its node's earlier incarnations.
    static constexpr std::uint64_t closed = std::numeric_limits<std::uint64_t>::max();

    struct entry {
        replica_id replica;
        std::uint64_t counter = 0;

        friend bool operator==(const entry&, const entry&) = default;
    };

    /// Returns the highest included counter of `replica`; 0 if there is none.
    [[nodiscard]] std::uint64_t at(const replica_id& replica) const noexcept;

    [[nodiscard]] bool is_closed(const replica_id& replica) const noexcept { return at(replica) == closed; }

    /// Raises the counter of `replica` to at least `counter`.
    void advance(const replica_id& replica, std::uint64_t counter);
    void merge(const dot_vector& other);
    [[nodiscard]] bool leq(const dot_vector& other) const noexcept;

    /// Iterates in the order of the replicas. No counter is 0, and a closed entry is the first of its node.
    [[nodiscard]] auto begin() const noexcept { return entries_.begin(); }

    [[nodiscard]] auto end() const noexcept { return entries_.end(); }

    [[nodiscard]] bool empty() const noexcept { return entries_.empty(); }

    friend bool operator==(const dot_vector&, const dot_vector&) = default;

    void write(byte_writer& out) const;
    /// Throws decode_error.
    [[nodiscard]] static dot_vector read(byte_reader& in);

private:
    std::vector<entry> entries_;
};

/// Makes the dots of one replica rise across all objects. A replica that forgets removals (gc.hpp) must write under
/// one clock, or it would use the dots of forgotten writes again. A node does that by itself.
///
/// Different objects may have equal dots. So the counters grow by batches rather than by writes, and stay short.
struct dot_clock {
    /// Applies a clock to the mutators that this thread calls. A scope must not span a suspension.
    class scope {
    public:
        explicit scope(dot_clock& clock) noexcept : outer_(std::exchange(current, &clock)) {}

        scope(const scope&) = delete;
        scope& operator=(const scope&) = delete;

        ~scope() { current = outer_; }

    private:
        dot_clock* outer_;
    };

    /// Returns the clock of the present scope; null if there is none, or if it belongs to another replica.
    [[nodiscard]] static dot_clock* of(const replica_id& writer) noexcept {
        return current != nullptr && current->writer == writer ? current : nullptr;
    }

    /// Returns the counter for a write to an object in which the writer's highest counter is `previous`.
    [[nodiscard]] std::uint64_t next(std::uint64_t previous) noexcept {
        const std::uint64_t counter = std::max(previous, floor) + 1;
        // Only a faulty peer can have made up a higher dot. Following it would exhaust the dots of all objects.
        if (counter > last && counter <= std::uint64_t{1} << 46) {
            last = counter;
        }
        return counter;
    }

    /// Returns the first of `count` numbers, for a type that numbers its own writes, and is not `watermarked` (gc.hpp).
    /// They follow `previous`, the writer's highest number in the object, if `is_latest` says that no collect() can have
    /// dropped a higher one. Otherwise, they also exceed `floor`. Without a clock in scope, they follow `previous`.
    [[nodiscard]] static std::uint64_t take_numbers(const replica_id& writer, std::uint64_t previous,
                                                    bool is_latest, std::uint64_t count = 1) noexcept {
        dot_clock* const clock = of(writer);
        if (clock != nullptr) {
            previous = is_latest ? previous : std::max(previous, clock->floor);
            clock->last = std::max(clock->last, previous + count);
        }
        return previous + 1;
    }

    /// Returns a counter that covers all writes so far, and no later one.
    std::uint64_t close() noexcept { return floor = last; }

    replica_id writer = {};

    /// `forgotten <= floor <= last`. New dots are above `floor`, and `last` is the highest one so far. Objects may have
    /// dropped the tombstones of the writer's dots up to `forgotten`.
    std::uint64_t floor = 0;
    std::uint64_t last = 0;
    std::uint64_t forgotten = 0;

    /// Set by a node.
    detail::writer_facts* facts = nullptr;

    /// Mutators are also called by the user's own types, which could not pass a clock on.
    static constinit thread_local dot_clock* current;
};

} // namespace phoenix::crdt
