#include <peer/commands/command.hpp>

#include <algorithm>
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
        if (const auto [key, value] = c.keys().at(index);
            value != nullptr || c.keys().is_time_provisional()) {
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
        const auto [key, value] = c.keys().at(index);
        if (value != nullptr && matches_glob(c[1], key)) {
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

} // namespace resp
