// A CRDT made of a struct whose fields are CRDTs. In a delta, all fields that did not change are empty.
//
//   struct account {
//       resettable_counter balance;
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
//
// If all fields are `removable` (gc.hpp), so is the record. Only then does a node collect the fields' tombstones, and
// fold their counters. A record never forgets alone, since an older release could not apply a watermark to its unknown
// fields. So its tombstones stay while a member is absent.
//
// A later release may append fields. An older one cannot join them, so it collects their deltas and passes them on. Its
// memory grows with each such delta until drop_unknown_fields() (lattice.hpp); in a node, until its upgrade.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/field.hpp>
#include <phoenix/crdt/detail/mark_retention.hpp>
#include <phoenix/crdt/detail/masks.hpp>
#include <phoenix/crdt/detail/opaque_fields.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/slice.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

namespace detail {

/// The digests of the fields that both the writer and the reader know. The others, at the end, are empty.
template <class... Digest>
struct record_digest {
    std::tuple<std::optional<Digest>...> fields;

    friend bool operator==(const record_digest&, const record_digest&) = default;

    void write(byte_writer& out) const {
        std::apply(
            [&](const auto&... each) {
                out.write_varint((0U + ... + (each ? 1U : 0U)));
                out.write_frame([&] { (..., (each ? write_value(out, *each) : void())); });
            },
            fields);
    }

    [[nodiscard]] static record_digest read(byte_reader& in) {
        const std::uint64_t found = in.read_varint();
        byte_reader frame = in.read_frame();
        std::uint64_t index = 0;
        const auto has_next = [&] {
            return index++ < found;
        };
        record_digest made{
            {(has_next() ? std::optional<Digest>(read_value<Digest>(frame)) : std::nullopt)...}};
        frame.skipping_unknown_members().finish_struct(sizeof...(Digest), found);
        return made;
    }
};

template <class Fields>
struct record_types;

template <class... Field>
struct record_types<std::tuple<Field...>> {
    static_assert(((decomposable<typename Field::member_type> && operable<typename Field::member_type>) &&
                   ...),
                  "the fields of a record must be decomposable and operable: see lattice.hpp");

    using digest = record_digest<typename Field::member_type::digest_type...>;
    using operation = std::variant<typename Field::member_type::operation...>;
    static constexpr std::size_t size = sizeof...(Field);
    static constexpr bool are_removable = (... && removable<typename Field::member_type>);
    static constexpr bool any_keeps_tombstones = (... || keeps_tombstones<typename Field::member_type>);
    static constexpr bool any_keeps_marks = (... || keeps_marks<typename Field::member_type>);
    static constexpr bool are_tidyable = are_removable && (... || tidyable<typename Field::member_type>);
    static constexpr bool are_foldable = are_removable && (... || foldable<typename Field::member_type>);
    static constexpr bool any_keeps_rights = (... || keeps_rights<typename Field::member_type>);
};

} // namespace detail

template <std::semiregular Struct>
class record {
    using types = detail::record_types<decltype(Struct::fields())>;

public:
    class editor;

