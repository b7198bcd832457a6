// The subcommands of the commands that come from Redis. The PHOENIX commands check their own.
#include <resp/commands/command.hpp>

#include <algorithm>
#include <array>
#include <string>

namespace resp {

namespace {

struct subcommand {
    /// In lower case, such as "client|id".
    std::string_view name;
    /// Like command::arity.
    int arity;
};

constexpr auto subcommands = std::to_array<subcommand>({
    {"client|getname", 2}, {"client|help", 2},           {"client|id", 2},           {"client|info", 2},
    {"client|kill", -3},   {"client|list", -2},          {"client|setinfo", 4},      {"client|setname", 3},
    {"command|count", 2},  {"command|docs", -2},         {"command|help", 2},        {"command|info", -2},
    {"config|get", -3},    {"config|help", 2},           {"config|set", -4},         {"memory|help", 2},
    {"memory|usage", -3},  {"pubsub|channels", -2},      {"pubsub|help", 2},         {"pubsub|numpat", 2},
    {"pubsub|numsub", -2}, {"pubsub|shardchannels", -2}, {"pubsub|shardnumsub", -2},
});

} // namespace

std::string_view check_subcommand(const call& c) {
    std::string parent = lower_case(c[0]);
    const auto found = std::ranges::find_if(subcommands, [&](const subcommand& each) {
        const std::size_t bar = each.name.find('|');
        return each.name.substr(0, bar) == parent && equals_nocase(each.name.substr(bar + 1), c[1]);
    });
    if (found == subcommands.end()) {
        std::ranges::transform(parent, parent.begin(),
                               [](char x) { return static_cast<char>(x - ('a' - 'A')); });
        refuse_subcommand(parent, c[1]);
    }
    if (!fits_arity(found->arity, c.count())) {
        refuse_count(found->name);
    }
    return found->name;
}

} // namespace resp
