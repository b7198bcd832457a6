#include <resp/config/access_flags.hpp>

#include <phoenix/net/parse_number.hpp>
#include <phoenix/replication/detail/secret_file.hpp>

#include <resp/protocol/glob.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <filesystem>
#include <optional>
#include <set>
#include <sstream>
#include <stdexcept>
#include <system_error>

namespace resp {

namespace {

constexpr std::size_t credentials_bytes_max = 16UL * 1024 * 1024;

/// Returns an empty text if the flag was not given.
[[nodiscard]] std::string read_pem(replication::flag_set& flags, const std::string& flag,
                                   const std::string& path) {
    if (!flags.is_given(flag)) {
        return {};
    }
    std::string text = replication::detail::read_flag_file(flag, path, credentials_bytes_max);
    if (text.empty()) {
        throw std::runtime_error(flag + ": expected a text in the PEM format, found nothing in " + path);
    }
    return text;
}

[[nodiscard]] std::optional<std::uint32_t> try_parse_octal(const std::string& text) {
    std::uint32_t value = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, 8);
    return error == std::errc() && end == text.data() + text.size() ? std::optional(value) : std::nullopt;
}

[[nodiscard]] net::tls_version oldest_version_in(const std::string& protocols) {
    std::istringstream words(lower_case(protocols));
    std::set<std::string> given;
    for (std::string word; words >> word;) {
        given.insert(word);
    }
    const bool has_older = given.erase("tlsv1.2") > 0;
    if (given.erase("tlsv1.3") == 0 || !given.empty()) {
        throw std::runtime_error("--tls-protocols: expected 'TLSv1.3' or 'TLSv1.2 TLSv1.3', found '" +
                                 protocols + "'");
    }
    return has_older ? net::tls_version::v1_2 : net::tls_version::v1_3;
}

[[nodiscard]] std::chrono::milliseconds in_milliseconds(double seconds) {
    return std::chrono::round<std::chrono::milliseconds>(std::chrono::duration<double>(seconds));
}

/// An empty password is most likely a variable that was not set. A longer one would not fit into AUTH.
void check_password(std::string_view flag, const std::string& password) {
    if (password.empty() || password.size() > anonymous_request_limits.bulk_bytes_max ||
        password.contains('\n')) {
        throw std::runtime_error(fmt::format("{}: expected a password of one line, with 1 to {} bytes", flag,
                                             anonymous_request_limits.bulk_bytes_max));
    }
}

/// Returns one password, or the two of a rotation. More lines suggest that this is the wrong file, whose lines must not
/// all become passwords.
[[nodiscard]] std::vector<std::string> read_passwords(const std::string& flag, const std::string& path) {
    constexpr std::size_t passwords_max = 2;
    const std::size_t bytes_max = passwords_max * (anonymous_request_limits.bulk_bytes_max + 2);
    std::string text = replication::detail::read_flag_file(flag, path, bytes_max);
    text.erase(text.find_last_not_of("\r\n") + 1);
    std::istringstream lines(text + '\n');
    std::vector<std::string> passwords;
    for (std::string line; std::getline(lines, line);) {
        if (line.ends_with('\r')) {
            line.pop_back();
        }
        check_password(flag, line);
        passwords.push_back(line);
    }
    if (passwords.size() > passwords_max) {
        throw std::runtime_error(fmt::format("{}: expected one or two passwords, found {} lines in {}", flag,
                                             passwords.size(), path));
    }
    // base64 and openssl wrap their output at these columns. The short end of one password must not become another.
    constexpr std::size_t unguessable_bytes = 16;
    if (const std::size_t first = passwords.front().size();
        (first == 64 || first == 76) && passwords.back().size() < unguessable_bytes) {
        throw std::runtime_error(
            fmt::format("{}: {} looks like one password that was wrapped: join its lines, or put "
                        "the shorter password first",
                        flag, path));
    }
    return passwords;
}

[[nodiscard]] std::string first_port_of(const std::vector<net::endpoint>& addresses) {
    return std::to_string(addresses.empty() ? 0 : addresses.front().port());
}

} // namespace

