#include "kernel/resolver.hpp"

#include <phoenix/net/loop.hpp>

#include "kernel/look_up.hpp"

#include <cerrno>
#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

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

/// Each running lookup has a socket, and many processes may have only 1024 descriptors.
constexpr std::size_t lookup_threads_max = 256;

} // namespace

/// Has copies of the operations' data, since it may outlive the operations and the loop.
struct resolver::lookup : worker_job {
    explicit lookup(question asked) : asked(std::move(asked)) {}

    static void run(worker_job& job) noexcept {
        auto& self = static_cast<lookup&>(job);
        const char* const host = self.asked.host.c_str();
        try {
            self.result = self.asked.wants_services ? look_up_service(host, self.services)
                                                    : look_up(host, 0, AI_ADDRCONFIG, self.found);
            if (self.result != 0) {
                self.result = unless_out_of_descriptors(self.result);
            }
        } catch (...) {
            self.result = EAI_MEMORY;
        }
    }

    static void discard(worker_job& job) noexcept { delete &static_cast<lookup&>(job); }

    /// Copies the answer to an operation, and returns the operation's result.
    [[nodiscard]] int answer(resolve_op& operation) const noexcept {
        try {
            if (asked.wants_services) {
                *operation.services = services;
            }
            for (const endpoint& each : found) {
                operation.endpoints.push_back(each.with_port(operation.port));
            }
            return result;
        } catch (...) {
            return EAI_MEMORY;
        }
    }

    const question asked;
    int result = 0;
    std::vector<endpoint> found;
    std::vector<service_record> services;
    /// The operations that were not cancelled. Used only on the loop's thread.
    std::vector<resolve_op*> waiting;
};

resolver::resolver(loop& owner) noexcept
    : loop_(owner), threads_(owner.backend(), lookup_threads_max, &lookup::run, &lookup::discard) {}

int resolver::start(resolve_op& operation) {
    question asked{::getpid(), operation.services != nullptr, std::string(operation.host)};
    if (!asked.wants_services &&
        look_up(asked.host.c_str(), operation.port, AI_NUMERICHOST, operation.endpoints) == 0) {
        return 0;
    }
    auto entry = pending_.find(asked);
    if (entry == pending_.end()) {
        auto made = std::make_unique<lookup>(asked);
        entry = pending_.emplace(std::move(asked), made.get()).first;
        if (threads_.submit(*made) != 0) {
            pending_.erase(entry);
            return EAI_AGAIN;
        }
        static_cast<void>(made.release());
    }
    entry->second->waiting.push_back(&operation);
    operation.request = entry->second;
    return 0;
}

bool resolver::submit(resolve_op& operation) noexcept {
    operation.request = nullptr;
    try {
        operation.result = start(operation);
    } catch (...) {
        operation.result = EAI_MEMORY;
    }
    operation.state = operation.request != nullptr ? op_state::in_flight : op_state::done;
    return operation.is_settled();
}

void resolver::cancel(resolve_op& operation) noexcept {
    auto& shared = *static_cast<lookup*>(operation.request);
    std::erase(shared.waiting, &operation);
    if (shared.waiting.empty() && threads_.take_back(shared)) {
        pending_.erase(shared.asked);
        lookup::discard(shared);
    }
    loop_.complete_cancelled(operation);
}

void resolver::complete_finished() noexcept {
    while (worker_job* const job = threads_.take_finished()) {
        const std::unique_ptr<lookup> finished(static_cast<lookup*>(job));
        pending_.erase(finished->asked);
        for (resolve_op* const each : finished->waiting) {
            each->result = finished->answer(*each);
            loop_.complete(*each);
        }
    }
}

} // namespace phoenix::net::detail
