#include <peer/commands/command.hpp>
#include <peer/commands/command_options.hpp>
#include <peer/commands/ordered_reply.hpp>
#include <peer/commands/raft_call.hpp>

#include <algorithm>
#include <functional>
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

/// Replies with cursor 0, which ends the scan, and with all elements that match `pattern` in the key `c[1]`. The reply
/// cannot be split, because elements have no stable position that a cursor could refer to. Redis does the same for
/// small sets and hashes. Each element is written as `width` strings. Long scans pause, so that other clients are
/// served. If the key changes during a pause, the scan starts again; the third attempt does not pause.
template <class Call, class Collect, class Name, class Write>
steps scan_elements(Call c, std::string_view pattern, std::size_t width, Collect collect, Name name,
                    Write write) {
    constexpr int attempts_max = 3;
    for (int attempt = 1;; ++attempt) {
        const std::uint64_t seen = c.keys().changed(c[1]);
        const auto elements = collect(c);
        reply_writer matching = c.reply.for_elements();
        std::size_t count = 0;
        bool is_whole = true;
        for (std::size_t i = 0; is_whole && i < elements.size(); ++i) {
            if (matches_glob(pattern, name(elements[i]))) {
                write(matching, elements[i]);
                ++count;
            }
            if (attempt < attempts_max && i % elements_a_step == elements_a_step - 1) {
                co_await steps::pause();
                is_whole = c.keys().changed(c[1]) == seen;
            }
        }
        if (is_whole) {
            c.reply.array(2);
            c.reply.bulk("0");
            c.reply.array(width * count);
            c.reply.append(matching);
            co_return;
        }
    }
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

void run_sscan(call& c) {
    (void)cursor_argument(c[2]);
    if (c.find(c[1], redis_value::type::set) == nullptr) {
        reply_with(c, 0, {});
        return;
    }
    const scan_options options(c.arguments, 3);
    const auto collect = [](const call& on) {
        const redis_value* const found = on.find(on[1], redis_value::type::set);
        if (found == nullptr) {
            return std::vector<std::string_view>();
        }
        return found->set().size() <= ordered_at_once
                   ? found->members()
                   : std::vector<std::string_view>(found->set().begin(), found->set().end());
    };
    const auto write = [](reply_writer& reply, std::string_view member) {
        reply.bulk(member);
    };
    c.begin(scan_elements(c, options.pattern, 1, collect, std::identity(), write));
}

template <class Call>
void run_hscan(Call& c) {
    (void)cursor_argument(c[2]);
    if (c.find(c[1], redis_value::type::hash) == nullptr) {
        reply_with(c, 0, {});
        return;
    }
    const scan_options options(c.arguments, 3);
    const auto collect = [](const Call& on) {
        const auto* const found = on.find(on[1], redis_value::type::hash);
        if constexpr (Call::is_ordinary) {
            if (found != nullptr && found->field_count() > ordered_at_once) {
                return found->unsorted_fields();
            }
        }
        return found != nullptr ? found->fields() : decltype(found->fields())();
    };
    const auto name = [](const auto& each) {
        return each.first;
    };
    const auto write = [](reply_writer& reply, const auto& each) {
        reply.bulk(each.first);
        write_scalar(reply, each.second);
    };
    c.begin(scan_elements(c, options.pattern, 2, collect, name, write));
}

template void run_hscan(call&);
template void run_hscan(raft_call&);

} // namespace resp
