// The members of a set in a consensus key. They are ordered by a hash that is the same in every build. So a cursor is
// valid at every peer, and a scan from a random cursor finds random members.
#pragma once

#include <peer/keyspace/redis_value.hpp>

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace resp {

class raft_set {
public:
    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    /// See raft_value::bytes().
    [[nodiscard]] std::size_t bytes() const noexcept;

    [[nodiscard]] bool contains(std::string_view member) const;
    void insert(std::string_view member);
    void erase(std::string_view member);

    /// Like redis_value::members().
    [[nodiscard]] std::vector<std::string_view> members() const;
    /// Like redis_value::scan_members().
    [[nodiscard]] redis_value::page scan(std::uint64_t cursor, std::size_t count) const;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static raft_set read(crdt::byte_reader& in);

private:
    /// A member's cursor, which is below 2^32, and the member.
    using entry = std::pair<std::uint64_t, std::string>;

    [[nodiscard]] static entry entry_of(std::string_view member);

    std::set<entry> entries_;
};

} // namespace resp
