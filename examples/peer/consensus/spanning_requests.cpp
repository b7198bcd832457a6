#include <peer/consensus/spanning_requests.hpp>

#include <peer/commands/command_options.hpp>
#include <peer/commands/raft_call.hpp>
#include <peer/consensus/raft_connection.hpp>
#include <peer/consensus/raft_time.hpp>
#include <peer/protocol/failure_reply.hpp>

#include <algorithm>
#include <array>
#include <iterator>
#include <map>
#include <utility>

namespace resp {

namespace {

/// Returns the number in a reply such as ":3\r\n". Throws any other reply as a command_error.
[[nodiscard]] std::int64_t integer_of_reply(std::string_view reply) {
    const std::string_view line = reply.substr(1, reply.find('\r') - 1);
    if (!reply.starts_with(':')) {
        refuse(std::string(line));
    }
    return integer_argument(line);
}

/// SCAN visits the placed keys last. Their cursors are this number plus the upper bits of a cursor of the keyspace, since
/// some clients keep only 14 digits.
constexpr std::uint64_t first_placed_cursor = 2 * raft_keyspace::cursor_limit;
constexpr int dropped_cursor_bits = 19;

/// Limits for the keys in a page of a listing. Each page makes a replica examine its whole shard.
constexpr std::size_t placed_page_min = 1024;
constexpr std::size_t placed_page_max = 16'384;

class spanning_request {
public:
    spanning_request(raft::group group, const raft_keyspace& keys, placed_connection* placed,
                     time_share::user& share, const call& request)
        : group_(group), keys_(keys), placed_(placed), share_(share), call_(request),
          what_(*request.client.last) {}

    [[nodiscard]] net::task<> answer() {
        uses_group_ = needs_group();
        if (what_.handler == run_exec) {
            co_await prepare_block();
        } else if (uses_group_) {
            co_await prepare_reads(what_.has(command_flag::write));
        }
        if (what_.name == "mget") {
            co_await get_values();
        } else if (what_.name == "mset") {
            co_await set_values();
        } else if (what_.first_key != 0) {
            co_await count_keys();
        } else {
            co_await answer_keyless();
        }
    }

private:
    using shard_requests = placed_connection::shard_requests;
    using shard_replies = placed_connection::shard_replies;

    [[nodiscard]] key_kind kind_at(std::size_t at) const noexcept {
        return call_.owner.options().kind_of(call_[at]);
    }

    [[nodiscard]] bool needs_group() const {
        if (what_.first_key == 0) {
            const bool is_in_placed_keys = placed_ != nullptr && what_.name == "scan" &&
                                           cursor_argument(call_[1]) >= first_placed_cursor;
            return what_.handler == run_exec ||
                   (!is_in_placed_keys && call_.owner.spans_consensus_keys(what_, call_.arguments));
        }
        for (std::size_t at = 1; at < call_.count(); at += static_cast<std::size_t>(what_.key_step)) {
            if (kind_at(at) == key_kind::consensus) {
                return true;
            }
        }
        return false;
    }

    [[nodiscard]] net::task<> answer_keyless() {
        const bool has_placed =
            what_.uses_all_keys() && call_.owner.spans_placed_keys(what_, call_.arguments);
        if (has_placed && what_.name != "scan") {
            // This comes first, so that a FLUSHALL deletes nothing if a shard lacks a majority.
            const std::string_view pattern = what_.name == "keys" ? call_[1] : "*";
            call_.owner.refuse_if_loading(what_);
            co_await catch_up_placed(pattern);
            co_await pause();
        }
        if (what_.has(command_flag::write)) {
            if (uses_group_) {
                co_await remove_all();
            }
            if (has_placed) {
                co_await remove_all_placed();
            }
        }
        if (what_.has(command_flag::write)) {
            const std::string reply = co_await local_reply(call_.arguments);
            call_.reply.raw(reply);
        } else if (!has_placed) {
            co_await run_locally(call_.arguments, call_.reply);
        } else if (what_.name == "scan") {
            co_await scan();
        } else if (what_.name == "keys") {
            co_await list_keys();
        } else if (what_.name == "dbsize") {
            co_await count_all();
        } else {
            co_await choose_key();
        }
    }

