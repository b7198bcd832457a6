// Random numbers, bytes and messages, reproducible from a seed.
#pragma once

#include <phoenix/codec/detail/messages.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::codec::testing {

class random_frames {
public:
    explicit random_frames(std::uint64_t seed) : engine_(seed) {}

    [[nodiscard]] std::size_t below(std::size_t bound) {
        return std::uniform_int_distribution<std::size_t>(0, bound - 1)(engine_);
    }

    [[nodiscard]] bool coin() { return below(2) == 0; }

    /// Returns a number of random magnitude, often close to 0 or to the maximum.
    [[nodiscard]] std::uint64_t number() {
        switch (below(4)) {
        case 0:
            return below(4);
        case 1:
            return ~std::uint64_t{below(4)};
        default:
            return engine_() >> below(64);
        }
    }

    [[nodiscard]] std::vector<std::byte> bytes(std::size_t size) {
        std::vector<std::byte> made(size);
        for (std::byte& each : made) {
            each = static_cast<std::byte>(engine_());
        }
        return made;
    }

    [[nodiscard]] std::string text(std::size_t size) {
        std::string made(size, ' ');
        for (char& each : made) {
            each = static_cast<char>('a' + below(26));
        }
        return made;
    }

    template <std::size_t Size>
    [[nodiscard]] std::array<std::byte, Size> array() {
        std::array<std::byte, Size> made;
        std::ranges::copy(bytes(Size), made.begin());
        return made;
    }

    [[nodiscard]] std::chrono::nanoseconds duration() { return std::chrono::nanoseconds(number() / 2); }

    [[nodiscard]] identity some_identity() { return {number(), number()}; }

    [[nodiscard]] stamp some_stamp() { return {number(), static_cast<std::uint32_t>(number())}; }

    [[nodiscard]] std::vector<vector_entry> some_vector() {
        std::map<identity, std::uint64_t> entries;
        for (std::size_t left = below(6); left > 0; --left) {
            entries[some_identity()] = 1 + number() / 2;
        }
        std::vector<vector_entry> made;
        for (const auto& [origin, reached] : entries) {
            made.push_back({origin, reached});
        }
        return made;
    }

    [[nodiscard]] std::uint64_t some_hash() { return number() % (hash_max + 1); }

    [[nodiscard]] std::vector<std::uint64_t> some_names() {
        std::set<std::uint64_t> made;
        for (std::size_t left = below(5); left > 0; --left) {
            made.insert(1 + some_hash() / 2);
        }
        return {made.begin(), made.end()};
    }

    [[nodiscard]] std::vector<std::uint64_t> some_types() {
        std::set<std::uint64_t> made;
        for (std::size_t left = below(5); left > 0; --left) {
            made.insert(number());
        }
        return {made.begin(), made.end()};
    }

    [[nodiscard]] batch_head some_head() {
        const std::uint64_t first = 1 + number() / 2;
        const std::uint64_t last = first + number() / 4;
        return {some_identity(), first, last, some_stamp(), coin() ? last + number() / 8 : 0};
    }

    using entries = std::map<std::pair<std::uint64_t, std::vector<std::byte>>, std::vector<std::byte>>;

    [[nodiscard]] entries some_entries(std::size_t most) {
        entries made;
        for (std::size_t left = below(most + 1); left > 0; --left) {
            made[{number() % 5, bytes(below(12))}] = bytes(below(40));
        }
        return made;
    }

private:
    std::mt19937_64 engine_;
};

template <class Message>
[[nodiscard]] Message some(random_frames& from);

template <>
inline hello some(random_frames& from) {
    const auto low = static_cast<std::uint16_t>(1 + from.below(9));
    return {.wire_min = low,
            .wire_max = static_cast<std::uint16_t>(low + from.below(9)),
            .cluster = from.text(from.below(30)),
            .self = from.some_identity(),
            .wall_us = from.number(),
            .nonce = from.array<32>(),
            .features = low - 1U};
}

template <>
inline proof some(random_frames& from) {
    return {from.array<32>()};
}

