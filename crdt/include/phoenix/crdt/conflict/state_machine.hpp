// Resolves conflicts between states of a state machine, so that the machine follows its paths and never goes back.
//
//   const state_machine<std::string> door{.transitions = {{"closed", "open"}, {"closed", "locked"}},
//                                         .priority = {{"locked", 1}}};
//   resolve({.siblings = {...}, .current = "closed"}, legal_transition(door));
//
// A sibling (one of the concurrent writes) is legal if a path of one or more transitions leads to its state from the
// current one. If the context has no current state, each state of the machine is legal. A sibling is behind another one
// if a path leads from its state to the other's, but none leads back. Within a cycle, the same holds for the paths that
// avoid the current state. Of the legal siblings that are not behind, the one whose state has the highest priority wins,
// and among equals the last write (writer_order.hpp). States without an entry in `priority` have priority 0. If no
// sibling is legal, the machine keeps its current state; without one, the conflict stays unresolved.
//
// A field with this strategy accepts a write only if it takes one transition, or keeps the state. An empty field is in
// the state `State()`. If the machine has no such state, the first write may choose any of its states.
#pragma once

#include <phoenix/crdt/conflict/writer_order.hpp>

#include <algorithm>
#include <concepts>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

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

    [[nodiscard]] bool has(const State& state) const {
        return std::ranges::any_of(
            transitions, [&](const auto& each) { return each.first == state || each.second == state; });
    }

    /// True if one or more transitions lead from `from` to `to`, without passing through `avoided` on the way.
    [[nodiscard]] bool has_path(const State& from, const State& to, const State* avoided = nullptr) const {
        std::set<State> reached;
        for (std::vector<const State*> open{&from}; !open.empty();) {
            const State& state = *open.back();
            open.pop_back();
            for (const auto& [source, target] : transitions) {
                if (source == state && reached.insert(target).second &&
                    (avoided == nullptr || target != *avoided)) {
                    open.push_back(&target);
                }
            }
        }
        return reached.contains(to);
    }

    [[nodiscard]] int priority_of(const State& state) const {
        const auto found = priority.find(state);
        return found != priority.end() ? found->second : 0;
    }
};

namespace detail {

template <class State>
[[nodiscard]] outcome<State> follow_paths(const state_machine<State>& machine, const context<State>& about) {
    const State* const start = about.current && machine.has(*about.current) ? &*about.current : nullptr;
    const sibling_set<State> legal = latest(about.siblings).where([&](const sibling<State>& each) {
        return start != nullptr ? machine.has_path(*start, each.value) : machine.has(each.value);
    });
    if (legal.empty()) {
        return about.current
                   ? outcome<State>::resolved(*about.current, "stays in " + shown(*about.current) +
                                                                  ": no sibling is a legal next state")
                   : outcome<State>::unresolved("expected a sibling with a state of the machine, or "
                                                "the current state, found neither");
    }
    const auto is_behind = [&](const State& one, const State& other, const State* avoided) {
        return machine.has_path(one, other, avoided) && !machine.has_path(other, one, avoided);
    };
    const sibling_set<State> furthest = legal.where([&](const sibling<State>& each) {
        return std::ranges::none_of(legal, [&](const sibling<State>& other) {
            return is_behind(each.value, other.value, nullptr) || is_behind(each.value, other.value, start);
        });
    });
    // Among equal priorities, `max_element` returns the first sibling. Sorting makes that one the latest write.
    const auto newest = newest_first(furthest);
    const sibling<State>& chosen = **std::ranges::max_element(
        newest, {}, [&](const sibling<State>* each) { return machine.priority_of(each->value); });
    return outcome<State>::resolved(
        chosen.value, (start != nullptr ? "legal from " + shown(*start) + ", " : "") + "highest priority (" +
                          std::to_string(machine.priority_of(chosen.value)) + ") of the " +
                          std::to_string(furthest.size()) + " furthest siblings, " + write_text(chosen));
}

template <class State>
[[nodiscard]] std::optional<std::string> check_step(const state_machine<State>& machine, const State* before,
                                                    const State& after) {
    if (!machine.has(after)) {
        return "expected a state of the machine, found " + shown(after);
    }
    if (before != nullptr && machine.has(*before) && *before != after && !machine.leads(*before, after)) {
        return "expected a transition from " + shown(*before) + ", found none to " + shown(after);
    }
    return std::nullopt;
}

} // namespace detail

/// Throws like state_machine::validate().
template <class State>
[[nodiscard]] strategy<State> legal_transition(state_machine<State> machine) {
    machine.validate();
    return {"state_machine", std::bind_front(&detail::follow_paths<State>, machine),
            std::bind_front(&detail::check_step<State>, machine)};
}

} // namespace phoenix::crdt::conflict
