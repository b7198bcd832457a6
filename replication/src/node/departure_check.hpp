// The check that precedes each leave, removal and forgetting. It asks all linked members for their inventories, and
// applies cluster/departure_rules.hpp. It changes nothing.
//
//   const auto plan = std::make_shared<const departure_plan>(departure_plan{7, departure::for_good});
//   const result<std::uint64_t> checked = co_await departures.check(plan, deadline);
//
// A node reports its plans in its own inventory from before it asks. So of two departures that are checked at once, at
// least one learns of the other, and counts the shards of both. Use the class only on the loop's thread.
#pragma once

#include <phoenix/replication/events.hpp>

#include "cluster/departure_rules.hpp"
#include "shard/placed_shards.hpp"
#include "shard/shard.hpp"
#include "transport/mesh.hpp"
#include "transport/protocol_host.hpp"
#include "transport/rpc_service.hpp"

#include <array>
#include <cstdint>
#include <memory>
#include <set>
#include <vector>

namespace phoenix::replication::detail {

class departure_check {
public:
    /// The parts of the node. They must outlive this object, which must outlive its tasks.
    struct context {
        net::loop& loop;
        shard& ordinary;
        const placed_shards& placed;
        const protocol_host& protocols;
        const mesh& sessions;
        rpc_service& calls;
        /// True if the node has restored members or changes from its disk.
        const bool& has_past;
    };

    explicit departure_check(const context& node);

    /// See member_host::check_departure().
    [[nodiscard]] net::task<result<std::uint64_t>> check(std::shared_ptr<const departure_plan> plan,
                                                         net::monotonic_time deadline);

private:
    /// Waits until the members whose link this node relays have another link. Rejected if `deadline` comes first.
    [[nodiscard]] net::task<result<>> until_not_needed_as_relay(net::monotonic_time deadline);
    /// Repeats the query until all linked members have answered it, and it covers all departures that they report.
    [[nodiscard]] net::task<result<inventories>> gather(departure_plan plan, inventory_query* query,
                                                        net::monotonic_time deadline);
    /// Asks each of the nodes once, if it is linked. A failure is that of one node; the value has the other answers.
    [[nodiscard]] net::task<result<inventories>> ask(std::vector<node_id> asked, inventory_query query,
                                                     net::monotonic_time deadline);
    [[nodiscard]] result<> judge(const departure_plan& plan, const inventory_query& query,
                                 const inventories& answers) const;

    [[nodiscard]] inventory take_inventory(const inventory_query& query) const;
    [[nodiscard]] net::task<> answer(call_id call, inventory_query query);
    /// Returns the memory of this node's copy of a shard; 0 without one.
    [[nodiscard]] net::task<std::uint64_t> measure(shard_id id);

    const context node_;
    std::vector<std::weak_ptr<const departure_plan>> plans_;
    /// The ends of the links that this node has relayed during a check, until both report another link. It outlasts the
    /// check, or a second one would pass while an end is down.
    std::set<std::array<node_id, 2>> relayed_;
    subscription serving_;
};

} // namespace phoenix::replication::detail
