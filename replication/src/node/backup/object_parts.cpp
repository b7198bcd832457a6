#include "node/backup/object_parts.hpp"

#include <phoenix/net/turn_budget.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// The slices of a transfer are enough for a type that cannot be removed, since a restore joins them.
[[nodiscard]] crdt::slice_purpose purpose_of_parts(const object_type& type) noexcept {
    return type.is_removable() ? crdt::slice_purpose::backup : crdt::slice_purpose::transfer;
}

/// Returns the object with the type and the key of `name`; null if there is none.
[[nodiscard]] const stored_object* find_named(const object_store& objects, const saved_object& name) {
    const object_type* const type = objects.types().find(name.type);
    if (type == nullptr) {
        throw_error(
            errc::unknown_type,
            fmt::format("node {} does not know the type: expected it to be registered on every member",
                        objects.self().node));
    }
    return objects.find_object(*type, name.key);
}

/// Returns the join of the next slices. These are small, so that a run of large values cannot make a huge part.
[[nodiscard]] std::unique_ptr<unpacked_object> take_slices(const stored_object& object,
                                                           crdt::slice_cursor& cursor) {
    constexpr std::size_t slices_max = 32;
    std::unique_ptr<unpacked_object> part = object.type().create(object.key());
    std::size_t bytes = 0;
    for (std::size_t slices = 0; slices < slices_max && bytes < backup_item_bytes && !cursor.is_done;
         ++slices) {
        const std::unique_ptr<unpacked_object> slice = object.slice(cursor);
        crdt::byte_writer encoded(crdt::large_strings::shared);
        slice->write_state(encoded);
        bytes += encoded.size();
        cursor.adapt(encoded.size());
        cursor.count = std::min(cursor.count, crdt::slice_cursor::first_count);
        part->absorb(*slice, nullptr);
    }
    return part;
}

[[nodiscard]] net::task<> keep_answer(net::task<std::vector<std::byte>> request,
                                      std::vector<std::byte>* answer) {
    *answer = co_await std::move(request);
}

} // namespace

bool needs_parts(const object_store& objects, const stored_object& object) {
    return object.is_large(purpose_of_parts(object.type())) && is_visible(objects, object);
}

// --- The server.

std::vector<std::byte> part_server::serve(const restore_target& home, part_request kind,
                                          std::span<const std::byte> argument) {
    crdt::byte_reader in(argument);
    crdt::byte_writer out;
    switch (kind) {
    case part_request::is_large: {
        const stored_object* const found = find_named(home.objects, saved_object::read(in));
        crdt::write_value(out, found != nullptr && found->is_large(crdt::slice_purpose::backup));
        break;
    }
    case part_request::fetch:
        fetch(home.objects, in, out);
        break;
    case part_request::check_room:
        catalog_.check_room();
        break;
    case part_request::write:
        write(home, in, out);
        break;
    }
    return out.take();
}

/// The request has the caller, the copy and the number of the last answer, and the object's name. The answer has the
/// copy, its own number, and a saved_part.
void part_server::fetch(const object_store& objects, crdt::byte_reader& in, crdt::byte_writer& out) {
    const node_id caller(in.read_varint());
    const auto copy = crdt::read_value<crdt::replica_id>(in);
    const std::uint64_t last_answer = in.read_varint();
    saved_part part{.object = saved_object::read(in)};
    const stored_object* const found = find_named(objects, part.object);

    crdt::byte_writer state;
    ++answers_;
    if (found != nullptr && needs_parts(objects, *found)) {
        // The pass begins anew if the request was repeated, has come to another replica, or follows a reload.
        auto current = passes_.find(caller);
        part.is_first =
            current == passes_.end() || current->second.answer != last_answer || copy != objects.self();
        if (part.is_first) {
            crdt::slice_cursor cursor(purpose_of_parts(found->type()));
            cursor.count = 1;
            current = passes_.insert_or_assign(caller, pass{0, std::move(cursor)}).first;
        }
        current->second.answer = answers_;
        take_slices(*found, current->second.cursor)->write_state(state);
        part.is_last = current->second.cursor.is_done;
    } else if (found != nullptr && is_visible(objects, *found)) {
        found->write_state(state);
    }
    if (part.is_last) {
        passes_.erase(caller);
    }
    part.object.type = objects.types().find(part.object.type)->id();
    part.object.state = state.bytes();
    crdt::write_value(out, objects.self());
    out.write_varint(answers_);
    part.write(out);
}

