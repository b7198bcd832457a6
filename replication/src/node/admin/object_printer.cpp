#include "node/admin/object_printer.hpp"

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/detail/json.hpp>

#include "node/node_impl.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <iterator>
#include <limits>
#include <set>
#include <string>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// A value is rendered in one step, while the node does nothing else. So only `get` shows large ones.
constexpr std::size_t listed_value_bytes_max = 64UL * 1024;
constexpr std::size_t fetched_value_bytes_max = 4UL * 1024 * 1024;
/// A watch shows only the latest value, so it falls behind by at most one entry for each object.
constexpr std::size_t watch_backlog_max = 100'000;

[[nodiscard]] std::string json_of(std::string_view text) {
    json_writer out(std::numeric_limits<std::size_t>::max());
    out.add_string(text);
    return out.take();
}

class object_printer {
public:
    object_printer(node& source, objects_command command, command_output& out)
        : source_(source), objects_(node_access::objects(source)), command_(std::move(command)), out_(out) {}

    [[nodiscard]] net::task<admin_reply> run();

private:
    /// Returns a store that the node has now. Throws if it has been replaced since the last call.
    using store_finder = std::function<const object_store&()>;

    [[nodiscard]] net::task<> print_keyspace(const backed_up_keyspace& space);
    [[nodiscard]] net::task<> print_store(store_finder store);
    [[nodiscard]] net::task<> watch();
    /// Lets the service run, after a few objects or a piece of output.
    [[nodiscard]] net::task<> pause();
    void expect_loaded() const;
    void expect_known_type() const;

    [[nodiscard]] bool is_wanted(const stored_object& object) const noexcept {
        return object.key().starts_with(command_.key) &&
               (command_.type.empty() || object.type().name() == command_.type);
    }

    [[nodiscard]] bool is_present(const stored_object* object) const {
        return object != nullptr && !object->is_removed() && !object->is_expired(source_.cluster_time());
    }

    /// `object` may be null.
    void print(const object_type& type, std::string_view key, const stored_object* object);
    [[nodiscard]] std::string describe_value(const stored_object& object) const;

    node& source_;
    const object_store& objects_;
    const store_finder ordinary_ = [this]() -> const object_store& {
        return objects_;
    };
    const objects_command command_;
    command_output& out_;
    /// The keyspace whose objects are being printed; empty for the ordinary objects.
    std::string keyspace_;
    admin_reply reply_;
    net::background_slice slice_ = objects_.background();
};

net::task<admin_reply> object_printer::run() {
    expect_loaded();
    expect_known_type();
    if (command_.action == objects_command::verb::watch) {
        co_await watch();
    }
    co_await print_store(ordinary_);
    bool has_agents = false;
    // Keyspaces are only ever added, so the iterator survives the pauses.
    for (const auto& each : node_access::impl(source_).backups().keyspaces) {
        keyspace_ = each.first;
        if (keyspace_.starts_with(codec::client_subscribe::agent_fields)) {
            has_agents = true;
        } else {
            co_await print_keyspace(*each.second);
        }
    }
    if (has_agents) {
        reply_.omitted.emplace_back("the fields of agents");
    }
    co_return reply_;
}

net::task<> object_printer::print_keyspace(const backed_up_keyspace& space) {
    const bool is_one_key = command_.action == objects_command::verb::get;
    const std::uint32_t first = is_one_key ? space.shard_of(command_.key) : 0;
    const std::uint32_t end = is_one_key ? first + 1 : space.shards();
    std::size_t absent = 0;
    std::set<node_id> holders;
    for (std::uint32_t number = first; number < end; ++number) {
        const shard* const found = space.serving_copy(number);
        if (found == nullptr || found->is_loading()) {
            ++absent;
            std::ranges::copy(space.replicas(number), std::inserter(holders, holders.end()));
            continue;
        }
        const store_finder store = [&, number, began_as = found->self()]() -> const object_store& {
            shard* const copy = space.serving_copy(number);
            if (copy == nullptr || copy->is_loading() || copy->self() != began_as) {
                throw_error(errc::not_ready,
                            fmt::format("shard {} of keyspace {} has moved or is loading, so "
                                        "objects may be missing: repeat the command",
                                        number, keyspace_));
            }
            return copy->objects();
        };
        co_await print_store(store);
    }
    if (absent > 0) {
        reply_.omitted.push_back(fmt::format(
            "{} of keyspace {}, which this node does not serve; the replicas are nodes {}",
            is_one_key ? "the key's shard" : fmt::format("{} of the {} shards", absent, space.shards()),
            keyspace_, fmt::join(holders, ", ")));
    }
}

net::task<> object_printer::pause() {
    constexpr std::size_t steps_per_visit = 32;
    if (out_.is_full()) {
        co_await out_.flush();
    } else if (slice_.spend(steps_per_visit)) {
        co_await net::next_turn();
    }
    expect_loaded();
}

void object_printer::expect_loaded() const {
    if (source_.is_loading()) {
        throw_error(errc::not_ready,
                    fmt::format("node {} is loading, so objects may be missing: repeat the command",
                                source_.self().node));
    }
}

