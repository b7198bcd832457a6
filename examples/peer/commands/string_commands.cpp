#include <peer/commands/expiry.hpp>

#include <string>

namespace resp {

namespace {

void reply_with(call& c, const redis_value* found) {
    if (found == nullptr) {
        c.reply.null();
        return;
    }
    c.reply_with(found->string());
}

void set(call& c, std::string_view key, std::string_view text, unix_milliseconds deadline = never) {
    if (deadline != never && deadline <= c.keys().clock().now()) {
        (void)c.keys().remove(key);
        return;
    }
    c.keys().replace(key, [&](redis_value::editor& value) {
        value.set_string(text, c.keys().stamp(), c.owner_of(text));
        if (deadline != never) {
            value.set_deadline(deadline);
        }
    });
}

/// Replaces the text of a key and leaves its deadline alone.
void rewrite(call& c, std::string_view key, std::string_view text) {
    c.keys().edit(key, [&](redis_value::editor& value) {
        value.rewrite_string(text, c.keys().stamp(), c.owner_of(text));
    });
}

void add(call& c, std::string_view key, std::int64_t amount) {
    const redis_value* const found = c.find(key, redis_value::type::string);
    const auto before = found != nullptr ? found->string().number() : 0;
    if (!before) {
        refuse("ERR value is not an integer or out of range");
    }
    const std::int64_t sum = checked_sum(*before, amount);
    const bool is_at_end = is_at_end_of_range(*before);
    c.keys().edit(key, [&](redis_value::editor& value) {
        // Usually, store only the increment, so that concurrent increments add up. Store the sum instead in two cases:
        // the key is new and the increment is 0 (which would not create it), or the increments' total exceeds 64 bits.
        if ((found == nullptr && amount == 0) || !value.count(amount) ||
            (is_at_end && value.value().string().number() != sum)) {
            value.rewrite_string(std::to_string(sum), c.keys().stamp());
        }
    });
    c.reply.integer(sum);
}

/// Stores the result of an APPEND, and replies. `owner` is null, or the buffer that holds `text`.
void end_append(call& c, std::string_view text, const crdt::shared_bytes* owner) {
    if (c.keys().type_of(c[1]) != redis_value::type::none) {
        c.keys().edit(
            c[1], [&](redis_value::editor& value) { value.rewrite_string(text, c.keys().stamp(), owner); });
    } else {
        c.keys().replace(
            c[1], [&](redis_value::editor& value) { value.set_string(text, c.keys().stamp(), owner); });
    }
    c.reply.integer(static_cast<std::int64_t>(text.size()));
}

/// Returns the text of the command's key, which stays valid if the key changes; empty if the key does not exist.
[[nodiscard]] crdt::shared_string text_of_key(const call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::string);
    scalar::digits room;
    return found != nullptr ? crdt::shared_string(found->string().text(room), found->string().shared())
                            : crdt::shared_string();
}

/// True if both are the same text. Large texts count as the same only if they share their memory.
[[nodiscard]] bool are_identical(std::string_view a, std::string_view b) noexcept {
    return a.size() == b.size() && (a.size() < crdt::large_value_bytes ? a == b : a.data() == b.data());
}

/// Copies the value and the suffix to a new buffer, and then stores that buffer. If the value changes in a pause, begins
/// again without pauses, so that other writers cannot delay the command for ever.
steps append_in_steps(call c) {
    crdt::buffer_allocator* const buffers = c.client.large != nullptr ? c.client.large->buffers() : nullptr;
    const auto permit = c.owner.paused_copies().try_acquire();
    for (bool may_pause = permit.has_value();; may_pause = false) {
        const crdt::shared_string held = text_of_key(c);
        const std::string_view before = held;
        const std::size_t size = before.size() + c[2].size();
        // The limit is the same as for SET, since each change sends the whole value to the other peers.
        if (size > request_limits().bulk_bytes_max) {
            refuse("ERR string exceeds maximum allowed size (16 MiB)");
        }
        if (size < crdt::large_value_bytes) {
            // Another client has shortened the value.
            end_append(c, std::string(before).append(c[2]), nullptr);
            co_return;
        }
        crdt::buffer_builder joined(size, buffers);
        bool is_current = true;
        while (is_current && joined.missing() > 0) {
            const std::size_t at = joined.bytes().size();
            const std::string_view rest =
                at < before.size() ? before.substr(at) : c[2].substr(at - before.size());
            joined.append(std::as_bytes(std::span(rest.substr(0, crdt::large_value_bytes))));
            if (may_pause && joined.missing() > 0) {
                co_await steps::pause();
                is_current = are_identical(text_of_key(c), before);
            }
        }
        if (is_current) {
            const crdt::shared_bytes text = joined.finish();
            end_append(c, text.text(), &text);
            co_return;
        }
    }
}

} // namespace

