#include "tiers_clients.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/unstable.hpp>

#include "agents/fields/field_cell.hpp"

#include <algorithm>
#include <chrono>
#include <concepts>
#include <system_error>
#include <utility>

namespace phoenix::simulation {

using namespace std::chrono_literals;

namespace tiers {

using namespace replication::agents;
using replication::consistency_level;
using element_set = set<std::uint64_t>;

constexpr policy replicated = policy::persistent.with_durability(durability_level::replicated);
constexpr std::chrono::milliseconds ttl = 600ms;

struct agent_state {
    field<std::uint64_t> scratch{policy::local};
    field<counter> hits{policy::request_count};
    field<element_set> tags{policy::crdt.on_all_nodes()};
    field<std::uint64_t> name;
    field<std::uint64_t> session{policy::crdt.with_ttl(ttl)};
    field<element_set> on_one_disk{policy::persistent};
    field<element_set> on_two_disks{replicated.with_factor(2)};
    field<element_set> on_three_disks{replicated.with_factor(3)};
    field<std::uint64_t> setting{policy::configuration};
    field<std::uint64_t> lease{policy::consensus.with_ttl(ttl)};
    field<std::uint64_t> page{policy::cache.with_ttl(ttl)};
    field<counter> agreed_count{policy::consensus};
    field<element_set> agreed_set{policy::consensus};
};

namespace {

/// The number of bits of a positive value of a counter.
constexpr std::size_t counter_units_max = 63;

[[nodiscard]] unit_ledger::units units_of(const counter& value) {
    return {static_cast<std::uint64_t>(value.value())};
}

[[nodiscard]] unit_ledger::units units_of(const element_set& value) {
    unit_ledger::units present;
    for (const std::uint64_t each : value) {
        present.set(each);
    }
    return present;
}

/// Returns null unless the field has cells.
[[nodiscard]] const auto* cell_of(const field_base& target) {
    return replication::agents::detail::field_access::bound_slot(target)->find_cell();
}

[[nodiscard]] bool is_agreed(const field_base& target) noexcept {
    return target.declared().consistency() == tier::consensus;
}

/// Returns the number of disks that a field's tier has promised for an update that is done.
[[nodiscard]] std::size_t disks_of(const field_base& target) {
    if (is_agreed(target)) {
        return target.declared().factor() / 2 + 1;
    }
    if (target.declared().durability() == durability_level::replicated) {
        return target.declared().factor();
    }
    return target.declared().consistency() == tier::persistent ? 1 : 0;
}

/// Returns the value of a read. Throws errc::unavailable if the read has failed in the documented way.
template <class Value>
[[nodiscard]] Value answered_value(const replication::result<Value>& answer) {
    if (answer.outcome == replication::outcome::rejected && answer.error) {
        replication::throw_error(replication::errc::unavailable, answer.reason);
    }
    return answer.value_or_throw();
}

} // namespace

} // namespace tiers

struct tiers_clients::process {
    [[nodiscard]] std::uint64_t random(std::uint64_t bound) const { return machine.here().random() % bound; }

    /// Short timeouts cause many unknown and unconfirmed outcomes.
    [[nodiscard]] net::nanoseconds timeout() const { return random(6) == 0 ? 5ms : 1000ms; }

    [[nodiscard]] net::nanoseconds cluster_time() const {
        return std::chrono::microseconds(replication::unstable::objects(self).wall_time());
    }