    [[nodiscard]] net::task<> prepare_reads(bool will_write) {
        if (call_.client.allows_stale_reads && !will_write) {
            co_await group_.allow_stale_read();
            co_return;
        }
        co_await replication::or_throw(group_.catch_up());
        // The reads of all clients share one round trip, and so resume in the same turn.
        if (share_.is_contended()) {
            co_await share_.wait();
            co_await group_.allow_stale_read();
        }
        const keyspace& ordinary = call_.owner.keys();
        const std::chrono::milliseconds now(ordinary.clock().now());
        if (!ordinary.is_time_provisional() && keys_.has_expired(now)) {
            co_await commit_time(group_, now);
        }
    }

    /// Prepares the EXEC of a block on ordinary keys, or discards the block.
    [[nodiscard]] net::task<> prepare_block() {
        std::unique_ptr<transaction> block = std::move(call_.client.block);
        watched_keys watched = std::exchange(call_.client.watched, {});
        bool flushes = false;
        block->for_each([&flushes](std::span<const std::string_view> request) {
            flushes = flushes || find_command(request[0])->handler == &run_flushall<call>;
        });
        co_await prepare_reads(flushes);
        if (flushes && keys_.size() > 0) {
            refuse("EXECABORT Transaction discarded because it cannot delete both consensus keys and "
                   "ordinary keys: send FLUSHALL outside MULTI");
        }
        call_.client.block = std::move(block);
        call_.client.watched = std::move(watched);
    }

    [[nodiscard]] net::task<> run_locally(std::span<const std::string_view> request, reply_writer& reply) {
        // This is a part of the same write as that to placed keys.
        const bool has_placed_part = call_.client.is_last_write_placed;
        outcome done = call_.owner.run_locally(call_.client, request, reply);
        call_.client.is_last_write_placed = has_placed_part;
        while (done.what == outcome::kind::pause) {
            co_await share_.pause();
            done = call_.owner.resume(call_.client, reply);
        }
    }

    /// Lets other clients be served. Meanwhile, this peer may begin to restore a snapshot.
    [[nodiscard]] net::task<> pause() {
        co_await share_.pause();
        if (uses_group_) {
            co_await group_.allow_stale_read();
        }
    }

    void write_string(const auto* value) {
        type_of(value) == redis_value::type::string ? write_scalar(call_.reply, value->string())
                                                    : call_.reply.null();
    }

    [[nodiscard]] net::task<> get_values() {
        const shard_replies replies = co_await run_on_named_shards();
        std::map<std::uint32_t, std::string_view> values(replies.begin(), replies.end());
        for (auto& each : values) {
            take_reply_line(each.second);
        }
        if (uses_group_) {
            co_await group_.allow_stale_read();
        }
        call_.reply.array(call_.count() - 1);
        for (std::size_t at = 1; at < call_.count(); ++at) {
            if (const key_kind kind = kind_at(at); kind == key_kind::consensus) {
                write_string(keys_.find(call_[at]));
            } else if (kind == key_kind::placed) {
                call_.reply.raw(take_reply_value(values[placed_->shard_of(call_[at])]));
            } else {
                call_.owner.refuse_if_loading(what_);
                write_string(call_.keys().find(call_[at]));
            }
            if (at % elements_a_step == 0) {
                co_await pause();
            }
        }
    }

    [[nodiscard]] net::task<> set_values() {
        if (call_.count() % 2 == 0) {
            refuse_count(what_.name);
        }
        co_await run_on_named_shards();
        co_await run_on_ordinary_keys();
        call_.reply.ok();
    }

    /// Answers DEL, EXISTS and their synonyms.
    [[nodiscard]] net::task<> count_keys() {
        std::vector<std::string> present;
        for (std::size_t at = 1; at < call_.count(); ++at) {
            if (kind_at(at) == key_kind::consensus && keys_.find(call_[at]) != nullptr) {
                present.emplace_back(call_[at]);
            }
            if (at % elements_a_step == 0) {
                co_await pause();
            }
        }
        std::int64_t count = std::ssize(present);
        if (what_.has(command_flag::write)) {
            count = co_await remove(present);
        }
        const shard_replies placed = co_await run_on_named_shards();
        const std::string ordinary = co_await run_on_ordinary_keys();
        call_.reply.integer(count + sum_of(placed) + (ordinary.empty() ? 0 : integer_of_reply(ordinary)));
    }

