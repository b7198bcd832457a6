// Feeds the RESP server with arbitrary bytes, executes the commands, and checks the replies.
//
// An input is one byte followed by a stream of requests. The byte determines how the stream is cut into pieces. The
// parser must find the same requests in the pieces as in the whole stream. Except for WAIT, HTTP and empty requests,
// each request must get one valid reply in the client's protocol version. In the end, all states must survive a round
// trip, and the key count must be right. At exit, the target prints how often each command succeeded and failed.
#include <phoenix/crdt/laws.hpp>

#include <resp/commands/command.hpp>
#include <resp/commands/executor.hpp>

#include <cstdint>
#include <cstdio>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace {

using namespace resp;

void expect(bool holds) {
    if (!holds) {
        __builtin_trap();
    }
}

struct tally {
    ~tally() {
        for (const auto& [name, each] : counts) {
            std::fprintf(stderr, "%-15s %10llu done %10llu refused\n", name.c_str(),
                         static_cast<unsigned long long>(each.done),
                         static_cast<unsigned long long>(each.refused));
        }
    }

    struct count {
        std::uint64_t done = 0;
        std::uint64_t refused = 0;
    };

    std::map<std::string, count, std::less<>> counts;
};

tally counted;

struct no_cluster final : cluster {
    [[nodiscard]] replication::node_status status() const override { return {}; }

    [[nodiscard]] replication::cluster_lag lag() const override { return {}; }

    [[nodiscard]] std::vector<replication::logged_update>
    recent_updates(std::size_t /*count*/) const override {
        return {};
    }

    [[nodiscard]] replication::update_log& updates() noexcept override { return no_updates; }

    void cut(phoenix::node_id /*node*/) override {}

    void heal(phoenix::node_id /*node*/) override {}

    [[nodiscard]] bool is_loading() const noexcept override { return false; }

    [[nodiscard]] std::size_t used_memory() override { return 0; }

    void repair_now() override {}

    bool repair_now(phoenix::node_id peer) override { return peer == 2; }

    bool dial(const std::string& /*address*/) override { return false; }

    bool stop_dialling(std::string_view /*address*/) override { return false; }

    [[nodiscard]] replication::write_mark mark() override { return {}; }

    [[nodiscard]] replication::causal_token token() override { return {}; }

    [[nodiscard]] net::nanoseconds uptime() const override { return net::nanoseconds(0); }

    replication::update_log no_updates{0};
};

struct running_clock final : expiry_clock {
    [[nodiscard]] unix_milliseconds now() const override { return time; }

    [[nodiscard]] unix_milliseconds stable_time() const override { return time; }

    [[nodiscard]] unix_milliseconds wall_time() const override { return time; }

    unix_milliseconds time = 1'700'000'000'000;
};

std::string_view take_line(std::string_view& rest) {
    const std::size_t end = rest.find("\r\n");
    expect(end != std::string_view::npos);
    const std::string_view line = rest.substr(0, end);
    expect(line.find_first_of("\r\n") == std::string_view::npos);
    rest.remove_prefix(end + 2);
    return line;
}

void take_reply(std::string_view& rest, int protocol) {
    expect(!rest.empty());
    const char kind = rest.front();
    const std::string_view line = take_line(rest);
    expect(std::string_view(protocol == 2 ? "+-:$*" : "+-:$*_#,=%~").contains(kind));
    if (std::string_view(":$*=%~").find(kind) == std::string_view::npos) {
        return;
    }
    const auto number = parse_integer(line.substr(1));
    expect(number.has_value());
    if (kind == ':') {
        return;
    }
    if (kind == '$' || kind == '=') {
        if (*number == -1) {
            expect(protocol == 2 && kind == '$');
            return;
        }
        const auto size = static_cast<std::size_t>(*number);
        expect(*number >= 0 && rest.size() >= size + 2 && rest.substr(size, 2) == "\r\n");
        rest.remove_prefix(size + 2);
        return;
    }
    expect(*number >= 0);
    for (std::int64_t left = kind == '%' ? 2 * *number : *number; left > 0; --left) {
        take_reply(rest, protocol);
    }
}

using requests = std::vector<std::vector<std::string>>;

