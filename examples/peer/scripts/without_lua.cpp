// Takes the place of the folder lua/ in a build without Lua.
#include <peer/scripts/interpreter.hpp>

namespace resp {

std::unique_ptr<interpreter> make_interpreter(const script_limits& /*limits*/) {
    return nullptr;
}

} // namespace resp