    /// Runs the command on the ordinary keys that it names, and returns the reply; empty if there are none.
    [[nodiscard]] net::task<std::string> run_on_ordinary_keys() {
        const auto step = static_cast<std::size_t>(what_.key_step);
        std::vector<std::string_view> request(1, call_[0]);
        for (std::size_t at = 1; at < call_.count(); at += step) {
            if (kind_at(at) == key_kind::ordinary) {
                std::ranges::copy(call_.arguments.subspan(at, step), std::back_inserter(request));
            }
        }
        if (request.size() == 1) {
            co_return std::string();
        }
        co_return co_await local_reply(request);
    }

    /// Like run_locally(), but returns the reply. Throws an error as a command_error.
    [[nodiscard]] net::task<std::string> local_reply(std::span<const std::string_view> request) {
        reply_writer reply(call_.client.protocol);
        co_await run_locally(request, reply);
        check_part(reply.bytes());
        co_return reply.bytes();
    }

    /// Throws command_error if the reply to a part of the request is an error.
    void check_part(std::string_view reply) const {
        if (reply.starts_with('-')) {
            refuse_part(take_reply_line(reply).substr(1));
        }
    }

    [[noreturn]] void refuse_part(std::string_view error) const {
        refuse((has_changed_ ? "UNKNOWN only some of the keys may have been changed: " : "") +
               std::string(error));
    }

    // --- Placed keys.

    /// Appends arguments to the command for the shard of the first one.
    void add_for_shard(shard_requests& requests, std::string_view name,
                       std::span<const std::string_view> words) const {
        raft_request& wanted = requests[placed_->shard_of(words.front())];
        if (wanted.commands.empty()) {
            wanted.protocol = call_.client.protocol;
            wanted.commands.emplace_back().emplace_back(name);
        }
        wanted.commands.front().insert(wanted.commands.front().end(), words.begin(), words.end());
    }

    /// Throws command_error if one of the requests fails.
    [[nodiscard]] net::task<shard_replies> run_on_shards(shard_requests requests) {
        shard_replies replies;
        if (!requests.empty()) {
            replies = co_await placed_->run_all(std::move(requests));
        }
        for (const auto& each : replies) {
            const bool may_be_applied = !each.second.starts_with('-') || each.second.starts_with("-UNKNOWN");
            has_changed_ = has_changed_ || (may_be_applied && what_.has(command_flag::write));
        }
        for (const auto& each : replies) {
            check_part(each.second);
        }
        co_return replies;
    }

    /// Runs the command on the placed keys that it names.
    [[nodiscard]] net::task<shard_replies> run_on_named_shards() {
        const auto step = static_cast<std::size_t>(what_.key_step);
        shard_requests requests;
        for (std::size_t at = 1; at < call_.count(); at += step) {
            if (kind_at(at) == key_kind::placed) {
                add_for_shard(requests, what_.name, call_.arguments.subspan(at, step));
            }
        }
        return run_on_shards(std::move(requests));
    }

    [[nodiscard]] net::task<shard_replies> count_in_shards() {
        shard_requests requests;
        for (std::uint32_t shard = 0; shard < placed_->shards(); ++shard) {
            requests[shard].commands.emplace_back().emplace_back("dbsize");
        }
        return run_on_shards(std::move(requests));
    }

    [[nodiscard]] static std::int64_t sum_of(const shard_replies& replies) {
        std::int64_t sum = 0;
        for (const auto& each : replies) {
            sum += integer_of_reply(each.second);
        }
        return sum;
    }

    /// Answers DBSIZE.
    [[nodiscard]] net::task<> count_all() {
        const std::string here = co_await local_reply(call_.arguments);
        const shard_replies placed = co_await count_in_shards();
        call_.reply.integer(integer_of_reply(here) + sum_of(placed));
    }

