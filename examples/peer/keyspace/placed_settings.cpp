#include <peer/keyspace/placed_settings.hpp>

#include <fmt/format.h>

#include <sstream>

namespace resp {

std::string placed_layout::to_string() const {
    return fmt::format("--placed-shards {} --placed-factor {}", shards, factor);
}

std::optional<placed_layout> placed_layout::parse(const std::string& text) {
    std::istringstream words(text);
    std::string flag;
    placed_layout found;
    words >> flag >> found.shards >> flag >> found.factor;
    return words && text.starts_with(found.to_string()) ? std::optional(found) : std::nullopt;
}

std::string placed_settings::to_string() const {
    return is_enabled() ? fmt::format("{} --placed-prefix {}", layout.to_string(), prefixes.to_string()) : "";
}

std::string_view hash_tag(std::string_view key) noexcept {
    const std::size_t open = key.find('{');
    const std::size_t close = key.find('}', open);
    return close != std::string_view::npos && close > open + 1 ? key.substr(open + 1, close - open - 1) : key;
}

} // namespace resp
