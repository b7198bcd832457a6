#include <phoenix/net/connect.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include "conformance/child.hpp"
#include "on_each_driver.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

BOOST_AUTO_TEST_SUITE(serve_test)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::testing;
using namespace std::chrono_literals;
using conformance::expect;
using conformance::in_child;

task<> echo(stream peer) {
    for (;;) {
        const auto data = co_await peer.read_some();
        if (data.empty()) {
            co_return;
        }
        co_await peer.write(data);
    }
}

task<char> exchange(stream& peer, char sent) {
    const std::string text(1, sent);
    co_await peer.write(text);
    const auto answer = co_await peer.read_some();
    co_return answer.empty() ? '\0' : static_cast<char>(answer.front());
}

task<char> ask_once(endpoint where, char sent) {
    stream peer = co_await connect(where);
    const char answer = co_await exchange(peer, sent);
    co_return answer;
}

/// The current, peak and total number of a handler's connections. The connections stay open until `leave` is set.
struct hall {
    int now = 0;
    int most = 0;
    int ever = 0;
    event leave;
};

class presence {
public:
    explicit presence(hall& where) noexcept : where_(where) {
        ++where_.ever;
        where_.most = std::max(where_.most, ++where_.now);
    }

    presence(const presence&) = delete;
    presence& operator=(const presence&) = delete;

    ~presence() { --where_.now; }

private:
    hall& where_;
};

task<> stay(hall* where, stream peer) {
    const presence here(*where);
    co_await where->leave.wait();
    co_await peer.write("bye");
}

/// A handler that is a function object with state, not a coroutine.
class stay_in {
public:
    explicit stay_in(hall& where) noexcept : where_(&where) {}

    task<> operator()(stream peer) const { return stay(where_, std::move(peer)); }

private:
    hall* where_;
};

task<> turns_until(const int& value, int wanted) {
    while (value != wanted) {
        co_await sleep_for(100us);
    }
}

task<> fail_on_x(stream peer) {
    const auto data = co_await peer.read_some();
    if (!data.empty() && data.front() == std::byte{'x'}) {
        throw std::runtime_error("this one said x");
    }
    co_await peer.write(data);
}

task<> fail_like_a_stop(stream) {
    throw std::system_error(ECANCELED, std::system_category(), "aborted by another library");
    co_return;
}

task<> visit_a_handler_that_fails_like_a_stop(scope& children) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    children.spawn(serve(door, fail_like_a_stop));
    stream client = co_await connect(door.local_endpoint());
    const auto answer = co_await client.read_some();
    expect(answer.empty(), "expected the end of the stream");
    co_await children.close();
}

task<> read_frames(stream peer) {
    std::array<std::byte, 4> frame{};
    for (;;) {
        co_await peer.read_exactly(frame);
        co_await peer.write(frame);
    }
}

/// Runs several clients. Each sends a whole frame, part of a frame or no data, and then closes or resets its stream.
task<> clients_that_leave(scope& children) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint where = door.local_endpoint();
    children.spawn(serve(door, read_frames));
    for (const std::string_view said : {"", "ping", "pi"}) {
        stream client = co_await connect(where);
        co_await client.write(said);
        co_await client.shutdown_send();
        for (bool is_open = true; is_open;) {
            const auto answer = co_await client.read_some();
            is_open = !answer.empty();
        }
    }
    stream rude = co_await connect(where);
    co_await rude.write("ping");
    const auto answer = co_await rude.read_some();
    expect(!answer.empty(), "expected an answer");
    rude.reset();
    stream last = co_await connect(where);
    co_await last.write("ping");
    const auto heard = co_await last.read_some();
    expect(!heard.empty(), "expected an answer");
    children.cancel();
    co_await children.drain();
}

task<> body_with_failures(scope& children, std::vector<char>& answers) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint where = door.local_endpoint();
    children.spawn(serve(door, fail_on_x));
    for (const char sent : {'a', 'x', 'b', 'x', 'c'}) {
        const char answer = co_await ask_once(where, sent);
        answers.push_back(answer);
    }
    children.cancel();
    co_await children.drain();
}

