// Boolean flags. If enable() and disable() are called concurrently, the name of the type says which call wins.
//
//   enable_wins_flag subscribed;        // starts disabled
//   auto delta = subscribed.enable(here);
//   other.join(delta);
//   if (subscribed) { ... }
//
//   disable_wins_flag allowed;          // starts enabled
//   peer.join(allowed.disable(here));
//
// An enable_wins_flag is enabled while it holds dots (ids of enable() calls). enable() replaces all dots with a new
// one. disable() removes only the dots its replica has seen, so a concurrent enable() survives. A disable_wins_flag is
// the reverse: disable() creates dots, enable() removes them, and the flag is enabled while there are none.
//
// A reset, for example by removing the flag's key from an or_map, restores the initial value. A reset loses to a
// concurrent enable() of an enable_wins_flag, and to a concurrent disable() of a disable_wins_flag. An or_map contains
// the key of a flag only while the flag differs from its initial value. Source: P. S. Almeida, A. Shoker, C. Baquero,
// Delta State Replicated Data Types (2018), section 7.
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/dot_set.hpp>
#include <phoenix/crdt/detail/wrapped_store.hpp>

#include <variant>

namespace phoenix::crdt {

struct flag_operations {
    struct enable {
        friend bool operator==(const enable&, const enable&) = default;

        void write(byte_writer& /*out*/) const {}

        [[nodiscard]] static enable read(byte_reader& /*in*/) { return {}; }
    };

    struct disable {
        friend bool operator==(const disable&, const disable&) = default;

        void write(byte_writer& /*out*/) const {}

        [[nodiscard]] static disable read(byte_reader& /*in*/) { return {}; }
    };
};

namespace detail {

/// raise_flag() replaces all dots with a new one; lower_flag() removes all dots.
void raise_flag(dot_set& mine, dot_set& delta, causal_edit& edit);
void lower_flag(dot_set& mine, dot_set& delta, causal_edit& edit);

} // namespace detail

/// An enable_wins_flag for use inside an or_map or a composite.
class enable_wins_flag_store : public detail::wrapped_store<enable_wins_flag_store, detail::dot_set> {
public:
    class editor;

    using operations = flag_operations;
    using operation = std::variant<operations::enable, operations::disable>;

    [[nodiscard]] bool is_enabled() const noexcept { return !inner_.empty(); }

    [[nodiscard]] explicit operator bool() const noexcept { return is_enabled(); }

    /// See detail/store_diff.hpp.
    [[nodiscard]] bool observe(const causal_context& /*context*/) const noexcept { return is_enabled(); }

    void explain(explanation& facts, const causal_context& context) const;
};

class enable_wins_flag_store::editor {
public:
    static constexpr bool resets_to_empty = true;

    editor(enable_wins_flag_store& mine, enable_wins_flag_store& delta, detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    void enable() { detail::raise_flag(mine_.inner_, delta_.inner_, edit_); }

    /// Does nothing if the flag is already disabled.
    void disable() { detail::lower_flag(mine_.inner_, delta_.inner_, edit_); }

    void reset() { disable(); }

    void apply(const operation& what);

private:
    enable_wins_flag_store& mine_;
    enable_wins_flag_store& delta_;
    detail::causal_edit& edit_;
};

class enable_wins_flag : public causal<enable_wins_flag, enable_wins_flag_store> {
public:
    using operations = flag_operations;

    enable_wins_flag enable(const replica_id& here);
    enable_wins_flag disable(const replica_id& here);

    [[nodiscard]] bool is_enabled() const noexcept { return store().is_enabled(); }

    [[nodiscard]] explicit operator bool() const noexcept { return is_enabled(); }
};

/// A disable_wins_flag for use inside an or_map or a composite.
class disable_wins_flag_store : public detail::wrapped_store<disable_wins_flag_store, detail::dot_set> {
public:
    class editor;

    using operations = flag_operations;
    using operation = std::variant<operations::enable, operations::disable>;

    [[nodiscard]] bool is_enabled() const noexcept { return inner_.empty(); }

    [[nodiscard]] explicit operator bool() const noexcept { return is_enabled(); }

    /// See detail/store_diff.hpp.
    [[nodiscard]] bool observe(const causal_context& /*context*/) const noexcept { return is_enabled(); }

    void explain(explanation& facts, const causal_context& context) const;
};

class disable_wins_flag_store::editor {
public:
    static constexpr bool resets_to_empty = true;

    editor(disable_wins_flag_store& mine, disable_wins_flag_store& delta, detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    /// Does nothing if the flag is already enabled.
    void enable() { detail::lower_flag(mine_.inner_, delta_.inner_, edit_); }

    void disable() { detail::raise_flag(mine_.inner_, delta_.inner_, edit_); }

    void reset() { enable(); }

    void apply(const operation& what);

private:
    disable_wins_flag_store& mine_;
    disable_wins_flag_store& delta_;
    detail::causal_edit& edit_;
};

class disable_wins_flag : public causal<disable_wins_flag, disable_wins_flag_store> {
public:
    using operations = flag_operations;

    disable_wins_flag enable(const replica_id& here);
    disable_wins_flag disable(const replica_id& here);

    [[nodiscard]] bool is_enabled() const noexcept { return store().is_enabled(); }

    [[nodiscard]] explicit operator bool() const noexcept { return is_enabled(); }
};

} // namespace phoenix::crdt
