#include <peer/backup/restorers.hpp>

#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/unstable.hpp>

#include <peer/commands/command.hpp>
#include <peer/placed/placed_keys.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace resp {

namespace {

constexpr std::string_view other_kind_of_key = "the prefixes now give the key another kind";

/// `exempt` is the size of a temporary copy.
void expect_free_memory(const executor& run, cluster& peers, std::size_t exempt = 0) {
    if (run.options().memory_max != 0 && peers.used_memory() > run.options().memory_max + exempt) {
        replication::throw_error(replication::errc::memory_full,
                                 "restoring a backup: a peer has reached its memory limit");
    }
}

// --- Ordinary and placed keys.

void write_saved_value(keyspace& keys, std::string_view key, const redis_value& saved) {
    const crdt::timestamp time = keys.stamp();
    keys.edit(key, [&](redis_value::editor& value) {
        scalar::digits room;
        value.start_anew();
        if (saved.visible() == redis_value::type::string) {
            value.set_string(saved.string().text(room), time);
        } else if (saved.visible() == redis_value::type::set) {
            for (const std::string_view member : saved.members()) {
                value.add_member(member);
            }
        } else {
            for (const auto& [name, field] : saved.unsorted_fields()) {
                value.set_field(name, field.text(room), time);
            }
        }
        if (saved.deadline() != never) {
            value.set_deadline(saved.deadline());
        }
    });
}

// --- Consensus keys.

/// True if `present` is an integer, and `saved` is not a higher one or the same.
[[nodiscard]] bool would_lower(raft_scalar present, raft_scalar saved) {
    return present.exists() && present.number() && (!saved.exists() || saved.number() < present.number());
}

/// False if the key is a lock, or if the saved value would lower its number or that of a field.
[[nodiscard]] bool may_replace_key(const raft_value& present, const raft_value& saved) {
    if (present.visible() != redis_value::type::hash) {
        return !present.expiry && !would_lower(present.string(), saved.string());
    }
    const bool is_hash = saved.visible() == redis_value::type::hash;
    return !present.expiry && std::ranges::none_of(present.fields(), [&](const auto& each) {
        return would_lower(each.second, is_hash ? saved.field(each.first) : raft_scalar());
    });
}

/// Returns a block that writes a key, unless the key has changed since it had the version `seen`.
[[nodiscard]] raft_request restoring_request(const std::string& key, const raft_value& saved,
                                             key_version seen) {
    raft_request block{.is_block = true};
    block.watched.emplace(key, seen);
    if (seen.revision != 0) {
        block.commands.push_back({"DEL", key});
    }
    std::vector<std::string> words;
    if (saved.visible() == redis_value::type::string) {
        words = {"SET", key, *saved.string().written};
    } else if (saved.visible() == redis_value::type::set) {
        words = {"SADD", key};
        for (const std::string_view member : saved.members()) {
            words.emplace_back(member);
        }
    } else {
        words = {"HSET", key};
        for (const auto& [name, field] : saved.fields()) {
            words.emplace_back(name);
            words.push_back(*field.written);
        }
    }
    block.commands.push_back(std::move(words));
    return block;
}

/// Returns the encoded reply.
[[nodiscard]] phoenix::net::task<std::string> propose_request(raft::group group,
                                                              const raft_request& request) {
    phoenix::net::loop& here = co_await phoenix::net::this_loop();
    std::string reply;
    const std::vector<std::vector<std::byte>> parts = raft_part::split(request.encode(), here.random() | 1);
    for (const std::vector<std::byte>& part : parts) {
        const replication::result<raft::receipt> sent = co_await group.propose(part);
        sent.throw_if_failed();
        reply.assign(reinterpret_cast<const char*>(sent.value.reply.data()), sent.value.reply.size());
    }
    co_return reply;
}

struct consensus_restore {
    raft::group group;
    const raft_keys& keys;
    const executor& run;
    cluster& peers;
    /// The memory that was in use before the saved keys were loaded.
    std::shared_ptr<std::size_t> used_before = std::make_shared<std::size_t>();
};

[[nodiscard]] phoenix::net::task<> restore_consensus_key(consensus_restore to, const std::string& key,
                                                         const raft_value& saved, bool overwrite,
                                                         replication::restore_result& counts) {
    std::string reply;
    do {
        const replication::result<> current = co_await to.group.catch_up();
        current.throw_if_failed();
        const raft_value* const present = to.keys.find(key);
        if (present != nullptr && !(overwrite && may_replace_key(*present, saved))) {
            ++counts.present;
            co_return;
        }
        const raft_request block = restoring_request(key, saved, to.keys.version(key));
        reply = co_await propose_request(to.group, block);
    } while (reply == "*-1\r\n" || reply.starts_with("-TRYAGAIN"));
    if (reply.starts_with('-') || reply.find("\r\n-") != std::string::npos) {
        ++counts.skipped["the consensus keys: the group has refused the value"];
    } else {
        ++counts.restored;
    }
}

[[nodiscard]] phoenix::net::task<> restore_consensus_keys(consensus_restore to, const raft_keys& saved,
                                                          raft::log_index last,
                                                          const replication::restore_options& options,
                                                          replication::restore_result& counts) {
    constexpr std::size_t concurrent_keys = 64;
    const std::size_t used = to.peers.used_memory();
    const std::size_t saved_bytes = used - std::min(used, *to.used_before);

    auto next = saved.records().lower_bound(options.prefix);
    const auto has_next = [&] {
        return next != saved.records().end() && next->first.starts_with(options.prefix);
    };
    if (!options.prefix.empty() && !has_next()) {
        co_return; // the other keys need no majority of the group
    }
    const raft_request raise = raft_keys::raise_request(saved.revision_at(last));
    [[maybe_unused]] const std::string raised = co_await propose_request(to.group, raise);
    while (has_next()) {
        expect_free_memory(to.run, to.peers, saved_bytes);
        std::vector<phoenix::net::task<>> writes;
        std::size_t bytes = 0;
        for (std::size_t visits = 0; visits < concurrent_keys && bytes < raft_part::bytes_max && has_next();
             ++visits, ++next) {
            const raft_value& value = next->second.value;
            if (value.expiry) {
                ++counts.expired;
            } else if (to.run.options().kind_of(next->first) != key_kind::consensus) {
                ++counts.skipped["the consensus keys: " + std::string(other_kind_of_key)];
            } else {
                bytes += value.bytes();
                writes.push_back(restore_consensus_key(to, next->first, value, options.overwrite, counts));
            }
        }
        co_await phoenix::net::when_all(std::move(writes));
        co_await phoenix::net::next_turn();
    }
}

} // namespace

