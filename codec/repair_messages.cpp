#include <phoenix/codec/repair_messages.hpp>

#include <phoenix/codec/detail/flat.hpp>

#include <algorithm>
#include <string>
#include <string_view>

#include <repair_generated.h>

namespace phoenix::codec {

namespace {

using detail::column;
using detail::message_builder;
using detail::refuse;
using detail::require_at_most;
using detail::require_rows;
using detail::rows;
using detail::verified;

void check_hashes(std::string_view place, std::span<const std::uint64_t> numbers) {
    if (!numbers.empty()) {
        require_at_most(place, hash_max, std::ranges::max(numbers));
    }
}

void check_names(std::string_view place, std::span<const std::uint64_t> names) {
    check_hashes(place, names);
    if (std::ranges::count(names, 0) > 0) [[unlikely]] {
        refuse(place, "names from 1 on", std::uint64_t{0});
    }
}

/// Checks that `count` consecutive numbers, beginning with `first`, fit into `bits` bits.
void check_prefixes(std::string_view place, unsigned bits, std::uint64_t first, std::uint64_t count) {
    require_at_most(std::string(place) + " in bits", name_bits, bits);
    const std::uint64_t all = std::uint64_t{1} << bits;
    require_at_most(std::string(place) + ".count", all, count);
    require_at_most(place, all - count, first);
}

void check_digest(const state_digest& message, const limits& bounds) {
    check_hashes("state_digest.states", std::array{message.states, message.products});
    require_at_most("state_digest.has", bounds.vector_entries_max, message.has.size());
    detail::require_version_vector("state_digest.has", message.has);
}

void check_sketches(const range_sketches& message, const limits& bounds) {
    detail::require_ascending("range_sketches.prefixes", message.prefixes);
    check_prefixes("range_sketches.prefixes", message.bits,
                   message.prefixes.empty() ? 0 : message.prefixes.back(), 1);
    if (message.omits_last && (message.prefixes.size() < 2 || message.power_sums.empty())) {
        refuse("range_sketches.omits_last", "sketches of other ranges", "none");
    }
    const std::size_t ranges = message.sketches();
    const std::size_t sums = ranges == 0 ? 0 : message.power_sums.size() / ranges;
    if (message.power_sums.size() != sums * ranges || (sums > 0 && sums % 2 == 0) || sums > sketch_sums_max) {
        refuse("range_sketches.power_sums",
               "no sums, or the same odd number of sums for each range, at most 41",
               message.power_sums.size());
    }
    check_hashes("range_sketches.power_sums", message.power_sums);
    require_at_most("range_sketches.names beside power sums", sums == 0 ? bounds.frame_bytes_max : 0,
                    message.names.size());
    check_names("range_sketches.names", message.names);
    detail::require_ascending("range_sketches.names", message.names);
    require_rows("range_sketches.states", message.names.size(), message.states.size());
    check_hashes("range_sketches.states", message.states);
    // The answer contains two bytes for each requested sum, and must fit into a frame.
    require_at_most("range_sketches.sum_count", bounds.frame_bytes_max / 2, message.sum_count);
    check_prefixes("range_sketches.sum_first", message.sum_bits, message.sum_first, message.sum_count);
}

void check_differences(const range_differences& message) {
    check_names("range_differences.names", message.names);
    detail::require_ascending("range_differences.names", message.names);
    detail::require_ascending("range_differences.overflowed", message.overflowed);
}

void check_requested(std::span<const std::uint64_t> names) {
    if (names.empty()) [[unlikely]] {
        refuse("object_request.names", "at least one name", "none");
    }
    check_names("object_request.names", names);
}

void check_offer(const object_offer& message) {
    check_names("object_offer.names", message.names);
    detail::require_ascending("object_offer.names", message.names);
    check_hashes("object_offer.correct", message.correct);
    if (!message.correct.empty()) {
        require_rows("object_offer.correct", message.names.size(), message.correct.size());
    }
}

template <class Number>
[[nodiscard]] std::vector<Number> copy_of(std::span<const Number> values) {
    return {values.begin(), values.end()};
}

/// A column of byte strings: their bytes, one after the other, and the end of each.
struct strings {
    std::span<const std::uint32_t> ends;
    std::span<const std::byte> bytes;

    [[nodiscard]] std::span<const std::byte> at(std::size_t row) const noexcept {
        const std::size_t from = row == 0 ? 0 : ends[row - 1];
        return bytes.subspan(from, ends[row] - from);
    }

