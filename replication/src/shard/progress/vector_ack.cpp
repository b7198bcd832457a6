#include "shard/progress/vector_ack.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>

namespace phoenix::replication {

std::vector<codec::vector_entry> vector_ack::take_unreported(const tracked_vector& joined) {
    std::vector<codec::vector_entry> unreported;
    joined.visit_changes(sent_revision_, [&](const crdt::replica_id& origin, std::uint64_t number) {
        if (is_unreported(origin, number)) {
            unreported.push_back({to_wire(origin), number});
        }
    });
    sent_revision_ = joined.revision();
    // With many writers, the next changes may overflow the log of `joined`. Only a copy can then tell what is new.
    const bool needs_copy = unreported.size() > change_log<crdt::replica_id>::kept / 2;
    sent_ = needs_copy ? joined.entries() : batch_vector();
    return unreported;
}

std::vector<codec::vector_entry> vector_ack::take_unreported(const tracked_vector& joined,
                                                             std::span<const crdt::replica_id> origins) {
    std::vector<codec::vector_entry> unreported;
    for (const crdt::replica_id& origin : origins) {
        if (const std::uint64_t number = joined.at(origin); is_unreported(origin, number)) {
            unreported.push_back({to_wire(origin), number});
            sent_.advance(origin, number);
        }
    }
    return unreported;
}

void vector_ack::add_page(const tracked_vector& joined, std::vector<codec::vector_entry>& unreported) {
    const auto first_repeated = static_cast<std::ptrdiff_t>(unreported.size());
    std::size_t room = page_entries;
    crdt::replica_id last;
    for (const auto& [origin, number] : joined.entries()) {
        if (origin > page_end_ && room > 0) {
            --room;
            last = origin;
            if (!std::ranges::binary_search(unreported.begin(), unreported.begin() + first_repeated,
                                            codec::vector_entry{to_wire(origin), number})) {
                unreported.push_back({to_wire(origin), number});
            }
        }
    }
    // A page that is not full was the last one, so the next call begins with the first entry again.
    page_end_ = room == 0 ? last : crdt::replica_id();
    std::ranges::sort(unreported);
}

} // namespace phoenix::replication
