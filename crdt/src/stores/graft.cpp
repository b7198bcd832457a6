// An edit is an arbitrary function, so only its result is known. Each unknown member therefore stays in its place, and
// the edit is refused if some other history of the same result would put different unknown members there.
#include <phoenix/crdt/detail/graft.hpp>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <string_view>

namespace phoenix::crdt::detail {

namespace {

[[nodiscard]] std::string_view as_graft_text(std::span<const std::byte> bytes) noexcept {
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

/// Returns the unknown members in a part, with their places. Empty if there are none, or if all have their defaults.
[[nodiscard]] std::string unknown_in(const outline& whole) {
    if (whole.form == outline::kind::opaque) {
        return std::string(std::ranges::equal(whole.bytes, whole.known) ? "" : as_graft_text(whole.bytes));
    }
    byte_writer out;
    if (!whole.tail.empty()) {
        out.write_string(as_graft_text(whole.tail));
    }
    for (const outline& part : whole.parts) {
        if (const std::string inner = unknown_in(part); !inner.empty()) {
            out.write_string(as_graft_text(part.place));
            out.write_string(inner);
        }
    }
    return std::string(as_graft_text(out.bytes()));
}

/// Calls visit(old, part) for each of the parts of `after`. `old` has the same place in `before`, or is null.
template <class Visit>
void for_each_place(const outline* before, const outline& after, Visit visit) {
    std::map<std::string_view, const outline*> places;
    if (before != nullptr) {
        for (const outline& old : before->parts) {
            places.emplace(as_graft_text(old.place), &old);
        }
    }
    for (const outline& part : after.parts) {
        visit(places[as_graft_text(part.place)], part);
    }
}

[[nodiscard]] bool is_unchanged(const outline* before, const outline& after) noexcept {
    return before != nullptr && before->known == after.known;
}

/// True if a list has an element whose known members none of its former elements had, or more of them than before.
[[nodiscard]] bool gains_elements(const outline* before, const outline& after) {
    const auto elements = [](const outline& list) {
        std::multiset<std::string_view> all;
        for (const outline& each : list.parts) {
            all.insert(as_graft_text(each.known));
        }
        return all;
    };
    return before == nullptr || !std::ranges::includes(elements(*before), elements(after));
}

/// The old parts from which a part of the edited value may have come.
class part_origins {
public:
    part_origins(const outline& before, const outline& after) { add(&after, before, false); }

    /// Throws unless all possible origins of each part have the unknown members of the old part in its place.
    void check(const outline* before, const outline& after, bool is_in_list, bool may_be_new) {
        const bool can_have_members = after.form == outline::kind::structure ||
                                      after.form == outline::kind::opaque || !after.parts.empty();
        const bool is_same = is_unchanged(before, after);
        if (!can_have_members || (is_same && !is_in_list)) {
            return;
        }
        const std::string staying = before != nullptr ? unknown_in(*before) : "";
        const auto agree = [&](const unknown_set& origins) {
            return origins.size() == origins.count(staying);
        };
        of_type& origins = types_[after.type];
        // An element of a list looks unchanged, too, if an equal one has moved to its index.
        const bool is_certain = is_same ? agree(origins.moved_by_content[as_graft_text(after.known)])
                                        : agree(origins.moved) &&
                                              agree(origins.copied_by_content[as_graft_text(after.known)]) &&
                                              (!may_be_new || staying.empty());
        if (!is_certain) {
            throw_error(errc::unknown_members,
                        "expected an edit that shows which element keeps which members of a later release. "
                        "Edit on an upgraded node, or change one map entry or member at a time. In a vector, "
                        "hold elements as crdt::kept");
        }
        if (!is_same) {
            const bool is_list = after.form == outline::kind::list;
            const bool has_new = is_list && gains_elements(before, after);
            for_each_place(before, after, [&](const outline* old, const outline& part) {
                check(old, part, is_list, has_new);
            });
        }
    }

private:
    /// Results of unknown_in().
    using unknown_set = std::set<std::string>;

    /// A part can move only to a place of its own type.
    struct of_type {
        /// The parts that have changed or vanished. Each may have moved anywhere, and may have changed there.
        unknown_set moved;
        std::map<std::string_view, unknown_set> moved_by_content;
        /// All parts, by their known members.
        std::map<std::string_view, unknown_set> copied_by_content;
    };

    /// `after` is the part that is now in the place of `before`, or null.
    void add(const outline* after, const outline& before, bool is_parent_unchanged) {
        const bool is_same = is_parent_unchanged || is_unchanged(after, before);
        const std::string unknown = unknown_in(before);
        of_type& origins = types_[before.type];
        origins.copied_by_content[as_graft_text(before.known)].insert(unknown);
        if (!is_same) {
            origins.moved.insert(unknown);
            origins.moved_by_content[as_graft_text(before.known)].insert(unknown);
        }
        for_each_place(after, before,
                       [&](const outline* now, const outline& old) { add(now, old, is_same); });
    }

    std::map<std::type_index, of_type> types_;
};

void write_grafted(byte_writer& out, const outline* before, const outline& after) {
    if (is_unchanged(before, after)) {
        return out.write_raw(before->bytes);
    }
    if (before == nullptr || unknown_in(*before).empty()) {
        return out.write_raw(after.bytes);
    }
    const auto write_parts = [&](std::span<const std::byte> bytes) {
        const std::byte* next = bytes.data();
        for_each_place(before, after, [&](const outline* old, const outline& part) {
            out.write_raw({next, part.bytes.data()});
            write_grafted(out, old, part);
            next = part.bytes.data() + part.bytes.size();
        });
        out.write_raw({next, bytes.data() + bytes.size()});
    };
    if (after.form == outline::kind::opaque) {
        throw_error(
            errc::unknown_members,
            "expected a class whose write() reproduces the bytes that its read() got, found bytes of "
            "another release that the edit would lose. Edit on an upgraded node, or replace the value");
    }
    if (after.form != outline::kind::structure) {
        return write_parts(after.bytes);
    }
    const bool has_tail = !before->tail.empty();
    out.write_varint(has_tail ? before->members : after.members);
    out.write_frame([&] {
        write_parts(after.head);
        out.write_raw(before->tail);
    });
    // A known member that looks like its default may contain unknown ones.
    out.write_varint(has_tail ? before->defaults : 0);
}

} // namespace

void graft(byte_writer& out, const outline& before, const outline& after) {
    part_origins(before, after).check(&before, after, false, false);
    write_grafted(out, &before, after);
}

} // namespace phoenix::crdt::detail
