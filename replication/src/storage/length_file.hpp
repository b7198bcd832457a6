// The file `length` beside the segments of a journal, which says how long the journal was.
//
//   length_file file(folder, found.length);
//   co_await file.create();                 // before the first segment
//   co_await file.write(length, 2);
//
// Without this file, a journal that has lost its end would look like one whose last write was torn.
//
// The file is overwritten in place, so that a full disk is no obstacle. It has two copies of its content, in different
// blocks. Only one copy is written at a time, and only while the other one is durable. So a loss of power leaves at
// least one of them intact.
//
// All functions throw the errors of net::file. Use the class only on the loop's thread.
#pragma once

#include <phoenix/net/file.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/journal_reader.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace phoenix::replication {

inline constexpr std::string_view length_name = "length";

[[nodiscard]] std::string length_path(const std::string& folder);

/// Returns the later of the intact copies; nothing if the file is missing, or has no intact copy.
[[nodiscard]] net::task<std::optional<journal_length>> read_length(std::string folder);

/// Creates or replaces the file, atomically and durably.
[[nodiscard]] net::task<> replace_length(std::string folder, journal_length length);

class length_file {
public:
    /// `found` is the result of read_length().
    length_file(std::string folder, const std::optional<journal_length>& found);

    [[nodiscard]] bool exists() const noexcept { return exists_; }

    /// Creates the file, with a length of 0, unless it exists.
    [[nodiscard]] net::task<> create();

    /// Overwrites one copy, or both, and waits until they are durable. `length` must not be less than in an earlier call.
    [[nodiscard]] net::task<> write(journal_length length, unsigned copies);

    /// Opens the file. Also throws ENOENT if its name has passed to another file since the first call.
    [[nodiscard]] net::task<net::file> open();

private:
    const std::string folder_;
    bool exists_;
    /// The copy that is written next. The other one is intact and durable.
    unsigned next_copy_ = 0;
    std::uint64_t sequence_ = 0;
    /// See net::file::origin(); 0 until the first open().
    std::uint64_t origin_ = 0;
    net::semaphore turns_{1};
};

} // namespace phoenix::replication
