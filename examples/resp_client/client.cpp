#include "client.hpp"

#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>

#include <charconv>
#include <cstddef>
#include <cstdlib>
#include <fstream>
#include <optional>
#include <span>
#include <system_error>
#include <utility>

namespace resp_client {

namespace {

namespace net = phoenix::net;

constexpr std::size_t reply_bytes_max = 1024UL * 1024;
constexpr int depth_max = 4;

/// Rejects a reply that is not RESP. Throws `refusal`, since callers take other errors to mean that the peer is down.
[[noreturn]] void refuse_reply() {
    throw refusal("expected the address at which phoenix-peer serves clients (--resp), found another "
                  "service, or one that needs --tls");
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

/// Call this in a catch block. Turns a refused certificate or version into a `refusal`: such a peer is not down.
[[noreturn]] void rethrow_as_refusal(const std::system_error& e) {
    if (e.code().category() == net::tls_category() && net::retry_advice(e.code()) == net::retry::never) {
        throw refusal(e.what());
    }
    throw;
}

[[nodiscard]] std::string read_password(const std::string& path) {
    if (path.empty()) {
        const char* const inherited = std::getenv("REDISCLI_AUTH");
        return inherited != nullptr ? inherited : "";
    }
    std::string password;
    std::ifstream file(path);
    std::getline(file, password);
    if (password.ends_with('\r')) {
        password.pop_back();
    }
    if (password.empty()) {
        throw std::runtime_error(
            "--password-file: expected a readable file with a password in its first line: " + path);
    }
    return password;
}

[[nodiscard]] net::task<reply> send_request(const connector* peers, std::string address,
                                            std::vector<std::string> command) {
    connection opened = co_await peers->connect(address);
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
        std::span<const std::byte> data;
        try {
            data = co_await server_.read_some();
        } catch (const std::system_error& e) {
            rethrow_as_refusal(e);
        }
        if (data.empty()) {
            throw std::runtime_error("the connection was closed: is this the address for clients (--resp), "
                                     "and does it need --tls?");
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

connector::connector(net::loop& here, login_options options)
    : loop_(here), options_(std::move(options)), password_(read_password(options_.password_file)) {
    if (password_.empty() && options_.user != "default") {
        throw std::runtime_error(
            "--user: expected a password in --password-file or in the variable REDISCLI_AUTH");
    }
    if (!options_.uses_tls) {
        if (!(options_.authority_file + options_.certificate_file + options_.key_file + options_.server_name)
                 .empty()) {
            throw std::runtime_error("expected --tls beside --cacert, --cert, --key and --sni");
        }
        return;
    }
    if (options_.authority_file.empty() || options_.certificate_file.empty() != options_.key_file.empty()) {
        throw std::runtime_error("--tls: expected --cacert, and either both or none of --cert and --key");
    }
    net::tls_files files;
    files.authorities = options_.authority_file;
    if (!options_.key_file.empty()) {
        files.identities.push_back({options_.certificate_file, options_.key_file});
    }
    tls_.emplace(here.run(net::read_credentials(files)));
}

net::task<connection> connector::connect(std::string address) const {
    net::stream socket = co_await net::connect_to(address);
    std::optional<connection> made;
    if (tls_) {
        const std::string name =
            options_.server_name.empty() ? net::host_and_port::parse(address).host : options_.server_name;
        try {
            net::tls_stream secure = co_await net::tls_stream::connect(std::move(socket), *tls_, name);
            made.emplace(resp::client_stream(std::move(secure)));
        } catch (const std::system_error& e) {
            rethrow_as_refusal(e);
        }
    } else {
        made.emplace(resp::client_stream(std::move(socket)));
    }
    if (!password_.empty()) {
        const std::vector<std::string> auth{"AUTH", options_.user, password_};
        co_await made->ask(auth);
    }
    co_return std::move(*made);
}

reply connector::ask(const std::string& address, const std::vector<std::string>& command,
                     std::chrono::seconds timeout) const {
    try {
        return loop_.run(within(send_request(this, address, command), timeout));
    } catch (const refusal& e) {
        throw refusal(address + ": " + e.what());
    } catch (const std::runtime_error& e) {
        throw std::runtime_error(address + ": " + e.what());
    }
}

} // namespace resp_client
