// Counts the instructions of a TCP round trip of 64 bytes, for both ends together and without the kernel. Valgrind
// cannot run io_uring, and virtual machines often have no counters. So the program single-steps a child process.
// Prints a line of JSON for each driver, with the median of 15 round trips.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/when_any.hpp>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <string>
#include <vector>

#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

namespace {

using namespace phoenix::net;

// Each step takes tens of microseconds, and the counts hardly vary.
constexpr int rounds = 15;

task<> echo(stream& peer) {
    for (;;) {
        const auto data = co_await peer.read_some();
        co_await peer.write(data);
    }
}

/// After the warm-up, raises SIGUSR1 between the round trips.
task<> ask(stream& peer) {
    const std::string message(64, 'x');
    for (int round = -1000; round <= rounds; ++round) {
        if (round >= 0) {
            std::raise(SIGUSR1);
        }
        co_await peer.write(message);
        [[maybe_unused]] const auto answer = co_await peer.read_some();
    }
    ::_exit(0);
}

task<> ping_pong() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint address = door.local_endpoint();
    stream client = co_await connect(address);
    stream server = co_await door.accept();
    co_await when_any(echo(server), ask(client));
}

/// Returns the number of instructions between each two signals.
std::vector<long> count_steps(driver_kind driver) {
    const pid_t child = ::fork();
    if (child == 0) {
        if (::ptrace(PTRACE_TRACEME, 0, nullptr, nullptr) == 0) {
            loop(loop_options{.driver = driver}).run(ping_pong());
        }
        ::_exit(1);
    }
    std::vector<long> steps;
    for (int status = 0; ::waitpid(child, &status, 0) == child && WIFSTOPPED(status);) {
        if (WSTOPSIG(status) == SIGUSR1) {
            steps.push_back(0);
        } else if (WSTOPSIG(status) == SIGTRAP && !steps.empty()) {
            ++steps.back();
        } else {
            ::kill(child, SIGKILL);
        }
        ::ptrace(PTRACE_SINGLESTEP, child, nullptr, nullptr);
    }
    return steps;
}

} // namespace

int main() {
    for (const driver_kind driver : {driver_kind::uring, driver_kind::asio}) {
        if (driver == driver_kind::uring && PHOENIX_HAS_URING == 0) {
            continue;
        }
        std::vector<long> steps = count_steps(driver);
        if (std::ssize(steps) < rounds) {
            std::fputs("the child process has failed, or ptrace is not allowed\n", stderr);
            return 1;
        }
        std::ranges::sort(steps);
        std::printf("{\"name\": \"round trip, %s driver\", \"unit\": \"instructions\", \"value\": %ld}\n",
                    driver == driver_kind::uring ? "uring" : "Asio", steps[steps.size() / 2]);
    }
}
