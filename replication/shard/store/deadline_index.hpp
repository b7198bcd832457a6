// An index of objects by the time at which each must be checked next, for expiry or for deletion.
//
// Objects are identified by their indices in the store. Each entry takes about 130 bytes. Postponing a check
// needs no update: pop() still returns the object at the earlier time, and the caller then adds it again. So it is
// cheap to extend a deadline frequently. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>

namespace phoenix::replication {

class deadline_index {
public:
    /// Schedules a check of the object at this time, unless an earlier check is already scheduled.
    void set(std::size_t index, std::uint64_t at);

    void erase(std::size_t index) noexcept;

    /// Removes the object with the earliest time and returns it, if that time has come.
    [[nodiscard]] std::optional<std::size_t> pop(std::uint64_t now);

    /// Precondition: the index is not empty.
    [[nodiscard]] std::uint64_t earliest() const noexcept { return order_.begin()->first; }

    [[nodiscard]] std::size_t size() const noexcept { return times_.size(); }

private:
    void shrink() noexcept;

    /// The time of each object. Never iterated, since the order is arbitrary.
    std::unordered_map<std::size_t, std::uint64_t> times_;
    std::set<std::pair<std::uint64_t, std::size_t>> order_;
};

} // namespace phoenix::replication
