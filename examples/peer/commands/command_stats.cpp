#include <peer/commands/command_stats.hpp>

#include <peer/commands/command.hpp>

#include <fmt/format.h>

#include <algorithm>

namespace resp {

namespace {

/// Stands for an unlisted name, which may be a password that was sent as a command.
constexpr std::string_view unlisted_command = "other";

// The names that programs for Redis may send. Each has a space on both sides.
constexpr std::string_view unsupported_commands =
    " asking bgrewriteaof bgsave bitfield bitfield_ro bitop bitpos blmove blmpop blpop brpop brpoplpush"
    " bzmpop bzpopmax bzpopmin cluster commandlog debug delifeq dump failover fcall fcall_ro function"
    " geoadd geodist geohash geopos georadius georadiusbymember geosearch geosearchstore hexpire"
    " hexpireat hgetdel hgetex hpersist hpexpire hpexpireat hpttl hsetex httl lastsave lcs lindex linsert"
    " llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset ltrim migrate module monitor move"
    " object pfadd pfcount pfmerge psync replconf replicaof restore rpop rpoplpush rpush rpushx save"
    " setbit shutdown slaveof sort sort_ro spublish ssubscribe swapdb sync xack xadd xautoclaim"
    " xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xtrim zadd zcard zcount"
    " zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount zmpop zmscore zpopmax zpopmin"
    " zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem zremrangebylex zremrangebyrank"
    " zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore ";
constexpr std::string_view unsupported_modules = " bf cf cl cms ft graph json tdigest topk ts ";

[[nodiscard]] std::string name_of_unknown(std::string_view sent) {
    constexpr std::size_t bytes_max = 32;
    const std::size_t dot = sent.substr(0, bytes_max).find('.');
    const bool is_module = dot != std::string_view::npos;
    const std::string word = lower_case(sent.substr(0, std::min(dot, bytes_max)));
    const std::string_view list = is_module ? unsupported_modules : unsupported_commands;
    if (word.find(' ') != std::string::npos ||
        list.find(fmt::format(" {} ", word)) == std::string_view::npos) {
        return std::string(unlisted_command);
    }
    return is_module ? word + ".*" : word;
}

/// Tells apart the errors with the code ERR.
struct error_reason {
    std::string_view phrase;
    std::string_view name;
    std::string_view explanation;
};

// The first match counts, and the last entry matches all errors.
constexpr auto error_reasons = std::to_array<error_reason>({
    {"unknown command", "unknown_command", "the command is not supported"},
    {"Unknown command", "unknown_command", "a script uses a command that is not supported"},
    {"unknown subcommand", "unknown_subcommand", "the subcommand is not supported"},
    {"--script-overwrite-prefix", "script_overwrites",
     "a script overwrites an ordinary key; see --consensus-prefix and --script-overwrite-prefix"},
    {"--consensus-prefix", "needs_consensus", "it needs a consensus key; see --consensus-prefix"},
    {"ordinary key", "mixed_keys", "it mixes consensus keys and ordinary keys"},
    {"DB index", "database", "the only database is 0"},
    {"last SELECT", "database", "the only database is 0"},
    {"is not supported", "unsupported_option", "this form of the command is not supported"},
    {"number of arg", "syntax", "the number of arguments is wrong"},
    {"syntax error", "syntax", "an option is unknown or misplaced"},
    {"Protocol error", "protocol", "the request is malformed or too large"},
    {"closing the connection", "disconnected", "the client is disconnected"},
    {"", "err", "its text is not logged, since it may quote arguments"},
});

/// Stands for the keys without a recognizable prefix, and for the prefixes beyond `refused_prefixes_max`.
constexpr std::string_view unlisted_prefix = "(other)";
constexpr std::size_t refused_prefixes_max = 16;

/// Returns the start of a key, up to and including its first separator. The rest may be a secret, such as the id of a
/// session. So may a start that is long or has many digits, for which this returns `unlisted_prefix`.
[[nodiscard]] std::string_view prefix_to_report(std::string_view key) noexcept {
    constexpr std::size_t bytes_max = 48;
    constexpr std::ptrdiff_t digits_max = 4;
    const std::string_view start = key.substr(0, bytes_max);
    std::size_t last = start.find_first_of(":/.|#");
    if (last == std::string_view::npos) {
        // Random tokens contain these two separators as well, so they count only after a short word.
        constexpr std::size_t word_bytes_max = 16;
        last = start.substr(0, word_bytes_max + 1).find_first_not_of("abcdefghijklmnopqrstuvwxyz");
        last = last != std::string_view::npos && (start[last] == '_' || start[last] == '-')
                   ? last
                   : std::string_view::npos;
    }
    const std::string_view prefix = start.substr(0, last == std::string_view::npos ? 0 : last + 1);
    const auto is_digit = [](char c) {
        return c >= '0' && c <= '9';
    };
    // The others would need escapes in INFO, or between quotation marks in a shell. An @ suggests a mail address.
    const auto is_plain = [](char c) {
        return c > ' ' && c <= '~' && std::string_view("@,='\"\\").find(c) == std::string_view::npos;
    };
    const bool is_safe =
        std::ranges::all_of(prefix, is_plain) && std::ranges::count_if(prefix, is_digit) <= digits_max;
    return !prefix.empty() && is_safe ? prefix : unlisted_prefix;
}

} // namespace

command_stats::command_stats(cluster& peers) : peers_(peers) {
    // A metric without any series would be missing.
    refusals_[{std::string(unlisted_command), "unknown_command"}] = 0;
    refused_scripts_[std::string(unlisted_prefix)] = {};
}

void command_stats::run_sample(const command& what, call& request) {
    // A prime, so that the samples do not always fall on the same place in a pipeline.
    constexpr std::uint64_t weight_max = 251;
    constexpr std::uint64_t exact_calls = 256;
    row& counts = row_of(what);
    counts.calls_until_sample =
        static_cast<std::uint32_t>(std::min(1 + counts.calls / exact_calls, weight_max));
    const std::uint32_t weight = std::exchange(counts.sample_weight, counts.calls_until_sample);
    const auto begin = std::chrono::steady_clock::now();
    what.handler(request);
    counts.time += (std::chrono::steady_clock::now() - begin) * weight;
}

void command_stats::count_rejection(std::span<const std::string_view> request, std::string_view error) {
    if (request.empty()) {
        count_error(unlisted_command, error);
    } else if (const command* const what = find_command(request[0])) {
        ++row_of(*what).rejected;
        count_error(what->name, error);
    } else {
        count_error(name_of_unknown(request[0]), error);
    }
}

void command_stats::count_refused_script(std::string_view key, script_remedy remedy) {
    std::string_view prefix = prefix_to_report(key);
    if (refused_scripts_.size() > refused_prefixes_max && !refused_scripts_.contains(prefix)) {
        prefix = unlisted_prefix;
    }
    refused_prefix& refused = refused_scripts_[std::string(prefix)];
    refused.remedy = std::max(refused.remedy, remedy);
    if (++refused.count > 1) {
        return;
    }
    const bool is_listed = prefix != unlisted_prefix;
    const std::string value = is_listed ? fmt::format("'{}'", prefix) : "PREFIX";
    std::string text =
        fmt::format("a script was refused on a key {}, and its program may ignore the error. Give all peers "
                    "--consensus-prefix {}",
                    is_listed ? "that begins with " + value : "whose prefix is not recorded", value);
    if (remedy == script_remedy::consensus_or_overwrite) {
        text += fmt::format(", or --script-overwrite-prefix {} if the last write may win", value);
    }
    peers_.log(net::log_level::warning, "script_needs_prefix",
               text + ". This is logged only once; see INFO refusals");
}

void command_stats::count_failure(const command& what, std::string_view error) {
    ++row_of(what).failed;
    count_error(what.name, error);
}

void command_stats::count_reply(const command& what, std::string_view reply,
                                std::span<const command* const> block) {
    if (reply.starts_with('-')) {
        return count_failure(what, take_reply_line(reply).substr(1));
    }
    if (reply.starts_with('*') || !block.empty()) {
        take_reply_line(reply);
    }
    while ((what.name == "get" || what.name == "mget") && !reply.empty()) {
        const std::string_view value = take_reply_value(reply);
        count_lookup(!value.starts_with("$-1") && !value.starts_with('_'));
    }
    for (; !block.empty() && !reply.empty(); block = block.subspan(1)) {
        count_call(*block.front());
        count_reply(*block.front(), take_reply_value(reply));
    }
}

void command_stats::count_error(std::string_view name, std::string_view error) {
    const auto code = std::find(error_codes.begin(), error_codes.end() - 1, error.substr(0, error.find(' ')));
    ++errors_[static_cast<std::size_t>(code - error_codes.begin())];
    // Clients expect these two, and try again.
    if (*code == "LOADING" || *code == "NOSCRIPT") {
        return;
    }
    if (*code == "NOAUTH") {
        name = unlisted_command; // strangers cannot add a series for each command
    }
    const bool is_generic = *code == "ERR";
    const error_reason& reason = *std::ranges::find_if(error_reasons, [&](const error_reason& each) {
        return each.phrase.empty() || (is_generic && error.find(each.phrase) != std::string_view::npos);
    });
    if (++refusals_[{std::string(name), lower_case(is_generic ? reason.name : *code)}] == 1) {
        // The event names the command, since the log drops a burst of messages with the same event.
        peers_.log(net::log_level::warning, fmt::format("refused_{}", name.substr(0, name.find(".*"))),
                   fmt::format("{} got the error {}: {}. This is logged only once; see INFO refusals",
                               name == unlisted_command ? "a request" : fmt::format("the command '{}'", name),
                               *code, reason.explanation));
    }
}

std::uint64_t command_stats::calls() const noexcept {
    std::uint64_t sum = 0;
    for (const row& each : rows_) {
        sum += each.calls;
    }
    return sum;
}

std::string command_stats::describe_commands() const {
    std::string text;
    for (std::size_t index = 0; index < table_.size(); ++index) {
        if (const row& each = rows_[index]; each.calls + each.rejected > 0) {
            const double time = std::chrono::duration<double, std::micro>(each.time).count();
            text += fmt::format(
                "cmdstat_{}:calls={},usec={:.0f},usec_per_call={:.2f},rejected_calls={},failed_calls={}\r\n",
                table_[index].name, each.calls, time, time / std::max(static_cast<double>(each.calls), 1.0),
                each.rejected, each.failed);
        }
    }
    return text;
}

std::string command_stats::describe_errors() const {
    std::string text;
    for (std::size_t index = 0; index < errors_.size(); ++index) {
        if (errors_[index] > 0) {
            text += fmt::format("errorstat_{}:count={}\r\n", error_codes[index], errors_[index]);
        }
    }
    return text;
}

std::string command_stats::describe_refusals() const {
    std::string text;
    for (std::size_t number = 0; const auto& [kind, count] : refusals_) {
        if (count > 0) {
            text += fmt::format("phoenix_refused{}:command={},reason={},count={}\r\n", number++, kind.first,
                                kind.second, count);
        }
    }
    for (std::size_t number = 0; const auto& [prefix, refused] : refused_scripts_) {
        if (refused.count > 0) {
            text += fmt::format(
                "phoenix_refused_script{}:prefix={},flags=--consensus-prefix{},count={}\r\n", number++,
                prefix, refused.remedy == script_remedy::consensus ? "" : "|--script-overwrite-prefix",
                refused.count);
        }
    }
    return text;
}

} // namespace resp
