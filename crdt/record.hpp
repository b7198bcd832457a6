// A CRDT made of a struct whose fields are CRDTs. In a delta, all fields that did not change are empty.
//
//   struct account {
//       pn_counter balance;
//       lww_map<std::string, std::string> settings;
//       sequence<char32_t> notes;
//       static constexpr auto fields() {
//           return std::tuple(field("balance", &account::balance), field("settings", &account::settings),
//                             field("notes", &account::notes));
//       }
//   };
//   record<account> mine;
//   auto delta = mine.update(&account::balance, [&](auto& balance) { return balance.increment(here, 3); });
//   theirs.join(delta);
//   theirs->balance.value();
//
// The fields are independent and behave as they do outside a record. They must be `decomposable` and `operable`
// (lattice.hpp). If all fields are causal types (causal.hpp), composite.hpp is an alternative: a composite can also be
// the value of an or_map, and removing that key resets all fields. Fields are serialized in the order of fields().
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/core/field.hpp>
#include <phoenix/crdt/core/state_editor.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/lattice.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

namespace detail {

template <class Fields>
struct record_types;

template <class... Field>
struct record_types<std::tuple<Field...>> {
    static_assert(((decomposable<typename Field::member_type> && operable<typename Field::member_type>) &&
                   ...),
                  "the fields of a record must be decomposable and operable: see lattice.hpp");

    using digest = std::tuple<typename Field::member_type::digest_type...>;
    using operation = std::variant<typename Field::member_type::operation...>;
    static constexpr std::size_t size = sizeof...(Field);
};

} // namespace detail

template <std::semiregular Struct>
class record {
    using types = detail::record_types<decltype(Struct::fields())>;

public:
    class editor;

    using digest_type = typename types::digest;

    /// An operation on one field. The index of the variant is the position of the field in fields().
    using operation = typename types::operation;

    [[nodiscard]] const Struct& operator*() const noexcept { return fields_; }

    [[nodiscard]] const Struct* operator->() const noexcept { return &fields_; }

    /// Calls change(field), which must change the field and return its delta. Returns that delta as a record.
    template <class Member, class Change>
    record update(Member Struct::* member, Change&& change) {
        record delta;
        delta.fields_.*member = std::forward<Change>(change)(fields_.*member);
        return delta;
    }

    record apply(const replica_id& here, const operation& what) {
        record delta;
        over_each([&]<std::size_t Index>(auto field) {
            if (what.index() == Index) {
                delta.fields_.*field.member = (fields_.*field.member).apply(here, std::get<Index>(what));
            }
        });
        return delta;
    }

    void join(const record& theirs) {
        over([&](auto... field) { (..., (fields_.*field.member).join(theirs.fields_.*field.member)); });
    }

    [[nodiscard]] record delta_and_merge(const record& theirs) {
        record fresh;
        over([&](auto... field) {
            (..., (fresh.fields_.*field.member =
                       crdt::delta_and_merge(fields_.*field.member, theirs.fields_.*field.member)));
        });
        return fresh;
    }

    /// See diff.hpp.
    [[nodiscard]] struct_diff<Struct> join_and_diff(const record& delta) {
        struct_diff<Struct> changes;
        struct_diff<Struct>::for_each(changes, [&](auto member, auto& part) {
            if (!crdt::is_bottom(delta.fields_.*member)) {
                part = crdt::join_and_diff(fields_.*member, delta.fields_.*member);
            }
        });
        return changes;
    }

    [[nodiscard]] struct_diff<Struct> diff_to(const record& after) const {
        struct_diff<Struct> changes;
        struct_diff<Struct>::for_each(changes, [&](auto member, auto& part) {
            part = diff_between(fields_.*member, after.fields_.*member);
        });
        return changes;
    }

    void compact(const record& stable) {
        over([&](auto... field) {
            (..., crdt::compact(fields_.*field.member, stable.fields_.*field.member));
        });
    }

    void write_content(byte_writer& out) const {
        over([&](auto... field) { (..., crdt::write_content(out, fields_.*field.member)); });
    }

    [[nodiscard]] bool leq(const record& theirs) const {
        return over([&](auto... field) {
            return (... && (fields_.*field.member).leq(theirs.fields_.*field.member));
        });
    }

    [[nodiscard]] bool is_bottom() const {
        return over([&](auto... field) { return (... && crdt::is_bottom(fields_.*field.member)); });
    }

    [[nodiscard]] digest_type digest(std::uint64_t seed = 0) const {
        return over([&](auto... field) { return digest_type(crdt::digest(fields_.*field.member, seed)...); });
    }

    [[nodiscard]] record delta_since(const digest_type& theirs) const {
        record missing;
        over_each([&]<std::size_t Index>(auto field) {
            missing.fields_.*field.member = (fields_.*field.member).delta_since(std::get<Index>(theirs));
        });
        return missing;
    }

    [[nodiscard]] std::vector<record> decompose() const {
        std::vector<record> parts;
        over_each([&]<std::size_t Index>(auto field) {
            for (auto& each : (fields_.*field.member).decompose()) {
                parts.emplace_back().fields_.*field.member = std::move(each);
            }
        });
        return parts;
    }

    void explain(explanation& facts) const {
        over_each([&]<std::size_t Index>(auto field) {
            if constexpr (explainable<typename decltype(field)::member_type>) {
                facts.path.emplace_back(field.name);
                (fields_.*field.member).explain(facts);
                facts.path.pop_back();
            }
        });
    }

    friend bool operator==(const record& a, const record& b) {
        return over(
            [&](auto... field) { return (... && (a.fields_.*field.member == b.fields_.*field.member)); });
    }

    void write(byte_writer& out) const {
        over([&](auto... field) { (..., write_value(out, fields_.*field.member)); });
    }

    [[nodiscard]] static record read(byte_reader& in) {
        record made;
        over_each([&]<std::size_t Index>(auto field) {
            made.fields_.*field.member = read_value<typename decltype(field)::member_type>(in);
        });
        return made;
    }

private:
    template <class Visitor>
    static decltype(auto) over(Visitor&& visit) {
        return std::apply(std::forward<Visitor>(visit), Struct::fields());
    }

    template <class Visitor>
    static void over_each(Visitor&& visit) {
        [&]<std::size_t... Index>(std::index_sequence<Index...>) {
            const auto all = Struct::fields();
            (..., visit.template operator()<Index>(std::get<Index>(all)));
        }(std::make_index_sequence<types::size>());
    }

    Struct fields_;
};

template <std::semiregular Struct>
class record<Struct>::editor : public detail::state_editor<record> {
public:
    using detail::state_editor<record>::state_editor;

    /// Calls change(editor) with the editor of one field: `update(&account::balance, [](auto it) { it.increment(); })`.
    template <class Member, class Change>
    void update(Member Struct::* member, Change&& change) {
        crdt::edit(this->state().fields_.*member, this->here(), this->delta().fields_.*member,
                   std::forward<Change>(change));
    }
};

} // namespace phoenix::crdt
