#include "client.hpp"

#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>

#include <charconv>
#include <cstddef>
#include <optional>
#include <utility>

namespace resp_client {

namespace {

namespace net = phoenix::net;

constexpr std::size_t reply_bytes_max = 1024UL * 1024;
constexpr int depth_max = 4;

/// Rejects a reply that is not RESP. Throws `refusal`, since callers take other errors to mean that the peer is down.
[[noreturn]] void refuse_reply() {
    throw refusal(
        "expected the address at which phoenix-peer serves clients (--resp), found another service");
}

/// Removes one value from the front of `input`. Returns nullopt if the value is incomplete.
[[nodiscard]] std::optional<reply> take_value(std::string_view& input, int depth) {
    if (input.empty()) {
        return std::nullopt;
    }
    const char kind = input.front();
    if (std::string_view("+-:$*").find(kind) == std::string_view::npos || depth > depth_max) {
        refuse_reply();
    }
    const std::size_t end = input.find("\r\n");
    if (end == std::string_view::npos) {
        return std::nullopt;
    }
    const std::string line(input.substr(1, end - 1));
    input.remove_prefix(end + 2);
    if (kind == '-') {
        throw refusal(line);
    }
    if (kind == '+' || kind == ':') {
        return reply{line, {}};
    }
    std::size_t size = 0;
    if (std::from_chars(line.data(), line.data() + line.size(), size).ec != std::errc() ||
        size > reply_bytes_max) {
        refuse_reply();
    }
    reply made;
    if (kind == '$') {
        if (input.size() < size + 2) {
            return std::nullopt;
        }
        made.text = input.substr(0, size);
        input.remove_prefix(size + 2);
        return made;
    }
    while (made.elements.size() < size) {
        std::optional<reply> next = take_value(input, depth + 1);
        if (!next) {
            return std::nullopt;
        }
        made.elements.push_back(std::move(*next));
    }
    return made;
}

[[nodiscard]] net::task<reply> send_request(std::string address, std::vector<std::string> command) {
    net::stream server = co_await net::connect_to(address);
    connection opened(std::move(server));
    co_return co_await opened.ask(std::move(command));
}

[[nodiscard]] net::task<reply> within(net::task<reply> work, std::chrono::seconds timeout) {
    co_return co_await net::with_deadline(std::move(work), timeout);
}

} // namespace

const reply& reply::operator[](std::string_view name) const {
    for (std::size_t at = 0; at + 1 < elements.size(); at += 2) {
        if (elements[at].text == name) {
            return elements[at + 1];
        }
    }
    throw std::runtime_error("expected the field " + std::string(name) + " in the reply");
}

net::task<reply> connection::ask(std::vector<std::string> command) {
    std::string request = "*" + std::to_string(command.size()) + "\r\n";
    for (const std::string& each : command) {
        request += "$" + std::to_string(each.size()) + "\r\n" + each + "\r\n";
    }
    co_await server_.write(request);
    std::string received;
    while (received.size() <= reply_bytes_max) {
        const auto data = co_await server_.read_some();
        if (data.empty()) {
            throw std::runtime_error("the connection was closed: is this the address for clients (--resp)?");
        }
        received.append(reinterpret_cast<const char*>(data.data()), data.size());
        std::string_view input = received;
        std::optional<reply> found = take_value(input, 0);
        if (found) {
            co_return std::move(*found);
        }
    }
    refuse_reply();
}

reply ask(net::loop& here, const std::string& address, const std::vector<std::string>& command,
          std::chrono::seconds timeout) {
    try {
        return here.run(within(send_request(address, command), timeout));
    } catch (const refusal& e) {
        throw refusal(address + ": " + e.what());
    } catch (const std::runtime_error& e) {
        throw std::runtime_error(address + ": " + e.what());
    }
}

} // namespace resp_client
