// Applies the corrections of the cluster time to the deadlines, timestamps and acks of a shard.
#pragma once

#include "cluster/clock_exchange.hpp"
#include "shard/progress/ack_exchange.hpp"

namespace phoenix::replication {

class shard_clock final : private clock_listener {
public:
    /// All arguments must outlive this object. The time of `objects` becomes provisional.
    shard_clock(object_store& objects, ack_exchange& acks, clock_exchange& clocks)
        : objects_(objects), acks_(acks), clocks_(clocks) {
        objects_.deadlines().set_trust(time_trust::provisional);
        if (acks.others().members().is_cluster()) {
            clocks.connect(acks.others());
        }
        clocks.add_listener(*this);
    }

    shard_clock(const shard_clock&) = delete;
    shard_clock& operator=(const shard_clock&) = delete;

    ~shard_clock() override { clocks_.remove_listener(*this); }

private:
    void time_stepped(std::chrono::microseconds amount) override {
        objects_.deadlines().time_stepped(amount);
        // The timestamps of a newcomer move only in a handshake, together with those of its early writes.
        if (const member_list& members = acks_.others().members();
            objects_.stamp_lead().count() != 0 || (members.is_cluster() && members.closings().is_fresh())) {
            objects_.stamp_lead() -= amount;
        }
        if (amount.count() < 0) {
            acks_.time_stepped_back();
        }
    }

    bool time_judged(time_trust trust, std::optional<std::uint64_t> floor_us) override {
        if (objects_.is_time_provisional() && trust != time_trust::provisional) {
            objects_.stamp_lead() = {};
        }
        objects_.deadlines().set_trust(trust);
        // A stamp from the future would win against later writes of other nodes. Those accept stamps up to this limit.
        const std::chrono::microseconds margin = objects_.timestamps().options().future_max / 2;
        objects_.limit_stamps(floor_us ? std::optional(*floor_us + static_cast<std::uint64_t>(margin.count()))
                                       : std::nullopt);
        // A node that loads again may not have the objects yet.
        return acks_.has_opened() && objects_.deadlines().correct();
    }

    object_store& objects_;
    ack_exchange& acks_;
    clock_exchange& clocks_;
};

} // namespace phoenix::replication
