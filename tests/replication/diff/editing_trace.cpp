#include "editing_trace.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <cstdlib>
#include <iomanip>
#include <sstream>

#include <zlib.h>

namespace phoenix::replication::mirrors {

editing_trace read_editing_trace(const std::string& name) {
    const char* const source = std::getenv("PHOENIX_SOURCE");
    const std::string path =
        std::string(source != nullptr ? source : ".") + "/tests/replication/diff/traces/" + name + ".gz";
    gzFile file = gzopen(path.c_str(), "rb");
    BOOST_REQUIRE_MESSAGE(file != nullptr, "expected " << path << ": set PHOENIX_SOURCE to the source tree");
    std::stringstream text;
    std::array<char, 4096> buffer{};
    while (const std::size_t size = gzfread(buffer.data(), 1, buffer.size(), file)) {
        text.write(buffer.data(), static_cast<std::streamsize>(size));
    }
    BOOST_REQUIRE(gzclose(file) == Z_OK);

    editing_trace trace;
    text >> std::quoted(trace.final_text);
    editing_trace::transaction next;
    for (std::size_t patches = 0; text >> next.author >> next.seen >> patches;) {
        next.patches.resize(patches);
        for (editing_trace::patch& each : next.patches) {
            text >> each.position >> each.erased >> std::quoted(each.inserted);
        }
        trace.transactions.push_back(next);
    }
    BOOST_REQUIRE(text.eof() && !trace.transactions.empty());
    return trace;
}

} // namespace phoenix::replication::mirrors