template <>
inline welcome some(random_frames& from) {
    std::map<std::string, std::uint64_t> types;
    for (std::size_t left = from.below(6); left > 0; --left) {
        types[from.text(1 + from.below(10))] = from.number();
    }
    welcome made{.software = from.text(from.below(20)),
                 .features = from.number(),
                 .frames = {.frame_bytes_max = static_cast<std::uint32_t>(1024 + from.below(1 << 20))},
                 .window_bytes = (1 << 21) + from.number() / 2};
    for (const auto limit :
         {&limits::entries_max, &limits::key_bytes_max, &limits::vector_entries_max, &limits::peers_max,
          &limits::neighbours_max, &limits::types_max, &limits::name_bytes_max, &limits::text_bytes_max}) {
        made.frames.*limit = static_cast<std::uint32_t>(from.number());
    }
    made.frames.object_bytes_max = from.number();
    for (const auto& [name, fingerprint] : types) {
        made.types.push_back({name, fingerprint});
        made.type_ids.push_back(fingerprint);
    }
    std::ranges::sort(made.type_ids);
    const auto repeated = std::ranges::unique(made.type_ids);
    made.type_ids.erase(repeated.begin(), repeated.end());
    made.compressions = static_cast<std::uint32_t>(from.number());
    made.compression_window_bytes = static_cast<std::uint32_t>(4096 + from.below(1 << 20));
    return made;
}

template <>
inline bye some(random_frames& from) {
    return {static_cast<std::uint16_t>(from.number()), from.text(from.below(50)), from.number()};
}

template <>
inline ping some(random_frames& from) {
    return {from.number()};
}

template <>
inline pong some(random_frames& from) {
    return {from.number()};
}

template <>
inline ack some(random_frames& from) {
    std::map<identity, peer_ack> peers;
    for (std::size_t left = from.below(5); left > 0; --left) {
        peer_ack each{.about = from.some_identity(),
                      .has = from.some_vector(),
                      .tells_neighbours = from.coin(),
                      .neighbours = {}};
        if (each.tells_neighbours) {
            for (std::size_t count = from.below(5); count > 0; --count) {
                each.neighbours.push_back(from.number());
            }
            std::ranges::sort(each.neighbours);
            const auto repeated = std::ranges::unique(each.neighbours);
            each.neighbours.erase(repeated.begin(), repeated.end());
        }
        peers[each.about] = each;
    }
    ack made;
    for (const auto& [about, each] : peers) {
        made.peers.push_back(each);
    }
    return made;
}

template <>
inline behind some(random_frames& from) {
    return {from.some_vector()};
}

template <>
inline durable_batches some(random_frames& from) {
    return {from.some_vector()};
}

template <>
inline batch_subscription some(random_frames& from) {
    batch_subscription made{.origins = {}, .cancels = from.below(2) == 0};
    for (const vector_entry& each : from.some_vector()) {
        made.origins.push_back(each.origin);
    }
    return made;
}

template <>
inline sync_request some(random_frames& from) {
    return {from.number()};
}

template <>
inline clock_readings some(random_frames& from) {
    clock_readings made{from.number(), from.number()};
    for (std::uint64_t node = 1 + from.below(9); node < 8; node += 1 + from.below(3)) {
        made.rows.push_back(
            {node, from.number() % clock_reading::time_us_max, from.number() % clock_reading::time_us_max,
             static_cast<std::uint32_t>(from.number()), static_cast<std::uint16_t>(from.number()),
             static_cast<clock_standing>(from.below(4))});
    }
    return made;
}

template <>
inline barrier some(random_frames& from) {
    return {from.some_identity(), from.number(), from.number(),     from.some_vector(),
            from.number(),        from.number(), from.some_types(), from.number()};
}

[[nodiscard]] inline list_row some_list_row(random_frames& from, std::uint64_t node) {
    return {node,        from.number(), from.number(), from.text(from.below(20)),
            from.coin(), from.coin(),   from.coin()};
}