void access_flags::add_to(replication::flag_set& flags) {
    flags.add("--requirepass-file", password_file_,
              "A file with the password of clients; during a rotation, with a second one on the next line");
    flags.begin_group("Access of clients");
    // Configuration files are often shared, and their permissions are not checked.
    flags
        .add("--requirepass", password_,
             "That password itself, for experiments: all users of the machine can see it. Not allowed in "
             "--config")
        .command_line_only();
    flags.add_choice("--protected-mode", is_protected_,
                     "Without a password, accept clients only over loopback and Unix sockets",
                     {{"yes", true}, {"no", false}});
    flags.add("--unixsocket", unix_socket_, "The path of a Unix socket at which clients can connect");
    flags
        .add("--unixsocketperm", unix_permissions_,
             "The permissions of that socket, in octal; 0 leaves them to the umask")
        .accepts_integer()
        .needs("--unixsocket");

    flags.begin_group("TLS for clients");
    flags
        .add("--tls-port", tls_ports_,
             "[ADDRESS:]PORT at which clients can connect with TLS; may be repeated. Without an address, "
             "uses those of "
             "--resp")
        .accepts_integer();
    flags.add("--tls-cert-file", certificate_file_, "The certificate that clients see, followed by its chain")
        .needs("--tls-port");
    flags.add("--tls-key-file", key_file_, "The private key of that certificate").needs("--tls-port");
    flags.add("--tls-ca-cert-file", authority_file_, "The authorities that issue the certificates of clients")
        .needs("--tls-port");
    flags.add("--tls-crl-file", revocation_file_, "The revocation lists of these authorities")
        .needs("--tls-port");
    flags.add_choice("--tls-auth-clients", client_certificates_, "Whether clients need a certificate",
                     {{"yes", "yes"}, {"no", "no"}, {"optional", "optional"}});
    flags.add("--tls-protocols", protocols_, "TLSv1.3, or 'TLSv1.2 TLSv1.3'");
    flags.add("--tls-reload-interval", reload_seconds_,
              "Seconds between two checks of the TLS files for changes", 0.01, 3600);
    flags.add("--tls-handshake-timeout", handshake_seconds_,
              "Seconds within which a client must complete its handshake", 0.01, 3600);
    flags.add("--tls-max-handshakes", handshakes_max_,
              "Maximum number of handshakes in progress; a further one evicts a slow one, or is refused", 1,
              1'000'000);
}

void access_flags::apply(replication::flag_set& flags, peer_options& made) const {
    apply_addresses(flags, made.ports);
    apply_tls(flags, made);
    apply_passwords(flags, made);
    made.access.is_protected = is_protected_;
    made.access.settings = {{"port", first_port_of(made.ports.plain)},
                            {"tls-auth-clients", client_certificates_},
                            {"tls-ca-cert-file", authority_file_},
                            {"tls-cert-file", certificate_file_},
                            {"tls-crl-file", revocation_file_},
                            {"tls-key-file", key_file_},
                            {"tls-port", first_port_of(made.ports.tls)},
                            {"tls-protocols", protocols_},
                            {"unixsocket", unix_socket_},
                            {"unixsocketperm", unix_permissions_}};
}

void access_flags::apply_addresses(replication::flag_set& flags, port_options& ports) const {
    for (const std::string& text : tls_ports_) {
        const std::size_t before = ports.tls.size();
        const std::optional<std::uint16_t> port = net::try_parse_number<std::uint16_t>(text);
        if (port == 0) {
            continue; // as in Redis, this means "no TLS"
        }
        if (const std::optional<net::endpoint> address = net::endpoint::try_parse(text)) {
            ports.tls.push_back(*address);
        }
        for (const net::endpoint& each : ports.plain) {
            if (port && each.is_ip() && !std::ranges::contains(ports.tls, each.with_port(*port))) {
                ports.tls.push_back(each.with_port(*port));
            }
        }
        if (ports.tls.size() == before) {
            throw std::runtime_error(
                "--tls-port: expected a further port such as 6380 or 10.0.0.1:6380, found " + text);
        }
    }
    if (flags.is_given("--unixsocket")) {
        // An abstract socket has no permissions.
        if (unix_socket_.empty() || unix_socket_.starts_with('@') ||
            unix_socket_.size() > net::endpoint::max_unix_name_bytes) {
            throw std::runtime_error(fmt::format("--unixsocket: expected a path of 1 to {} bytes, found {}",
                                                 net::endpoint::max_unix_name_bytes, unix_socket_));
        }
        std::error_code ignored;
        const std::filesystem::file_status found = std::filesystem::symlink_status(unix_socket_, ignored);
        if (std::filesystem::exists(found) && !std::filesystem::is_socket(found)) {
            throw std::runtime_error(
                "--unixsocket: expected a free path or a socket, found another file at " + unix_socket_);
        }
        const std::optional<std::uint32_t> permissions = try_parse_octal(unix_permissions_);
        if (!permissions || *permissions > 0777) {
            throw std::runtime_error("--unixsocketperm: expected an octal number up to 777, found " +
                                     unix_permissions_);
        }
        ports.unix_socket = net::endpoint::unix_path(unix_socket_);
        ports.unix_permissions = *permissions != 0 ? permissions : std::nullopt;
    }
    // An operator who asks for TLS or a Unix socket does not expect an open port beside it.
    if (!flags.is_given("--resp") && (!ports.tls.empty() || ports.unix_socket)) {
        ports.plain.clear();
    }
}

