// The results of reads and writes in a key space.
//
//   const write_result written = co_await carts.write(add, "cart:17", "tea", consistency_level::majority, 1s);
//   if (written.outcome == write_outcome::rejected) { ... }      // only then is it safe to repeat any write
#pragma once

#include <phoenix/replication/consistency_level.hpp>

#include <cstdint>
#include <optional>
#include <string>

namespace phoenix::replication::placement {

enum class write_outcome : std::uint8_t {
    /// A node has applied the write. If its level was not met, it still spreads, but can be lost in a crash.
    applied,
    /// No node has applied the write, and none ever will.
    rejected,
    /// The write may have been applied, or may still be applied, but at most once. Repeating it could apply it twice.
    unknown,
};

struct [[nodiscard]] write_result {
    write_outcome outcome = write_outcome::rejected;
    /// The holders that have acknowledged an applied write.
    acknowledgements acknowledged;
    /// The reason why the write was not applied, or did not meet its level; otherwise empty.
    std::string reason;

    /// True if the write was applied, and has met its level.
    explicit operator bool() const noexcept { return acknowledged.is_met; }
};

template <class T>
struct [[nodiscard]] read_result {
    /// Empty if the read has failed. An object that does not exist reads as bottom, the empty state of its type.
    std::optional<T> value;
    /// The holders whose writes the value contains.
    acknowledgements acknowledged;
    /// The reason why the read has failed; otherwise empty.
    std::string reason;

    explicit operator bool() const noexcept { return value.has_value(); }
};

} // namespace phoenix::replication::placement
