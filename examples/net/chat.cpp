// A chat room: chat [ADDRESS]. The default address is unix:@phoenix-chat. Each line is sent to all members.
//
// Try it with `chat 127.0.0.1:7000`, and `nc 127.0.0.1 7000` in two other terminals. Without nc, use bash:
//     exec 3<>/dev/tcp/127.0.0.1/7000; cat <&3 & cat >&3
//
// The room has at most 100 members, and a line has at most 1,000 bytes. A member who is silent for five minutes
// is disconnected. A member who reads too slowly misses lines, so that the other members need not wait.
#include <phoenix/net/channel.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/when_any.hpp>

#include <chrono>
#include <exception>
#include <iostream>
#include <set>
#include <string>

using namespace phoenix::net;
using namespace std::chrono_literals;

constexpr std::size_t longest_line = 1000;

using outbox = channel<std::string>;

struct room {
    std::set<outbox*> members;

    void say(const std::string& line) {
        for (outbox* const each : members) {
            static_cast<void>(
                each->try_send(std::string(line))); // if the outbox is full, this member misses the line
        }
    }
};

class membership {
public:
    membership(room& where, outbox& own) : where_(where), own_(own) { where_.members.insert(&own_); }

    membership(const membership&) = delete;
    membership& operator=(const membership&) = delete;

    ~membership() { where_.members.erase(&own_); }

private:
    room& where_;
    outbox& own_;
};

task<> hear(stream& peer, outbox& lines) {
    for (;;) {
        const auto line = co_await lines.receive();
        co_await peer.write(line.value());
    }
}

task<> talk(stream& peer, room& here) {
    line_reader lines(peer, longest_line);
    while (const auto line = co_await with_deadline(lines.next(), 5min)) {
        here.say(std::string(*line) + '\n');
    }
}

task<> take_part(room& here, stream peer) {
    outbox lines(64);
    const membership member(here, lines);
    bool silent = false;
    try {
        co_await when_any(talk(peer, here), hear(peer, lines));
    } catch (const std::system_error& error) {
        silent = error.code() == errc::timed_out;
        if (!silent) {
            throw; // serve() logs it
        }
    }
    if (silent) {
        co_await with_deadline(peer.write("disconnected after five minutes of silence\n"), 1s);
    }
}

task<> server(endpoint address) {
    loop& here = co_await this_loop();
    listener door(here, address, {.unlink_existing = true}); // removes a Unix socket that a crash left behind
    std::cout << "chat on " << door.local_endpoint().to_string() << std::endl;
    room all;
    co_await serve(door, [&all](stream peer) { return take_part(all, std::move(peer)); },
                   {.max_connections = 100});
}

int main(int argc, char** argv) try {
    loop here;
    const char* const address = argc > 1 ? argv[1] : "unix:@phoenix-chat";
    here.run(when_any(until_signal(), server(endpoint::parse(address))));
    std::cout << "chat has ended" << std::endl;
} catch (const std::exception& error) {

    std::cerr << "chat: " << error.what() << '\n';
    return 1;
}
