// An index of objects by the time at which each must be checked next, for expiry or for deletion.
//
// Objects are identified by their indices in the store. Each entry takes 16 bytes. Postponing a check
// needs no update: pop() still returns the object at the earlier time, and the caller then adds it again. So it is
// cheap to extend a deadline frequently. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

namespace phoenix::replication {

class deadline_index {
public:
    deadline_index();
    deadline_index(const deadline_index&) = delete;
    deadline_index& operator=(const deadline_index&) = delete;
    ~deadline_index();

    /// Schedules a check of the object at this time, unless an earlier check is already scheduled.
    void set(std::size_t index, std::uint64_t at);

    void erase(std::size_t index) noexcept;

    void clear() noexcept;

    /// Removes the object with the earliest time and returns it, if that time has come. Ties go by index.
    [[nodiscard]] std::optional<std::size_t> pop(std::uint64_t now);

    /// The time of the object's check; 0 if none is scheduled.
    [[nodiscard]] std::uint64_t time_of(std::size_t index) const noexcept;

    /// Precondition: the index is not empty.
    [[nodiscard]] std::uint64_t earliest() const noexcept;

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

private:
    struct heap;

    std::unique_ptr<heap> heap_;
    std::size_t size_ = 0;
};

} // namespace phoenix::replication