/// These limits are so small that fuzzing reaches them.
constexpr request_limits limits{
    .arguments_max = 64, .inline_bytes_max = 256, .bulk_bytes_max = 512, .request_bytes_max = 1024};

/// Calls `each(arguments)` for the requests in one piece of the stream. Returns false after a protocol error.
template <class Each>
bool read_piece(request_parser& parser, std::string_view piece, Each&& each) {
    parser.feed(piece);
    for (;;) {
        switch (parser.next()) {
        case request_parser::outcome::request:
            each(parser.arguments());
            break;
        case request_parser::outcome::more:
            expect(parser.held_bytes() <= piece.size() + limits.request_bytes_max);
            return true;
        case request_parser::outcome::error:
            expect(parser.error().starts_with("Protocol error: "));
            return false;
        }
    }
}

struct peer {
    peer() : objects(types, {1, 10}), keys(objects, clock), run(keys, around) { run.add(client); }

    void execute(std::span<const std::string_view> request) {
        clock.time += 3;
        (void)keys.sweep();
        reply_writer reply(client.protocol);
        outcome done = run.execute(client, request, reply);
        while (done.what == outcome::kind::pause) {
            done = run.resume(client, reply);
        }
        if (done.what == outcome::kind::login) {
            answer_login(run, client, request, reply);
        }
        const bool has_reply = done.what != outcome::kind::wait && done.what != outcome::kind::sync &&
                               done.what != outcome::kind::foreign;
        if (request.empty() || !has_reply) {
            expect(reply.size() == 0);
        } else {
            std::string_view rest = reply.bytes();
            take_reply(rest, reply.protocol());
            expect(rest.empty());
        }
        expect(client.protocol == reply.protocol());
        if (!request.empty()) {
            const command* const known = find_command(request[0]);
            tally::count& count = counted.counts[known != nullptr ? std::string(known->name) : "(unknown)"];
            ++(reply.bytes().starts_with('-') ? count.refused : count.done);
        }
    }

    void expect_sound() {
        std::size_t visible = 0;
        for (std::size_t index = 0; index < objects.indices(); ++index) {
            const auto& value =
                static_cast<const replication::typed_object<redis_value>&>(objects.at(index)).state();
            expect(crdt::decode<redis_value>(crdt::encode(value)) == value);
            const auto digest = crdt::decode<redis_value::digest_type>(crdt::encode(value.digest()));
            expect(value.delta_since(digest).is_bottom());
            visible += value.visible() != redis_value::type::none && value.deadline() > clock.time ? 1U : 0U;
            // The store has neither sent nor received changes, so its pending changes must equal the whole state.
            crdt::byte_writer pending;
            objects.at(index).write_pending(pending);
            expect(crdt::decode<redis_value>(pending.bytes()) == value);
        }
        expect(visible == keys.size());
    }

    replication::type_registry types = [] {
        replication::type_registry made;
        add_redis_value(made);
        return made;
    }();
    running_clock clock;
    replication::object_store objects;
    keyspace keys;
    no_cluster around;
    executor run;
    client_state client;
};

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    if (size == 0) {
        return 0;
    }
    const std::string_view stream(reinterpret_cast<const char*>(data + 1), size - 1);

    requests whole;
    request_parser at_once(limits);
    const bool is_good = read_piece(
        at_once, stream, [&](auto arguments) { whole.emplace_back(arguments.begin(), arguments.end()); });

    phoenix::crdt::laws::random_source cuts(data[0]);
    request_parser in_pieces(limits);
    peer self;
    std::size_t executed = 0;
    bool goes_on = true;
    for (std::size_t at = 0; goes_on && at < stream.size();) {
        // Each piece is freed before the next one arrives, so that AddressSanitizer finds dangling references.
        const std::string piece(stream.substr(at, 1 + cuts.below(40)));
        at += piece.size();
        goes_on = read_piece(in_pieces, piece, [&](auto arguments) {
            expect(executed < whole.size() && std::equal(arguments.begin(), arguments.end(),
                                                         whole[executed].begin(), whole[executed].end()));
            ++executed;
            self.execute(arguments);
        });
    }
    expect(executed == whole.size() && goes_on == is_good);
    self.expect_sound();
    return 0;
}
