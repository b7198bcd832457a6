#include <resp/placed/placed_keys.hpp>

#include <phoenix/replication/unstable.hpp>

#include <resp/commands/command.hpp>
#include <resp/placed/placed_request.hpp>
#include <resp/protocol/time_share.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <span>

namespace resp {

namespace {

/// A series ends early once its replies have this size, or once it has taken time_share::length.
constexpr std::size_t series_bytes_max = 64UL * 1024;

/// The keys in one copy of a shard, and their clock.
class shard_keys final : public replication::shard_companion, private expiry_clock {
public:
    shard_keys(net::loop& here, replication::object_store& objects)
        : loop_(here), objects_(objects), keys_(objects, *this) {}

    [[nodiscard]] keyspace& keys() noexcept { return keys_; }

    [[nodiscard]] net::loop& owner() const noexcept { return loop_; }

    [[nodiscard]] std::optional<std::uint64_t> sweep(std::uint64_t stable_us, bool is_memory_short) override {
        stable_time_ = stable_us / 1000;
        if (keys_.sweep(is_memory_short)) {
            return 0;
        }
        const unix_milliseconds deadline = keys_.next_deadline();
        return deadline < never / 1000 ? std::optional(deadline * 1000) : std::nullopt;
    }

private:
    [[nodiscard]] unix_milliseconds now() const override { return objects_.wall_time() / 1000; }

    [[nodiscard]] unix_milliseconds stable_time() const override { return stable_time_; }

    [[nodiscard]] unix_milliseconds wall_time() const override {
        const auto since_1970 = loop_.wall_now().time_since_epoch();
        return static_cast<unix_milliseconds>(
            std::chrono::duration_cast<std::chrono::milliseconds>(since_1970).count());
    }

    /// A shard has few replicas, and the only one that is left may have the last turn.
    [[nodiscard]] unix_milliseconds sweep_turn() const override { return 125; }

    net::loop& loop_;
    const replication::object_store& objects_;
    unix_milliseconds stable_time_ = 0;
    keyspace keys_;
};

} // namespace

placed_keys::placed_keys(net::loop& here, replication::node& node, const placed_settings& settings)
    : space_(node.open_keyspace({.name = "keys",
                                 .shards = settings.shards,
                                 .factor = settings.factor,
                                 .is_cache = settings.is_cache})),
      operation_(replication::unstable::raw(space_).define_raw(
          "resp.request", [this](const replication::operation_call& input) { return carry_out(input); })),
      awaits_disk_(replication::unstable::objects(node).types().at<redis_value>().kept() ==
                   replication::durability::disk) {
    replication::unstable::raw(space_).set_companions(
        [&here](replication::object_store& objects) { return std::make_unique<shard_keys>(here, objects); });
}

keyspace& placed_keys::keys_of(replication::shard_companion& companion) {
    return static_cast<shard_keys&>(companion).keys();
}

replication::operation_effect placed_keys::carry_out(const replication::operation_call& input) const {
    const placed_request wanted = placed_request::decode(input.argument);
    keyspace& keys = keys_of(*input.companion);
    net::driver& clock = static_cast<shard_keys&>(*input.companion).owner().backend();
    const net::monotonic_time ends = clock.now() + time_share::length;
    // The peer of the client accepts no larger result.
    reply_writer reply(wanted.protocol, keys.write_bytes_max());
    crdt::byte_writer out;
    for (const std::vector<std::string>& each : wanted.commands) {
        const std::vector<std::string_view> request(each.begin(), each.end());
        const command* const what = request.empty() ? nullptr : find_command(request[0]);
        const bool is_valid = what != nullptr && what->first_key != 0 && what->accepts(request.size());
        reply.clear();
        if (is_valid) {
            run_->run_on_shard(keys, *what, request, reply);
        } else {
            reply.error("ERR this request is not supported for placed keys");
        }
        if (wanted.commands.size() == 1) {
            out.write_raw(std::as_bytes(std::span(reply.bytes())));
        } else {
            out.write_string(reply.bytes());
        }
        if (out.size() >= series_bytes_max || (is_valid && !what->is_quick() && clock.now() >= ends)) {
            break;
        }
    }
    // A write without effect may rely on an earlier one that is not on disk yet.
    return {.value = out.take(), .awaits_disk = awaits_disk_};
}

std::string placed_keys::describe() const {
    const replication::keyspace_status now = space_.status();
    std::string text;
    const auto add = [&text](std::string_view name, const auto& value) {
        text += fmt::format("placed_{}:{}\r\n", name, value);
    };
    add("shards", space_.options().shards);
    add("factor", space_.options().factor);
    add("settled", now.is_settled() ? 1 : 0);
    add("shards_holding", now.holding);
    add("shards_loading", now.loading);
    add("shards_leaving", now.leaving);
    add("shards_idle", now.idle);
    add("shards_degraded", now.degraded);
    add("shards_unavailable", now.unavailable);
    add("awaited_members", now.awaited.size());
    add("awaited_holders", fmt::format("{}", fmt::join(now.awaited_holders, ",")));
    add("opened_without_evidence", now.counters.opened_without_evidence);
    add("stored_keys", now.objects);
    add("deleted_keys", now.removed_objects);
    add("forwarded_requests", now.counters.forwarded);
    add("moved_bytes", now.counters.moved_bytes);
    add("moves", now.moves.size());
    for (std::size_t index = 0; index < now.moves.size(); ++index) {
        const replication::shard_move& move = now.moves[index];
        add(fmt::format("move{}", index),
            fmt::format("shard={},source={},bytes={},keys={},keys_expected={}", move.shard, move.source,
                        move.bytes, move.objects, move.objects_expected));
    }
    return text;
}

} // namespace resp
