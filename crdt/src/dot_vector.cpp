#include <phoenix/crdt/dot_vector.hpp>

#include <phoenix/crdt/byte_stream.hpp>

#include <algorithm>

namespace phoenix::crdt {

constinit thread_local dot_clock* dot_clock::current = nullptr;

std::uint64_t dot_vector::at(const replica_id& replica) const noexcept {
    const auto next = std::ranges::lower_bound(entries_, replica, {}, &entry::replica);
    if (next == entries_.end() || next->replica.node != replica.node) {
        return 0;
    }
    return next->replica == replica || next->counter == closed ? next->counter : 0;
}

void dot_vector::advance(const replica_id& replica, std::uint64_t counter) {
    auto next = std::ranges::lower_bound(entries_, replica, {}, &entry::replica);
    if (next != entries_.end() && next->replica == replica) [[likely]] {
        next->counter = std::max(next->counter, counter);
    } else if (counter > at(replica)) {
        next = entries_.insert(next, {replica, counter});
    } else {
        return;
    }
    if (counter == closed) {
        entries_.erase(std::ranges::lower_bound(entries_, replica_id{replica.node, 0}, {}, &entry::replica),
                       next);
    }
}

void dot_vector::merge(const dot_vector& other) {
    for (const auto& [replica, counter] : other) {
        advance(replica, counter);
    }
}

bool dot_vector::leq(const dot_vector& other) const noexcept {
    return std::ranges::all_of(entries_,
                               [&](const entry& each) { return each.counter <= other.at(each.replica); });
}

void dot_vector::write(byte_writer& out) const {
    out.write_varint(entries_.size());
    for (const auto& [replica, counter] : entries_) {
        write_value(out, replica);
        out.write_varint(counter);
    }
}

dot_vector dot_vector::read(byte_reader& in) {
    dot_vector made;
    for (std::size_t left = in.read_count(3, "replicas"); left > 0; --left) {
        const std::size_t position = in.position();
        const replica_id replica{node_id(in.read_varint()), in.read_varint()};
        if (!made.empty() && replica <= made.entries_.back().replica) {
            byte_reader::fail_at(position, "replicas in ascending order, each once");
        }
        made.advance(replica, in.read_varint());
    }
    return made;
}

} // namespace phoenix::crdt
