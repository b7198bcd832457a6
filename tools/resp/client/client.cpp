#include "client.hpp"

#include <phoenix/net/connect.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/parse_number.hpp>

#include <fmt/format.h>

#include <algorithm>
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

constexpr std::size_t depth_max = 4;
/// A parser that only counts truncates longer lines. Only the text of an error can be that long.
constexpr std::size_t line_max = 256;
/// Redis refuses longer strings and larger arrays.
constexpr std::uint64_t length_max = std::uint64_t{1} << 32;

[[nodiscard]] bool starts_value(std::string_view line) noexcept {
    return line.find_first_of("+-:$*") == 0;
}

/// Rejects a reply that is not RESP.
[[noreturn]] void refuse_reply() {
    throw refusal("expected the address at which a server accepts Redis clients (--resp), found another "
                  "service, or one that needs --tls");
}

[[noreturn]] void refuse_closed_connection() {
    throw refusal(
        "the server has closed the connection without a reply: check the port, and whether it needs --tls");
}

/// Call this in a catch block, after a server has accepted a connection. That server is not down.
[[noreturn]] void rethrow_as_refusal(const std::system_error& e) {
    if (net::is_canceled(e.code())) {
        throw;
    }
    if (e.code() == std::errc::connection_reset || e.code() == std::errc::broken_pipe) {
        refuse_closed_connection();
    }
    throw refusal(e.what());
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

/// Returns the files for TLS, or nothing if `options` do not ask for it.
[[nodiscard]] std::optional<net::tls_files> tls_files_of(const login_options& options) {
    if (!options.uses_tls) {
        if (!(options.authority_file + options.certificate_file + options.key_file + options.server_name)
                 .empty()) {
            throw std::runtime_error("expected --tls beside --cacert, --cert, --key and --sni");
        }
        return std::nullopt;
    }
    if (options.authority_file.empty() || options.certificate_file.empty() != options.key_file.empty()) {
        throw std::runtime_error("--tls: expected --cacert, and either both or none of --cert and --key");
    }
    net::tls_files files;
    files.authorities = options.authority_file;
    if (!options.key_file.empty()) {
        files.identities.push_back({options.certificate_file, options.key_file});
    }
    return files;
}

} // namespace

const reply& reply::operator[](std::string_view name) const {
    for (std::size_t at = 0; at + 1 < elements.size(); at += 2) {
        if (elements[at].text == name) {
            return elements[at + 1];
        }
    }
    throw std::runtime_error(fmt::format("expected the field {} in the reply", name));
}

std::string printable(std::string_view text) {
    std::string made(text);
    std::ranges::replace_if(made, [](char each) { return each < ' ' || each > '~'; }, '?');
    return made;
}

std::string encode_request(std::span<const std::string> words) {
    std::string request = fmt::format("*{}\r\n", words.size());
    for (const std::string& each : words) {
        request += fmt::format("${}\r\n{}\r\n", each.size(), each);
    }
    return request;
}

std::uint64_t reply_parser::count(std::span<const std::byte> received) {
    const std::uint64_t missing_before = missing_;
    std::string_view rest(reinterpret_cast<const char*>(received.data()), received.size());
    while (!rest.empty()) {
        if (string_left_ > 0) {
            if (kept_ != nullptr && string_left_ > 2) {
                kept_->text += rest.substr(0, string_left_ - 2);
            }
            const std::size_t part = std::min<std::uint64_t>(string_left_, rest.size());
            rest.remove_prefix(part);
            string_left_ -= part;
            if (string_left_ == 0) {
                end_value();
            }
            continue;
        }
        const std::size_t end = std::min(rest.find('\n'), rest.size());
        line_.append(rest.substr(0, kept_ != nullptr ? end : std::min(end, line_max - line_.size())));
        if (kept_ != nullptr && !starts_value(line_)) {
            refuse_reply(); // another service may never end the line
        }
        if (end == rest.size()) {
            break;
        }
        rest.remove_prefix(end + 1);
        read_line();
        line_.clear();
    }
    return missing_before - missing_;
}