template <>
inline raft_member_list some(random_frames& from) {
    raft_member_list made{from.number(), from.number(), from.number()};
    for (std::uint64_t node = 1 + from.below(10); node < 8; node += 1 + from.below(3)) {
        made.rows.push_back(some_list_row(from, node));
    }
    return made;
}

template <>
inline list_status some(random_frames& from) {
    return {from.number(), from.number(), from.coin(), from.coin()};
}

template <>
inline list_request some(random_frames& from) {
    list_request made{from.number(), some_list_row(from, from.number() | 1), from.coin()};
    made.row.disks = from.number();
    return made;
}

template <>
inline watermark some(random_frames& from) {
    return {from.some_vector(), from.below(2) == 0, from.below(2) == 0};
}

template <>
inline batch_trace some(random_frames& from) {
    batch_trace made{from.some_identity(), from.number() | 1, from.array<16>(), from.array<8>()};
    made.trace_id.back() |= std::byte{1};
    made.parent_id.back() |= std::byte{1};
    made.flags = static_cast<std::uint8_t>(from.number());
    made.state = from.coin() ? "" : from.text(1 + from.below(8)) + "=" + from.text(from.below(300));
    return made;
}

template <>
inline field_schema some(random_frames& from) {
    field_schema made;
    std::string name;
    for (std::size_t left = from.below(4); left > 0; --left) {
        name += from.text(1 + from.below(8));
        made.fields.push_back({name, from.text(from.below(20)), from.text(from.below(20))});
    }
    return made;
}

template <>
inline commit_query some(random_frames& from) {
    return {from.number()};
}

template <>
inline commit_reply some(random_frames& from) {
    return {from.number(), from.coin()};
}

template <>
inline conflict_request some(random_frames& from) {
    return {static_cast<conflict_action>(from.below(2)), from.text(from.below(20)), from.text(from.below(20)),
            from.number(), static_cast<std::uint32_t>(from.number())};
}

template <>
inline conflict_reply some(random_frames& from) {
    conflict_reply made{{}, from.number()};
    for (std::size_t left = from.below(4); left > 0; --left) {
        made.conflicts.push_back(
            {from.text(from.below(20)), from.text(from.below(20)), from.number(), from.text(from.below(20))});
        for (std::size_t writes = from.below(4); writes > 0; --writes) {
            made.conflicts.back().writes.push_back(
                {from.number(), from.some_stamp(), from.text(from.below(20))});
        }
    }
    return made;
}

template <>
inline keyspace_copies some(random_frames& from) {
    keyspace_copies made{from.number(),
                         static_cast<std::uint32_t>(1 + from.below(4096)),
                         static_cast<std::uint32_t>(from.below(9)),
                         from.number(),
                         {},
                         from.coin()};
    for (std::size_t left = from.below(4); left > 0; --left) {
        made.copies.push_back({static_cast<std::uint32_t>(from.below(made.shards)),
                               static_cast<copy_stage>(from.below(4)), from.coin(), from.coin(),
                               from.number(), from.number()});
        made.copies.back().has_disk_trouble = made.copies.back().offer % 2 != 0;
        made.copies.back().is_cut_off = made.copies.back().offer % 3 == 1;
    }
    return made;
}

template <>
inline keyspace_request some(random_frames& from) {
    return {from.number(),
            static_cast<keyspace_action>(from.below(11)),
            from.number(),
            from.text(from.below(20)),
            from.bytes(from.below(40)),
            static_cast<std::uint32_t>(from.below(9)),
            from.below(2) == 0,
            static_cast<std::uint32_t>(from.below(4096)),
            from.text(from.below(20)),
            from.below(2) == 0 ? std::optional<std::uint64_t>(from.below(3)) : std::nullopt,
            from.number(),
            from.number(),
            from.text(from.below(20)),
            from.text(from.below(20))};
}

template <>
inline keyspace_reply some(random_frames& from) {
    return {static_cast<reply_status>(from.below(5)),
            from.some_types(),
            from.some_types(),
            from.bytes(from.below(40)),
            from.text(from.below(20)),
            static_cast<std::uint8_t>(from.below(12)),
            from.text(from.below(20)),
            from.number()};
}

