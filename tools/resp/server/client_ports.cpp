#include <resp/server/client_ports.hpp>

#include <utility>

#include <sys/stat.h>
#include <unistd.h>

namespace resp {

client_ports::client_ports(port_options options) : options_(std::move(options)) {
    if (!options_.tls.empty()) {
        net::tls_options settings = options_.handshakes;
        // A resumed session lacks the client's chain, so its certificate could not be verified again.
        settings.resumes_sessions = settings.client_certificates == net::tls_client_certificates::ignored;
        // Most Redis clients close without it, and RESP itself shows whether a request is complete.
        settings.requires_close_notify = false;
        context_.emplace(options_.credentials, settings);
    }
}

void client_ports::open(net::loop& here, const net::listener_options& options) {
    while (secure_.size() < options_.tls.size()) {
        secure_.emplace_back(here, options_.tls[secure_.size()], options);
    }
    while (plain_.size() < options_.plain.size()) {
        plain_.emplace_back(here, options_.plain[plain_.size()], options);
    }
    if (options_.unix_socket && plain_.size() == options_.plain.size()) {
        net::listener_options local = options;
        local.unlink_existing = true;
        local.permissions = options_.unix_permissions;
        plain_.emplace_back(here, *options_.unix_socket, local);
        const std::string path(options_.unix_socket->unix_name());
        struct stat status{};
        if (::lstat(path.c_str(), &status) == 0) {
            created_ = socket_file{path, status.st_dev, status.st_ino};
        }
    }
}

void client_ports::close() noexcept {
    // The file is removed first: as long as the listener is open, no other file can have the same inode.
    struct stat status{};
    if (created_ && ::lstat(created_->path.c_str(), &status) == 0 && status.st_dev == created_->device &&
        status.st_ino == created_->inode) {
        ::unlink(created_->path.c_str());
    }
    created_.reset();
    plain_.clear();
    secure_.clear();
}

std::string client_ports::describe() const {
    std::string text;
    for (const net::listener& each : plain_) {
        text += (text.empty() ? "" : " ") + each.local_endpoint().to_string();
    }
    for (const net::listener& each : secure_) {
        text += (text.empty() ? "tls:" : " tls:") + each.local_endpoint().to_string();
    }
    return text.empty() ? "nowhere" : text;
}

net::task<> client_ports::watch_certificates() {
    if (context_) {
        net::task<> watching = context_->watch(options_.files, options_.reload_interval);
        co_await std::move(watching);
    }
}

} // namespace resp
