// Scans, and the commands on all keys. The latter cover only the ordinary keys.
#include <phoenix/crdt/bytes.hpp>

#include <resp/commands/command.hpp>
#include <resp/commands/command_options.hpp>

#include <fmt/format.h>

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

void reply_with(call& c, std::size_t cursor, const std::vector<std::string_view>& found) {
    c.reply.array(2);
    c.reply.bulk(std::to_string(cursor));
    c.reply.array(found.size());
    c.reply.bulks(found);
}

steps list_keys(call c) {
    reply_writer found = c.reply.for_elements();
    std::size_t count = 0;
    std::size_t visited = 0;
    for (std::size_t index = c.keys().next_index(0); index != replication::no_index;
         index = c.keys().next_index(index + 1)) {
        if (const auto [key, is_visible] = c.keys().at(index); is_visible && matches_glob(c[1], key)) {
            found.bulk(key);
            ++count;
        }
        if (++visited % indices_per_step == 0) {
            co_await steps::pause();
        }
    }
    c.reply.array(count);
    c.reply.append(found);
}

/// Replies with the first visible key from a random index on, or else with null.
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
    c.reply.null();
}

constexpr auto memory_help_lines = std::to_array<std::string_view>({
    "MEMORY <subcommand> [<argument> ...]. Subcommands are:",
    "USAGE <key> [SAMPLES <count>]",
    "    Estimates the bytes that one copy of a key takes. SAMPLES 0 measures all elements.",
    "HELP",
    "    Returns this text.",
});

/// Returns the meter for the options of MEMORY USAGE. It takes at least its usual number of samples.
[[nodiscard]] crdt::heap_meter meter_for_usage(const call& c) {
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

void expect_only_ordinary_keys(executor& run, const command& what,
                               std::span<const std::string_view> request) {
    const std::string_view pattern = what.handler == run_scan   ? scan_options(request, 2).pattern
                                     : what.handler == run_keys ? request[1]
                                                                : "*";
    const auto refuse_for = [&](std::string_view kind, const key_prefixes& prefixes) {
        refuse(fmt::format(
            "ERR '{}' covers only ordinary keys, and would miss the {} keys, which begin with {}. KEYS "
            "and SCAN work with a pattern whose beginning rules those out",
            what.name, kind, prefixes.to_string()));
    };
    const executor_options& options = run.options();
    if (options.placed_prefixes.may_match(pattern)) {
        refuse_for("placed", options.placed_prefixes);
    }
    if (options.consensus_prefixes.may_match(pattern) && run.peers().may_have_consensus_keys()) {
        refuse_for("consensus", options.consensus_prefixes);
    }
}

void run_dbsize(call& c) {
    c.reply.integer(static_cast<std::int64_t>(c.keys().size()));
}

void run_flushall(call& c) {
    if (c.count() > 2 || (c.count() == 2 && !c.is(1, "ASYNC") && !c.is(1, "SYNC"))) {
        refuse_syntax();
    }
    c.skip_write(); // for the keys that other peers have deleted
    c.begin(remove_all(c));
}

void run_keys(call& c) {
    c.begin(list_keys(c));
}

void run_memory(call& c) {
    if (check_subcommand(c) == "memory|help") {
        return reply_lines(c.reply, memory_help_lines);
    }
    const std::optional<std::size_t> bytes = c.keys().memory_of(c[2], meter_for_usage(c));
    bytes ? c.reply.integer(static_cast<std::int64_t>(*bytes)) : c.reply.null();
}

void run_randomkey(call& c) {
    if (c.keys().size() == 0) {
        return c.reply.null();
    }
    c.begin(find_random_key(c, crdt::bytes_hash(c.now() + c.next_sample())));
}

void run_scan(call& c) {
    // A key keeps its position, so a scan returns every key that exists from the start of the scan to its end.
    std::size_t index = c.keys().next_index(cursor_argument(c[1]));
    const scan_options options(c.arguments, 2);
    std::vector<std::string_view> found;
    for (std::size_t left = std::min(options.count, indices_per_step);
         left > 0 && index != replication::no_index; --left, index = c.keys().next_index(index + 1)) {
        const auto [key, is_visible] = c.keys().at(index);
        if (is_visible && matches_glob(options.pattern, key) &&
            (!options.type || equals_nocase(*options.type, name_of(c.keys().type_at(index))))) {
            found.push_back(key);
        }
    }
    reply_with(c, index != replication::no_index ? index : 0, found);
}

namespace {

/// The cursor of SSCAN or HSCAN. Each process has its own order of the elements, and another replica can take over a
/// placed key at any time. So the upper bits name the replica, and the cursor of another one restarts the scan.
class element_cursor {
public:
    explicit element_cursor(const call& c) : position_(cursor_argument(c[2])) {
        if (c.owner.is_on_shard()) {
            const crdt::replica_id& self = c.keys().self();
            const std::uint64_t hash = crdt::bytes_hash(crdt::bytes_hash(self.incarnation) + self.node);
            replica_ = hash % replicas_max * positions_max;
            position_ = position_ - replica_ < positions_max ? position_ - replica_ : 0;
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

void run_sscan(call& c) {
    const element_cursor cursor(c);
    const redis_value* const found = c.find(c[1], redis_value::type::set);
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

void run_hscan(call& c) {
    const element_cursor cursor(c);
    const redis_value* const found = c.find(c[1], redis_value::type::hash);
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

} // namespace resp
