// Measures how many bytes two replicas exchange to repair a few differences between their large states. The first
// replica sends a digest of its state. The second answers with a delta of everything that the first one lacks.
//
// The states have a long history: half of all elements of a set were removed again, and each key of a map was written
// four times on average. The ids (dots) of the remaining writes are therefore scattered, which is the worst case for
// a digest. Then one replica adds, overwrites or removes some entries.
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/register.hpp>

#include "measure.hpp"

#include <cstdio>
#include <cstdlib>
#include <string>

namespace phoenix::crdt::bench {
namespace {

constexpr replica_id here{0x8a6f'21c7, 1'700'000'000'000'000};

std::string key_text(std::uint64_t number) {
    return "field:" + std::to_string(number);
}

struct set_kind {
    using state = or_set<std::uint64_t>;

    static void fill(state& into, std::size_t size, random_numbers& random) {
        for (std::uint64_t number = 0; into.size() < size; ++number) {
            (void)into.add(here, number << 40);
            (void)into.remove(here, random.below(2 * number + 1) << 40);
        }
    }

    static void write(state& into, std::uint64_t number, std::uint64_t /*now*/) {
        (void)into.add(here, number << 40);
    }

    static void remove(state& from, std::uint64_t number, std::uint64_t /*now*/) {
        (void)from.remove(here, number << 40);
    }
};

template <class Kind>
void fill_map(typename Kind::state& into, std::size_t size, random_numbers& random) {
    for (std::uint64_t number = 0; number < size; ++number) {
        Kind::write(into, number, number);
    }
    for (std::uint64_t now = size; now < 4 * size; ++now) {
        Kind::write(into, random.below(size), now);
    }
}

struct hash_kind {
    using state = or_map<std::string, causal_register_store<std::string>>;

    static void fill(state& into, std::size_t size, random_numbers& random) {
        fill_map<hash_kind>(into, size, random);
    }

    static void write(state& into, std::uint64_t number, std::uint64_t now) {
        (void)into.update(here, key_text(number), [&](auto&& field) {
            field.set("value " + std::to_string(now), timestamp{1'700'000'000'000'000 + now, 0});
        });
    }

    static void remove(state& from, std::uint64_t number, std::uint64_t /*now*/) {
        (void)from.remove(here, key_text(number));
    }
};

struct lww_kind {
    using state = lww_map<std::string, std::string>;

    static void fill(state& into, std::size_t size, random_numbers& random) {
        fill_map<lww_kind>(into, size, random);
    }

    static void write(state& into, std::uint64_t number, std::uint64_t now) {
        (void)into.put(here, key_text(number), "value " + std::to_string(now),
                       timestamp{1'700'000'000'000'000 + now, 0});
    }

    static void remove(state& from, std::uint64_t number, std::uint64_t now) {
        (void)from.remove(here, key_text(number), timestamp{1'700'000'000'000'000 + now, 0});
    }
};

template <class Kind>
void measure(const report& to, std::size_t size, std::uint64_t seed) {
    using state = typename Kind::state;
    random_numbers random(seed);
    state behind;
    Kind::fill(behind, size, random);
    stopwatch digest_time;
    stopwatch delta_time;
    std::vector<std::byte> digest;
    digest_time.time(1, [&] { digest = encode(behind.digest(seed)); });
    to.line("whole state", "bytes", static_cast<double>(encode(behind).size()));
    to.line("digest", "bytes", static_cast<double>(digest.size()));
    to.line("digest", "ms", digest_time.each_ns() / 1e6);
    for (const char* change : {"added", "overwritten", "removed"}) {
        for (const std::size_t count : {1U, 10U, 1000U}) {
            state ahead = behind;
            std::uint64_t now = 10 * size;
            const std::uint64_t first = change[0] == 'a' ? 10 * size : 0;
            for (std::size_t i = 0; i < count; ++i) {
                // Multiples of a large prime are spread over all keys.
                const std::uint64_t number = first + (i + 1) * 7'368'787 % size;
                change[0] == 'r' ? Kind::remove(ahead, number, ++now) : Kind::write(ahead, number, ++now);
            }
            std::vector<std::byte> delta;
            delta_time.time(
                1, [&] { delta = encode(ahead.delta_since(decode<typename state::digest_type>(digest))); });
            to.line("delta, " + std::to_string(count) + " " + change, "bytes",
                    static_cast<double>(delta.size()));
            state repaired = behind;
            repaired.join(decode<state>(delta));
            if (!(repaired == ahead)) {
                std::fprintf(stderr, "the delta is incomplete\n");
                std::abort();
            }
        }
    }
    to.line("delta", "ms", delta_time.each_ns() / 1e6);
}

} // namespace

void measure_set_digest(const report& to, std::size_t size, std::uint64_t seed) {
    measure<set_kind>(to, size, seed);
}

void measure_hash_digest(const report& to, std::size_t size, std::uint64_t seed) {
    measure<hash_kind>(to, size, seed);
}

void measure_lww_digest(const report& to, std::size_t size, std::uint64_t seed) {
    measure<lww_kind>(to, size, seed);
}

} // namespace phoenix::crdt::bench
