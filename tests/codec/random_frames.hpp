// Random numbers, bytes and messages, reproducible from a seed.
#pragma once

#include "read_again.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <iterator>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <type_traits>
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
        return {some_identity(), first, last, some_stamp(), coin() ? last + number() / 8 : 0,
                number() / 2,    coin()};
    }

    using entries = std::map<std::pair<std::uint64_t, std::vector<std::byte>>, std::vector<std::byte>>;

    [[nodiscard]] entries some_entries(std::size_t most) {
        entries made;
        for (std::size_t left = below(most + 1); left > 0; --left) {
            made[{number() % 5, bytes(below(12))}] = bytes(below(40));
        }
        return made;
    }

    /// Returns bytes that stay valid for the next few thousand calls.
    [[nodiscard]] std::span<const std::byte> view(std::size_t size) {
        if (viewed_.size() == 4096) {
            viewed_.pop_front();
        }
        return viewed_.emplace_back(bytes(size));
    }

    /// Gives a random value to a member of a generated message. Lists of numbers and identities ascend.
    template <class Value>
    void fill(Value& value) {
        if constexpr (std::is_same_v<Value, bool>) {
            value = coin();
        } else if constexpr (std::is_integral_v<Value>) {
            value = static_cast<Value>(number());
        } else if constexpr (std::is_enum_v<Value>) {
            value = static_cast<Value>(below(static_cast<std::size_t>(last_of(value)) + 1));
        } else {
            std::apply([&](auto&... each) { (fill(each), ...); }, members_of(value));
        }
    }

    template <class Element>
    void fill(std::vector<Element>& list) {
        list.resize(below(5));
        for (Element& each : list) {
            fill(each);
        }
        if constexpr (std::totally_ordered<Element>) {
            const std::set<Element> sorted(list.begin(), list.end());
            list.assign(sorted.begin(), sorted.end());
        }
    }

    template <class Value>
    void fill(std::map<std::uint64_t, Value>& all) {
        for (std::size_t left = below(3); left > 0; --left) {
            fill(all[number()]);
        }
    }

    template <std::size_t Size>
    void fill(std::array<std::byte, Size>& value) {
        value = array<Size>();
    }

    void fill(std::vector<vector_entry>& value) { value = some_vector(); }

    void fill(std::vector<std::byte>& value) { value = bytes(below(40)); }

    void fill(std::span<const std::byte>& value) { value = view(below(40)); }

    void fill(std::string& value) { value = text(below(20)); }

    void fill(std::string_view& value) { value = coin() ? "phoenix.cache" : ""; }

    void fill(std::chrono::nanoseconds& value) { value = duration(); }

    void fill(std::optional<std::uint64_t>& value) {
        value = coin() ? std::optional(number()) : std::nullopt;
    }

private:
    std::mt19937_64 engine_;
    std::deque<std::vector<std::byte>> viewed_;
};

// A message needs a mend() only if random members would rarely pass its checks, unless its lists are empty.

template <class Message>
void mend(Message& /*message*/, random_frames& /*from*/) {}

template <class Row, class Key>
void sort_by(std::vector<Row>& rows, Key Row::* key) {
    std::ranges::sort(rows, {}, key);
}

inline void mend(std::vector<data_format>& formats) {
    sort_by(formats, &data_format::name);
    for (data_format& each : formats) {
        each.version |= 1;
    }
}

inline void mend(welcome& message, random_frames& /*from*/) {
    sort_by(message.types, &type_entry::name);
    mend(message.formats);
}

inline void mend(members& message, random_frames& /*from*/) {
    sort_by(message.rows, &member::node);
    mend(message.formats);
}

inline void mend(clock_probe& message, random_frames& /*from*/) {
    message.time_us %= clock_probe::time_us_max;
    message.restored_us %= clock_probe::time_us_max;
}

inline void mend(raft_member_list& message, random_frames& /*from*/) {
    sort_by(message.rows, &list_row::node);
    for (list_row& row : message.rows) {
        row.disks = row.checked_members = 0;
    }
}

inline void mend(field_schema& message, random_frames& /*from*/) {
    sort_by(message.fields, &declared_field::name);
}

inline void mend(keyspace_copies& message, random_frames& /*from*/) {
    for (announced_copy& each : message.copies) {
        each.shard %= std::max(message.shards, 1U);
    }
    for (whole_copy& each : message.whole_copies) {
        each.shard %= std::max(message.shards, 1U);
    }
}

inline void mend(presence_page& message, random_frames& from) {
    message.last = 0;
    for (presence_change& each : message.changes) {
        each.version = message.last += 1 + from.below(3);
    }
}

inline void mend(merkle_end& message, random_frames& /*from*/) {
    message.bits %= 61;
    message.prefix %= std::uint64_t{1} << message.bits;
}

