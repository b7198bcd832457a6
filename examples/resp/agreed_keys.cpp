#include "agreed_keys.hpp"

#include "command.hpp"

#include <algorithm>
#include <array>
#include <optional>

namespace resp {

using std::chrono::microseconds;
using std::chrono::milliseconds;
using std::chrono::seconds;

namespace {

void write_count(phoenix::crdt::byte_writer& out, std::size_t count) {
    out.write_varint(count);
}

[[nodiscard]] std::int64_t sum_of(std::int64_t present, std::int64_t amount) {
    std::int64_t sum = 0;
    if (__builtin_add_overflow(present, amount, &sum)) {
        refuse("ERR increment or decrement would overflow");
    }
    return sum;
}

} // namespace

std::vector<std::byte> agreed_request::encode() const {
    phoenix::crdt::byte_writer out;
    out.write_byte(static_cast<std::uint8_t>(protocol));
    out.write_byte(is_block ? 1 : 0);
    out.write_varint(static_cast<std::uint64_t>(since_1970.count()));
    write_count(out, watched.size());
    for (const watched_key& each : watched) {
        out.write_string(each.key);
        out.write_varint(each.revision);
    }
    write_count(out, commands.size());
    for (const std::vector<std::string>& each : commands) {
        write_count(out, each.size());
        for (const std::string& argument : each) {
            out.write_string(argument);
        }
    }
    return out.take();
}

agreed_request agreed_request::decode(std::span<const std::byte> from) {
    phoenix::crdt::byte_reader in(from);
    agreed_request made;
    made.protocol = in.read_byte();
    made.is_block = in.read_byte() != 0;
    made.since_1970 = milliseconds(in.read_varint());
    made.watched.resize(in.read_count(2, "watched keys"));
    for (watched_key& each : made.watched) {
        each.key = in.read_string();
        each.revision = in.read_varint();
    }
    made.commands.resize(in.read_count(1, "commands"));
    for (std::vector<std::string>& each : made.commands) {
        each.resize(in.read_count(1, "arguments"));
        for (std::string& argument : each) {
            argument = in.read_string();
        }
    }
    return made;
}

// --- Running commands.

agreed_keys::handler agreed_keys::find(std::string_view name) noexcept {
    struct named_handler {
        std::string_view name;
        handler run;
    };

    static constexpr std::array all{
        named_handler{"get", &agreed_keys::run_get},
        named_handler{"set", &agreed_keys::run_set},
        named_handler{"setnx", &agreed_keys::run_setnx},
        named_handler{"setex", &agreed_keys::run_setex},
        named_handler{"psetex", &agreed_keys::run_setex},
        named_handler{"getset", &agreed_keys::run_getset},
        named_handler{"getdel", &agreed_keys::run_getdel},
        named_handler{"incr", &agreed_keys::run_incr},
        named_handler{"decr", &agreed_keys::run_incr},
        named_handler{"incrby", &agreed_keys::run_incrby},
        named_handler{"decrby", &agreed_keys::run_incrby},
        named_handler{"del", &agreed_keys::run_del},
        named_handler{"unlink", &agreed_keys::run_del},
        named_handler{"exists", &agreed_keys::run_exists},
        named_handler{"type", &agreed_keys::run_type},
        named_handler{"expire", &agreed_keys::run_expire},
        named_handler{"pexpire", &agreed_keys::run_expire},
        named_handler{"expireat", &agreed_keys::run_expire},
        named_handler{"pexpireat", &agreed_keys::run_expire},
        named_handler{"persist", &agreed_keys::run_persist},
        named_handler{"ttl", &agreed_keys::run_ttl},
        named_handler{"pttl", &agreed_keys::run_ttl},
        named_handler{"expiretime", &agreed_keys::run_ttl},
        named_handler{"pexpiretime", &agreed_keys::run_ttl},
        named_handler{"hset", &agreed_keys::run_hset},
        named_handler{"hmset", &agreed_keys::run_hset},
        named_handler{"hget", &agreed_keys::run_hget},
        named_handler{"hmget", &agreed_keys::run_hget},
        named_handler{"hgetall", &agreed_keys::run_hgetall},
        named_handler{"hdel", &agreed_keys::run_hdel},
        named_handler{"mget", &agreed_keys::run_mget},
        named_handler{"mset", &agreed_keys::run_mset},
        named_handler{"hlen", &agreed_keys::run_hlen},
        named_handler{"hincrby", &agreed_keys::run_hincrby},
    };
    const auto found =
        std::ranges::find_if(all, [&](const named_handler& each) { return equals_nocase(name, each.name); });
    return found != all.end() ? found->run : nullptr;
}

void agreed_keys::run(const context& c) {
    const std::size_t begin = c.reply.size();
    try {
        const handler found = find(c[0]);
        if (found == nullptr) {
            refuse("ERR " + std::string(c[0]) + " is not supported for keys that begin with raft:");
        }
        (this->*found)(c);
    } catch (const command_error& e) {
        c.reply.cut_back(begin);
        c.reply.error(e.what());
    }
}

void agreed_keys::read(std::span<const std::string_view> request, milliseconds since_1970,
                       reply_writer& reply) {
    run({request, 0, since_1970, reply});
}

std::vector<std::byte> agreed_keys::apply(const raft::command& next) {
    const agreed_request wanted = agreed_request::decode(next.data);
    reply_writer reply(wanted.protocol);
    const bool has_changed = std::ranges::any_of(
        wanted.watched, [this](const watched_key& each) { return revision(each.key) != each.revision; });
    if (has_changed) {
        reply.null();
    } else {
        if (wanted.is_block) {
            reply.array(wanted.commands.size());
        }
        for (const std::vector<std::string>& each : wanted.commands) {
            const std::vector<std::string_view> arguments(each.begin(), each.end());
            run({arguments, next.index.value, wanted.since_1970, reply});
        }
    }
    const std::span<const std::byte> bytes = std::as_bytes(std::span(reply.bytes()));
    return {bytes.begin(), bytes.end()};
}

void agreed_keys::pass_time(microseconds now) {
    now_ = now;
    while (!deadlines_.empty() && deadlines_.begin()->first <= now) {
        const std::string key = deadlines_.begin()->second;
        erase(key);
    }
}

std::optional<microseconds> agreed_keys::next_deadline() const {
    return deadlines_.empty() ? std::nullopt : std::optional(deadlines_.begin()->first);
}

// --- Values.

std::uint64_t agreed_keys::revision(std::string_view key) const {
    const value* const found = values_.find(key);
    return found != nullptr ? found->revision : 0;
}

template <class Content>
const Content* agreed_keys::find(std::string_view key) const {
    const value* const found = values_.find(key);
    if (found == nullptr) {
        return nullptr;
    }
    const Content* const content = std::get_if<Content>(&found->content);
    if (content == nullptr) {
        refuse("WRONGTYPE Operation against a key holding the wrong kind of value");
    }
    return content;
}

agreed_keys::value& agreed_keys::change(std::string_view key, std::uint64_t index) {
    value& changed = values_.edit(key);
    changed.revision = index;
    return changed;
}

void agreed_keys::set_deadline(std::string_view key, value& of, microseconds deadline) {
    if (of.deadline != microseconds(0)) {
        deadlines_.erase({of.deadline, std::string(key)});
    }
    of.deadline = deadline;
    if (deadline != microseconds(0)) {
        deadlines_.emplace(deadline, key);
    }
}

void agreed_keys::erase(std::string_view key) {
    const value* const found = values_.find(key);
    if (found != nullptr) {
        deadlines_.erase({found->deadline, std::string(key)});
        values_.erase(key);
    }
}

microseconds agreed_keys::deadline_of(const context& c, std::string_view unit,
                                      std::string_view number) const {
    const std::int64_t given = integer_argument(number);
    const bool is_seconds = equals_nocase(unit, "ex") || equals_nocase(unit, "exat");
    const bool is_absolute = equals_nocase(unit, "exat") || equals_nocase(unit, "pxat");
    constexpr std::int64_t most = std::int64_t{1} << 50;
    if (given <= 0 || given > most / (is_seconds ? 1000 : 1)) {
        refuse("ERR invalid expire time in '" + std::string(c[0]) + "' command");
    }
    const milliseconds time = is_seconds ? seconds(given) : milliseconds(given);
    return std::max(now_ + (is_absolute ? time - c.since_1970 : time), microseconds(1));
}

// --- Strings.

void agreed_keys::run_get(const context& c) {
    const std::string* const found = find<std::string>(c[1]);
    found != nullptr ? c.reply.bulk(*found) : c.reply.null();
}

void agreed_keys::run_set(const context& c) {
    bool if_missing = false;
    bool if_present = false;
    bool wants_old = false;
    bool keeps_deadline = false;
    std::optional<microseconds> deadline;
    for (std::size_t at = 3; at < c.arguments.size(); ++at) {
        const std::string_view option = c[at];
        if (equals_nocase(option, "nx")) {
            if_missing = true;
        } else if (equals_nocase(option, "xx")) {
            if_present = true;
        } else if (equals_nocase(option, "get")) {
            wants_old = true;
        } else if (equals_nocase(option, "keepttl")) {
            keeps_deadline = true;
        } else if (at + 1 < c.arguments.size() && !deadline &&
                   (equals_nocase(option, "ex") || equals_nocase(option, "px") ||
                    equals_nocase(option, "exat") || equals_nocase(option, "pxat"))) {
            deadline = deadline_of(c, option, c[++at]);
        } else {
            refuse_syntax();
        }
    }
    if ((if_missing && if_present) || (keeps_deadline && deadline)) {
        refuse_syntax();
    }
    std::optional<std::string> old;
    if (wants_old) {
        const std::string* const found = find<std::string>(c[1]);
        old = found != nullptr ? std::optional(*found) : std::nullopt;
    }
    const bool exists = values_.find(c[1]) != nullptr;
    const bool writes = exists ? !if_missing : !if_present;
    if (writes) {
        value& changed = change(c[1], c.index);
        changed.content = std::string(c[2]);
        if (!keeps_deadline) {
            set_deadline(c[1], changed, deadline.value_or(microseconds(0)));
        }
    }
    if (wants_old) {
        old ? c.reply.bulk(*old) : c.reply.null();
    } else {
        writes ? c.reply.ok() : c.reply.null();
    }
}

void agreed_keys::run_setnx(const context& c) {
    const bool writes = values_.find(c[1]) == nullptr;
    if (writes) {
        change(c[1], c.index).content = std::string(c[2]);
    }
    c.reply.integer(writes ? 1 : 0);
}

void agreed_keys::run_setex(const context& c) {
    const microseconds deadline = deadline_of(c, equals_nocase(c[0], "setex") ? "ex" : "px", c[2]);
    value& changed = change(c[1], c.index);
    changed.content = std::string(c[3]);
    set_deadline(c[1], changed, deadline);
    c.reply.ok();
}

void agreed_keys::run_getset(const context& c) {
    run_get(c);
    value& changed = change(c[1], c.index);
    changed.content = std::string(c[2]);
    set_deadline(c[1], changed, microseconds(0));
}

void agreed_keys::run_getdel(const context& c) {
    run_get(c);
    erase(c[1]);
}

void agreed_keys::add(const context& c, std::int64_t amount) {
    const std::string* const found = find<std::string>(c[1]);
    const std::int64_t sum = sum_of(found != nullptr ? integer_argument(*found) : 0, amount);
    change(c[1], c.index).content = std::to_string(sum);
    c.reply.integer(sum);
}

void agreed_keys::run_incr(const context& c) {
    add(c, equals_nocase(c[0], "incr") ? 1 : -1);
}

void agreed_keys::run_incrby(const context& c) {
    const std::int64_t amount = integer_argument(c[2]);
    add(c, equals_nocase(c[0], "incrby") ? amount : sum_of(0, -amount));
}

void agreed_keys::run_mget(const context& c) {
    c.reply.array(c.arguments.size() - 1);
    for (const std::string_view key : c.arguments.subspan(1)) {
        const value* const found = values_.find(key);
        const std::string* const text =
            found != nullptr ? std::get_if<std::string>(&found->content) : nullptr;
        text != nullptr ? c.reply.bulk(*text) : c.reply.null();
    }
}

void agreed_keys::run_mset(const context& c) {
    if (c.arguments.size() % 2 == 0) {
        refuse_count(c[0]);
    }
    for (std::size_t at = 1; at < c.arguments.size(); at += 2) {
        value& changed = change(c[at], c.index);
        changed.content = std::string(c[at + 1]);
        set_deadline(c[at], changed, microseconds(0));
    }
    c.reply.ok();
}

// --- Keys.

void agreed_keys::run_del(const context& c) {
    std::int64_t deleted = 0;
    for (const std::string_view key : c.arguments.subspan(1)) {
        deleted += values_.find(key) != nullptr ? 1 : 0;
        erase(key);
    }
    c.reply.integer(deleted);
}

void agreed_keys::run_exists(const context& c) {
    c.reply.integer(std::ranges::count_if(
        c.arguments.subspan(1), [this](std::string_view key) { return values_.find(key) != nullptr; }));
}

void agreed_keys::run_type(const context& c) {
    const value* const found = values_.find(c[1]);
    const bool is_text = found != nullptr && std::holds_alternative<std::string>(found->content);
    c.reply.simple(found == nullptr ? "none" : is_text ? "string" : "hash");
}

void agreed_keys::run_expire(const context& c) {
    if (c.arguments.size() > 3) {
        refuse_option(c[3], "keys that begin with raft: have only one deadline, which the last command sets");
    }
    const value* const found = values_.find(c[1]);
    if (found == nullptr) {
        c.reply.integer(0);
        return;
    }
    const bool is_absolute = c[0].size() > std::string_view("pexpire").size();
    const bool is_short = equals_nocase(c[0].substr(0, 1), "p");
    if (integer_argument(c[2]) <= 0) {
        erase(c[1]);
    } else {
        const std::string_view unit = is_absolute ? (is_short ? "pxat" : "exat") : (is_short ? "px" : "ex");
        const microseconds deadline = deadline_of(c, unit, c[2]);
        set_deadline(c[1], change(c[1], c.index), deadline);
    }
    c.reply.integer(1);
}

void agreed_keys::run_persist(const context& c) {
    const value* const found = values_.find(c[1]);
    const bool had_deadline = found != nullptr && found->deadline != microseconds(0);
    if (had_deadline) {
        set_deadline(c[1], change(c[1], c.index), microseconds(0));
    }
    c.reply.integer(had_deadline ? 1 : 0);
}

void agreed_keys::run_ttl(const context& c) {
    const bool is_short = equals_nocase(c[0].substr(0, 1), "p");
    const bool is_absolute = c[0].size() > std::string_view("pttl").size();
    const value* const found = values_.find(c[1]);
    if (found == nullptr || found->deadline == microseconds(0)) {
        c.reply.integer(found == nullptr ? -2 : -1);
        return;
    }
    const milliseconds left = std::chrono::ceil<milliseconds>(found->deadline - now_);
    const milliseconds time = is_absolute ? c.since_1970 + left : left;
    c.reply.integer(is_short ? time.count() : std::chrono::round<seconds>(time).count());
}

// --- Hashes.

void agreed_keys::run_hset(const context& c) {
    if (c.arguments.size() % 2 != 0) {
        refuse_count(c[0]);
    }
    if (find<fields>(c[1]) == nullptr) {
        change(c[1], c.index).content = fields();
    }
    auto& all = std::get<fields>(change(c[1], c.index).content);
    std::int64_t added = 0;
    for (std::size_t at = 2; at < c.arguments.size(); at += 2) {
        added += all.insert_or_assign(std::string(c[at]), std::string(c[at + 1])).second ? 1 : 0;
    }
    equals_nocase(c[0], "hmset") ? c.reply.ok() : c.reply.integer(added);
}

void agreed_keys::run_hget(const context& c) {
    const fields* const all = find<fields>(c[1]);
    const bool is_list = equals_nocase(c[0], "hmget");
    if (is_list) {
        c.reply.array(c.arguments.size() - 2);
    }
    for (const std::string_view name : c.arguments.subspan(2)) {
        const auto found = all != nullptr ? all->find(name) : fields::const_iterator();
        all != nullptr&& found != all->end() ? c.reply.bulk(found->second) : c.reply.null();
    }
}

void agreed_keys::run_hgetall(const context& c) {
    const fields* const all = find<fields>(c[1]);
    c.reply.map(all != nullptr ? all->size() : 0);
    if (all != nullptr) {
        for (const auto& [name, text] : *all) {
            c.reply.bulk(name);
            c.reply.bulk(text);
        }
    }
}

void agreed_keys::run_hdel(const context& c) {
    std::int64_t deleted = 0;
    for (const std::string_view name : c.arguments.subspan(2)) {
        const fields* const before = find<fields>(c[1]);
        if (before == nullptr || !before->contains(name)) {
            continue;
        }
        ++deleted;
        auto& all = std::get<fields>(change(c[1], c.index).content);
        all.erase(all.find(name));
        if (all.empty()) {
            erase(c[1]);
        }
    }
    c.reply.integer(deleted);
}

void agreed_keys::run_hlen(const context& c) {
    const fields* const all = find<fields>(c[1]);
    c.reply.integer(all != nullptr ? static_cast<std::int64_t>(all->size()) : 0);
}

void agreed_keys::run_hincrby(const context& c) {
    const std::int64_t amount = integer_argument(c[3]);
    const fields* const before = find<fields>(c[1]);
    const auto found = before != nullptr ? before->find(c[2]) : fields::const_iterator();
    const bool exists = before != nullptr && found != before->end();
    const std::int64_t sum = sum_of(exists ? integer_argument(found->second) : 0, amount);
    if (before == nullptr) {
        change(c[1], c.index).content = fields();
    }
    std::get<fields>(change(c[1], c.index).content).insert_or_assign(std::string(c[2]), std::to_string(sum));
    c.reply.integer(sum);
}

// --- Snapshots.

void agreed_keys::value::write(phoenix::crdt::byte_writer& out) const {
    out.write_varint(revision);
    out.write_varint(static_cast<std::uint64_t>(deadline.count()));
    const auto* const all = std::get_if<fields>(&content);
    out.write_byte(all != nullptr ? 1 : 0);
    if (all == nullptr) {
        out.write_string(std::get<std::string>(content));
        return;
    }
    write_count(out, all->size());
    for (const auto& [name, text] : *all) {
        out.write_string(name);
        out.write_string(text);
    }
}

agreed_keys::value agreed_keys::value::read(phoenix::crdt::byte_reader& in) {
    value made;
    made.revision = in.read_varint();
    made.deadline = microseconds(in.read_varint());
    if (in.read_byte() == 0) {
        made.content = std::string(in.read_string());
        return made;
    }
    auto& all = made.content.emplace<fields>();
    for (std::size_t count = in.read_count(2, "fields"); count > 0; --count) {
        std::string name(in.read_string());
        all.emplace_hint(all.end(), std::move(name), in.read_string());
    }
    return made;
}

void agreed_keys::snapshot(phoenix::crdt::byte_writer& out) const {
    out.write_varint(static_cast<std::uint64_t>(now_.count()));
}

std::unique_ptr<raft::snapshot_parts> agreed_keys::stream_parts() {
    return values_.stream_parts();
}

void agreed_keys::restore(phoenix::crdt::byte_reader& in) {
    values_.clear();
    deadlines_.clear();
    now_ = microseconds(in.read_varint());
}

void agreed_keys::restore_part(phoenix::crdt::byte_reader& in) {
    for (const auto& [key, each] : values_.restore_part(in)) {
        if (each.deadline != microseconds(0)) {
            deadlines_.emplace(each.deadline, key);
        }
    }
}

} // namespace resp
