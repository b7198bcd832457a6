// Sends the output of a command to the admin client that has called it (detail/admin_commands.hpp).
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>

#include "transport/rpc_service.hpp"

#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

namespace phoenix::replication::detail {

/// Use it only in the task of the command, which the end of the link cancels.
class command_output {
public:
    command_output(net::loop& owner, rpc_service& calls, link_id link) noexcept;

    /// Appends to the buffer, without a limit. The caller must flush it once it is_full().
    void add(std::span<const std::byte> bytes) { buffer_.insert(buffer_.end(), bytes.begin(), bytes.end()); }

    void add(std::string_view text) { add(std::as_bytes(std::span(text))); }

    [[nodiscard]] bool is_full() const noexcept { return buffer_.size() >= piece_bytes_; }

    /// Waits until the client has taken the buffer. Throws errc::unavailable if a piece takes it more than a minute.
    [[nodiscard]] net::task<> flush();

private:
    net::loop& loop_;
    rpc_service& calls_;
    const link_id link_;
    const std::size_t piece_bytes_;
    std::vector<std::byte> buffer_;
};

} // namespace phoenix::replication::detail
