// Cancels a task while it writes a file.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>

#include <string>
#include <utility>

namespace phoenix::replication::testing {

inline net::task<> until_it_exists(std::string path) {
    for (bool is_there = false; !is_there;) {
        is_there = co_await exists(path);
    }
}

/// Runs `work` until it ends, or until the file `path` exists.
template <class Result>
net::task<> cancel_once_it_exists(net::task<Result> work, std::string path) {
    co_await net::when_any(std::move(work), until_it_exists(std::move(path)));
}

} // namespace phoenix::replication::testing
