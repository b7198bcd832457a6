// The slot of a field whose type is a CRDT. The CRDT is its own replicated state.
#pragma once

#include <phoenix/crdt/lattice.hpp>
#include <phoenix/replication/detail/agents/field_slot.hpp>
#include <phoenix/replication/detail/agents/recorder.hpp>
#include <phoenix/replication/types.hpp>

#include <concepts>
#include <limits>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

/// An argument of field::update() that is no function.
template <class Change, class T>
concept operation_of = crdt::operable<T> && std::convertible_to<const Change&, typename T::operation>;

template <crdt::delta_crdt T>
class crdt_slot final : public field_slot {
public:
    using field_slot::field_slot;

    /// An update by a function; see field::update().
    template <class Function>
    class operation;

    /// Returns null if the field is empty, unless it has the marks of a log.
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

    [[nodiscard]] std::unique_ptr<field_operation> operation_for(const cell_edit& edit) override {
        return std::unique_ptr<field_operation>(new received(*this, edit));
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
                if constexpr (!has_editor<T>) {
                    context.store.note_pending_state<T>();
                }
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
                    crdt::detail::mark_retention retention;
                    const crdt::detail::mark_retention::scope keeping(retention);
                    static_cast<void>(crdt::collect(state, T(state), writer));
                }
            }
            return crdt::encode(state);
        }

        [[nodiscard]] bool describe(cell_edit& edit, const cell_base* base) final {
            if (base == nullptr) {
                edit = {.what = cell_edit::action::operations, .stamp = slot_.stamp()};
                return record_in(edit);
            }
            T state = cell_type_of<T>::cell_in(base->cell).state();
            if constexpr (expirable_field<T>) {
                // The replica clears such a cell, too. The edit must not reuse the dots that this takes.
                if (base->is_expired || state.is_removed()) {
                    static_cast<void>(state.remove_all(base->copy));
                }
            }
            T delta;
            const auto keep_delta = [&] {
                if (!crdt::is_bottom(delta)) {
                    edit = {.what = cell_edit::action::delta, .stamp = slot_.stamp()};
                    record(edit, delta);
                }
            };
            run_then([&] { change(state, delta, base->copy); }, keep_delta);
            return true;
        }

    protected:
        explicit any_operation(crdt_slot& slot) noexcept : slot_(slot) {}

        /// Changes `state`, and joins the change into `delta`.
        virtual void change(T& state, T& delta, const crdt::replica_id& writer) = 0;

        /// Adds the change to `edit` as operations. Returns false if that is impossible.
        [[nodiscard]] virtual bool record_in(cell_edit& /*edit*/) { return false; }

        crdt_slot& slot_;
    };

    /// The update of another node.
    class received final : public any_operation {
    public:
        received(crdt_slot& slot, const cell_edit& edit) noexcept : any_operation(slot), edit_(edit) {}

    private:
        void change(T& state, T& delta, [[maybe_unused]] const crdt::replica_id& writer) override {
            if (edit_.what == cell_edit::action::delta && edit_.parts.size() == 1) {
                const auto added = crdt::decode<T>(view_of(edit_.parts.front()));
                state.join(added);
                return delta.join(added);
            }
            if constexpr (crdt::operable<T>) {
                if (edit_.what == cell_edit::action::operations) {
                    return apply_operations(state, delta, writer);
                }
            }
            throw refusal(errc::schema_mismatch, "expected an update of the field's type");
        }

        void apply_operations(T& state, T& delta, const crdt::replica_id& writer) {
            const crdt::timestamp now = this->slot_.stamp();
            for (const std::string& each : edit_.parts) {
                if constexpr (crdt::removable<T>) {
                    if (each.empty()) {
                        delta.join(state.remove_all(writer));
                        continue;
                    }
                }
                auto what = crdt::decode<typename T::operation>(view_of(each));
                replace_time(what, edit_.stamp, now);
                delta.join(state.apply(writer, what));
            }
        }

        const cell_edit& edit_;
    };

    void clear_local() override { local_ = marks_of(local_); }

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
        if constexpr (operation_of<Function, T>) {
            delta.join(state.apply(writer, function_));
        } else if constexpr (requires { function_.at_time(crdt::timestamp()); }) {
            // The operation of a client (client.hpp).
            delta.join(state.apply(writer, function_.at_time(this->slot_.stamp())));
        } else if constexpr (has_editor<T>) {
            replication::detail::edit_with_clock(
                this->slot_, state, writer, delta, [&]<class Editor>(Editor editor) {
                    if constexpr (std::invocable<Function&, Editor&, crdt::timestamp>) {
                        call_repeatable(function_, editor, this->slot_.stamp());
                    } else if constexpr (std::invocable<Function&, Editor&>) {
                        call_repeatable(function_, editor);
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
            replication::detail::join_change(
                state, delta, [&]() -> decltype(auto) { return call_repeatable(function_, state, writer); });
        }
    }

    [[nodiscard]] bool record_in([[maybe_unused]] cell_edit& edit) override {
        if constexpr (operation_of<Function, T>) {
            record<typename T::operation>(edit, function_);
            return true;
        } else if constexpr (requires { function_.at_time(edit.stamp); }) {
            record(edit, function_.at_time(edit.stamp));
            return true;
        } else if constexpr (recordable<T>) {
            recording recorded{edit};
            recorder<T> editor = make_recorder<T>(recorded);
            try {
                if constexpr (std::invocable<Function&, recorder<T>&, crdt::timestamp>) {
                    function_(editor, crdt::timestamp(edit.stamp));
                } else if constexpr (std::invocable<Function&, recorder<T>&>) {
                    function_(editor);
                } else {
                    recorded.needs_state = true;
                }
            } catch (...) {
                // The call with the state may not throw.
                if (!recorded.needs_state) {
                    throw;
                }
            }
            return !recorded.needs_state;
        } else {
            return false;
        }
    }

    Function function_;
};

} // namespace phoenix::replication::agents::detail
