// A Redis-compatible server, as the far side of a test.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include "far_side.hpp"

#include <boost/json/object.hpp>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace bench {

/// Describes the server by its reply to INFO: program, kernel and I/O driver, as far as they are known.
[[nodiscard]] boost::json::object describe_redis(std::string_view info);

/// Returns the CPU time in a reply to INFO, in seconds, or nothing if the server does not report it.
[[nodiscard]] std::optional<double> redis_cpu_s(std::string_view info);

class redis_server final : public far_side {
public:
    /// Connects. If the environment variable REDISCLI_AUTH is set, logs in as `user` with that password. An
    /// empty `user` means the default user. Throws std::runtime_error if the server refuses the login.
    [[nodiscard]] static net::task<std::unique_ptr<far_side>> open(net::loop* here, std::string address,
                                                                   std::string user);

    redis_server(net::loop& here, net::stream steering, std::string login) noexcept
        : loop_(here), steering_(std::move(steering)), login_(std::move(login)) {}

    [[nodiscard]] net::task<net::stream> connect() override;
    [[nodiscard]] net::task<std::optional<sample>> take_sample() override;

    [[nodiscard]] net::task<> end() override { co_return; }

    [[nodiscard]] boost::json::object machine() const override { return describe_redis(info_); }

private:
    [[nodiscard]] net::task<> log_in(net::stream* peer) const;
    /// Updates `info_`, which stays empty if the server does not support or allow INFO.
    [[nodiscard]] net::task<> ask_info();

    net::loop& loop_;
    net::stream steering_;
    /// The request for a login; may be empty.
    std::string login_;
    std::string info_;
};

} // namespace bench
