// Shortages of descriptors, disk space or quota. They end by themselves, or when an operator frees something, so a node
// waits for that instead of failing.
//
//   const net::file stamp = co_await patient::open(path);
//   co_await patient::retry([&] { return replace_length(folder, length); });
//
// The functions in `patient` are for steps without which their caller cannot go on, such as those of a start. They log
// the shortage once, and throw all other errors.
#pragma once

#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include <functional>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication {

[[nodiscard]] bool is_shortage(const std::error_code& error) noexcept;

/// Returns the pause before the next attempt, given the previous pause; zero before the first one.
[[nodiscard]] net::nanoseconds pause_in_shortage(net::nanoseconds previous) noexcept;

namespace patient {

/// Runs the task that `step` returns until it meets no shortage. A step that syncs a file must also write all of its
/// unsynced bytes, since a failed sync drops them.
[[nodiscard]] net::task<> retry(std::function<net::task<>()> step);

// These work like their namesakes in net/file.hpp.

[[nodiscard]] net::task<net::file> open(std::string path, net::file_options options = {});
[[nodiscard]] net::task<std::vector<std::string>> list_directory(std::string path);
[[nodiscard]] net::task<> create_directory(std::string path);
[[nodiscard]] net::task<> sync_directory(std::string path);
[[nodiscard]] net::task<> rename_file(std::string from, std::string to);
[[nodiscard]] net::task<> remove_file(std::string path);

/// Works like its namesake in data_directory.hpp.
[[nodiscard]] net::task<net::file> lock_directory(std::string directory);

} // namespace patient

} // namespace phoenix::replication
