#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/merkle_tree.hpp>

#include "keyspace/inspection.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

namespace phoenix::replication {

namespace {

/// A range is not split further if ranges of its size hold fewer than this many objects on average.
constexpr std::uint64_t objects_a_range = 8;

struct object_state {
    std::uint64_t type = 0;
    std::string key;
    std::vector<std::byte> state;
    /// 0 if the node does not have the object.
    std::uint64_t hash = 0;
};

/// Sends queries to one of the two nodes. The *name* of an object is a hash of its type and key.
class source {
public:
    using names = std::set<std::uint64_t>;
    using objects = std::map<std::uint64_t, object_state>;

    static constexpr std::uint8_t hash_bytes = 8;
    static constexpr std::size_t names_a_request = 128;

    explicit source(admin_client& node) noexcept : node_(node) {}

    [[nodiscard]] const crdt::replica_id& node() const noexcept { return node_.node(); }

    /// Directs the queries to the node's first shard at or after `from`, and returns it.
    [[nodiscard]] net::task<std::optional<shard_inspection::position>>
    select(shard_inspection::position from) {
        const codec::rpc_body request = codec::encode(codec::rpc_value{crdt::encode(from)}, node_.limits());
        const result<codec::rpc_body> reply =
            co_await node_.call(shard_inspection::select_method.name, request);
        if (reply.error == errc::unknown_method) {
            co_return std::nullopt; // the node has no keyspaces
        }
        reply.throw_if_failed();
        const auto found = crdt::decode<shard_inspection::position>(
            codec::decode<codec::rpc_value>(reply.value, node_.limits()).value);
        if (found.first.empty()) {
            co_return std::nullopt;
        }
        if (found < from) {
            throw_error(errc::protocol_violation, "comparing two nodes: expected ascending shards");
        }
        shard_ = found;
        co_return found;
    }

    /// Selects the same shard again, if any, after other sources have used the connection.
    [[nodiscard]] net::task<> resume() {
        const std::optional<shard_inspection::position> wanted = shard_;
        if (wanted) {
            const auto found = co_await select(*wanted);
            if (found != wanted) {
                throw_unavailable(*wanted, "it has moved");
            }
        }
    }

    [[nodiscard]] net::task<codec::state_digest> digest() {
        const codec::frame question = codec::encode(codec::state_digest(), node_.limits());
        const codec::frame answer = co_await exchange(question, codec::frame_kind::state_digest);
        co_return codec::decode<codec::state_digest>(answer.payload(), node_.limits());
    }

    /// The number of subtrees whose hashes or names surely fit into one reply.
    [[nodiscard]] std::size_t subtrees_max() const noexcept {
        return std::min<std::size_t>(node_.limits().frame_bytes_max / 512, codec::merkle_ranges_max);
    }

    [[nodiscard]] net::task<codec::merkle_reply> ask(const codec::merkle_request* request) {
        const codec::frame sent = codec::encode(*request, node_.limits());
        const codec::frame received = co_await exchange(sent, codec::frame_kind::merkle_reply);
        auto reply = codec::decode<codec::merkle_reply>(received.payload(), node_.limits());
        const std::size_t expected = request->prefixes.size() * merkle_tree::fanout * request->hash_bytes;
        if (reply.hashes.size() != expected) {
            throw_error(errc::protocol_violation,
                        fmt::format("comparing two nodes: expected {} bytes of hashes, found {}", expected,
                                    reply.hashes.size()));
        }
        co_return reply;
    }