    void check(std::string_view place, std::size_t rows) const {
        require_rows(place, rows, ends.size());
        detail::require_ends(place, ends, bytes.size());
    }
};

struct strings_writer {
    std::vector<std::uint32_t> ends = {};
    std::vector<std::byte> bytes = {};

    void add(std::span<const std::byte> text) {
        bytes.insert(bytes.end(), text.begin(), text.end());
        ends.push_back(static_cast<std::uint32_t>(bytes.size()));
    }

    [[nodiscard]] strings view() const noexcept { return {ends, bytes}; }
};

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
    require_at_most("object_copies.total", bounds.object_bytes_max, message.total);
    require_at_most("object_copies.types with a total", 1, message.copies.size());
    const std::size_t bytes = message.copies.front().state.size();
    if (bytes == 0 || bytes > message.total || message.offset > message.total - bytes) [[unlikely]] {
        refuse("object_copies.offset",
               "a part of at least one byte within the " + std::to_string(message.total) +
                   " bytes of the object",
               std::to_string(bytes) + " bytes at offset " + std::to_string(message.offset));
    }
}

} // namespace

frame encode(const state_digest& message, const limits& bounds) {
    check_digest(message, bounds);
    message_builder out(state_digest::kind, bounds, 24 * message.has.size());
    const auto has = message.has.empty() ? 0 : out.rows<wire::JoinedBatches>(std::span(message.has));
    return out.finish(wire::CreateStateDigest(out.flat(), message.round, message.scope, message.objects,
                                              message.states, message.products, has, message.is_thorough,
                                              message.is_pairwise, message.checks_memory));
}

template <>
state_digest decode<state_digest>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::StateDigest>(state_digest::kind, payload, bounds);
    state_digest message{.round = flat.round(),
                         .scope = flat.scope(),
                         .objects = flat.objects(),
                         .states = flat.states(),
                         .products = flat.products(),
                         .has = copy_of(rows<vector_entry>("state_digest.has", flat.has())),
                         .is_thorough = flat.is_thorough(),
                         .is_pairwise = flat.is_pairwise(),
                         .checks_memory = flat.checks_memory()};
    check_digest(message, bounds);
    return message;
}

frame encode(const range_sketches& message, const limits& bounds) {
    check_sketches(message, bounds);
    message_builder out(range_sketches::kind, bounds,
                        8 * (message.prefixes.size() + message.power_sums.size() + 2 * message.names.size()));
    const auto optional = [&out](const std::vector<std::uint64_t>& values) {
        return values.empty() ? 0 : out.column(std::span(values));
    };
    const auto states = optional(message.states);
    const auto names = optional(message.names);
    const auto power_sums = out.column(std::span(message.power_sums));
    const auto prefixes = out.column(std::span(message.prefixes));
    return out.finish(wire::CreateRangeSketches(out.flat(), message.comparison, message.bits, prefixes,
                                                power_sums, message.sum_bits, message.sum_first,
                                                message.sum_count, names, states, message.omits_last));
}

template <>
range_sketches decode<range_sketches>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RangeSketches>(range_sketches::kind, payload, bounds);
    range_sketches message{.comparison = flat.comparison(),
                           .bits = flat.bits(),
                           .prefixes = copy_of(column("range_sketches.prefixes", flat.prefixes())),
                           .power_sums = copy_of(column("range_sketches.power_sums", flat.power_sums())),
                           .sum_bits = flat.sum_bits(),
                           .sum_first = flat.sum_first(),
                           .sum_count = flat.sum_count(),
                           .names = copy_of(column("range_sketches.names", flat.names())),
                           .states = copy_of(column("range_sketches.states", flat.states())),
                           .omits_last = flat.omits_last()};
    check_sketches(message, bounds);
    return message;
}

frame encode(const range_differences& message, const limits& bounds) {
    check_differences(message);
    message_builder out(range_differences::kind, bounds,
                        8 * (message.names.size() + message.overflowed.size()) + 2 * message.sums.size());
    const auto names = out.column(std::span(message.names));
    const auto overflowed = out.column(std::span(message.overflowed));
    const auto sums = out.column(std::span(message.sums));
    return out.finish(wire::CreateRangeDifferences(out.flat(), message.comparison, names, overflowed, sums,
                                                   message.left_out));
}

