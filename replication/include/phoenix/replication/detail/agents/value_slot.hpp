// The slot of a field that holds a plain value. Its replicated state is a value_register.
#pragma once

#include <phoenix/crdt/kept.hpp>
#include <phoenix/replication/detail/agents/field_slot.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

struct resolved_value;
struct written_value;

/// Writes a value into a buffer that is reused. The result is valid until the buffer changes.
template <crdt::byte_value T>
[[nodiscard]] std::string_view to_bytes(const T& value, crdt::byte_writer& buffer) {
    buffer.clear();
    crdt::write_marked(buffer, value);
    return {reinterpret_cast<const char*>(buffer.bytes().data()), buffer.size()};
}

template <crdt::byte_value T>
[[nodiscard]] encoded_value to_bytes(const T& value) {
    crdt::byte_writer buffer;
    return encoded_value(to_bytes(value, buffer));
}

/// Skips unknown members. Throws crdt::decode_error.
template <crdt::byte_value T>
[[nodiscard]] T from_bytes(std::string_view bytes) {
    crdt::byte_reader in(view_of(bytes), crdt::unknown_members::skip);
    T value = crdt::read_value<T>(in);
    in.expect_end();
    return value;
}

/// Encodes the result of a strategy, with the unknown members of the writes that it equals, or else of all writes.
/// Throws crdt::errc::unknown_members if these differ in them.
template <crdt::byte_value T>
[[nodiscard]] encoded_value with_unknown_members(const T& result,
                                                 const crdt::conflict::sibling_set<encoded_value>& writes) {
    const auto equal = writes.where(
        [&](const auto& each) { return to_bytes(from_bytes<T>(each.value)) == to_bytes(result); });
    std::optional<encoded_value> agreed;
    for (const auto& each : equal.empty() ? writes : equal) {
        auto held = from_bytes<crdt::value_slot<T>>(each.value);
        crdt::update_slot<T>(held, [&](T& known) { known = result; });
        if (const encoded_value bytes = to_bytes(held);
            std::exchange(agreed, bytes).value_or(bytes) != bytes) {
            crdt::throw_error(crdt::errc::unknown_members,
                              "the writes differ in members of a later release: use an upgraded node");
        }
    }
    return *agreed;
}

template <crdt::byte_value T>
[[nodiscard]] crdt::conflict::outcome<encoded_value>
decide_on_bytes(const crdt::conflict::strategy<T>& typed,
                const crdt::conflict::context<encoded_value>& about) {
    namespace conflict = crdt::conflict;
    std::vector<conflict::sibling<T>> siblings;
    for (const auto& each : about.siblings) {
        siblings.push_back({each.by, each.time, each.clock, from_bytes<T>(each.value)});
    }
    conflict::context<T> decoded{.object = about.object,
                                 .data_type = about.data_type,
                                 .operation_type = about.operation_type,
                                 .siblings = std::move(siblings),
                                 .metadata = about.metadata,
                                 .has_unknown_past = about.has_unknown_past};
    if (about.ancestor) {
        decoded.ancestor = decoded.current = from_bytes<T>(*about.ancestor);
    }
    const conflict::outcome<T> found = conflict::decide(typed, decoded);
    using result = conflict::outcome<encoded_value>;
    if (!found) {
        return result::unresolved(found.why());
    }
    if constexpr (crdt::canonical_value<T>) {
        return result::resolved(to_bytes(found.result()), found.why());
    } else {
        return result::resolved(with_unknown_members(found.result(), about.siblings), found.why());
    }
}

/// Adapts a strategy for values to their bytes.
template <crdt::byte_value T>
[[nodiscard]] crdt::conflict::strategy<encoded_value> on_bytes(crdt::conflict::strategy<T> typed) {
    crdt::conflict::strategy<encoded_value> made{.name = typed.name, .decide = {}, .plan = typed.plan};
    if (typed.check) {
        made.check = [check = typed.check](const encoded_value* before, const encoded_value& after) {
            const std::optional<T> old =
                before != nullptr ? std::optional<T>(from_bytes<T>(*before)) : std::nullopt;
            return check(old ? &*old : nullptr, from_bytes<T>(after));
        };
    }
    made.decide = [typed = std::move(typed)](const crdt::conflict::context<encoded_value>& about) {
        return decide_on_bytes(typed, about);
    };
    return made;
}

