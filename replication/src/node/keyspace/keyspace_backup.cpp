#include "node/keyspace/keyspace_backup.hpp"

#include "node/backup/backup_file.hpp"

#include <fmt/format.h>

#include <map>

namespace phoenix::replication::detail {

namespace {

/// The argument is a sequence of keys. The result is the number of keys that were handled, followed by their objects.
[[nodiscard]] operation_effect fetch_for_backup(const operation_call& input) {
    crdt::byte_writer objects;
    std::uint64_t handled = 0;
    for (crdt::byte_reader keys(input.argument);
         keys.remaining() > 0 && objects.size() < replication::detail::backup_item_bytes; ++handled) {
        const std::string_view key = keys.read_string();
        for (const auto& type : input.objects.types().all()) {
            if (const stored_object* const found = input.objects.find_object(*type, key)) {
                replication::detail::save_object(input.objects, *found, objects);
            }
        }
    }
    crdt::byte_writer out;
    out.write_varint(handled);
    out.write_raw(objects.bytes());
    return {.value = out.take()};
}

/// The argument is the restore_rules, followed by objects. The result is the restore_result.
[[nodiscard]] operation_effect restore_from_backup(replication::detail::backup_catalog& catalog,
                                                   const operation_call& input) {
    crdt::byte_reader in(input.argument);
    replication::detail::restore_rules rules;
    rules.overwrite = crdt::read_value<bool>(in);
    rules.ticket = in.read_varint();
    restore_result counts;
    catalog.restore({input.objects, input.changes, input.companion}, in.read_raw(in.remaining()), rules,
                    counts);
    crdt::byte_writer out;
    out.write_varint(counts.restored);
    out.write_varint(counts.present);
    out.write_varint(counts.expired);
    crdt::write_value(out, counts.skipped);
    return {.value = out.take()};
}

} // namespace

keyspace_backup::keyspace_backup(keyspace& space, replication::detail::backup_catalog& catalog)
    : catalog_(catalog), space_(space),
      fetch_(raw_keyspace::of(space).define_raw("phoenix.backup " + space.options().name, &fetch_for_backup)),
      restore_(raw_keyspace::of(space).define_raw(
          "phoenix.restore " + space.options().name,
          [&catalog](const operation_call& input) { return restore_from_backup(catalog, input); })) {}

void keyspace_backup::expect_answer(const result<>& status, std::uint32_t shard) const {
    if (!status) {
        throw std::system_error(status.error, fmt::format("shard {} of keyspace '{}': {}", shard,
                                                          space_.options().name, status.reason));
    }
}

net::task<> keyspace_backup::save(replication::detail::backup_writer& out,
                                  replication::detail::backup_run& run) {
    for (std::uint32_t shard = 0; shard < space_.options().shards; ++shard) {
        if (const std::optional<consistency_level> level = run.level_of(space_.options().name, shard)) {
            causal_token* const seen = level->is_local() ? nullptr : &run.seen;
            co_await save_shard(shard, *level, out, seen);
        }
    }
}

net::task<> keyspace_backup::save_shard(std::uint32_t shard, consistency_level level,
                                        replication::detail::backup_writer& out, causal_token* seen) {
    constexpr std::size_t page_keys = 16'384;
    const std::string all;
    const request_options extras{.token = seen, .shard = shard};
    std::uint64_t cursor = 0;
    do {
        const result<scan_page> page =
            co_await raw_keyspace::of(space_).scan_raw(all, cursor, page_keys, level, backup_timeout, extras);
        page.throw_if_failed();
        for (std::span<const std::string> rest = page.value.keys; !rest.empty();) {
            const std::size_t saved = co_await save_some(rest, level, out, seen);
            rest = rest.subspan(saved);
        }
        cursor = page.value.next;
    } while (cursor != 0);
}

net::task<std::size_t> keyspace_backup::save_some(std::span<const std::string> keys, consistency_level level,
                                                  replication::detail::backup_writer& out,
                                                  causal_token* seen) {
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
    expect_answer(fetched, shard);
    crdt::byte_reader in(fetched.value.value);
    const std::size_t handled = in.read_varint(asked, "a number of keys");
    if (handled == 0) {
        throw_error(errc::protocol_violation, "writing a backup: expected a reply with at least one key");
    }
    const std::span<const std::byte> objects = in.read_raw(in.remaining());
    co_await out.add(replication::detail::backup_item::objects, objects);
    co_return handled;
}

void keyspace_backup::plan(const replication::detail::saved_object& saved,
                           replication::detail::restore_run& run) {
    run.shards[space_.options().name].insert(space_.shard_of(saved.key));
    run.needs_lock = run.needs_lock || !catalog_.is_idempotent(saved.type);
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
        co_await restore_shard(each.first, each.second.bytes(), run);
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
    crdt::write_value(argument, run.rules.overwrite);
    argument.write_varint(run.rules.ticket);
    argument.write_raw(objects);
    net::task<result<operation_reply>> request =
        raw_keyspace::of(space_).call_raw(restore_, operation_kind::update, {}, argument.take(),
                                          consistency_level::local, backup_timeout, extras);
    const result<operation_reply> written = co_await std::move(request);
    expect_answer(written, shard);
    restore_result& counts = run.counts;
    crdt::byte_reader in(written.value.value);
    counts.restored += in.read_varint();
    counts.present += in.read_varint();
    counts.expired += in.read_varint();
    for (const auto& [reason, keys] : crdt::read_value<decltype(counts.skipped)>(in)) {
        counts.skipped[reason] += keys;
    }
}

} // namespace phoenix::replication::detail
