#include "shard/gc/memory_census.hpp"

#include "shard/store/key_order.hpp"

#include <algorithm>
#include <chrono>
#include <exception>
#include <limits>
#include <memory>
#include <string>
#include <utility>

namespace phoenix::replication {

namespace {

/// The pause after a pass, as a multiple of its duration. Each kind of pass thus takes at most 3 % of a processor.
constexpr int pause_per_pass = 32;
/// The same, for passes that only feed the status.
constexpr int pause_per_status_pass = 1024;
constexpr std::size_t census_objects_per_turn = 4096;
constexpr net::nanoseconds census_turn_max = std::chrono::microseconds(250);
/// A smaller object is measured in about the time that it takes to read the clock.
constexpr std::size_t timed_bytes_min = 1024;
constexpr std::size_t size_unit_bytes = 16;
/// The usual size of a removed object once it is packed, with its entries in the indexes.
constexpr std::size_t bytes_per_tombstone = 128;

[[nodiscard]] std::size_t encoded_bytes_of(const stored_object& object) {
    crdt::byte_writer state(crdt::large_strings::shared);
    object.write_state(state);
    return state.size();
}

} // namespace

std::size_t memory_of(const stored_object& object) {
    // The entries in the indexes by name, by number and for repairs; and by deadline, which such a type may have.
    const std::size_t index_bytes = object.type().is_expirable() ? 56 : 48;
    if (object.is_packed()) {
        return index_bytes + object.block_bytes();
    }
    return index_bytes + sizeof(void*) + crdt::heap_meter::block(object.block_bytes() + object.key().size()) +
           object.heap_bytes({});
}

memory_census::memory_census(net::loop& loop, object_store& objects, replicator& delta,
                             const gc_options& options, std::size_t memory_max, std::size_t objects_share)
    : loop_(loop), objects_(objects), delta_(delta), options_(options), memory_max_(memory_max),
      objects_share_(objects_share) {}

memory_census::~memory_census() {
    std::erase(root_->shards_, this);
    root_->tombstones_of_node_ -= tombstones_;
    for (const auto purpose :
         {&auxiliary_memory::shard_logs, &auxiliary_memory::unsent, &auxiliary_memory::transfers}) {
        report(purpose, 0);
    }
    while (!accounts_.empty()) {
        accounts_.back()->close();
    }
}

void memory_census::report_to(memory_census& node) {
    at_root_.emplace(node, objects_);
    node.shards_.push_back(this);
    root_ = &node;
}

// --- The limit.

void memory_census::set_auxiliary(std::size_t auxiliary_memory::* purpose, std::size_t bytes) noexcept {
    auxiliary_bytes_ = auxiliary_bytes_ + bytes - std::exchange(auxiliary_.*purpose, bytes);
    update_limit();
}

auxiliary_memory memory_census::auxiliary() const noexcept {
    auxiliary_memory all = auxiliary_;
    all.unsent += interval_bytes_;
    return all;
}

inline void memory_census::report(std::size_t auxiliary_memory::* purpose, std::size_t bytes) noexcept {
    if (const std::size_t before = std::exchange(reported_.*purpose, bytes); bytes != before) {
        root_->set_auxiliary(purpose, root_->auxiliary_.*purpose + bytes - before);
    }
}

inline void memory_census::report_shard() {
    root_->tombstones_of_node_ -= std::exchange(tombstones_, objects_.table().removed());
    root_->tombstones_of_node_ += tombstones_;
    const unsent_changes& unsent = delta_.rejoin().unsent();
    // The log of the ordinary objects has a share of its own.
    report(&auxiliary_memory::shard_logs, root_ != this ? delta_.log().bytes() : 0);
    report(&auxiliary_memory::unsent, unsent.unjoined_bytes());
    report(&auxiliary_memory::transfers, objects_.staged_bytes());
    if (!unsent.intervals().empty() || !intervals_.empty()) [[unlikely]] {
        count_intervals();
    }
}

void memory_census::count_intervals() {
    const std::vector<delta_interval>& present = delta_.rejoin().unsent().intervals();
    intervals_.remove_if([&](const counted_interval& each) {
        return std::ranges::find(present, each.deltas, &delta_interval::deltas) == present.end();
    });
    for (const delta_interval& each : present) {
        if (std::ranges::find(intervals_, each.deltas, &counted_interval::deltas) == intervals_.end()) {
            intervals_.emplace_back(*root_, each.deltas);
        }
    }
}

void memory_census::set_limit(std::size_t memory_max, std::size_t objects_share) {
    const bool had_limit = memory_max_ != 0;
    memory_max_ = memory_max;
    objects_share_ = objects_share;
    if (had_limit != (memory_max != 0)) {
        restart_accounts();
    }
    update_limit();
}

void memory_census::set_gauge(std::function<std::size_t()> gauge) {
    gauge_ = std::move(gauge);
    restart_accounts();
}

void memory_census::restart_accounts() {
    for (account* const each : accounts_) {
        each->clear();
        each->observe();
    }
    pass_ = {};
    pass_due_ = {};
}

std::size_t memory_census::used_bytes() const {
    if (has_gauge()) {
        return root_->gauge_();
    }
    return root_->tracked_bytes_ + root_->auxiliary_bytes_ + memory_max() - root_->objects_share_;
}

void memory_census::update_limit() noexcept {
    const bool is_full = tracked_bytes_ + auxiliary_bytes_ > objects_share_ && enforces_limit();
    const std::size_t exceeded = is_full ? objects_share_ : 0;
    if (std::exchange(exceeded_share_, exceeded) != exceeded) {
        for (const account* const each : accounts_) {
            each->objects_.set_exceeded_share(exceeded);
        }
    }
}

// --- Pressure.

bool memory_census::is_short() const {
    return memory_max() != 0 && used_bytes() > memory_max() / 4 * 3;
}

bool memory_census::needs_collection() const {
    // Live data alone may keep the memory short, and each barrier makes all members sync their disks.
    return root_->tombstones_of_node_ * bytes_per_tombstone > memory_max() / 128 && is_short();
}

net::nanoseconds memory_census::hurried_pause() const noexcept {
    // A node has many placed shards, and each has rounds of its own.
    return std::chrono::milliseconds(root_ == this ? 10 : 50);
}

// --- Accounts.

memory_census::account::account(memory_census& census, object_store& objects, bool is_unsent)
    : census_(&census), objects_(objects), is_unsent_(is_unsent) {
    objects_.set_exceeded_share(census.exceeded_share_);
    try {
        observe();
        census.accounts_.push_back(this);
    } catch (...) {
        clear();
        throw;
    }
}

void memory_census::account::observe() {
    // revision() reads the node's own store directly, which saves a call for each write.
    if (census_->enforces_limit() || &objects_ != &census_->objects_) {
        objects_.add_observer(*this);
        objects_.add_erasure_observer(*this);
    }
}

void memory_census::account::clear() noexcept {
    objects_.remove_observer(*this);
    objects_.remove_erasure_observer(*this);
    sizes_ = {};
    census_->tracked_bytes_ -= std::exchange(bytes_, 0);
    ++census_->observed_;
    census_->update_limit();
}

void memory_census::account::close() noexcept {
    if (census_ == nullptr) {
        return;
    }
    clear();
    std::vector<account*>& all = census_->accounts_;
    const auto found = std::ranges::find(all, this);
    const auto position = static_cast<std::size_t>(found - all.begin());
    if (position < census_->pass_.store) {
        --census_->pass_.store;
    } else if (position == census_->pass_.store) {
        census_->pass_.index = 0;
    }
    all.erase(found);
    census_ = nullptr;
}

void memory_census::account::track(const stored_object& object) noexcept {
    ++census_->observed_;
    if (!census_->enforces_limit()) {
        return;
    }
    net::driver& clock = census_->loop_.backend();
    try {
        if (sizes_[object.index()] * size_unit_bytes < timed_bytes_min || object.is_removed()) {
            record(object.index(), measure(object));
        } else if (const net::monotonic_time began = clock.now(); began >= census_->tracking_due_) {
            record(object.index(), measure(object));
            census_->tracking_due_ = net::later(began, pause_per_pass * (clock.now() - began));
        }
    } catch (const std::exception&) {
        // The next pass measures the object.
    }
}

std::size_t memory_census::account::measure(const stored_object& object) const {
    return memory_of(object) + (objects_.table().has_order(object.type()) ? key_order::object_bytes : 0);
}

void memory_census::account::erasing(const stored_object& object) noexcept {
    if (sizes_[object.index()] != 0) {
        record(object.index(), 0);
    }
}

void memory_census::account::packed(const stored_object& object) noexcept {
    if (sizes_[object.index()] != 0) {
        record(object.index(), measure(object));
    }
}

void memory_census::account::record(std::size_t index, std::size_t bytes) {
    const auto units = static_cast<std::uint32_t>(std::min<std::size_t>(
        (bytes + size_unit_bytes - 1) / size_unit_bytes, std::numeric_limits<std::uint32_t>::max()));
    std::uint32_t& size = sizes_[index] != 0 ? sizes_.at(index) : sizes_.insert(index);
    census_->tracked_bytes_ -= bytes_;
    bytes_ = bytes_ + units * size_unit_bytes - size * size_unit_bytes;
    census_->tracked_bytes_ += bytes_;
    size = units;
    if (units == 0) {
        sizes_.erase(index);
    }
    census_->update_limit();
}

// --- Passes.

net::monotonic_time memory_census::count_pinned(net::monotonic_time now) {
    if (std::exchange(pinned_.is_counted, true)) {
        return due();
    }
    pass_ = {};
    pass_due_ = now;
    return serve(now);
}

std::pair<std::uint64_t, std::size_t> memory_census::revision() const noexcept {
    return {objects_.changes() + objects_.table().rebuilds() + observed_, objects_.size()};
}

net::monotonic_time memory_census::due() const noexcept {
    if (root_ != this && !pinned_.is_counted) {
        return net::no_deadline;
    }
    if (pass_.is_running || tracked_bytes_ > recount_bytes_) {
        return pass_.is_running ? net::monotonic_time() : std::min(recount_due_, pass_due_);
    }
    // With a gauge, passes only feed the status. They are rare, unless that is far off.
    if (gauge_ && memory_max_ != 0) {
        const std::size_t used = gauge_();
        if (std::max(used, counted_gauge_) - std::min(used, counted_gauge_) > memory_max_ / 32) {
            return std::min(gauge_pass_due_, pass_due_);
        }
    }
    const bool is_needed = revision() != counted_ || pinned_.is_counted || objects_.is_memory_full();
    return is_needed ? pass_due_ : idle_pass_due_;
}

net::monotonic_time memory_census::serve(net::monotonic_time now) {
    report_shard();
    if (const net::monotonic_time next = due(); now < next) [[likely]] {
        return next;
    }
    if (!std::exchange(pass_.is_running, true)) {
        counted_ = revision();
        pass_.is_full = pinned_.full_pass_due <= now;
    }
    const std::uint64_t cluster_time = pinned_.is_counted ? objects_.wall_time() : 0;
    const net::monotonic_time began = loop_.backend().now();
    std::size_t untimed_bytes = 0;
    for (std::size_t left = census_objects_per_turn; left > 0 && pass_.store < accounts_.size(); --left) {
        account& owner = *accounts_[pass_.store];
        if (const stored_object* const object = owner.objects_.table().find_at(pass_.index++)) {
            untimed_bytes += count(owner, *object, cluster_time);
        } else if (pass_.index >= owner.objects_.indices()) {
            ++pass_.store;
            pass_.index = 0;
        }
        if (untimed_bytes >= 8 * timed_bytes_min) {
            untimed_bytes = 0;
            if (loop_.backend().now() - began >= census_turn_max) {
                break;
            }
        }
    }
    pass_.duration += loop_.backend().now() - began;
    if (pass_.store < accounts_.size()) {
        return now;
    }
    end_pass(now);
    return due();
}

std::size_t memory_census::count(account& owner, const stored_object& object, std::uint64_t cluster_time) {
    const std::size_t bytes = owner.measure(object);
    if (owner.is_unsent_) {
        pass_.unsent_bytes += bytes;
    } else {
        type_total& total = pass_.types[object.type().id()];
        ++total.objects;
        total.bytes += bytes;
    }
    if (enforces_limit()) {
        owner.record(object.index(), bytes);
    }
    if (!pinned_.is_counted || &owner != &own_) {
        return bytes;
    }
    if (object.is_removed()) {
        // The table counts only the fixed part of a removed object.
        pass_.garbage_bytes += pass_.is_full ? object.heap_bytes({}) : 0;
    } else if (object.is_expired(cluster_time)) {
        pass_.expired_bytes += bytes;
    } else if (pass_.is_full) {
        const std::size_t garbage = std::min(bytes, garbage_in(object));
        pass_.live_bytes += bytes - garbage;
        pass_.garbage_bytes += garbage;
    }
    return bytes;
}

std::size_t memory_census::garbage_in(const stored_object& object) const {
    // A trial collection finds all kinds of garbage, but needs a copy of the object.
    constexpr std::size_t copied_bytes_max = 128UL * 1024;
    if (const std::size_t all = object.heap_bytes({}); all > copied_bytes_max) {
        return all - std::min(all, object.heap_bytes({.counts_garbage = false}));
    }
    const std::unique_ptr<unpacked_object> copy = object.has_garbage() ? object.clone() : nullptr;
    if (copy == nullptr) {
        return 0;
    }
    const std::size_t before = encoded_bytes_of(*copy);
    copy->collect({}, objects_.self());
    return before - std::min(before, encoded_bytes_of(*copy));
}

void memory_census::end_pass(net::monotonic_time now) {
    pass ended = std::exchange(pass_, {});
    const net::nanoseconds pause =
        (pinned_.is_counted || enforces_limit() ? pause_per_pass : pause_per_status_pass) * ended.duration;
    types_ = std::move(ended.types);
    interval_bytes_ = ended.unsent_bytes;
    counted_gauge_ = gauge_ ? gauge_() : 0;
    gauge_pass_due_ = net::later(now, std::max(options_.interval, pause_per_pass * ended.duration));
    pass_due_ = net::later(now, ended.is_full ? options_.interval : std::max(options_.interval, pause));
    idle_pass_due_ = types_.empty() ? net::no_deadline : net::later(pass_due_, options_.search_interval);
    recount_due_ = net::later(now, 2 * ended.duration);
    const std::size_t room = objects_share_ - std::min(objects_share_, tracked_bytes_ + auxiliary_bytes_);
    recount_bytes_ = tracked_bytes_ + std::max(room / 2, objects_share_ / 32);
    if (!pinned_.is_counted) {
        return;
    }
    pinned_.expired_bytes = ended.expired_bytes;
    if (ended.is_full) {
        pinned_.garbage_bytes = ended.garbage_bytes;
        pinned_.live_bytes = ended.live_bytes;
    }
    if (ended.is_full || pinned_.full_pass_due == net::no_deadline) {
        pinned_.full_pass_due = net::later(now, std::max(options_.search_interval, pause));
    }
}

std::vector<type_memory> memory_census::types() const {
    std::vector<type_memory> rows;
    for (const auto& type : objects_.types().all()) {
        const auto found = types_.find(type->id());
        const type_total total = found != types_.end() ? found->second : type_total();
        rows.push_back({type->name(), total.objects, total.bytes});
    }
    return rows;
}

std::size_t memory_census::pinned_bytes() const noexcept {
    return objects_.table().removed_bytes() + pinned_.expired_bytes + pinned_.garbage_bytes;
}

std::size_t memory_census::pinned_bytes_of_node() const noexcept {
    std::size_t bytes = 0;
    for (const memory_census* const each : root_->shards_) {
        bytes += each->pinned_.is_counted || each == this ? each->pinned_bytes() : 0;
    }
    return bytes;
}

std::size_t memory_census::unsent_bytes_of_node() const noexcept {
    std::size_t bytes = 0;
    for (const memory_census* const each : root_->shards_) {
        if (replicator& delta = each->delta_; each != root_) {
            const std::size_t logged = delta.log().bytes();
            bytes += delta.rejoin().unsent().bytes() + logged -
                     std::min(logged, delta.options().buffer_bytes_kept);
        }
    }
    return bytes;
}

std::optional<std::size_t> memory_census::live_bytes() const noexcept {
    if (!pinned_.live_bytes || root_->shards_.size() == 1) {
        return pinned_.live_bytes;
    }
    std::size_t bytes = 0;
    for (const auto& [type, total] : root_->types_) {
        bytes += total.bytes;
    }
    return bytes - std::min(bytes, pinned_bytes_of_node());
}

} // namespace phoenix::replication
