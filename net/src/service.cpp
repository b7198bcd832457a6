#include <phoenix/net/connect.hpp>
#include <phoenix/net/loop.hpp>

#include "kernel/look_up.hpp"
#include "kernel/op_awaiter.hpp"

#include <algorithm>
#include <span>

#include <strings.h>

namespace phoenix::net {

namespace {

/// RFC 2782 gives a record of weight 0 a very small chance beside records with a weight.
[[nodiscard]] std::uint64_t chance_of(const service_record& record) noexcept {
    return std::max<std::uint64_t>(std::uint64_t{record.weight} * 1024, 1);
}

void shuffle_by_weight(std::span<service_record> records, loop& random_source) {
    std::uint64_t total = 0;
    for (const service_record& each : records) {
        total += chance_of(each);
    }
    for (; records.size() > 1; records = records.subspan(1)) {
        auto chosen = records.begin();
        for (std::uint64_t drawn = random_source.random() % total; drawn >= chance_of(*chosen); ++chosen) {
            drawn -= chance_of(*chosen);
        }
        total -= chance_of(*chosen);
        std::iter_swap(records.begin(), chosen);
    }
}

void order_for_trying(std::vector<service_record>& records, loop& random_source) {
    std::ranges::sort(records);
    for (auto first = records.begin(); first != records.end();) {
        const auto end =
            std::ranges::upper_bound(first, records.end(), first->priority, {}, &service_record::priority);
        shuffle_by_weight({first, end}, random_source);
        first = end;
    }
}

} // namespace

bool is_service_name(std::string_view text) noexcept {
    constexpr std::string_view protocol = "._tcp.";
    const std::size_t dot = text.find('.');
    return text.starts_with('_') && dot != std::string_view::npos && dot > 1 &&
           text.size() > dot + protocol.size() && !text.contains(':') &&
           ::strncasecmp(&text[dot], protocol.data(), protocol.size()) == 0;
}

task<std::vector<service_record>> resolve_service(std::string name) {
    detail::check_host_name(name);
    loop& here = co_await this_loop();
    std::vector<service_record> records;
    detail::op_awaiter<resolve_op> resolving(name, std::uint16_t{0});
    resolving.services = &records;
    const int result = co_await resolving;
    if (result != 0) {
        co_return detail::lookup_failure(name, result);
    }
    // A target with a colon is no host name, and could be mistaken for another kind of address.
    std::erase_if(records,
                  [](const service_record& each) { return each.target == "." || each.target.contains(':'); });
    order_for_trying(records, here);
    co_return records;
}

} // namespace phoenix::net
