// The fields of a record that only a later release knows. They cannot be joined here, so each is a set of encoded states.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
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

struct encoded_field {
    std::uint64_t position;
    byte_reader state;
};

/// Splits an encoded record into the states of its fields. Throws decode_error.
[[nodiscard]] std::vector<encoded_field> read_fields(byte_reader& in);

/// Returns the bytes that the reader has left.
[[nodiscard]] std::string_view unread_text(byte_reader in);

} // namespace phoenix::crdt::detail
