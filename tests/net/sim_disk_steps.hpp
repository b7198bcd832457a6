// Shorthands for operations on a simulated disk, for tests.
#pragma once

#include <phoenix/net/file.hpp>

#include "sim/disk.hpp"

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::net::sim_disk_steps {

using sim::disk;
using sim::disk_plan;
using sim::sector_bytes;
using descriptor = sim::disk::descriptor;

constexpr std::uint32_t always = 1'000'000;

inline file_options writable(file_creation creation = file_creation::if_missing) {
    file_options options;
    options.access = file_access::read_write;
    options.creation = creation;
    return options;
}

inline descriptor open(disk& on, std::string_view path, const file_options& options = writable()) {
    descriptor opened;
    BOOST_TEST_REQUIRE(on.open(path, options, opened) == 0);
    return opened;
}

inline int write(disk& on, const descriptor& into, std::uint64_t offset, std::string_view text) {
    return on.write(into, offset, std::as_bytes(std::span(text)));
}

inline std::string content(disk& on, const descriptor& of) {
    std::uint64_t size = 0;
    BOOST_TEST_REQUIRE(on.size(of, size) == 0);
    std::string text(size, '?');
    BOOST_TEST_REQUIRE(on.read(of, 0, std::as_writable_bytes(std::span(text))) == static_cast<int>(size));
    return text;
}

inline int sync(disk& on, descriptor&& which) {
    return on.sync(which, on.last_change());
}

inline int sync(disk& on, descriptor& which) {
    return on.sync(which, on.last_change());
}

inline void sync_names(disk& on, std::string_view path) {
    descriptor opened;
    BOOST_TEST_REQUIRE(on.open_directory(path, opened) == 0);
    BOOST_TEST_REQUIRE(sync(on, opened) == 0);
}

/// Creates a file that contains `text`. Synchronizes the file and the root directory.
inline descriptor durable(disk& on, std::string_view path, std::string_view text) {
    descriptor made = open(on, path);
    BOOST_TEST_REQUIRE(write(on, made, 0, text) == static_cast<int>(text.size()));
    BOOST_TEST_REQUIRE(sync(on, made) == 0);
    sync_names(on, "/");
    return made;
}

inline std::vector<std::string> names(disk& on, std::string_view path) {
    std::vector<std::string> found;
    BOOST_TEST_REQUIRE(on.list(path, found) == 0);
    return found;
}

inline std::string sectors(std::size_t count, char letter) {
    return std::string(count * sector_bytes, letter);
}

inline disk_plan with(const std::function<void(disk_plan&)>& change) {
    disk_plan options;
    change(options);
    return options;
}

} // namespace phoenix::net::sim_disk_steps
