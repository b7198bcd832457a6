// Scans, and the commands on all keys. With a `call`, the latter also read this peer's copy of the consensus keys, which
// answer_spanning() has brought up to date. They get a `raft_call` only in a block, if all keys are consensus keys.
#include <phoenix/crdt/bytes.hpp>

#include <peer/commands/command.hpp>
#include <peer/commands/command_options.hpp>
#include <peer/commands/raft_call.hpp>

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <vector>

namespace resp {

std::string_view name_of(redis_value::type type) noexcept {
    switch (type) {
    case redis_value::type::string:
        return "string";
    case redis_value::type::set:
        return "set";
    case redis_value::type::hash:
        return "hash";
    case redis_value::type::none:
        break;
    }
    return "none";
}

namespace {

/// Lower cursors of SCAN are indices of ordinary keys. The others are this number plus a cursor of raft_keyspace.
constexpr std::uint64_t first_consensus_cursor = raft_keyspace::cursor_limit;

/// Returns null if no consensus key can match. Valid until the next pause.
[[nodiscard]] const raft_keyspace* consensus_keys_of(const call& c, std::string_view pattern = "*") {
    const cluster& peers = c.owner.peers();
    const raft_keyspace* const keys =
        !c.owner.is_on_shard() && c.owner.options().consensus_prefixes.may_match(pattern)
            ? peers.consensus_keys()
            : nullptr;
    if (keys != nullptr && !peers.has_all_consensus_keys()) {
        refuse("CLUSTERDOWN this peer is restoring its consensus keys");
    }
    return keys;
}

[[nodiscard]] const raft_keyspace* consensus_keys_of(const raft_call& c, std::string_view /*pattern*/ = "*") {
    return &c.keys();
}

void check_flush_mode(std::span<const std::string_view> request) {
    if (request.size() > 2 ||
        (request.size() == 2 && !equals_nocase(request[1], "ASYNC") && !equals_nocase(request[1], "SYNC"))) {
        refuse_syntax();
    }
}

/// Deletes all ordinary keys. Pauses more often than a scan, since deleting takes longer than reading.
steps remove_all(call c) {
    // `end` is not updated after a pause. Otherwise, the loop might never end while clients keep adding keys.
    const std::size_t end = c.keys().indices();
    std::size_t visited = 0;
    for (std::size_t index = c.keys().next_index(0); index < end; index = c.keys().next_index(index + 1)) {
        if (const auto [key, is_visible] = c.keys().at(index); is_visible || c.keys().is_time_provisional()) {
            (void)c.keys().remove(key);
        }
        if (++visited % elements_a_step == 0) {
            co_await steps::pause();
        }
    }
    c.reply.ok();
}

void reply_with(basic_call& c, std::size_t cursor, const std::vector<std::string_view>& found) {
    c.reply.array(2);
    c.reply.bulk(std::to_string(cursor));
    c.reply.array(found.size());
    c.reply.bulks(found);
}

template <class Call>
steps list_keys(Call c) {
    reply_writer found = c.reply.for_elements();
    std::size_t count = 0;
    const auto add = [&](std::string_view key) {
        if (matches_glob(c[1], key)) {
            found.bulk(key);
            ++count;
        }
    };
    if constexpr (Call::is_ordinary) {
        std::size_t visited = 0;
        for (std::size_t index = c.keys().next_index(0); index != replication::no_index;
             index = c.keys().next_index(index + 1)) {
            if (const auto [key, is_visible] = c.keys().at(index); is_visible) {
                add(key);
            }
            if (++visited % indices_per_step == 0) {
                co_await steps::pause();
            }
        }
    }
    raft_keyspace::page page;
    for (const raft_keyspace* keys = consensus_keys_of(c, c[1]); keys != nullptr;
         keys = consensus_keys_of(c, c[1])) {
        page = keys->scan(page.next_cursor, indices_per_step);
        std::ranges::for_each(page.keys, add);
        if (page.next_cursor == 0) {
            break;
        }
        co_await steps::pause();
    }
    c.reply.array(count);
    c.reply.append(found);
}

/// `keys` may be null.
void reply_random_key(reply_writer& reply, const raft_keyspace* keys, std::uint64_t random) {
    if (keys == nullptr || keys->size() == 0) {
        return reply.null();
    }
    const raft_keyspace::page page = keys->scan(random % raft_keyspace::cursor_limit, 1);
    reply.bulk(page.keys.empty() ? keys->scan(0, 1).keys.front() : page.keys.front());
}

/// Replies with the first visible key from a random index on, or else with a consensus key.
steps find_random_key(call c, std::uint64_t random) {
    std::size_t index = random % std::max<std::size_t>(c.keys().indices(), 1);
    std::size_t visited = 0;
    for (int pass = 0; pass < 2; ++pass, index = 0) {
        for (index = c.keys().next_index(index); index != replication::no_index;
             index = c.keys().next_index(index + 1)) {
            if (const auto [key, is_visible] = c.keys().at(index); is_visible) {
                c.reply.bulk(key);
                co_return;
            }
            if (++visited % indices_per_step == 0) {
                co_await steps::pause();
            }
        }
    }
    reply_random_key(c.reply, consensus_keys_of(c), random);
}

constexpr auto memory_help_lines = std::to_array<std::string_view>({
    "MEMORY <subcommand> [<argument> ...]. Subcommands are:",
    "USAGE <key> [SAMPLES <count>]",
    "    Estimates the bytes that one copy of a key takes. SAMPLES 0 measures all elements.",
    "HELP",
    "    Returns this text.",
});

/// Returns the meter for the options of MEMORY USAGE. It takes at least its usual number of samples.
[[nodiscard]] crdt::heap_meter meter_for_usage(const basic_call& c) {
    crdt::heap_meter meter;
    if (c.count() == 3) {
        return meter;
    }
    const std::int64_t samples = c.count() == 5 && c.is(3, "SAMPLES") ? integer_argument(c[4]) : -1;
    if (samples < 0) {
        refuse_syntax();
    }
    constexpr std::size_t all = std::size_t{1} << 31;
    meter.samples = samples == 0 ? all : std::clamp(static_cast<std::size_t>(samples), meter.samples, all);
    return meter;
}

} // namespace

bool covers_prefixes(const key_prefixes& prefixes, const command& what,
                     std::span<const std::string_view> request) {
    try {
        if (what.handler == &run_scan<call>) {
            return prefixes.may_match(scan_options(request, 2).pattern);
        }
        if (what.handler == &run_flushall<call>) {
            check_flush_mode(request);
        }
        return what.handler != &run_keys<call> || prefixes.may_match(request[1]);
    } catch (const command_error&) {
        return false; // the handler reports the error
    }
}

template <class Call>
void run_dbsize(Call& c) {
    const raft_keyspace* const consensus = Call::is_ordinary ? consensus_keys_of(c) : nullptr;
    c.reply.integer(
        static_cast<std::int64_t>(c.keys().size() + (consensus != nullptr ? consensus->size() : 0)));
}

template <class Call>
void run_flushall(Call& c) {
    check_flush_mode(c.arguments);
    if constexpr (Call::is_ordinary) {
        c.skip_write(); // for the keys that other peers have deleted
        c.begin(remove_all(c));
    } else {
        while (c.keys().size() > 0) {
            c.keys().remove(std::string(c.keys().records().begin()->first));
        }
        c.reply.ok();
    }
}

template <class Call>
void run_keys(Call& c) {
    c.begin(list_keys(c));
}

template <class Call>
void run_memory(Call& c) {
    if (check_subcommand(c) == "memory|help") {
        return reply_lines(c.reply, memory_help_lines);
    }
    const std::optional<std::size_t> bytes = c.keys().memory_of(c[2], meter_for_usage(c));
    bytes ? c.reply.integer(static_cast<std::int64_t>(*bytes)) : c.reply.null();
}

template <class Call>
void run_randomkey(Call& c) {
    const raft_keyspace* const consensus = consensus_keys_of(c);
    if constexpr (Call::is_ordinary) {
        const std::uint64_t random = crdt::bytes_hash(c.now() + c.next_sample());
        const std::size_t ordinary = c.keys().size();
        const std::size_t all = ordinary + (consensus != nullptr ? consensus->size() : 0);
        if (ordinary > 0 && crdt::bytes_hash(random) % all < ordinary) {
            return c.begin(find_random_key(c, random));
        }
        reply_random_key(c.reply, consensus, random);
    } else {
        reply_random_key(c.reply, consensus, crdt::bytes_hash(c.now() + c.reply.size()));
    }
}

template <class Call>
void run_scan(Call& c) {
    // A key keeps its position, so a scan returns every key that exists from the start of the scan to its end.
    std::uint64_t cursor = cursor_argument(c[1]);
    const scan_options options(c.arguments, 2);
    std::size_t left = std::min(options.count, indices_per_step);
    std::vector<std::string_view> found;
    const auto add = [&](std::string_view key, const auto& find_type) {
        if (matches_glob(options.pattern, key) &&
            (!options.type || equals_nocase(*options.type, name_of(find_type())))) {
            found.push_back(key);
        }
    };
    if constexpr (Call::is_ordinary) {
        std::size_t index = c.keys().next_index(cursor);
        for (; left > 0 && index != replication::no_index; --left, index = c.keys().next_index(index + 1)) {
            if (const auto [key, is_visible] = c.keys().at(index); is_visible) {
                add(key, [&] { return c.keys().type_at(index); });
            }
        }
        if (index != replication::no_index) {
            return reply_with(c, index, found);
        }
    }
    raft_keyspace::page page;
    if (const raft_keyspace* const keys = consensus_keys_of(c, options.pattern)) {
        cursor -= std::min(cursor, first_consensus_cursor);
        page = keys->scan(cursor, std::max<std::size_t>(left, 1));
        for (const std::string_view key : page.keys) {
            add(key, [&] { return keys->find(key)->visible(); });
        }
    }
    reply_with(c, page.next_cursor != 0 ? first_consensus_cursor + page.next_cursor : 0, found);
}

template void run_dbsize(call&);
template void run_dbsize(raft_call&);
template void run_flushall(call&);
template void run_flushall(raft_call&);
template void run_keys(call&);
template void run_keys(raft_call&);
template void run_memory(call&);
template void run_memory(raft_call&);
template void run_randomkey(call&);
template void run_randomkey(raft_call&);
template void run_scan(call&);
template void run_scan(raft_call&);

namespace {

/// The cursor of SSCAN or HSCAN. Each process has its own order of the elements, and another replica can take over a
/// placed key at any time. So the upper bits name the replica, and the cursor of another one restarts the scan.
class element_cursor {
public:
    template <class Call>
    explicit element_cursor(const Call& c) : position_(cursor_argument(c[2])) {
        if constexpr (Call::is_ordinary) {
            if (c.owner.is_on_shard()) {
                const crdt::replica_id& self = c.keys().self();
                const std::uint64_t hash = crdt::bytes_hash(crdt::bytes_hash(self.incarnation) + self.node);
                replica_ = hash % replicas_max * positions_max;
                position_ = position_ - replica_ < positions_max ? position_ - replica_ : 0;
            }
        }
    }