template <>
inline cache_request some(random_frames& from) {
    return {static_cast<cache_action>(from.below(4)),
            from.text(from.below(20)),
            from.bytes(from.below(40)),
            from.number(),
            from.duration(),
            from.duration()};
}

template <>
inline cache_reply some(random_frames& from) {
    return {static_cast<cache_outcome>(from.below(5)), from.number(), from.bytes(from.below(40)),
            from.duration(), from.duration()};
}

template <>
inline cache_revocation some(random_frames& from) {
    return {from.number(), from.coin(), from.text(from.below(20))};
}

template <>
inline cache_promise some(random_frames& from) {
    return {static_cast<promise_step>(from.below(3)), from.number(), from.duration()};
}

template <>
inline client_subscribe some(random_frames& from) {
    client_subscribe made{from.coin(), from.text(from.below(4))};
    for (std::size_t left = made.keyspace.size(); left > 0; --left) {
        std::vector<std::string>& selection = from.coin() ? made.keys : made.prefixes;
        selection.push_back(from.text(from.below(20)));
    }
    return made;
}

template <>
inline client_objects some(random_frames& from) {
    client_objects made{from.number(), from.coin()};
    for (std::size_t left = from.below(4); left > 0; --left) {
        made.entries.push_back({static_cast<copy_action>(from.below(5)), from.number(),
                                from.text(from.below(20)), from.bytes(from.below(40))});
        made.remaining = from.below(3);
    }
    return made;
}

template <>
inline client_ack some(random_frames& from) {
    return {from.number()};
}

template <>
inline client_write some(random_frames& from) {
    return {from.number(),
            from.number(),
            from.text(from.below(20)),
            static_cast<client_action>(from.below(4)),
            from.bytes(from.below(40)),
            from.number() / 4,
            static_cast<client_level>(from.below(5)),
            static_cast<std::uint32_t>(from.number()),
            from.coin(),
            static_cast<std::uint32_t>(from.number())};
}

template <>
inline client_result some(random_frames& from) {
    return {from.number(), static_cast<client_outcome>(from.below(5)), from.text(from.below(40))};
}

template <>
inline presence_owners some(random_frames& from) {
    presence_owners made;
    for (std::size_t left = from.below(4); left > 0; --left) {
        made.rows.push_back({from.some_identity(), from.number(), from.number(), from.number(), from.number(),
                             static_cast<std::uint32_t>(from.number()),
                             static_cast<std::uint32_t>(from.below(2))});
    }
    return made;
}

template <>
inline presence_neighbours some(random_frames& from) {
    presence_neighbours made;
    for (const vector_entry& each : from.some_vector()) {
        made.processes.push_back(each.origin);
    }
    return made;
}

template <>
inline presence_fetch some(random_frames& from) {
    return {from.some_identity(), from.number(), from.number(), from.number(), from.number()};
}

template <>
inline presence_page some(random_frames& from) {
    presence_page made{from.some_identity(), from.number(), from.below(1000), 0, from.coin()};
    for (std::size_t left = from.below(4); left > 0; --left) {
        made.last += 1 + from.below(3);
        const std::size_t room = from.below(4);
        made.changes.push_back({made.last, from.number(), from.text(room), from.bytes(room * from.below(9))});
    }
    made.latest = made.last + from.below(3);
    return made;
}

template <>
inline transfer_request some(random_frames& from) {
    return {from.number(), from.some_identity(), from.number()};
}

template <>
inline transfer_begin some(random_frames& from) {
    return {from.number(), from.some_vector(), from.some_stamp(), from.number()};
}

template <>
inline transfer_ack some(random_frames& from) {
    return {from.number(), from.number()};
}

template <>
inline transfer_end some(random_frames& from) {
    return {from.number(), from.number(), from.number(), from.number(), from.some_types()};
}

template <>
inline transfer_cancel some(random_frames& from) {
    return {from.number()};
}

