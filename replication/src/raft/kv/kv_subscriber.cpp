#include "raft/kv/kv_subscriber.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/background.hpp>

#include "raft/group/hosted_group.hpp"

#include <algorithm>
#include <span>
#include <tuple>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// The revision is not enough: a group that replaces this one may have another value at the same revision.
[[nodiscard]] std::uint64_t kv_fingerprint(std::string_view value, log_index revision) noexcept {
    return crdt::hash_bytes(std::as_bytes(std::span(value))) ^ revision.value;
}

} // namespace

kv_subscriber::kv_subscriber(std::shared_ptr<kv_machine> machine, std::string key, bool is_prefix,
                             kv::event_callback callback, std::function<void()> on_loaded)
    : machine_(std::move(machine)), callback_(std::move(callback)), on_loaded_(std::move(on_loaded)),
      cursor_(machine_->feed(), std::move(key), is_prefix, machine_->revision().next(),
              [this] { schedule(); }),
      scan_from_(cursor_.key()) {}

void kv_subscriber::schedule() {
    if (!is_scheduled_) {
        machine_->feed().group().context().defer([weak = weak_from_this()] {
            if (const std::shared_ptr<kv_subscriber> alive = weak.lock()) {
                alive->step();
            }
        });
        is_scheduled_ = true;
    }
}

void kv_subscriber::step() {
    is_scheduled_ = false;
    // Each step makes at most one call, and makes it last, since the callback may throw or end the subscription.
    if (phase_ == phase::announcing) {
        phase_ = phase::following;
        schedule();
        if (on_loaded_) {
            on_loaded_();
        }
    } else if (machine_->feed().check_ready()) {
        const std::vector<kv::event> events = advance();
        if (phase_ != phase::following || cursor_.has_changes()) {
            schedule();
        }
        if (!events.empty()) {
            callback_(events);
        }
    }
}

std::vector<kv::event> kv_subscriber::advance() {
    if (cursor_.has_gap()) {
        cursor_.skip_to_end();
        suspects_.clear();
        scan_from_ = cursor_.key();
        phase_ = phase_ == phase::loading ? phase::loading : phase::recovering;
    }
    std::vector<kv::event> events;
    if (phase_ == phase::following) {
        events = cursor_.take();
    } else {
        // Under steady writes, a step for each part could fall behind the history, and so restart the scan for ever.
        while (cursor_.has_changes()) {
            for (kv::event& each : cursor_.take()) {
                suspects_.insert(std::move(each.key));
            }
        }
        if (scan_from_) {
            scan();
        }
        const bool is_complete = !scan_from_;
        events = is_complete || phase_ == phase::loading ? take_differences() : std::vector<kv::event>();
        if (is_complete) {
            phase_ = phase_ == phase::loading ? phase::announcing : phase::following;
        }
    }
    for (const kv::event& each : events) {
        if (each.kind == change_kind::added || each.kind == change_kind::changed) {
            known_.insert_or_assign(each.key, kv_fingerprint(each.value, each.revision));
        } else {
            known_.erase(each.key);
        }
    }
    return events;
}

void kv_subscriber::scan() {
    const auto& records = machine_->records();
    auto present = records.lower_bound(*scan_from_);
    auto known = known_.lower_bound(*scan_from_);
    // Each key that is found is also copied, recorded and passed to the callback.
    constexpr std::size_t steps_per_key = 12;
    net::background_slice slice(machine_->feed().group().context().loop.background());
    for (std::size_t bytes = 0;;) {
        const bool has_present = present != records.end() && cursor_.matches(present->first);
        if (!has_present && known == known_.end()) {
            scan_from_.reset();
            return;
        }
        const bool is_gone = !has_present || (known != known_.end() && known->first < present->first);
        const std::string& key = is_gone ? known->first : present->first;
        if (bytes >= kv_step_bytes || (bytes > 0 && slice.spend(steps_per_key))) {
            scan_from_ = key;
            return;
        }
        const bool is_known = known != known_.end() && known->first == key;
        if (is_gone || !is_known ||
            known->second != kv_fingerprint(present->second.value.text, present->second.revision)) {
            suspects_.insert(suspects_.end(), key);
        }
        bytes += kv_step_cost(key, is_gone ? std::string_view() : present->second.value.text);
        known = is_known ? std::next(known) : known;
        present = is_gone ? present : std::next(present);
    }
}

std::vector<kv::event> kv_subscriber::take_differences() {
    std::vector<kv::event> events;
    for (const std::string& key : suspects_) {
        const kv_machine::record* const present = machine_->records().find(key);
        const auto known = known_.find(key);
        if (present == nullptr) {
            if (known != known_.end()) {
                events.push_back({change_kind::removed, key, {}, machine_->revision()});
            }
        } else if (known == known_.end()) {
            events.push_back({change_kind::added, key, present->value.text, present->revision});
        } else if (known->second != kv_fingerprint(present->value.text, present->revision)) {
            events.push_back({change_kind::changed, key, present->value.text, present->revision});
        }
    }
    suspects_.clear();
    if (phase_ == phase::recovering) {
        std::ranges::sort(events, {},
                          [](const kv::event& each) { return std::tie(each.revision, each.key); });
    }
    return events;
}

} // namespace phoenix::replication::raft
