#include <phoenix/crdt/detail/opaque_fields.hpp>

#include <algorithm>
#include <iterator>

namespace phoenix::crdt::detail {

std::size_t opaque_fields::field_count() const {
    std::size_t count = 0;
    for (auto each = states_.begin(); each != states_.end();
         each = states_.lower_bound({each->first + 1, {}})) {
        ++count;
    }
    return count;
}

void opaque_fields::add(std::uint64_t position, std::string_view state) {
    states_.emplace(position, state);
}

void opaque_fields::join(const opaque_fields& theirs) {
    for (const auto& each : theirs.states_) {
        states_.insert(each);
    }
}

bool opaque_fields::leq(const opaque_fields& theirs) const {
    return std::ranges::all_of(states_, [&](const auto& each) { return theirs.states_.contains(each); });
}

opaque_fields opaque_fields::without(const opaque_fields& theirs) const {
    opaque_fields rest;
    for (const auto& each : states_) {
        if (!theirs.states_.contains(each)) {
            rest.states_.insert(rest.states_.end(), each);
        }
    }
    return rest;
}

std::vector<opaque_fields> opaque_fields::decompose() const {
    std::vector<opaque_fields> parts;
    for (const auto& each : states_) {
        parts.emplace_back().states_.insert(each);
    }
    return parts;
}

void opaque_fields::write(byte_writer& out) const {
    for (auto each = states_.begin(); each != states_.end();) {
        const auto end = states_.lower_bound({each->first + 1, {}});
        out.write_varint(each->first);
        out.write_varint(static_cast<std::uint64_t>(std::distance(each, end)));
        for (; each != end; ++each) {
            out.write_string(each->second);
        }
    }
}

bool field_reader::next() {
    constexpr std::uint64_t position_max = 0xffff;
    const bool begins_field = states_left_ == 0;
    if (begins_field) {
        if (fields_left_ == 0) {
            return false;
        }
        --fields_left_;
        const std::size_t at = in_.position();
        const std::uint64_t position = in_.read_varint(position_max, "a field's position");
        states_left_ = in_.read_count(1, "states");
        if (states_left_ == 0 || (!std::exchange(is_first_, false) && position <= position_)) {
            byte_reader::fail_at(at, "fields in ascending order, each with at least one state");
        }
        position_ = position;
    }
    --states_left_;
    state_ = in_.read_frame();
    const std::string_view previous = std::exchange(text_, unread_text(state_));
    if (!begins_field && text_ <= previous) {
        state_.fail("the states of a field in ascending order, each once");
    }
    return true;
}

std::string_view unread_text(byte_reader in) {
    const auto bytes = in.read_raw(in.remaining());
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

} // namespace phoenix::crdt::detail
