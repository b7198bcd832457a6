// An echo server: echo [ADDRESS]. The default address is 127.0.0.1:7000.
// Try it with `nc 127.0.0.1 7000`, or in bash: exec 3<>/dev/tcp/127.0.0.1/7000; echo hello >&3; head -n 1 <&3
// It also takes its socket from systemd: systemd-socket-activate -l 7000 build/release/examples/echo
#include <phoenix/net/serve.hpp>

#include <cstdlib>
#include <exception>
#include <iostream>
#include <string>

#include <unistd.h>

using namespace phoenix::net;

task<> echo(stream peer) {
    for (;;) {
        const auto data = co_await peer.read_some();
        if (data.empty()) {
            co_return; // the peer has closed its side; data already written is still sent
        }
        co_await peer.write(data);
    }
}

listener open_door(loop& here, const endpoint& address) {
    // Socket activation (sd_listen_fds(3)): the first socket is descriptor 3.
    const char* const activated = std::getenv("LISTEN_PID");
    if (activated != nullptr && activated == std::to_string(::getpid())) {
        return listener::adopt(here, {owned_fd(3)});
    }
    return listener(here, address);
}

task<> server(endpoint address) {
    loop& here = co_await this_loop();
    listener door = open_door(here, address);
    std::cout << "echo on " << door.local_endpoint().to_string() << ", " << here.driver_name() << std::endl;
    co_await serve(door, echo); // logs connections that fail, and serves the others
}

int main(int argc, char** argv) try {
    loop here; // uses io_uring, or Asio if the kernel refuses it
    here.run(server(endpoint::parse(argc > 1 ? argv[1] : "127.0.0.1:7000")));
} catch (const std::exception& error) {

    std::cerr << "echo: " << error.what() << '\n';
    return 1;
}
