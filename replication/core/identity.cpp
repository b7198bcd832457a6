#include <phoenix/replication/core/identity.hpp>

#include <fmt/format.h>

namespace phoenix::replication {

namespace {

[[nodiscard]] char hex_digit_of(std::uint64_t number) noexcept {
    return "0123456789abcdef"[number % 16];
}

} // namespace

std::string to_string(const crdt::replica_id& replica) {
    return fmt::format("{}/{}", replica.node, replica.incarnation);
}

std::vector<codec::vector_entry> to_wire(const crdt::version_vector& has) {
    std::vector<codec::vector_entry> entries;
    entries.reserve(has.size());
    for (const auto& [replica, number] : has) {
        entries.push_back({to_wire(replica), number});
    }
    return entries;
}

crdt::version_vector from_wire(const std::vector<codec::vector_entry>& entries) {
    crdt::version_vector has;
    for (const codec::vector_entry& each : entries) {
        has.advance(from_wire(each.origin), each.number);
    }
    return has;
}

std::string describe_nodes(std::span<const node_id> ids) {
    std::string text = ids.size() == 1 ? "node" : "nodes";
    for (std::size_t index = 0; index < ids.size(); ++index) {
        text += index == 0 ? " " : ", ";
        text += std::to_string(ids[index]);
    }
    return text;
}

std::string type_to_string(std::uint64_t id) {
    std::string text = "0x";
    for (int shift = 60; shift >= 0; shift -= 4) {
        text += hex_digit_of(id >> shift);
    }
    return text;
}

std::string quote_key(std::string_view key) {
    constexpr std::size_t shown_max = 64;
    std::string text = "\"";
    for (const char each : key.substr(0, shown_max)) {
        const auto code = static_cast<unsigned char>(each);
        if (code >= ' ' && code <= '~' && each != '"' && each != '\\') {
            text += each;
        } else {
            text += {'\\', 'x', hex_digit_of(code >> 4U), hex_digit_of(code)};
        }
    }
    return text + (key.size() > shown_max ? "\"..." : "\"");
}

} // namespace phoenix::replication