    [[nodiscard]] std::uint64_t position() const noexcept { return position_; }

    /// Returns the client's cursor for a position. 0 ends the scan.
    [[nodiscard]] std::uint64_t at(std::uint64_t next) const noexcept {
        return next != 0 ? replica_ + next : 0;
    }

private:
    static constexpr std::uint64_t positions_max = std::uint64_t{1} << 32;
    /// Some clients keep only 14 digits.
    static constexpr std::uint64_t replicas_max = 100'000'000'000'000 / positions_max;

    std::uint64_t position_;
    std::uint64_t replica_ = 0;
};

} // namespace

template <class Call>
void run_sscan(Call& c) {
    const element_cursor cursor(c);
    const auto* const found = c.find(c[1], redis_value::type::set);
    if (found == nullptr) {
        reply_with(c, 0, {});
        return;
    }
    const scan_options options(c.arguments, 3);
    redis_value::page page =
        found->scan_members(cursor.position(), std::min(options.count, indices_per_step));
    std::erase_if(page.names, [&](std::string_view each) { return !matches_glob(options.pattern, each); });
    reply_with(c, cursor.at(page.next_cursor), page.names);
}

template <class Call>
void run_hscan(Call& c) {
    const element_cursor cursor(c);
    const auto* const found = c.find(c[1], redis_value::type::hash);
    if (found == nullptr) {
        reply_with(c, 0, {});
        return;
    }
    const scan_options options(c.arguments, 3);
    redis_value::page page = found->scan_fields(cursor.position(), std::min(options.count, indices_per_step));
    std::erase_if(page.names, [&](std::string_view each) { return !matches_glob(options.pattern, each); });
    c.reply.array(2);
    c.reply.bulk(std::to_string(cursor.at(page.next_cursor)));
    c.reply.array(2 * page.names.size());
    for (const std::string_view name : page.names) {
        c.reply.bulk(name);
        write_scalar(c.reply, found->field(name));
    }
}

template void run_hscan(call&);
template void run_hscan(raft_call&);
template void run_sscan(call&);
template void run_sscan(raft_call&);

} // namespace resp
