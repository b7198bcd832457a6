#include <phoenix/net/connect.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/result.hpp>

#include "kernel/look_up.hpp"
#include "kernel/op_awaiter.hpp"
#include "kernel/require_option.hpp"
#include "kernel/socket.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <optional>
#include <string_view>
#include <utility>

namespace phoenix::net {

task<stream> connect(endpoint peer, stream_options options) {
    options.validate();
    if (options.source && options.source->family() != peer.family()) {
        detail::refuse_option("stream_options", "source", options.source->to_string(),
                              "an address of the same family as " + peer.to_string());
    }
    loop& here = co_await this_loop();
    handle& connection = here.backend().open_stream(peer, options);
    detail::op_awaiter<connect_op> connecting(peer);
    connecting.target = &connection;
    const int result = co_await connecting;
    if (result < 0) {
        here.backend().release(connection, false);
        const std::error_code error = detail::result_error(result);
        const char* const hint = result == -ENOENT ? ", whose server must be started first"
                                                   : detail::hint_at_interface(peer, error);
        co_return detail::failure(error, "connect to " + peer.to_string() + hint);
    }
    co_return stream(here, connection, options);
}

task<std::vector<endpoint>> resolve(std::string host, std::uint16_t port) {
    detail::check_host_name(host);
    detail::op_awaiter<resolve_op> resolving(host, port);
    const int result = co_await resolving;
    if (result != 0) {
        co_return detail::lookup_failure(host, result);
    }
    co_return std::move(resolving.endpoints);
}

host_and_port host_and_port::parse(std::string_view text) {
    const auto refuse = [&](const char* expected) {
        throw_error(errc::invalid_endpoint, fmt::format("\"{}\": expected {}", text, expected));
    };
    const std::size_t colon = text.rfind(':');
    if (colon == std::string_view::npos || colon == 0) {
        refuse("HOST:PORT");
    }
    std::string_view host = text.substr(0, colon);
    const std::string_view port = text.substr(colon + 1);
    if (host.starts_with('[') && host.ends_with(']') && host.size() > 2) {
        host = host.substr(1, host.size() - 2);
    } else if (host.contains(':')) {
        refuse("an IPv6 address in brackets, as in [::1]:7000");
    }
    host_and_port found{std::string(host), 0};
    const auto [end, error] = std::from_chars(port.data(), port.data() + port.size(), found.port);
    if (error != std::errc() || end != port.data() + port.size()) {
        refuse("a port from 0 to 65535 after the last colon");
    }
    return found;
}

namespace {

/// Returns the addresses of a service's targets. Throws only if no target has an address.
task<std::vector<endpoint>> resolve_targets(std::string service) {
    const auto records = co_await as_result(resolve_service(service));
    if (!records) {
        co_return detail::failure_of(records);
    }
    if (records->empty()) {
        co_return detail::failure(errc::host_not_found,
                                  "resolve " + service + ": the domain does not offer this service");
    }
    std::vector<endpoint> all;
    std::optional<detail::failure> failure;
    for (const service_record& each : *records) {
        const auto found = co_await as_result(resolve(each.target, each.port));
        if (found) {
            all.insert(all.end(), found->begin(), found->end());
        } else if (is_canceled(found.error())) {
            co_return detail::failure_of(found);
        } else if (!failure || found.error() != errc::host_not_found) {
            // Prefers an error that is worth a retry.
            failure = detail::failure_of(found);
        }
    }
    if (all.empty() && failure) {
        co_return std::move(*failure);
    }
    co_return all;
}

} // namespace

task<std::vector<endpoint>> resolve_address(std::string text) {
    if (const auto address = endpoint::try_parse(text)) {
        co_return std::vector<endpoint>(1, *address);
    }
    if (text.starts_with('[') && text.contains('%')) {
        // Probably an IPv6 address with an unknown interface. DNS cannot help, so let parse() throw its error.
        co_return std::vector<endpoint>(1, endpoint::parse(text));
    }
    if (is_service_name(text)) {
        co_return co_await detail::pass_on(resolve_targets(std::move(text)));
    }
    const host_and_port wanted = host_and_port::parse(text);
    co_return co_await detail::pass_on(resolve(wanted.host, wanted.port));
}

namespace {

task<stream> connect_to_one_of(task<std::vector<endpoint>> resolving, std::string name,
                               stream_options options, nanoseconds per_address) {
    options.validate();
    auto resolved = co_await as_result(std::move(resolving));
    if (!resolved) {
        co_return detail::failure_of(resolved);
    }
    std::vector<endpoint>& addresses = *resolved;
    const auto is_unreachable = [&options](const endpoint& each) {
        return options.source && options.source->family() != each.family();
    };
    // If no address fits the source address, connect() explains the mismatch.
    if (!std::ranges::all_of(addresses, is_unreachable)) {
        std::erase_if(addresses, is_unreachable);
    }
    for (const endpoint& address : addresses) {
        if (&address == &addresses.back()) {
            co_return co_await detail::pass_on(connect(address, options));
        }
        auto connected = co_await as_result(with_deadline(connect(address, options), per_address));
        if (connected) {
            co_return *std::move(connected);
        }
        if (is_canceled(connected.error())) {
            co_return detail::failure_of(connected);
        }
    }
    co_return detail::failure(errc::host_not_found, "resolve " + name + ": found no IPv4 or IPv6 address");
}

} // namespace

task<stream> connect_to_host(std::string host, std::uint16_t port, stream_options options,
                             nanoseconds per_address) {
    task<std::vector<endpoint>> resolving = resolve(host, port);
    return connect_to_one_of(std::move(resolving), std::move(host), options, per_address);
}

task<stream> connect_to(std::string text, stream_options options, nanoseconds per_address) {
    task<std::vector<endpoint>> resolving = resolve_address(text);
    return connect_to_one_of(std::move(resolving), std::move(text), options, per_address);
}

} // namespace phoenix::net