    static constexpr bool has_tombstones = types::any_keeps_tombstones;
    static constexpr bool has_marks = types::are_removable && types::any_keeps_marks;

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
        unknown_.join(theirs.unknown_);
    }

    [[nodiscard]] record delta_and_merge(const record& theirs) {
        record fresh;
        over([&](auto... field) {
            (..., (fresh.fields_.*field.member =
                       crdt::delta_and_merge(fields_.*field.member, theirs.fields_.*field.member)));
        });
        fresh.unknown_ = theirs.unknown_.without(unknown_);
        unknown_.join(fresh.unknown_);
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
        unknown_.join(delta.unknown_);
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

    /// Omits unknown fields, and fields without content. So releases agree as long as their new fields are unused.
    void write_content(byte_writer& out) const {
        over_each([&]<std::size_t Index>(auto field) {
            byte_writer content;
            byte_writer bottom;
            crdt::write_content(content, fields_.*field.member);
            crdt::write_content(bottom, typename decltype(field)::member_type());
            if (!std::ranges::equal(content.bytes(), bottom.bytes())) {
                out.write_varint(Index + 1);
                out.write_raw(content.bytes());
            }
        });
        out.write_varint(0);
    }

    [[nodiscard]] record unknown_fields() const {
        record part;
        over([&](auto... field) {
            (..., (part.fields_.*field.member = crdt::unknown_fields(fields_.*field.member)));
        });
        part.unknown_ = unknown_;
        return part;
    }

    void drop_unknown_fields(const record& part) {
        over([&](auto... field) {
            (..., crdt::drop_unknown_fields(fields_.*field.member, part.fields_.*field.member));
        });
        unknown_ = unknown_.without(part.unknown_);
    }

    [[nodiscard]] bool leq(const record& theirs) const {
        return unknown_.leq(theirs.unknown_) && over([&](auto... field) {
                   return (... && (fields_.*field.member).leq(theirs.fields_.*field.member));
               });
    }

    [[nodiscard]] bool is_bottom() const {
        return unknown_.empty() &&
               over([&](auto... field) { return (... && crdt::is_bottom(fields_.*field.member)); });
    }

    [[nodiscard, gnu::cold]] digest_type digest(std::uint64_t seed = 0) const {
        return over(
            [&](auto... field) { return digest_type{{crdt::digest(fields_.*field.member, seed)...}}; });
    }

    /// A field that either side does not know is sent whole.
    [[nodiscard, gnu::cold]] record delta_since(const digest_type& theirs) const {
        record missing;
        over_each([&]<std::size_t Index>(auto field) {
            const auto& known = std::get<Index>(theirs.fields);
            missing.fields_.*field.member =
                known ? (fields_.*field.member).delta_since(*known) : fields_.*field.member;
        });
        missing.unknown_ = unknown_;
        return missing;
    }

    [[nodiscard]] std::vector<record> decompose() const {
        std::vector<record> parts;
        over_each([&]<std::size_t Index>(auto field) {
            for (auto& each : (fields_.*field.member).decompose()) {
                parts.emplace_back().fields_.*field.member = std::move(each);
            }
        });
        for (detail::opaque_fields& each : unknown_.decompose()) {
            parts.emplace_back().unknown_ = std::move(each);
        }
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

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return over([&](auto... each) { return (std::size_t{0} + ... + meter(fields_.*each.member)); });
    }

    friend bool operator==(const record& a, const record& b) {
        return a.unknown_ == b.unknown_ && over([&](auto... field) {
                   return (... && (a.fields_.*field.member == b.fields_.*field.member));
               });
    }

    void write(byte_writer& out) const {
        out.write_varint(over([&](auto... field) {
            return (unknown_.field_count() + ... + (crdt::is_bottom(fields_.*field.member) ? 0U : 1U));
        }));
        over_each([&]<std::size_t Index>(auto field) {
            if (!crdt::is_bottom(fields_.*field.member)) {
                out.write_varint(Index);
                out.write_varint(1); // the number of states
                out.write_frame([&] { write_value(out, fields_.*field.member); });
            }
        });
        unknown_.write(out);
    }

    [[nodiscard]] static record read(byte_reader& in) {
        record made;
        detail::field_reader states(in);
        bool has_state = states.next();
        over_each([&]<std::size_t Index>(auto field) {
            for (; has_state && states.position() == Index; has_state = states.next()) {
                join_encoded(made.fields_.*field.member, states.state());
            }
        });
        for (; has_state; has_state = states.next()) {
            made.unknown_.add(states.position(), detail::unread_text(states.state()));
        }
        return made;
    }

    // --- The requirements of the concepts in gc.hpp and slice.hpp. Unknown fields stay as they are.

    record remove_all(const replica_id& here)
        requires types::are_removable
    {
        record delta;
        over([&](auto... field) {
            (..., (delta.fields_.*field.member = (fields_.*field.member).remove_all(here)));
        });
        return delta;
    }

    /// See detail/masks.hpp.
    [[gnu::cold]] record remove_masked(const replica_id& here, const record& mask)
        requires types::are_removable
    {
        record delta;
        over([&](auto... field) {
            (..., (delta.fields_.*field.member =
                       detail::remove_masked(fields_.*field.member, here, mask.fields_.*field.member)));
        });
        return delta;
    }

    [[nodiscard]] bool is_removed() const noexcept
        requires types::are_removable
    {
        return unknown_.empty() &&
               over([&](auto... field) { return (... && (fields_.*field.member).is_removed()); });
    }

    [[nodiscard]] bool has_garbage() const
        requires types::are_removable
    {
        return over([&](auto... field) { return (... || (fields_.*field.member).has_garbage()); });
    }

    [[nodiscard]] bool is_large(slice_purpose purpose) const { return has_large_field(0, purpose); }

    /// Passes over one field after the other. The slice for collection has all fields. A transfer ends with the last
    /// large field, and repeats the small ones in that slice, so that they are from the same moment.
    [[nodiscard, gnu::cold]] record slice(slice_cursor& cursor) const {
        // `cursor.part` combines the position of the field with the part within that field.
        constexpr std::size_t radix = types::size + 1;
        const std::size_t current = cursor.part % radix;
        const bool has_all = cursor.purpose == slice_purpose::collect;
        cursor.part /= radix;
        record part;
        over_each([&]<std::size_t Index>(auto field) {
            if (has_all) {
                cursor = slice_cursor(slice_purpose::collect);
            }
            if (has_all || Index == current) {
                part.fields_.*field.member = slice_field(fields_.*field.member, cursor);
            }
        });
        if (!cursor.is_done) {
            cursor.part = cursor.part * radix + current;
        } else if (cursor.purpose == slice_purpose::transfer &&
                   !has_large_field(current + 1, cursor.purpose)) {
            over_each([&]<std::size_t Index>(auto field) {
                if (!is_large_field(fields_.*field.member, cursor.purpose)) {
                    (part.fields_.*field.member).join(fields_.*field.member);
                }
            });
            part.unknown_ = unknown_;
        } else if (!has_all && current + 1 < types::size) {
            cursor.next_part();
            cursor.part = current + 1;
        } else {
            part.unknown_ = unknown_;
        }
        return part;
    }

    [[gnu::cold]] record collect(const record& stable, const replica_id& here)
        requires types::are_removable
    {
        record delta;
        over_each([&]<std::size_t Index>(auto field) {
            if (auto& mine = fields_.*field.member; mine.is_removed() || mine.has_garbage()) {
                delta.fields_.*field.member = crdt::collect(mine, stable.fields_.*field.member, here);
            }
        });
        return delta;
    }

    [[gnu::cold]] record tidy(const replica_id& here)
        requires types::are_tidyable
    {
        return change_each([&]<tidyable Member>(Member& field) { return field.tidy(here); });
    }

    [[gnu::cold]] record fold(const replica_id& here, const dot_vector& ended)
        requires types::are_foldable
    {
        return change_each([&]<foldable Member>(Member& field) { return field.fold(here, ended); });
    }

    void find_rights(std::vector<held_rights>& found) const
        requires types::any_keeps_rights
    {
        over_each([&]<std::size_t Index>(auto field) {
            if constexpr (keeps_rights<typename decltype(field)::member_type>) {
                (fields_.*field.member).find_rights(found);
            }
        });
    }

    record take_over(const replica_id& here, const replica_id& ended)
        requires types::any_keeps_rights
    {
        return change_each([&]<keeps_rights Member>(Member& field) { return field.take_over(here, ended); });
    }

private:
    template <class...>
    friend class detail::converter;

    /// Calls change(field) for each field that it accepts, and returns the deltas as one record.
    template <class Change>
    record change_each(const Change& change) {
        record delta;
        over_each([&]<std::size_t Index>(auto field) {
            if constexpr (std::invocable<const Change&, typename decltype(field)::member_type&>) {
                delta.fields_.*field.member = change(fields_.*field.member);
            }
        });
        return delta;
    }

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

    template <class Field>
    [[nodiscard]] static bool is_large_field(const Field& value, slice_purpose purpose) {
        if constexpr (sliceable<Field>) {
            return value.is_large(purpose);
        }
        return false;
    }

    /// Ignores the fields before the position `first`.
    [[nodiscard]] bool has_large_field(std::size_t first, slice_purpose purpose) const {
        bool found = false;
        over_each([&]<std::size_t Index>(auto field) {
            found = found || (Index >= first && is_large_field(fields_.*field.member, purpose));
        });
        return found;
    }

    template <class Member>
    [[nodiscard]] static Member slice_field(const Member& field, slice_cursor& cursor) {
        if constexpr (sliceable<Member>) {
            if (field.is_large(cursor.purpose)) {
                return field.slice(cursor);
            }
        }
        cursor.is_done = true;
        return field;
    }

    template <class Member>
    static void join_encoded(Member& field, byte_reader& in) {
        auto state = read_value<Member>(in);
        in.expect_end();
        if (crdt::is_bottom(state)) {
            in.fail("a field that is not empty");
        }
        if (crdt::is_bottom(field)) {
            field = std::move(state);
        } else {
            field.join(state);
        }
    }

    Struct fields_;
    /// Has only positions beyond those of `fields_`.
    detail::opaque_fields unknown_;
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
