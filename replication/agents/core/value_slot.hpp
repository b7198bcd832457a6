// The slot of a field that holds a plain value. Its replicated state is a value_register.
#pragma once

#include <phoenix/crdt/kept.hpp>
#include <phoenix/replication/agents/core/field_slot.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

struct overwritten;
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

/// Encodes a value, together with the unknown members of the bytes from which it was derived.
template <crdt::byte_value T>
[[nodiscard]] encoded_value with_unknown_members(const T& value, std::string_view source) {
    auto held = from_bytes<crdt::value_slot<T>>(source);
    crdt::update_slot<T>(held, [&](T& known) { known = value; });
    return to_bytes(held);
}

/// Returns the write from which a strategy's result takes its unknown members: the one that the strategy has chosen,
/// or else the latest one that has any.
[[nodiscard]] const encoded_value& source_of(std::string_view chosen,
                                             const crdt::conflict::context<encoded_value>& about,
                                             encoded_value (*known_part)(std::string_view));

/// Adapts a strategy for values to their bytes.
template <crdt::byte_value T>
[[nodiscard]] crdt::conflict::strategy<encoded_value> on_bytes(crdt::conflict::strategy<T> typed) {
    namespace conflict = crdt::conflict;
    std::string name = typed.name;
    return {std::move(name), [typed = std::move(typed)](const conflict::context<encoded_value>& about) {
                std::vector<conflict::sibling<T>> siblings;
                for (const auto& each : about.siblings) {
                    siblings.push_back({each.by, each.time, each.clock, from_bytes<T>(each.value)});
                }
                conflict::context<T> decoded{.object = about.object, .siblings = std::move(siblings)};
                decoded.ancestor = decoded.current = from_bytes<T>(about.ancestor.value());
                const conflict::outcome<T> found = conflict::decide(typed, decoded);
                using result = conflict::outcome<encoded_value>;
                if (!found) {
                    return result::unresolved(found.why());
                }
                encoded_value chosen = to_bytes(found.result());
                if constexpr (!crdt::canonical_value<T>) {
                    const auto known_part = [](std::string_view bytes) {
                        return to_bytes(from_bytes<T>(bytes));
                    };
                    chosen = with_unknown_members(found.result(), source_of(chosen, about, known_part));
                }
                return result::resolved(std::move(chosen), found.why());
            }};
}

/// The part that works on encoded values.
class any_value_slot : public field_slot {
public:
    using field_slot::field_slot;

    /// Completes a definition whose type, policy and `values.strategy` are set.
    static void define(field_definition& field);

    [[nodiscard]] std::optional<field_conflict> conflict(const field_source& source) override;
    [[nodiscard]] net::task<result<>> keep(std::uint64_t ticket, std::size_t write,
                                           net::nanoseconds timeout) override;

    /// Resolves a conflict in favour of a new value.
    [[nodiscard]] net::task<result<>> decide(std::uint64_t ticket, encoded_value chosen,
                                             net::nanoseconds timeout);

protected:
    class any_operation : public field_operation {
    public:
        void apply_to_cell(const cell_change& context) final;
        [[nodiscard]] encoded_state apply_to_raft(encoded_view bytes, const crdt::replica_id& writer) final;
        [[nodiscard]] encoded_state apply_to_cached(encoded_view entry) final;

    protected:
        explicit any_operation(any_value_slot& slot) noexcept : slot_(slot) {}

        /// Returns the new value, which is valid until the next operation. `before` is empty if the field is, or if the
        /// operation is blind.
        [[nodiscard]] virtual std::string_view rewrite(std::optional<std::string_view> before) = 0;

        /// Throws `refusal` if the operation may not replace these writes.
        virtual void check(const overwritten& old);

        any_value_slot& slot_;

    private:
        /// `Register` is value_register, which stays out of this header.
        template <class Register>
        [[nodiscard]] written_value replace(const Register& stored);
    };

    /// Returns the value of a source of any tier but `local`; nothing if the field is empty.
    [[nodiscard]] std::optional<encoded_value> bytes_at(const field_source& source) const;

    /// Returns the values of all concurrent writes, in the order of conflict().
    [[nodiscard]] std::vector<encoded_value> siblings_at(const field_source& source) const;

    [[nodiscard]] virtual std::optional<encoded_value> local_bytes() const = 0;
    virtual void set_local_bytes(const std::optional<encoded_value>& bytes) = 0;

private:
    class decision;
    class restoration;

    [[nodiscard]] std::unique_ptr<field_operation> write_again(encoded_view saved) final;
    [[nodiscard]] encoded_state export_local(const crdt::replica_id& writer,
                                             crdt::timestamp changed_at) final;
    void reset_local(const stored_object* object) final;

    /// The register from which the local value was taken at a demotion. A later promotion replaces only these writes.
    encoded_state local_origin_;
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
            function_(local ? *local : local.emplace());
        }

        [[nodiscard]] std::string_view rewrite(std::optional<std::string_view> before) override {
            using held = crdt::value_slot<T>;
            held value = before ? static_cast<value_slot&>(slot_).template decode<held>(*before) : held();
            try {
                crdt::update_slot<T>(value, function_);
            } catch (const std::system_error& e) {
                if (e.code() != crdt::errc::unknown_members) {
                    throw;
                }
                throw refusal(e.code(), e.what());
            }
            return to_bytes(value, slot_.buffer());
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
            static_cast<value_slot&>(slot_).local_ = std::move(value_);
            static_cast<value_slot&>(slot_).local_source_.clear();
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

    [[nodiscard]] std::optional<encoded_value> local_bytes() const override {
        if constexpr (!crdt::canonical_value<T>) {
            if (local_ && !local_source_.empty()) {
                return with_unknown_members(*local_, local_source_);
            }
        }
        return local_ ? std::optional(to_bytes(*local_)) : std::nullopt;
    }

    void set_local_bytes(const std::optional<encoded_value>& bytes) override {
        local_ = bytes ? std::optional<T>(decode(*bytes)) : std::nullopt;
        local_source_ = bytes && !crdt::canonical_value<T> ? *bytes : encoded_value();
    }

    [[nodiscard]] std::size_t local_memory() const override {
        return sizeof(*this) + crdt::heap_meter()(local_);
    }

    [[nodiscard]] bool has_local_value() const override { return local_.has_value(); }

    std::optional<T> local_;
    /// The bytes from which `local_` was taken at a demotion, for their unknown members. Empty after set().
    encoded_value local_source_;
    std::optional<T> decoded_;
    field_source::revision decoded_at_;
};

} // namespace phoenix::replication::agents::detail