    [[nodiscard]] net::task<objects> fetch(const names* wanted) {
        std::vector<std::uint64_t> left(wanted->rbegin(), wanted->rend());
        objects found;
        std::vector<std::byte> parts;
        while (!left.empty()) {
            codec::object_request question{
                .request = ++requests_, .names = {}, .digests = {}, .offset = parts.size()};
            const std::size_t count = parts.empty() ? std::min(left.size(), names_a_request) : 1;
            question.names.assign(left.rbegin(), left.rbegin() + static_cast<std::ptrdiff_t>(count));
            question.digests.resize(count);
            const codec::frame sent = codec::encode(question, node_.limits());
            const codec::frame received = co_await exchange(sent, codec::frame_kind::object_copies);
            const auto answer = codec::decode<codec::object_copies>(received.payload(), node_.limits());
            for (const codec::object_copy& each : answer.copies) {
                if (answer.offset != parts.size() || left.empty()) {
                    // The earlier parts belong to a state of the object that the node no longer has.
                    parts.clear();
                    break;
                }
                parts.insert(parts.end(), each.state.begin(), each.state.end());
                if (answer.total <= parts.size()) {
                    found[left.back()] = {each.type, std::string(key_text(each.key)),
                                          std::exchange(parts, {}), each.hash};
                    left.pop_back();
                }
            }
        }
        co_return found;
    }

private:
    [[nodiscard]] net::task<codec::frame> exchange(codec::frame question, codec::frame_kind expected) {
        if (!shard_) {
            co_return co_await node_.ask(question, expected);
        }
        const codec::rpc_body request = codec::encode(shard_inspection::enclose(question), node_.limits());
        const result<codec::rpc_body> reply = co_await node_.call(shard_inspection::ask_method.name, request);
        if (!reply) {
            throw_unavailable(*shard_, reply.reason);
        }
        codec::frame answer = shard_inspection::enclosed_frame(
            codec::decode<codec::rpc_value>(reply.value, node_.limits()), node_.limits());
        if (answer.kind() != expected) {
            throw_error(errc::protocol_violation,
                        fmt::format("inspecting a shard: expected {}, found kind {}",
                                    codec::to_string(expected), static_cast<int>(answer.kind())));
        }
        co_return answer;
    }

    [[noreturn]] void throw_unavailable(const shard_inspection::position& shard,
                                        std::string_view reason) const {
        throw_error(errc::unavailable, fmt::format("comparing shard {} of '{}' on node {}: {}; try again",
                                                   shard.second, shard.first, node().node, reason));
    }

    admin_client& node_;
    /// Empty for the ordinary objects.
    std::optional<shard_inspection::position> shard_;
    std::uint64_t requests_ = 0;
};

class comparer {
public:
    comparer(source first, source second, const type_registry& types) noexcept
        : first_(std::move(first)), second_(std::move(second)), types_(types) {}

    /// Returns true if some objects seem to differ.
    [[nodiscard]] net::task<bool> find_suspects() {
        const codec::state_digest first = co_await first_.digest();
        const codec::state_digest second = co_await second_.digest();
        if (first.scope != second.scope) {
            throw_error(errc::schema_mismatch,
                        "comparing two nodes: expected both to have the same object types, "
                        "secret and repair method, found different ones");
        }
        objects_ = std::max(first.objects, second.objects);
        found_.first = {first_.node(), first.objects, from_wire(first.has), first.root};
        found_.second = {second_.node(), second.objects, from_wire(second.has), second.root};
        if (first.root != second.root) {
            co_await search();
            co_await fetch();
        }
        co_return !names_.empty();
    }

    /// Fetches the suspects again, and reports those that still differ.
    [[nodiscard]] net::task<compared_objects> confirm() {
        if (!names_.empty()) {
            co_await first_.resume();
            co_await second_.resume();
            co_await fetch();
        }
        for (const std::uint64_t name : names_) {
            found_.differing.push_back(judge(first_copies_.at(name), second_copies_.at(name)));
        }
        std::ranges::sort(found_.differing, {}, &differing_object::key);
        co_return std::move(found_);
    }

private:
    /// Descends both trees, and collects the names in the small subtrees whose hashes differ.
    [[nodiscard]] net::task<> search() {
        using enum codec::merkle_query;
        std::set<std::pair<codec::merkle_query, key_range>> open{{children, key_range()}};
        while (!open.empty()) {
            codec::merkle_request request{.query = open.begin()->first,
                                          .bits = static_cast<std::uint8_t>(open.begin()->second.bits)};
            request.hash_bytes = request.query == children ? source::hash_bytes : 0;
            while (!open.empty() && open.begin()->first == request.query &&
                   open.begin()->second.bits == request.bits &&
                   request.prefixes.size() < std::min(first_.subtrees_max(), second_.subtrees_max())) {
                request.prefixes.push_back(open.extract(open.begin()).value().second.prefix);
            }
            // Query both nodes concurrently. Otherwise, a node could close its connection after seconds without a
            // query.
            const auto replies = co_await net::when_all(first_.ask(&request), second_.ask(&request));
            const auto& [ours, theirs] = replies;
            for (std::size_t at = 0; at < ours.hashes.size(); at += source::hash_bytes) {
                if (std::memcmp(&ours.hashes[at], &theirs.hashes[at], source::hash_bytes) != 0) {
                    const std::size_t index = at / source::hash_bytes;
                    const key_range child =
                        merkle_tree::child({request.bits, request.prefixes[index / merkle_tree::fanout]},
                                           index % merkle_tree::fanout);
                    open.emplace(objects_ >> child.bits < objects_a_range ? list : children, child);
                }
            }
            // The lists are empty, so each node names all its objects in these subtrees.
            for (const codec::merkle_reply* const each : {&ours, &theirs}) {
                names_.insert(each->names.begin(), each->names.end());
                for (const std::uint64_t prefix : each->overflowed) {
                    open.emplace(children, key_range{request.bits, prefix});
                }
            }
        }
    }

