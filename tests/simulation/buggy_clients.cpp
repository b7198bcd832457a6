#include "buggy_clients.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/presence.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/unstable.hpp>

#include "frame_bugs.hpp"

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

namespace phoenix::simulation {

using namespace std::chrono_literals;

struct buggy_agent {
    replication::agents::field<std::uint64_t> setting{replication::agents::policy::consensus};
    replication::agents::field<std::uint64_t> page{replication::agents::policy::cache};
};

namespace {

constexpr net::nanoseconds client_timeout = 1s;

} // namespace

replication::agents::schema buggy_process::schema() {
    replication::type_registry types;
    types.add<crdt::or_set<std::string>>("set");
    replication::agents::schema kinds(types);
    kinds.add<buggy_agent>("agent");
    return kinds;
}

buggy_process::buggy_process(net::loop& loop, replication::node& node, buggy_ledger& ledger)
    : loop_(loop), id_(node.self().node), ledger_(ledger),
      own_(ledger.sound.contains(id_) ? ledger.sound.at(id_) : unchecked_), node_(node),
      operations_(node_.open_causal<counter_store>()),
      space_(node_.open_keyspace({.name = "placed", .shards = 2})),
      add_(space_.define<text_set, std::string>(
          "add", [](auto set, const std::string& element) { set.add(element); })) {}

void buggy_process::start(net::scope& children) {
    const bool is_buggy = &own_ == &unchecked_;
    children.spawn(node_.run());
    children.spawn(repeat("objects", &buggy_process::use_objects, is_buggy ? 100ms : 300ms));
    children.spawn(repeat("consensus", &buggy_process::use_consensus, 700ms));
    children.spawn(repeat("the cache", &buggy_process::use_cache, 700ms));
    children.spawn(repeat("placement", &buggy_process::use_placement, 700ms));
    children.spawn(repeat("causal delivery", &buggy_process::use_causal_delivery, 700ms));
    children.spawn(repeat("presence", &buggy_process::use_presence, 1s));
    children.spawn(repeat("the channel", &buggy_process::use_channel, 700ms));
    children.spawn(keep_publishing());
    if (is_buggy) {
        children.spawn(repeat("repairs", &buggy_process::cause_repair, 1500ms));
    }
}

net::task<> buggy_process::repeat(std::string name, step next, net::nanoseconds pause) {
    client& self = clients_[name];
    for (;;) {
        const net::nanoseconds drawn = pause * static_cast<std::int64_t>(loop_.random() % 100) / 50;
        co_await net::sleep_for(drawn);
        const std::uint64_t round = ledger_.round;
        if (node_.is_loading() || (!ledger_.is_busy && self.round == round)) {
            continue;
        }
        try {
            net::task<std::string> call = (this->*next)();
            self.failure = co_await std::move(call);
        } catch (const std::system_error& e) {
            if (net::is_canceled(e.code())) {
                throw;
            }
            self.failure = e.what();
        }
        self.round = self.failure.empty() ? round : self.round;
    }
}

std::string buggy_process::key_of(std::uint64_t writer, std::uint64_t number) const {
    return std::string(ledger_.sound.contains(writer) ? sound_mark : "buggy") + std::to_string(writer) + "-" +
           std::to_string(number);
}

void buggy_process::change_object() {
    const std::string key = key_of(id_, loop_.random() % 6);
    auto object = node_.open<text_set>(key);
    ledger_.writers.insert(node_.self());
    if (loop_.random() % 4 == 0) {
        // A removal covers only the elements that this node has.
        const text_set seen = replication::unstable::objects(node_).read<text_set>(key);
        object.remove();
        std::erase_if(own_.objects[key], [&](const std::string& each) { return seen.contains(each); });
        return;
    }
    std::string element = std::to_string(++ledger_.last_value);
    element.append(loop_.random() % 4 == 0 ? loop_.random() % 2500 : 0, '.');
    object.update([&](auto set) { set.add(element); });
    own_.objects[key].insert(element);
}

net::task<std::string> buggy_process::use_objects() {
    replication::node& base = node_;
    if (loop_.random() % 4 == 0) {
        base.batch([&] {
            change_object();
            change_object();
        });
    } else {
        change_object();
    }
    const replication::consistency_level wanted =
        ledger_.is_busy ? replication::consistency_level::nodes(2) : replication::consistency_level::all;
    const replication::consistency_level durable = wanted.durable();
    const net::nanoseconds timeout = ledger_.is_busy ? 20ms : client_timeout;
    auto found = co_await base.write_barrier(replication::call_options(durable, timeout));
    if (found && !ledger_.is_busy) {
        found = co_await base.read_barrier(replication::call_options(wanted, timeout));
    }
    co_return found ? "" : to_string(found);
}

net::task<std::string> buggy_process::use_consensus() {
    // The check comes first, since a write would hide the loss of the previous one.
    auto agent = node_.open_agent<buggy_agent>(key_of(id_));
    const auto answer = co_await agent.setting.read(client_timeout);
    const std::uint64_t found = answer.value_or_throw();
    if (found < own_.agreed) {
        co_return "the acknowledged value " + std::to_string(own_.agreed) + " is lost";
    }
    const std::uint64_t value = ++ledger_.last_value;
    const auto done = co_await agent.setting.set(value, client_timeout);
    own_.agreed = done ? value : own_.agreed;
    co_return done ? "" : to_string(done);
}

net::task<std::string> buggy_process::use_cache() {
    // Shared keys cause revocations.
    auto agent =
        node_.open_agent<buggy_agent>(ledger_.is_busy ? std::to_string(loop_.random() % 3) : key_of(id_));
    const std::uint64_t value = ++ledger_.last_value;
    const auto done = co_await agent.page.set(value, client_timeout);
    const auto answer = co_await agent.page.read(client_timeout);
    const std::uint64_t found = answer.value_or_throw();
    co_return done&& found == value ? "" : "read " + std::to_string(found) + " after " + to_string(done);
}

net::task<std::string> buggy_process::use_placement() {
    const std::string key = key_of(id_, loop_.random() % 4);
    const std::string element = std::to_string(++ledger_.last_value);
    const auto done = co_await space_.update(
        add_, key, element,
        replication::call_options(replication::consistency_level::majority, client_timeout));
    // The reply of another holder may be a false acknowledgement.
    if (const auto* const here = space_.find_here<text_set>(key);
        done && here != nullptr && here->contains(element)) {
        own_.placed[key].insert(element);
    }
    co_return done.reason;
}

net::task<std::string> buggy_process::use_causal_delivery() {
    (void)operations_.open<crdt::pure_counter>(key_of(id_)).publish(crdt::counter_operations::increment{1});
    ++own_.published;
    co_return "";
}

net::task<std::string> buggy_process::use_channel() {
    // Each round has its own channel, since a relay can alter the name in a subscription unnoticed.
    if (const std::string name = std::to_string(ledger_.round); channel_ != name) {
        listening_ = node_.channels().subscribe(
            name, [this](const replication::channel_message& got) { heard_.emplace(got.payload); });
        // Only now, since a fenced node refuses the subscription, and must try again.
        channel_ = name;
    }
    for (const auto& each : ledger_.sound) {
        if (!heard_.contains(key_of(each.first, ledger_.round))) {
            co_return "no message of node " + std::to_string(each.first);
        }
    }
    co_return "";
}

net::task<> buggy_process::keep_publishing() {
    for (;;) {
        co_await net::sleep_for(300ms);
        node_.channels().publish(std::to_string(ledger_.round), key_of(id_, ledger_.round));
    }
}

net::task<std::string> buggy_process::use_presence() {
    const std::uint64_t value = ++ledger_.last_value;
    if (presence_entry_ == 0) {
        presence_entry_ = replication::unstable::rooms(node_)->join("room", crdt::encode(value));
    } else {
        replication::unstable::rooms(node_)->update(presence_entry_, crdt::encode(value));
    }
    own_.presence = value;
    co_return "";
}

net::task<std::string> buggy_process::cause_repair() {
    replication::object_store& objects = replication::unstable::objects(node_);
    text_set state;
    state.add(objects.self(), "unsent");
    ledger_.writers.insert(objects.self());
    objects.join_state(objects.types().at<text_set>().id(), key_of(id_, 10 + ++ledger_.last_value),
                       crdt::encode(state));
    node_.admin().repair_now();
    co_return "";
}

std::string buggy_process::find_missing(std::uint64_t writer, const buggy_ledger::writes& written) {
    const auto has_all = [](const text_set* found, const std::set<std::string>& wanted) {
        return std::ranges::all_of(
            wanted, [&](const std::string& each) { return found != nullptr && found->contains(each); });
    };
    for (const auto& [key, wanted] : written.objects) {
        const text_set& found = replication::unstable::objects(node_).read<text_set>(key);
        if (!has_all(&found, wanted) || found.size() != wanted.size()) {
            return (has_all(&found, wanted) ? "has removed elements in " : "lacks elements of ") + key;
        }
    }
    for (const auto& [key, wanted] : written.placed) {
        if (!has_all(space_.find_here<text_set>(key), wanted)) {
            return "lacks elements of the placed object " + key;
        }
    }
    if (operations_.open<crdt::pure_counter>(key_of(writer)).value() != written.published) {
        return "has not delivered each operation of node " + std::to_string(writer) + " once";
    }
    const auto entries = node_.open_presence<std::uint64_t>("room").entries();
    const bool is_present = std::ranges::any_of(entries, [&](const auto& each) {
        return each.owner.node == writer && each.value == written.presence;
    });
    return is_present ? "" : "lacks the presence entry of node " + std::to_string(writer);
}

std::size_t buggy_process::count_forged_tombstones() const {
    const replication::object_store& objects = replication::unstable::objects(node_);
    std::size_t count = 0;
    for (std::size_t index = 0; (index = objects.table().find_removed(index)) != replication::no_index;
         ++index) {
        const replication::stored_object& object = *objects.table().find_at(index);
        if (object.type().id() != objects.types().at<text_set>().id() ||
            object.key().starts_with(sound_mark)) {
            continue;
        }
        crdt::byte_writer state;
        object.write_state(state);
        bool is_forged = false;
        crdt::decode<text_set>(state.take())
            .context()
            .for_each_interval(
                [&](const crdt::replica_id& writer, std::uint64_t /*first*/, std::uint64_t /*last*/) {
                    is_forged = is_forged || !ledger_.writers.contains(writer);
                });
        count += is_forged ? 1 : 0;
    }
    return count;
}

std::string buggy_process::find_fault() {
    if (node_.is_loading()) {
        return "is loading";
    }
    for (const auto& [name, each] : clients_) {
        if (each.round != ledger_.round) {
            return "cannot use " + name + ": " + each.failure;
        }
    }
    for (const auto& [writer, written] : ledger_.sound) {
        if (std::string missing = find_missing(writer, written); !missing.empty()) {
            return missing;
        }
    }
    if (operations_.service().stable() != operations_.service().delivered()) {
        return "has operations that do not become stable";
    }
    const replication::node_status status = node_.status(replication::status_scope::brief);
    if (status.is_fenced || status.links.size() + 1 != ledger_.sound.size()) {
        return "is fenced, or lacks a link";
    }
    if (status.gc.removed_objects > count_forged_tombstones()) {
        return "forgets no removals, because of node " + std::to_string(status.gc.blocked_by);
    }
    const auto now_us = static_cast<std::uint64_t>(loop_.wall_now().time_since_epoch() / 1us);
    constexpr std::uint64_t tolerance_us = 120'000'000;
    const bool is_on_time =
        node_.stamp().wall_us < now_us + tolerance_us && now_us < status.cluster_time + tolerance_us;
    return is_on_time ? "" : "has a wrong time";
}

} // namespace phoenix::simulation
