#include <peer/commands/command.hpp>
#include <peer/commands/command_options.hpp>
#include <peer/commands/raft_call.hpp>

#include <algorithm>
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

/// Deletes all keys. Pauses more often than a scan, since deleting takes longer than reading.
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

steps list_keys(call c) {
    reply_writer found = c.reply.for_elements();
    std::size_t count = 0;
    std::size_t visited = 0;
    for (std::size_t index = c.keys().next_index(0); index != replication::no_index;
         index = c.keys().next_index(index + 1)) {
        const auto [key, is_visible] = c.keys().at(index);
        if (is_visible && matches_glob(c[1], key)) {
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

void reply_with(basic_call& c, std::size_t cursor, const std::vector<std::string_view>& found) {
    c.reply.array(2);
    c.reply.bulk(std::to_string(cursor));
    c.reply.array(found.size());
    c.reply.bulks(found);
}

} // namespace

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

void run_scan(call& c) {
    // The cursor is an index into the store. A key keeps its index, so a scan returns every key that exists from the
    // start of the scan to its end.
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

template <class Call>
void run_sscan(Call& c) {
    const std::size_t cursor = cursor_argument(c[2]);
    const auto* const found = c.find(c[1], redis_value::type::set);
    if (found == nullptr) {
        reply_with(c, 0, {});
        return;
    }
    const scan_options options(c.arguments, 3);
    redis_value::page page = found->scan_members(cursor, std::min(options.count, indices_per_step));
    std::erase_if(page.names, [&](std::string_view each) { return !matches_glob(options.pattern, each); });
    reply_with(c, page.next_cursor, page.names);
}

template <class Call>
void run_hscan(Call& c) {
    const std::size_t cursor = cursor_argument(c[2]);
    const auto* const found = c.find(c[1], redis_value::type::hash);
    if (found == nullptr) {
        reply_with(c, 0, {});
        return;
    }
    const scan_options options(c.arguments, 3);
    redis_value::page page = found->scan_fields(cursor, std::min(options.count, indices_per_step));
    std::erase_if(page.names, [&](std::string_view each) { return !matches_glob(options.pattern, each); });
    c.reply.array(2);
    c.reply.bulk(std::to_string(page.next_cursor));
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