    /// Answers RANDOMKEY. The chance of a shard is proportional to the number of its keys.
    [[nodiscard]] net::task<> choose_key() {
        const shard_replies counts = co_await count_in_shards();
        net::loop& here = co_await net::this_loop();
        const std::size_t local = call_.keys().size() + (uses_group_ ? keys_.size() : 0);
        const std::uint64_t all = local + static_cast<std::uint64_t>(sum_of(counts));
        auto position = static_cast<std::int64_t>(here.random() % std::max<std::uint64_t>(all, 1));
        shard_requests requests;
        for (const auto& each : counts) {
            position -= integer_of_reply(each.second);
            if (position < 0) {
                requests[each.first].protocol = call_.client.protocol;
                requests[each.first].add(call_.arguments);
                break;
            }
        }
        const shard_replies chosen = co_await run_on_shards(std::move(requests));
        if (chosen.empty()) {
            co_await run_locally(call_.arguments, call_.reply);
        } else {
            call_.reply.raw(chosen.begin()->second);
        }
    }

    /// Throws command_error unless a majority answers for each shard that may have keys which match a pattern.
    [[nodiscard]] net::task<> catch_up_placed(std::string_view pattern) {
        return placed_->catch_up(placed_->shards_with(literal_prefix(pattern)));
    }

    /// Returns a page of the placed keys that match a pattern.
    [[nodiscard]] net::task<replication::scan_page> list_placed(std::string_view pattern,
                                                                std::uint64_t cursor, std::size_t limit) {
        const std::string prefix(literal_prefix(pattern));
        replication::scan_page page;
        try {
            page = co_await placed_->list(prefix, cursor, limit);
        } catch (const command_error& failed) {
            refuse_part(failed.what());
        }
        std::erase_if(page.keys, [pattern](const std::string& key) { return !matches_glob(pattern, key); });
        co_return page;
    }

    /// Replies with the elements of an encoded array, followed by the placed keys.
    void reply_keys(std::string_view array, const std::vector<std::string>& placed) {
        const auto count = static_cast<std::size_t>(integer_argument(take_reply_line(array).substr(1)));
        call_.reply.array(count + placed.size());
        call_.reply.raw(array);
        call_.reply.bulks(placed);
    }

    [[nodiscard]] net::task<> list_keys() {
        const std::string here = co_await local_reply(call_.arguments);
        const std::string_view pattern = call_[1];
        std::vector<std::string> placed;
        std::uint64_t cursor = 0;
        do {
            replication::scan_page page = co_await list_placed(pattern, cursor, placed_page_max);
            std::ranges::move(page.keys, std::back_inserter(placed));
            cursor = page.next;
        } while (cursor != 0);
        reply_keys(here, placed);
    }

    [[nodiscard]] net::task<> scan() {
        const std::uint64_t cursor = cursor_argument(call_[1]);
        const scan_options options(call_.arguments, 2);
        std::string here;
        std::string_view keys_here = "*0\r\n";
        if (cursor < first_placed_cursor) {
            here = co_await local_reply(call_.arguments);
            keys_here = here;
            take_reply_line(keys_here);
            if (take_reply_value(keys_here) != "$1\r\n0\r\n") {
                call_.reply.raw(here);
                co_return;
            }
        }
        const std::uint64_t from = (cursor - std::min(cursor, first_placed_cursor)) << dropped_cursor_bits;
        if (from == 0) {
            // The client may go on to read the keys, as an export does. A stale replica would take them for missing.
            co_await catch_up_placed(options.pattern);
        }
        const std::size_t limit = std::clamp(options.count, placed_page_min, placed_page_max);
        replication::scan_page page = co_await list_placed(options.pattern, from, limit);
        if (options.type) {
            const std::string_view type = *options.type;
            co_await keep_type(page.keys, type);
        }
        call_.reply.array(2);
        call_.reply.bulk(
            std::to_string(page.next != 0 ? first_placed_cursor + (page.next >> dropped_cursor_bits) : 0));
        reply_keys(keys_here, page.keys);
    }

    /// Drops the placed keys that have another type.
    [[nodiscard]] net::task<> keep_type(std::vector<std::string>& names, std::string_view type) {
        shard_requests requests;
        for (const std::string& key : names) {
            raft_request& wanted = requests[placed_->shard_of(key)];
            wanted.is_block = true;
            wanted.add(std::array<std::string_view, 2>{"type", key});
        }
        replication::shard_list shards;
        for (const auto& each : requests) {
            shards.push_back(each.first);
        }
        co_await placed_->catch_up(shards);
        const shard_replies replies = co_await run_on_shards(std::move(requests));
        std::map<std::uint32_t, std::string_view> types(replies.begin(), replies.end());
        for (auto& each : types) {
            take_reply_line(each.second);
        }
        std::vector<std::string> kept;
        for (std::string& key : names) {
            const std::string_view line = take_reply_line(types[placed_->shard_of(key)]);
            if (line.starts_with('+') && equals_nocase(line.substr(1), type)) {
                kept.push_back(std::move(key));
            }
        }
        names = std::move(kept);
    }

