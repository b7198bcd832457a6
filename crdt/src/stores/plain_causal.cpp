#include <phoenix/crdt/detail/plain_causal.hpp>

#include <phoenix/crdt/hybrid_clock.hpp>

namespace phoenix::crdt::detail {

std::uint64_t plain_context::max(const replica_id& replica) const noexcept {
    std::uint64_t highest = 0;
    for (const range& each : ranges_) {
        highest = each.replica == replica ? each.dots.last : highest;
    }
    return highest;
}

void plain_context::insert_anywhere(const replica_id& replica, interval added) {
    range* next = ranges_.begin();
    while (next != ranges_.end() &&
           (next->replica == replica ? next->dots.last + 1 < added.first : next->replica < replica)) {
        ++next;
    }
    if (next == ranges_.end()) {
        return ranges_.push_back({replica, added});
    }
    const auto touches = [&](const range& other) {
        return other.replica == replica && other.dots.first <= added.last + 1;
    };
    if (!touches(*next)) {
        ranges_.insert(next, {replica, added});
        return;
    }
    next->dots = {std::min(next->dots.first, added.first), std::max(next->dots.last, added.last)};
    while (next + 1 != ranges_.end() && touches(next[1])) {
        next->dots.last = std::max(next->dots.last, next[1].dots.last);
        ranges_.erase(next + 1);
    }
}

// causal_context::write() and read_dot() of dot_store.hpp define the format.

bool plain_context::read(byte_reader& in) {
    for (std::uint64_t replicas = in.read_varint(); replicas > 0; --replicas) {
        const node_id node(in.read_varint());
        const replica_id replica{node, in.read_varint()};
        std::uint64_t left = in.read_varint();
        if (left - 1 >= ranges_max - ranges_.size() || (!empty() && replica <= ranges_.back().replica)) {
            return false;
        }
        for (std::uint64_t before = 0; left > 0; --left) {
            const std::uint64_t gap = in.read_varint();
            const std::uint64_t further = in.read_varint();
            const interval dots{before + 1 + gap, before + 1 + gap + further};
            if ((gap | further | dots.last) > max_counter) {
                return false;
            }
            ranges_.push_back({replica, dots});
            before = dots.last + 1;
        }
    }
    return true;
}

void plain_context::write(byte_writer& out) const {
    std::uint64_t replicas = empty() ? 0 : 1;
    for (std::size_t index = 1; index < ranges_.size(); ++index) {
        replicas += ranges_[index].replica != ranges_[index - 1].replica ? 1 : 0;
    }
    out.write_varint(replicas);
    for (const range* next = ranges_.begin(); next != ranges_.end();) {
        const range* end = next + 1;
        while (end != ranges_.end() && end->replica == next->replica) {
            ++end;
        }
        out.write_varint(next->replica.node);
        out.write_varint(next->replica.incarnation);
        out.write_varint(static_cast<std::uint64_t>(end - next));
        for (std::uint64_t before = 0; next != end; ++next) {
            out.write_varint(next->dots.first - before - 1);
            out.write_varint(next->dots.size() - 1);
            before = next->dots.last + 1;
        }
    }
}

bool plain_context::read_dot(byte_reader& in, dot& found) const {
    std::uint64_t rank = in.read_varint();
    const std::uint64_t written = in.read_varint();
    if (ranges_.size() == 1) [[likely]] {
        const range& only = ranges_.front();
        found = {only.replica, read_counter(written, only.dots.last)};
        return rank == 0 && only.dots.first <= found.counter && found.counter <= only.dots.last;
    }
    for (const range* each = ranges_.begin(); each != ranges_.end(); ++each) {
        const bool is_highest = each + 1 == ranges_.end() || each[1].replica != each->replica;
        if (is_highest && rank-- == 0) {
            found = {each->replica, read_counter(written, each->dots.last)};
            return found.counter == each->dots.last || contains(found);
        }
    }
    return false;
}

void plain_context::write_dot(byte_writer& out, const dot& written) const {
    std::uint64_t rank = 0;
    const range* highest = ranges_.begin();
    for (; highest + 1 != ranges_.end() && highest[1].replica <= written.replica; ++highest) {
        rank += highest[1].replica != highest->replica ? 1 : 0;
    }
    out.write_varint(rank);
    out.write_varint(written_counter(written.counter, highest->dots.last));
}

bool read_writes(byte_reader& in, value_skipper skip, plain_writes& writes) {
    return writes.read(in, [skip](byte_reader& from) {
        const std::size_t start = from.position();
        static_cast<void>(timestamp::read(from));
        skip(from);
        return from.since(start);
    });
}

void write_writes(byte_writer& out, const plain_writes& writes) {
    writes.write(out, [](byte_writer& to, std::span<const std::byte> payload) { to.write_raw(payload); });
}

void write_live_writes(byte_writer& out, const plain_writes& writes) {
    writes.write_content(out,
                         [](byte_writer& to, std::span<const std::byte> payload) { to.write_raw(payload); });
}

} // namespace phoenix::crdt::detail
