#include <peer/protocol/raft_request.hpp>

#include <phoenix/crdt/byte_stream.hpp>

#include <peer/protocol/glob.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace resp {

namespace {

/// The first byte of an entry is this number, or the version of RESP.
constexpr std::uint8_t part_marker = 1;

// The bits of the second byte.
constexpr unsigned block_bit = 1;
constexpr unsigned scripts_bit = 2;
constexpr unsigned evaluation_bit = 4;
constexpr unsigned last_part_bit = 8;

} // namespace

std::vector<std::byte> raft_request::encode() const {
    phoenix::crdt::byte_writer out;
    out.write_byte(static_cast<std::uint8_t>(protocol));
    out.write_varint((is_block ? block_bit : 0) | (scripts ? scripts_bit : 0) |
                     (evaluation ? evaluation_bit : 0));
    out.write_varint(static_cast<std::uint64_t>(time.count()));
    out.write_varint(watched.size());
    for (const auto& [key, seen] : watched) {
        out.write_string(key);
        out.write_varint(seen.revision);
        out.write_varint(seen.deletions);
    }
    out.write_varint(commands.size());
    for (const std::vector<std::string>& each : commands) {
        out.write_varint(each.size());
        for (const std::string& argument : each) {
            out.write_string(argument);
        }
    }
    if (scripts) {
        out.write_varint(scripts->texts.size());
        for (const raft_scripts::text& each : scripts->texts) {
            out.write_string(each.content);
            out.write_byte(each.is_error ? 1 : 0);
        }
        out.write_string(scripts->user);
    }
    if (evaluation) {
        out.write_string(evaluation->reply);
        out.write_varint(evaluation->revision);
        out.write_varint(evaluation->upload);
    }
    return out.take();
}

raft_request raft_request::decode(std::span<const std::byte> from) {
    phoenix::crdt::byte_reader in(from);
    raft_request made;
    made.protocol = in.read_byte();
    if (made.protocol != 2 && made.protocol != 3) {
        in.fail(fmt::format("version 2 or 3 of RESP, found {}", made.protocol));
    }
    const std::uint64_t flags = in.read_varint(evaluation_bit, "flags");
    made.is_block = (flags & block_bit) != 0;
    made.time = std::chrono::microseconds(in.read_varint(std::numeric_limits<std::int64_t>::max(), "time"));
    for (std::size_t left = in.read_count(3, "watched keys"); left > 0; --left) {
        key_version& seen = made.watched[std::string(in.read_string())];
        seen.revision = in.read_varint();
        seen.deletions = in.read_varint();
    }
    made.commands.resize(in.read_count(1, "commands"));
    for (std::vector<std::string>& each : made.commands) {
        each.resize(in.read_count(1, "arguments"));
        for (std::string& argument : each) {
            argument = in.read_string();
        }
    }
    if ((flags & scripts_bit) != 0) {
        made.scripts.emplace().texts.resize(in.read_count(2, "scripts"));
        for (raft_scripts::text& each : made.scripts->texts) {
            each = {std::string(in.read_string()), in.read_byte() != 0};
        }
        made.scripts->user = in.read_string();
    }
    if ((flags & evaluation_bit) != 0) {
        made.evaluation = {std::string(in.read_string()), in.read_varint(), in.read_varint()};
    }
    in.expect_end();
    return made;
}

std::vector<std::vector<std::byte>> raft_part::split(std::vector<std::byte> request, std::uint64_t upload) {
    std::vector<std::vector<std::byte>> entries;
    if (request.size() <= bytes_max) {
        entries.push_back(std::move(request));
        return entries;
    }
    const unsigned last_flags = last_part_bit | (has_scripts(request) ? scripts_bit : 0);
    for (std::size_t offset = 0; offset < request.size(); offset += bytes_max) {
        const std::size_t left = request.size() - offset;
        phoenix::crdt::byte_writer out;
        out.write_byte(part_marker);
        out.write_varint(left <= bytes_max ? last_flags : 0);
        out.write_varint(upload);
        out.write_varint(offset);
        out.write_raw(std::span(request).subspan(offset, std::min(left, bytes_max)));
        entries.push_back(out.take());
    }
    return entries;
}

std::optional<raft_part> raft_part::decode(std::span<const std::byte> from) {
    phoenix::crdt::byte_reader in(from);
    if (in.read_byte() != part_marker) {
        return std::nullopt;
    }
    const bool is_last = (in.read_byte() & last_part_bit) != 0;
    const raft_part made{in.read_varint(), in.read_varint(), is_last, in.read_raw(in.remaining())};
    if (made.upload == 0 || (!is_last && made.bytes.size() != bytes_max)) {
        in.fail("a full part of a request, with an id");
    }
    return made;
}

bool has_scripts(std::span<const std::byte> entry) noexcept {
    return entry.size() >= 2 && (std::to_integer<unsigned>(entry[1]) & scripts_bit) != 0;
}

void append_publication(std::string& reply, const raft_publication& command) {
    phoenix::crdt::byte_writer out;
    out.write_byte('>'); // no reply begins like a push
    for (const std::string_view each : command) {
        out.write_string(each);
    }
    reply.append(reinterpret_cast<const char*>(out.bytes().data()), out.size());
}

std::optional<raft_publication> take_publication(std::span<const std::byte>& reply) {
    phoenix::crdt::byte_reader in(reply);
    if (reply.empty() || in.read_byte() != '>') {
        return std::nullopt;
    }
    const raft_publication command{in.read_string(), in.read_string(), in.read_string()};
    reply = reply.last(in.remaining());
    return command;
}

bool is_revision_request(std::span<const std::string_view> request) noexcept {
    return request.size() == 3 && equals_nocase(request[0], "phoenix.raft") &&
           equals_nocase(request[1], "revision");
}

} // namespace resp
