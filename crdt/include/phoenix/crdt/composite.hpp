// A CRDT made of a struct whose named fields are causal types. The fields change independently, and a delta contains
// only the fields that changed.
//
//   struct page {
//       or_set_store<std::string> tags;
//       resettable_counter_store visits;
//       static constexpr auto fields() {
//           return std::tuple(field("tags", &page::tags), field("visits", &page::visits));
//       }
//   };
//   composite<page> home;
//   auto delta = home.update(here, &page::visits, [](auto&& visits) { visits.increment(); });
//   home.at(&page::tags).contains("news");
//
// The fields are the stores of causal types, such as `or_set_store`, and share one context. record.hpp supports fields
// of other types. A `composite_store` can be the value of an `or_map`: removing the key resets all fields.
//
// Only non-empty fields are serialized, identified by their position in fields(). So an unused field takes no bytes,
// and appending a field does not change the bytes of states that leave it empty. A program that does not know the new
// field refuses states that use the field. If the program instead dropped the field and forwarded the state, other
// replicas would conclude that the field's values were removed.
#pragma once

#include <phoenix/crdt/detail/assign_in_place.hpp>
#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/field.hpp>
#include <phoenix/crdt/detail/store_members.hpp>
#include <phoenix/crdt/detail/store_view.hpp>
#include <phoenix/crdt/operations.hpp>

#include <bit>
#include <cstddef>
#include <cstdint>
#include <string>
#include <tuple>
#include <utility>
#include <variant>

namespace phoenix::crdt {

/// The form of `composite` that can be the value of an `or_map`, or a field of another composite.
template <class Fields>
class composite_store : public detail::store_members<composite_store<Fields>> {
    template <class Tuple>
    struct operations_of;

    template <class... Field>
    struct operations_of<std::tuple<Field...>> {
        using type = std::variant<typename Field::member_type::operation..., counter_operations::reset>;
    };

    template <class... Field>
    static std::conditional_t<(... && detail::diffable_store<typename Field::member_type>),
                              struct_diff<Fields>, void>
    diff_of_fields(const std::tuple<Field...>&);

    template <class... Field>
    static std::bool_constant<(... && detail::resets_to_empty<typename Field::member_type>)>
    all_reset_to_empty(const std::tuple<Field...>&);

    template <class... Field>
    static std::bool_constant<(... || detail::foldable_store<typename Field::member_type>)>
    any_foldable(const std::tuple<Field...>&);

    static constexpr bool has_counters = decltype(any_foldable(Fields::fields()))::value;

public:
    class editor;
    class view;

    struct operations {
        using reset = counter_operations::reset;
    };

    /// A variant with one alternative per field, in the order of fields(). A final alternative resets all fields.
    using operation = typename operations_of<decltype(Fields::fields())>::type;

    [[nodiscard]] bool is_present() const noexcept {
        return over([&](const auto&... each) { return (... || detail::is_present(fields_.*each.member)); });
    }

    /// See detail/store_diff.hpp.
    using diff_type = decltype(diff_of_fields(Fields::fields()));

    [[nodiscard]] struct_diff<Fields> start_diff(const composite_store& theirs,
                                                 const detail::diff_scope& scope) const {
        struct_diff<Fields> changes;
        struct_diff<Fields>::for_each(changes, [&](auto member, auto& part) {
            part = detail::start_diff(fields_.*member, theirs.fields_.*member, scope);
        });
        return changes;
    }

    void finish_diff(struct_diff<Fields>& changes, const causal_context& context) const {
        struct_diff<Fields>::for_each(
            changes, [&](auto member, auto& part) { detail::finish_diff(part, fields_.*member, context); });
    }

    void explain(explanation& facts, const causal_context& context) const {
        over([&](const auto&... each) {
            (..., (facts.path.emplace_back(each.name), (fields_.*each.member).explain(facts, context),
                   facts.path.pop_back()));
        });
    }