    [[nodiscard]] net::task<> fetch() {
        first_copies_.clear();
        second_copies_.clear();
        for (auto from = names_.begin(); from != names_.end();) {
            source::names next;
            for (; from != names_.end() && next.size() < source::names_a_request; ++from) {
                next.insert(next.end(), *from);
            }
            auto fetched = co_await net::when_all(first_.fetch(&next), second_.fetch(&next));
            first_copies_.merge(std::get<0>(fetched));
            second_copies_.merge(std::get<1>(fetched));
        }
        std::erase_if(names_, [&](std::uint64_t name) {
            return first_copies_.at(name).hash == second_copies_.at(name).hash;
        });
    }

    [[nodiscard]] differing_object judge(const object_state& first, const object_state& second) const {
        const object_state& known = first.type != 0 ? first : second;
        differing_object found{known.key, {}, differing_object::lag::unknown, first.state, second.state};
        const object_type* const type = types_.find(known.type);
        if (type == nullptr || type->id() != known.type) {
            return found;
        }
        found.type = type->name();
        const auto lacks_part = [&](const object_state& one, const object_state& other) {
            const std::unique_ptr<stored_object> joined = type->create(known.key);
            if (!one.state.empty()) {
                joined->join(one.state, nullptr);
            }
            return !other.state.empty() && joined->join_if_new(other.state, nullptr);
        };
        const bool is_first_behind = lacks_part(first, second);
        const bool is_second_behind = lacks_part(second, first);
        found.behind = is_first_behind && is_second_behind ? differing_object::lag::both
                       : is_first_behind                   ? differing_object::lag::first
                       : is_second_behind                  ? differing_object::lag::second
                                                           : differing_object::lag::neither;
        return found;
    }

    source first_;
    source second_;
    const type_registry& types_;
    std::uint64_t objects_ = 0;
    source::names names_;
    source::objects first_copies_;
    source::objects second_copies_;
    compared_objects found_;
};

/// Selects the first shard at or after `from` that both nodes have, and returns it.
[[nodiscard]] net::task<std::optional<shard_inspection::position>>
select_common(source* first, source* second, shard_inspection::position from) {
    for (;;) {
        const auto ours = co_await first->select(from);
        if (!ours) {
            co_return ours;
        }
        const auto theirs = co_await second->select(*ours);
        if (!theirs || theirs == ours) {
            co_return theirs;
        }
        from = *theirs;
    }
}

} // namespace

net::task<comparison> compare_nodes(admin_client* first, admin_client* second, const type_registry* types) {
    if (first->node() == second->node()) {
        throw_error(
            errc::invalid_options,
            fmt::format("comparing two nodes: expected two different nodes, found node {} at both addresses",
                        first->node().node));
    }
    source ours(*first);
    source theirs(*second);
    comparer ordinary(ours, theirs, *types);
    bool has_suspects = co_await ordinary.find_suspects();
    std::map<shard_inspection::position, comparer> shards;
    for (shard_inspection::position next;; ++next.second) {
        const auto common = co_await select_common(&ours, &theirs, next);
        if (!common) {
            break;
        }
        next = *common;
        comparer& added = shards.try_emplace(next, ours, theirs, *types).first->second;
        const bool differs = co_await added.find_suspects();
        has_suspects = has_suspects || differs;
    }
    if (has_suspects) {
        co_await net::sleep_for(std::chrono::seconds(1));
    }
    compared_objects confirmed = co_await ordinary.confirm();
    comparison found{std::move(confirmed), {}};
    for (auto& each : shards) {
        confirmed = co_await each.second.confirm();
        found.shards.push_back({std::move(confirmed), each.first.first, each.first.second});
    }
    co_return found;
}

} // namespace phoenix::replication
