#include <resp/placed/placed_request.hpp>

#include <phoenix/crdt/byte_stream.hpp>

#include <fmt/format.h>

#include <cstdint>

namespace resp {

std::vector<std::byte> placed_request::encode() const {
    phoenix::crdt::byte_writer out;
    out.write_byte(static_cast<std::uint8_t>(protocol));
    out.write_varint(commands.size());
    for (const std::vector<std::string>& each : commands) {
        out.write_varint(each.size());
        for (const std::string& argument : each) {
            out.write_string(argument);
        }
    }
    return out.take();
}

placed_request placed_request::decode(std::span<const std::byte> from) {
    phoenix::crdt::byte_reader in(from);
    placed_request made;
    made.protocol = in.read_byte();
    if (made.protocol != 2 && made.protocol != 3) {
        in.fail(fmt::format("version 2 or 3 of RESP, found {}", made.protocol));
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

} // namespace resp