    [[nodiscard]] bool may_compact() const noexcept {
        return over([&](const auto&... each) { return (... || detail::may_compact(fields_.*each.member)); });
    }

    [[nodiscard]] bool may_tidy() const noexcept {
        return over([&](const auto&... each) { return (... || detail::may_tidy(fields_.*each.member)); });
    }

    [[nodiscard]] bool needs_fold(const detail::fold_pass& pass) const noexcept
        requires has_counters
    {
        return over(
            [&](const auto&... each) { return (... || detail::needs_fold(fields_.*each.member, pass)); });
    }

    [[nodiscard]] std::size_t nested_keys() const noexcept {
        return over([&](const auto&... each) {
            return (std::size_t{0} + ... + detail::nested_keys(fields_.*each.member));
        });
    }

    /// See causal::join_register().
    template <class Form, class Store>
    [[nodiscard]] bool join_register(Form& delta, causal_context& context, Store Fields::* member) {
        // The delta could also remove dots of other fields. Collections are not searched for them.
        const auto is_untouched = [&](const auto& store) {
            if (static_cast<const void*>(&store) == &(fields_.*member) || store.empty()) {
                return true;
            }
            bool is_removed = detail::nested_keys(store) > 0;
            if (!is_removed) {
                store.for_each_dot([&](detail::compact_dot each) {
                    is_removed = is_removed || (context.replica(each.slot()) == delta.dots.writer &&
                                                each.counter() >= delta.dots.first);
                });
            }
            return !is_removed;
        };
        return over([&](const auto&... each) { return (... && is_untouched(fields_.*each.member)); }) &&
               (fields_.*member).join_register(delta, context);
    }

    void write(byte_writer& out, const detail::slot_ranks& ranks) const {
        std::uint64_t filled = 0;
        std::uint64_t bit = 1;
        over([&](const auto&... each) {
            (..., (filled |= (fields_.*each.member).empty() ? 0 : bit, bit <<= 1));
        });
        out.write_varint(filled);
        over([&](const auto&... each) {
            (..., ((fields_.*each.member).empty() ? void() : (fields_.*each.member).write(out, ranks)));
        });
    }

    [[nodiscard]] static composite_store read(byte_reader& in, const causal_context& context) {
        constexpr std::size_t count = std::tuple_size_v<decltype(Fields::fields())>;
        static_assert(count < 64, "expected a composite of at most 63 fields");
        const std::size_t at = in.position();
        std::uint64_t filled = in.read_varint();
        if (filled >> count != 0) {
            byte_reader::fail_at(at, "a composite of " + std::to_string(count) + " fields, found field " +
                                         std::to_string(std::bit_width(filled)) +
                                         ", which a later release may know");
        }
        composite_store made;
        over([&](const auto&... each) {
            (..., (read_field(made.fields_.*each.member, filled, in, context), filled >>= 1));
        });
        return made;
    }

private:
    template <class...>
    friend class detail::converter;

    friend detail::store_members<composite_store>;

    template <class Store>
    static void read_field(Store& store, std::uint64_t filled, byte_reader& in,
                           const causal_context& context) {
        if ((filled & 1) == 0) {
            return;
        }
        const std::size_t at = in.position();
        detail::assign_in_place(store, [&] { return Store::read(in, context); });
        if (store.empty()) {
            byte_reader::fail_at(at, "a field that is not empty");
        }
    }

    template <class Visitor>
    static constexpr decltype(auto) over(Visitor&& visit) {
        return std::apply(std::forward<Visitor>(visit), Fields::fields());
    }

    [[nodiscard]] static constexpr auto members() noexcept {
        return over([](const auto&... each) { return std::tuple(each.member...); });
    }

    [[nodiscard]] Fields& parts() noexcept { return fields_; }

    [[nodiscard]] const Fields& parts() const noexcept { return fields_; }

    Fields fields_;
};

/// Read access to the struct. Valid until the state changes.
template <class Fields>
class composite_store<Fields>::view {
public:
    using struct_type = Fields;

