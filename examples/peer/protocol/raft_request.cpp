#include <peer/protocol/raft_request.hpp>

#include <phoenix/crdt/core/byte_stream.hpp>

#include <peer/protocol/glob.hpp>

#include <fmt/format.h>

namespace resp {

std::vector<std::byte> raft_request::encode() const {
    phoenix::crdt::byte_writer out;
    out.write_byte(static_cast<std::uint8_t>(protocol));
    out.write_byte(is_block ? 1 : 0);
    out.write_varint(static_cast<std::uint64_t>(since_1970));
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
    return out.take();
}

raft_request raft_request::decode(std::span<const std::byte> from) {
    phoenix::crdt::byte_reader in(from);
    raft_request made;
    made.protocol = in.read_byte();
    if (made.protocol != 2 && made.protocol != 3) {
        in.fail(fmt::format("version 2 or 3 of RESP, found {}", made.protocol));
    }
    made.is_block = in.read_byte() != 0;
    made.since_1970 =
        static_cast<std::int64_t>(in.read_varint(std::numeric_limits<std::int64_t>::max(), "time"));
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
    in.expect_end();
    return made;
}

bool is_revision_request(std::span<const std::string_view> request) noexcept {
    return request.size() == 3 && equals_nocase(request[0], "phoenix.raft") &&
           equals_nocase(request[1], "revision");
}

} // namespace resp
