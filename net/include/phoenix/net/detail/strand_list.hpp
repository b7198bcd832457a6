// The started strands of a loop (net/detail/strand.hpp). Behind loop::dump_tasks() and the gdb command `phoenix-tasks`.
#pragma once

#include <phoenix/net/detail/strand.hpp>

#include <string>

namespace phoenix::net::detail {

class strand_list {
public:
    /// Registers the list where gdb can find it.
    strand_list() noexcept;

    strand_list(const strand_list&) = delete;
    strand_list& operator=(const strand_list&) = delete;

    ~strand_list();

    /// Adds a strand to the list of its loop, until the strand is destroyed. `parent` is the strand that awaits it, as
    /// in with_deadline(), or null.
    static void add(strand& added, const strand* parent) noexcept;

    /// Stops the strands that run under shielded().
    void stop_shielded() noexcept;

    /// See loop::dump_tasks().
    [[nodiscard]] std::string dump() const;

private:
    [[nodiscard]] static std::string describe(const strand& task);

    strand* first_ = nullptr;
};

} // namespace phoenix::net::detail
