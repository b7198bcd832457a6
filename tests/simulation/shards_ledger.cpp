#include "shards_ledger.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/shard/shard.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <chrono>
#include <iterator>

namespace phoenix::simulation {

namespace {

using stored_set = crdt::expiring<shards_ledger::element_set>;
using stored_counter = crdt::expiring<replication::counter>;

/// A share with a huge total is not collected before its incarnation ends (crdt/core/share_table.hpp).
constexpr std::size_t items_per_object = 14;

/// Returns null unless the node serves the key's shard.
[[nodiscard]] const replication::object_store* served_objects(placement::keyspace& space,
                                                              const std::string& key) {
    const replication::detail::shard* const copy = space.serving_copy(space.shard_of(key));
    return copy != nullptr ? &copy->objects() : nullptr;
}

} // namespace

shards_ledger::shards_ledger(std::uint64_t seed) : random_(seed, "shards ledger") {
    for (std::uint64_t left = random_.between(2, 8); left > 0; --left) {
        in_use_.push_back(&create(object_kind::set));
        in_use_.push_back(&create(object_kind::counter));
    }
}

shards_ledger::object& shards_ledger::create(object_kind kind) {
    const char* const name = kind == object_kind::set     ? "set"
                             : kind == object_kind::lease ? "lease"
                                                          : "counter";
    return objects_.emplace_back(object{kind, fmt::format("{}:{}", name, objects_.size())});
}

// --- Requests.

shards_ledger::client shards_ledger::connect(placed_machine& machine) {
    placement::keyspace& space = machine.placed->space;
    return {&machine,
            space.define<element_set, std::string>(
                "add", [](auto set, const std::string& element) { set.add(element); }),
            space.define<replication::counter, std::int64_t>(
                "count", [](auto counter, std::int64_t amount) { counter.increment(amount); }),
            space.define_raw("remove", [this, &machine](const placement::operation_call& call) {
                removal& wanted = removals_.at(crdt::decode<std::uint64_t>(call.argument));
                apply(wanted, call.objects);
                machine.node->note(fmt::format("removes {} from {}", wanted.found, call.key));
                return placement::operation_effect();
            })};
}

net::task<bool> shards_ledger::request(client from, replication::consistency_level level,
                                       net::nanoseconds timeout) {
    object*& chosen = in_use_[random_.below(in_use_.size())];
    if (chosen->items.size() == items_per_object) {
        chosen = &create(chosen->kind);
    }
    const std::uint64_t action = random_.below(12);
    if (action == 0) {
        return lease(from, level, timeout);
    }
    // Counters are reset less often, so that they have shares to fold.
    const bool removes = action <= (chosen->kind == object_kind::set ? 4U : 1U);
    return removes ? remove(from, *chosen, level, timeout) : add(from, *chosen, level, timeout);
}

net::task<bool> shards_ledger::add(client from, object& to, replication::consistency_level level,
                                   net::nanoseconds timeout) {
    placement::keyspace& space = from.machine->placed->space;
    const std::size_t index = to.items.size();
    item& added = to.items.emplace_back();
    placement::request_options options;
    if (to.kind == object_kind::lease) {
        options.lifetime = std::chrono::milliseconds(random_.between(100, 2'000));
        added.may_be_gone = added.must_be_gone = true;
    }
    replication::result<replication::acknowledgements> result;
    if (to.kind == object_kind::counter) {
        const std::int64_t amount = std::int64_t{1} << (2 * index);
        result = co_await space.update(from.increment, to.key, amount, level, timeout);
    } else {
        const std::string element = std::to_string(index);
        result = co_await space.update(from.add, to.key, element, level, timeout, options);
    }
    added.is_rejected = result.outcome == replication::outcome::rejected;
    added.is_durable = result.is_ok();
    from.machine->node->note(fmt::format("item {} of {} in shard {}: {}", index, to.key,
                                         space.shard_of(to.key),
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
    only.must_be_gone = false;
    placement::keyspace& space = from.machine->placed->space;
    // A renewal may be lost if only a node that is then removed has seen it.
    level = replication::consistency_level::majority.durable();
    const replication::result<bool> renewed = co_await space.persist<element_set>(made.key, level, timeout);
    only.may_be_gone = !renewed || !renewed.value || space.options().factor == 1;
    from.machine->node->note(fmt::format("{} is renewed: {}", made.key, !only.may_be_gone));
    co_return renewed.is_ok();
}

net::task<bool> shards_ledger::remove(client from, object& target, replication::consistency_level level,
                                      net::nanoseconds timeout) {
    const std::vector<std::byte> argument = crdt::encode(std::uint64_t{removals_.size()});
    const bool takes_all = target.kind == object_kind::counter || random_.below(3) == 0;
    const removal& made = removals_.emplace_back(removal{&target, takes_all});
    placement::keyspace& space = from.machine->placed->space;
    const auto result = co_await space.call_raw(from.remove, placement::operation_kind::shrink, target.key,
                                                argument, level, timeout);
    if (result) {
        from.machine->node->note(fmt::format("the removal of {} from {} is durable", made.found, target.key));
        for (const std::size_t index : made.found) {
            target.items.at(index).must_be_gone = true;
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

// --- The judge.

const replication::stored_object* shards_ledger::find(const replication::object_store& objects,
                                                      const object& wanted) {
    const replication::type_registry& types = objects.types();
    return objects.find_object(wanted.kind == object_kind::counter ? types.at<stored_counter>()
                                                                   : types.at<stored_set>(),
                               wanted.key);
}

shards_ledger::content shards_ledger::read(const replication::object_store& objects, const object& wanted) {
    content found;
    if (wanted.kind != object_kind::counter) {
        for (const std::string& element : objects.read<stored_set>(wanted.key).value()) {
            found[std::stoul(element)] = 1;
        }
        return found;
    }
    const std::int64_t value = objects.read<stored_counter>(wanted.key).value().value();
    for (std::size_t index = 0; index < wanted.items.size(); ++index) {
        if (const std::int64_t digit = (value >> (2 * index)) & 3) {
            found[index] = digit;
        }
    }
    return found;
}

std::string shards_ledger::find_unfinished(const std::vector<placement::keyspace*>& members) const {
    for (const object& each : objects_) {
        const auto describe = [&](const char* fault) {
            return fmt::format("{} in shard {} {}", each.key, members.front()->shard_of(each.key), fault);
        };
        std::vector<content> copies;
        for (placement::keyspace* const space : members) {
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

std::string shards_ledger::judge(placement::keyspace& space) const {
    for (const object& each : objects_) {
        const replication::object_store* const objects = served_objects(space, each.key);
        if (objects == nullptr) {
            continue;
        }
        content found = read(*objects, each);
        for (std::size_t index = 0; index < each.items.size(); ++index) {
            const item& promised = each.items[index];
            const auto describe = [&](const char* fault) {
                return fmt::format("item {} of {} in shard {} {}", index, each.key, space.shard_of(each.key),
                                   fault);
            };
            if (found[index] == 0 && promised.is_durable && !promised.may_be_gone) {
                return describe("is lost, although it was durable");
            }
            if (found[index] > 0 && promised.is_rejected) {
                return describe("was rejected, but is applied");
            }
            if (found[index] > 0 && promised.must_be_gone) {
                return describe("was removed, and has returned");
            }
            if (found[index] > 1) {
                return describe("counts twice");
            }
        }
    }
    return {};
}

} // namespace phoenix::simulation
