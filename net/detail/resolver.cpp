#include <phoenix/net/detail/resolver.hpp>

#include <phoenix/net/detail/look_up.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/without_signals.hpp>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <netdb.h>
#include <unistd.h>

namespace phoenix::net::detail {

namespace {

/// Returns -EMFILE or -ENFILE if no descriptor is free, and otherwise `code`. Needed because getaddrinfo reports a lack
/// of descriptors as an unknown host.
int unless_out_of_descriptors(int code) noexcept {
    const int probe = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (probe >= 0) {
        ::close(probe);
        return code;
    }
    return errno == EMFILE || errno == ENFILE ? -errno : code;
}

// A lookup, shared by the loop's thread and the thread that runs it.
struct request {
    std::string host;
    std::uint16_t port = 0;
    int result = 0;
    std::vector<endpoint> found;
    bool wants_services = false;
    std::vector<service_record> services;
    std::atomic<bool> abandoned{false};
    // Used only on the loop's thread. `operation` is null once it was cancelled or completed.
    resolve_op* operation = nullptr;
    loop* owner = nullptr;
};

} // namespace

/// State shared by the loop and the threads. The threads share its ownership, since a lookup may outlive the loop.
class resolver::crew : public std::enable_shared_from_this<crew> {
public:
    crew(loop& owner, const cpu_set& cpus) : loop_(&owner), cpus_(cpus), process_(::getpid()) {}

    /// False in a forked child, which does not have these threads.
    [[nodiscard]] bool is_ours() const noexcept { return process_ == ::getpid(); }

    /// Throws std::system_error if there is no thread, and none can be started.
    void push(std::shared_ptr<request> added) {
        const std::lock_guard lock(mutex_);
        if (requests_.size() >= idle_ && threads_ < threads_max) {
            start_thread();
        }
        requests_.push_back(std::move(added));
        changed_.notify_one();
    }

    /// Tells the threads to end, and not to use the loop any more. Waits briefly, so that lookups in progress can close
    /// their descriptors.
    void dismiss() {
        std::unique_lock lock(mutex_);
        loop_ = nullptr;
        changed_.notify_all();
        ended_.wait_for(lock, std::chrono::milliseconds(100), [this] { return threads_ == 0; });
    }

private:
    static constexpr std::size_t threads_max = 8;

    void start_thread() {
        try {
            const without_signals masked;
            std::thread([self = shared_from_this()] {
                self->cpus_.apply();
                self->work();
            }).detach();
            ++threads_;
        } catch (const std::system_error&) {
            if (threads_ == 0) {
                throw;
            }
        }
    }

    void work() {
        std::unique_lock lock(mutex_);
        for (;;) {
            ++idle_;
            PHOENIX_ASSERT(idle_ <= threads_, "more threads wait than were started", idle_, threads_);
            changed_.wait(lock, [this] { return loop_ == nullptr || !requests_.empty(); });
            --idle_;
            if (loop_ == nullptr) {
                --threads_;
                ended_.notify_one();
                return;
            }
            const std::shared_ptr<request> next = std::move(requests_.front());
            requests_.pop_front();
            lock.unlock();
            if (!next->abandoned.load(std::memory_order_relaxed)) {
                run(*next);
            }
            lock.lock();
            // Uses try_post(), since post() could wait forever for room in the queue while the loop is being destroyed.
            while (loop_ != nullptr && !loop_->try_post([next] { complete(*next); })) {
                lock.unlock();
                std::this_thread::yield();
                lock.lock();
            }
        }
    }

    static void run(request& asked) noexcept {
        try {
            asked.result = asked.wants_services
                               ? look_up_service(asked.host.c_str(), asked.services)
                               : look_up(asked.host.c_str(), asked.port, AI_ADDRCONFIG, asked.found);
            if (asked.result != 0) {
                asked.result = unless_out_of_descriptors(asked.result);
            }
        } catch (...) {
            asked.result = EAI_MEMORY;
        }
    }

    static void complete(request& finished) {
        resolve_op* const operation = std::exchange(finished.operation, nullptr);
        if (operation == nullptr) {
            return;
        }
        operation->endpoints = std::move(finished.found);
        if (finished.wants_services) {
            *operation->services = std::move(finished.services);
        }
        operation->result = finished.result;
        finished.owner->complete(*operation);
    }

    std::mutex mutex_;
    std::condition_variable changed_;
    std::condition_variable ended_;
    // Protected by the mutex.
    loop* loop_;
    std::deque<std::shared_ptr<request>> requests_;
    std::size_t threads_ = 0;
    std::size_t idle_ = 0;

    const cpu_set cpus_;
    const pid_t process_;
};

resolver::resolver(loop& owner) : loop_(owner) {}

resolver::~resolver() {
    leave_inherited();
    if (crew_ != nullptr) {
        crew_->dismiss();
    }
}

void resolver::leave_inherited() {
    if (crew_ != nullptr && !crew_->is_ours()) {
        // The crew is leaked, since its lock may be held by threads that exist only in the parent.
        static_cast<void>(new std::shared_ptr<crew>(std::move(crew_)));
    }
}

bool resolver::submit(resolve_op& operation) noexcept {
    try {
        auto asked = std::make_shared<request>();
        asked->host = operation.host;
        asked->port = operation.port;
        asked->wants_services = operation.services != nullptr;
        operation.state = op_state::in_flight;
        if (!asked->wants_services &&
            look_up(asked->host.c_str(), asked->port, AI_NUMERICHOST, operation.endpoints) == 0) {
            operation.result = 0;
            operation.state = op_state::done;
            return true;
        }
        leave_inherited();
        if (crew_ == nullptr) {
            crew_ = std::make_shared<crew>(loop_, cpus_);
        }
        asked->operation = &operation;
        asked->owner = &loop_;
        operation.request = asked.get();
        crew_->push(std::move(asked));
        return false;
    } catch (const std::system_error&) {
        operation.result = EAI_AGAIN;
    } catch (...) {
        operation.result = EAI_MEMORY;
    }
    operation.state = op_state::done;
    return true;
}

void resolver::cancel(resolve_op& operation) noexcept {
    // The operation is in flight, so the request is still owned by the queue, a thread or a posted call.
    auto& asked = *static_cast<request*>(operation.request);
    asked.operation = nullptr;
    asked.abandoned.store(true, std::memory_order_relaxed);
    loop_.complete_cancelled(operation);
}

} // namespace phoenix::net::detail
