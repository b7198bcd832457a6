// Typical mistakes with fields. This file must not compile: it must produce exactly the errors quoted after `says:`.
// A compiler reports a failed assertion once for each type, so similar mistakes use different types.
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/agents/field.hpp>

using namespace phoenix::replication::agents;
using namespace std::chrono_literals;
using phoenix::crdt::pn_counter;
using phoenix::net::task;

/// Uses a struct as a node does, which must cause no further errors.
template <class State>
void use(agent_service* owner = nullptr) {
    schema().add<State>("worker");
    (void)agent<State>(*owner, "7").snapshot();
}

// --- Declarations.

constexpr policy manual = policy::crdt.with_conflicts(conflict_strategy::manual);
extern const policy variable;

struct impossible_policies {
    // says: a local field is only in memory: use policy::persistent
    field<int> local{policy::local.with_durability(durability_level::disk)};
    // says: a cached field is only in memory: use policy::persistent
    field<int> cached{policy::cache.with_durability(durability_level::replicated)};
    // says: a persistent field needs a disk: use policy::crdt
    field<int> kept{policy::persistent.with_durability(durability_level::memory)};
    // says: expected a replication factor from 1 to 9
    field<int> nowhere{policy::consensus.with_factor(0)};
    // says: expected a TTL from 1 ms
    field<int> brief{policy::cache.with_ttl(0s)};
    // says: the cache holds plain values: use policy::crdt
    field<counter> cached_count{policy::cache};
    // says: a TTL needs a removable CRDT, such as
    field<pn_counter> expiring_count{policy::crdt.with_ttl(1min)};
    // says: a CRDT merges by its own rules: give a conflict strategy only to a plain value
    field<counter> decided_count{manual};
    // says: a cached field has no concurrent writes: leave the conflict strategy out
    field<int> decided_page{policy::cache.with_conflicts(conflict_strategy::manual)};
    // says: semantic merging needs a CRDT or a crdt::conflict::value: use field<counter>
    field<int> count{policy::request_count};
    // says: a custom strategy needs a function: pass
    field<int> custom{policy::crdt.with_conflicts(conflict_strategy::custom)};
    // says: expected one conflict strategy: remove
    field<int> twice{manual, phoenix::crdt::conflict::strategy<int>()};
    // says: this policy is not a constant: declare it constexpr, or wrap it in runtime_policy()
    field<int> unchecked{variable};
};

struct with_a_value {
    // says: a field takes a policy, and has no initial value
    field<int> threads{4};
};

struct with_a_plain_member {
    field<int> limit;
    // says: each member of a state must be a field
    int plain = 0;
};

struct with_a_constructor {
    // says: a state must be a plain struct of fields
    with_a_constructor();
    field<int> limit;
};

struct settings {
    std::string region;
};

struct with_a_struct {
    // says: a field's type must be serializable: add `static constexpr bool is_memberwise = true;`
    field<settings> unserializable{policy::configuration};
};

struct nested_settings {
    static constexpr bool is_memberwise = true;
    // says: each member of a memberwise struct must be serializable
    settings inner;
};

struct with_a_nested_struct {
    field<nested_settings> nested;
};

task<> use_the_wrong_declarations(with_a_struct* state) {
    use<impossible_policies>();
    use<with_a_value>();
    use<with_a_plain_member>();
    use<with_a_constructor>();
    use<with_a_struct>();
    use<with_a_nested_struct>();
    const auto now = co_await state->unserializable.read();
    const auto move_north = [](settings& next) {
        next.region = "north";
    };
    phoenix::replication::result<> result = co_await state->unserializable.set(now);
    result = co_await state->unserializable.update(move_north);
}

// --- Calls.

task<> add_later(int& number);

void wrong_calls(field<counter>& hits, field<std::string>& name, field<int>& limit, const field<int>& other,
                 const std::string& prefix) {
    // says: a field cannot be assigned: write co_await field.set(value)
    name = "ann";
    // says: a field cannot be assigned: write co_await field.set(value)
    limit = other;
    // says: a field is not its value: write co_await field.read()
    const std::string copy = name;
    // says: a CRDT cannot be assigned: change it with update()
    (void)hits.set(3);
    // says: set() expects a value of the field's type
    (void)limit.set("3");
    // says: use set() to assign a value
    (void)name.update("ann");
    // says: this function would change only a copy: take the value by reference
    (void)name.update([](auto text) { text += "!"; });
    // says: update() cannot await its function
    (void)limit.update(add_later);
    // says: update() of a CRDT passes an editor: declare the parameter as auto
    (void)hits.update([](counter& /*count*/) {});
    // says: update() may call its function more than once: remove `mutable`
    (void)limit.update([next = 0](int& number) mutable { number = ++next; });
    // says: update() may call its function more than once: remove `mutable`
    (void)hits.update([next = 0](auto count) mutable { count.increment(++next); });
    // This is no mistake: a temporary lambda may own its captures.
    (void)name.update([prefix](std::string& text) { text = prefix; });
    // says: a task is not its result: write co_await before the call
    const phoenix::replication::result<phoenix::replication::raft::operation_id> result = name.set("ann");
}

void change_without_an_editor(pn_counter& count, phoenix::replication::agents::log<int>& entries) {
    // says: or take an editor: [](auto counter) { counter.increment(); }
    count.increment();
    // says: or take an editor: [](auto log) { log.append(entry); }
    entries.append(1);
}
