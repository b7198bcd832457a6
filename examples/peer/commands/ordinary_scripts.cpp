// Scripts on ordinary or placed keys. Such a script is atomic only at the peer that runs it, so it is limited to writes
// that merge with those of other peers. docs/guides/redis-programs.md explains the rules.
#include <peer/commands/command_options.hpp>
#include <peer/commands/script_commands.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>

namespace resp {

namespace {

/// The writes that lose nothing if other peers make them at the same time.
constexpr auto merging_writes =
    std::to_array<std::string_view>({"incr", "incrby", "decr", "decrby", "hincrby", "sadd", "expire",
                                     "pexpire", "expireat", "pexpireat", "persist", "getex"});

/// True for an integer of any size, in the form that INCR accepts.
[[nodiscard]] bool is_integer_text(std::string_view text) noexcept {
    const std::string_view digits = text.substr(text.starts_with('-') ? 1 : 0);
    return text == "0" || (!digits.empty() && digits.front() != '0' &&
                           digits.find_first_not_of("0123456789") == std::string_view::npos);
}

class ordinary_host final : public script_host {
public:
    ordinary_host(executor& run, client_state& client) noexcept : run_(run), client_(client) {}

    void execute(const command& what, key_kind keys, std::span<const std::string_view> request,
                 reply_writer& reply) override {
        if (keys == key_kind::consensus) {
            refuse("ERR a script can use consensus keys only if it declares at least one in KEYS, and no "
                   "ordinary key");
        }
        const bool writes = what.has(command_flag::write);
        if (writes && std::ranges::find(merging_writes, what.name) == merging_writes.end() &&
            what.handler != refuse_ordinary) {
            check_overwrite(what, request);
        }
        run_.run_scripted(client_, what, request, reply);
        std::string_view answer = reply.bytes();
        if (!answer.starts_with('-')) {
            has_effect_ = has_effect_ || writes || what.name.ends_with("publish");
        } else if (has_effect_ && (answer.starts_with("-TRYAGAIN ") || answer.starts_with("-LOADING "))) {
            // Clients repeat a request after these errors, which would also repeat the script's earlier effects.
            answer.remove_suffix(2);
            const std::string error = fmt::format("UNKNOWN the script may have been applied in part:{}",
                                                  answer.substr(answer.find(' ')));
            reply.clear();
            reply.error(error);
        } else if (what.first_key == 1 && answer.find("--consensus-prefix") != std::string_view::npos) {
            // The command itself has refused, as RENAME does.
            run_.stats().count_refused_script(request[1], script_remedy::consensus);
        }
    }

private:
    /// Refuses a write that could lose a concurrent one, unless the operator has allowed that for all of its keys.
    void check_overwrite(const command& what, std::span<const std::string_view> request) const {
        if (what.first_key == 0) {
            refuse(fmt::format("ERR '{}' is not allowed from script", what.name));
        }
        const std::size_t end = what.end_of_keys(request);
        for (auto at = static_cast<std::size_t>(what.first_key); at < end;
             at += static_cast<std::size_t>(what.key_step)) {
            if (!run_.options().script_overwrite_prefixes.matches(request[at]) &&
                !creates_integer(what, request)) {
                run_.stats().count_refused_script(request[at], script_remedy::consensus_or_overwrite);
                refuse(fmt::format(
                    "ERR a script cannot use '{}' like this on ordinary keys, since another peer may write "
                    "them at the same time. For a lock, add the key's prefix to --consensus-prefix. If the "
                    "last write may win, add it to --script-overwrite-prefix. The key is {}",
                    what.name, quote_key(request[at].substr(0, 128))));
            }
        }
    }

    /// True if the request stores an integer where there is no value yet. Such writes merge without a special rule: of
    /// concurrent ones, one counts, and so do the increments that follow any of them (redis_value.hpp).
    [[nodiscard]] bool creates_integer(const command& what, std::span<const std::string_view> request) const {
        if (what.name == "setnx" || what.name == "hsetnx") {
            return is_integer_text(request.back());
        }
        if (what.name == "setex" || what.name == "psetex") {
            return is_integer_text(request[3]) && is_unstarted(request[1], true);
        }
        if (what.name != "set") {
            return false;
        }
        const string_options options(request, string_options::command_kind::set);
        return is_integer_text(request[2]) && !options.only_known &&
               (options.only_new || is_unstarted(request[1], options.unit.has_value()));
    }

    /// True if the key is missing, or has only been counted below zero, and now gets its first deadline. A limiter leaves such a key
    /// behind if it takes back a hit after its window has ended. A refusal would then block that key for ever.
    [[nodiscard]] bool is_unstarted(std::string_view key, bool expires) const {
        const redis_value* const found = run_.keys().find(key);
        return type_of(found) == redis_value::type::none ||
               (expires && found->deadline() == never && found->visible() == redis_value::type::string &&
                found->string().is_only_decremented());
    }

    executor& run_;
    client_state& client_;
    /// True once the script has written or published.
    bool has_effect_ = false;
};

} // namespace

void run_eval(call& c) {
    script_budget own;
    script_budget& budget = c.client.runs_block ? c.client.block_budget : own;
    const std::shared_ptr<const script> code =
        c.client.sent_scripts != nullptr
            ? find_sent_script(c.owner, *c.client.sent_scripts, c.arguments, budget)
            : find_script(c.owner, c.arguments, budget);
    ordinary_host host(c.owner, c.client);
    const std::size_t begin = c.reply.size();
    run_script(c.owner, c.client, *code, c.arguments, host, c.reply, budget);
    c.owner.stats().count_reply(*c.client.last, c.reply.since(begin));
}

} // namespace resp
