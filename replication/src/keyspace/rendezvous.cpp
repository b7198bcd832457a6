#include "keyspace/rendezvous.hpp"

#include <phoenix/config.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <numeric>
#include <utility>

namespace phoenix::replication {

namespace {

class shard_dealer {
public:
    shard_dealer(std::uint64_t space, std::uint32_t shards, std::span<const node_id> members,
                 std::size_t factor, std::span<const std::uint64_t> zones)
        : space_(space), shards_(shards), factor_(std::min(factor, members.size())),
          missing_(shards * factor_) {
        std::map<std::pair<std::uint64_t, node_id>, std::size_t> indices;
        for (const node_id node : members) {
            const std::uint64_t id = zones.empty() ? 0 : zones[takers_.size()];
            const std::size_t zone =
                indices.try_emplace({id, id != 0 ? node_id() : node}, indices.size()).first->second;
            zones_.resize(indices.size());
            ++zones_[zone].size;
            takers_.push_back({node, zone, std::vector<std::uint32_t>(shards)});
            std::iota(takers_.back().order.begin(), takers_.back().order.end(), 0U);
        }
        // In the order of their ids, the same members would get the most shards of every keyspace.
        std::ranges::sort(takers_, std::greater<>(), [this](const taker& each) {
            return std::pair(score_of(space_, 0, each.node), each.node);
        });
        places_.assign(shards, {.open = reserve_places()});
        set_limits();
    }

    [[nodiscard]] shard_map deal() && {
        for (std::uint32_t round = 0; round < shards_ && missing_ > 0; ++round) {
            for (taker& each : takers_) {
                if (each.load < zones_[each.zone].limit) {
                    take_turn(each, round);
                }
            }
        }
        shard_map result;
        for (shard_places& shard : places_) {
            complete(shard);
            std::vector<node_id>& replicas = result.emplace_back();
            for (const taker* const each : shard.taken) {
                replicas.push_back(each->node);
            }
            std::ranges::sort(replicas);
        }
        return result;
    }

private:
    struct zone_share {
        /// The number of members.
        std::size_t size = 0;
        /// The number of replicas that the zone has of every shard. It may have one more, in an open place.
        std::size_t reserved = 0;
        /// The number of shards after which a member takes no more turns.
        std::size_t limit = 0;
    };

    struct taker {
        node_id node;
        /// An index of `zones_`.
        std::size_t zone;
        /// The shards, shuffled up to the present round.
        std::vector<std::uint32_t> order;
        std::size_t load = 0;
    };

    struct shard_places {
        /// The number of free places that are reserved for no zone.
        std::size_t open = 0;
        std::vector<const taker*> taken = {};
    };

    /// Reserves one place for each zone that has a member left, as often as possible. Returns the number of other places.
    [[nodiscard]] std::size_t reserve_places() {
        const auto has_more = [](const zone_share& zone) {
            return zone.reserved < zone.size;
        };
        std::size_t open = factor_;
        while (open > 0 && std::cmp_less_equal(std::ranges::count_if(zones_, has_more), open)) {
            for (zone_share& zone : zones_) {
                if (has_more(zone)) {
                    ++zone.reserved;
                    --open;
                }
            }
        }
        return open;
    }

    /// Finds the most even loads that the zones allow, for 15 % more shards than there are. Tighter limits would move
    /// many more shards when the members change. The unit is a hundredth of a shard.
    void set_limits() {
        const std::size_t padded = std::size_t{115} * shards_;
        const auto share = [padded](const zone_share& zone, std::size_t load) {
            return std::clamp(100 * load * zone.size, zone.reserved * padded, (zone.reserved + 1) * padded);
        };
        for (std::size_t load = 0, sum = 0; sum < factor_ * padded; ++load) {
            sum = 0;
            for (zone_share& zone : zones_) {
                sum += share(zone, load);
                zone.limit = (share(zone, load) + 100 * zone.size - 1) / (100 * zone.size);
            }
        }
    }

    /// Draws the member's next shard by a step of a Fisher-Yates shuffle, and takes it if possible.
    void take_turn(taker& member, std::uint32_t round) {
        const std::uint64_t drawn = round + score_of(space_, round + 1, member.node) % (shards_ - round);
        std::swap(member.order[round], member.order[drawn]);
        if (shard_places& shard = places_[member.order[round]]; has_room(shard, member)) {
            take(shard, member);
        }
    }

    /// Fills the places that only members at their limit can take.
    void complete(shard_places& shard) {
        while (shard.taken.size() < factor_) {
            taker* best = nullptr;
            for (taker& each : takers_) {
                if ((best == nullptr || each.load < best->load) && has_room(shard, each) &&
                    std::ranges::count(shard.taken, &each) == 0) {
                    best = &each;
                }
            }
            PHOENIX_ASSERT(best != nullptr, "the zones have a member for every place", factor_);
            take(shard, *best);
        }
    }

    [[nodiscard]] bool has_room(const shard_places& shard, const taker& member) const {
        return shard.taken.size() < factor_ &&
               count_in(shard, member.zone) < zones_[member.zone].reserved + (shard.open > 0 ? 1 : 0);
    }

    void take(shard_places& shard, taker& member) {
        shard.open -= count_in(shard, member.zone) == zones_[member.zone].reserved ? 1 : 0;
        shard.taken.push_back(&member);
        ++member.load;
        --missing_;
    }

    [[nodiscard]] static std::size_t count_in(const shard_places& shard, std::size_t zone) {
        return static_cast<std::size_t>(std::ranges::count(shard.taken, zone, &taker::zone));
    }

    const std::uint64_t space_;
    const std::uint32_t shards_;
    const std::size_t factor_;
    /// The number of free places in all shards.
    std::size_t missing_;
    std::vector<zone_share> zones_;
    /// In the order of their turns.
    std::vector<taker> takers_;
    std::vector<shard_places> places_;
};

} // namespace

std::uint64_t keyspace_id(const std::string& name) {
    return crdt::bytes_hash(name);
}

std::uint32_t shard_of(std::string_view key, std::uint32_t shards) noexcept {
    return static_cast<std::uint32_t>(crdt::hash_bytes(key_bytes_of(key)) % shards);
}

std::uint64_t score_of(std::uint64_t space, std::uint32_t shard, node_id node) noexcept {
    const std::array<std::uint64_t, 3> words{space, shard, node};
    return crdt::hash_bytes(std::as_bytes(std::span(words)));
}

shard_map assign_shards(std::uint64_t space, std::uint32_t shards, std::span<const node_id> members,
                        std::size_t factor, std::span<const std::uint64_t> zones) {
    return shard_dealer(space, shards, members, factor, zones).deal();
}

} // namespace phoenix::replication
