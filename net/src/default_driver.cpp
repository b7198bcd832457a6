#include <phoenix/config.hpp>
#include <phoenix/net/detail/asio/reactor.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#if PHOENIX_HAS_URING
#endif

#include <string>
#include <system_error>

namespace phoenix::net {

std::unique_ptr<driver> make_default_driver(const loop_options& options, logger& log) {
    if (options.driver == driver_kind::asio) {
        return detail::make_private_asio_driver();
    }
#if PHOENIX_HAS_URING
    try {
        return make_uring_driver(options);
    } catch (const std::system_error& refused) {
        if (options.driver == driver_kind::uring) {
            throw;
        }
        log.log(log_level::warning, "net.loop", "driver_fallback", monotonic_time(),
                std::string("using Asio (epoll) instead of io_uring: ") + refused.what());
    }
#else
    if (options.driver == driver_kind::uring) {
        throw_error(errc::not_supported,
                    "this build of Phoenix has no io_uring driver: configure with PHOENIX_URING=ON");
    }
    static_cast<void>(log);
#endif
    return detail::make_private_asio_driver();
}

} // namespace phoenix::net
