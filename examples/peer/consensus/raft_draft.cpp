#include <peer/consensus/raft_draft.hpp>

#include <peer/commands/pubsub_commands.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace resp {

namespace {

[[nodiscard]] const command* find_valid_command(std::span<const std::string_view> request) {
    const command* const what = request.empty() ? nullptr : find_command(request[0]);
    return what != nullptr && what->accepts(request.size()) ? what : nullptr;
}

void for_each_written_key(const command& what, std::span<const std::string_view> request, auto visit) {
    if (what.has(command_flag::write) && what.first_key != 0) {
        for (auto at = static_cast<std::size_t>(what.first_key); at < what.end_of_keys(request);
             at += static_cast<std::size_t>(what.key_step)) {
            visit(request[at]);
        }
    }
}

[[nodiscard]] bool is_slow_to_copy(const raft_value* value) {
    constexpr std::size_t elements_max = 4096;
    return value != nullptr && !value->string().exists() &&
           std::visit([](const auto& content) { return content.size(); }, value->content) > elements_max;
}

} // namespace

// --- The overlay.

std::vector<std::byte> raft_draft::apply(const raft::command& /*next*/) {
    throw std::logic_error("a draft applies no entries");
}

const raft_draft::record* raft_draft::lookup(std::string_view key) const {
    if (copied_.contains(key)) {
        return records().find(key);
    }
    return unless_expired(applied_.records().find(key), time());
}

void raft_draft::on_erase(std::string_view key) {
    copied_[std::string(key)] = revision(key);
    raft_keyspace::on_erase(key);
}

void raft_draft::copy_key(std::string_view key) {
    if (copied_.contains(key)) {
        return;
    }
    if (const record* const found = lookup(key)) {
        edit(key, found->revision) = found->value;
        set_deadline(key, found->deadline);
    }
    copied_.emplace(key, raft::log_index());
}

bool raft_draft::is_unchanged(std::string_view key, const key_version& seen) const {
    if (const record* const found = lookup(key)) {
        return seen == key_version{found->revision.value, 0};
    }
    // The applied state has counted the key's last deletion if it includes the last write, and lacks the key.
    const auto copy = copied_.find(key);
    return (copy == copied_.end() || copy->second <= applied_.last_entry()) && seen.revision == 0 &&
           applied_.version(key) == seen;
}

// --- Requests.

std::vector<std::vector<std::byte>> raft_draft::prepare(const raft::command& next) {
    // Each part ends the draft, so the earlier parts of a request are applied by now.
    const std::optional<raft_part> part = raft_part::decode(next.data);
    const std::optional<raft_request> wanted = !part ? raft_request::decode(next.data)
                                               : part->is_last && has_scripts(next.data)
                                                   ? applied_.uploads().assemble(*part)
                                                   : std::nullopt;
    if (!wanted || (!wanted->scripts && (part || !can_predict(*wanted)))) {
        is_exact_ = false;
        return {};
    }
    const raft::log_index written = applied_.revision_at(next.index);
    begin_entry(written);
    advance_to(wanted->time);
    effects_ = {wanted->protocol, time()};
    writable_bytes_ = std::max(run_.options().multi_bytes_max, transaction::default_bytes_max);
    reply_writer reply(wanted->protocol, raft_reply_bytes_max);
    publications_.clear();
    run_request(*wanted, reply);
    // The verdict on watched keys must enter the log, since apply() could come to another one.
    if (!wanted->scripts && wanted->watched.empty()) {
        return {};
    }
    effects_.evaluation = {publications_ + reply.bytes(), written.value, part ? part->upload : 0};
    // Connections use odd ids.
    auto entries = raft_part::split(std::exchange(effects_, {}).encode(), 2 * next.index.value);
    is_exact_ = is_exact_ && entries.size() == 1; // an upload can fail
    return entries;
}

bool raft_draft::can_predict(const raft_request& wanted) const {
    bool is_possible = !wanted.evaluation;
    for (const std::vector<std::string>& each : wanted.commands) {
        const std::vector<std::string_view> request(each.begin(), each.end());
        const command* const what = find_valid_command(request);
        if (what == nullptr || what->uses_all_keys()) {
            return false;
        }
        for_each_written_key(*what, request, [&](std::string_view key) {
            is_possible = is_possible && (copied_.contains(key) || !is_slow_to_copy(find(key)));
        });
    }
    return is_possible;
}

