#include "child.hpp"

#include "../temporary_folder.hpp"

#include <array>
#include <cerrno>
#include <csignal>
#include <cstddef>
#include <exception>
#include <fstream>
#include <stdexcept>
#include <system_error>

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

namespace phoenix::net::conformance {

namespace {

constexpr unsigned child_seconds = 50;

void check(int result, const char* what) {
    if (result < 0) {
        throw std::system_error(errno, std::generic_category(), what);
    }
}

[[noreturn]] void be_child(const std::function<void()>& body, int report) {
    // After a crash, Boost.Test's signal handlers would continue the suite in the child.
    for (const int each : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGALRM}) {
        std::signal(each, SIG_DFL);
    }
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    ::alarm(child_seconds);
    std::string failure;
    try {
        body();
    } catch (const std::exception& e) {
        failure = e.what();
        failure += " (in the child)";
    } catch (...) {
        failure = "an exception that is not a std::exception (in the child)";
    }
    static_cast<void>(!::write(report, failure.data(), failure.size()));
    ::_exit(failure.empty() ? 0 : 1);
}

} // namespace

std::string in_child(const std::function<void()>& body) {
    std::array<int, 2> ends{};
    check(::pipe(ends.data()), "pipe");
    const pid_t child = ::fork();
    check(child, "fork");
    if (child == 0) {
        ::close(ends[0]);
        be_child(body, ends[1]);
    }
    ::close(ends[1]);
    std::string report;
    std::array<char, 512> piece{};
    for (;;) {
        const ssize_t count = ::read(ends[0], piece.data(), piece.size());
        if (count <= 0) {
            break;
        }
        report.append(piece.data(), static_cast<std::size_t>(count));
    }
    ::close(ends[0]);
    int status = 0;
    check(::waitpid(child, &status, 0), "waitpid");
    if (WIFSIGNALED(status)) {
        report += "the child was killed by signal " + std::to_string(WTERMSIG(status));
    } else if (report.empty() && WEXITSTATUS(status) != 0) {
        report = "the child ended with status " + std::to_string(WEXITSTATUS(status));
    }
    return report;
}

void expect(bool holds, const std::string& what) {
    if (!holds) {
        throw std::runtime_error(what);
    }
}

void enter_own_network() {
    // Try without a user namespace first: root needs none, and a sanitizer's threads make it impossible to enter one.
    if (::unshare(CLONE_NEWNET) != 0) {
        check(::unshare(CLONE_NEWUSER | CLONE_NEWNET), "unshare the network");
    }
}

void set_loopback(bool up) {
    const int fd = ::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    check(fd, "socket");
    ifreq request{};
    request.ifr_name[0] = 'l';
    request.ifr_name[1] = 'o';
    check(::ioctl(fd, SIOCGIFFLAGS, &request), "get the flags of the loopback");
    request.ifr_flags = static_cast<short>(up ? request.ifr_flags | IFF_UP : request.ifr_flags & ~IFF_UP);
    check(::ioctl(fd, SIOCSIFFLAGS, &request), "set the flags of the loopback");
    ::close(fd);
}

void ask_silent_name_server() {
    // The socket is never closed, since the kernel would otherwise refuse the queries immediately.
    const int server = ::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    check(server, "socket");
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(53);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    check(::bind(server, reinterpret_cast<const sockaddr*>(&address), sizeof address), "bind to port 53");
    check(::unshare(CLONE_NEWNS), "unshare the mounts");
    check(::mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr), "make the mounts private");
    const testing::temporary_folder folder;
    const std::string file = folder / "resolv.conf";
    std::ofstream(file) << "nameserver 127.0.0.1\n";
    check(::mount(file.c_str(), "/etc/resolv.conf", nullptr, MS_BIND, nullptr), "replace /etc/resolv.conf");
}

void refuse_system_call(long number, int error) {
    sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<unsigned>(number), 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | static_cast<unsigned>(error)),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    sock_fprog program{.len = sizeof code / sizeof code[0], .filter = code};
    check(::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), "set PR_SET_NO_NEW_PRIVS");
    check(::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), "seccomp");
}

void forbid_threads() {
    constexpr uid_t nobody = 65534;
    if (::getuid() == 0) {
        check(::setuid(nobody), "give up root, which the limit does not bind");
    }
    const rlimit one{1, 1};
    check(::setrlimit(RLIMIT_NPROC, &one), "set RLIMIT_NPROC");
}

std::string why_no_thread_limit() {
    static const std::string reason = in_child([] {
        forbid_threads();
        const pid_t child = ::fork();
        if (child == 0) {
            ::_exit(0);
        }
        expect(child < 0, "RLIMIT_NPROC has no effect");
    });
    return reason;
}

std::string why_no_own_network() {
    static const std::string reason = in_child([] {
        enter_own_network();
        set_loopback(true);
    });
    return reason;
}

std::string why_no_own_name_server() {
    static const std::string reason = in_child([] {
        enter_own_network();
        set_loopback(true);
        ask_silent_name_server();
    });
    return reason;
}

std::string why_no_seccomp() {
    static const std::string reason = in_child([] { refuse_system_call(SYS_io_uring_setup, EPERM); });
    return reason;
}

void enter_own_lan(const std::string& queue) {
    enter_own_network();
    set_loopback(true);
    const std::string commands = "ip link add lan type veth peer name far && ip link set lan up && "
                                 "ip link set far up && ip address add 10.9.0.1/24 dev lan && "
                                 "ip address add fd00::1/64 dev lan nodad && ip route add default dev lan && "
                                 "ip -6 route replace multicast ff00::/8 dev lan table local && "
                                 "tc qdisc add dev lan root " +
                                 queue;
    expect(std::system(commands.c_str()) == 0, "ip and tc cannot create an interface here");
}

std::string why_no_own_lan() {
    static const std::string reason = in_child([] { enter_own_lan("tbf rate 1mbit burst 2k limit 1m"); });
    return reason;
}

std::string why_no_v6() {
    static const std::string reason = []() -> std::string {
        const int fd = ::socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd < 0) {
            return "IPv6 sockets are not available";
        }
        sockaddr_in6 address{};
        address.sin6_family = AF_INET6;
        address.sin6_addr = in6addr_loopback;
        const int bound = ::bind(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address);
        ::close(fd);
        return bound == 0 ? "" : "the IPv6 loopback address is not available";
    }();
    return reason;
}

} // namespace phoenix::net::conformance