template <>
inline batch_ack some(random_frames& from) {
    return {from.number()};
}

template <>
inline ack_request some(random_frames& /*from*/) {
    return {};
}

template <>
inline members some(random_frames& from) {
    std::map<std::uint64_t, member> rows;
    for (std::size_t left = from.below(5); left > 0; --left) {
        const std::uint64_t node = 1 + from.number() / 2;
        rows[node] = {.node = node,
                      .incarnation = from.number(),
                      .listing = from.number(),
                      .types = from.some_types(),
                      .skipped = from.some_types(),
                      .is_dismissed = from.below(2) == 0};
        if (from.coin()) {
            rows[node].exclusion = member::exclusion_max >> from.below(31);
            rows[node].caught_up = rows[node].exclusion + 1;
            rows[node].marks = from.some_types();
            rows[node].zone = {rows[node].incarnation, node};
            rows[node].first_incarnation = rows[node].incarnation;
        }
        for (std::uint64_t life = from.below(member::uncovered_max + 1); life > 0; --life) {
            rows[node].uncovered.push_back({{node, 100 - life}, from.number()});
        }
    }
    members made;
    for (std::uint32_t version = 1; from.coin(); ++version) {
        made.formats.push_back({"type flags", version, std::string(from.below(9), 'x'),
                                static_cast<format_stage>(from.below(4))});
    }
    for (const auto& [node, row] : rows) {
        made.rows.push_back(row);
    }
    return made;
}

template <>
inline state_digest some(random_frames& from) {
    state_digest made{from.number(),      from.number(), from.number(), {},
                      from.some_vector(), from.coin(),   from.coin(),   from.coin()};
    std::ranges::generate(made.root, [&] { return static_cast<std::byte>(from.number()); });
    return made;
}

template <>
inline merkle_request some(random_frames& from) {
    merkle_request made{from.number(), static_cast<merkle_query>(from.below(4))};
    const bool wants_children = made.query == merkle_query::children;
    made.bits = static_cast<std::uint8_t>(wants_children ? 4 + 4 * from.below(14) : 3 + from.below(58));
    made.hash_bytes = static_cast<std::uint8_t>(wants_children ? 1 + from.below(32) : 0);
    for (std::uint64_t prefix = from.below(4); prefix < 8;
         prefix += made.query == merkle_query::end ? 8 : 1 + from.below(4)) {
        made.prefixes.push_back(prefix);
        if (made.query == merkle_query::sketch) {
            made.capacities.push_back(static_cast<std::uint8_t>(from.below(21)));
            std::ranges::generate_n(std::back_inserter(made.power_sums), 2 * made.capacities.back() + 1,
                                    [&] { return from.some_hash(); });
        } else if (made.query == merkle_query::list && from.coin()) {
            made.names.push_back((prefix << (name_bits - made.bits)) + 1);
            made.states.push_back(from.some_hash());
        }
    }
    return made;
}

template <>
inline merkle_reply some(random_frames& from) {
    merkle_reply made{.request = from.number(), .names = from.some_names()};
    made.overflowed = from.some_types();
    made.hashes.resize(48 * from.below(3));
    std::ranges::generate(made.hashes, [&] { return static_cast<std::byte>(from.number()); });
    made.left_out = static_cast<std::uint32_t>(from.below(3));
    return made;
}

template <>
inline object_request some(random_frames& from) {
    object_request made{
        .request = from.number(), .names = from.some_names(), .digests = {}, .offset = from.number()};
    made.names.push_back(1 + from.some_hash() / 2);
    for (std::size_t left = made.names.size(); left > 0; --left) {
        made.digests.push_back(from.bytes(from.below(10)));
    }
    return made;
}

template <>
inline object_offer some(random_frames& from) {
    object_offer made{from.some_names(), {}};
    made.is_busy = made.names.size() % 2 == 1;
    if (from.coin()) {
        std::ranges::generate_n(std::back_inserter(made.correct),
                                static_cast<std::ptrdiff_t>(made.names.size()),
                                [&] { return from.some_hash(); });
    }
    return made;
}