    view(const composite_store& store, const causal_context& context) noexcept
        : store_(&store), context_(&context) {}

    /// Returns a field's store, or a view of it if the store has a `view` class. Example: `at(&page::tags)`.
    template <class Store>
    [[nodiscard]] typename detail::seen<Store>::type at(Store Fields::* member) const noexcept {
        return detail::seen<Store>::show(store_->fields_.*member, *context_);
    }

private:
    const composite_store* store_;
    const causal_context* context_;
};

template <class Fields>
class composite_store<Fields>::editor {
public:
    static constexpr bool resets_to_empty = decltype(all_reset_to_empty(Fields::fields()))::value;

    editor(composite_store& mine, composite_store& delta, detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    template <class Store>
    [[nodiscard]] typename Store::editor at(Store Fields::* member) noexcept {
        return typename Store::editor(mine_.fields_.*member, delta_.fields_.*member, edit_);
    }

    void reset() {
        over([&](const auto&... each) { (..., reset_one(each.member)); });
    }

    /// Resets all other fields.
    template <class Store>
    void reset_except(Store Fields::* kept) {
        const auto reset_other = [&]<class Other>(Other Fields::* member) {
            if constexpr (std::is_same_v<Other, Store>) {
                if (member == kept) {
                    return;
                }
            }
            reset_one(member);
        };
        over([&](const auto&... each) { (..., reset_other(each.member)); });
    }

    void apply(const operation& what) {
        if (std::holds_alternative<typename operations::reset>(what)) {
            reset();
        } else {
            apply_at(what, std::make_index_sequence<std::tuple_size_v<decltype(Fields::fields())>>());
        }
    }

    /// Called by causal::tidy() and fold().
    void fold(detail::fold_pass& pass) {
        over([&](const auto&... each) { (..., fold_one(each.member, pass)); });
    }

private:
    template <class Store>
    void fold_one([[maybe_unused]] Store Fields::* member, [[maybe_unused]] detail::fold_pass& pass) {
        if constexpr (detail::foldable_store<Store>) {
            if ((mine_.fields_.*member).needs_fold(pass)) {
                at(member).fold(pass);
            }
        }
    }

    template <class Store>
    void reset_one(Store Fields::* member) {
        if (!(mine_.fields_.*member).empty()) {
            detail::reset(at(member));
        }
    }

    template <std::size_t... Index>
    void apply_at(const operation& what, std::index_sequence<Index...> /*all*/) {
        const auto all = Fields::fields();
        (...,
         (what.index() == Index ? at(std::get<Index>(all).member).apply(std::get<Index>(what)) : void()));
    }

    composite_store& mine_;
    composite_store& delta_;
    detail::causal_edit& edit_;
};

template <class Fields>
class composite : public causal<composite<Fields>, composite_store<Fields>> {
public:
    using operations = typename composite_store<Fields>::operations;
    using struct_type = Fields;

    /// Returns a field's store, or a view of it if the store has a `view` class. Valid until the composite changes.
    template <class Store>
    [[nodiscard]] typename detail::seen<Store>::type at(Store Fields::* member) const& noexcept {
        return typename composite_store<Fields>::view(this->store(), this->context()).at(member);
    }

    template <class Store>
    void at(Store Fields::* member) && = delete;

    /// Calls `change(editor)` for one field and returns the delta. If `change` throws, the changes made so far stay in
    /// this state, but their delta is lost. If `change` may throw, use causal::edit instead.
    template <class Store, class Change>
    composite update(const replica_id& here, Store Fields::* member, Change&& change) {
        return this->mutate(here, [&](auto&& all) { change(all.at(member)); });
    }

    /// Resets all fields. Concurrent changes survive.
    composite reset(const replica_id& here) {
        return this->mutate(here, [](auto&& all) { all.reset(); });
    }
};

} // namespace phoenix::crdt
