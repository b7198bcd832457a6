#include <phoenix/codec/detail/repair_messages.hpp>

#include "flat.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include <repair_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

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
    require_at_most("merkle_request.prefixes in number",
                    message.query == merkle_query::end ? 1 : merkle_ranges_max, message.prefixes.size());
    require_ascending("merkle_request.prefixes", message.prefixes);
    require_at_most("merkle_request.prefixes", (std::uint64_t{1} << message.bits) - 1,
                    message.prefixes.back());
}

void check_merkle_request(const merkle_request& message) {
    require_at_most("merkle_request.query", static_cast<std::uint8_t>(merkle_query::end),
                    static_cast<std::uint8_t>(message.query));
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

void check_merkle_reply(const merkle_reply& message) {
    check_names("merkle_reply.names", message.names);
    require_ascending("merkle_reply.names", message.names);
    require_ascending("merkle_reply.overflowed", message.overflowed);
}

void check_requested(std::span<const std::uint64_t> names) {
    if (names.empty()) [[unlikely]] {
        refuse("object_request.names", "at least one name", "none");
    }
    check_names("object_request.names", names);
}

void check_offer(const object_offer& message) {
    check_names("object_offer.names", message.names);
    require_ascending("object_offer.names", message.names);
    check_hashes("object_offer.correct", message.correct);
    if (!message.correct.empty()) {
        require_rows("object_offer.correct", message.names.size(), message.correct.size());
    }
}

void check_copies(const object_copies& message, const limits& bounds) {
    if (message.copies.empty()) [[unlikely]] {
        refuse("object_copies.types", "at least one object", "none");
    }
    for (const object_copy& each : message.copies) {
        require_at_most("object_copies.keys in bytes", bounds.key_bytes_max, each.key.size());
        require_at_most("object_copies.hashes", hash_max, each.hash);
        if (each.type == 0 && each.key.size() + each.state.size() + each.hash > 0) [[unlikely]] {
            refuse("object_copies.types", "a type for each object", std::uint64_t{0});
        }
    }
    if (message.total == 0) {
        require_at_most("object_copies.offset without a total", 0, message.offset);
        return;
    }
    require_at_most("object_copies.total", parts_total_max, message.total);
    require_at_most("object_copies.types with a total", 1, message.copies.size());
    const std::size_t bytes = message.copies.front().state.size();
    if (bytes == 0 || bytes > message.total || message.offset > message.total - bytes) [[unlikely]] {
        refuse("object_copies.offset",
               fmt::format("a part of at least one byte within the {} bytes of the object", message.total),
               fmt::format("{} bytes at offset {}", bytes, message.offset));
    }
}

} // namespace

frame encode(const state_digest& message, const limits& bounds) {
    require_version_vector("state_digest.has", message.has, bounds);
    message_builder out(state_digest::kind, bounds, 24 * message.has.size() + message.root.size());
    const auto root = out.column(message.root);
    const auto has = out.rows<wire::JoinedBatches>(message.has);
    return out.finish(wire::CreateStateDigest(out.flat(), message.round, message.scope, message.objects, root,
                                              has, message.is_thorough, message.is_pairwise,
                                              message.checks_memory));
}

state_digest state_digest::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::StateDigest>(kind, payload, bounds);
    state_digest message{.round = flat.round(),
                         .scope = flat.scope(),
                         .objects = flat.objects(),
                         .has = owned(rows<vector_entry>("state_digest.has", flat.has())),
                         .is_thorough = flat.is_thorough(),
                         .is_pairwise = flat.is_pairwise(),
                         .checks_memory = flat.checks_memory()};
    // A request for a digest may leave out the root.
    if (const auto root = bytes(flat.root()); !root.empty()) {
        require_rows("state_digest.root", message.root.size(), root.size());
        std::ranges::copy(root, message.root.begin());
    }
    require_version_vector("state_digest.has", message.has, bounds);
    return message;
}

frame encode(const merkle_request& message, const limits& bounds) {
    check_merkle_request(message);
    message_builder out(merkle_request::kind, bounds,
                        9 * message.prefixes.size() + 8 * message.power_sums.size() +
                            16 * message.names.size());
    const auto states = out.column(message.states);
    const auto names = out.column(message.names);
    const auto power_sums = out.column(message.power_sums);
    const auto prefixes = out.column(message.prefixes);
    const auto capacities = out.column(message.capacities);
    return out.finish(wire::CreateMerkleRequest(
        out.flat(), message.request, static_cast<std::uint8_t>(message.query), message.bits, prefixes,
        message.hash_bytes, capacities, power_sums, names, states));
}

merkle_request merkle_request::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::MerkleRequest>(kind, payload, bounds);
    merkle_request message{.request = flat.request(),
                           .query = merkle_query{flat.query()},
                           .bits = flat.bits(),
                           .prefixes = owned(column("merkle_request.prefixes", flat.prefixes())),
                           .hash_bytes = flat.hash_bytes(),
                           .capacities = owned(column("merkle_request.capacities", flat.capacities())),
                           .power_sums = owned(column("merkle_request.power_sums", flat.power_sums())),
                           .names = owned(column("merkle_request.names", flat.names())),
                           .states = owned(column("merkle_request.states", flat.states()))};
    check_merkle_request(message);
    return message;
}

