#include "node/backup/kv_restorer.hpp"

#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "node/backup/backup_catalog.hpp"
#include "raft/kv/kv_machine.hpp"

#include <charconv>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

namespace {

[[nodiscard]] std::optional<std::int64_t> kv_integer(std::string_view text) {
    std::int64_t number = 0;
    const char* const end = text.data() + text.size();
    const std::from_chars_result parsed = std::from_chars(text.data(), end, number);
    return parsed.ec == std::errc() && parsed.ptr == end ? std::optional(number) : std::nullopt;
}

[[nodiscard]] bool is_temporary_kv_key(const raft::kv_machine::record& key) noexcept {
    return key.deadline || key.value.lease != raft::lease_id();
}

/// False if the key is a lock, or if the saved value would lower its number.
[[nodiscard]] bool may_replace_kv_key(const raft::kv_machine::record& present, std::string_view saved) {
    const std::optional<std::int64_t> number = kv_integer(present.value.text);
    return !is_temporary_kv_key(present) && (!number || kv_integer(saved) > number);
}

[[nodiscard]] net::task<> restore_kv_key(raft::kv target, const raft::kv_machine& machine,
                                         std::string_view key, std::string_view value, bool overwrite,
                                         restore_result& counts) {
    const raft::kv::time_to_live forever;
    raft::group group = target.group();
    for (;;) {
        const result<> current = co_await group.catch_up(backup_timeout);
        current.throw_if_failed();
        const raft::kv_machine::record* const present = machine.records().find(key);
        if (present != nullptr && !(overwrite && may_replace_kv_key(*present, value))) {
            ++counts.present;
            co_return;
        }
        const raft::log_index expected = machine.revision(key);
        const result<raft::kv::receipt> written =
            co_await target.compare_and_set(key, expected, value, forever, backup_timeout);
        if (written.error != errc::conflict) {
            written.throw_if_failed();
            ++counts.restored;
            co_return;
        }
    }
}

[[nodiscard]] net::task<> restore_kv(raft::kv target, const raft::kv_machine& machine,
                                     const raft::kv_machine& saved, raft::log_index last,
                                     const restore_options& options, restore_result& counts) {
    constexpr std::size_t concurrent_keys = 64;
    raft::group group = target.group();

    auto next = saved.records().lower_bound(options.prefix);
    const auto has_next = [&] {
        return next != saved.records().end() && next->first.starts_with(options.prefix);
    };
    if (!options.prefix.empty() && !has_next()) {
        co_return; // the other keys need no majority of the group
    }
    // This function runs for each part of the snapshot, and one such command is enough.
    if (const raft::log_index floor = saved.revision_at(last); machine.revision() < floor) {
        const std::vector<std::byte> raise = raft::encode_kv_command({{raft::kv_action::raise, floor.value}});
        const result<raft::receipt> raised = co_await group.propose(raise, backup_timeout);
        raised.throw_if_failed();
    }
    while (has_next()) {
        std::vector<net::task<>> writes;
        for (std::size_t visits = 0; visits < concurrent_keys && has_next(); ++visits, ++next) {
            if (is_temporary_kv_key(next->second)) {
                ++counts.expired;
            } else {
                writes.push_back(restore_kv_key(target, machine, next->first, next->second.value.text,
                                                options.overwrite, counts));
            }
        }
        co_await net::when_all(std::move(writes));
        co_await net::next_turn();
    }
}

} // namespace

group_restorer kv_restorer(const raft::kv& target, const std::shared_ptr<const raft::kv_machine>& machine) {
    return {[] { return std::make_unique<raft::kv_machine>(); },
            [target, machine](const raft::state_machine& saved, raft::log_index last,
                              const restore_options& options, restore_result& counts) {
                return restore_kv(target, *machine, static_cast<const raft::kv_machine&>(saved), last,
                                  options, counts);
            },
            true};
}

} // namespace phoenix::replication::detail
