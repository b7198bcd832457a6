// The slot of a field whose type is a CRDT. The CRDT is its own replicated state.
#pragma once

#include <phoenix/crdt/lattice.hpp>
#include <phoenix/replication/detail/agents/field_slot.hpp>
#include <phoenix/replication/types.hpp>

#include <concepts>
#include <limits>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

template <crdt::delta_crdt T>
class crdt_slot final : public field_slot {
public:
    using field_slot::field_slot;

    /// An update by a function; see field::update().
    template <class Function>
    class operation;

    /// Returns null if the field is empty.
    [[nodiscard]] const T* value(const field_source& source) {
        const T* found = nullptr;
        if (source.at.where == tier::local) {
            found = &local_;
        } else if (source.object != nullptr) {
            found = &cell_type_of<T>::cell_in(*source.object).state();
        } else if (!source.at.is_empty) {
            if (source.at != decoded_at_) {
                decoded_ = decode_state<T>(source.bytes);
                decoded_at_ = source.at;
            }
            found = &decoded_;
        }
        return found;
    }

private:
    class any_operation : public field_operation {
    public:
        void apply_locally(const crdt::replica_id& writer) final {
            T delta;
            run_then([&] { change(slot_.local_, delta, writer); },
                     [&] { is_modification = !crdt::is_bottom(delta); });
            if (slot_.is_watched() && is_modification) [[unlikely]] {
                slot_.report_local(&delta);
            }
        }

        void apply_to_cell(const cell_change& context) final {
            context.store.edit<cell<T>>(slot_.key(), [&](const typename cell<T>::editor& target) {
                target.change(context.now, context.deadline, context.time,
                              [&](T& state, T& delta) { change(state, delta, target.here); });
            });
        }

        [[nodiscard]] encoded_state apply_to_raft(encoded_view bytes, const crdt::replica_id& writer) final {
            T state = decode_state<T>(bytes);
            T delta;
            change(state, delta, writer);
            is_modification = !crdt::is_bottom(delta);
            if constexpr (crdt::keeps_tombstones<T> || (crdt::collectable<T> && !crdt::removable<T>)) {
                if (state.has_garbage()) {
                    state.collect(T(state), writer);
                }
            }
            return crdt::encode(state);
        }

    protected:
        explicit any_operation(crdt_slot& slot) noexcept : slot_(slot) {}

        /// Changes `state`, and joins the change into `delta`.
        virtual void change(T& state, T& delta, const crdt::replica_id& writer) = 0;

        crdt_slot& slot_;
    };

    void clear_local() override { local_ = T(); }

    [[nodiscard]] std::size_t local_memory() const override {
        return sizeof(*this) + crdt::heap_meter()(local_);
    }

    [[nodiscard]] bool has_local_value() const override { return !is_empty_state(local_); }

    T local_;
    T decoded_;
    field_source::revision decoded_at_;
};

template <crdt::delta_crdt T>
template <class Function>
class crdt_slot<T>::operation : public any_operation {
public:
    operation(crdt_slot& slot, Function function) : any_operation(slot), function_(std::move(function)) {}

private:
    void change(T& state, T& delta, const crdt::replica_id& writer) override {
        if constexpr (requires { function_.apply_with_clock(state, writer, this->slot_); }) {
            // The operation of a client (client.hpp).
            delta.join(function_.apply_with_clock(state, writer, this->slot_));
        } else if constexpr (has_editor<T>) {
            replication::detail::edit_with_clock(
                this->slot_, state, writer, delta, [&]<class Editor>(Editor editor) {
                    if constexpr (std::invocable<Function&, Editor&, crdt::timestamp>) {
                        function_(editor, this->slot_.stamp());
                    } else if constexpr (std::invocable<Function&, Editor&>) {
                        function_(editor);
                    } else {
                        static_assert(
                            std::invocable<Function&, Editor&>,
                            "update() of a CRDT passes an editor: declare the parameter as auto, as in "
                            "[](auto counter) { counter.increment(); }");
                    }
                });
        } else {
            static_assert(
                std::is_invocable_r_v<T, Function&, T&, const crdt::replica_id&>,
                "update() of a CRDT without an editor expects a function that takes the state and the "
                "writer, and returns the delta");
            delta.join(function_(state, writer));
        }
    }

    Function function_;
};

} // namespace phoenix::replication::agents::detail