template <>
inline raft_hello some(random_frames& from) {
    return {from.number(), static_cast<std::uint8_t>(from.below(256)), from.number(), from.coin(),
            from.coin()};
}

template <>
inline raft_survey some(random_frames& from) {
    return {from.number(), from.number(), from.number(), from.number(), from.number(), from.number(),
            from.number(), from.coin(),   from.coin(),   from.coin(),   from.coin()};
}

[[nodiscard]] inline frame some_raft_steps(random_frames& from) {
    const std::vector<std::byte> bytes = from.bytes(30);
    raft_steps made;
    for (std::size_t left = 1 + from.below(4); left > 0; --left) {
        raft_step next{.group = from.number(), .to_disk = from.number(), .term = from.number()};
        next.kind = static_cast<raft_kind>(1 + from.below(11));
        next.entries = static_cast<std::uint32_t>(from.below(3));
        made.steps.push_back(next);
        for (std::uint32_t count = next.entries; count > 0; --count) {
            made.entries.push_back(
                {from.number(), from.number(), 16, std::span(bytes).first(from.below(bytes.size() + 1))});
        }
    }
    return encode(made);
}

template <>
inline raft_snapshot some(random_frames& from) {
    raft_snapshot made{.group = from.number(),
                       .from_disk = from.number(),
                       .to_disk = from.number(),
                       .session = from.number()};
    made.data = from.bytes(50);
    made.offset = from.below(1000);
    made.index = from.number();
    return made;
}

template <>
inline raft_snapshot_ack some(random_frames& from) {
    return {from.number(), from.number(), from.number(), from.number()};
}

[[nodiscard]] inline frame some_raft_relay(random_frames& from) {
    const std::vector<std::byte> bytes = from.bytes(50);
    const std::uint64_t sender = from.number();
    return encode(
        raft_relay{sender, sender + 1, static_cast<relay_action>(1 + from.below(5)), from.number(), bytes});
}

[[nodiscard]] inline frame some_copies(random_frames& from) {
    const std::vector<std::byte> bytes = from.bytes(30);
    const std::span<const std::byte> all = bytes;
    object_copies made{.request = from.number()};
    if (from.coin()) {
        const std::uint64_t offset = from.below(1000);
        made.copies.push_back({1 + from.number() / 2, all.first(from.below(5)), all, from.some_hash()});
        made.offset = offset;
        made.total = offset + all.size() + from.below(1000);
        made.is_sliced = offset % 2 == 1;
        return encode(made);
    }
    for (std::size_t left = 1 + from.below(4); left > 0; --left) {
        made.copies.push_back(
            {1 + from.number() / 2, all.first(from.below(5)), all.first(from.below(30)), from.some_hash()});
    }
    made.copies.emplace_back();
    return encode(made);
}

[[nodiscard]] inline frame some_batch(random_frames& from, std::size_t most_entries) {
    entries_writer writer(limits{});
    for (const auto& [name, delta] : from.some_entries(most_entries)) {
        writer.add(name.first, name.second, delta);
    }
    return from.coin() ? writer.finish(from.some_head()) : writer.finish(from.number(), from.number());
}

[[nodiscard]] inline frame some_part(random_frames& from) {
    const auto key = from.bytes(from.below(20));
    const auto bytes = from.bytes(1 + from.below(100));
    const std::uint64_t offset = from.below(1000);
    const object_part part{from.number(), key, offset, offset + bytes.size() + from.below(1000), bytes};
    return from.coin()
               ? encode(batch_part{from.some_head(), part})
               : encode(transfer_part{from.number(), part, from.number(), offset / 2, offset % 2 == 0});
}