void object_printer::expect_known_type() const {
    std::set<std::string> names;
    for (const auto& each : objects_.types().all()) {
        names.insert(each->name());
    }
    if (!command_.type.empty() && !names.contains(command_.type)) {
        throw_error(errc::unknown_type, fmt::format("expected one of the types {}, found {}",
                                                    fmt::join(names, ", "), command_.type));
    }
}

net::task<> object_printer::print_store(store_finder store) {
    if (command_.action == objects_command::verb::get) {
        for (const auto& type : store().types().all()) {
            const stored_object* const found = store().find_object(*type, command_.key);
            if (is_present(found) && is_wanted(*found)) {
                print(*type, command_.key, found);
            }
        }
        co_return;
    }
    // The order of the table needs no index of sorted keys, which would stay in the node's memory.
    for (std::size_t index = store().table().find_present(0); index < store().indices();
         index = store().table().find_present(index + 1)) {
        const stored_object& object = store().at(index);
        if (is_wanted(object) && is_present(&object)) {
            print(object.type(), object.key(), &object);
        }
        co_await pause();
    }
}

net::task<> object_printer::watch() {
    std::set<std::pair<std::uint64_t, std::string>> changed;
    bool has_overflowed = false;
    net::event has_changes;
    const subscription watching = source_.on_any_change([&](const change& seen) {
        if (!has_overflowed && is_wanted(seen.object)) {
            changed.emplace(seen.object.type().id(), seen.object.key());
            has_overflowed = changed.size() > watch_backlog_max;
            has_changes.set();
        }
    });
    co_await print_store(ordinary_);
    for (;;) {
        co_await out_.flush();
        co_await has_changes.wait();
        has_changes.reset();
        expect_loaded();
        if (has_overflowed) {
            throw_error(errc::overloaded,
                        "objects change faster than the watch shows them: give a longer prefix");
        }
        const auto batch = std::exchange(changed, {});
        for (const auto& each : batch) {
            const object_type& type = *objects_.types().find(each.first);
            print(type, each.second, objects_.find_object(type, each.second));
            co_await pause();
        }
    }
}

void object_printer::print(const object_type& type, std::string_view key, const stored_object* object) {
    out_.add(fmt::format(R"({{{}"key":{},"type":{},{}}})"
                         "\n",
                         keyspace_.empty() ? "" : R"("keyspace":)" + json_of(keyspace_) + ',', json_of(key),
                         json_of(type.name()),
                         is_present(object) ? describe_value(*object) : R"("removed":true)"));
    ++reply_.number;
}

std::string object_printer::describe_value(const stored_object& object) const {
    std::string text;
    if (const std::uint64_t deadline = object.deadline();
        deadline != std::numeric_limits<std::uint64_t>::max()) {
        text = fmt::format(R"("deadline_us":{},)", deadline);
    }
    // A copy, since unpacking the object itself would push those that are in use out of the working set.
    const std::unique_ptr<unpacked_object> copy = object.is_packed() ? object.clone() : nullptr;
    json_writer value(command_.action == objects_command::verb::get ? fetched_value_bytes_max
                                                                    : listed_value_bytes_max);
    try {
        object.type().write_json(copy != nullptr ? *copy : object, value);
    } catch (const std::system_error& e) {
        if (e.code() != errc::limit_exceeded && e.code() != crdt::errc::counter_overflow) {
            throw;
        }
        return text + R"("too_large":true)";
    }
    return text + R"("value":)" + value.take();
}

[[nodiscard]] std::string describe_item(const raft::kv::item& item) {
    const std::string ttl = item.ttl ? fmt::format(R"("ttl_ms":{},)", item.ttl->count()) : "";
    return fmt::format(R"({{"key":{},"revision":{},{}"value":{}}})"
                       "\n",
                       json_of(item.key), item.revision.value, ttl, json_of(item.value));
}

} // namespace

net::task<admin_reply> print_objects(node& source, objects_command command, command_output& out) {
    object_printer printer(source, std::move(command), out);
    co_return co_await printer.run();
}

net::task<std::uint64_t> print_keys(raft::kv source, objects_command command, command_output& out) {
    if (command.action == objects_command::verb::watch || !command.type.empty()) {
        throw_error(errc::invalid_request, "expected list or get for the keys of a group, and no type");
    }
    if (command.action == objects_command::verb::get) {
        const result<raft::kv::lookup> read = co_await source.read(command.key);
        const std::optional<raft::kv::item>& found = read.value_or_throw().found;
        out.add(found ? describe_item(*found) : "");
        co_return found ? 1 : 0;
    }
    constexpr std::size_t page_items = 16; // a value may have half a megabyte
    raft::kv::page page;
    std::uint64_t lines = 0;
    do {
        page = co_await or_throw(source.list(command.key, page.next, page_items));
        for (const raft::kv::item& each : page.items) {
            out.add(describe_item(each));
        }
        lines += page.items.size();
        co_await out.flush();
    } while (page.next);
    co_return lines;
}

} // namespace phoenix::replication::detail
