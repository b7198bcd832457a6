// The checks of messages that their schemas cannot express. Encoding and decoding call them after those of the schemas.
#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/codec/detail/recording.hpp>

#include "checks.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <numeric>
#include <tuple>

namespace phoenix::codec::detail {

namespace {

void require_at_least(std::string_view where, std::uint64_t least, std::uint64_t found) {
    if (found < least) {
        refuse(where, fmt::format("{} or more", least), found);
    }
}

template <class Rows>
void require_ascending_nodes(std::string_view where, const Rows& rows) {
    std::uint64_t previous = 0;
    for (const auto& each : rows) {
        if (each.node <= previous) {
            refuse(where, "nodes in ascending order, each once, from 1 on", each.node);
        }
        previous = each.node;
    }
}

void check_formats(std::span<const data_format> formats) {
    const data_format* previous = nullptr;
    for (const data_format& each : formats) {
        require_at_least("formats.version", 1, each.version);
        if (previous != nullptr &&
            std::tie(each.name, each.version) <= std::tie(previous->name, previous->version)) {
            refuse("formats", "each name and version once, in order", each.name);
        }
        previous = &each;
    }
}

void check_list_rows(std::string_view where, std::span<const list_row> rows) {
    require_ascending_nodes(where, rows);
    for (const list_row& row : rows) {
        for (const auto& [keyspace, shards] : row.holdings) {
            if (shards.empty() || std::ranges::adjacent_find(shards, std::greater_equal()) != shards.end()) {
                refuse("holdings", "at least one shard of a keyspace, in ascending order", keyspace);
            }
        }
    }
}

void check_hashes(std::string_view where, std::span<const std::uint64_t> numbers) {
    if (!numbers.empty()) {
        require_at_most(where, hash_max, std::ranges::max(numbers));
    }
}

void check_names(std::string_view where, std::span<const std::uint64_t> names) {
    check_hashes(where, names);
    if (std::ranges::count(names, 0) > 0) [[unlikely]] {
        refuse(where, "names from 1 on", std::uint64_t{0});
    }
}

void check_merkle_ranges(const merkle_request& message) {
    const bool wants_children = message.query == merkle_query::children;
    require_at_most("merkle_request.bits", wants_children ? 56 : 60, message.bits);
    if (wants_children && message.bits % 4 != 0) [[unlikely]] {
        refuse("merkle_request.bits", "a multiple of 4 for the children of subtrees", message.bits);
    }
    if (message.prefixes.empty()) [[unlikely]] {
        refuse("merkle_request.prefixes", "at least one prefix, which is 0 for the root", "none");
    }
    require_at_most("merkle_request.prefixes in number", merkle_ranges_max, message.prefixes.size());
    require_ascending("merkle_request.prefixes", message.prefixes);
    require_at_most("merkle_request.prefixes", (std::uint64_t{1} << message.bits) - 1,
                    message.prefixes.back());
}

} // namespace

// --- Sessions.

void check(const hello& message, const limits& /*bounds*/) {
    require_at_least("hello.wire_min", 1, message.wire_min);
    if (message.wire_max < message.wire_min) {
        refuse("hello.wire_max", fmt::format("wire_min ({}) or more", message.wire_min), message.wire_max);
    }
}

void check(const welcome& message, const limits& /*bounds*/) {
    require_at_least("welcome.frame_bytes_max", 1024, message.frames.frame_bytes_max);
    if (message.window_bytes < message.frames.frame_bytes_max) {
        refuse("welcome.window_bytes",
               fmt::format("frame_bytes_max ({}) or more", message.frames.frame_bytes_max),
               message.window_bytes);
    }
    std::string_view previous;
    for (const type_entry& each : message.types) {
        if (each.name.empty()) {
            refuse("welcome.type_names", "a name for each type", "an empty one");
        }
        if (each.name <= previous) {
            refuse("welcome.type_names", "each name once, in order", each.name);
        }
        previous = each.name;
    }
    if ((message.compressions & ~compact_acks_bit) != 0) {
        require_at_least("welcome.compression_window_bytes", compression_window_min,
                         message.compression_window_bytes);
    }
    check_formats(message.formats);
}

// --- Members.

void check(const members& message, const limits& /*bounds*/) {
    require_ascending_nodes("members.rows", message.rows);
    check_formats(message.formats);
}

void check(const clock_probe& message, const limits& /*bounds*/) {
    if (const std::uint64_t time = std::max(message.time_us, message.restored_us);
        time > clock_probe::time_us_max) {
        refuse("clock_probe", "a time of at most 2^60 microseconds", time);
    }
}

void check(const raft_member_list& message, const limits& /*bounds*/) {
    check_list_rows("raft_member_list.rows", message.rows);
    for (const list_row& row : message.rows) {
        // These belong to requests, and the checksum of a list does not cover them.
        if (row.disks != 0 || row.checked_members != 0) {
            refuse("raft_member_list.rows", "neither disks nor checked_members", row.node);
        }
    }
}

void check(const list_request& message, const limits& /*bounds*/) {
    check_list_rows("list_request.row", {&message.row, 1});
}

// --- Repairs.

void check(const merkle_request& message, const limits& /*bounds*/) {
    check_merkle_ranges(message);
    if (message.query == merkle_query::children && (message.hash_bytes == 0 || message.hash_bytes > 32))
        [[unlikely]] {
        refuse("merkle_request.hash_bytes", "1 to 32", message.hash_bytes);
    }

    require_rows("merkle_request.capacities",
                 message.query == merkle_query::sketch ? message.prefixes.size() : 0,
                 message.capacities.size());
    std::size_t sums = 0;
    for (const std::size_t capacity : message.capacities) {
        require_at_most("merkle_request.capacities", sketch_capacity_max, capacity);
        sums += 2 * capacity + 1;
    }
    require_rows("merkle_request.power_sums", sums, message.power_sums.size());
    check_hashes("merkle_request.power_sums", message.power_sums);

    check_names("merkle_request.names", message.names);
    require_ascending("merkle_request.names", message.names);
    for (const std::uint64_t name : message.names) {
        if (message.query != merkle_query::list ||
            !std::ranges::binary_search(message.prefixes, name >> (name_bits - message.bits))) [[unlikely]] {
            refuse("merkle_request.names", "only names within the ranges of a list", name);
        }
    }
    require_rows("merkle_request.states", message.names.size(), message.states.size());
    check_hashes("merkle_request.states", message.states);
}

void check(const merkle_reply& message, const limits& /*bounds*/) {
    check_names("merkle_reply.names", message.names);
}

void check(const merkle_end& message, const limits& /*bounds*/) {
    require_at_most("merkle_end.bits", 60, message.bits);
    require_at_most("merkle_end.prefix", (std::uint64_t{1} << message.bits) - 1, message.prefix);
}

void check(const object_request& message, const limits& /*bounds*/) {
    if (message.names.empty()) {
        refuse("object_request.names", "at least one name", "none");
    }
    check_names("object_request.names", message.names);
    if (!message.digests.empty()) {
        require_rows("object_request.digest_ends", message.names.size(), message.digests.size());
    }
}

void check(const object_copies& message, const limits& /*bounds*/) {
    if (message.copies.empty()) [[unlikely]] {
        refuse("object_copies.copies", "at least one object", "none");
    }
    for (const object_copy& each : message.copies) {
        require_at_most("object_copies.copies.hash", hash_max, each.hash);
        if (each.type == 0 && each.key.size() + each.state.size() + each.hash > 0) [[unlikely]] {
            refuse("object_copies.copies", "a type for each object", std::uint64_t{0});
        }
    }
    if (message.total == 0) {
        require_at_most("object_copies.offset without a total", 0, message.offset);
        return;
    }
    require_at_most("object_copies.total", parts_total_max, message.total);
    require_at_most("object_copies.copies with a total", 1, message.copies.size());
    const std::size_t bytes = message.copies.front().state.size();
    if (bytes == 0 || bytes > message.total || message.offset > message.total - bytes) [[unlikely]] {
        refuse("object_copies.offset",
               fmt::format("a part of at least one byte within the {} bytes of the object", message.total),
               fmt::format("{} bytes at offset {}", bytes, message.offset));
    }
}

void check(const object_offer& message, const limits& /*bounds*/) {
    check_names("object_offer.names", message.names);
    check_hashes("object_offer.correct", message.correct);
    if (!message.correct.empty()) {
        require_rows("object_offer.correct", message.names.size(), message.correct.size());
    }
}

// --- Raft.

void check(const raft_steps& message, const limits& /*bounds*/) {
    if (message.steps.empty()) [[unlikely]] {
        refuse("raft_steps.steps", "at least one step", "none");
    }
    // In the order of raft_kind.
    std::array left{
        message.appends.size(),           message.append_replies.size(), message.append_refusals.size(),
        message.vote_requests.size(),     message.vote_replies.size(),   message.timeouts.size(),
        message.transfers.size(),         message.changes.size(),        message.proposals.size(),
        message.proposal_refusals.size(), message.reads.size(),          message.read_replies.size()};
    static_assert(left.size() == raft_steps::kind_count);
    for (const raft_step& each : message.steps) {
        --left[static_cast<std::size_t>(each.kind)];
    }
    if (std::reduce(left.begin(), left.end(), std::size_t{0}, std::bit_or()) != 0) [[unlikely]] {
        refuse("raft_steps", "one message for each step, in the list for its kind", "other numbers");
    }
}

// --- Services.

void check(const rpc_reply& message, const limits& /*bounds*/) {
    const bool has_value = message.outcome == rpc_outcome::ok || message.outcome == rpc_outcome::unconfirmed;
    if (has_value == message.body.empty()) {
        refuse("rpc_reply.body", has_value ? "a message" : "no bytes after a failure", message.body.size());
    }
}

void check(const client_subscribe& message, const limits& /*bounds*/) {
    if (message.keyspace.empty()) {
        require_at_most("client_subscribe.keys", 0, message.keys.size());
        require_at_most("client_subscribe.prefixes", 0, message.prefixes.size());
    }
}

void check(const client_objects& message, const limits& /*bounds*/) {
    if (message.entries.empty() && message.remaining != 0) {
        refuse("client_objects.remaining", "0 in a frame without entries", message.remaining);
    }
}

void check(const keyspace_copies& message, const limits& /*bounds*/) {
    for (const announced_copy& each : message.copies) {
        if (each.shard >= message.shards) {
            refuse("keyspace_copies.copies", fmt::format("a shard below {}", message.shards), each.shard);
        }
    }
    for (const whole_copy& each : message.whole_copies) {
        if (each.shard >= message.shards) {
            refuse("keyspace_copies.whole_copies", fmt::format("a shard below {}", message.shards),
                   each.shard);
        }
    }
}

void check(const field_schema& message, const limits& /*bounds*/) {
    const std::vector<declared_field>& fields = message.fields;
    std::size_t bytes = 0;
    for (std::size_t row = 0; row < fields.size(); ++row) {
        if (row > 0 && fields[row].name <= fields[row - 1].name) {
            refuse("field_schema.fields", "ascending names",
                   fmt::format("a name out of order in row {}", row));
        }
        bytes += fields[row].name.size() + fields[row].type.size() + fields[row].policy.size();
    }
    require_at_most("the texts of field_schema in bytes", field_schema::text_bytes_max, bytes);
}

void check(const presence_page& message, const limits& /*bounds*/) {
    if (message.last > message.latest) {
        refuse("presence_page.last", fmt::format("at most {}", message.latest), message.last);
    }
    std::uint64_t previous = 0;
    for (const presence_change& each : message.changes) {
        if (each.version <= previous || each.version > message.last) {
            refuse("presence_page.changes", fmt::format("ascending versions from 1 to {}", message.last),
                   each.version);
        }
        if (each.room.empty() && !each.value.empty()) {
            refuse("presence_page.values", "no bytes for a removal", each.value.size());
        }
        require_at_most("an entry of presence_page in bytes", presence_entry_bytes_max,
                        each.room.size() + each.value.size());
        previous = each.version;
    }
}

void check(const recording_start& message, const limits& /*bounds*/) {
    if (const std::uint32_t known = recording_start().format; message.format != known) {
        refuse("recording.format", std::to_string(known),
               fmt::format("{}: read the file with the release that wrote it", message.format));
    }
}

} // namespace phoenix::codec::detail