/// The part that works on encoded values.
class any_value_slot : public field_slot {
public:
    using field_slot::field_slot;

    /// Completes a definition whose type, policy and `values.strategy` are set.
    static void define(field_definition& field);

    [[nodiscard]] std::optional<field_conflict> conflict(const field_source& source) override;
    [[nodiscard]] net::task<result<raft::operation_id>> keep(std::uint64_t ticket, std::size_t write,
                                                             call_options options) override;
    [[nodiscard]] std::unique_ptr<field_operation> operation_for(const cell_edit& edit) override;

    /// Resolves a conflict in favour of a new value.
    [[nodiscard]] net::task<result<raft::operation_id>> decide(std::uint64_t ticket, encoded_value chosen,
                                                               const call_options& options);

protected:
    class any_operation : public field_operation {
    public:
        void apply_to_cell(const cell_change& context) final;
        [[nodiscard]] encoded_state apply_to_raft(encoded_view bytes, const crdt::replica_id& writer) final;
        [[nodiscard]] encoded_state apply_to_cached(encoded_view entry) final;
        [[nodiscard]] bool describe(cell_edit& edit, const cell_base* base) final;

    protected:
        explicit any_operation(any_value_slot& slot) noexcept : slot_(slot) {}

        /// Returns the new value, which is valid until the next operation. `before` is empty if the field is, or if the
        /// operation is blind.
        [[nodiscard]] virtual std::string_view rewrite(std::optional<std::string_view> before) = 0;

        /// Throws `refusal` if the operation may not replace this value.
        virtual void check(const resolved_value& before);

        [[nodiscard]] virtual write_kind kind() const noexcept {
            return is_blind() ? write_kind::set : write_kind::update;
        }

        /// Like rewrite(), but throws `refusal` if the field's strategy rejects the new value.
        [[nodiscard]] std::string_view rewrite_validly(const std::optional<encoded_value>& before);

        /// Returns false unless the field's strategy judges writes. Otherwise, changes `local` by rewrite_validly().
        template <class T>
        [[nodiscard]] bool try_validly(std::optional<T>& local) {
            if (!slot_.definition().values.strategy.check) {
                return false;
            }
            try {
                const std::string_view after =
                    rewrite_validly(local ? std::optional(to_bytes(*local)) : std::nullopt);
                if (is_modification) {
                    local = from_bytes<T>(after);
                }
            } catch (...) {
                is_modification = false;
                throw;
            }
            return true;
        }

        any_value_slot& slot_;

    private:
        /// `Register` is value_register, which stays out of this header.
        template <class Register>
        [[nodiscard]] written_value replace(const Register& stored, node_id writer);
        void apply_to_merged(const cell_change& context);
    };

    /// Returns the value of a source of any tier but `local`; nothing if the field is empty.
    [[nodiscard]] std::optional<encoded_value> bytes_at(const field_source& source) const;

    /// Returns the values of all concurrent writes, in the order of conflict().
    [[nodiscard]] std::vector<encoded_value> siblings_at(const field_source& source) const;

private:
    class decision;
    class received;
};

template <crdt::byte_value T>
class value_slot final : public any_value_slot {
public:
    using any_value_slot::any_value_slot;

    /// An update by a function that takes a T&.
    template <class Function>
    class operation : public any_operation {
    public:
        operation(value_slot& slot, Function function)
            : any_operation(slot), function_(std::move(function)) {}

    private:
        void apply_locally(const crdt::replica_id& /*writer*/) override {
            std::optional<T>& local = static_cast<value_slot&>(slot_).local_;
            if (try_validly(local)) {
                return;
            }
            if (local && !slot_.definition().declared.ttl()) {
                // Nothing depends on whether this changes the value.
                call_repeatable(function_, *local);
                return;
            }
            const bool was_empty = !local;
            const auto stay_empty = [&] {
                if (was_empty && !is_modification) {
                    local.reset();
                }
            };
            run_then([&] { call(local ? *local : local.emplace()); }, stay_empty);
        }

