// A server with one loop for each core: all-cores [ADDRESS]. The default address is 127.0.0.1:7000.
// Each client is told which loop has accepted it. Try `nc 127.0.0.1 7000` a few times, and end the server with Ctrl-C.
#include <phoenix/net/serve.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/when_any.hpp>

#include <algorithm>
#include <cstdlib>
#include <exception>
#include <iostream>
#include <string>
#include <thread>
#include <vector>

using namespace phoenix::net;

task<> greet(stream peer, unsigned core) {
    co_await peer.write("hello from loop " + std::to_string(core) + "\n");
}

task<> serve_on(unsigned core, endpoint address) {
    loop& here = co_await this_loop();
    listener door(here, address, {.reuse_port = true}); // the kernel distributes the connections
    // A signal wakes all loops.
    co_await when_any(until_signal(),
                      serve(door, [core](stream peer) { return greet(std::move(peer), core); }));
}

void run_on_all_cores(const endpoint& address) {
    std::vector<std::jthread> threads;
    for (unsigned core = 0; core < std::max(std::thread::hardware_concurrency(), 1U); ++core) {
        threads.emplace_back([=] {
            try {
                loop().run(serve_on(core, address));
            } catch (const std::exception& error) {
                std::cerr << "loop " << core << ": " << error.what() << '\n';
                std::quick_exit(1);
            }
        });
    }
}

int main(int argc, char** argv) try {
    run_on_all_cores(endpoint::parse(argc > 1 ? argv[1] : "127.0.0.1:7000"));
} catch (const std::exception& error) {

    std::cerr << "all-cores: " << error.what() << '\n';
    return 1;
}
