// phoenix-admin export: writes the commands that recreate the keys of a server, for redis-cli --pipe.
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/loop.hpp>

#include "commands.hpp"
#include <tools/resp_client/client.hpp>
#include <tools/resp_client/login_flags.hpp>

#include <algorithm>
#include <chrono>
#include <iostream>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace admin {

namespace {

using namespace resp_client;
namespace net = phoenix::net;

struct export_arguments {
    login_options login;
    std::string address;
    std::string pattern = "*";
};

class key_exporter {
public:
    static constexpr std::chrono::minutes timeout{5};

    key_exporter(connection& server, std::ostream& out) noexcept : server_(server), out_(out) {}

    [[nodiscard]] net::task<exit_code> run(std::string pattern) {
        std::string cursor = "0";
        do {
            queue({"SCAN", cursor, "MATCH", pattern, "COUNT", "1024"});
            const reply found = co_await send();
            const reply& page = found.elements.at(0);
            cursor = page.elements.at(0).text;
            for (std::span<const reply> rest = page.elements.at(1).elements; !rest.empty();) {
                const std::span<const reply> keys = rest.first(std::min(rest.size(), keys_at_once));
                co_await export_keys(keys);
                rest = rest.subspan(keys.size());
            }
        } while (cursor != "0");
        out_.flush();
        check_output();
        std::cerr << "Keys exported: " << exported_ << ", left out: " << left_out_ << '\n';
        co_return left_out_ == 0 ? succeeded : found_problem;
    }

private:
    using words = std::vector<std::string>;

    static constexpr std::size_t keys_at_once = 32;
    static constexpr std::size_t replies_bytes_max = 1024UL * 1024 * 1024;
    /// An HSET or SADD exceeds these limits only if it has a single element.
    static constexpr std::size_t piece_bytes_max = 256UL * 1024;
    static constexpr std::size_t piece_words_max = 512;

    void queue(std::initializer_list<std::string_view> command) {
        queued_.emplace_back(command.begin(), command.end());
    }

    [[nodiscard]] net::task<reply> send() {
        const std::vector<words> commands = std::exchange(queued_, {});
        co_return co_await net::with_deadline(server_.ask_all(commands, replies_bytes_max), timeout);
    }

    [[nodiscard]] net::task<> export_keys(std::span<const reply> keys) {
        for (const reply& key : keys) {
            queue({"TYPE", key.text});
            queue({"MGET", key.text}); // unlike GET, it accepts keys of all types
            queue({"PEXPIRETIME", key.text});
        }
        const reply found = co_await send();
        for (std::size_t index = 0; index < keys.size(); ++index) {
            const std::string& key = keys[index].text;
            const std::string& type = found.elements.at(3 * index).text;
            const reply& value = found.elements.at(3 * index + 1).elements.at(0);
            const std::string& deadline = found.elements.at(3 * index + 2).text;
            if (deadline == "-2") {
                continue; // the key is gone
            }
            if (!value.is_null) {
                export_string(key, value.text, deadline);
            } else if (type == "hash" || type == "set") {
                const bool is_hash = type == "hash";
                co_await export_collection(key, is_hash, deadline);
            } else if (type != "string" && type != "none") {
                ++left_out_;
                std::cerr << "Left out the " << printable(type) << " '" << printable(key) << "'\n";
            }
        }
    }

    void export_string(const std::string& key, const std::string& value, const std::string& deadline) {
        write(deadline == "-1" ? words{"SET", key, value} : words{"SET", key, value, "PXAT", deadline});
        ++exported_;
    }

    [[nodiscard]] net::task<> export_collection(std::string key, bool is_hash, std::string deadline) {
        write({"DEL", key});
        std::string cursor = "0";
        do {
            queue({is_hash ? "HSCAN" : "SSCAN", key, cursor, "COUNT", "256"});
            const reply found = co_await send();
            const reply& page = found.elements.at(0);
            cursor = page.elements.at(0).text;
            write_pieces(key, is_hash, page.elements.at(1).elements);
        } while (cursor != "0");
        // This comes last. If the deadline has passed, a later piece would create the key again, without a deadline.
        if (deadline != "-1") {
            write({"PEXPIREAT", key, deadline});
        }
        ++exported_;
    }

    void write_pieces(const std::string& key, bool is_hash, const std::vector<reply>& elements) {
        for (std::size_t at = 0; at < elements.size();) {
            words piece{is_hash ? "HSET" : "SADD", key};
            for (std::size_t bytes = 0; at < elements.size() && piece.size() < piece_words_max;) {
                bytes += elements[at].text.size() + (is_hash ? elements.at(at + 1).text.size() : 0);
                if (bytes > piece_bytes_max && piece.size() > 2) {
                    break;
                }
                piece.push_back(elements[at++].text);
                if (is_hash) {
                    piece.push_back(elements[at++].text);
                }
            }
            write(piece);
        }
    }

    void write(const words& command) {
        out_ << encode_request(command);
        check_output();
    }

    void check_output() const {
        if (!out_) {
            throw std::runtime_error("cannot write to standard output: the export is incomplete");
        }
    }

    connection& server_;
    std::ostream& out_;
    std::vector<words> queued_;
    std::size_t exported_ = 0;
    std::size_t left_out_ = 0;
};

net::task<exit_code> export_server(export_arguments options) {
    const connector login = co_await connector::make(options.login);
    connection server = co_await net::with_deadline(login.connect(options.address), key_exporter::timeout);
    key_exporter exporter(server, std::cout);
    co_return co_await exporter.run(options.pattern);
}

} // namespace

action define_export(CLI::App& command) {
    command.description("Write the commands that recreate all keys, for redis-cli --pipe");
    command.footer("Exit status: 0 on success; 1 if keys of unsupported types were left out; 2 on errors.");
    const auto options = std::make_shared<export_arguments>();
    command
        .add_option("ADDRESS", options->address,
                    "The HOST:PORT or unix:PATH at which a peer, Redis 7 or Valkey serves clients")
        ->required();
    command.add_option("--pattern", options->pattern, "Only the keys that match, as in SCAN")
        ->capture_default_str();
    add_login_flags(command, options->login);
    return [options] {
        if (!is_address(options->address)) {
            throw std::runtime_error("ADDRESS: expected HOST:PORT, [IPV6]:PORT or unix:PATH");
        }
        net::loop here({.log = {.level = net::log_level::off}});
        return here.run(export_server(*options));
    };
}

} // namespace admin
