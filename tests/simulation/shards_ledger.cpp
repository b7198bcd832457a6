#include "shards_ledger.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/unstable.hpp>

#include "base/failure.hpp"
#include "keyspace/rendezvous.hpp"
#include "node/backup/backup_file.hpp"
#include "node/backup/shard_export.hpp"
#include "shard/shard.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <iterator>
#include <memory>
#include <set>

namespace phoenix::simulation {

namespace {

using stored_set = crdt::expiring<shards_ledger::element_set>;
using stored_counter = crdt::expiring<replication::counter>;

constexpr std::size_t items_per_object = 14;

constexpr const char* shards_backup_path = "/backup";

[[nodiscard]] net::task<> save_shards(replication::node& node) {
    [[maybe_unused]] const auto summary = co_await replication::write_backup(node, shards_backup_path);
}

/// Returns null unless the node serves the key's shard.
[[nodiscard]] const replication::object_store* served_objects(replication::keyspace& space,
                                                              const std::string& key) {
    const replication::detail::shard* const copy =
        replication::unstable::raw(space).serving_copy(space.shard_of(key));
    return copy != nullptr ? &copy->objects() : nullptr;
}

} // namespace

shards_ledger::shards_ledger(std::uint64_t seed, std::uint32_t factor)
    : random_(seed, "shards ledger"), majority_(factor / 2 + 1) {
    for (std::uint64_t left = random_.between(2, 8); left > 0; --left) {
        in_use_.push_back(&create(object_kind::set));
        in_use_.push_back(&create(object_kind::counter));
    }
}

shards_ledger::object& shards_ledger::create(object_kind kind) {
    constexpr std::array names{"set", "counter", "lease"};
    return objects_.emplace_back(
        object{kind, fmt::format("{}:{}", names.at(static_cast<std::size_t>(kind)), objects_.size())});
}

// --- Requests.

shards_ledger::client shards_ledger::connect(placed_machine& machine) {
    replication::keyspace& space = machine.placed->space;
    machines_[machine.options.id] = &machine;
    return {&machine,
            space.define<element_set, std::string>(
                "add", [](auto set, const std::string& element) { set.add(element); }),
            space.define<replication::counter, std::int64_t>(
                "count", [](auto counter, std::int64_t amount) { counter.increment(amount); }),
            replication::unstable::raw(space).define_raw(
                "remove", [this, &machine](const replication::operation_call& call) {
                    removal& wanted = removals_.at(crdt::decode<std::uint64_t>(call.argument));
                    apply(wanted, call.objects);
                    machine.note(fmt::format("removes {} from {}", wanted.found, call.key));
                    return replication::operation_effect();
                })};
}

void shards_ledger::disconnect(const placed_machine& machine) {
    auto& seen = last_seen_[machine.options.id];
    seen.clear();
    for (const object& each : objects_) {
        seen[each.key] = read_here(machine.placed->space, each);
    }
}

net::task<bool> shards_ledger::request(client from, replication::consistency_level level,
                                       net::nanoseconds timeout) {
    object*& chosen = in_use_[random_.below(in_use_.size())];
    if (chosen->items.size() == items_per_object) {
        chosen = &create(chosen->kind);
    }
    const std::uint64_t action = random_.below(20);
    if (action == 0) {
        return lease(from, level, timeout);
    }
    if (action >= 13) {
        const object& wanted = action % 2 == 0 ? *chosen : objects_[random_.below(objects_.size())];
        return check_read(from, wanted, action > 14, timeout);
    }
    // Counters are reset less often, so that they have shares to fold.
    const bool removes = action <= (chosen->kind == object_kind::set ? 5U : 2U);
    return removes ? remove(from, *chosen, level, timeout) : add(from, *chosen, level, timeout);
}

net::task<> shards_ledger::demand(client from, std::uint32_t shard) {
    object& made = create(object_kind::set);
    while (from.machine->placed->space.shard_of(made.key) != shard) {
        made.key += std::to_string(random_.below(10));
        made.key.resize(made.key.size() < 40 ? made.key.size() : 20);
    }
    const std::chrono::seconds timeout(3);
    const replication::consistency_level level = replication::consistency_level::majority.durable();
    const bool is_written = co_await add(from, made, level, timeout);
    const bool is_read = co_await check_read(from, made, true, timeout);
    if (!is_written || !is_read) {
        fail(fmt::format("node {} cannot {} shard {}, although a majority of its copies is open and linked",
                         from.machine->options.id, is_written ? "read" : "write", shard));
    }
}

shards_ledger::promise shards_ledger::promise_of(moment began, replication::consistency_level level,
                                                 const replication::acknowledgements& found) {
    return {began, now(), level.depends_on_members() || majority_ == 1, found.nodes};
}

net::task<bool> shards_ledger::add(client from, object& to, replication::consistency_level level,
                                   net::nanoseconds timeout) {
    replication::keyspace& space = from.machine->placed->space;
    const std::size_t index = to.items.size();
    item& added = to.items.emplace_back();
    std::optional<replication::expiry> ends;
    if (to.kind == object_kind::lease) {
        ends = replication::expiry::after(std::chrono::milliseconds(random_.between(100, 2'000)));
        added.may_be_gone = added.must_expire = true;
    }
    const moment began = now();
    replication::result<replication::acknowledgements> result;
    if (to.is_counter()) {
        const std::int64_t amount = std::int64_t{1} << (2 * index);
        result =
            co_await space.update(from.increment, to.key, amount, replication::call_options(level, timeout));
    } else {
        const std::string element = std::to_string(index);
        const replication::call_options options(level, timeout);
        auto write = ends ? space.update(from.add, to.key, element, *ends, options)
                          : space.update(from.add, to.key, element, options);
        result = co_await std::move(write);
    }
    added.is_rejected = result.outcome == replication::outcome::rejected;
    if (result) {
        added.added = promise_of(began, level, result.value);
    }
    from.machine->note(fmt::format("item {} of {} in shard {}: {}", index, to.key, space.shard_of(to.key),
                                   result ? to_string(result.value) : result.reason));
    co_return result.is_ok();
}

net::task<bool> shards_ledger::lease(client from, replication::consistency_level level,
                                     net::nanoseconds timeout) {
    object& made = create(object_kind::lease);
    const bool is_durable = co_await add(from, made, level, timeout);
    if (!is_durable || random_.below(2) == 0) {
        co_return is_durable;
    }
    const std::chrono::milliseconds pause(random_.below(500));
    co_await net::sleep_for(pause);
    item& only = made.items.front();
    only.must_expire = false;
    replication::keyspace& space = from.machine->placed->space;
    // A renewal may be lost if only a node that is then removed has seen it.
    level = replication::consistency_level::majority.durable();
    const replication::result<bool> renewed =
        co_await space.persist<element_set>(made.key, replication::call_options(level, timeout));
    // So it may if those nodes lose their disks.
    only.may_be_gone = !renewed || !renewed.value || space.options().factor == 1;
    from.machine->note(fmt::format("{} is renewed: {}", made.key, !only.may_be_gone));
    co_return renewed.is_ok();
}

net::task<bool> shards_ledger::remove(client from, object& target, replication::consistency_level level,
                                      net::nanoseconds timeout) {
    const std::vector<std::byte> argument = crdt::encode(std::uint64_t{removals_.size()});
    const moment began = now();
    const bool takes_all = target.is_counter() || random_.below(3) == 0;
    const removal& made = removals_.emplace_back(removal{&target, takes_all});
    replication::keyspace& space = from.machine->placed->space;
    const replication::raw_options usual;
    const auto result = co_await replication::unstable::raw(space).call_raw(
        from.remove, replication::operation_kind::shrink, target.key, argument, level, timeout, usual);
    if (result) {
        from.machine->note(fmt::format("the removal of {} from {} is durable", made.found, target.key));
        for (const std::size_t index : made.found) {
            target.items.at(index).removed = promise_of(began, level, result.value.acknowledged);
        }
    }
    co_return result.is_ok();
}

void shards_ledger::apply(removal& wanted, replication::object_store& objects) {
    object& target = *wanted.from;
    content found = read(objects, target);
    if (found.empty()) {
        return;
    }
    if (wanted.takes_all) {
        objects.remove(find(objects, target)->index());
    } else {
        found = {*std::next(found.begin(), static_cast<std::ptrdiff_t>(random_.below(found.size())))};
        objects.change<stored_set>(target.key, [&](stored_set& state, const crdt::replica_id& self) {
            return state.change(self, 0, [&](element_set& set) {
                return set.remove(self, std::to_string(found.begin()->first));
            });
        });
    }
    for (const auto& [index, count] : found) {
        wanted.found.push_back(index);
        target.items.at(index).may_be_gone = true;
    }
}

// --- Reads, listings and backups.

net::task<bool> shards_ledger::check_read(client from, const object& wanted, bool is_majority,
                                          net::nanoseconds timeout) {
    using replication::consistency_level;
    replication::keyspace& space = from.machine->placed->space;
    const consistency_level level = is_majority ? consistency_level::majority : consistency_level::local;
    const expectation expected{fmt::format("a read of node {}", from.machine->options.id),
                               is_majority ? now() : 0};
    replication::result<content> found;
    if (wanted.is_counter()) {
        const auto counter =
            co_await space.read<replication::counter>(wanted.key, replication::call_options(level, timeout));
        found = {counter, content_of(counter.value)};
    } else {
        const auto set =
            co_await space.read<element_set>(wanted.key, replication::call_options(level, timeout));
        found = {set, content_of(set.value)};
    }
    from.machine->note(fmt::format("reads {} in shard {}: {}", wanted.key, space.shard_of(wanted.key),
                                   found ? fmt::format("{}", found.value) : found.reason));
    if (found) {
        judge(wanted, found.value, expected);
    }
    co_return found.is_ok();
}

net::task<bool> shards_ledger::list(client from) {
    const expectation expected{"a listing", now()};
    const replication::consistency_level level = replication::consistency_level::majority;
    const std::chrono::milliseconds timeout(500);
    const std::string prefix = "set:";
    const std::optional<std::string> start;
    const auto page = co_await from.machine->placed->space.list<element_set>(
        prefix, start, 100'000, replication::call_options(level, timeout));
    if (!page) {
        co_return false;
    }
    if (std::ranges::adjacent_find(page.value.keys, std::greater_equal()) != page.value.keys.end()) {
        fail(fmt::format("a listing of node {} does not ascend", from.machine->options.id));
    }
    for (const object& each : objects_) {
        for (std::size_t index = 0; each.kind == object_kind::set && index < each.items.size(); ++index) {
            if (std::ranges::count(page.value.keys, each.key) == 0 && must_have(each, index, expected)) {
                fail(fmt::format("a listing of node {} lacks {}", from.machine->options.id, each.key));
            }
        }
    }
    co_return true;
}

net::task<bool> shards_ledger::back_up(client from) {
    const moment began = now();
    std::string error = co_await replication::failure_of(save_shards(**from.machine));
    if (error.empty()) {
        error = co_await replication::failure_of(check_backup(from, began));
    }
    from.machine->note("backup: " + (error.empty() ? "done" : error));
    co_return error.empty();
}

net::task<> shards_ledger::check_backup(client from, moment began) {
    net::file opened = co_await net::file::open(shards_backup_path);
    const auto file = std::make_shared<const net::file>(std::move(opened));
    const replication::detail::backup_index index = co_await replication::detail::read_backup_index(*file);
    replication::node& node = **from.machine;
    replication::object_store saved(replication::unstable::objects(node).types(), node.self());
    for (const auto& each : index.shards) {
        replication::detail::section_reader in(file, each.second.pieces);
        for (;;) {
            const std::vector<std::byte> chunk = co_await in.next_chunk();
            if (chunk.empty()) {
                break;
            }
            replication::detail::import_chunk(saved, chunk);
        }
    }
    const expectation expected{fmt::format("a backup of node {}", from.machine->options.id), began};
    for (const object& each : objects_) {
        judge(each, read(saved, each), expected);
    }
}

// --- The judge.

std::list<shards_ledger::loss>::iterator shards_ledger::add_loss(node_id node, bool is_checked) {
    return losses_.insert(losses_.end(), {node, now(), is_checked});
}

void shards_ledger::fail(std::string reason) {
    if (failure_.empty()) {
        failure_ = std::move(reason);
    }
}

shards_ledger::content shards_ledger::content_of(const element_set& set) {
    content found;
    for (const std::string& element : set) {
        found[std::stoul(element)] = 1;
    }
    return found;
}

shards_ledger::content shards_ledger::content_of(const replication::counter& counter) {
    content found;
    for (std::size_t index = 0; index < 2 * items_per_object; ++index) {
        if (const std::int64_t digit = (counter.value() >> (2 * index)) & 3) {
            found[index] = digit;
        }
    }
    return found;
}

const replication::stored_object* shards_ledger::find(const replication::object_store& objects,
                                                      const object& wanted) {
    const replication::type_registry& types = objects.types();
    return objects.find_object(wanted.is_counter() ? types.at<stored_counter>() : types.at<stored_set>(),
                               wanted.key);
}

shards_ledger::content shards_ledger::read(const replication::object_store& objects, const object& wanted) {
    return wanted.is_counter() ? content_of(objects.read<stored_counter>(wanted.key).value())
                               : content_of(objects.read<stored_set>(wanted.key).value());
}

shards_ledger::content shards_ledger::read_here(const replication::keyspace& space, const object& wanted) {
    if (wanted.is_counter()) {
        const auto* const counter = space.find_here<replication::counter>(wanted.key);
        return counter != nullptr ? content_of(*counter) : content();
    }
    const auto* const set = space.find_here<element_set>(wanted.key);
    return set != nullptr ? content_of(*set) : content();
}

std::string shards_ledger::find_unfinished(const std::vector<replication::keyspace*>& members) const {
    for (const object& each : objects_) {
        const auto describe = [&](const char* fault) {
            return fmt::format("{} in shard {} {}", each.key, members.front()->shard_of(each.key), fault);
        };
        std::vector<content> copies;
        for (replication::keyspace* const space : members) {
            const replication::object_store* const objects = served_objects(*space, each.key);
            if (objects == nullptr) {
                continue;
            }
            copies.push_back(read(*objects, each));
            if (copies.back() != copies.front()) {
                return describe("differs between its replicas");
            }
            const replication::stored_object* const found = find(*objects, each);
            if (found != nullptr && found->is_removed()) {
                return describe("is removed, but is not collected");
            }
            if (found != nullptr && found->deadline() != stored_set::never) {
                return describe("does not expire");
            }
        }
        if (copies.size() != std::min<std::size_t>(members.front()->options().factor, members.size())) {
            return describe("has the wrong number of replicas");
        }
    }
    return {};
}

bool shards_ledger::may_be_lost(const promise& given) const {
    std::set<node_id> lost;
    return std::ranges::any_of(losses_, [&](const loss& each) {
        if (each.time < given.began) {
            return false;
        }
        lost.insert(each.node);
        return !given.is_majority || (lost.size() >= majority_ && !each.is_checked);
    });
}

bool shards_ledger::is_kept(const object& in, std::size_t index) const {
    const promise& given = *in.items[index].added;
    return std::ranges::any_of(given.disks, [&](node_id node) {
        if (std::ranges::any_of(
                losses_, [&](const loss& each) { return each.node == node && each.time > given.began; })) {
            return false;
        }
        if (const placed_machine& machine = *machines_.at(node); machine.is_running()) {
            return read_here(machine.placed->space, in).contains(index);
        }
        const auto& seen = last_seen_.at(node);
        return seen.contains(in.key) && seen.at(in.key).contains(index);
    });
}

bool shards_ledger::must_have(const object& in, std::size_t index, const expectation& expected) const {
    const item& each = in.items[index];
    // A lease can look expired to a replica that its renewal has not reached yet.
    const bool is_due =
        each.added && (expected.is_final || (each.added->is_majority && each.added->made < expected.since &&
                                             in.kind != object_kind::lease));
    return is_due && !each.may_be_gone &&
           (!may_be_lost(*each.added) || (in.kind != object_kind::lease && is_kept(in, index)));
}

void shards_ledger::judge(const object& wanted, content found, const expectation& expected) {
    for (std::size_t index = 0; index < wanted.items.size(); ++index) {
        const item& promised = wanted.items[index];
        const auto report = [&](const char* fault) {
            const std::uint32_t shard = machines_.begin()->second->layout.shards;
            fail(fmt::format("in {}, item {} of {} in shard {} {}", expected.source, index, wanted.key,
                             replication::shard_of(wanted.key, shard), fault));
        };
        const std::optional<promise>& removed = promised.removed;
        if (found[index] == 0 && must_have(wanted, index, expected)) {
            report("is missing, although it was confirmed");
        } else if (found[index] > 0 && promised.is_rejected) {
            report("was rejected, but is applied");
        } else if (found[index] > 0 && removed && !may_be_lost(*removed) &&
                   (expected.is_final || (removed->is_majority && removed->made < expected.since))) {
            report("was removed, and has returned");
        } else if (found[index] > 0 && promised.must_expire && expected.is_final) {
            report("has expired, and has returned");
        } else if (found[index] > 1) {
            report("counts twice");
        }
    }
}

void shards_ledger::judge_copies(replication::keyspace& space, moment since) {
    for (const object& each : objects_) {
        if (const replication::object_store* const objects = served_objects(space, each.key)) {
            judge(each, read(*objects, each), {"a copy that has started empty", since});
        }
    }
}

void shards_ledger::judge_end(replication::keyspace& space) {
    for (const object& each : objects_) {
        if (const replication::object_store* const objects = served_objects(space, each.key)) {
            judge(each, read(*objects, each), {.source = "the end", .is_final = true});
        }
    }
}

} // namespace phoenix::simulation
