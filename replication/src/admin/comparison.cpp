#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/merkle_tree.hpp>

#include "keyspace/inspection.hpp"
#include "shard/repair/difference_search.hpp"
#include "shard/repair/object_download.hpp"
#include "shard/repair/repair_methods.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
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

/// Sends queries to one of the two nodes. The *name* of an object is a hash of its type and key.
class source {
public:
    using names = std::set<std::uint64_t>;
    using objects = std::map<std::uint64_t, codec::object_copy>;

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

    [[nodiscard]] std::uint32_t frame_bytes_max() const noexcept { return node_.limits().frame_bytes_max; }

    template <class Reply, class Request>
    [[nodiscard]] net::task<Reply> call(wire_method method, const Request& request) {
        const codec::limits& bounds = node_.limits();
        // One call is open at a time, so all can have the same id.
        const codec::rpc_request sent{0, std::string(method.name), {}, codec::encode(request, bounds)};
        const codec::frame question = codec::encode(sent, bounds, method.lane);
        const codec::frame answer = co_await exchange(question, codec::frame_kind::rpc_reply);
        const auto reply = codec::decode<codec::rpc_reply>(answer, bounds);
        status_of(reply).throw_if_failed();
        co_return codec::decode<Reply>(reply.body, bounds);
    }

    [[nodiscard]] net::task<objects> fetch(const names* wanted) {
        const objects_call ask = [this](const codec::object_request& request) {
            return call<codec::object_copies>(objects_method, request);
        };
        objects found;
        for (auto next = wanted->begin(); next != wanted->end();) {
            codec::object_request request;
            request.names.assign(next, wanted->end());
            downloaded_objects received = co_await download_objects(ask, request);
            for (codec::object_copy& each : received.copies) {
                found.emplace(*next++, std::move(each));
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
    /// Collects the names in the small subtrees whose hashes differ.
    ///
    /// This process has neither of the trees. So it compares an empty tree with the answers of ask_both().
    [[nodiscard]] net::task<> search() {
        object_store nothing(types_, first_.node());
        state_index empty(nothing, {}, repair_method::tree);
        empty.update();
        const search_options options{std::min(first_.frame_bytes_max(), second_.frame_bytes_max())};
        const merkle_call ask = std::bind_front(&comparer::ask_both, this, empty.tree().root());
        const std::function<void(field_element)> found = [this](field_element name) {
            names_.insert(name.value());
        };
        co_await find_differences(&empty, options, ask, found);
    }

    /// Answers like a tree that is empty exactly where the two nodes are equal. The lists in the requests are empty, so
    /// each node names all its objects in their ranges.
    [[nodiscard]] net::task<codec::merkle_reply> ask_both(digest256 hash_of_empty,
                                                          const codec::merkle_request& request) {
        if (request.query == codec::merkle_query::list && objects_ >> request.bits >= objects_a_range) {
            co_return codec::merkle_reply{.overflowed = request.prefixes};
        }
        // Query both nodes concurrently. Otherwise, a node could close its connection after seconds without a query.
        auto replies = co_await net::when_all(first_.call<codec::merkle_reply>(merkle_method, request),
                                              second_.call<codec::merkle_reply>(merkle_method, request));
        codec::merkle_reply both = std::move(std::get<0>(replies));
        const codec::merkle_reply& second = std::get<1>(replies);
        if (both.hashes.size() != second.hashes.size()) {
            throw_error(
                errc::protocol_violation,
                fmt::format("comparing two nodes: expected equally many bytes of hashes, found {} and {}",
                            both.hashes.size(), second.hashes.size()));
        }
        for (std::size_t at = 0; at < both.hashes.size(); ++at) {
            both.hashes[at] ^= second.hashes[at] ^ hash_of_empty[at % hash_of_empty.size()];
        }
        both.names.insert(both.names.end(), second.names.begin(), second.names.end());
        both.overflowed.insert(both.overflowed.end(), second.overflowed.begin(), second.overflowed.end());
        co_return both;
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

    [[nodiscard]] differing_object judge(const codec::object_copy& first,
                                         const codec::object_copy& second) const {
        const codec::object_copy& known = first.type != 0 ? first : second;
        differing_object found{known.key, {}, differing_object::lag::unknown, first.state, second.state};
        const object_type* const type = types_.find(known.type);
        if (type == nullptr || type->id() != known.type) {
            return found;
        }
        found.type = type->name();
        const auto lacks_part = [&](const codec::object_copy& one, const codec::object_copy& other) {
            const std::unique_ptr<unpacked_object> joined = type->create(known.key);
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
