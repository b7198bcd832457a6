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

/// A lookup. It has copies of the operation's data, since it may outlive the operation and the loop.
struct lookup : worker_job {
    std::string host;
    std::uint16_t port = 0;
    int result = 0;
    std::vector<endpoint> found;
    bool wants_services = false;
    std::vector<service_record> services;
    /// Null once the operation was cancelled. Used only on the loop's thread.
    resolve_op* operation = nullptr;
};

void run_lookup(worker_job& job) noexcept {
    auto& asked = static_cast<lookup&>(job);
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

void delete_lookup(worker_job& job) noexcept {
    delete &static_cast<lookup&>(job);
}

constexpr std::size_t lookup_threads = 8;

} // namespace

resolver::resolver(loop& owner) noexcept
    : loop_(owner), threads_(owner.backend(), lookup_threads, &run_lookup, &delete_lookup) {}

bool resolver::submit(resolve_op& operation) noexcept {
    try {
        auto asked = std::make_unique<lookup>();
        asked->host = operation.host;
        asked->port = operation.port;
        asked->wants_services = operation.services != nullptr;
        asked->operation = &operation;
        if (!asked->wants_services &&
            look_up(asked->host.c_str(), asked->port, AI_NUMERICHOST, operation.endpoints) == 0) {
            operation.result = 0;
        } else if (threads_.submit(*asked) != 0) {
            operation.result = EAI_AGAIN;
        } else {
            operation.request = asked.release();
            operation.state = op_state::in_flight;
            return false;
        }
    } catch (...) {
        operation.result = EAI_MEMORY;
    }
    operation.state = op_state::done;
    return true;
}

void resolver::cancel(resolve_op& operation) noexcept {
    auto& asked = *static_cast<lookup*>(operation.request);
    asked.operation = nullptr;
    if (threads_.take_back(asked)) {
        delete_lookup(asked);
    }
    loop_.complete_cancelled(operation);
}

void resolver::complete_finished() noexcept {
    while (worker_job* const job = threads_.take_finished()) {
        const std::unique_ptr<lookup> finished(static_cast<lookup*>(job));
        if (resolve_op* const operation = finished->operation) {
            operation->endpoints = std::move(finished->found);
            if (finished->wants_services) {
                *operation->services = std::move(finished->services);
            }
            operation->result = finished->result;
            loop_.complete(*operation);
        }
    }
}

} // namespace phoenix::net::detail
