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
/// Measuring this much of an object's memory counts as a step of background work.
constexpr std::size_t measured_bytes_per_step = 256;
/// A smaller object is measured in about the time that it takes to read the clock.
constexpr std::size_t timed_bytes_min = 1024;
constexpr std::size_t size_unit_bytes = 16;
/// The lowest bound on pinned data for a node without a memory limit.
constexpr std::size_t unlimited_pinned_bytes = 64UL * 1024 * 1024;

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
      objects_share_(objects_share) {
    objects_.set_memory_obstacle([this] { return root_->obstacle_ ? root_->obstacle_() : ""; });
}

memory_census::~memory_census() {
    objects_.set_memory_obstacle(nullptr);
    root_->removed_bytes_of_node_ -= removed_bytes_;
    for (const auto purpose : {&auxiliary_memory::shard_logs, &auxiliary_memory::transfers}) {
        report(purpose, 0);
    }
    while (!accounts_.empty()) {
        accounts_.back()->close();
    }
}

void memory_census::report_to(memory_census& node) {
    at_root_.emplace(node, objects_);
    root_ = &node;
}

// --- The limit.

void memory_census::set_auxiliary(std::size_t auxiliary_memory::* purpose, std::size_t bytes) noexcept {
    auxiliary_bytes_ = auxiliary_bytes_ + bytes - std::exchange(auxiliary_.*purpose, bytes);
    update_limit();
}

inline void memory_census::report(std::size_t auxiliary_memory::* purpose, std::size_t bytes) noexcept {
    if (const std::size_t before = std::exchange(reported_.*purpose, bytes); bytes != before) {
        root_->set_auxiliary(purpose, root_->auxiliary_.*purpose + bytes - before);
    }
}