void raft_draft::run_request(const raft_request& wanted, reply_writer& reply) {
    for (const auto& [key, seen] : wanted.watched) {
        if (!is_unchanged(key, seen)) {
            return reply.null_array();
        }
    }
    if (wanted.is_block) {
        reply.array(wanted.commands.size());
    }
    script_budget budget;
    for (const std::vector<std::string>& each : wanted.commands) {
        const std::vector<std::string_view> request(each.begin(), each.end());
        const command* const what = find_valid_command(request);
        const std::size_t begin = reply.size();
        if (wanted.scripts && what != nullptr && what->handler == run_eval) {
            run_eval_command(*wanted.scripts, request, reply, budget);
        } else {
            run_command(what, request, reply);
        }
        if (budget.was_stopped) {
            publications_.clear();
            // Ending the draft undoes the writes.
            is_exact_ = std::exchange(effects_.commands, {}).empty();
            if (wanted.is_block) {
                const std::string error = reply.bytes().substr(begin + 1, reply.size() - begin - 3);
                reply.clear();
                reply.error("EXECABORT Transaction discarded because of: " + error);
            }
            return;
        }
    }
}

void raft_draft::run_eval_command(const raft_scripts& scripts, arguments request, reply_writer& reply,
                                  script_budget& budget) {
    try {
        const std::shared_ptr<const script> code = find_sent_script(run_, scripts, request, budget);
        if (user_ != scripts.user) {
            client_.login.user = parse_script_user(scripts.user);
            user_ = scripts.user;
        }
        run_script(run_, client_, *code, request, *this, reply, budget);
    } catch (const command_error& refused) {
        reply.error(refused.what());
    }
}

void raft_draft::execute(const command& what, key_kind keys, arguments request, reply_writer& reply) {
    if (keys != key_kind::consensus && keys != key_kind::none) {
        if (const auto first = static_cast<std::size_t>(what.first_key); first != 0) {
            run_.stats().count_refused_script(request[first], script_remedy::consensus);
        }
        refuse(what.first_key != 0
                   ? "ERR a script on consensus keys cannot use ordinary keys"
                   : fmt::format("ERR a script on consensus keys cannot use '{}'", what.name));
    }
    if (what.has(command_flag::write)) {
        for (const std::string_view each : request) {
            if (each.size() >= writable_bytes_) {
                throw std::length_error(
                    "the script writes more than a MULTI block may hold (--multi-bytes-max)");
            }
            writable_bytes_ -= each.size() + 1;
        }
    }
    run_command(&what, request, reply);
    run_.stats().count_call(what);
    run_.stats().count_reply(what, reply.bytes());
}

void raft_draft::run_command(const command* what, arguments request, reply_writer& reply) {
    if (what == nullptr || what->uses_all_keys()) {
        return reply.error("ERR this command cannot be used together with a script on consensus keys");
    }
    if (what->handler == run_publish) {
        return defer_publication(request, reply);
    }
    for_each_written_key(*what, request, [this](std::string_view key) { copy_key(key); });
    const std::size_t begin = reply.bytes().size();
    run_raft({*this, request, reply});
    if (what->has(command_flag::write) && reply.bytes()[begin] != '-') {
        effects_.add(request);
    }
}

void raft_draft::defer_publication(arguments request, reply_writer& reply) {
    try {
        const std::size_t receivers = count_receivers(run_, request);
        if (publications_.size() + request[2].size() > raft_reply_bytes_max) {
            refuse(fmt::format(
                "ERR expected at most {} bytes of messages in a block or script on consensus keys",
                raft_reply_bytes_max));
        }
        append_publication(publications_, {request[0], request[1], request[2]});
        reply.integer(static_cast<std::int64_t>(receivers));
    } catch (const command_error& refused) {
        reply.error(refused.what());
    }
}

void raft_request_builder::add(const command& what, std::span<const std::string_view> request) {
    into_.add(request);
    // The number of receivers is no part of the replicated state, so the leader evaluates PUBLISH like a script.
    if (what.handler != run_eval && what.handler != run_publish) {
        return;
    }
    if (!into_.scripts) {
        const acl_user& user = *client_.login.user;
        into_.scripts.emplace().user = fmt::format("{} {} {} {}", user.name(), user.describe_keys(),
                                                   user.describe_channels(), user.describe_commands());
    }
    if (what.handler == run_publish) {
        return;
    }
    std::vector<raft_scripts::text>& texts = into_.scripts->texts;
    std::size_t position = texts.size();
    try {
        const std::shared_ptr<const script> code = find_script(run_, request, compilations_);
        position = positions_.try_emplace(code->sha, position).first->second;
        if (position == texts.size()) {
            texts.push_back({code->source});
        }
    } catch (const command_error& refused) {
        if (!into_.is_block) {
            throw;
        }
        texts.push_back({refused.what(), true});
    }
    into_.commands.back()[0] = what.name.ends_with("_ro") ? "eval_ro" : "eval";
    into_.commands.back()[1] = std::to_string(position);
}

} // namespace resp