/// The request has the restore_rules, `has_begun`, the marker and a saved_part. The answer has the part_outcome and a
/// restore_result.
void part_server::write(const restore_target& home, crdt::byte_reader& in, crdt::byte_writer& out) {
    const restore_rules rules = restore_rules::read(in);
    const bool has_begun = crdt::read_value<bool>(in);
    const std::uint64_t marker = in.read_varint();
    const saved_part part = saved_part::read(in);
    restore_result counts;
    const part_outcome done = catalog_.restore_part(home, part.object, rules,
                                                    {part.is_first, part.is_last, has_begun, marker}, counts);
    out.write_varint(static_cast<std::uint64_t>(done));
    write_counts(out, counts);
}

// --- The client.

net::task<std::vector<std::byte>> part_client::ask(object_home home, part_request kind,
                                                   std::span<const std::byte> argument, causal_token* token,
                                                   node_id preferred) {
    if (home.space == nullptr) {
        co_return own_server_.serve(ordinary_, kind, argument);
    }
    net::task<std::vector<std::byte>> request =
        home.space->ask(home.shard, kind, {argument.begin(), argument.end()}, token, preferred);
    co_return co_await std::move(request);
}

net::task<std::vector<std::byte>> part_client::ask_with_room(object_home home, part_request kind,
                                                             std::span<const std::byte> argument,
                                                             causal_token* token) {
    std::vector<std::byte> answer;
    const std::function<net::task<>()> attempt = [&] {
        return keep_answer(ask(home, kind, argument, token, 0), &answer);
    };
    co_await retry_while_full(attempt);
    co_return answer;
}

net::task<bool> part_client::is_large(object_home home, std::uint64_t type, std::string key) {
    crdt::byte_writer request;
    saved_object{type, key, {}}.write(request);
    const node_id any;
    const std::vector<std::byte> answer =
        co_await ask(home, part_request::is_large, request.bytes(), nullptr, any);
    crdt::byte_reader in(answer);
    co_return crdt::read_value<bool>(in);
}

net::task<> part_client::save(object_home home, std::uint64_t type, std::string key, backup_writer& out,
                              causal_token* seen) {
    constexpr std::size_t passes_max = 16;
    crdt::replica_id copy = ordinary_.objects.self();
    std::uint64_t last_answer = 0;
    node_id preferred;
    for (std::size_t passes = 0; passes <= passes_max;) {
        crdt::byte_writer request;
        request.write_varint(ordinary_.objects.self().node);
        crdt::write_value(request, copy);
        request.write_varint(last_answer);
        saved_object{type, key, {}}.write(request);
        const std::vector<std::byte> answer =
            co_await ask(home, part_request::fetch, request.bytes(), seen, preferred);
        crdt::byte_reader in(answer);
        copy = crdt::read_value<crdt::replica_id>(in);
        preferred = copy.node;
        last_answer = in.read_varint();
        const saved_part part = saved_part::read(in);
        const std::span<const std::byte> item = in.read_raw(in.remaining());
        co_await out.add(backup_item::object_part, item);
        co_await net::next_turn();
        if (part.is_last) {
            co_return;
        }
        passes += part.is_first ? 1U : 0U;
    }
    throw_error(
        errc::unavailable,
        fmt::format("writing a backup: expected one replica to send all parts of the key {}, but it was "
                    "interrupted {} times",
                    quote_key(key), passes_max));
}

net::task<> part_client::until_room(object_home home) {
    const std::span<const std::byte> nothing;
    [[maybe_unused]] const std::vector<std::byte> answer =
        co_await ask_with_room(home, part_request::check_room, nothing, nullptr);
}

net::task<bool> part_client::restore(partial_restore& object, const saved_part& part, restore_run& run) {
    saved_part sent = part;
    crdt::byte_writer remaining;
    if (object.removals != nullptr) {
        const std::unique_ptr<unpacked_object> content = part.object.decode(object.removals->type());
        // absorb() consumes its argument.
        content->absorb(*object.removals->clone(), nullptr);
        content->write_state(remaining);
        sent.object = {content->type().id(), part.object.key, remaining.bytes()};
    }
    crdt::byte_writer request;
    run.rules.write(request);
    crdt::write_value(request, object.has_begun);
    request.write_varint(object.marker);
    sent.write(request);
    // The token makes any replica wait for the earlier parts.
    const std::vector<std::byte> answer =
        co_await ask_with_room(object.home, part_request::write, request.bytes(), &run.seen);
    crdt::byte_reader in(answer);
    const auto done = static_cast<part_outcome>(
        in.read_varint(static_cast<std::uint64_t>(part_outcome::written), "an outcome"));
    add_counts(run.counts, read_counts(in));
    object.has_begun = object.has_begun || done == part_outcome::written;
    co_return done != part_outcome::counted;
}

} // namespace phoenix::replication::detail
