// The text of a token is the base64url form (RFC 4648, without padding) of these bytes: the format number, the cluster,
// the entries, the hashes of former entries, the id and the same fields for each shard, and a CRC-32C of all that.
#include <phoenix/codec/crc32c.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <span>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr std::uint8_t token_format = 2;
constexpr std::size_t token_checksum_bytes = 4;
constexpr std::string_view base64_digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

[[noreturn]] void refuse_token(const std::string& why) {
    throw_error(errc::invalid_token, "reading a token: " + why);
}

/// The value of each character; 64 for those that are no digits.
constexpr std::array<std::uint8_t, 256> base64_values = [] {
    std::array<std::uint8_t, 256> values{};
    values.fill(64);
    for (std::uint8_t digit = 0; digit < 64; ++digit) {
        values[static_cast<unsigned char>(base64_digits[digit])] = digit;
    }
    return values;
}();

[[nodiscard]] std::string to_base64(std::span<const std::byte> bytes) {
    std::string text((4 * bytes.size() + 2) / 3, '\0');
    char* next = text.data();
    std::uint32_t bits = 0;
    unsigned count = 0;
    for (const std::byte each : bytes) {
        bits = bits << 8 | std::to_integer<std::uint32_t>(each);
        for (count += 8; count >= 6; count -= 6) {
            *next++ = base64_digits[bits >> (count - 6) & 63];
        }
    }
    if (count > 0) {
        *next = base64_digits[bits << (6 - count) & 63];
    }
    return text;
}

/// Returns no bytes if the text ends in a way that to_base64() never writes.
[[nodiscard]] std::vector<std::byte> from_base64(std::string_view text) {
    std::vector<std::byte> bytes(3 * text.size() / 4);
    std::byte* next = bytes.data();
    std::uint32_t bits = 0;
    unsigned count = 0;
    for (std::size_t at = 0; at < text.size(); ++at) {
        const std::uint8_t digit = base64_values[static_cast<unsigned char>(text[at])];
        if (digit == 64) {
            refuse_token(fmt::format(
                "expected only letters, digits, - and _, found another character at offset {}", at));
        }
        bits = bits << 6 | digit;
        count += 6;
        if (count >= 8) {
            count -= 8;
            *next++ = static_cast<std::byte>(bits >> count & 255);
        }
    }
    if (count == 6 || (bits & ((1U << count) - 1)) != 0) {
        bytes.clear();
    }
    return bytes;
}

} // namespace

causal_token::causal_token() noexcept = default;

std::string causal_token::to_string() const {
    crdt::byte_writer out;
    write(out);
    for (const auto& [shard, encoded] : parts_) {
        out.write_fixed64(shard);
        out.write_raw(encoded);
    }
    out.write_fixed32(codec::crc32c(out.bytes()));
    return to_base64(out.bytes());
}

void causal_token::write(crdt::byte_writer& out) const {
    out.write_byte(token_format);
    out.write_fixed64(cluster_);
    out.write_varint(batches_.size());
    for (const auto& [origin, number] : batches_) {
        out.write_varint(origin.node);
        out.write_varint(origin.incarnation);
        out.write_varint(number);
    }
    out.write_varint(former_.size());
    for (const former_entries& each : former_) {
        out.write_varint(each.node);
        out.write_varint(each.below);
        out.write_fixed64(each.hash);
    }
}

causal_token causal_token::parse(std::string_view text) {
    if (text.size() > text_bytes_max) {
        refuse_token(fmt::format("expected at most {} characters, found {}", text_bytes_max, text.size()));
    }
    const std::vector<std::byte> bytes = from_base64(text);
    const auto content = std::span(bytes).first(bytes.size() - std::min(bytes.size(), token_checksum_bytes));
    if (content.empty() || crdt::byte_reader(std::span(bytes).last(token_checksum_bytes)).read_fixed32() !=
                               codec::crc32c(content)) {
        refuse_token("expected the whole, unchanged text of a token, found a wrong checksum");
    }
    try {
        crdt::byte_reader in(content);
        causal_token token = read(in);
        while (in.remaining() > 0) {
            const std::uint64_t shard = in.read_fixed64();
            if (!token.parts_.empty() && shard <= token.parts_.rbegin()->first) {
                in.fail("ascending shards");
            }
            token.set_part(shard, read(in));
        }
        return token;
    } catch (const crdt::decode_error& e) {
        refuse_token(e.what());
    }
}

causal_token causal_token::read(crdt::byte_reader& in) {
    if (const std::uint8_t format = in.read_byte(); format != token_format) {
        refuse_token(fmt::format("expected format {}, found {}: the token may be from a later release",
                                 token_format, format));
    }
    causal_token token;
    token.cluster_ = in.read_fixed64();
    crdt::replica_id last;
    for (std::size_t left = in.read_count(3, "entries"); left > 0; --left) {
        const crdt::replica_id origin{node_id(in.read_varint()), in.read_varint()};
        if (origin <= std::exchange(last, origin)) {
            in.fail("ascending entries");
        }
        token.batches_.advance(origin, in.read_varint());
    }
    for (std::size_t left = in.read_count(10, "hashes"); left > 0; --left) {
        const former_entries each{node_id(in.read_varint()), in.read_varint(), in.read_fixed64()};
        if (!token.former_.empty() && each <= token.former_.back()) {
            in.fail("ascending hashes");
        }
        // Otherwise, a forged token could make a node compute thousands of matching hashes in each of its ticks.
        if (token.batches_.at({each.node, each.below}) == 0) {
            in.fail("an entry for the incarnation at which a hash ends");
        }
        token.former_.push_back(each);
    }
    if (token.cluster_ == 0 && token != causal_token()) {
        in.fail("a cluster");
    }
    return token;
}

causal_token causal_token::part(std::uint64_t shard) const {
    const auto found = parts_.find(shard);
    if (found == parts_.end()) {
        return {};
    }
    const std::span<const std::byte> encoded(found->second);
    crdt::byte_reader in(encoded);
    return read(in);
}

void causal_token::set_part(std::uint64_t shard, const causal_token& issued) {
    crdt::byte_writer out;
    issued.write(out);
    parts_[shard] = out.take();
}

void causal_token::merge(const causal_token& other) {
    if (cluster_ != 0 && other.cluster_ != 0 && cluster_ != other.cluster_) {
        throw_error(errc::invalid_token,
                    "merging tokens: expected tokens of one cluster, found two clusters");
    }
    for (const auto& [shard, encoded] : other.parts_) {
        causal_token merged = part(shard);
        merged.merge(other.part(shard));
        set_part(shard, merged);
    }
    // Hashes cannot be compared with each other or with entries, so all of them stay.
    std::vector<former_entries> both;
    std::ranges::set_union(former_, other.former_, std::back_inserter(both));
    batches_.merge(other.batches_);
    former_ = std::move(both);
    cluster_ = std::max(cluster_, other.cluster_);
}

} // namespace phoenix::replication
