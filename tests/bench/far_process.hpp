// A benchmark's second process, which shares memory with the first one.
#pragma once

#include <cerrno>
#include <cstdio>
#include <exception>
#include <new>
#include <stdexcept>
#include <system_error>

#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

namespace phoenix::bench {

/// A child process, and a `Board` in memory that it shares with this process. The child never outlives this process.
/// Create a `far_process` before any `net::loop`, since fork() must not copy a loop.
template <class Board>
class far_process {
public:
    /// The child process calls `work(board)`, and then ends.
    template <class Work>
    explicit far_process(const Work& work) : board_(new (shared_memory()) Board{}) {
        const pid_t parent = getpid();
        pid_ = fork();
        if (pid_ < 0) {
            throw std::system_error(errno, std::generic_category(), "fork");
        }
        if (pid_ == 0) {
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            if (getppid() == parent) {
                run(work);
            }
            _exit(1);
        }
    }

    far_process(const far_process&) = delete;
    far_process& operator=(const far_process&) = delete;

    ~far_process() {
        if (pid_ > 0) {
            kill(pid_, SIGKILL);
            waitpid(pid_, nullptr, 0);
        }
        munmap(board_, sizeof(Board));
    }

    [[nodiscard]] Board& board() noexcept { return *board_; }

    /// Waits until `is_true(board())` holds. Throws if the child process ends before that.
    template <class Condition>
    void wait_until(const Condition& is_true) {
        while (!is_true(*board_)) {
            if (waitpid(pid_, nullptr, WNOHANG) != 0) {
                pid_ = 0;
                throw std::runtime_error("the process of the far side has ended");
            }
            usleep(100);
        }
    }

private:
    [[nodiscard]] static void* shared_memory() {
        void* const made =
            mmap(nullptr, sizeof(Board), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
        if (made == MAP_FAILED) {
            throw std::system_error(errno, std::generic_category(), "mmap");
        }
        return made;
    }

    template <class Work>
    void run(const Work& work) noexcept {
        try {
            work(*board_);
        } catch (const std::exception& error) {
            std::fprintf(stderr, "the far side: %s\n", error.what());
        }
    }

    Board* board_;
    pid_t pid_ = 0;
};

} // namespace phoenix::bench
