#include <phoenix/replication/detail/agents/cell.hpp>

namespace phoenix::replication::agents::detail {

void write_time::add_to(crdt::version_vector& times) const {
    times.advance({node, 0}, std::min(std::max(nanoseconds, times.at({node, 0}) + 1), nanoseconds_max));
}

void write_time::write(crdt::byte_writer& out) const {
    out.write_varint(node);
    out.write_fixed64(nanoseconds);
}

write_time write_time::read(crdt::byte_reader& in) {
    const write_time made{node_id(in.read_varint()), in.read_fixed64()};
    if (made.nanoseconds == 0 || made.nanoseconds > nanoseconds_max) {
        in.fail("a time from 1 to 2^63 - 1");
    }
    return made;
}

void write_times::record(const crdt::replica_id& here, write_time time, write_times& delta) {
    for (const auto& each : entries_.store().values()) {
        if (each.value.node == time.node) {
            time.nanoseconds = std::max(time.nanoseconds, each.value.nanoseconds + 1);
        }
    }
    time.nanoseconds = std::min(time.nanoseconds, write_time::nanoseconds_max);
    const auto is_replaced = [&](const crdt::dot&, const write_time& earlier) {
        return earlier.node == time.node;
    };
    entries_.replace_if(here, delta.entries_, is_replaced, time);
}

void write_times::clear(const crdt::replica_id& here, write_times& delta) {
    entries_.clear(here, delta.entries_);
}

crdt::version_vector write_times::to_vector() const {
    crdt::version_vector found;
    for (const auto& each : entries_.store().values()) {
        found.advance({each.value.node, 0}, each.value.nanoseconds);
    }
    return found;
}

bool write_times::has_garbage() const {
    return entries_.has_garbage();
}

void write_times::collect(const write_times& stable, const crdt::replica_id& here) {
    entries_.collect(stable.entries_, here);
}

void write_times::forget(const write_times& earlier, const crdt::dot_vector& watermark) {
    entries_.forget(earlier.entries_, watermark);
}

write_times write_times::forgotten(const crdt::dot_vector& watermark) const {
    write_times delta;
    delta.entries_ = entries_.forgotten(watermark);
    return delta;
}

write_times write_times::forgotten(const crdt::dot_vector& watermark, const write_times& other) const {
    write_times delta;
    delta.entries_ = entries_.forgotten(watermark, other.entries_);
    return delta;
}

void write_times::join(const write_times& theirs) {
    entries_.join(theirs.entries_);
}

bool write_times::leq(const write_times& theirs) const {
    return entries_.leq(theirs.entries_);
}

std::size_t write_times::heap_bytes(crdt::heap_meter meter) const {
    return meter(entries_);
}

void write_times::write(crdt::byte_writer& out) const {
    entries_.write(out);
}

write_times write_times::read(crdt::byte_reader& in) {
    write_times made;
    crdt::detail::assign_in_place(made.entries_,
                                  [&] { return crdt::detail::dotted_values<write_time>::read(in); });
    return made;
}

} // namespace phoenix::replication::agents::detail
