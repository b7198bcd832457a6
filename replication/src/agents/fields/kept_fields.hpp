// The slots of local fields that have no handle any more, but a value with a deadline. They count towards
// node_options::memory_max.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/replication/detail/agents/field_slot.hpp>

#include <cstddef>
#include <map>
#include <memory>
#include <string_view>

namespace phoenix::replication {
class memory_census;
}

namespace phoenix::replication::agents::detail {

class kept_fields {
    using deadline_index = std::multimap<net::monotonic_time, std::string_view>;

public:
    struct entry {
        std::unique_ptr<field_slot> slot;
        std::size_t bytes;
        deadline_index::iterator deadline;
    };

    /// Takes a slot whose last handle has ended. Destroys it unless it has a local value with a deadline.
    void offer(std::unique_ptr<field_slot> slot) noexcept;

    /// Returns null if no slot with this key is kept.
    [[nodiscard]] std::unique_ptr<field_slot> take(std::string_view key) noexcept;

    [[nodiscard]] const std::map<std::string_view, entry>& entries() const noexcept { return entries_; }

    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    /// Destroys the slots at their deadlines, and reports their memory, until the task is cancelled.
    [[nodiscard]] net::task<> run(memory_census* census);

private:
    void set_bytes(std::size_t bytes) noexcept;

    /// The keys in both maps refer to the slots.
    std::map<std::string_view, entry> entries_;
    deadline_index deadlines_;
    std::size_t bytes_ = 0;
    /// Null unless run() is active.
    memory_census* census_ = nullptr;
    /// The time at which run() wakes by itself.
    net::monotonic_time due_ = net::no_deadline;
    net::event is_due_;
};

} // namespace phoenix::replication::agents::detail