[[nodiscard]] inline frame some_frame(random_frames& from) {
    switch (from.below(63)) {
    case 0:
        return encode(some<hello>(from));
    case 1:
        return encode(some<proof>(from));
    case 2:
        return encode(some<welcome>(from));
    case 3:
        return encode(some<bye>(from));
    case 4:
        return encode(some<ping>(from));
    case 5:
        return from.coin() ? encode(some<pong>(from)) : encode(fragment{from.bytes(from.below(100))});
    case 6:
        return encode(some<ack>(from));
    case 7:
        return encode(some<behind>(from));
    case 8:
        return encode(some<transfer_request>(from));
    case 9:
        return encode(some<transfer_begin>(from));
    case 10:
        return encode(some<transfer_ack>(from));
    case 11:
        return encode(some<transfer_end>(from));
    case 12:
        return encode(some<transfer_cancel>(from));
    case 13:
        return encode(some<batch_ack>(from));
    case 14:
        return encode(some<members>(from));
    case 15:
        return some_part(from);
    case 16:
        return encode(some<state_digest>(from));
    case 17:
        return encode(some<merkle_request>(from));
    case 18:
        return encode(some<merkle_reply>(from));
    case 19:
        return encode(some<object_request>(from));
    case 20:
        return some_copies(from);
    case 21:
        return encode(some<object_offer>(from));
    case 22:
        return encode(some<durable_batches>(from));
    case 23:
        return from.coin() ? encode(some<raft_hello>(from)) : encode(some<raft_survey>(from));
    case 24:
        return some_raft_steps(from);
    case 25:
        return encode(some<raft_snapshot>(from));
    case 26:
        return from.coin() ? encode(some<raft_snapshot_ack>(from)) : some_raft_relay(from);
    case 27:
        return encode(some<ack_request>(from));
    case 28:
        return encode(some<barrier>(from));
    case 29:
        return encode(some<watermark>(from));
    case 30:
        return encode(some<batch_trace>(from));
    case 31:
        return encode(some<sync_request>(from));
    case 32:
        return encode(some<keyspace_copies>(from));
    case 33:
        return encode(some<keyspace_request>(from));
    case 34:
        return encode(some<keyspace_reply>(from));
    case 35:
        return encode(some<raft_member_list>(from));
    case 36:
        return encode(some<list_status>(from));
    case 37:
        return encode(some<list_request>(from));
    case 38:
        return encode(some<presence_owners>(from));
    case 39:
        return encode(some<presence_neighbours>(from));
    case 40:
        return encode(some<presence_fetch>(from));
    case 41:
        return encode(some<presence_page>(from));
    case 42:
        return encode(some<field_schema>(from));
    case 43:
        return encode(some<commit_query>(from));
    case 44:
        return encode(some<commit_reply>(from));
    case 45:
        return encode(some<conflict_request>(from));
    case 46:
        return encode(some<conflict_reply>(from));
    case 47:
        return encode(some<cache_request>(from));
    case 48:
        return encode(some<cache_reply>(from));
    case 49:
        return encode(some<cache_revocation>(from));
    case 50:
        return encode(some<cache_promise>(from));
    case 51:
        return encode(some<clock_readings>(from));
    case 52:
        return encode(some<client_subscribe>(from));
    case 53:
        return encode(some<client_objects>(from));
    case 54:
        return encode(some<client_ack>(from));
    case 55:
        return encode(some<client_write>(from));
    case 56:
        return encode(some<client_result>(from));
    case 57:
        return encode(rpc_request{from.number(), from.text(from.below(20)), from.duration(),
                                  encode(some<cache_request>(from))});
    case 58:
        return encode(from.coin()
                          ? rpc_reply{.id = from.number(), .body = encode(some<cache_reply>(from))}
                          : rpc_reply{from.number(), rpc_outcome::rejected, 3, from.text(from.below(20))});
    case 59:
        return encode(rpc_cancel{from.number()});
    case 60:
        return encode(rpc_value{from.bytes(from.below(40))});
    case 61:
        return encode(publication{{from.some_identity(), from.some_identity(), 9, from.below(9),
                                   from.number(), from.number(), 1, 5, 45},
                                  from.bytes(from.below(40))});
    default:
        return some_batch(from, 20);
    }
}

} // namespace phoenix::codec::testing
