// A named pointer to a member of a user's struct. `composite` and `record` take a list of these fields, and a struct
// lists its renamed members in this way (memberwise.hpp).
#pragma once

namespace phoenix::crdt {

/// For example field("tags", &page::tags). The name is not serialized.
template <class Struct, class Member>
struct field {
    constexpr field(const char* field_name, Member Struct::* field_member) noexcept
        : name(field_name), member(field_member) {}

    using member_type = Member;

    const char* name;
    Member Struct::* member;
};

} // namespace phoenix::crdt