void access_flags::apply_tls(replication::flag_set& flags, peer_options& made) const {
    port_options& ports = made.ports;
    if (ports.tls.empty()) {
        return;
    }
    if (certificate_file_.empty() || key_file_.empty()) {
        throw std::runtime_error("--tls-port: expected --tls-cert-file and --tls-key-file, too");
    }
    if (authority_file_.empty() && client_certificates_ != "no") {
        throw std::runtime_error("--tls-port: expected --tls-ca-cert-file, or --tls-auth-clients no");
    }
    if (!revocation_file_.empty() && client_certificates_ == "no") {
        throw std::runtime_error("--tls-crl-file: expected --tls-auth-clients yes or optional, found no");
    }
    using certificates = net::tls_client_certificates;
    ports.handshakes.client_certificates = client_certificates_ == "yes"  ? certificates::required
                                           : client_certificates_ == "no" ? certificates::ignored
                                                                          : certificates::optional;
    ports.handshakes.oldest_version = oldest_version_in(protocols_);
    ports.handshakes.handshake_timeout = in_milliseconds(handshake_seconds_);
    ports.reload_interval = in_milliseconds(reload_seconds_);
    made.clients.handshakes_max = handshakes_max_;
    ports.files = {{{certificate_file_, key_file_}}, authority_file_, revocation_file_};
    net::tls_identity& identity = ports.credentials.identities.emplace_back();
    identity.certificates = read_pem(flags, "--tls-cert-file", certificate_file_);
    identity.key = read_pem(flags, "--tls-key-file", key_file_);
    ports.credentials.authorities = read_pem(flags, "--tls-ca-cert-file", authority_file_);
    ports.credentials.revocations = read_pem(flags, "--tls-crl-file", revocation_file_);
    try {
        const net::tls_context checked(ports.credentials, ports.handshakes);
    } catch (const std::system_error& e) {
        throw std::runtime_error(std::string("the files for --tls-port: ") + e.what());
    }
    try {
        net::verify_credentials(ports.credentials, std::chrono::system_clock::now());
    } catch (const std::system_error& e) {
        const std::string message = std::string("the files for --tls-port: ") + e.what();
        if (flags.is_given("--check-config")) {
            throw std::runtime_error(message);
        }
        // The node can still serve its peers and its other ports.
        flags.add_notice({net::log_level::error, "credentials_invalid", message});
    }
    flags.warn_if_exposed(key_file_);
}

void access_flags::apply_passwords(replication::flag_set& flags, peer_options& made) const {
    if (flags.is_given("--requirepass") && flags.is_given("--requirepass-file")) {
        throw std::runtime_error("expected only one of --requirepass and --requirepass-file");
    }
    if (flags.is_given("--requirepass")) {
        check_password("--requirepass", password_);
        made.access.passwords = {password_};
    } else if (flags.is_given("--requirepass-file")) {
        made.access.passwords = read_passwords("--requirepass-file", password_file_);
        flags.warn_if_exposed(password_file_);
        if (made.access.passwords.size() > 1) {
            // The second line may also be the short end of one long password that base64 has wrapped.
            flags.add_notice({net::log_level::warning, "two_passwords",
                              password_file_ +
                                  " has two lines, and each is accepted as a password: remove the "
                                  "old one once all clients use the new one"});
        }
    }
}

} // namespace resp