task<> body_with_limit(scope& children, hall& visitors) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint where = door.local_endpoint();
    serve_options options;
    options.max_connections = 2;
    children.spawn(serve(door, stay_in(visitors), options));
    std::vector<stream> peers;
    for (int i = 0; i < 5; ++i) {
        stream peer = co_await connect(where);
        peers.push_back(std::move(peer));
    }
    co_await turns_until(visitors.now, 2);
    for (int i = 0; i < 50; ++i) {
        co_await yield();
    }
    BOOST_TEST(visitors.ever == 2);
    visitors.leave.set();
    co_await turns_until(visitors.ever, 5);
    co_await turns_until(visitors.now, 0);
    children.cancel();
    co_await children.drain();
}

task<> keep_code(listener& door, hall& visitors, std::error_code& code) {
    code = co_await error_of(serve(door, stay_in(visitors)));
}

task<> body_that_cancels(scope& children, hall& visitors, std::error_code& code) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint where = door.local_endpoint();
    children.spawn(keep_code(door, visitors, code));
    const stream first = co_await connect(where);
    const stream second = co_await connect(where);
    co_await turns_until(visitors.now, 2);
    children.cancel();
    co_await children.drain();
    BOOST_TEST(visitors.now == 0);
}

task<> note_end(listener& door, hall& visitors, bool& ended) {
    co_await serve(door, stay_in(visitors));
    ended = true;
}

task<> body_that_closes(scope& children, hall& visitors) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint where = door.local_endpoint();
    bool ended = false;
    children.spawn(note_end(door, visitors, ended));
    stream peer = co_await connect(where);
    co_await turns_until(visitors.now, 1);
    door.close();
    for (int i = 0; i < 50; ++i) {
        co_await yield();
    }
    BOOST_TEST(!ended);
    visitors.leave.set();
    co_await children.join();
    BOOST_TEST(ended);
    std::array<std::byte, 3> bye;
    co_await peer.read_exactly(bye);
    BOOST_TEST((bye.back() == std::byte{'e'}));
}

task<> serve_with(serve_options options) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    co_await serve(door, echo, options);
}

/// Lowers the limit so that exactly `more` descriptors can be opened, whichever ones the process has inherited.
void allow_descriptors(int more) {
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    for (limit.rlim_cur = 0; more > 0; ++limit.rlim_cur) {
        more -= ::fcntl(static_cast<int>(limit.rlim_cur), F_GETFD) < 0 ? 1 : 0;
    }
    expect(::setrlimit(RLIMIT_NOFILE, &limit) == 0, "expected the limit of file descriptors to be lowered");
}

int dial_plainly(const endpoint& where) {
    const int client = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    expect(client >= 0 && ::connect(client, where.data(), where.size()) == 0,
           "expected the backlog to take the connection");
    return client;
}

task<> until_logged(captured_log& log, std::string part) {
    while (log.count(part) == 0) {
        co_await sleep_for(1ms);
    }
}

/// Connects eight clients to a server whose process has too few file descriptors to accept all of them.
task<> outlive_famine(scope& children, captured_log& log) {
    loop& here = co_await this_loop();
    allow_descriptors(12);
    listener door(here, endpoint::loopback_v4(0));
    const endpoint where = door.local_endpoint();
    children.spawn(serve(door, echo));
    const char first = co_await ask_once(where, 'a');
    expect(first == 'a', "expected an answer");
    std::vector<int> clients;
    for (int i = 0; i < 8; ++i) {
        clients.push_back(dial_plainly(where));
    }
    co_await until_logged(log, "out of file descriptors");
    co_await until_logged(log, "accept failed, next attempt in 10000 us");
    for (const int each : clients) {
        ::close(each);
    }
    const char last = co_await ask_once(where, 'z');
    expect(last == 'z', "expected the server to answer once descriptors were available again");
    children.cancel();
    co_await children.drain();
}

