#include <phoenix/replication/detail/agents/cell.hpp>

namespace phoenix::replication::agents::detail {

namespace {

[[nodiscard]] constexpr bool is_retired_time(std::uint64_t entry) noexcept {
    return entry % 2 == 1;
}

} // namespace

write_times write_times::record(node_id node, std::uint64_t time) {
    std::uint64_t& entry = entries_.all_of(node)[0];
    entry = std::max(entry, 2 * std::min(std::max(time, entry / 2 + 1), time_max));
    write_times delta;
    delta.entries_.append(node, {entry});
    return delta;
}

write_times write_times::live() const {
    write_times found;
    for (const auto& each : entries_) {
        if (!is_retired_time(each.total[0])) {
            found.entries_.append(each.key, each.total);
        }
    }
    return found;
}

crdt::version_vector write_times::to_vector() const {
    crdt::version_vector found;
    for (const write_times all = live(); const auto& each : all.entries_) {
        found.advance({node_id(each.key), 0}, each.total[0] / 2);
    }
    return found;
}

write_times write_times::retire() {
    write_times delta;
    for (const write_times all = live(); const auto& each : all.entries_) {
        delta.entries_.append(each.key, {each.total[0] + 1});
    }
    join(delta);
    return delta;
}

bool write_times::has_garbage() const noexcept {
    return std::ranges::any_of(entries_, [](const auto& each) { return is_retired_time(each.total[0]); });
}

void write_times::collect(const write_times& stable) {
    write_times kept;
    for (const auto& each : entries_) {
        if (!is_retired_time(each.total[0]) || stable.entries_.find(each.key) != each.total) {
            kept.entries_.append(each.key, each.total);
        }
    }
    *this = std::move(kept);
}

void write_times::keep_only(std::span<const crdt::replica_id> writers) {
    write_times kept;
    for (const auto& each : entries_) {
        if (is_retired_time(each.total[0]) ||
            std::ranges::count(writers, node_id(each.key), &crdt::replica_id::node) > 0) {
            kept.entries_.append(each.key, each.total);
        }
    }
    *this = std::move(kept);
}

void write_times::join(const write_times& theirs) {
    entries_.join(theirs.entries_);
}

bool write_times::leq(const write_times& theirs) const noexcept {
    return entries_.leq(theirs.entries_);
}

std::size_t write_times::heap_bytes(crdt::heap_meter meter) const {
    return meter(entries_);
}

void write_times::write(crdt::byte_writer& out) const {
    out.write_varint(entries_.size());
    for (const auto& each : entries_) {
        out.write_varint(each.key);
        out.write_fixed64(each.total[0]);
    }
}

write_times write_times::read(crdt::byte_reader& in) {
    write_times made;
    std::uint64_t previous = 0;
    for (std::size_t left = in.read_count(1 + sizeof(std::uint64_t), "times of writes"); left > 0; --left) {
        const std::uint64_t node = in.read_varint();
        const std::uint64_t entry = in.read_fixed64();
        if (entry == 0 || (!made.is_bottom() && node <= previous)) {
            in.fail("ascending nodes with times above zero");
        }
        made.entries_.append(node, {entry});
        previous = node;
    }
    return made;
}

} // namespace phoenix::replication::agents::detail
