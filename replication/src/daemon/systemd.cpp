#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/supervision.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <string_view>

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

namespace phoenix::replication {

namespace {

/// The socket keeps its descriptor, since clients may use up all others.
class notify_socket {
public:
    /// `name` is a path, or an abstract name after '@'.
    explicit notify_socket(std::string_view name)
        : descriptor_(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)) {
        address_.sun_family = AF_UNIX;
        const std::size_t copied = name.copy(address_.sun_path, sizeof(address_.sun_path));
        address_bytes_ = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + copied);
        if (name.starts_with('@')) {
            address_.sun_path[0] = '\0';
        }
    }

    notify_socket(const notify_socket&) = delete;
    notify_socket& operator=(const notify_socket&) = delete;

    ~notify_socket() {
        if (descriptor_ >= 0) {
            ::close(descriptor_);
        }
    }

    /// Never blocks. Returns false if the message was not sent.
    [[nodiscard]] bool send(std::string_view message) const noexcept {
        return ::sendto(descriptor_, message.data(), message.size(), MSG_NOSIGNAL,
                        reinterpret_cast<const sockaddr*>(&address_), address_bytes_) >= 0;
    }

private:
    int descriptor_;
    sockaddr_un address_{};
    socklen_t address_bytes_ = 0;
};

[[nodiscard]] std::string systemd_report(std::string obstacle, bool has_started) {
    std::ranges::replace(obstacle, '\n', ' ');
    std::string report = "WATCHDOG=1\n";
    if (!has_started) {
        report += obstacle.empty() ? "READY=1\n" : "EXTEND_TIMEOUT_USEC=90000000\n";
    }
    report += "STATUS=";
    report += obstacle.empty() ? std::string_view("ready") : std::string_view(obstacle);
    return report;
}

} // namespace

net::task<> notify_systemd(std::function<std::string()> obstacle) {
    // NOLINTNEXTLINE(concurrency-mt-unsafe): the program never changes its environment
    const char* const name = std::getenv("NOTIFY_SOCKET");
    if (name == nullptr || *name == '\0') {
        co_return;
    }
    const notify_socket manager(name);
    const scope_exit at_stop([&manager] { (void)manager.send("STOPPING=1\nSTATUS=stopping"); });
    for (bool has_started = false;;) {
        const std::string reason = obstacle();
        const bool is_sent = manager.send(systemd_report(reason, has_started));
        has_started = has_started || (is_sent && reason.empty());
        const std::chrono::milliseconds pause(has_started ? 1000 : 250);
        co_await net::sleep_for(pause);
    }
}

} // namespace phoenix::replication