void enable_restores(replication::node& node, executor& run, cluster& peers, const std::string& group_name,
                     raft::group group, const raft_keys& keys) {
    const auto write = [&run, &peers](const replication::restore_target& target,
                                      const replication::stored_object& saved) {
        const bool is_placed = target.companion != nullptr;
        if (run.options().kind_of(saved.key()) != (is_placed ? key_kind::placed : key_kind::ordinary)) {
            return std::string(other_kind_of_key);
        }
        expect_free_memory(run, peers);
        write_saved_value(is_placed ? placed_keys::keys_of(*target.companion) : run.keys(), saved.key(),
                          replication::typed_object<redis_value>::from(saved).state());
        return std::string();
    };
    replication::unstable::enable_restore(
        node, replication::unstable::objects(node).types().at<redis_value>(), {write, true});

    const consensus_restore to{group, keys, run, peers};
    const auto propose = [to](const raft::state_machine& saved, raft::log_index last,
                              const replication::restore_options& options,
                              replication::restore_result& counts) {
        return restore_consensus_keys(to, static_cast<const raft_keys&>(saved), last, options, counts);
    };
    const auto make_machine = [to] {
        *to.used_before = to.peers.used_memory();
        return std::make_unique<raft_keys>();
    };
    replication::enable_restore(node, group_name, {make_machine, propose});
}

} // namespace resp
