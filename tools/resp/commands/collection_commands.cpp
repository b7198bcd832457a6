// Small values may move during a pause even if they do not change. So these commands keep only cursors and copies
// across a pause, and look their keys up again after it.
#include <resp/commands/collection_commands.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <limits>
#include <map>
#include <set>

namespace resp {

namespace {

using key_list = std::span<const std::string_view>;

/// The number of elements that a negative count of SRANDMEMBER or HRANDFIELD may request.
constexpr std::int64_t repeated_draws_max = 1024L * 1024;
/// A random element is drawn from this many neighbours, which evens out the gaps between their cursors.
constexpr std::size_t draw_window = 32;

// --- Reading in steps. A collection is a set or a hash, and its elements are members or fields.

[[nodiscard]] redis_value::page scan_elements(const redis_value& collection, std::uint64_t cursor,
                                              std::size_t count) {
    return collection.visible() == redis_value::type::set ? collection.scan_members(cursor, count)
                                                          : collection.scan_fields(cursor, count);
}

/// Returns numbers that change when one of the keys changes or expires.
[[nodiscard]] std::vector<std::uint64_t> versions_of(const call& c, key_list keys) {
    std::vector<std::uint64_t> versions;
    for (const std::string_view key : keys) {
        versions.push_back(c.keys().find(key) != nullptr ? c.keys().changed(key) + 1 : 0);
    }
    return versions;
}

/// Runs the steps that `read()` returns, and then those of `finish()`, if given. If one of the keys changes during a
/// pause of the former, reads again without pauses. So the reader sees the keys as they were at one moment.
steps read_then(call c, key_list keys, std::function<steps()> read, std::function<steps()> finish) {
    const auto permit = c.permit_to_pause();
    const std::size_t reply_begin = c.reply.size();
    // Comparing the versions of many keys would take longer than a step.
    const std::size_t steps_a_pause = 1 + keys.size() / elements_a_step;
    bool may_pause = permit.has_value();
    steps work = read();
    for (std::size_t done = 1; work.resume(); ++done) {
        if (may_pause && done % steps_a_pause == 0) {
            const std::vector<std::uint64_t> seen = versions_of(c, keys);
            co_await steps::pause();
            if (versions_of(c, keys) != seen) {
                c.reply.cut_back(reply_begin);
                work = read();
                may_pause = false;
            }
        }
    }
    if (finish) {
        for (work = finish(); work.resume();) {
            if (permit) {
                co_await steps::pause();
            }
        }
    }
}

void begin_reading(call& c, key_list keys, std::function<steps()> read, std::function<steps()> finish = {}) {
    c.begin(read_then(c, keys, std::move(read), std::move(finish)));
}

/// A value that belongs to no key.
struct copied_value {
    void add(std::string_view name, crdt::shared_string text = {}) {
        const std::size_t size = name.size() + std::string_view(text).size() + element_overhead;
        bytes += elements.try_emplace(std::string(name), std::move(text)).second ? size : 0;
    }

