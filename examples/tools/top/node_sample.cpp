#include "node_sample.hpp"

#include <tools/resp_client/client.hpp>

#include <algorithm>
#include <charconv>
#include <cmath>

namespace top {

namespace {

/// Returns the text before the first `separator`. Removes that text and the separator from `rest`.
std::string_view take_until(std::string_view& rest, std::string_view separator) {
    const std::string_view taken = rest.substr(0, rest.find(separator));
    rest.remove_prefix(std::min(rest.size(), taken.size() + separator.size()));
    return taken;
}

/// Adds the fields of a list such as "peer=2,linked=1".
void add_list(fields& to, std::string_view list) {
    while (!list.empty()) {
        std::string_view field = take_until(list, ",");
        const std::string_view name = take_until(field, "=");
        to.set(name, field);
    }
}

[[nodiscard]] bool is_numbered(std::string_view name, std::string_view prefix) noexcept {
    return name.starts_with(prefix) && name.size() > prefix.size() &&
           name.find_first_not_of("0123456789", prefix.size()) == std::string_view::npos;
}

} // namespace

void fields::set(std::string_view name, std::string_view value) {
    all_.insert_or_assign(std::string(name), resp_client::printable(value));
}

std::string fields::text(std::string_view name) const {
    const auto found = all_.find(name);
    return found != all_.end() ? found->second : std::string();
}

std::optional<double> fields::number(std::string_view name) const {
    const std::string digits = text(name);
    double value = 0;
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), value);
    const bool is_number = error == std::errc() && end == digits.data() + digits.size();
    return is_number && std::isfinite(value) && value >= 0 ? std::optional(value) : std::nullopt;
}

node_sample node_sample::parse(std::string_view info, phoenix::net::monotonic_time taken) {
    node_sample made;
    made.taken = taken;
    while (!info.empty()) {
        std::string_view value = take_until(info, "\r\n");
        const std::string_view name = take_until(value, ":");
        if (is_numbered(name, "phoenix_peer")) {
            add_list(made.peers.emplace_back(), value);
        } else if (is_numbered(name, "phoenix_unlinked")) {
            add_list(made.unlinked.emplace_back(), value);
        } else if (name == "db0") {
            add_list(made.node, value);
        } else {
            made.node.set(name, value);
        }
    }
    if (!made.node.number("phoenix_id")) {
        throw resp_client::refusal(
            "expected a phoenix-peer, found another server: its INFO has no phoenix_id");
    }
    return made;
}

} // namespace top