/// Lets more clients connect than the process has descriptors for.
task<> keep_reserve(scope& children, captured_log& log) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    std::vector<owned_fd> clients(40);
    for (owned_fd& each : clients) {
        each = owned_fd(dial_plainly(door.local_endpoint()));
    }
    allow_descriptors(30);
    children.spawn(serve(door, echo));
    co_await until_logged(log, "accept failed, next attempt in 10000 us");
    std::vector<owned_fd> files(7);
    for (owned_fd& each : files) {
        each = owned_fd(::open("/dev/null", O_RDONLY | O_CLOEXEC));
        expect(static_cast<bool>(each), "expected the server to leave descriptors for files");
    }
    children.cancel();
    co_await children.drain();
}

} // namespace

ON_EACH_DRIVER(a_handler_that_fails_is_logged_and_ends_only_its_own_connection) {
    captured_log log;
    loop here(options_on(driver, log));
    std::vector<char> answers;
    here.run(with_scope(body_with_failures, std::ref(answers)));
    const std::vector<char> expected{'a', '\0', 'b', '\0', 'c'};
    BOOST_TEST(answers == expected, boost::test_tools::per_element());
    BOOST_TEST(log.count("this one said x") == 2u);
    BOOST_TEST(log.messages().size() == 2u);
}

ON_EACH_DRIVER(a_cancellation_from_a_handler_that_was_not_stopped_is_logged) {
    captured_log log;
    loop here(options_on(driver, log));
    here.run(with_scope(visit_a_handler_that_fails_like_a_stop));
    BOOST_TEST(log.count("aborted by another library") == 1u);
}

ON_EACH_DRIVER(a_client_that_disconnects_causes_no_warning) {
    captured_log log;
    loop here(options_on(driver, log));
    here.run(with_scope(clients_that_leave));
    BOOST_TEST(log.messages() == std::vector<std::string>(), boost::test_tools::per_element());
}

ON_EACH_DRIVER(the_number_of_handlers_is_limited) {
    loop here(options_on(driver));
    hall visitors;
    here.run(with_scope(body_with_limit, std::ref(visitors)));
    BOOST_TEST(visitors.most == 2);
    BOOST_TEST(visitors.ever == 5);
}

ON_EACH_DRIVER(a_stopped_server_stops_its_handlers_and_throws_canceled) {
    captured_log log;
    loop here(options_on(driver, log));
    hall visitors;
    std::error_code code;
    here.run(with_scope(body_that_cancels, std::ref(visitors), std::ref(code)));
    BOOST_TEST((code == errc::canceled));
    BOOST_TEST(visitors.ever == 2);
    BOOST_TEST(log.messages().empty());
}

ON_EACH_DRIVER(serve_returns_after_the_last_connection_of_a_closed_listener) {
    loop here(options_on(driver));
    hall visitors;
    here.run(with_scope(body_that_closes, std::ref(visitors)));
    BOOST_TEST(visitors.ever == 1);
}

ON_EACH_DRIVER(serve_recovers_from_a_lack_of_descriptors) {
    BOOST_TEST(in_child([driver] {
                   captured_log log;
                   loop here(options_on(driver, log));
                   here.run(with_scope(outlive_famine, std::ref(log)));
               }) == "");
}

ON_EACH_DRIVER(idle_clients_cannot_take_the_last_descriptors) {
    BOOST_TEST(in_child([driver] {
                   captured_log log;
                   loop here(options_on(driver, log));
                   here.run(with_scope(keep_reserve, std::ref(log)));
               }) == "");
}

ON_EACH_DRIVER(errors_name_the_invalid_option) {
    loop here(options_on(driver));
    serve_options none;
    none.max_connections = 0;
    serve_options crossed;
    crossed.first_pause = 2s;
    std::string message = here.run(message_of(serve_with(none)));
    BOOST_TEST(message.contains("serve_options.max_connections is 0, expected 1 to"), message);
    message = here.run(message_of(serve_with(crossed)));
    BOOST_TEST(message.contains("serve_options.longest_pause"), message);
}

BOOST_AUTO_TEST_SUITE_END()
