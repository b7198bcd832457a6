#include <peer/commands/script_commands.hpp>

#include <peer/protocol/failure_reply.hpp>
#include <peer/protocol/scope_guard.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <vector>

namespace resp {

namespace {

constexpr std::size_t first_script_key = 3;

[[nodiscard]] std::span<const std::string_view> declared_keys(std::span<const std::string_view> request) {
    const std::int64_t count = integer_argument(request[first_script_key - 1]);
    if (count < 0) {
        refuse("ERR Number of keys can't be negative");
    }
    if (static_cast<std::size_t>(count) > request.size() - first_script_key) {
        refuse("ERR Number of keys can't be greater than number of args");
    }
    return request.subspan(first_script_key, static_cast<std::size_t>(count));
}

[[nodiscard]] bool is_read_only_eval(std::string_view name) noexcept {
    return equals_nocase(name, "eval_ro") || equals_nocase(name, "evalsha_ro");
}

/// Throws command_error unless the request names a command that scripts may use, and has its number of arguments.
[[nodiscard]] const command& find_scripted_command(std::span<const std::string_view> request) {
    // Besides the commands on keys. Others may wait, or change the connection or the peer.
    static constexpr auto allowed =
        std::to_array<std::string_view>({"echo", "info", "ping", "publish", "select", "spublish", "time"});
    const command* const what = find_command(request[0]);
    if (what == nullptr) {
        refuse("ERR Unknown command called from script");
    }
    if (!what->accepts(request.size())) {
        refuse("ERR Wrong number of args calling command from script");
    }
    if (!what->has(command_flag::write) && !what->has(command_flag::read_only) &&
        std::ranges::count(allowed, what->name) == 0 && !is_revision_request(request)) {
        refuse("ERR This Valkey command is not allowed from script");
    }
    return *what;
}

/// Checks each command of one run, and passes it to the host.
class checked_context final : public script_context {
public:
    checked_context(executor& run, client_state& client, script_host& host, bool is_read_only,
                    bool allows_oom)
        : run_(run), client_(client), host_(host), is_read_only_(is_read_only), allows_oom_(allows_oom) {}

    void execute(std::span<const std::string_view> request, reply_writer& reply) override {
        try {
            const command& what = find_scripted_command(request);
            const key_kind keys = run_.admit_scripted(client_, what, request, allows_oom_);
            const bool writes = what.has(command_flag::write);
            if (is_read_only_ && (writes || what.name.ends_with("publish"))) {
                refuse("ERR Write commands are not allowed from read-only scripts.");
            }
            host_.execute(what, keys, request, reply);
            // As in Valkey, the memory limit does not interrupt a script that has begun to write.
            allows_oom_ = allows_oom_ || (writes && !reply.bytes().starts_with('-'));
        } catch (const command_error& refused) {
            run_.stats().count_rejection(request, refused.what());
            reply.clear();
            reply.error(refused.what());
        }
    }

    void log(int level, std::string_view text) override {
        using enum net::log_level;
        run_.peers().log(level < 2 ? debug : level == 2 ? info : warning, "script", text);
    }

private:
    executor& run_;
    client_state& client_;
    script_host& host_;
    bool is_read_only_;
    bool allows_oom_;
};

void write_script_help(reply_writer& reply) {
    constexpr auto lines = std::to_array<std::string_view>({
        "SCRIPT <subcommand> [<arg> ...]. Each peer has its own cache of scripts. Subcommands are:",
        "EXISTS <sha1> [<sha1> ...]",
        "    Returns 1 for each script that is cached, and 0 for the others.",
        "FLUSH [ASYNC|SYNC]",
        "    Empties the cache.",
        "KILL",
        "    Always fails, since scripts are stopped by their limits.",
        "LOAD <script>",
        "    Caches a script until FLUSH, and returns its hash.",
        "HELP",
        "    Returns this text.",
    });
    reply_lines(reply, lines);
}

} // namespace

std::shared_ptr<const script> find_script(executor& run, std::span<const std::string_view> request,
                                          script_budget& budget) {
    static_cast<void>(declared_keys(request));
    const bool is_hash = equals_nocase(request[0].substr(0, 7), "evalsha");
    std::shared_ptr<const script> code =
        is_hash ? run.scripts().find(request[1]) : run.scripts().add(request[1], budget);
    if (code == nullptr) {
        refuse("NOSCRIPT No matching script.");
    }
    if (code->has_shebang && !code->is_read_only && is_read_only_eval(request[0])) {
        refuse("ERR Can not execute a script with write flag using *_ro command.");
    }
    return code;
}

std::shared_ptr<const script> find_sent_script(executor& run, const raft_scripts& scripts,
                                               std::span<const std::string_view> request,
                                               script_budget& budget) {
    const auto position = static_cast<std::size_t>(integer_argument(request[1]));
    if (position >= scripts.texts.size()) {
        refuse("ERR the request lacks its script");
    }
    if (scripts.texts[position].is_error) {
        throw command_error(scripts.texts[position].content);
    }
    std::vector<std::string_view> with_source(request.begin(), request.end());
    with_source[1] = scripts.texts[position].content;
    return find_script(run, with_source, budget);
}

std::shared_ptr<const acl_user> parse_script_user(std::string_view text) {
    std::vector<std::string_view> words;
    for (std::size_t begin = 0, end = 0; begin <= text.size(); begin = end + 1) {
        end = std::min(text.find(' ', begin), text.size());
        if (end > begin || words.empty()) {
            words.push_back(text.substr(begin, end - begin));
        }
    }
    const auto user = std::make_shared<acl_user>(words.front());
    try {
        user->apply(std::span(words).subspan(1));
    } catch (const acl_rule_error& invalid) {
        refuse(fmt::format("ERR the peer that runs the script cannot use the rules of this user: {}",
                           invalid.what()));
    }
    return user;
}

void run_script(executor& run, client_state& client, const script& code,
                std::span<const std::string_view> request, script_host& host, reply_writer& reply,
                script_budget& budget) {
    const scope_guard restore([&client, last = client.last, runs_block = client.runs_block] {
        client.last = last;
        client.runs_block = runs_block;
        client.runs_script = false;
    });
    client.runs_block = client.runs_script = true;
    checked_context context(run, client, host, code.is_read_only || is_read_only_eval(request[0]),
                            code.allows_oom);
    const std::size_t begin = reply.size();
    try {
        const std::span<const std::string_view> keys = declared_keys(request);
        run.scripts().engine().run(code, keys, request.subspan(first_script_key + keys.size()), context,
                                   reply, budget);
    } catch (...) {
        reply_failure(reply, begin, [](const std::system_error&) -> std::string { throw; });
    }
}

void run_script_command(call& c) {
    const std::string_view name = check_subcommand(c);
    script_cache& cache = c.owner.scripts();
    if (name == "script|load") {
        script_budget own;
        c.reply.bulk(cache.pin(c[2], c.client.runs_block ? c.client.block_budget : own).sha);
    } else if (name == "script|exists") {
        c.reply.array(c.count() - 2);
        for (const std::string_view sha : c.arguments.subspan(2)) {
            c.reply.integer(cache.find(sha) != nullptr ? 1 : 0);
        }
    } else if (name == "script|flush") {
        if (c.count() > 3 || (c.count() == 3 && !c.is(2, "sync") && !c.is(2, "async"))) {
            refuse("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        }
        cache.clear();
        c.reply.ok();
    } else if (name == "script|kill") {
        refuse("NOTBUSY No scripts in execution right now.");
    } else {
        write_script_help(c.reply);
    }
}

} // namespace resp
