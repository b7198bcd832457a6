// Resolution of conflicts between concurrent writes: start here.
//
//   using namespace phoenix::crdt::conflict;
//   mv_register<versioned<value>> stored;                     // stores times and clocks
//   (void)set(stored, here, value(3), now);
//   ...                                                       // joins add siblings
//   if (in_conflict(stored)) {
//       const auto found = resolve(context_of(stored, {.data_type = "counter"}), semantic<value>());
//       if (found) {
//           const auto delta = apply(stored, here, found.result(), now);   // replaces the siblings; send *delta
//       } else {
//           log(found.why());                                              // the siblings stay, nothing is lost
//       }
//   }
//
// A strategy is a name and a function. The function maps a context (sibling.hpp) to a value, or to the reason why there
// is none. A context consists of the siblings, which are the writes in conflict, and of facts about their object.
// resolve() calls the function, and wraps the result in a `resolution`. Given equal contexts, all replicas agree.
//
// | header | strategies |
// | --- | --- |
// | `writer_order.hpp` | last_writer, first_writer: the latest or the earliest write, by hybrid time |
// | `vector_clock.hpp` | vector_clock: the causally latest write; a fallback decides between concurrent ones |
// | `semantic.hpp` | semantic: merges counters, sets, maps (key by key) and lists; else the last writer wins |
// | `manual.hpp` | manual: a queue for decisions by a person or a program |
// | `configuration.hpp` | configuration: the newest valid value, else the last known good one |
// | `metrics.hpp` | metrics: adds counters, merges histograms, unites sets, takes the latest gauge |
// | `state_machine.hpp` | legal_transition: the state that is furthest along a legal path; else by priority |
// | `resource_allocation.hpp` | resource_allocation: grants all claims if they fit, else scales them down |
// | `registry.hpp` | finds a strategy by name or by data type |
//
// The caller may set `ancestor`, `current` and `metadata` in the context. These fields must then be equal on all
// replicas. Define your own strategy as `strategy<V>{"mine", function}`. The function must depend only on its argument,
// not on clocks, random numbers or local state. If the function throws, the conflict stays unresolved. Strategies are
// thread-safe unless noted.
#pragma once

#include <phoenix/crdt/conflict/outcome.hpp>
#include <phoenix/crdt/conflict/resolution.hpp>
#include <phoenix/crdt/conflict/sibling.hpp>

#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::crdt::conflict {

namespace detail {
struct merge_plan;
}

template <byte_value Value>
struct strategy {
    std::string name;
    /// Called with at least one sibling.
    std::function<outcome<Value>(const context<Value>&)> decide;
    /// Optional. Returns the reason why `after` may not replace `before`, or nothing if it may. A field of an agent asks
    /// before each write. `before` is null if the write is no step from a value: a manual decision, or a restore.
    std::function<std::optional<std::string>(const Value* before, const Value& after)> check = {};
    /// Set by the strategies that merge changes. A field then keeps its value as a CRDT, and does not call `decide`.
    std::shared_ptr<const detail::merge_plan> plan = {};
};

/// Calls the strategy. If there are no siblings, or if the strategy throws, the outcome is unresolved.
template <byte_value Value>
[[nodiscard]] outcome<Value> decide(const strategy<Value>& by, const context<Value>& about) {
    if (about.siblings.empty()) {
        return outcome<Value>::unresolved("expected siblings, found none: there is no conflict");
    }
    try {
        return by.decide(about);
    } catch (const std::exception& e) {
        return outcome<Value>::unresolved(by.name + " failed: " + e.what());
    } catch (...) {
        return outcome<Value>::unresolved(by.name +
                                          " failed: it threw something other than a std::exception");
    }
}

template <byte_value Value>
[[nodiscard]] outcome<resolution<Value>> resolve(const context<Value>& about, const strategy<Value>& by) {
    outcome<Value> said = decide(by, about);
    std::string why = said.why();
    if (!said) {
        return outcome<resolution<Value>>::unresolved(std::move(why));
    }
    resolution<Value> made{.value = std::move(said).result(),
                           .supersedes = about.replaces.empty() ? about.siblings.dots() : about.replaces,
                           .decided_by = by.name,
                           .why = why,
                           .stands_for = about.siblings,
                           .ancestor = about.ancestor};
    return outcome<resolution<Value>>::resolved(std::move(made), std::move(why));
}

} // namespace phoenix::crdt::conflict
