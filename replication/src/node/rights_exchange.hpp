// Fetches rights of bounded counters from other nodes, and serves their requests: see object::acquire().
//
// A request is a call of `phoenix.rights`. The receiver transfers rights with an ordinary write, and its reply only
// shows that it was reached. So a lost or repeated request does no harm. A node keeps the rights that its own earlier
// requests wait for. The earliest request in the cluster thus only gains rights, and two nodes cannot pass them back
// and forth for ever. Use the class only on the loop's thread.
#pragma once

#include <phoenix/replication/events.hpp>
#include <phoenix/replication/result.hpp>

#include "shard/shard.hpp"
#include "transport/rpc_service.hpp"

#include <cstdint>
#include <list>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

class rights_exchange {
public:
    /// The arguments must outlive this object, which must outlive its tasks.
    rights_exchange(net::loop& owner, shard& data, rpc_service& calls);

    /// The way to the objects that are not ordinary ones. A copy of their shard can be freed whenever a task waits.
    class locator {
    public:
        virtual ~locator() = default;

        [[nodiscard]] virtual bool is_placed(const object_type& type, std::string_view key) = 0;
        /// Returns null unless this node serves the object's shard. Precondition: is_placed().
        [[nodiscard]] virtual shard* copy_of(std::string_view key) = 0;
        /// Waits until that copy has the writes of all replicas.
        [[nodiscard]] virtual net::task<result<>> read_all(std::string key, net::monotonic_time deadline) = 0;
    };

    /// `placed` must stay valid while the node runs.
    void set_locator(locator& placed) noexcept { placed_ = &placed; }

    [[nodiscard]] net::task<result<>> acquire(const object_type* type, std::string key, std::uint64_t amount,
                                              net::nanoseconds timeout);

private:
    struct holder_call {
        call_id latest;
        bool is_open = false;
        bool was_reached = false;
    };

    struct request {
        const object_type* type;
        std::string key;
        std::uint64_t amount;
        /// The cluster time at which the request began, in microseconds.
        std::uint64_t since;
        std::map<node_id, holder_call> calls = {};
    };

    /// The rights of one object, as far as this node knows.
    struct holdings {
        std::uint64_t own = 0;
        crdt::detail::wide_sum all = 0;
        /// The largest first.
        std::vector<crdt::held_rights> others;
    };

    [[nodiscard]] bool is_placed(const object_type& type, std::string_view key) const {
        return placed_ != nullptr && placed_->is_placed(type, key);
    }

    /// Returns null if this node has no copy of the object's shard.
    [[nodiscard]] shard* shard_of(const object_type& type, std::string_view key) const {
        return is_placed(type, key) ? placed_->copy_of(key) : &data_;
    }

    /// Waits for the writes of all nodes that have the object. Adds those that do not answer to `silent`.
    [[nodiscard]] net::task<bool> read_all(const request* wanted, net::monotonic_time deadline,
                                           std::set<node_id>* silent);
    [[nodiscard]] holdings find_holdings(const object_type& type, std::string_view key) const;
    /// Waits until all nodes together seem to hold enough rights.
    [[nodiscard]] net::task<> until_stocked(const request* wanted);
    /// Asks all holders if `is_repeated`, and otherwise only as many as seem necessary.
    void ask(request& wanted, const holdings& known, bool is_repeated, net::nanoseconds timeout);
    void give(const rpc_call& call, const codec::rpc_value& body);
    /// `unreachable` names the nodes that have not answered; this function adds those that are not linked.
    [[nodiscard]] result<> describe_timeout(const request& wanted, std::set<node_id> unreachable) const;

    net::loop& loop_;
    shard& data_;
    rpc_service& calls_;
    locator* placed_ = nullptr;
    std::list<request> waiting_;
    subscription serving_;
};

} // namespace phoenix::replication::detail
