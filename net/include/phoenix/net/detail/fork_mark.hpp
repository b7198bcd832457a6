// Detects whether the process is a forked child. In a child, the kernel objects of a loop belong to the parent.
#pragma once

namespace phoenix::net::detail {

/// A memory page that the kernel clears in a forked child. The constructor throws std::system_error.
class fork_mark {
public:
    fork_mark();
    ~fork_mark();

    fork_mark(const fork_mark&) = delete;
    fork_mark& operator=(const fork_mark&) = delete;

    /// False in a forked child. Thread-safe.
    [[nodiscard]] bool is_set() const noexcept { return *byte_ != 0; }

private:
    volatile char* byte_ = nullptr;
};

} // namespace phoenix::net::detail
