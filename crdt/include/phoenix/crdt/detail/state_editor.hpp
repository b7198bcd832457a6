// Base class for the editor of a replicated type. An editor calls the mutators of one state, and joins all
// returned deltas into one. Types that derive from `causal` have editors of another kind.
//
//   class tally::editor : public detail::state_editor<tally> {
//   public:
//       using state_editor::state_editor;
//
//       void increment(std::int64_t amount = 1) { call(&tally::increment, amount); }
//   };
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <functional>
#include <utility>

namespace phoenix::crdt::detail {

template <class State>
class state_editor {
public:
    /// All three arguments must outlive the editor.
    state_editor(State& state, const replica_id& here, State& delta) noexcept
        : state_(state), here_(here), delta_(delta) {}

    template <class Operation>
    void apply(const Operation& what) {
        call([&](State& state, const replica_id& here) { return state.apply(here, what); });
    }

protected:
    template <class Mutator, class... Arguments>
    void call(Mutator&& mutator, Arguments&&... arguments) {
        delta_.join(std::invoke(std::forward<Mutator>(mutator), state_, here_,
                                std::forward<Arguments>(arguments)...));
    }

    [[nodiscard]] State& state() noexcept { return state_; }

    [[nodiscard]] const replica_id& here() const noexcept { return here_; }

    [[nodiscard]] State& delta() noexcept { return delta_; }

private:
    State& state_;
    const replica_id& here_;
    State& delta_;
};

} // namespace phoenix::crdt::detail