    redis_value::type type = redis_value::type::set;
    /// Members have empty texts. A string is one element with an empty name.
    std::map<std::string, crdt::shared_string> elements;
    std::size_t bytes = 0;
    std::uint64_t deadline = never;
};

/// Replaces a key by the value, and replies with `result`. Like SADD and HSET, it is not atomic for many elements.
steps store_value(call c, std::string_view key, copied_value* value, std::size_t result) {
    c.reserve_copy(value->bytes);
    if (!c.keys().remove(key)) {
        c.skip_write();
    }
    while (!value->elements.empty() && value->deadline > c.now()) {
        const bool is_new = c.find(key, value->type) == nullptr;
        for (std::size_t left = elements_a_step; left > 0 && !value->elements.empty(); --left) {
            const auto element = value->elements.extract(value->elements.begin());
            if (value->type == redis_value::type::set) {
                const std::string_view member = element.key();
                c.add_members(key, std::span(&member, 1));
            } else {
                const crdt::shared_string& text = element.mapped();
                c.keys().edit(key, [&](redis_value::editor& target) {
                    value->type == redis_value::type::hash
                        ? target.set_field(element.key(), text, c.keys().stamp(), text.shared())
                        : target.set_string(text, c.keys().stamp(), text.shared(), value->deadline);
                });
            }
        }
        if (is_new && value->deadline != never && value->type != redis_value::type::string) {
            c.set_deadline(key, value->deadline);
        }
        if (!value->elements.empty()) {
            co_await steps::pause();
        }
    }
    c.reply.integer(static_cast<std::int64_t>(result));
}

// --- Listing a whole collection.

/// Larger collections are not sorted. That would take ten times as long as listing them, and the list of a collection
/// that keeps changing is made in one turn.
constexpr std::size_t sorted_elements_max = 2048;

/// Calls write(element) for each of the elements, which refer into a collection.
template <class Element, class Write>
steps write_elements(std::vector<Element> elements, Write write) {
    for (std::size_t done = 0; done < elements.size();) {
        write(elements[done]);
        // A collection of this size is neither packed nor moved during a pause.
        if (++done % elements_a_step == 0) {
            co_await steps::pause();
        }
    }
}

steps list_members(const call& c, const redis_value* set) {
    c.reply.set(element_count(set));
    return write_elements(set != nullptr ? set->unsorted_members() : std::vector<std::string_view>(),
                          [reply = &c.reply](std::string_view member) { reply->bulk(member); });
}

/// Writes the beginning of the reply to HGETALL, HKEYS or HVALS. Returns a function that writes one field.
[[nodiscard]] auto begin_field_list(const call& c, std::size_t size) {
    const bool has_names = !c.is(0, "HVALS");
    const bool has_values = !c.is(0, "HKEYS");
    (has_names && has_values) ? c.reply.map(size) : c.reply.array(size);
    return [reply = &c.reply, has_names, has_values](const auto& field) {
        if (has_names) {
            reply->bulk(field.first);
        }
        if (has_values) {
            write_scalar(*reply, field.second);
        }
    };
}

steps list_fields(const call& c, const redis_value* hash) {
    auto fields = hash != nullptr ? hash->unsorted_fields() : decltype(hash->unsorted_fields())();
    const auto write = begin_field_list(c, fields.size());
    return write_elements(std::move(fields), write);
}

// --- Combining sets.

enum class set_operator : std::uint8_t { subtract, intersect, unite };

[[nodiscard]] set_operator set_operator_of(std::string_view command) noexcept {
    return equals_nocase(command.substr(0, 5), "sdiff")    ? set_operator::subtract
           : equals_nocase(command.substr(0, 6), "sinter") ? set_operator::intersect
                                                           : set_operator::unite;
}

/// Combines the sets as the command's name says, and stores the members in `result`. If that is null, replies with
/// their number instead, which is at most `limit`.
steps combine_sets(call c, key_list keys, copied_value* result, std::size_t limit) {
    const auto find = [&c](std::string_view key) {
        return c.find(key, redis_value::type::set);
    };
    const set_operator operation = set_operator_of(c[0]);
    std::size_t smallest = 0;
    for (std::size_t index = 0; index < keys.size(); ++index) {
        smallest = element_count(find(keys[index])) < element_count(find(keys[smallest])) ? index : smallest;
    }
    // A member of the scanned sets is kept if it is in all of the filters (SINTER), or in none of them.
    const bool intersects = operation == set_operator::intersect;
    const key_list scanned =
        operation == set_operator::unite ? keys : keys.subspan(intersects ? smallest : 0, 1);
    const key_list filters = intersects ? keys : keys.subspan(scanned.size());
    std::size_t count = 0;
    std::size_t lookups = 0;
    for (const std::string_view key : scanned) {
        for (std::uint64_t cursor = 0; count < limit && find(key) != nullptr;) {
            redis_value::page page = find(key)->scan_members(cursor, elements_a_step);
            lookups += page.names.size();
            for (const std::string_view filter : filters) {
                const redis_value* const other = find(filter);
                std::erase_if(page.names, [&](std::string_view each) {
                    return (other != nullptr && other->set().contains(each)) != intersects;
                });
            }
            count += page.names.size();
            if (result != nullptr) {
                for (const std::string_view each : page.names) {
                    result->add(each);
                }
            }
            cursor = page.next_cursor;
            if (lookups >= elements_a_step) {
                lookups = 0;
                co_await steps::pause();
            }
            if (cursor == 0) {
                break;
            }
        }
    }
    if (result == nullptr) {
        c.reply.integer(static_cast<std::int64_t>(std::min(count, limit)));
    }
}

[[nodiscard]] std::function<steps()> combine_into(const call& c, key_list keys,
                                                  const std::shared_ptr<copied_value>& result) {
    return [c, keys, result] {
        *result = copied_value();
        return combine_sets(c, keys, result.get(), std::numeric_limits<std::size_t>::max());
    };
}

steps reply_members(reply_writer* reply, copied_value* value) {
    reply->set(value->elements.size());
    for (std::size_t done = 1; !value->elements.empty(); ++done) {
        reply->bulk(value->elements.extract(value->elements.begin()).key());
        if (done % elements_a_step == 0) {
            co_await steps::pause();
        }
    }
}

// --- Random elements.

struct sample_options {
    redis_value::type type = redis_value::type::set;
    /// A negative count allows repetitions. Without a count, the reply is a single element.
    std::optional<std::int64_t> count = {};
    bool with_values = false;
};

/// Returns a pseudorandom number that is the same in every build.
[[nodiscard]] std::uint64_t mix_numbers(std::uint64_t a, std::uint64_t b) {
    return crdt::bytes_hash(std::array{a, b});
}

[[nodiscard]] std::optional<std::int64_t> sample_count_argument(const call& c) {
    if (c.count() == 2) {
        return std::nullopt;
    }
    const std::int64_t count = integer_argument(c[2]);
    if (count < -repeated_draws_max) {
        refuse(fmt::format("ERR value is out of range: expected a count of at least {}, found {}",
                           -repeated_draws_max, count));
    }
    return count;
}

/// Returns a random element other than the `taken` ones, without visiting all of a large collection. Precondition:
/// there are `left` such elements, and at least one.
[[nodiscard]] std::string_view draw_element(const redis_value& collection, std::uint64_t random,
                                            const std::set<std::string, std::less<>>& taken,
                                            std::size_t left) {
    std::vector<std::string_view> window;
    const std::size_t wanted = std::min(draw_window, left);
    // The cursor 0 at the end of the scan leads back to its start.
    for (std::uint64_t cursor = random >> 32; window.size() < wanted;) {
        const redis_value::page page = scan_elements(collection, cursor, draw_window);
        std::ranges::copy_if(page.names, std::back_inserter(window),
                             [&](std::string_view each) { return !taken.contains(each); });
        cursor = page.next_cursor;
    }
    return window[static_cast<std::uint32_t>(random) % window.size()];
}

void write_sampled(const call& c, const sample_options& options, std::string_view name) {
    if (options.with_values && c.reply.protocol() == 3) {
        c.reply.array(2);
    }
    c.reply.bulk(name);
    if (options.with_values) {
        write_scalar(c.reply, c.keys().find(c[1])->field(name));
    }
}

steps reply_sample(call c, sample_options options) {
    const std::size_t size = element_count(c.find(c[1], options.type));
    const std::uint64_t seed = mix_numbers(static_cast<std::uint64_t>(c.unix_now()), c.next_sample());
    const bool repeats = options.count.value_or(1) < 0;
    const auto requested = static_cast<std::size_t>(std::abs(options.count.value_or(1)));
    const std::size_t count = repeats && size > 0 ? requested : std::min(requested, size);
    if (options.count) {
        c.reply.array(options.with_values && c.reply.protocol() == 2 ? 2 * count : count);
    } else if (count == 0) {
        c.reply.null();
    }
    // A few elements are drawn one by one. For more, it is faster to list all.
    if (count <= 1 || count <= size / elements_a_step) {
        std::set<std::string, std::less<>> taken;
        for (std::size_t done = 1; done <= count; ++done) {
            const std::string_view name =
                draw_element(*c.keys().find(c[1]), mix_numbers(seed, done), taken, size - taken.size());
            write_sampled(c, options, name);
            if (!repeats) {
                taken.emplace(name);
            }
            if (done % (elements_a_step / draw_window) == 0) {
                co_await steps::pause();
            }
        }
        co_return;
    }
    std::vector<std::string> names;
    names.reserve(size);
    for (std::uint64_t cursor = 0;;) {
        const redis_value::page page = scan_elements(*c.keys().find(c[1]), cursor, elements_a_step);
        for (const std::string_view each : page.names) {
            names.emplace_back(each);
        }
        cursor = page.next_cursor;
        if (cursor == 0) {
            break;
        }
        co_await steps::pause();
    }
    for (std::size_t done = 1; done <= count; ++done) {
        std::string& name = names[mix_numbers(seed, done) % names.size()];
        write_sampled(c, options, name);
        if (!repeats) {
            name.swap(names.back());
            names.pop_back();
        }
        if (done % elements_a_step == 0) {
            co_await steps::pause();
        }
    }
}

void begin_sample(call& c, const sample_options& options) {
    begin_reading(c, c.arguments.subspan(1, 1), [c, options] { return reply_sample(c, options); });
}

// --- Copying the key `c[1]` to `c[2]`.

/// Returns true if the options of COPY include REPLACE.
[[nodiscard]] bool parse_copy_options(const call& c) {
    bool replaces = false;
    for (std::size_t index = 3; index < c.count(); ++index) {
        if (c.is(index, "REPLACE")) {
            replaces = true;
        } else if (!c.is(index, "DB") || ++index == c.count()) {
            refuse_syntax();
        } else if (integer_argument(c[index]) != 0) {
            refuse("ERR DB index is out of range");
        }
    }
    return replaces;
}

[[nodiscard]] bool can_copy(const call& c, bool replaces) {
    return type_of(c.keys().find(c[1])) != redis_value::type::none &&
           (replaces || type_of(c.keys().find(c[2])) == redis_value::type::none);
}

/// Leaves `result` empty if there is nothing to copy.
steps read_copy(call c, bool replaces, copied_value* result) {
    const auto text_of = [](const scalar& value) {
        scalar::digits room;
        return crdt::shared_string(value.text(room), value.shared());
    };
    *result = copied_value();
    for (std::uint64_t cursor = 0; can_copy(c, replaces);) {
        const redis_value& source = *c.keys().find(c[1]);
        result->type = source.visible();
        result->deadline = source.deadline();
        if (result->type == redis_value::type::string) {
            result->add("", text_of(source.string()));
            break;
        }
        const redis_value::page page = scan_elements(source, cursor, elements_a_step);
        for (const std::string_view name : page.names) {
            result->add(name, text_of(source.field(name)));
        }
        cursor = page.next_cursor;
        if (cursor == 0) {
            break;
        }
        co_await steps::pause();
    }
}

steps skip_copy(call c) {
    c.skip_write();
    c.reply.integer(0);
    co_return;
}

} // namespace

void run_hgetall(call& c) {
    const redis_value* const hash = c.find(c[1], redis_value::type::hash);
    const std::size_t size = element_count(hash);
    if (size > sorted_elements_max) {
        return begin_reading(c, c.arguments.subspan(1, 1),
                             [c] { return list_fields(c, c.find(c[1], redis_value::type::hash)); });
    }
    const auto write = begin_field_list(c, size);
    if (hash != nullptr) {
        std::ranges::for_each(hash->fields(), write);
    }
}

void run_smembers(call& c) {
    const redis_value* const set = c.find(c[1], redis_value::type::set);
    if (element_count(set) > sorted_elements_max) {
        return begin_reading(c, c.arguments.subspan(1, 1),
                             [c] { return list_members(c, c.find(c[1], redis_value::type::set)); });
    }
    c.reply.set(element_count(set));
    if (set != nullptr) {
        c.reply.bulks(set->members());
    }
}

void run_combine(call& c) {
    const key_list keys = c.arguments.subspan(1);
    const auto result = std::make_shared<copied_value>();
    begin_reading(c, keys, combine_into(c, keys, result),
                  [reply = &c.reply, result] { return reply_members(reply, result.get()); });
}

void run_combine_and_store(call& c) {
    const key_list keys = c.arguments.subspan(2);
    if (std::ranges::contains(keys, c[1])) {
        refuse("ERR storing into one of the source sets would undo the concurrent removals of other "
               "peers: use "
               "another destination, SADD or SREM");
    }
    c.keys().check_start_anew(c[1]);
    const auto result = std::make_shared<copied_value>();
    begin_reading(c, keys, combine_into(c, keys, result),
                  [c, result] { return store_value(c, c[1], result.get(), result->elements.size()); });
}

void run_copy(call& c) {
    const bool replaces = parse_copy_options(c);
    if (c[1] == c[2]) {
        refuse("ERR source and destination objects are the same");
    }
    c.keys().check_start_anew(c[2]);
    const auto value = std::make_shared<copied_value>();
    begin_reading(
        c, c.arguments.subspan(1, 2), [c, replaces, value] { return read_copy(c, replaces, value.get()); },
        [c, value] { return value->elements.empty() ? skip_copy(c) : store_value(c, c[2], value.get(), 1); });
}

void run_hrandfield(call& c) {
    const sample_options options{redis_value::type::hash, sample_count_argument(c), c.count() > 3};
    if (c.count() > 4 || (options.with_values && !c.is(3, "WITHVALUES"))) {
        refuse_syntax();
    }
    if (options.with_values && options.count > std::numeric_limits<std::int64_t>::max() / 2) {
        refuse("ERR value is out of range");
    }
    begin_sample(c, options);
}

void run_sintercard(call& c) {
    const std::int64_t key_count = parse_integer(c[1]).value_or(0);
    if (key_count <= 0) {
        refuse("ERR numkeys should be greater than 0");
    }
    if (key_count > std::ssize(c.arguments) - 2) {
        refuse("ERR Number of keys can't be greater than number of args");
    }
    const key_list keys = c.arguments.subspan(2, static_cast<std::size_t>(key_count));
    std::int64_t limit = 0;
    for (std::size_t index = 2 + keys.size(); index < c.count(); index += 2) {
        if (!c.is(index, "LIMIT") || index + 1 == c.count()) {
            refuse_syntax();
        }
        limit = parse_integer(c[index + 1]).value_or(-1);
        if (limit < 0) {
            refuse("ERR LIMIT can't be negative");
        }
    }
    const std::size_t most =
        limit > 0 ? static_cast<std::size_t>(limit) : std::numeric_limits<std::size_t>::max();
    begin_reading(c, keys, [c, keys, most] { return combine_sets(c, keys, nullptr, most); });
}

void run_srandmember(call& c) {
    if (c.count() > 3) {
        refuse_syntax();
    }
    begin_sample(c, {.count = sample_count_argument(c)});
}

} // namespace resp