    /// Deletes the keys page by page, since a replica cannot pause in a request.
    [[nodiscard]] net::task<> remove_all_placed() {
        constexpr std::string_view all = "*";
        std::uint64_t cursor = 0;
        do {
            const replication::scan_page page = co_await list_placed(all, cursor, placed_page_max);
            shard_requests requests;
            for (const std::string& key : page.keys) {
                add_for_shard(requests, "del", std::array<std::string_view, 1>{key});
            }
            co_await run_on_shards(std::move(requests));
            cursor = page.next;
        } while (cursor != 0);
        co_await placed_->confirm();
    }

    // --- Consensus keys.

    /// Deletes the keys page by page. A single entry for all of them would hold up every peer at the same time.
    [[nodiscard]] net::task<> remove_all() {
        std::uint64_t cursor = 0;
        do {
            co_await group_.allow_stale_read();
            const raft_keyspace::page found = keys_.scan(cursor, elements_a_step);
            const std::vector<std::string> names(found.keys.begin(), found.keys.end());
            cursor = found.next_cursor;
            co_await remove(names);
        } while (cursor != 0);
    }

    /// Returns the number of keys that existed.
    [[nodiscard]] net::task<std::int64_t> remove(std::span<const std::string> names) {
        std::int64_t count = 0;
        while (!names.empty()) {
            std::vector<std::byte> entry = take_removal(names);
            const replication::result<raft::receipt> done = co_await commit(std::move(entry));
            if (done.outcome == replication::outcome::rejected && !has_changed_) {
                refuse(cluster_down("the command was not applied: " + done.reason));
            }
            if (!done) {
                refuse("UNKNOWN only some of the keys may have been deleted: " + done.reason);
            }
            has_changed_ = true;
            call_.client.last_raft_write = done.value.index;
            count += integer_of_reply(
                {reinterpret_cast<const char*>(done.value.reply.data()), done.value.reply.size()});
        }
        co_return count;
    }

    /// A request with a very long key needs several entries.
    [[nodiscard]] net::task<replication::result<raft::receipt>> commit(std::vector<std::byte> request) {
        net::loop& here = co_await net::this_loop();
        std::vector<std::vector<std::byte>> parts = raft_part::split(std::move(request), here.random() | 1);
        for (std::size_t index = 0;; ++index) {
            replication::result<raft::receipt> done = co_await group_.propose(std::move(parts[index]));
            if (!done || index + 1 == parts.size()) {
                co_return done;
            }
        }
    }

    /// Returns a request that deletes the first keys of `names`, and drops these from the span.
    [[nodiscard]] static std::vector<std::byte> take_removal(std::span<const std::string>& names) {
        raft_request wanted;
        std::vector<std::string>& words = wanted.commands.emplace_back();
        words.emplace_back("del");
        std::size_t bytes = 0;
        do {
            bytes += words.emplace_back(names.front()).size();
            names = names.subspan(1);
        } while (!names.empty() && words.size() <= elements_a_step &&
                 bytes + names.front().size() <= raft::command_bytes_max / 2);
        return wanted.encode();
    }

    raft::group group_;
    const raft_keyspace& keys_;
    placed_connection* placed_;
    time_share::user& share_;
    call call_;
    const command& what_;
    bool uses_group_ = false;
    /// True once a part of the request may have changed keys.
    bool has_changed_ = false;
};

} // namespace

net::task<> answer_spanning(raft::group group, const raft_keyspace& keys, placed_connection* placed,
                            time_share::user& share, call request) {
    const std::size_t begin = request.reply.size();
    if (request.client.last->has(command_flag::write)) {
        request.client.is_last_write_placed = false;
    }
    spanning_request both(group, keys, placed, share, request);
    try {
        co_await both.answer();
    } catch (...) {
        reply_failure(request.reply, begin, [](const std::system_error& e) {
            return cluster_down(std::string("this request also covers consensus keys: ") + e.what());
        });
    }
}

} // namespace resp