inline void memory_census::report_shard() {
    root_->removed_bytes_of_node_ -= std::exchange(removed_bytes_, objects_.table().removed_bytes());
    root_->removed_bytes_of_node_ += removed_bytes_;
    if (objects_.take_growth() && is_critical()) {
        root_->pressed_until_ = net::later(loop_.now(), options_.interval);
    }
    // A placed shard with garbage may be asleep, while others fill the memory.
    if (root_->accounts_.size() > 1) {
        const int pressure = (is_above_bound() ? 1 : 0) + (needs_collection() ? 2 : 0) +
                             (is_short() ? 4 : 0) + (has_excess_expired() ? 8 : 0);
        if ((pressure & ~std::exchange(root_->pressure_, pressure)) != 0) {
            std::ranges::for_each(root_->accounts_, [](account* each) { each->objects_.alert(); });
        }
    }
    // The log of the ordinary objects has a share of its own.
    report(&auxiliary_memory::shard_logs, root_ != this ? delta_.log().bytes() : 0);
    report(&auxiliary_memory::transfers, objects_.staged_bytes());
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
    gauge_read_at_ = net::no_deadline;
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

std::size_t memory_census::used_in_this_turn() const {
    if (!gauge_) {
        return used_bytes();
    }
    // Waiting for a condition allocates. If that could change the condition, a waiter near a threshold would never rest.
    if (std::exchange(gauge_read_at_, loop_.now()) != loop_.now()) {
        gauge_reading_ = gauge_();
    }
    return gauge_reading_;
}

bool memory_census::is_short() const {
    return memory_max() != 0 && root_->used_in_this_turn() > memory_max() / 4 * 3;
}

bool memory_census::is_critical() const {
    return memory_max() != 0 && root_->used_in_this_turn() > memory_max() / 8 * 7;
}

bool memory_census::is_pressed() const {
    return loop_.now() < root_->pressed_until_ && is_short();
}

bool memory_census::needs_collection() const {
    // Live data alone may keep the memory short, and each barrier makes all members sync their disks.
    return root_->removed_bytes_of_node_ > memory_max() / 128 && is_short();
}

net::nanoseconds memory_census::hurried_pause() const noexcept {
    // A node has many placed shards, and each has rounds of its own.
    return std::chrono::milliseconds(root_ == this ? 10 : 50);
}

// --- Accounts.

memory_census::account::account(memory_census& census, object_store& objects)
    : census_(&census), objects_(objects) {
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

void memory_census::note_overdue() noexcept {
    root_->overdue_until_ = net::later(loop_.now(), std::chrono::minutes(1));
    if (!root_->counts_expired_) {
        root_->count_expired(true);
        root_->objects_.alert();
    }
}

void memory_census::count_expired(bool counts) noexcept {
    counts = counts || loop_.now() < overdue_until_;
    if (std::exchange(counts_expired_, counts) != counts) {
        expired_bytes_ = 0;
        pass_ = {};
        pass_due_ = {};
    }
}

std::pair<std::uint64_t, std::size_t> memory_census::revision() const noexcept {
    return {objects_.changes() + objects_.table().rebuilds() + observed_, objects_.size()};
}

net::monotonic_time memory_census::due() const noexcept {
    if (root_ != this) {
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
    const bool is_needed = revision() != counted_ || counts_expired_ || objects_.is_memory_full();
    return is_needed ? pass_due_ : idle_pass_due_;
}

net::monotonic_time memory_census::serve(net::monotonic_time now) {
    report_shard();
    if (const net::monotonic_time next = due(); now < next) [[likely]] {
        return next;
    }
    if (!std::exchange(pass_.is_running, true)) {
        counted_ = revision();
    }
    const std::uint64_t cluster_time = counts_expired_ ? objects_.wall_time() : 0;
    const net::monotonic_time began = loop_.backend().now();
    net::background_slice slice(loop_.background());
    slice.begin();
    while (pass_.store < accounts_.size()) {
        std::size_t bytes = 0;
        account& owner = *accounts_[pass_.store];
        if (const stored_object* const object = owner.objects_.table().find_at(pass_.index++)) {
            bytes = count(owner, *object, cluster_time);
        } else if (pass_.index >= owner.objects_.indices()) {
            ++pass_.store;
            pass_.index = 0;
        }
        if (slice.spend(1 + bytes / measured_bytes_per_step)) {
            break;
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
    type_total& total = pass_.types[object.type().id()];
    ++total.objects;
    total.bytes += bytes;
    if (enforces_limit()) {
        owner.record(object.index(), bytes);
    }
    if (counts_expired_ && !object.is_removed() && object.is_expired(cluster_time)) {
        pass_.expired_bytes += bytes;
    }
    return bytes;
}

void memory_census::end_pass(net::monotonic_time now) {
    pass ended = std::exchange(pass_, {});
    const net::nanoseconds pause =
        (counts_expired_ || enforces_limit() ? pause_per_pass : pause_per_status_pass) * ended.duration;
    types_ = std::move(ended.types);
    expired_bytes_ = ended.expired_bytes;
    counted_gauge_ = gauge_ ? gauge_() : 0;
    gauge_pass_due_ = net::later(now, std::max(options_.interval, pause_per_pass * ended.duration));
    pass_due_ = net::later(now, std::max(options_.interval, pause));
    idle_pass_due_ = types_.empty() ? net::no_deadline : net::later(pass_due_, options_.search_interval);
    recount_due_ = net::later(now, 2 * ended.duration);
    const std::size_t room = objects_share_ - std::min(objects_share_, tracked_bytes_ + auxiliary_bytes_);
    recount_bytes_ = tracked_bytes_ + std::max(room / 2, objects_share_ / 32);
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

bool memory_census::is_above_bound(std::size_t further_bytes) const noexcept {
    const std::size_t pinned = root_->removed_bytes_of_node_ + further_bytes;
    if (const std::size_t bound = root_->options_.pinned_bytes_max; bound != 0) {
        return pinned > bound;
    }
    if (pinned <= unlimited_pinned_bytes) {
        return false;
    }
    std::size_t all = 0;
    for (const auto& [type, total] : root_->types_) {
        all += total.bytes;
    }
    return pinned > all / 2;
}

} // namespace phoenix::replication
