// A descriptor of the simulated driver.
#pragma once

#include <phoenix/net/core/frame_pool.hpp>
#include <phoenix/net/op.hpp>

#include <cstdint>

namespace phoenix::net::sim {

class sim_handle : public handle, public detail::pooled {
public:
    enum class kind : std::uint8_t { stream, listener, file };

    const kind what;
    /// True if closing the handle drops unsent data and resets the connection.
    bool resets = false;

protected:
    explicit sim_handle(kind what) noexcept : what(what) {}

    ~sim_handle() = default;
};

} // namespace phoenix::net::sim
