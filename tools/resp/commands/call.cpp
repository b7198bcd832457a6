// The writes of commands to ordinary keys.
#include <resp/commands/command.hpp>

#include <string>

namespace resp {

namespace {

/// Tries to store only the increment, by `count()`, so that concurrent increments add up. Returns false if the sum must
/// be stored instead: adding 0 would not create a new value, and this peer's total of increments may exceed 64 bits.
[[nodiscard]] bool try_to_count(const increment& step, auto count) {
    return (!step.is_new || step.amount != 0) && count();
}

/// Stores the result of an APPEND, and replies. `owner` is null, or the buffer that holds `text`.
void end_append(call& c, std::string_view text, const crdt::shared_bytes* owner) {
    if (type_of(c.keys().find(c[1])) != redis_value::type::none) {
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

/// Copies the value and the suffix to a new buffer, and then stores that buffer. If the value changes in a pause,
/// begins again without pauses, so that other writers cannot delay the command for ever.
steps append_in_steps(call c) {
    crdt::buffer_allocator* const buffers = c.client.large != nullptr ? c.client.large->buffers() : nullptr;
    const auto permit = c.permit_to_pause();
    for (bool may_pause = permit.has_value();; may_pause = false) {
        const crdt::shared_string held = text_of_key(c);
        const std::string_view before = held;
        const std::size_t size = before.size() + c[2].size();
        // Each change sends the whole value to the other peers, so this limit does not grow with the memory.
        if (size > request_limits().value_bytes_max) {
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

void call::begin(steps work) {
    if (work.resume()) {
        client.under_way = std::move(work);
        then.what = outcome::kind::pause;
    }
}

void call::set(std::string_view key, std::string_view text, std::uint64_t deadline) {
    const crdt::timestamp time = keys().stamp();
    if (deadline == never && keys().replace_packed(key, text, time)) {
        return;
    }
    keys().replace(
        key, [&](redis_value::editor& value) { value.set_string(text, time, owner_of(text), deadline); });
}

void call::rewrite(std::string_view key, std::string_view text) {
    keys().edit(
        key, [&](redis_value::editor& value) { value.rewrite_string(text, keys().stamp(), owner_of(text)); });
}

void call::set_deadline(std::string_view key, std::uint64_t deadline) {
    keys().edit(key, [&](redis_value::editor& value) { value.set_deadline(deadline); });
}

void call::append(std::string_view before) {
    if (before.size() + arguments[2].size() >= crdt::large_value_bytes) [[unlikely]] {
        return begin(append_in_steps(*this));
    }
    end_append(*this, std::string(before).append(arguments[2]), nullptr);
}

void call::add(const increment& step) {
    keys().edit(arguments[1], [&](redis_value::editor& value) {
        if (!try_to_count(step, [&] { return value.count(step.amount); })) {
            value.rewrite_string(std::to_string(step.sum), keys().stamp());
        }
    });
}

void call::add_to_field(const increment& step) {
    const std::string_view name = arguments[2];
    keys().edit(arguments[1], [&](redis_value::editor& value) {
        if (!try_to_count(step, [&] { return value.count_field(name, step.amount); })) {
            value.set_field(name, std::to_string(step.sum), keys().stamp());
        }
    });
}

void call::set_fields(std::size_t from, std::size_t to) {
    keys().edit(arguments[1], [&](redis_value::editor& value) {
        for (; from < to; from += 2) {
            const std::string_view text = arguments[from + 1];
            found += value.value().field(arguments[from]).exists() ? 0 : 1;
            value.set_field(arguments[from], text, keys().stamp(), owner_of(text));
        }
    });
}

const redis_value* call::remove_field(const redis_value& hash, std::string_view name) {
    keys().edit(arguments[1], [&](redis_value::editor& value) { value.remove_field(name); });
    return &hash;
}

void call::add_members(std::string_view key, std::span<const std::string_view> members) {
    keys().edit(key, [&](redis_value::editor& value) {
        const std::size_t before = value.value().set().size();
        for (const std::string_view each : members) {
            // An existing member is added again, so that it survives if another peer removes it concurrently.
            value.add_member(each);
        }
        found += static_cast<std::int64_t>(value.value().set().size() - before);
    });
}

void call::remove_member(std::string_view member) {
    keys().edit(arguments[1], [&](redis_value::editor& value) { value.remove_member(member); });
}

} // namespace resp
