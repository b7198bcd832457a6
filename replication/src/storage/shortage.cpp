#include "storage/shortage.hpp"

#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <utility>

namespace phoenix::replication {

namespace {

template <class T>
[[nodiscard]] net::task<T> outlast(std::function<net::task<T>()> step) {
    for (net::nanoseconds pause{0};;) {
        std::string reason;
        try {
            co_return co_await step();
        } catch (const std::system_error& e) {
            if (!is_shortage(e.code())) {
                throw;
            }
            reason = e.what();
        }
        if (pause == net::nanoseconds(0)) {
            net::loop& here = co_await net::this_loop();
            here.log(net::log_level::error, "replication.disk", "shortage",
                     "waiting until the shortage ends: " + reason, {{"reason", reason}});
        }
        pause = pause_in_shortage(pause);
        co_await net::sleep_for(pause);
    }
}

} // namespace

bool is_shortage(const std::error_code& error) noexcept {
    return error == std::errc::too_many_files_open || error == std::errc::too_many_files_open_in_system ||
           error == std::errc::no_space_on_device ||
           error == std::error_condition(EDQUOT, std::generic_category());
}

net::nanoseconds pause_in_shortage(net::nanoseconds previous) noexcept {
    return std::clamp<net::nanoseconds>(2 * previous, std::chrono::milliseconds(10), std::chrono::seconds(1));
}

net::task<> patient::retry(std::function<net::task<>()> step) {
    return outlast(std::move(step));
}

net::task<net::file> patient::open(std::string path, net::file_options options) {
    return outlast<net::file>([path = std::move(path), options] { return net::file::open(path, options); });
}

net::task<std::vector<std::string>> patient::list_directory(std::string path) {
    return outlast<std::vector<std::string>>(std::bind_front(&net::list_directory, std::move(path)));
}

net::task<> patient::create_directory(std::string path) {
    return retry(std::bind_front(&net::create_directory, std::move(path)));
}

net::task<> patient::sync_directory(std::string path) {
    return retry(std::bind_front(&net::sync_directory, std::move(path)));
}

net::task<> patient::rename_file(std::string from, std::string to) {
    return retry(std::bind_front(&net::rename_file, std::move(from), std::move(to)));
}

net::task<> patient::remove_file(std::string path) {
    return retry(std::bind_front(&net::remove_file, std::move(path)));
}

net::task<net::file> patient::lock_directory(std::string directory) {
    return outlast<net::file>(std::bind_front(&replication::lock_directory, std::move(directory)));
}

} // namespace phoenix::replication
