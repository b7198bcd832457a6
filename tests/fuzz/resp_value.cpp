// Decodes arbitrary bytes as values that the RESP server stores, and as digests that peers send during repair.
//
// The first byte of an input selects the check. If the check needs two values, the second byte is the length of
// the first value.
#include "crdt_reader.hpp"
#include <resp/keyspace/redis_value.hpp>

#include <array>

namespace {

using namespace phoenix::crdt;
using fuzz::bytes;
using resp::redis_value;

void read_one(bytes from) {
    const std::optional<redis_value> found = fuzz::read<redis_value>(from);
    if (found) {
        redis_value joined;
        fuzz::expect(joined.delta_and_merge(*found) == *found && joined == *found);
        fuzz::expect(found->delta_since(found->digest()).is_bottom());
    }
}

template <void (*Check)(bytes first, bytes second)>
void read_pair(bytes from) {
    if (!from.empty()) {
        const bytes rest = from.subspan(1);
        const bytes first = rest.first(std::min(rest.size(), std::to_integer<std::size_t>(from[0])));
        Check(first, rest.subspan(first.size()));
    }
}

constexpr std::array<fuzz::reader, 3> checks{{
    {"state", read_one},
    {"two_states", read_pair<fuzz::read_two_states<redis_value>>},
    {"digest", read_pair<fuzz::read_digest<redis_value>>},
}};

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    return fuzz::run(checks, data, size);
}
