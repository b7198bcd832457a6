// The server: runs one test at a time for a client.
//
//   test_server tests(here, self, door.local_endpoint(), std::cout);
//   co_await net::serve(door, std::bind_front(&test_server::talk, &tests));
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/tls/context.hpp>

#include <bench/runner/program.hpp>

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <iosfwd>
#include <memory>
#include <string>
#include <utility>

namespace phoenix::bench {

class test_server {
public:
    /// `listens` is the server's address. The server writes a line to `log` at the beginning and the end of each test.
    /// `self` must outlive the server. Without `credentials`, the server refuses tests with TLS.
    test_server(net::loop& here, const program& self, net::endpoint listens, std::ostream& log,
                net::tls_credentials credentials = {}) noexcept
        : loop_(here), program_(self), listens_(std::move(listens)), log_(log),
          credentials_(std::move(credentials)) {}

    /// Handles a connection, which either begins a test, or belongs to the current test.
    [[nodiscard]] net::task<> talk(net::stream peer);

private:
    struct session;

    /// Admits one more connection to the current test. Throws std::runtime_error if `token` is not the token of this
    /// test, or if the test already has all its connections.
    [[nodiscard]] session& accept(const boost::json::value& token);
    /// Waits while the server cleans up after a test. That test's client may have exited already.
    [[nodiscard]] net::task<> until_cleaned_up();
    /// Throws std::runtime_error if the server is busy, the plan is invalid, or the client has another type.
    [[nodiscard]] std::unique_ptr<session> begin(const boost::json::object& request,
                                                 const net::endpoint& client);
    [[nodiscard]] net::task<> run(net::stream* steering, session* now);
    [[nodiscard]] static net::task<> steer(net::scope& children, test_server* self, net::stream* steering,
                                           session* now);
    [[nodiscard]] net::task<> answer(session* now);
    [[nodiscard]] boost::json::object reply_to(const boost::json::object& request, session& now) const;

    net::loop& loop_;
    const program& program_;
    net::endpoint listens_;
    std::ostream& log_;
    net::tls_credentials credentials_;
    session* current_ = nullptr;
    /// Set when a test has ended, and reset when the next one begins.
    net::event idle_;
};

} // namespace phoenix::bench