void run_get(call& c) {
    reply_with(c, c.find(c[1], redis_value::type::string));
}

void run_set(call& c) {
    const string_options options(c.arguments, string_options::command_kind::set);
    const unix_milliseconds deadline =
        options.unit ? deadline_argument(c, options.time, *options.unit) : never;
    if (options.only_new && options.unit && c.owner.options().strict_nx) {
        refuse(
            "ERR SET with NX and an expiry is refused by --strict-nx: it may succeed at two peers at once");
    }
    if (options.gets) {
        reply_with(c, c.find(c[1], redis_value::type::string));
    }
    // Only NX, XX and KEEPTTL need to look up the key before it is written.
    const bool depends_on_key = options.only_new || options.only_known || options.keeps_deadline;
    const bool exists = depends_on_key && c.keys().type_of(c[1]) != redis_value::type::none;
    if ((options.only_new && exists) || (options.only_known && !exists)) {
        c.skip_write();
        if (!options.gets) {
            c.reply.null();
        }
        return;
    }
    if (options.keeps_deadline && exists) {
        rewrite(c, c[1], c[2]);
    } else {
        set(c, c[1], c[2], deadline);
    }
    if (!options.gets) {
        c.reply.ok();
    }
}

void run_setex(call& c) {
    set(c, c[1], c[3], deadline_argument(c, c[2], seconds_from_now));
    c.reply.ok();
}

void run_psetex(call& c) {
    set(c, c[1], c[3], deadline_argument(c, c[2], milliseconds_from_now));
    c.reply.ok();
}

void run_getdel(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::string);
    reply_with(c, found);
    if (found != nullptr) {
        (void)c.keys().remove(c[1]);
    } else {
        c.skip_write();
    }
}

void run_getex(call& c) {
    const string_options options(c.arguments, string_options::command_kind::getex);
    const redis_value* const found = c.find(c[1], redis_value::type::string);
    if (found == nullptr) {
        c.skip_write();
        c.reply.null();
        return;
    }
    const unix_milliseconds deadline =
        options.unit ? deadline_argument(c, options.time, *options.unit) : never;
    reply_with(c, found);
    if (options.unit || (options.persists && found->deadline() != never)) {
        expire(c, c[1], deadline);
    } else {
        c.skip_write();
    }
}

void run_setnx(call& c) {
    const bool is_new = c.keys().type_of(c[1]) == redis_value::type::none;
    if (is_new) {
        set(c, c[1], c[2]);
    } else {
        c.skip_write();
    }
    c.reply.integer(is_new ? 1 : 0);
}

void run_getset(call& c) {
    reply_with(c, c.find(c[1], redis_value::type::string));
    set(c, c[1], c[2]);
}

void run_mset(call& c) {
    if (c.count() % 2 == 0) {
        refuse_count("mset");
    }
    for (std::size_t index = 1; index < c.count() && c.keys().is_time_provisional(); index += 2) {
        c.keys().check_start_anew(c[index]);
    }
    const auto set_some = [](call& on, std::size_t from, std::size_t to) {
        for (; from < to; from += 2) {
            set(on, on[from], on[from + 1]);
        }
    };
    handle_elements(c, 1, 2, set_some, [](call& on) {
        on.keys().keep_together();
        on.reply.ok();
    });
}

void run_mget(call& c) {
    c.reply.array(c.count() - 1);
    const auto get_some = [](call& on, std::size_t from, std::size_t to) {
        for (; from < to; ++from) {
            // A key of another type counts as missing here.
            const redis_value* const found = on.keys().find(on[from]);
            const bool is_string = found != nullptr && found->visible() == redis_value::type::string;
            reply_with(on, is_string ? found : nullptr);
        }
    };
    handle_elements(c, 1, 1, get_some, [](call&) {});
}

void run_append(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::string);
    scalar::digits room;
    const std::string_view before = found != nullptr ? found->string().text(room) : std::string_view();
    if (before.size() + c[2].size() >= crdt::large_value_bytes) [[unlikely]] {
        return c.begin(append_in_steps(c));
    }
    end_append(c, std::string(before).append(c[2]), nullptr);
}

void run_strlen(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::string);
    scalar::digits room;
    c.reply.integer(found != nullptr ? static_cast<std::int64_t>(found->string().text(room).size()) : 0);
}

void run_incr(call& c) {
    add(c, c[1], 1);
}

void run_decr(call& c) {
    add(c, c[1], -1);
}

void run_incrby(call& c) {
    add(c, c[1], integer_argument(c[2]));
}

void run_decrby(call& c) {
    add(c, c[1], decrement_argument(c[2]));
}

} // namespace resp
