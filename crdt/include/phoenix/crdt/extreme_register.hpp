// A register that keeps the greatest or the least value ever set.
//
//   max_register<std::uint64_t> high_water;
//   auto delta = high_water.set(here, 42);
//   other.join(delta);
//   high_water.value().value_or(0);
//
// If the new value does not beat the current one, set() changes nothing and returns an empty delta. NaN cannot be
// ordered, so setting it throws errc::invalid_operation. digest() copies the register. Source: C. Baquero, P. S.
// Almeida, A. Cunha, C. Ferreira, Composition in State-based Replicated Data Types (2017), on total orders (chains).
#pragma once

#include <phoenix/crdt/detail/sorted_keys.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/operations.hpp>

#include <concepts>
#include <functional>
#include <optional>
#include <variant>
#include <vector>

namespace phoenix::crdt {

/// `Better()(a, b)` returns true if `a` replaces `b`.
template <ordered_value Value, class Better>
class extreme_register {
    static_assert(detail::expect_portable_order<Value>());

public:
    class editor;

    using value_type = Value;
    using digest_type = extreme_register;

    using operations = register_operations<Value>;
    using operation = std::variant<typename operations::set>;

    extreme_register set(const replica_id& /*here*/, const Value& value) {
        detail::expect_ordered("set", value);
        detail::expect_within_limit(value);
        extreme_register offered;
        offered.value_ = value;
        return delta_and_merge(offered);
    }

    [[nodiscard]] const std::optional<Value>& value() const noexcept { return value_; }

    void join(const extreme_register& theirs) {
        if (!theirs.leq(*this)) {
            value_ = theirs.value_;
        }
    }

    [[nodiscard]] extreme_register delta_and_merge(const extreme_register& theirs) {
        if (theirs.leq(*this)) {
            return {};
        }
        value_ = theirs.value_;
        return theirs;
    }

    [[nodiscard]] bool leq(const extreme_register& theirs) const {
        return !value_ || (theirs.value_ && !detail::key_compare<Value, Better>()(*value_, *theirs.value_));
    }

    [[nodiscard]] bool is_bottom() const noexcept { return !value_; }

    [[nodiscard]] digest_type digest() const { return *this; }

    [[nodiscard]] extreme_register delta_since(const digest_type& theirs) const {
        return leq(theirs) ? extreme_register() : *this;
    }

    [[nodiscard]] std::vector<extreme_register> decompose() const {
        return is_bottom() ? std::vector<extreme_register>() : std::vector<extreme_register>{*this};
    }

    extreme_register apply(const replica_id& here, const operation& what) {
        return set(here, std::get<typename operations::set>(what).value);
    }

    /// See diff.hpp.
    [[nodiscard]] std::optional<Value> observe() const { return value(); }

    void explain(explanation& facts) const {
        if (value_) {
            facts.add(explanation::verdict::stands, value_text(*value_), "the best value that was set");
        }
    }

    friend bool operator==(const extreme_register& a, const extreme_register& b) {
        return detail::key_equal<Value>()(a.value_, b.value_);
    }

    void write(byte_writer& out) const { write_value(out, value_); }

    [[nodiscard]] static extreme_register read(byte_reader& in) {
        extreme_register made;
        if (read_value<bool>(in)) {
            made.value_ = detail::read_ordered<Value>(in);
        }
        return made;
    }

private:
    template <class...>
    friend class detail::converter;

    std::optional<Value> value_;
};

template <ordered_value Value>
using max_register = extreme_register<Value, std::greater<Value>>;

template <ordered_value Value>
using min_register = extreme_register<Value, std::less<Value>>;

template <ordered_value Value, class Better>
class extreme_register<Value, Better>::editor : public detail::state_editor<extreme_register> {
public:
    using detail::state_editor<extreme_register>::state_editor;

    void set(const Value& value) { this->call(&extreme_register::set, value); }
};

} // namespace phoenix::crdt
