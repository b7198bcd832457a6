// Scripts on ordinary or placed keys. Such a script is atomic only at the peer that runs it, so it is limited to writes
// that merge with those of other peers. docs/guides/redis-programs.md explains the rules.
#include <peer/commands/command_options.hpp>
#include <peer/commands/script_commands.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <vector>

namespace resp {

namespace {

/// The writes that lose nothing if other peers make them at the same time.
constexpr auto merging_writes =
    std::to_array<std::string_view>({"incr", "incrby", "decr", "decrby", "hincrby", "sadd", "expire",
                                     "pexpire", "expireat", "pexpireat", "persist", "getex"});

/// A larger integer is more likely a timestamp or the token of a lock than a count, and must not be added to others.
constexpr std::int64_t initial_count_max = 1'000'000;

class ordinary_host final : public script_host {
public:
    ordinary_host(executor& run, client_state& client) noexcept : run_(run), client_(client) {}

    void execute(const command& what, key_kind keys, std::span<const std::string_view> request,
                 reply_writer& reply) override {
        if (keys == key_kind::consensus) {
            refuse("ERR a script can use consensus keys only if it declares at least one in KEYS, and no "
                   "ordinary key");
        }
        if (!what.has(command_flag::write) ||
            std::ranges::find(merging_writes, what.name) != merging_writes.end() ||
            what.handler == refuse_ordinary || may_overwrite(what, request)) {
            run_.run_scripted(client_, what, request, reply);
        } else if (!try_to_start_counter(what, request, reply)) {
            refuse(fmt::format(
                "ERR a script cannot use '{}' like this on ordinary keys, since another peer may write "
                "them at the same time. For a lock, add the key's prefix to --consensus-prefix. If the "
                "last write may win, add it to --script-overwrite-prefix. The key is {}",
                what.name, quote_key(request[1].substr(0, 128))));
        }
    }

private:
    [[nodiscard]] bool may_overwrite(const command& what, std::span<const std::string_view> request) const {
        if (what.first_key == 0) {
            refuse(fmt::format("ERR '{}' is not allowed from script", what.name));
        }
        const std::size_t end = what.end_of_keys(request);
        for (auto at = static_cast<std::size_t>(what.first_key); at < end;
             at += static_cast<std::size_t>(what.key_step)) {
            if (!run_.options().script_overwrite_prefixes.matches(request[at])) {
                return false;
            }
        }
        return true;
    }

    /// Runs the request if it initializes a counter. Otherwise returns false.
    [[nodiscard]] bool try_to_start_counter(const command& what, std::span<const std::string_view> request,
                                            reply_writer& reply) {
        const bool is_setex = what.name == "setex" || what.name == "psetex";
        const std::size_t position = is_setex || what.name == "hsetnx" ? 3 : 2;
        bool only_new = what.name == "setnx" || what.name == "hsetnx";
        bool expires = is_setex;
        if (what.name == "set") {
            const string_options options(request, string_options::command_kind::set);
            if (options.only_known || options.gets) {
                return false;
            }
            only_new = options.only_new;
            expires = options.unit.has_value();
        } else if (!is_setex && !only_new) {
            return false;
        }
        const std::optional<std::int64_t> count = parse_integer(request[position]);
        // NX with another value than 0 is the usual way to take a lock.
        const std::int64_t count_max = only_new ? 0 : initial_count_max;
        if (!count || *count > count_max || *count < -count_max ||
            !(only_new || is_unstarted(request[1], expires))) {
            return false;
        }
        *count == 0 ? run_.run_scripted(client_, what, request, reply)
                    : set_as_increment(what, request, position, reply);
        return true;
    }

    /// True if the key is missing, or is a counter that now gets its first deadline. A limiter leaves such a counter
    /// behind if it takes back a hit after its window has ended.
    [[nodiscard]] bool is_unstarted(std::string_view key, bool expires) const {
        const redis_value* const found = run_.keys().find(key);
        return type_of(found) == redis_value::type::none ||
               (expires && found->deadline() == never && found->visible() == redis_value::type::string &&
                found->string().number());
    }

    /// Sets the key to 0, and adds the argument at `position`. Of concurrent SETs only one counts, but all increments do.
    void set_as_increment(const command& what, std::span<const std::string_view> request,
                          std::size_t position, reply_writer& reply) {
        std::vector<std::string_view> set_zero(request.begin(), request.end());
        set_zero[position] = "0";
        run_.run_scripted(client_, what, set_zero, reply);
        // The key is missing if its deadline has passed.
        if (reply.bytes().starts_with('-') ||
            type_of(run_.keys().find(request[1])) == redis_value::type::none) {
            return;
        }
        const std::int64_t count = integer_argument(request[position]);
        call{{request, reply}, run_, client_}.add({.amount = count, .sum = count, .is_new = false});
    }

    executor& run_;
    client_state& client_;
};

} // namespace

void run_eval(call& c) {
    script_budget own;
    script_budget& budget = c.client.runs_block ? c.client.block_budget : own;
    const std::shared_ptr<const script> code =
        c.client.sent_scripts != nullptr
            ? find_sent_script(c.owner, *c.client.sent_scripts, c.arguments, budget)
            : find_script(c.owner, c.arguments, budget);
    if (!c.client.runs_block) {
        c.owner.make_room_for_script();
    }
    ordinary_host host(c.owner, c.client);
    const std::size_t begin = c.reply.size();
    run_script(c.owner, c.client, *code, c.arguments, host, c.reply, budget);
    c.owner.stats().count_reply(*c.client.last, c.reply.since(begin));
}

} // namespace resp
