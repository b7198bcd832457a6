// Typical mistakes with fields. This file must not compile: the compiler must print each text that is quoted after
// `says:`.
#include <phoenix/replication/state/schema.hpp>
#include <phoenix/replication/state/types.hpp>

using namespace phoenix::replication::state;
using namespace std::chrono_literals;

constexpr policy manual = policy::crdt.with_conflicts(conflict_strategy::manual);

void impossible_policies(const policy& chosen) {
    // says: a local field is only in memory
    const field<int> local{policy::local.with_durability(durability_level::disk)};
    // says: a cached field is only in memory
    const field<int> cached{policy::cache.with_durability(durability_level::replicated)};
    // says: a persistent field needs a disk
    const field<int> kept{policy::persistent.with_durability(durability_level::memory)};
    // says: expected a replication factor from 1 to 9
    const field<int> nowhere{policy::consensus.with_factor(0)};
    // says: expected a TTL from 1 ms
    const field<int> brief{policy::cache.with_ttl(0s)};
    // says: the cache holds plain values
    const field<counter> cached_count{policy::cache};
    // says: a TTL needs a removable CRDT
    const field<counter> expiring_count{policy::crdt.with_ttl(1min)};
    // says: a CRDT merges by its own rules
    const field<counter> decided_count{manual};
    // says: semantic merging needs a CRDT
    const field<int> count{policy::request_count};
    // says: a custom strategy needs a function
    const field<int> custom{policy::crdt.with_conflicts(conflict_strategy::custom)};
    // says: constant_or_runtime_policy
    const field<int> variable{chosen};
}

struct settings {
    std::string region;
};

// says: add `static constexpr bool is_memberwise = true;`
field<settings> unserializable;

struct mixed_state {
    field<int> limit;
    int plain = 0;
};

void wrong_calls(field<counter>& hits, field<std::string>& name, const std::string& prefix) {
    // says: each member of a state must be a field
    schema().add<mixed_state>("mixed");
    // says: a CRDT cannot be assigned
    (void)hits.set(3);
    // says: use set() to assign a value
    (void)name.update("ann");
    // says: this function would change only a copy
    (void)name.update([](auto text) { text += "!"; });
    // says: destroys a temporary struct or lambda twice
    (void)name.update([prefix](std::string& text) { text = prefix; });
}
