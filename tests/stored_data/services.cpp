#include "services.hpp"

#include <phoenix/net/sleep.hpp>

#include "show.hpp"

#include <chrono>

namespace warehouse {

namespace {

using namespace phoenix::replication;
using namespace std::chrono_literals;
using std::string;

constexpr auto patience = 60s;
constexpr call_options on_most_disks(consistency_level::majority.durable(), patience);
constexpr call_options from_most(consistency_level::majority, 5s);

/// The number of counters in each generation of the keyspace. It is enough to fill all shards.
constexpr int placed_counters = 24;

string counter_key(const string& generation, int index) {
    return generation + "placed " + std::to_string(index);
}

} // namespace

std::vector<std::byte> ledger::apply(const raft::command& command) {
    if (auto entry = crdt::decode<string>(command.data); !entry.starts_with(' ')) {
        entries.push_back(std::move(entry));
    }
    return {};
}

services::services(node& node)
    : node_(&node), stock_(&node.open_keyspace({.name = "stock", .shards = 8, .factor = 2})),
      add_(
          stock_->define<counter, std::int64_t>("add", [](auto sum, std::int64_t by) { sum.increment(by); })),
      put_(stock_->define<value<article>, article>("put",
                                                   [](auto held, const article& next) { held.set(next); })),
      settings_(node.open_kv("settings")), ledger_group_(node.open_group("ledger", ledger_)),
      operations_(&node.open_causal<pure_store>()) {}

net::task<> services::write_alone(turn now) {
    const string key = now.generation + "pure";
    operations_->open<crdt::pure_set<string>>(key)
        .publish(crdt::set_operations<string>::add{now.word()})
        .throw_if_failed();
    operations_->open<crdt::pure_counter>(key)
        .publish(crdt::counter_operations::increment{now.number})
        .throw_if_failed();
    if (now.kind == step::change) {
        operations_->open<crdt::pure_set<string>>(key)
            .publish(crdt::set_operations<string>::remove{"word1"})
            .throw_if_failed();
        co_return; // keeps the concurrent writes below
    }
    operations_->open<crdt::pure_register<string>>(key)
        .publish(crdt::register_operations<string>::set{now.word()})
        .throw_if_failed();

    agents::agent<clerk> one = node_->open_agent<clerk>(now.generation);
    co_await or_throw(one.last.set(now.word()));
    co_await or_throw(one.first.set(now.word()));
    co_await or_throw(one.summed.update([&](crdt::conflict::value& sum) {
        const std::int64_t* const before = sum.as<std::int64_t>();
        sum = crdt::conflict::value((before != nullptr ? *before : 0) + now.number);
    }));
    if (now.kind == step::fill) {
        co_await or_throw(one.disputed.set(now.word()));
    } else if (const auto open = co_await or_throw(one.disputed.conflict())) {
        co_await or_throw(one.disputed.resolve(*open, now.word()));
    }
}

net::task<> services::write_together(turn now) {
    co_await write_keyspace(now);
    co_await write_kv(now);
    co_await write_agent(now);
    co_await or_throw(ledger_group_.propose(crdt::encode(now.generation + now.word()), patience));
}

net::task<> services::write_keyspace(turn now) {
    for (int index = 0; index < placed_counters; ++index) {
        const string key = counter_key(now.generation, index);
        if (now.kind == step::change && index % 4 == 0) {
            co_await or_throw(stock_->remove<counter>(key, on_most_disks));
        } else if (now.kind == step::change && index % 4 == 1) {
            co_await or_throw(stock_->expire_at<counter>(key, far_deadline + index, on_most_disks));
        } else {
            co_await or_throw(stock_->update(add_, key, (100 * index) + now.number, on_most_disks));
        }
    }
    co_await or_throw(
        stock_->update(put_, now.generation + now.word(), article::sample(now.number), on_most_disks));
}

net::task<> services::write_kv(turn now) {
    const string& prefix = now.generation;
    constexpr auto century = std::chrono::days(36'500) + 12h;
    co_await or_throw(settings_.add(prefix + "sum", now.number, patience));
    raft::kv::transaction steps;
    steps.put(prefix + now.word(), string("\0\xff", 2));
    if (now.kind == step::fill) {
        const auto granted = co_await or_throw(settings_.grant(century, patience));
        steps.put(prefix + "leased", "held", granted.lease)
            .put(prefix + "empty", "")
            .put(prefix + "removed", "gone");
    } else if (now.kind == step::change) {
        steps.remove(prefix + "removed").put(prefix + "timed", "ends", expiry::after(century));
    } else {
        // This removes the leased key, and passes a lock on to its waiter.
        for (const raft::kv::item& item : (co_await or_throw(settings_.list(prefix))).items) {
            if (item.lease) {
                co_await or_throw(settings_.revoke(*item.lease, patience));
            }
        }
    }
    co_await or_throw(settings_.commit(steps, patience));
}

net::task<> services::write_agent(turn now) {
    agents::agent<clerk> one = node_->open_agent<clerk>(now.generation);
    const auto count = [&](auto sum) {
        sum.increment(now.number);
    };
    co_await or_throw(one.served.update(count, on_most_disks));
    co_await or_throw(one.refunds.update(count, patience));
    co_await or_throw(one.audit.update([&](auto log) { log.append(now.word()); }, on_most_disks));
    const auto rename = [&](supplier& known) {
        known.full_name += now.word();
    };
    co_await or_throw(one.contact.update(rename, on_most_disks));
    co_await or_throw(one.contract.update(rename, patience));
    if (now.kind == step::fill) {
        co_await or_throw(one.expired.set(now.word(), on_most_disks));
    } else if (now.kind == step::change) {
        co_await or_throw(one.expired.expire_after(1us, on_most_disks));
    }
}

net::task<> services::hold_lock(turn now) {
    const auto hold = [](const raft::kv::held_lock&) -> net::task<> {
        co_await net::sleep_for(24h);
    };
    co_await or_throw(settings_.with_lock(now.generation + "lock", now.word(), 24h, hold));
}

net::task<> services::pad() {
    const string filler(20'000, ' ');
    co_await or_throw(ledger_group_.propose(crdt::encode(filler), patience));
    co_await or_throw(settings_.put("padding", filler, call_options(patience)));
    for (int index = 0; index < placed_counters; ++index) {
        const string key = "padding " + std::to_string(index);
        article large;
        large.name = filler;
        co_await or_throw(stock_->update(put_, key, large, on_most_disks));
        agents::agent<clerk> idle = node_->open_agent<clerk>(key);
        co_await or_throw(idle.contact.set(supplier{filler, 0}, on_most_disks));
        co_await or_throw(idle.expired.set(filler, on_most_disks));
    }
    co_await or_throw(node_->open_agent<clerk>("padding").contract.set(supplier{filler, 0}, patience));
}

net::task<string> services::list(string generation) {
    string listing;
    co_await list_keyspace(generation, listing);
    co_await list_kv(generation, listing);
    co_await list_agent(generation, listing);

    co_await or_throw(ledger_group_.catch_up());
    add_line(listing, "ledger", ledger_->entries);
    const string key = generation + "pure";
    add_line(listing, key + "_set", operations_->open<crdt::pure_set<string>>(key).value());
    add_line(listing, key + "_counter", operations_->open<crdt::pure_counter>(key).value());
    listing += key + "_register = " +
               show_range(operations_->open<crdt::pure_register<string>>(key).value(), false) + '\n';
    co_return listing;
}

net::task<> services::list_keyspace(string generation, string& listing) {
    const key_page counters =
        co_await or_throw(stock_->list<counter>(generation, std::nullopt, 1000, from_most));
    for (const string& key : counters.keys) {
        add_line(listing, key, co_await or_throw(stock_->read<counter>(key, from_most)));
        add_line(listing, key + " deadline", co_await or_throw(stock_->deadline<counter>(key, from_most)));
    }
    const key_page articles =
        co_await or_throw(stock_->list<value<article>>(generation, std::nullopt, 1000, from_most));
    for (const string& key : articles.keys) {
        add_line(listing, key + " placed", co_await or_throw(stock_->read<value<article>>(key, from_most)));
    }
}

net::task<> services::list_kv(string generation, string& listing) {
    const raft::kv::page listed = co_await or_throw(settings_.list(std::move(generation)));
    for (const raft::kv::item& item : listed.items) {
        const string name = item.key + " in kv";
        add_line(listing, name, std::tuple(item.value, item.ttl.has_value(), item.lease.has_value()));
        add_line(listing, name + " revision", item.revision.value);
        if (item.ttl) {
            add_line(listing, name + " days", std::chrono::floor<std::chrono::days>(*item.ttl));
        }
    }
}

net::task<> services::list_agent(string generation, string& listing) {
    const agents::agent<clerk> one = node_->open_agent<clerk>(generation);
    const string name = generation + "clerk ";
    add_line(listing, name + "served", co_await or_throw(one.served.read(from_most)));
    add_line(listing, name + "contact", co_await or_throw(one.contact.read(from_most)));
    add_line(listing, name + "expired", co_await or_throw(one.expired.read(from_most)));
    add_line(listing, name + "audit", co_await or_throw(one.audit.read(from_most)));
    add_line(listing, name + "contract", co_await or_throw(one.contract.read()));
    add_line(listing, name + "refunds", co_await or_throw(one.refunds.read()));
    add_line(listing, name + "last", co_await or_throw(one.last.read()));
    add_line(listing, name + "first", co_await or_throw(one.first.read()));
    add_line(listing, name + "disputed", co_await or_throw(one.disputed.read()));
    const crdt::conflict::value summed = co_await or_throw(one.summed.read());
    add_line(listing, name + "summed", summed.as<std::int64_t>());
    if (const auto open = co_await or_throw(one.disputed.conflict())) {
        add_line(listing, name + "conflict", open->values);
    }
}

std::vector<raft::group> services::groups() const {
    return {settings_.group(), ledger_group_, node_->agents().group()};
}

} // namespace warehouse
