#include <resp/keyspace/placed_settings.hpp>

#include <fmt/format.h>

namespace resp {

std::string placed_settings::to_string() const {
    return fmt::format("--placed-shards {} --placed-factor {} --placed-prefix {}", shards, factor,
                       prefixes.to_string());
}

} // namespace resp
