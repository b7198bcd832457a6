#include "node/keyspace/keyspace_backup.hpp"

#include "node/backup/backup_file.hpp"

#include <fmt/format.h>

#include <functional>
#include <map>

namespace phoenix::replication::detail {

namespace {

/// The types and keys of objects that need part_client::save().
using large_objects = std::vector<std::pair<std::uint64_t, std::string>>;

/// The argument is a sequence of keys. The result is the number of keys that were handled, their large_objects, and
/// their other objects.
[[nodiscard]] operation_effect fetch_for_backup(const operation_call& input) {
    crdt::byte_writer objects;
    large_objects large;
    std::uint64_t handled = 0;
    for (crdt::byte_reader keys(input.argument);
         keys.remaining() > 0 && objects.size() < replication::detail::backup_item_bytes; ++handled) {
        const std::string_view key = keys.read_string();
        for (const auto& type : input.objects.types().all()) {
            const stored_object* const found = input.objects.find_object(*type, key);
            if (found != nullptr && needs_parts(input.objects, *found)) {
                large.emplace_back(type->id(), key);
            } else if (found != nullptr) {
                replication::detail::save_object(input.objects, *found, objects);
            }
        }
    }
    crdt::byte_writer out;
    out.write_varint(handled);
    crdt::write_value(out, large);
    out.write_raw(objects.bytes());
    return {.value = out.take()};
}

/// The argument is the restore_rules, followed by objects. The result is the restore_result.
[[nodiscard]] operation_effect restore_from_backup(replication::detail::backup_catalog& catalog,
                                                   const operation_call& input) {
    crdt::byte_reader in(input.argument);
    const restore_rules rules = restore_rules::read(in);
    crdt::byte_writer out;
    write_counts(out, catalog.restore({input.objects, input.changes, input.companion},
                                      in.read_raw(in.remaining()), rules));
    return {.value = out.take()};
}

/// The replica calls backup_catalog::check_room(), so it must not refuse the request at the lower limit for updates.
constexpr operation_kind restoring_operation = operation_kind::shrink;

/// Like result::throw_if_failed(), but names the shard.
void expect_shard_answer(const result<>& status, const keyspace& space, std::uint32_t shard) {
    if (!status) {
        throw std::system_error(status.error, fmt::format("shard {} of keyspace '{}': {}", shard,
                                                          space.options().name, status.reason));
    }
}

} // namespace

keyspace_shards::keyspace_shards(keyspace& space, replication::detail::backup_catalog& catalog)
    : space_(space), parts_(catalog),
      operation_(raw_keyspace::of(space).define_raw("phoenix.parts " + space.options().name,
                                                    std::bind_front(&keyspace_shards::serve, this))) {}

/// The last byte of the argument is the part_request.
operation_effect keyspace_shards::serve(const operation_call& input) {
    if (input.argument.empty() || input.argument.back() > static_cast<std::byte>(part_request::write)) {
        throw_error(errc::invalid_request, "expected a known request for the parts of an object");
    }
    return {.value = parts_.serve({input.objects, input.changes, input.companion},
                                  static_cast<part_request>(input.argument.back()),
                                  input.argument.first(input.argument.size() - 1))};
}

net::task<std::vector<std::byte>> keyspace_shards::ask(std::uint32_t shard, part_request kind,
                                                       std::vector<std::byte> argument, causal_token* token,
                                                       node_id preferred) {
    argument.push_back(static_cast<std::byte>(kind));
    net::task<result<operation_reply>> request = raw_keyspace::of(space_).call_raw(
        operation_, kind == part_request::write ? restoring_operation : operation_kind::query, {},
        std::move(argument), consistency_level::local, backup_timeout,
        {.token = token, .preferred = preferred, .shard = shard});
    result<operation_reply> answer = co_await std::move(request);
    expect_shard_answer(answer, space_, shard);
    co_return std::move(answer.value.value);
}

keyspace_backup::keyspace_backup(keyspace& space, replication::detail::backup_catalog& catalog)
    : catalog_(catalog), space_(space),
      fetch_(raw_keyspace::of(space).define_raw("phoenix.backup " + space.options().name, &fetch_for_backup)),
      restore_(raw_keyspace::of(space).define_raw(
          "phoenix.restore " + space.options().name,
          [&catalog](const operation_call& input) { return restore_from_backup(catalog, input); })) {}

net::task<> keyspace_backup::save(replication::detail::backup_writer& out,
                                  replication::detail::backup_run& run) {
    for (std::uint32_t shard = 0; shard < space_.options().shards; ++shard) {
        if (const std::optional<consistency_level> level = run.level_of(space_.options().name, shard)) {
            co_await save_shard(shard, *level, out, run);
        }
    }
}

net::task<> keyspace_backup::save_shard(std::uint32_t shard, consistency_level level, backup_writer& out,
                                        backup_run& run) {
    constexpr std::size_t page_keys = 16'384;
    const std::string all;
    const request_options extras{.token = level.is_local() ? nullptr : &run.seen, .shard = shard};
    std::uint64_t cursor = 0;
    do {
        const result<scan_page> page =
            co_await raw_keyspace::of(space_).scan_raw(all, cursor, page_keys, level, backup_timeout, extras);
        page.throw_if_failed();
        for (std::span<const std::string> rest = page.value.keys; !rest.empty();) {
            const std::size_t saved = co_await save_some(rest, level, out, run);
            rest = rest.subspan(saved);
        }
        cursor = page.value.next;
    } while (cursor != 0);
}

net::task<std::size_t> keyspace_backup::save_some(std::span<const std::string> keys, consistency_level level,
                                                  replication::detail::backup_writer& out, backup_run& run) {
    causal_token* const seen = level.is_local() ? nullptr : &run.seen;
    const std::uint32_t shard = space_.shard_of(keys.front());
    crdt::byte_writer argument;
    std::size_t asked = 0;
    while (asked < keys.size() && argument.size() < replication::detail::backup_item_bytes / 4) {
        argument.write_string(keys[asked++]);
    }
    const request_options extras{.token = seen, .shard = shard};
    net::task<result<operation_reply>> request = raw_keyspace::of(space_).call_raw(
        fetch_, operation_kind::query, {}, argument.take(), level, backup_timeout, extras);
    const result<operation_reply> fetched = co_await std::move(request);
    expect_shard_answer(fetched, space_, shard);
    crdt::byte_reader in(fetched.value.value);
    const std::size_t handled = in.read_varint(asked, "a number of keys");
    if (handled == 0) {
        throw_error(errc::protocol_violation, "writing a backup: expected a reply with at least one key");
    }
    const auto large = crdt::read_value<large_objects>(in);
    const std::span<const std::byte> objects = in.read_raw(in.remaining());
    co_await out.add(replication::detail::backup_item::objects, objects);
    const object_home home{catalog_.keyspaces.at(space_.options().name).get(), shard};
    for (const auto& each : large) {
        co_await run.parts.save(home, each.first, each.second, out, seen);
    }
    co_return handled;
}

void keyspace_backup::plan(const replication::detail::saved_object& saved,
                           replication::detail::restore_run& run) {
    run.shards[space_.options().name].insert(space_.shard_of(saved.key));
}

result<object_home> keyspace_backup::home_of(const saved_object& saved) {
    return result<object_home>::ok(
        {catalog_.keyspaces.at(space_.options().name).get(), space_.shard_of(saved.key)});
}

net::task<> keyspace_backup::restore(std::span<const std::byte> objects,
                                     replication::detail::restore_run& run) {
    // The backup may be from a keyspace with another number of shards.
    std::map<std::uint32_t, crdt::byte_writer> shards;
    for (crdt::byte_reader in(objects); in.remaining() > 0;) {
        const auto each = replication::detail::saved_object::read(in);
        each.write(shards[space_.shard_of(each.key)]);
    }
    for (const auto& each : shards) {
        const std::function<net::task<>()> attempt = [&] {
            return restore_shard(each.first, each.second.bytes(), run);
        };
        co_await retry_while_full(attempt);
    }
}

net::task<> keyspace_backup::restore_shard(std::uint32_t shard, std::span<const std::byte> objects,
                                           replication::detail::restore_run& run) {
    // The token makes the write wait for the keys that clients have written since the restore began.
    const request_options extras{.token = &run.seen, .shard = shard};
    const shard_list only(1, shard);
    const result<shard_list> heard =
        co_await space_.read_barrier(only, consistency_level::majority, backup_timeout, &run.seen);
    heard.throw_if_failed();
    crdt::byte_writer argument;
    run.rules.write(argument);
    argument.write_raw(objects);
    net::task<result<operation_reply>> request = raw_keyspace::of(space_).call_raw(
        restore_, restoring_operation, {}, argument.take(), consistency_level::local, backup_timeout, extras);
    const result<operation_reply> written = co_await std::move(request);
    expect_shard_answer(written, space_, shard);
    crdt::byte_reader in(written.value.value);
    add_counts(run.counts, read_counts(in));
}

} // namespace phoenix::replication::detail
