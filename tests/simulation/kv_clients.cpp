#include "kv_clients.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include <algorithm>
#include <limits>
#include <system_error>
#include <utility>

namespace phoenix::simulation {

using namespace std::chrono_literals;
using replication::raft::testing::operation_kind;
using replication::raft::testing::register_operation;
namespace raft = replication::raft;

namespace {

/// The keys "r/N" are registers, "t/N" have a TTL or are erased, and "l/N" have a lease.
[[nodiscard]] std::string kv_key(char kind, std::uint64_t number) {
    return {kind, '/', static_cast<char>('0' + number % 3)};
}

[[nodiscard]] std::string draw_kv_prefix(net::loop& here) {
    constexpr std::array prefixes{"", "r/", "t/", "l", "r/1", "lock"};
    return prefixes.at(here.random() % prefixes.size());
}

} // namespace

class kv_clients::observed_machine final : public raft::kv_machine {
public:
    explicit observed_machine(kv_clients& owner) : kv_machine(owner.shape_.history_bytes), owner_(owner) {}

    [[nodiscard]] std::vector<std::byte> apply(const raft::command& next) override {
        std::vector<std::byte> reply = kv_machine::apply(next);
        owner_.blame(owner_.ledger_.record(*this, true));
        return reply;
    }

    void pass_time(std::chrono::microseconds time) override {
        kv_machine::pass_time(time);
        owner_.blame(owner_.ledger_.record(*this, false));
    }

private:
    kv_clients& owner_;
};

raft::group kv_clients::open(test_node& own) {
    process& made = processes_[own.options.id];
    made.machine = std::make_shared<observed_machine>(*this);
    return made.map.emplace(own->open_group("map", made.machine), made.machine).group();
}

void kv_clients::spawn(net::scope& children, test_node& own, raft::group /*group*/) {
    const process& made = processes_.at(own.options.id);
    children.spawn(use(*made.map, made.machine.get()));
    children.spawn(resolve(*made.map));
    children.spawn(watch(*made.map));
    children.spawn(subscribe(*made.map));
    children.spawn(contend(*made.map, own.options.id));
}

// --- Reads, transactions and leases.

net::task<> kv_clients::use(kv map, const raft::kv_machine* machine) {
    net::loop& here = co_await net::this_loop();
    while (is_running_) {
        const std::uint64_t luck = here.random() % 16;
        if (luck < 4) {
            co_await read(map, here.random() % registers, luck == 0);
        } else if (luck < 7) {
            co_await use_lease(map, here.random());
        } else {
            open_request next = draw_request(here, *machine);
            co_await commit(map, std::move(next));
        }
        co_await net::sleep_for(1ns + 1us * (here.random() % 50'000));
    }
}

void kv_clients::note_revision(log_index revision, log_index floor) {
    if (revision < floor) {
        blame("a result has revision " + std::to_string(revision.value) +
              ", but one before its request had " + std::to_string(floor.value));
    }
    completed_ = std::max(completed_, revision);
    ++operations_;
}

net::task<> kv_clients::read(kv map, std::size_t index, bool is_local) {
    const std::uint64_t began = now();
    const log_index floor = completed_;
    const std::string key = kv_key('r', index);
    const auto level =
        is_local ? replication::consistency_level::local : replication::consistency_level::majority;
    const auto got =
        co_await map.read(key, replication::call_options(level, patience_with(map.group(), 500ms)));
    if (!got) {
        co_return;
    }
    const std::optional<kv::item>& found = got.value.found;
    kv_ledger::state copy;
    if (found) {
        copy[key] = {found->value, found->revision};
    }
    if (const std::string wrong = ledger_.check_copy(copy, key, got.value.watch_from.previous());
        !wrong.empty()) {
        blame("a read " + wrong);
    }
    if (!is_local) {
        note_revision(got.value.watch_from.previous(), floor);
        histories_[index].push_back(
            {began, now(), operation_kind::read, found ? std::stoull(found->value) : 0});
    }
}

kv_clients::open_request kv_clients::draw_request(net::loop& here, const raft::kv_machine& machine) {
    open_request made{{}, completed_.next()};
    kv_ledger::request& sent = made.sent;
    const std::uint64_t luck = here.random();
    for (std::size_t index = 0; index < registers; ++index) {
        const std::uint64_t use = here.random() % 4;
        if (use >= 2) {
            continue;
        }
        const std::string key = kv_key('r', index);
        register_operation noted{now(), 0, operation_kind::write, ++last_value_};
        if (use == 0) {
            const raft::kv_value* const present = machine.find(key);
            sent.conditions.emplace_back(key, machine.revision(key));
            noted.kind = operation_kind::swap;
            noted.expected = present != nullptr ? std::stoull(present->text) : 0;
        }
        sent.reads.push_back(key);
        sent.writes.push_back({key, std::to_string(noted.value)});
        made.operations.emplace_back(index, histories_[index].size());
        histories_[index].push_back(noted);
    }
    const std::string value = std::to_string(++last_value_);
    if (luck % 4 == 0 && !leases_.empty()) {
        const lease_id lease =
            leases_[leases_.size() - 1 - here.random() % std::min<std::size_t>(leases_.size(), 3)];
        sent.writes.push_back({kv_key('l', here.random()), value, std::nullopt, lease});
        sent.writes.push_back({kv_key('l', here.random()), value, std::nullopt, lease});
    } else if (luck % 8 == 1) {
        sent.writes.push_back({kv_key('t', here.random())});
    } else if (luck % 128 == 2) {
        sent.writes.push_back({"lock"});
    } else if (luck % 32 == 3) {
        sent.writes.push_back({"filler", value + std::string(shape_.filler_bytes, 'x')});
    } else if (luck % 2 == 1 || sent.writes.empty()) {
        sent.writes.push_back({kv_key('t', here.random()), value, 1ms * (1 + here.random() % 300)});
    }
    return made;
}

net::task<> kv_clients::commit(kv map, open_request next) {
    // Short timeouts cause many unknown outcomes.
    const net::nanoseconds timeout = last_value_ % 4 == 0 ? 1ms : patience_with(map.group(), 1s);
    const write_result found = co_await map.commit(next.sent.to_transaction(), timeout);
    record(std::move(next), found);
}

net::task<> kv_clients::resolve(kv map) {
    net::loop& here = co_await net::this_loop();
    while (is_running_) {
        if (!open_.empty()) {
            open_request next = std::move(open_.back());
            open_.pop_back();
            const write_result found = co_await map.resolve(next.id, patience_with(map.group(), 300ms));
            record(std::move(next), found);
        }
        co_await net::sleep_for(1ms + 1us * (here.random() % 150'000));
    }
}

void kv_clients::record(open_request which, const write_result& found) {
    if (found.outcome == replication::outcome::unknown) {
        if (found.error != replication::errc::outcome_expired) {
            which.id = found.value.id;
            open_.push_back(std::move(which));
        }
        return;
    }
    const bool was_evaluated = found || found.error == replication::errc::conflict;
    if (was_evaluated) {
        note_revision(found.value.revision, which.floor);
        blame(ledger_.check(which.sent, found));
    }
    for (std::size_t number = 0; number < which.operations.size(); ++number) {
        register_operation& done =
            histories_[which.operations[number].first][which.operations[number].second];
        if (found) {
            done.end = now();
            done.has_swapped = true;
        } else if (was_evaluated && number < found.value.items.size()) {
            const std::string& value = found.value.items[number].value;
            done = {done.begin, now(), operation_kind::read, value.empty() ? 0 : std::stoull(value)};
        } else {
            // A rejected write must have no effect, so any read of its value fails the check.
            done = {done.begin, 0, operation_kind::read, 0};
        }
    }
}

net::task<> kv_clients::use_lease(kv map, std::uint64_t luck) {
    const log_index floor = completed_.next();
    if (leases_.empty() || luck % 4 == 0) {
        const write_result granted = co_await map.grant(shape_.lease / 2, 1s);
        if (granted) {
            note_revision(granted.value.revision, floor);
            ledger_.note_grant(granted.value.lease, granted.value.revision, shape_.lease / 2);
            leases_.push_back(granted.value.lease);
        }
        co_return;
    }
    const lease_id lease = leases_[leases_.size() - 1 - luck / 8 % std::min<std::size_t>(leases_.size(), 3)];
    if (luck % 8 == 1) {
        ledger_.note_revocation(lease);
        const write_result revoked = co_await map.revoke(lease, 1s);
        if (revoked) {
            note_revision(revoked.value.revision, floor);
            ledger_.note_renewal(lease, revoked.value.revision, false);
        }
        co_return;
    }
    const write_result renewed = co_await map.renew(lease, 1s);
    if (renewed || renewed.error == replication::errc::conflict) {
        note_revision(renewed.value.revision, floor);
        ledger_.note_renewal(lease, renewed.value.revision, renewed.is_ok());
    }
}

// --- Events.

void kv_clients::apply_event(follower& own, const kv::event& next) {
    if (!next.key.starts_with(own.prefix) ||
        own.copy.contains(next.key) == (next.kind == replication::change_kind::added)) {
        blame("the event of " + next.key + " at revision " + std::to_string(next.revision.value) +
              " does not fit the earlier ones");
    }
    if (next.kind == replication::change_kind::added || next.kind == replication::change_kind::changed) {
        own.copy[next.key] = {next.value, next.revision};
    } else {
        own.copy.erase(next.key);
    }
    own.seen = std::max(own.seen, next.revision);
}

void kv_clients::take_watched(follower& own, log_index from, std::span<const kv::event> events) {
    for (std::size_t at = 0; at < events.size(); ++at) {
        const log_index revision = events[at].revision;
        std::string wrong =
            revision < from ? "has gone back" : ledger_.check_quiet(own.prefix, from, revision);
        apply_event(own, events[at]);
        if (wrong.empty() && (at + 1 == events.size() || events[at + 1].revision != revision)) {
            wrong = ledger_.check_copy(own.copy, own.prefix, revision);
            from = revision.next();
        }
        if (!wrong.empty()) {
            blame("a watcher " + wrong);
        }
    }
}

net::task<> kv_clients::watch(kv map) {
    net::loop& here = co_await net::this_loop();
    const auto own = followers_.insert(followers_.end(), {draw_kv_prefix(here)});
    const replication::scope_exit at_end([&] { followers_.erase(own); });
    for (;;) {
        co_await net::sleep_for(20ms);
        const auto listed =
            co_await map.list(own->prefix, std::nullopt, 100, replication::consistency_level::local);
        if (!listed) {
            continue;
        }
        // Some watchers begin in the past, or with changes that this node has yet to apply.
        log_index from = listed.value.watch_from;
        if (here.random() % 2 == 0) {
            from = log_index(completed_.value + 1 - std::min(completed_.value, here.random() % 20));
        }
        own->copy = ledger_.part_at(own->prefix, from.previous());
        own->is_loaded = true;
        kv::watcher changes = map.watch_prefix(own->prefix, from);
        try {
            for (;;) {
                // A wait that loses a race must leave its events for the next one.
                const net::nanoseconds patience = 1ms * (here.random() % 50);
                const auto first = co_await net::when_any(changes.next(), net::sleep_for(patience));
                if (first.index() != 0) {
                    continue;
                }
                const std::vector<kv::event>& events = std::get<0>(first);
                take_watched(*own, from, events);
                from = events.at(events.size() - 1).revision.next();
                if (here.random() % 16 == 0) {
                    co_await net::sleep_for(1ms * (here.random() % 500));
                    changes =
                        here.random() % 2 == 0 ? changes : map.watch_prefix(own->prefix, changes.position());
                }
            }
        } catch (const std::system_error& e) {
            replication::rethrow_if_canceled(e);
        }
    }
}

void kv_clients::take_reported(follower& own, std::span<const kv::event> events) {
    if (own.is_loaded &&
        (events.front().revision <= own.seen || !std::ranges::is_sorted(events, {}, &kv::event::revision))) {
        blame("a subscriber has gone back from revision " + std::to_string(own.seen.value));
    }
    for (const kv::event& each : events) {
        apply_event(own, each);
    }
    if (own.is_loaded && !ledger_.has_had(own.copy, own.prefix, own.seen)) {
        blame("a subscriber has a state that the kv never had, at revision " +
              std::to_string(own.seen.value));
    }
}

net::task<> kv_clients::subscribe(kv map) {
    net::loop& here = co_await net::this_loop();
    for (;;) {
        const auto own = followers_.insert(followers_.end(), {draw_kv_prefix(here)});
        const replication::scope_exit at_end([&] { followers_.erase(own); });
        const auto on_loaded = [this, own] {
            if (std::exchange(own->is_loaded, true) || !ledger_.has_had(own->copy, own->prefix, own->seen)) {
                blame("a subscriber has loaded twice, or a state that the kv never had");
            }
        };
        const replication::subscription following = map.on_change_prefix(
            own->prefix, [this, own](std::span<const kv::event> events) { take_reported(*own, events); },
            on_loaded);
        do {
            co_await net::sleep_for(1ms * (here.random() % 20'000));
        } while (!is_running_);
    }
}

// --- The lock.

net::task<> kv_clients::contend(kv map, node_id node) {
    net::loop& here = co_await net::this_loop();
    const auto work = [this, map, node](const kv::held_lock& held) {
        return hold(map, node, &held);
    };
    // After stop(), the nodes go on competing until each has had its turn.
    while (served_.size() < processes_.size()) {
        const net::nanoseconds patience =
            is_running_ && here.random() % 4 == 0 ? 1ms * (here.random() % 500) : 1h;
        co_await net::when_any(map.with_lock("lock", std::to_string(node), shape_.lease, work),
                               net::sleep_for(patience));
    }
}

net::task<> kv_clients::hold(kv map, node_id node, const kv::held_lock* held) {
    net::loop& here = co_await net::this_loop();
    const log_index number = held->fencing_number();
    if (std::exchange(last_fencing_number_, number) >= number) {
        blame("the lock has a holder with fencing number " + std::to_string(number.value) +
              " after a later one");
    }
    if (std::ranges::any_of(holders_,
                            [&](const auto* other) { return !shape_.has_pauses || other->is_valid(); })) {
        blame("the lock has two holders at fencing number " + std::to_string(number.value));
    }
    holders_.push_back(held);
    const replication::scope_exit at_end([&] { std::erase(holders_, held); });
    if (!is_running_) {
        served_.insert(node);
        co_return;
    }
    open_request fenced{{}, completed_.next()};
    fenced.sent.conditions.emplace_back("lock", number);
    fenced.sent.writes.push_back({"guarded", std::to_string(++last_value_)});
    co_await commit(map, std::move(fenced));
    co_await net::sleep_for(shape_.lease * (here.random() % 30) / 10);
    if (held->fencing_number() != number) {
        blame("a fencing number has changed");
    }
}

// --- The verdict.

std::string_view kv_clients::obstacle() const {
    if (served_.size() < processes_.size()) {
        return "a node does not get the lock";
    }
    if (std::ranges::any_of(
            processes_, [](const auto& each) { return each.second.machine->next_deadline().has_value(); })) {
        return "a lease or a TTL does not end";
    }
    const log_index last(std::numeric_limits<std::uint64_t>::max() / 2);
    const bool are_current = std::ranges::all_of(followers_, [&](const follower& each) {
        return each.is_loaded && each.copy == ledger_.part_at(each.prefix, last);
    });
    return are_current ? "" : "a watcher or a subscriber lacks the last changes";
}

std::string kv_clients::judge() const {
    std::string wrong = wrong_;
    for (std::size_t index = 0; index < registers && wrong.empty(); ++index) {
        wrong = judge_register(index, histories_[index]);
    }
    return wrong.empty() && obstacle().empty() ? ledger_.check_leases() : wrong;
}

} // namespace phoenix::simulation