void reply_parser::read_line() {
    if (line_.ends_with('\r')) {
        line_.pop_back();
    }
    if (line_.starts_with('-')) {
        throw error_reply(printable(line_.substr(1)));
    }
    const bool is_string = line_.starts_with('$') && line_ != "$-1";
    const bool is_array = line_.starts_with('*') && line_ != "*-1";
    const std::optional<std::uint64_t> length =
        is_string || is_array ? net::try_parse_number<std::uint64_t>(std::string_view(line_).substr(1)) : 0;
    if (!starts_value(line_) || !length || *length > (kept_ != nullptr ? reply_bytes_max : length_max)) {
        throw refusal("expected a reply of a Redis server, found '" + printable(line_.substr(0, line_max)) +
                      "'");
    }
    if (values_left_ == 0) {
        if (missing_ == 0) {
            throw refusal("expected one reply for each request, found '" + printable(line_) +
                          "' after the last one");
        }
        values_left_ = 1;
    }
    if (kept_ != nullptr) {
        keep_value(is_array ? *length : 0);
    }
    if (is_string) {
        string_left_ = *length + 2;
        return;
    }
    values_left_ += *length;
    end_value();
}

void reply_parser::keep_value(std::uint64_t elements) {
    while (!open_arrays_.empty() &&
           open_arrays_.back().first->elements.size() == open_arrays_.back().second) {
        open_arrays_.pop_back();
    }
    if (open_arrays_.size() > depth_max) {
        refuse_reply();
    }
    if (!open_arrays_.empty()) {
        kept_ = &open_arrays_.back().first->elements.emplace_back();
    }
    kept_->is_null = line_ == "$-1" || line_ == "*-1";
    if (elements > 0) {
        open_arrays_.emplace_back(kept_, elements);
    } else if (line_.starts_with('+') || line_.starts_with(':')) {
        kept_->text = line_.substr(1);
    }
}

void reply_parser::end_value() {
    if (--values_left_ == 0) {
        --missing_;
    }
}

net::task<reply> connection::ask(std::vector<std::string> command) {
    try {
        co_return co_await exchange(encode_request(command));
    } catch (const std::system_error& e) {
        if (has_replied_) {
            throw;
        }
        rethrow_as_refusal(e);
    }
}

net::task<reply> connection::exchange(std::string request) {
    co_await server_.write(request);
    reply found;
    reply_parser parser(&found);
    parser.expect(1);
    for (std::size_t received = 0; received <= reply_bytes_max;) {
        const std::span<const std::byte> data = co_await server_.read_some();
        if (data.empty() && has_replied_) {
            throw std::runtime_error("the server has closed the connection");
        }
        if (data.empty()) {
            refuse_closed_connection();
        }
        has_replied_ = true;
        received += data.size();
        if (parser.count(data) == 1) {
            co_return found;
        }
    }
    refuse_reply();
}

connector::connector(login_options options)
    : options_(std::move(options)), password_(read_password(options_.password_file)) {}

net::task<connector> connector::make(login_options options) {
    connector made(std::move(options));
    if (const std::optional<net::tls_files> files = tls_files_of(made.options_)) {
        const net::tls_credentials credentials = co_await net::read_credentials(*files);
        // RESP itself shows whether a reply is complete.
        const net::tls_options lenient{.requires_close_notify = false};
        made.tls_ = std::make_unique<net::tls_context>(credentials, lenient);
    }
    co_return made;
}

net::task<connection> connector::log_in(net::stream socket, std::string address) const {
    std::optional<connection> made;
    if (tls_) {
        if (options_.server_name.empty() && socket.local_endpoint().is_unix()) {
            throw refusal("a peer's Unix socket has no TLS: omit --tls, or name another server with --sni");
        }
        const std::string name =
            options_.server_name.empty() ? net::host_and_port::parse(address).host : options_.server_name;
        try {
            net::tls_stream secure = co_await net::tls_stream::connect(std::move(socket), *tls_, name);
            made.emplace(std::move(secure));
        } catch (const std::system_error& e) {
            rethrow_as_refusal(e);
        }
    } else {
        made.emplace(std::move(socket));
    }
    if (!password_.empty()) {
        std::vector<std::string> auth{"AUTH", password_};
        co_await made->ask(std::move(auth));
    }
    co_return std::move(*made);
}

} // namespace resp_client
