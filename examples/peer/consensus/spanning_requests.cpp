#include <peer/consensus/spanning_requests.hpp>

#include <phoenix/net/turn_budget.hpp>

#include <peer/commands/raft_call.hpp>
#include <peer/consensus/raft_connection.hpp>
#include <peer/protocol/failure_reply.hpp>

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

class spanning_request {
public:
    spanning_request(raft::group group, const raft_keyspace& keys, const call& request)
        : group_(group), keys_(keys), call_(request), what_(*request.client.last) {}

    [[nodiscard]] net::task<> answer() {
        if (what_.handler == run_exec) {
            co_await prepare_block();
        } else {
            co_await prepare_reads(what_.has(command_flag::write));
        }
        if (what_.name == "mget") {
            co_await get_values();
        } else if (what_.first_key != 0) {
            co_await count_keys();
        } else {
            if (what_.has(command_flag::write)) {
                co_await remove_all();
            }
            co_await run_locally(call_.arguments, call_.reply);
        }
    }

private:
    [[nodiscard]] net::task<> prepare_reads(bool will_write) {
        if (call_.client.allows_stale_reads && !will_write) {
            return group_.allow_stale_read();
        }
        return replication::or_throw(group_.catch_up());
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
        outcome done = call_.owner.run_locally(call_.client, request, reply);
        while (done.what == outcome::kind::pause) {
            co_await net::next_turn();
            done = call_.owner.resume(call_.client, reply);
        }
    }

    /// Lets other clients be served. Meanwhile, this peer may begin to restore a snapshot.
    [[nodiscard]] net::task<> pause() {
        co_await net::next_turn();
        co_await group_.allow_stale_read();
    }

    void write_string(const auto* value) {
        call_.owner.stats().count_lookup(type_of(value) == redis_value::type::string);
        type_of(value) == redis_value::type::string ? write_scalar(call_.reply, value->string())
                                                    : call_.reply.null();
    }

    [[nodiscard]] net::task<> get_values() {
        call_.reply.array(call_.count() - 1);
        for (std::size_t at = 1; at < call_.count(); ++at) {
            if (call_.owner.is_consensus_key(call_[at])) {
                write_string(keys_.find(call_[at]));
            } else {
                call_.owner.refuse_if_loading(what_);
                write_string(call_.keys().find(call_[at]));
            }
            if (at % elements_a_step == 0) {
                co_await pause();
            }
        }
    }

    /// Answers DEL, EXISTS and their synonyms.
    [[nodiscard]] net::task<> count_keys() {
        std::vector<std::string_view> ordinary(1, call_[0]);
        std::vector<std::string> present;
        for (std::size_t at = 1; at < call_.count(); ++at) {
            if (!call_.owner.is_consensus_key(call_[at])) {
                ordinary.push_back(call_[at]);
            } else if (keys_.find(call_[at]) != nullptr) {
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
        reply_writer rest;
        co_await run_locally(ordinary, rest);
        call_.reply.integer(count + integer_of_reply(rest.bytes()));
    }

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
            if (done.outcome == replication::outcome::rejected && !has_removed_) {
                refuse(cluster_down("the command was not applied: " + done.reason));
            }
            if (!done) {
                refuse("UNKNOWN only some of the keys may have been deleted: " + done.reason);
            }
            has_removed_ = true;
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
    call call_;
    const command& what_;
    bool has_removed_ = false;
};

} // namespace

net::task<> answer_spanning(raft::group group, const raft_keyspace& keys, call request) {
    const std::size_t begin = request.reply.size();
    spanning_request both(group, keys, request);
    try {
        co_await both.answer();
    } catch (...) {
        reply_failure(request.reply, begin, [](const std::system_error& e) {
            return cluster_down(std::string("this request also covers consensus keys: ") + e.what());
        });
        request.owner.stats().count_reply(*request.client.last, request.reply.since(begin));
    }
}

} // namespace resp
