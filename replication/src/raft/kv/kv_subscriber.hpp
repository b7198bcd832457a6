// A subscription of kv::on_change(). It follows a cursor, and scans the state at first and after each gap.
#pragma once

#include <phoenix/replication/raft/kv.hpp>

#include "raft/kv/kv_machine.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::raft {

class kv_subscriber : public std::enable_shared_from_this<kv_subscriber> {
public:
    kv_subscriber(std::shared_ptr<kv_machine> machine, std::string key, bool is_prefix,
                  kv::event_callback callback, std::function<void()> on_loaded);

    /// Queues a step, unless one is queued.
    void schedule();

private:
    enum class phase : std::uint8_t {
        loading,    ///< scans, and reports the findings of each step
        announcing, ///< `on_loaded` is due
        following,
        recovering, ///< scans, and reports all findings at the end
    };

    void step();
    /// Returns the events that are due.
    [[nodiscard]] std::vector<kv::event> advance();
    /// Adds the differences among the next keys to `suspects_`, and moves `scan_from_`.
    void scan();
    /// Returns the events that make the subscriber's copy of `suspects_` equal to the state.
    [[nodiscard]] std::vector<kv::event> take_differences();

    const std::shared_ptr<kv_machine> machine_;
    const kv::event_callback callback_;
    const std::function<void()> on_loaded_;
    kv_cursor cursor_;
    phase phase_ = phase::loading;
    bool is_scheduled_ = false;
    /// The keys in the subscriber's copy, with a fingerprint of each. Only they can tell what a gap has removed.
    std::map<std::string, std::uint64_t, std::less<>> known_;
    /// Set during a scan. Any earlier key that differs from the copy is in `suspects_`, or in the cursor's changes.
    std::optional<std::string> scan_from_;
    std::set<std::string> suspects_;
};

} // namespace phoenix::replication::raft
