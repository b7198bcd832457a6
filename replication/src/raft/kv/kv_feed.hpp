// Passes the changes of a kv to the watchers, subscribers and locks of this node. Nothing here is replicated.
//
// A change costs one lookup for its key, and one for each length that a watched prefix has. It wakes only the cursors
// that match it.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "raft/group/group_observer.hpp"
#include "raft/kv/kv_history.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::raft {

class kv_cursor;

/// The most that a watcher or a subscriber gets in one step, in bytes of keys and values.
inline constexpr std::size_t kv_step_bytes = 128UL * 1024;

/// Returns the share of `kv_step_bytes` that one item or event takes.
[[nodiscard]] constexpr std::size_t kv_step_cost(std::string_view key, std::string_view value) noexcept {
    return 256 + key.size() + value.size();
}

class kv_feed final : public group_observer {
public:
    /// `machine` owns the feed.
    kv_feed(const kv_machine& machine, std::size_t history_bytes) noexcept
        : machine_(machine), history_(history_bytes) {}

    void attach(hosted_group& group) noexcept;

    /// Precondition: attach() was called, and the node exists.
    [[nodiscard]] hosted_group& group() const noexcept { return *group_; }

    // --- For the state machine.

    void publish(const kv_change& change) {
        const std::uint64_t position = history_.end();
        history_.append(change);
        if (!keys_.empty() || !prefixes_.empty()) {
            notify(change, position);
        }
    }

    /// Reports that a snapshot replaces the state.
    void restart();

    /// Reports that the revisions have jumped. The skipped ones may have had changes that are lost, so all earlier
    /// positions become gaps.
    void renumbered(bool is_original) override;

    /// Wakes the call of with_lease() or with_lock() that has this lease, if it runs on this node.
    void wake(lease_id claimant) noexcept;

    // --- For subscribers and locks.

    /// True if the state is complete, and no older than one that the feed has reported. Otherwise, all cursors and
    /// claimants are woken once it is.
    [[nodiscard]] bool check_ready() noexcept;

    /// The events of all calls of with_lease() and with_lock(), by their leases; 0 for a call that has none.
    std::multimap<lease_id, net::event*> claimants;

    void poll() override;

    [[nodiscard]] bool delays_stop() const noexcept override { return !claimants.empty(); }

private:
    friend class kv_cursor;

    using cursor_index = std::multimap<std::string_view, kv_cursor*>;

    void notify(const kv_change& change, std::uint64_t position);
    [[nodiscard]] bool is_ready() const noexcept;
    void wake_all();

    const kv_machine& machine_;
    hosted_group* group_ = nullptr;
    kv_history history_;
    /// The position for which revision 1 stands: the first one of a kv that has begun empty.
    log_index start_{1};
    cursor_index keys_;
    cursor_index prefixes_;
    /// The number of elements in `prefixes_` for each length.
    std::map<std::size_t, std::size_t> prefix_lengths_;
    /// A member that restarts within its process replays its log. Subscribers must not go back in time with it, so they
    /// wait for this revision, unless another group has replaced the one with this id.
    log_index reported_;
    std::uint64_t cluster_id_ = 0;
    /// The findings of the last poll().
    bool has_state_ = false;
    bool was_ready_ = false;
    bool had_ended_ = false;
    bool was_stopping_ = false;
};

/// The changes of a key or a prefix that one reader has yet to take.
class kv_cursor {
public:
    /// `feed` must outlive the cursor. `wake` is called when there may be something to do. It must not use the feed.
    kv_cursor(kv_feed& feed, std::string key, bool is_prefix, log_index from, std::function<void()> wake);
    kv_cursor(const kv_cursor&) = delete;
    kv_cursor& operator=(const kv_cursor&) = delete;
    ~kv_cursor();

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    [[nodiscard]] bool matches(std::string_view key) const noexcept {
        return is_prefix_ ? key.starts_with(key_) : key == key_;
    }

    /// True if a change may be missing. This lasts until skip_to_end().
    [[nodiscard]] bool has_gap() const noexcept {
        return has_gap_ || (!pending_.empty() && pending_.front() < feed_.history_.begin());
    }

    [[nodiscard]] bool has_changes() const noexcept { return !pending_.empty(); }

    /// The first revision that may have a change which was not taken.
    [[nodiscard]] log_index position() const noexcept;

    /// Returns the next whole revisions, of about `kv_step_bytes` at most. Precondition: !has_gap().
    [[nodiscard]] std::vector<kv::event> take();

    /// Continues with the changes that are published from now on.
    void skip_to_end() noexcept;

private:
    friend class kv_feed;

    void add(log_index revision, std::uint64_t position);

    kv_feed& feed_;
    const std::string key_;
    const bool is_prefix_;
    const std::function<void()> wake_;
    /// Earlier revisions were taken, have no matching change, or are not wanted.
    log_index next_;
    /// Positions in the history, ascending. None is added after a gap, so the history bounds their number.
    std::vector<std::uint64_t> pending_;
    bool has_gap_ = false;
    kv_feed::cursor_index::iterator entry_;
};

} // namespace phoenix::replication::raft
