// Simulated nodes with a raft::kv, which saves a snapshot after 20 entries.
#pragma once

#include <phoenix/replication/raft/kv.hpp>

#include "service_lab.hpp"

#include <array>
#include <span>

namespace phoenix::replication::raft::testing {

/// Returns a text such as "added a=1, removed b".
[[nodiscard]] inline std::string describe(std::span<const kv::event> events) {
    constexpr std::array kinds{"added ", "changed ", "removed ", "expired "};
    std::string text;
    for (const kv::event& each : events) {
        text += text.empty() ? "" : ", ";
        text += kinds.at(static_cast<std::size_t>(each.kind)) + each.key;
        text += each.value.empty() ? "" : "=" + each.value;
    }
    return text;
}

/// The subscriber of a prefix.
struct kv_mirror {
    kv_mirror(const kv& map, const std::string& prefix)
        : following(map.on_change_prefix(
              prefix, [this](std::span<const kv::event> events) { take(events); },
              [this] { calls.emplace_back("loaded"); })) {}

    void take(std::span<const kv::event> events) {
        if (calls.empty() && on_first_call) {
            on_first_call();
        }
        calls.push_back(describe(events));
        largest_call = std::max(largest_call, events.size());
        for (const kv::event& each : events) {
            if (each.kind == change_kind::added || each.kind == change_kind::changed) {
                copy[each.key] = each.value;
            } else {
                copy.erase(each.key);
            }
        }
    }

    texts calls;
    std::size_t largest_call = 0;
    std::map<std::string, std::string> copy;
    std::function<void()> on_first_call;
    subscription following;
};

struct kv_lab : service_lab {
    explicit kv_lab(const lab_options& options = {.snapshot_after = 20, .has_kv = true})
        : service_lab(options) {}

    template <class T>
    [[nodiscard]] static net::task<> discard(net::task<T> work) {
        [[maybe_unused]] const T value = co_await std::move(work);
    }

    [[nodiscard]] kv map(node_id id) { return *process(id).map_handle; }

    log_index put(std::string_view key, std::string_view value,
                  std::optional<std::chrono::milliseconds> ttl = {}) {
        return await(1, ttl ? map(1).put(key, value, expiry::after(*ttl)) : map(1).put(key, value))
            .value_or_throw()
            .revision;
    }

    /// Writes the keys 0, 1 and so on, one in each entry.
    void write_many(int count) {
        for (int number = 0; number < count; ++number) {
            put(std::to_string(number), std::string(2000, 'x'));
        }
    }

    [[nodiscard]] lease_id grant(std::chrono::milliseconds length) {
        return await(1, map(1).grant(length)).value_or_throw().lease;
    }

    [[nodiscard]] std::optional<kv::item> get(node_id id, const std::string& key) {
        return await(id, map(id).read(key)).value_or_throw().found;
    }

    /// The result lives as long as the node's process.
    [[nodiscard]] kv_mirror& mirror(node_id id, const std::string& prefix) {
        return at(id).keep<kv_mirror>(map(id), prefix);
    }

    /// Cuts a node off until its links have ended, so that no entry waits in a connection.
    void kill_links(node_id id) {
        partition({id});
        await_in_steps(1s, [&] { return at(id).links() == 0; });
    }
};

struct lone_kv_lab : kv_lab {
    lone_kv_lab() : kv_lab({.nodes = 1, .has_disks = false, .has_kv = true}) {}
};

} // namespace phoenix::replication::raft::testing
