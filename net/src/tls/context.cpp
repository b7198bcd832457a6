#include <phoenix/net/tls/context.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>

#include "tls/engine.hpp"
#include "tls/setup.hpp"

#include <string>
#include <system_error>

namespace phoenix::net {

tls_context::tls_context(const tls_credentials& credentials, const tls_options& options)
    : setup_(std::make_shared<detail::tls_setup>(credentials, options)) {}

void tls_context::replace(const tls_credentials& credentials) {
    setup_ = std::make_shared<detail::tls_setup>(credentials, setup_->options());
    ++generation_;
}

tls_certificate tls_context::certificate() const {
    return detail::describe(*setup_->first_identity().certificate);
}

void tls_context::verify_identity(wall_time when, tls_role role) const {
    detail::tls_engine::verify(*setup_, setup_->first_identity(), role == tls_role::server, when);
}

void tls_context::verify_identity(wall_time when) const {
    verify_identity(when, tls_role::server);
    verify_identity(when, tls_role::client);
}

task<> tls_context::watch(tls_files files, nanoseconds interval) {
    if (interval <= nanoseconds(0)) {
        throw_error(errc::invalid_options, "watching TLS credentials: expected an interval above 0");
    }
    loop& owner = co_await this_loop();
    std::string last_error;
    for (;;) {
        co_await sleep_for(interval);
        try {
            const tls_credentials found = co_await read_credentials(files);
            if (found != setup_->source()) {
                verify_credentials(found, owner.wall_now(), setup_->source());
                replace(found);
                owner.log(log_level::info, "net.tls", "credentials_replaced",
                          "new TLS credentials are in use");
            }
            last_error.clear();
        } catch (const std::system_error& e) {
            if (is_canceled(e.code())) {
                throw;
            }
            if (last_error != e.what()) {
                last_error = e.what();
                owner.log(log_level::error, "net.tls", "credentials_invalid",
                          "the present TLS credentials stay in use: " + last_error);
            }
        }
    }
}

} // namespace phoenix::net