template <>
range_differences decode<range_differences>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RangeDifferences>(range_differences::kind, payload, bounds);
    range_differences message{.comparison = flat.comparison(),
                              .names = copy_of(column("range_differences.names", flat.names())),
                              .overflowed =
                                  copy_of(column("range_differences.overflowed", flat.overflowed())),
                              .sums = copy_of(column("range_differences.sums", flat.sums())),
                              .left_out = flat.left_out()};
    check_differences(message);
    return message;
}

frame encode(const object_request& message, const limits& bounds) {
    strings_writer digests;
    for (const std::vector<std::byte>& each : message.digests) {
        digests.add(each);
    }
    check_requested(message.names);
    digests.view().check("object_request.digest_ends", message.names.size());
    message_builder out(object_request::kind, bounds, 12 * message.names.size() + digests.bytes.size());
    const auto names = out.column(std::span(message.names));
    const auto ends = out.column(std::span(std::as_const(digests.ends)));
    const auto bytes = out.column(std::span(std::as_const(digests.bytes)));
    return out.finish(
        wire::CreateObjectRequest(out.flat(), message.request, names, ends, bytes, message.offset));
}

template <>
object_request decode<object_request>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ObjectRequest>(object_request::kind, payload, bounds);
    const auto names = column("object_request.names", flat.names());
    const strings digests{column("object_request.digest_ends", flat.digest_ends()),
                          detail::bytes(flat.digests())};
    check_requested(names);
    digests.check("object_request.digest_ends", names.size());
    object_request message{
        .request = flat.request(), .names = copy_of(names), .digests = {}, .offset = flat.offset()};
    for (std::size_t row = 0; row < names.size(); ++row) {
        message.digests.push_back(copy_of(digests.at(row)));
    }
    return message;
}

frame encode(const object_copies& message, const limits& bounds) {
    check_copies(message, bounds);
    std::vector<std::uint64_t> types;
    strings_writer keys;
    strings_writer states;
    std::vector<std::uint64_t> hashes;
    for (const object_copy& each : message.copies) {
        types.push_back(each.type);
        keys.add(each.key);
        states.add(each.state);
        hashes.push_back(each.hash);
    }
    message_builder out(object_copies::kind, bounds,
                        24 * types.size() + keys.bytes.size() + states.bytes.size());
    const auto add = [&out](const strings_writer& all) {
        const auto bytes = out.column(std::span(all.bytes));
        return std::pair(out.column(std::span(all.ends)), bytes);
    };
    const auto [state_ends, state_bytes] = add(states);
    const auto [key_ends, key_bytes] = add(keys);
    const auto flat_hashes = out.column(std::span(std::as_const(hashes)));
    const auto type_ids = out.column(std::span(std::as_const(types)));
    return out.finish(wire::CreateObjectCopies(out.flat(), message.request, type_ids, key_ends, key_bytes,
                                               state_ends, state_bytes, flat_hashes, message.offset,
                                               message.total));
}

template <>
object_copies decode<object_copies>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ObjectCopies>(object_copies::kind, payload, bounds);
    const auto types = column("object_copies.types", flat.types());
    const strings keys{column("object_copies.key_ends", flat.key_ends()), detail::bytes(flat.keys())};
    const strings states{column("object_copies.state_ends", flat.state_ends()), detail::bytes(flat.states())};
    const auto hashes = column("object_copies.hashes", flat.hashes());
    keys.check("object_copies.key_ends", types.size());
    states.check("object_copies.state_ends", types.size());
    require_rows("object_copies.hashes", types.size(), hashes.size());
    object_copies message{
        .request = flat.request(), .copies = {}, .offset = flat.offset(), .total = flat.total()};
    for (std::size_t row = 0; row < types.size(); ++row) {
        message.copies.push_back({types[row], keys.at(row), states.at(row), hashes[row]});
    }
    check_copies(message, bounds);
    return message;
}

frame encode(const object_offer& message, const limits& bounds) {
    check_offer(message);
    message_builder out(object_offer::kind, bounds, 8 * (message.names.size() + message.correct.size()));
    const auto names = out.column(std::span(message.names));
    const auto correct = out.column(std::span(message.correct));
    return out.finish(wire::CreateObjectOffer(out.flat(), names, correct));
}

template <>
object_offer decode<object_offer>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ObjectOffer>(object_offer::kind, payload, bounds);
    object_offer message{copy_of(column("object_offer.names", flat.names())),
                         copy_of(column("object_offer.correct", flat.correct()))};
    check_offer(message);
    return message;
}

} // namespace phoenix::codec