inline void mend(object_request& message, random_frames& from) {
    message.names = from.some_names();
}

inline void mend(object_copies& message, random_frames& from) {
    message.offset = message.total = 0;
    if (message.copies.size() == 1 && from.below(4) != 0) {
        message.offset = from.below(1000);
        message.total = message.offset + message.copies.front().state.size() + from.below(1000);
    } else if (from.coin()) {
        message.copies.emplace_back();
    }
}

inline void mend(rpc_reply& message, random_frames& from);

inline void mend(raft_steps& message, random_frames& from) {
    message.steps.clear();
    const auto add = [&](auto& list, raft_kind kind) {
        list.resize(from.below(4) == 0 ? list.size() : 0);
        for (std::size_t left = list.size(); left > 0; --left) {
            raft_step step;
            from.fill(step);
            step.kind = kind;
            message.steps.insert(message.steps.begin() +
                                     static_cast<std::ptrdiff_t>(from.below(message.steps.size() + 1)),
                                 step);
        }
    };
    add(message.appends, raft_kind::append_entries);
    add(message.append_replies, raft_kind::append_entries_reply);
    add(message.append_refusals, raft_kind::append_entries_refusal);
    add(message.vote_requests, raft_kind::request_vote);
    add(message.vote_replies, raft_kind::request_vote_reply);
    add(message.timeouts, raft_kind::timeout_now);
    add(message.transfers, raft_kind::transfer_leadership);
    add(message.changes, raft_kind::change_members);
    add(message.proposals, raft_kind::propose);
    add(message.proposal_refusals, raft_kind::propose_refusal);
    add(message.reads, raft_kind::read_index);
    add(message.read_replies, raft_kind::read_index_reply);
    for (append_entries& each : message.appends) {
        each.timeout_bits %= 32;
    }
}

/// Returns a random message that passes its checks.
template <class Message>
[[nodiscard]] Message some(random_frames& from) {
    for (int attempt = 0;; ++attempt) {
        Message made;
        from.fill(made);
        mend(made, from);
        try {
            static_cast<void>(encode(made));
            return made;
        } catch (const std::system_error& e) {
            PHOENIX_ASSERT(attempt < 2000, "the message needs a mend()", std::string_view(e.what()));
        }
    }
}

template <>
inline merkle_request some(random_frames& from) {
    merkle_request made{static_cast<merkle_query>(from.below(3))};
    const bool wants_children = made.query == merkle_query::children;
    made.bits = static_cast<std::uint8_t>(wants_children ? 4 + 4 * from.below(14) : 3 + from.below(58));
    made.hash_bytes = static_cast<std::uint8_t>(wants_children ? 1 + from.below(32) : 0);
    for (std::uint64_t prefix = from.below(4); prefix < 8; prefix += 1 + from.below(4)) {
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
inline batch_part some(random_frames& from) {
    const auto bytes = from.view(1 + from.below(100));
    const std::uint64_t offset = from.below(1000);
    return {
        from.some_head(),
        {from.number(), from.view(from.below(20)), offset, offset + bytes.size() + from.below(1000), bytes}};
}

template <>
inline transfer_part some(random_frames& from) {
    return {from.number(), some<batch_part>(from).part, from.number(), from.number(), from.coin()};
}

inline void mend(rpc_reply& message, random_frames& from) {
    message.body = from.coin() ? encode(some<cache_reply>(from)) : rpc_body();
}

[[nodiscard]] inline frame some_batch(random_frames& from, std::size_t most_entries) {
    entries_writer writer(limits{});
    for (const auto& [name, delta] : from.some_entries(most_entries)) {
        writer.add(name.first, name.second, delta);
    }
    return from.coin() ? writer.finish(from.some_head()) : writer.finish(from.number(), from.number());
}

template <class Message>
[[nodiscard]] frame some_frame_with(random_frames& from) {
    if constexpr (has_kind<Message>) {
        return encode(some<Message>(from));
    } else {
        return encode(rpc_request{from.number(), from.text(from.below(20)), from.duration(),
                                  encode(some<Message>(from))});
    }
}

/// Returns a frame with any message. One without a kind is the body of a request.
[[nodiscard]] inline frame some_frame(random_frames& from) {
    using maker = frame (*)(random_frames&);
    static const std::vector<maker> makers = [] {
        std::vector<maker> all{[](random_frames& source) { return some_batch(source, 20); }};
        const auto add = [&]<class Message>() {
            all.push_back(&some_frame_with<Message>);
        };
        for_each_type<generated_messages>(add);
        for_each_type<handwritten_messages>(add);
        return all;
    }();
    return makers[from.below(makers.size())](from);
}

} // namespace phoenix::codec::testing
