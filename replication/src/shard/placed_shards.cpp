#include "shard/placed_shards.hpp"

#include <phoenix/codec/detail/keyspace_messages.hpp>

#include "base/number_max.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication::detail {

delta_options placed_delta_options(delta_options node, std::size_t log_bytes_max) noexcept {
    node.frames.frame_bytes_max -= std::min(node.frames.frame_bytes_max, outer_frame_overhead);
    node.buffer_bytes_max = std::max<std::size_t>(log_bytes_max, node.frames.frame_bytes_max);
    // A new replica should get each object once, rather than the history of its changes. So the log keeps only enough
    // acknowledged batches for a peer that was a moment behind when its channel opened.
    node.buffer_bytes_kept = 8UL * 1024;
    return node;
}

// --- One copy.

placed_shard::placed_shard(placed_shards& owner, std::uint64_t incarnation, const shard_options& options)
    : id(options.id), list(member_list::of_shard(owner.node_.members)),
      exchange(list, options.delta.frames, options.delta.acks.nodes_max, [this] { data.members_changed(); }),
      calls(owner.node_.loop, list.self(), options.delta.frames),
      data({owner.node_.loop, owner.node_.types, exchange, owner.node_.clocks, calls, work, *this,
            owner.node_.log},
           {list.self(), incarnation}, options),
      owner_(owner), name_(options.name) {
    exchange.set_incarnation_check(std::bind_front(&ack_guard::check_incarnation, &data.guard()));
    data.set_pacer(owner.pacer_);
    data.census().report_to(owner.node_.ordinary.census());
    data.publish_capabilities();
}

placed_shard::~placed_shard() {
    set_host(nullptr);
}

void placed_shard::set_host(shard_host* host) {
    if (host != nullptr) {
        owner_.hosted_[id] = this;
    } else if (host_ != nullptr) {
        owner_.hosted_.erase(id);
    }
    host_ = host;
}

bool placed_shard::may_open() {
    return owner_.node_.may_open(data);
}

std::uint64_t placed_shards::next_incarnation(std::uint64_t above) const {
    // A new copy may lack the writes of this node's earlier copies, so it must not continue their dots and batch numbers.
    // The random part sets apart two processes that overtake the same incarnation.
    const std::uint64_t time = incarnation_at(node_.clocks.at(node_.loop.now()));
    const std::uint64_t highest = std::max(above, node_.ordinary.self().incarnation);
    const std::uint64_t spread_us = highest <= usual_incarnation_max ? 1'000'000 : 10'000;
    return time > highest ? time : highest + 1 + node_.loop.random() % spread_us;
}

std::unique_ptr<placed_shard> placed_shards::create(const shard_id& id, std::string name,
                                                    std::size_t log_bytes_max, std::uint64_t above) {
    shard_options options = options_;
    options.name = std::move(name);
    options.id = id;
    options.updates_kept = 0;
    options.delta = placed_delta_options(options.delta, log_bytes_max);
    // The node's census enforces the memory limit, and the shards of a keyspace share the limits below.
    options.objects_share = 0;
    options.store.unpacked_objects_min /= id.shards;
    options.store.unpacked_objects_max /= id.shards;
    options.gc.copies_bytes_max = options.gc.copies_bytes_max / id.shards + 1;
    if (const std::size_t limit = node_.ordinary.census().memory_max(); limit != 0) {
        // After a partition, all shards send their transfers at once, and the frames wait in this node's memory.
        const std::size_t share =
            std::max<std::size_t>(limit / 8 / id.shards, options.delta.filled_frame_bytes);
        options.delta.transfer_window_bytes = std::min(options.delta.transfer_window_bytes, share);
    }
    // The host knows which channels to wait for. Other replicas serve meanwhile, so a slow peer is never skipped.
    constexpr std::chrono::years never(100);
    options.life.loading = {
        .links_max = {}, .links_max_beside_open = {}, .stall_max = never, .stall_max_of_source = never};
    // A stopping node gives every protocol a second.
    options.life.handover_max =
        std::max<net::nanoseconds>(options.life.handover_max, std::chrono::seconds(1));
    return std::make_unique<placed_shard>(*this, next_incarnation(above), options);
}

// --- Restored copies.

void placed_shards::restore(const shard_id& id, std::string name) {
    holders_.add(id.keyspace, id.number);
    unclaimed_[id] = create(id, std::move(name), node_.log_bytes_max, 0);
}

std::vector<std::unique_ptr<placed_shard>> placed_shards::claim(std::uint64_t space, std::uint32_t shards) {
    std::vector<std::unique_ptr<placed_shard>> claimed;
    for (auto each = unclaimed_.lower_bound({space});
         each != unclaimed_.end() && each->first.keyspace == space;) {
        persistence& disk = *each->second->data.disk();
        if (each->first.shards == shards) {
            claimed.push_back(std::move(each->second));
        } else if (!disk.is_writing_snapshot()) {
            // A whole copy without objects loses nothing. Any other one may stand in for a lost copy, whose mark must stay.
            // The mark is raised to an even step rather than erased, since the peers would bring it back.
            if (const node_id self = node_.members.self(); disk.is_filled()) {
                const auto found = node_.log->whole_marks().find({each->first, self});
                if (found != node_.log->whole_marks().end()) {
                    node_.log->save_whole_mark(each->first, self, found->second.withdrawn());
                }
            }
            disk.drop(nullptr);
            holders_.remove(space, each->first.number);
        } else {
            ++each;
            continue;
        }
        each = unclaimed_.erase(each);
    }
    return claimed;
}

void placed_shards::members_changed() {
    for (const auto& [id, each] : unclaimed_) {
        each->data.members_changed();
        each->data.disk()->tick();
    }
}

void placed_shards::excuse_restored() noexcept {
    for (const auto& [id, each] : unclaimed_) {
        each->list.closings().excuse();
    }
}

placed_shards::unclaimed_copy placed_shards::find_unclaimed() const {
    for (const auto& [id, each] : unclaimed_) {
        if (each->data.objects().size() > 0) {
            return {each->name_, node_.log->keyspace_name(id.keyspace)};
        }
    }
    return {};
}

// --- Copies with a host.

shard* placed_shards::find(const shard_id& id) const noexcept {
    const auto found = hosted_.find(id);
    return found != hosted_.end() ? &found->second->data : nullptr;
}

bool placed_shards::is_handing_over() const noexcept {
    return std::ranges::any_of(hosted_, [](const auto& each) {
        return each.second->data.is_stopping() && !each.second->data.life().is_over();
    });
}

bool placed_shards::pass_barrier() {
    bool has_passed = true;
    for (const auto& [id, each] : hosted_) {
        read_tracker& reads = each->data.reads();
        if (!each->barrier_ || consistency_level::all.is_met_by(reads.count(*each->barrier_))) {
            each->barrier_.reset();
        } else {
            reads.ask_linked(*each->barrier_);
            has_passed = false;
        }
    }
    return has_passed;
}

void placed_shards::reset_barrier() noexcept {
    for (const auto& [id, each] : hosted_) {
        each->barrier_.emplace();
    }
}

} // namespace phoenix::replication::detail