    net::sim::node& machine;
    replication::node& self;
    std::size_t number;
    tiers::agent<tiers::agent_state> fields;
    std::uint64_t local_value = 0;
};

tiers_clients::tiers_clients(tiers_witness& witness, bool are_clocks_close)
    : witness_(witness), name_(witness, "name", value_ledger::rules::crdt, std::nullopt),
      session_(witness, "session", value_ledger::rules::crdt, tiers::ttl),
      lease_(witness, "lease", value_ledger::rules::consensus, tiers::ttl),
      page_(witness, "page", value_ledger::rules::cache, tiers::ttl) {
    if (are_clocks_close) {
        session_.trust_clocks();
    }
}

tiers::schema tiers_clients::schema() {
    tiers::schema kinds;
    kinds.add<tiers::agent_state>("agent");
    return kinds;
}

// --- The clients of a process.

net::task<> tiers_clients::run(net::sim::node* machine, replication::node* self) {
    process own{*machine, *self, witness_.start_process(), self->open_agent<tiers::agent_state>("1")};
    const replication::scope_exit at_end(
        [this, &own] { witness_.end_process(own.self.self().node, own.number); });
    co_await net::with_scope(&tiers_clients::serve, this, &own);
}

net::task<> tiers_clients::serve(net::scope& children, tiers_clients* all, process* own) {
    const auto start = [&](net::nanoseconds pause, auto step, auto... arguments) {
        children.spawn(all->repeat(own, pause, false, std::bind_front(step, all, own, arguments...)));
    };
    constexpr auto use_counter = &tiers_clients::use_units<tiers::counter>;
    constexpr auto use_set = &tiers_clients::use_units<tiers::element_set>;
    tiers::agent_state& fields = own->fields;
    start(500ms, &tiers_clients::use_local);
    start(400ms, use_counter, &fields.hits, &all->hits_, success::crdt_update);
    start(400ms, use_set, &fields.tags, &all->tags_, success::crdt_update);
    start(400ms, use_set, &fields.on_one_disk, &all->on_disks_[0], success::persistent_update);
    start(250ms, use_counter, &fields.agreed_count, &all->agreed_count_, success::consensus_crdt_update);
    start(200ms, use_set, &fields.agreed_set, &all->agreed_set_, success::consensus_crdt_update);
    start(400ms, &tiers_clients::use_register);
    start(400ms, &tiers_clients::use_register);
    start(200ms, &tiers_clients::use_value, &fields.name, &all->name_, success::crdt_update);
    start(200ms, &tiers_clients::use_value, &fields.session, &all->session_, success::crdt_ttl_update);
    start(250ms, &tiers_clients::use_value, &fields.lease, &all->lease_, success::consensus_ttl_update);
    start(80ms, &tiers_clients::use_value, &fields.page, &all->page_, success::cache_update);
    for (const auto& [target, ledger] : {std::pair(&fields.on_two_disks, &all->on_disks_[1]),
                                         std::pair(&fields.on_three_disks, &all->on_disks_[2])}) {
        children.spawn(
            all->repeat(own, 600ms, true,
                        std::bind_front(use_set, all, own, target, ledger, success::replicated_update)));
    }
    co_await children.join();
}

net::task<> tiers_clients::repeat(process* own, net::nanoseconds pause, bool is_replicated,
                                  std::function<net::task<>()> step) {
    for (;;) {
        co_await net::sleep_for(1ns + net::nanoseconds(own->random(2 * pause.count())));
        if (uses_only_replicated_ && !is_replicated) {
            co_return;
        }
        try {
            co_await step();
        } catch (const std::system_error& e) {
            if (net::is_canceled(e.code())) {
                throw;
            }
            if (e.code() != replication::errc::unavailable) {
                witness_.blame(std::string("a call has thrown an undocumented error: ") + e.what());
            }
            own->machine.note(e.what());
            // A handle refuses to read on if a replica has lost what it has read.
            if (std::string_view(e.what()).contains("open the agent again")) {
                own->fields = own->self.open_agent<tiers::agent_state>("1");
            }
        }
    }
}

field_call tiers_clients::begin_call(const process& own, const tiers::field_base& target,
                                     bool is_update) const {
    const auto* const cell = tiers::cell_of(target);
    const bool is_here = cell == nullptr || (is_update ? cell->is_changed_here() : cell->is_here());
    return {own.self.self().node, own.number, witness_.now(),
            field_call::never,    !is_here,   is_here ? std::vector<node_id>() : cell->home().replicas()};
}

void tiers_clients::count(success kind) noexcept {
    ++successes_[static_cast<std::size_t>(kind)];
    ++operations_;
}

void tiers_clients::end_update(const process& own, const std::string& what,
                               const replication::result<>& result, success kind) {
    own.machine.note(what + ": " + to_string(result));
    last_update_ = witness_.now();
    if (result) {
        count(kind);
    }
}

// --- Counters and sets.

template <class T>
net::task<unit_ledger::units> tiers_clients::read_units(process* own, tiers::field<T>* target,
                                                        unit_ledger* ledger,
                                                        replication::causal_token* token) {
    field_call call = begin_call(*own, *target, false);
    const auto inspect = [](const T& value) {
        return tiers::units_of(value);
    };
    replication::call_options options(own->timeout());
    options.token = token;
    const auto answer = co_await target->read(inspect, options);
    const unit_ledger::units present = tiers::answered_value(answer);
    call.end = witness_.now();
    own->machine.note(ledger->name() + ": read " + std::to_string(present.count()) + " units");
    ledger->check_read(call, present, tiers::is_agreed(*target));
    count(success::other);
    co_return present;
}

template <class T>
net::task<> tiers_clients::use_units(process* own, tiers::field<T>* target, unit_ledger* ledger,
                                     success kind) {
    constexpr bool is_set = std::same_as<T, tiers::element_set>;
    const auto may_update = [&] {
        return is_writing_ && ledger->size() < (is_set ? unit_ledger::units_max : tiers::counter_units_max);
    };
    std::optional<std::size_t> removed;
    // Another replica than that of the read may apply a removal. The token makes it wait for the element.
    replication::causal_token seen;
    replication::causal_token* const token = is_set ? &seen : nullptr;
    if (!may_update() || own->random(3) != 0) {
        const unit_ledger::units present = co_await read_units(own, target, ledger, token);
        const std::size_t chosen = ledger->size() - 1 - own->random(8);
        if (!is_set || !may_update() || !ledger->is_removable(chosen) || !present[chosen]) {
            co_return;
        }
        removed = chosen;
    }
    const std::size_t unit = ledger->begin_update(begin_call(*own, *target, true), removed);
    const auto change = [&](auto value) {
        if constexpr (is_set) {
            value.add(unit);
            if (removed) {
                value.remove(*removed);
            }
        } else {
            value.increment(std::int64_t{1} << unit);
        }
    };
    // A majority of 3 to 5 nodes has at least two disks.
    const bool asks_for_more = own->random(8) == 0;
    const replication::consistency_level wanted = asks_for_more
                                                      ? replication::consistency_level::majority.durable()
                                                      : replication::consistency_level::local;
    const replication::call_options options(wanted, own->timeout(), removed ? token : nullptr);
    const replication::result<> result = co_await target->update(change, options);
    const std::size_t disks = std::max<std::size_t>(tiers::disks_of(*target), asks_for_more ? 2 : 0);
    ledger->end_update(unit, {result.outcome, disks, tiers::is_agreed(*target)});
    const std::string what = ledger->name() + ": update " + std::to_string(unit) +
                             (removed ? ", which removes " + std::to_string(*removed) + "," : "");
    end_update(*own, what, result, kind);
}

// --- Plain values.

net::task<> tiers_clients::use_value(process* own, number_field* target, value_ledger* ledger, success kind) {
    field_call call = begin_call(*own, *target, false);
    const bool is_cached = target->declared().consistency() == tiers::tier::cache;
    // Writes are so rare that values often expire.
    if (!is_writing_ || own->random(8) != 0) {
        const auto answer = co_await target->read(own->timeout());
        const std::uint64_t value = tiers::answered_value(answer);
        call.end = witness_.now();
        own->machine.note(ledger->name() + ": read " + std::to_string(value));
        ledger->check_read(call, value, own->cluster_time());
        count(is_cached && value != 0 ? success::cache_hit : success::other);
        co_return;
    }
    const std::uint64_t value = ledger->begin_write(begin_call(*own, *target, true));
    const auto assign = [value](std::uint64_t& present) {
        present = value;
    };
    const std::uint64_t luck = own->random(is_cached ? 3 : 2);
    auto writing = luck == 0   ? target->set(value, own->timeout())
                   : luck == 1 ? target->update(assign, own->timeout())
                               : target->remove(own->timeout());
    const replication::result<> result = co_await std::move(writing);
    ledger->end_write(value, result.outcome, own->cluster_time(), own->self.admin().is_time_provisional());
    end_update(*own, ledger->name() + (luck == 2 ? ": invalidation " : ": write ") + std::to_string(value),
               result, kind);
}

net::task<> tiers_clients::use_register(process* own) {
    using replication::raft::testing::operation_kind;
    const auto now = [this] {
        return static_cast<std::uint64_t>(witness_.now().count());
    };
    number_field& target = own->fields.setting;
    const std::uint64_t begin = now();
    const std::uint64_t luck = own->random(5);
    if (!is_writing_ || luck < 2) {
        const auto answer = co_await target.read(own->timeout());
        const std::uint64_t value = tiers::answered_value(answer);
        register_history_.push_back({begin, now(), operation_kind::read, value});
        own->machine.note("setting: read " + std::to_string(value));
        count(success::consensus_read);
        co_return;
    }
    const std::size_t at = register_history_.size();
    const std::uint64_t value = at + 1;
    const bool is_blind = luck == 2;
    register_history_.push_back({begin, 0, is_blind ? operation_kind::write : operation_kind::swap, value});
    // An atomic update is a swap that expects the value from the last call of its function.
    const auto exchange = [this, at, value](std::uint64_t& present) {
        register_history_[at].expected = std::exchange(present, value);
    };
    auto writing = is_blind ? target.set(value, own->timeout()) : target.update(exchange, own->timeout());
    const replication::result<> result = co_await std::move(writing);
    if (result) {
        register_history_[at].end = now();
        register_history_[at].has_swapped = true;
    } else if (result.outcome == replication::outcome::rejected) {
        // The checker ignores a read without an end, so any read of the rejected value fails the check.
        register_history_[at].kind = operation_kind::read;
        register_history_[at].value = 0;
    }
    end_update(*own, "setting: write " + std::to_string(value), result, success::consensus_update);
}

net::task<> tiers_clients::use_local(process* own) {
    const auto answer = co_await own->fields.scratch.read();
    const std::uint64_t found = tiers::answered_value(answer);
    const std::uint64_t expected = std::exchange(own->local_value, own->machine.here().random());
    const replication::result<> result = co_await own->fields.scratch.set(own->local_value);
    if (found != expected || !result) {
        witness_.blame("scratch: a local field does not keep the last value of its own process");
    }
    count(success::other);
}

// --- Phases and results.

std::string tiers_clients::missing_progress() const {
    struct demand {
        success kind;
        std::uint64_t count;
        const char* calls;
    };

    constexpr std::array demands{
        demand{success::crdt_update, 5, "updates in the tier crdt"},
        demand{success::persistent_update, 3, "updates in the tier persistent"},
        demand{success::replicated_update, 3, "updates with the durability replicated"},
        demand{success::consensus_update, 5, "updates in the tier consensus"},
        demand{success::consensus_read, 3, "reads in the tier consensus"},
        demand{success::cache_update, 3, "updates of the cache"},
        demand{success::cache_hit, 5, "hits of the cache"},
        demand{success::consensus_crdt_update, 5, "updates of CRDTs in the tier consensus"},
        demand{success::crdt_ttl_update, 1, "updates with a TTL in the tier crdt"},
        demand{success::consensus_ttl_update, 1, "updates with a TTL in the tier consensus"},
    };
    for (const demand& each : demands) {
        if (successes_[static_cast<std::size_t>(each.kind)] < each.count) {
            return std::string("too few ") + each.calls + " have succeeded";
        }
    }
    return {};
}

void tiers_clients::stop_writing() noexcept {
    is_writing_ = false;
    last_update_ = witness_.now();
    lease_.trust_group();
}

void tiers_clients::write_only_replicated() noexcept {
    is_writing_ = uses_only_replicated_ = true;
}

std::string tiers_clients::divergence(std::size_t nodes, bool has_lost_pair) const {
    std::string found;
    const auto check = [&](const auto&... ledgers) {
        ((found = found.empty() ? ledgers.divergence(nodes, last_update_) : found), ...);
    };
    if (!has_lost_pair) {
        check(on_disks_[1]);
    }
    check(on_disks_[2]);
    if (!uses_only_replicated_) {
        check(on_disks_[0], hits_, tags_, agreed_count_, agreed_set_, name_, session_, lease_, page_);
    }
    return found;
}

std::string tiers_clients::judge_register() const {
    namespace checker = replication::raft::testing;
    if (checker::is_linearizable(register_history_)) {
        return {};
    }
    const checker::register_operation found = checker::first_contradiction(register_history_);
    return std::string("setting: not linearizable: the ") +
           (found.kind == checker::operation_kind::read ? "read" : "write") + " of " +
           std::to_string(found.value) + " contradicts what clients had seen before";
}

} // namespace phoenix::simulation