        [[nodiscard]] std::string_view rewrite(std::optional<std::string_view> before) override {
            using held = crdt::value_slot<T>;
            held value = before ? static_cast<value_slot&>(slot_).template decode<held>(*before) : held();
            if (before && crdt::detail::writer_bytes<T>::of(value).empty()) [[likely]] {
                // The stored bytes are this release's own encoding, so a comparison with them shows any change.
                edit(value, [this](T& known) { call_repeatable(function_, known); });
                const std::string_view after = to_bytes(value, slot_.buffer());
                is_modification = after != *before;
                return after;
            }
            edit(value, [this](T& known) { call(known); });
            return to_bytes(value, slot_.buffer());
        }

        template <class Edit>
        static void edit(crdt::value_slot<T>& value, const Edit& change) {
            try {
                crdt::update_slot<T>(value, change);
            } catch (const std::system_error& e) {
                if (e.code() != crdt::errc::unknown_members) {
                    throw;
                }
                throw refusal(e.code(), e.what());
            }
        }

        /// Compares the known members only, since the stored bytes may come from another release.
        void call(T& value) {
            const encoded_value before(to_bytes(value, slot_.buffer()));
            run_then([&] { call_repeatable(function_, value); },
                     [&] { is_modification = to_bytes(value, slot_.buffer()) != before; });
        }

        Function function_;
    };

    class assignment final : public any_operation {
    public:
        template <class Value>
        assignment(value_slot& slot, Value&& value)
            : any_operation(slot), value_(std::forward<Value>(value)) {}

    private:
        void apply_locally(const crdt::replica_id& /*writer*/) override {
            if (std::optional<T>& local = static_cast<value_slot&>(slot_).local_; !try_validly(local)) {
                local = std::move(value_);
            }
        }

        [[nodiscard]] std::string_view rewrite(std::optional<std::string_view> /*before*/) override {
            return to_bytes(value_, slot_.buffer());
        }

        [[nodiscard]] bool is_blind() const noexcept override { return true; }

        T value_;
    };

    /// Returns null if the field is empty.
    [[nodiscard]] const T* value(const field_source& source) {
        if (source.at.where == tier::local) {
            return local_ ? &*local_ : nullptr;
        }
        if (source.at != decoded_at_) {
            const std::optional<encoded_value> bytes = bytes_at(source);
            decoded_ = bytes ? std::optional<T>(decode(*bytes)) : std::nullopt;
            decoded_at_ = source.at;
        }
        return decoded_ ? &*decoded_ : nullptr;
    }

    /// Returns a copy of value() with its unknown members. Precondition: the field is not empty.
    [[nodiscard]] crdt::value_slot<T> kept_value(const field_source& source) {
        if (crdt::canonical_value<T> || source.at.where == tier::local) {
            return *value(source);
        }
        return decode<crdt::value_slot<T>>(*bytes_at(source));
    }

    [[nodiscard]] std::vector<T> siblings(const field_source& source) const {
        std::vector<T> all;
        for (const encoded_value& each : siblings_at(source)) {
            all.push_back(decode(each));
        }
        return all;
    }

private:
    template <class Value = T>
    [[nodiscard]] Value decode(std::string_view bytes) const {
        try {
            return from_bytes<Value>(bytes);
        } catch (const crdt::decode_error&) {
            throw_wrong_type();
        }
    }

    void clear_local() override { local_.reset(); }

    [[nodiscard]] std::size_t local_memory() const override {
        return sizeof(*this) + crdt::heap_meter()(local_);
    }

    [[nodiscard]] bool has_local_value() const override { return local_.has_value(); }

    std::optional<T> local_;
    std::optional<T> decoded_;
    field_source::revision decoded_at_;
};

} // namespace phoenix::replication::agents::detail
