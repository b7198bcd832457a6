// The slots of local fields that have no handle any more, but a value with a deadline. They count towards
// node_options::memory_max.
#pragma once

#include <phoenix/net/loop.hpp>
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
public:
    /// The timer is armed for the slot's deadline.
    struct entry : net::timer {
        explicit entry(kept_fields& all) noexcept : timer(&expire), owner(all) {}

        ~entry() { owner.loop_.disarm(*this); }

        kept_fields& owner;
        std::unique_ptr<field_slot> slot;
        std::size_t bytes = 0;
    };

    explicit kept_fields(net::loop& loop) noexcept : loop_(loop) {}

    /// Takes a slot whose last handle has ended. Destroys it unless it has a local value with a deadline.
    void offer(std::unique_ptr<field_slot> slot) noexcept;

    /// Returns null if no slot with this key is kept.
    [[nodiscard]] std::unique_ptr<field_slot> take(std::string_view key) noexcept;

    [[nodiscard]] const std::map<std::string_view, entry>& entries() const noexcept { return entries_; }

    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    /// Keeps the census informed of bytes(), until the next call. It may be null.
    void report_to(memory_census* census) noexcept;

private:
    static void expire(net::timer& fired) noexcept;
    void set_bytes(std::size_t bytes) noexcept;

    net::loop& loop_;
    /// The keys refer to the slots.
    std::map<std::string_view, entry> entries_;
    std::size_t bytes_ = 0;
    memory_census* census_ = nullptr;
};

} // namespace phoenix::replication::agents::detail
