#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>

#include "file_op.hpp"
#include "kernel/op_awaiter.hpp"
#include "kernel/path_argument.hpp"
#include "kernel/uninterrupted.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::net {

namespace {

task<> run_on_path(op_kind kind, const char* what, std::string path) {
    const char* const argument = detail::path_argument(what, path);
    detail::op_awaiter<path_op> running(kind, argument);
    const int result = co_await detail::uninterrupted(running);
    if (result < 0) {
        const std::string action = fmt::format("{} {}", what, path);
        co_return co_await detail::fail_with(detail::result_error(result), action);
    }
}

} // namespace

task<> rename_file(std::string from, std::string to) {
    constexpr const char* what = "rename";
    const char* const from_path = detail::path_argument(what, from);
    const char* const to_path = detail::path_argument(what, to);
    detail::op_awaiter<rename_op> renaming(from_path, to_path);
    const int result = co_await detail::uninterrupted(renaming);
    if (result < 0) {
        const std::string action = fmt::format("rename {} to {}", from, to);
        co_return co_await detail::fail_with(detail::result_error(result), action);
    }
}

task<> remove_file(std::string path) {
    return run_on_path(op_kind::remove_file, "remove file", std::move(path));
}

task<> sync_directory(std::string path) {
    return run_on_path(op_kind::sync_directory, "synchronize directory", std::move(path));
}

task<> create_directory(std::string path) {
    return run_on_path(op_kind::create_directory, "create directory", std::move(path));
}

task<std::vector<std::string>> list_directory(std::string path) {
    constexpr const char* what = "list directory";
    detail::op_awaiter<list_directory_op> listing(detail::path_argument(what, path));
    const int result = co_await listing;
    if (result < 0) {
        co_return detail::failure(detail::result_error(result), fmt::format("{} {}", what, path));
    }
    std::ranges::sort(listing.names);
    co_return std::move(listing.names);
}

} // namespace phoenix::net