frame encode(const merkle_reply& message, const limits& bounds) {
    check_merkle_reply(message);
    message_builder out(merkle_reply::kind, bounds,
                        8 * (message.names.size() + message.overflowed.size()) + message.hashes.size());
    const auto names = out.column(message.names);
    const auto overflowed = out.column(message.overflowed);
    const auto hashes = out.column(message.hashes);
    return out.finish(
        wire::CreateMerkleReply(out.flat(), message.request, hashes, names, overflowed, message.left_out));
}

merkle_reply merkle_reply::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::MerkleReply>(kind, payload, bounds);
    merkle_reply message{.request = flat.request(),
                         .hashes = owned(bytes(flat.hashes())),
                         .names = owned(column("merkle_reply.names", flat.names())),
                         .overflowed = owned(column("merkle_reply.overflowed", flat.overflowed())),
                         .left_out = flat.left_out()};
    check_merkle_reply(message);
    return message;
}

frame encode(const object_request& message, const limits& bounds) {
    lists_writer<std::byte> digests;
    for (const std::vector<std::byte>& each : message.digests) {
        digests.add(each);
    }
    check_requested(message.names);
    digests.view().check("object_request.digest_ends", message.names.size());
    message_builder out(object_request::kind, bounds, 12 * message.names.size() + digests.values.size());
    const auto names = out.column(message.names);
    const auto ends = out.column(digests.ends);
    const auto bytes = out.column(digests.values);
    return out.finish(
        wire::CreateObjectRequest(out.flat(), message.request, names, ends, bytes, message.offset));
}

object_request object_request::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ObjectRequest>(kind, payload, bounds);
    const auto names = column("object_request.names", flat.names());
    check_requested(names);
    const auto digests =
        read_lists("object_request.digest_ends", names.size(), flat.digest_ends(), bytes(flat.digests()));
    object_request message{
        .request = flat.request(), .names = owned(names), .digests = {}, .offset = flat.offset()};
    for (std::size_t row = 0; row < names.size(); ++row) {
        message.digests.push_back(owned(digests[row]));
    }
    return message;
}

frame encode(const object_copies& message, const limits& bounds) {
    check_copies(message, bounds);
    std::vector<std::uint64_t> types;
    lists_writer<std::byte> keys;
    lists_writer<std::byte> states;
    std::vector<std::uint64_t> hashes;
    for (const object_copy& each : message.copies) {
        types.push_back(each.type);
        keys.add(each.key);
        states.add(each.state);
        hashes.push_back(each.hash);
    }
    message_builder out(object_copies::kind, bounds,
                        24 * types.size() + keys.values.size() + states.values.size());
    const auto state_bytes = out.column(states.values);
    const auto state_ends = out.column(states.ends);
    const auto key_bytes = out.column(keys.values);
    const auto key_ends = out.column(keys.ends);
    const auto flat_hashes = out.column(hashes);
    const auto type_ids = out.column(types);
    return out.finish(wire::CreateObjectCopies(out.flat(), message.request, type_ids, key_ends, key_bytes,
                                               state_ends, state_bytes, flat_hashes, message.offset,
                                               message.total, message.is_sliced));
}

object_copies object_copies::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ObjectCopies>(kind, payload, bounds);
    const auto types = column("object_copies.types", flat.types());
    const auto keys = read_lists("object_copies.key_ends", types.size(), flat.key_ends(), bytes(flat.keys()));
    const auto states =
        read_lists("object_copies.state_ends", types.size(), flat.state_ends(), bytes(flat.states()));
    const auto hashes = column("object_copies.hashes", flat.hashes());
    require_rows("object_copies.hashes", types.size(), hashes.size());
    object_copies message{.request = flat.request(),
                          .copies = {},
                          .offset = flat.offset(),
                          .total = flat.total(),
                          .is_sliced = flat.is_sliced()};
    for (std::size_t row = 0; row < types.size(); ++row) {
        message.copies.push_back({types[row], keys[row], states[row], hashes[row]});
    }
    check_copies(message, bounds);
    return message;
}

frame encode(const object_offer& message, const limits& bounds) {
    check_offer(message);
    message_builder out(object_offer::kind, bounds, 8 * (message.names.size() + message.correct.size()));
    const auto names = out.column(message.names);
    const auto correct = out.column(message.correct);
    return out.finish(wire::CreateObjectOffer(out.flat(), names, correct, message.is_busy));
}

object_offer object_offer::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ObjectOffer>(kind, payload, bounds);
    object_offer message{owned(column("object_offer.names", flat.names())),
                         owned(column("object_offer.correct", flat.correct())), flat.is_busy()};
    check_offer(message);
    return message;
}

} // namespace phoenix::codec
