// The fields of a record that only a later release knows. They cannot be joined here, so each is a set of encoded states.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

class opaque_fields {
public:
    [[nodiscard]] bool empty() const noexcept { return states_.empty(); }

    [[nodiscard]] std::size_t field_count() const;

    void add(std::uint64_t position, std::string_view state);
    void join(const opaque_fields& theirs);
    [[nodiscard]] bool leq(const opaque_fields& theirs) const;
    [[nodiscard]] opaque_fields without(const opaque_fields& theirs) const;
    [[nodiscard]] std::vector<opaque_fields> decompose() const;

    /// Writes each field as its position and the list of its states.
    void write(byte_writer& out) const;

    friend bool operator==(const opaque_fields&, const opaque_fields&) = default;

private:
    /// Pairs of a field's position and one of its states.
    std::set<std::pair<std::uint64_t, std::string>> states_;
};

/// Splits an encoded record into the states of its fields. Its functions throw decode_error.
class field_reader {
public:
    explicit field_reader(byte_reader& in) : in_(in), fields_left_(in.read_count(3, "fields")) {}

    /// Advances to the next state. Returns false after the last one.
    [[nodiscard]] bool next();

    [[nodiscard]] std::uint64_t position() const noexcept { return position_; }

    [[nodiscard]] byte_reader& state() noexcept { return state_; }

private:
    byte_reader& in_;
    std::size_t fields_left_;
    std::size_t states_left_ = 0;
    std::uint64_t position_ = 0;
    bool is_first_ = true;
    byte_reader state_{byte_source()};
    /// All bytes of `state_`.
    std::string_view text_;
};

/// Returns the bytes that the reader has left.
[[nodiscard]] std::string_view unread_text(byte_reader in);

} // namespace phoenix::crdt::detail
