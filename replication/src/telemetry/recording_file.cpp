#include "telemetry/recording_file.hpp"

#include <phoenix/codec/detail/recording.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/options.hpp>

#include "base/options_check.hpp"

#include <array>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

[[nodiscard]] net::task<> unless_file_is_missing(net::task<> operation) {
    try {
        co_await std::move(operation);
    } catch (const std::system_error& error) {
        if (error.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
    }
}

/// Renames a recording. Throws if `path` is anything else, such as a device or another node's open recording.
[[nodiscard]] net::task<> rename_old_recording(std::string path, std::string target) {
    const net::file_options options{.access = net::file_access::read_write};
    net::file old = co_await net::file::open(path, options);
    if (!old.try_lock()) {
        throw_error(errc::invalid_options, "another node records to " + path + ": choose another path");
    }
    const std::uint64_t size = co_await old.size();
    if (size == 0) {
        co_await old.resize(0); // fails for devices and pipes
        co_await net::remove_file(path);
        co_return;
    }
    std::array<std::byte, codec::frame_header::size> head{};
    [[maybe_unused]] const std::size_t count = co_await old.read_at(0, head);
    // A loss of power can leave zeros in place of the data.
    if (codec::frame_header::read(head.data()).kind != codec::recording_start::kind &&
        head != decltype(head){}) {
        throw_error(errc::invalid_options, "expected a recording or nothing at " + path +
                                               ", found another file: choose another path");
    }
    const std::string outdated = target + ".1";
    co_await unless_file_is_missing(net::remove_file(outdated));
    co_await net::rename_file(path, target);
}

} // namespace

recording_file::recording_file(std::string path, std::uint64_t bytes_max, codec::frame start)
    : path_(std::move(path)), bytes_max_(bytes_max), start_(std::move(start)) {
    constexpr options_check expect("recording_options");
    expect(start_.bytes().size() <= bytes_max / 2, "file_bytes_max",
           "at least twice the size of the list of types");
}

net::task<> recording_file::append(std::span<const std::byte> records) {
    if (!is_previous_aside_) {
        co_await set_previous_aside();
    }
    if (file_ && size_ + records.size() > bytes_max_) {
        const std::string older = path_ + ".1";
        co_await unless_file_is_missing(net::rename_file(path_, older));
        file_.reset();
    }
    if (!file_) {
        co_await create();
    }
    if (size_ == 0) {
        co_await file_->write_at(0, start_.bytes());
        size_ = start_.bytes().size();
    }
    co_await file_->write_at(size_, records);
    size_ += records.size();
    PHOENIX_ASSERT(size_ <= bytes_max_, "a recording stays within its limit", size_, bytes_max_);
}

net::task<> recording_file::set_previous_aside() {
    const std::string older = path_ + ".1";
    const std::string previous = path_ + ".previous";
    const std::string previous_older = previous + ".1";
    co_await unless_file_is_missing(rename_old_recording(path_, previous));
    co_await unless_file_is_missing(net::rename_file(older, previous_older));
    is_previous_aside_ = true;
}

net::task<> recording_file::create() {
    // An existing file would keep its permissions.
    const net::file_options options{.access = net::file_access::read_write,
                                    .creation = net::file_creation::must_be_new,
                                    .permissions = 0600};
    file_ = co_await net::file::open(path_, options);
    size_ = 0;
    static_cast<void>(file_->try_lock());
}

void recording_options::validate() const {
    constexpr options_check expect("node_options", "recording.");
    expect(file_bytes_max >= 64UL * 1024, "file_bytes_max", "at least 64 KiB");
}

} // namespace phoenix::replication
