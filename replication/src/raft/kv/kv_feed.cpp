#include "raft/kv/kv_feed.hpp"

#include <phoenix/config.hpp>

#include "raft/group/hosted_group.hpp"
#include "raft/kv/kv_machine.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication::raft {

void kv_feed::attach(hosted_group& group) noexcept {
    PHOENIX_ASSERT(group_ == nullptr && !group.is_running(), "a kv is made once, right after its group",
                   group.name());
    group_ = &group;
    group.observer = this;
}

void kv_feed::notify(const kv_change& change, std::uint64_t position) {
    const auto add_to = [&](const cursor_index& cursors, std::string_view key) {
        for (auto at = cursors.lower_bound(key); at != cursors.end() && at->first == key; ++at) {
            at->second->add(change.revision, position);
        }
    };
    add_to(keys_, change.key);
    for (auto at = prefix_lengths_.begin(); at != prefix_lengths_.end() && at->first <= change.key.size();
         ++at) {
        add_to(prefixes_, change.key.substr(0, at->first));
    }
}

void kv_feed::restart() {
    // Before the first state, a cursor loses nothing if it begins after the snapshot. Later, the snapshot might even
    // belong to another group, whose revisions mean something else.
    const bool had_state = std::exchange(has_state_, false) || history_.latest() != log_index();
    reported_ = std::max(reported_, history_.latest());
    history_.clear(machine_.revision());
    start_ = log_index(1);
    for (const cursor_index* const cursors : {&keys_, &prefixes_}) {
        for (const auto& [key, each] : *cursors) {
            each->has_gap_ = each->has_gap_ || had_state || each->next_ <= history_.forgotten();
        }
    }
    wake_all();
}

void kv_feed::renumbered(bool is_original) {
    history_.clear(machine_.revision());
    start_ = is_original ? machine_.revision().next() : log_index(1);
    for (const cursor_index* const cursors : {&keys_, &prefixes_}) {
        for (const auto& [key, each] : *cursors) {
            each->next_ = each->next_ == log_index(1) ? start_ : each->next_;
            each->has_gap_ = each->has_gap_ || each->next_ <= history_.forgotten();
        }
    }
    wake_all();
}

void kv_feed::wake(lease_id claimant) noexcept {
    if (const auto found = claimants.find(claimant); found != claimants.end()) {
        found->second->set();
    }
}

void kv_feed::wake_all() {
    for (const cursor_index* const cursors : {&keys_, &prefixes_}) {
        for (const auto& [key, each] : *cursors) {
            each->wake_();
        }
    }
    for (const auto& [lease, each] : claimants) {
        each->set();
    }
}

bool kv_feed::is_ready() const noexcept {
    return group_->is_readable() && group_->failure().empty() &&
           (machine_.revision() >= reported_ || group_->core().log().members().cluster_id != cluster_id_);
}

bool kv_feed::check_ready() noexcept {
    const bool ready = is_ready();
    was_ready_ = was_ready_ && ready;
    return ready;
}

void kv_feed::poll() {
    has_state_ = machine_.revision() != log_index();
    const bool ready = is_ready();
    if (ready) {
        reported_ = {};
        cluster_id_ = group_->core().log().members().cluster_id;
    }
    const bool has_ended = !group_->failure().empty() || group_->was_removed();
    if (ready != was_ready_ || has_ended != had_ended_ || group_->is_stopping() != was_stopping_) {
        wake_all();
        was_ready_ = ready;
        had_ended_ = has_ended;
        was_stopping_ = group_->is_stopping();
    }
}

// --- Cursors.

kv_cursor::kv_cursor(kv_feed& feed, std::string key, bool is_prefix, log_index from,
                     std::function<void()> wake)
    : feed_(feed), key_(std::move(key)), is_prefix_(is_prefix), wake_(std::move(wake)),
      next_(from > log_index(1) ? from : feed.start_), has_gap_(next_ <= feed.history_.forgotten()) {
    const kv_history& history = feed_.history_;
    for (std::uint64_t at = has_gap_ ? history.end() : history.seek(next_); at < history.end();) {
        const std::uint64_t position = at;
        if (const kv_change change = history.read(at); change.revision >= next_ && matches(change.key)) {
            pending_.push_back(position);
        }
    }
    if (is_prefix_) {
        ++feed_.prefix_lengths_[key_.size()];
    }
    entry_ = (is_prefix_ ? feed_.prefixes_ : feed_.keys_).emplace(key_, this);
}

kv_cursor::~kv_cursor() {
    (is_prefix_ ? feed_.prefixes_ : feed_.keys_).erase(entry_);
    if (is_prefix_ && --feed_.prefix_lengths_.at(key_.size()) == 0) {
        feed_.prefix_lengths_.erase(key_.size());
    }
}

void kv_cursor::add(log_index revision, std::uint64_t position) {
    if (revision < next_ || has_gap()) {
        return;
    }
    pending_.push_back(position);
    if (pending_.size() == 1) {
        next_ = revision;
        wake_();
    }
}

log_index kv_cursor::position() const noexcept {
    return has_gap() || has_changes() ? next_ : std::max(next_, feed_.machine_.revision().next());
}

std::vector<kv::event> kv_cursor::take() {
    PHOENIX_ASSERT(!has_gap(), "no change is skipped", next_.value);
    std::vector<kv::event> taken;
    std::size_t bytes = 0;
    for (std::uint64_t position : pending_) {
        const kv_change change = feed_.history_.read(position);
        if (bytes >= kv_step_bytes && change.revision != taken.back().revision) {
            break;
        }
        bytes += kv_step_cost(change.key, change.value);
        taken.push_back({change.kind, std::string(change.key), std::string(change.value), change.revision});
    }
    if (!taken.empty()) {
        pending_.erase(pending_.begin(), pending_.begin() + std::ssize(taken));
        next_ = taken.back().revision.next();
    }
    return taken;
}

void kv_cursor::skip_to_end() noexcept {
    pending_.clear();
    has_gap_ = false;
    next_ = feed_.machine_.revision().next();
}

} // namespace phoenix::replication::raft
