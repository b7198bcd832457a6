#include <peer/keyspace/raft_set.hpp>

#include <algorithm>

namespace resp {

raft_set::entry raft_set::entry_of(std::string_view member) {
    return {crdt::hash_bytes(std::as_bytes(std::span(member))) >> 32, std::string(member)};
}

std::size_t raft_set::bytes() const noexcept {
    std::size_t total = 0;
    for (const entry& each : entries_) {
        total += each.second.size() + element_overhead;
    }
    return total;
}

bool raft_set::contains(std::string_view member) const {
    return entries_.contains(entry_of(member));
}

void raft_set::insert(std::string_view member) {
    entries_.insert(entry_of(member));
}

void raft_set::erase(std::string_view member) {
    entries_.erase(entry_of(member));
}

std::vector<std::string_view> raft_set::members() const {
    return scan(0, size()).names;
}

redis_value::page raft_set::scan(std::uint64_t cursor, std::size_t count) const {
    if (size() <= redis_value::scanned_at_once) {
        cursor = 0;
        count = size();
    }
    redis_value::page found;
    for (auto next = entries_.lower_bound(entry(cursor, "")); next != entries_.end(); ++next) {
        // Members with the same cursor belong to one page.
        if (found.names.size() >= count && next->first != cursor) {
            found.next_cursor = next->first;
            break;
        }
        cursor = next->first;
        found.names.emplace_back(next->second);
    }
    std::ranges::sort(found.names);
    return found;
}

void raft_set::write(crdt::byte_writer& out) const {
    out.write_varint(size());
    for (const entry& each : entries_) {
        out.write_string(each.second);
    }
}

raft_set raft_set::read(crdt::byte_reader& in) {
    raft_set made;
    for (std::size_t left = in.read_count(1, "members"); left > 0; --left) {
        made.entries_.insert(made.entries_.end(), entry_of(in.read_string()));
    }
    return made;
}

} // namespace resp
