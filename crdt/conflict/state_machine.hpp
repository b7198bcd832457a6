// Resolves conflicts between states of a state machine: only transitions from the current state are legal.
//
//   const state_machine<std::string> door{.transitions = {{"closed", "open"}, {"closed", "locked"}},
//                                         .priority = {{"locked", 1}}};
//   resolve({.siblings = {...}, .current = "closed"}, legal_transition(door));
//
// A sibling (one of the concurrent writes) is legal if there is a transition from the current state to the sibling's
// state. Of the legal siblings, the one whose state has the highest priority wins. If priorities are equal, the last
// write wins (writer_order.hpp). States without an entry in `priority` have priority 0. If no sibling is legal, the
// machine keeps its current state. If the context has no current state, the conflict stays unresolved. A write of the
// current state itself is legal only if there is a transition from this state to itself.
#pragma once

#include <phoenix/crdt/conflict/writer_order.hpp>

#include <algorithm>
#include <concepts>
#include <map>
#include <set>
#include <string>
#include <utility>

namespace phoenix::crdt::conflict {

template <std::totally_ordered State>
    requires byte_value<State>
struct state_machine {
    /// Pairs of (from, to).
    std::set<std::pair<State, State>> transitions;
    std::map<State, int> priority = {};

    /// Throws errc::invalid_operation if a field is invalid. The message names the field.
    void validate() const {
        if (transitions.empty()) {
            throw_error(errc::invalid_operation, "state_machine: expected transitions, found none");
        }
        for (const auto& [state, rank] : priority) {
            if (std::ranges::none_of(transitions, [&](const auto& each) { return each.second == state; })) {
                throw_error(errc::invalid_operation,
                            "state_machine: expected a transition to each state that has a priority, "
                            "found none to " +
                                shown(state));
            }
        }
    }

    [[nodiscard]] bool leads(const State& from, const State& to) const {
        return transitions.contains({from, to});
    }

    [[nodiscard]] int priority_of(const State& state) const {
        const auto found = priority.find(state);
        return found != priority.end() ? found->second : 0;
    }
};

template <class State>
[[nodiscard]] strategy<State> legal_transition(state_machine<State> machine) {
    machine.validate();
    return {
        "state_machine", [machine = std::move(machine)](const context<State>& about) {
            if (!about.current) {
                return outcome<State>::unresolved("expected the current state of the machine, found none");
            }
            const sibling_set<State> legal = latest(about.siblings).where([&](const sibling<State>& each) {
                return machine.leads(*about.current, each.value);
            });
            if (legal.empty()) {
                return outcome<State>::resolved(*about.current, "stays in " + shown(*about.current) +
                                                                    ": no sibling is a legal next state");
            }
            // Among equal priorities, `max_element` returns the first sibling. Sorting makes that one the latest write.
            const auto newest = newest_first(legal);
            const sibling<State>& chosen = **std::ranges::max_element(
                newest, {}, [&](const sibling<State>* each) { return machine.priority_of(each->value); });
            return outcome<State>::resolved(
                chosen.value, "legal from " + shown(*about.current) + ", highest priority (" +
                                  std::to_string(machine.priority_of(chosen.value)) + ") of " +
                                  std::to_string(legal.size()) + " legal siblings, " + write_text(chosen));
        }};
}

} // namespace phoenix::crdt::conflict
