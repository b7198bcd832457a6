#include "sim/disk.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

namespace phoenix::net::sim {

namespace {

/// Maximum file size, as on ext4 with blocks of 4 KiB and 32-bit block numbers.
constexpr std::uint64_t file_bytes_max = (std::uint64_t{1} << 44) - 4'096;
constexpr std::uint64_t directory_bytes = 4'096;

bool is_too_far(std::uint64_t offset, std::uint64_t bytes) {
    return offset > file_bytes_max || bytes > file_bytes_max - offset;
}

} // namespace

disk::disk(std::uint64_t seed, const disk_plan& options) : random_(seed) {
    behave(options);
}

void disk::behave(const disk_plan& options) {
    options.validate();
    plan_ = options;
    room_->all = (options.capacity_bytes + sector_bytes - 1) / sector_bytes;
}

void disk::calm() noexcept {
    is_calm_ = true;
    shortage_.reset();
    room_->all = 0;
}

void disk::lose_power() {
    stands_until_ = monotonic_time::min();
    names_.lose_power(random_, counted_);
}

std::vector<stored_file> disk::list_files(const std::string& directory) {
    std::vector<stored_file> files;
    disk_entry found;
    if (names_.find(directory, found) < 0 || found.directory == nullptr) {
        return files;
    }
    for (const auto& [name, entry] : found.directory->now) {
        const std::string path = directory + (directory.ends_with('/') ? "" : "/") + name;
        if (entry.directory != nullptr) {
            const std::vector<stored_file> below = list_files(path);
            files.insert(files.end(), below.begin(), below.end());
        } else {
            files.push_back({path, entry.file->used_bytes()});
        }
    }
    return files;
}

void disk::inflict(const file_damage& damage) {
    constexpr std::uint64_t block_bytes = 4'096;
    disk_names::position where;
    disk_entry found;
    if (names_.locate(damage.path, where) < 0 || where.name.empty() || names_.look(where, found) < 0) {
        return;
    }
    if (damage.what == file_damage::kind::deleted) {
        names_.remove_entry(++changes_, where, found);
        names_.sync(where.parent(), changes_);
    } else if (found.file == nullptr || damage.offset >= found.file->size()) {
        return;
    } else if (damage.what == file_damage::kind::cut) {
        found.file->resize(++changes_, damage.offset);
        found.file->sync(changes_);
    } else {
        const std::uint64_t begin = damage.offset / block_bytes * block_bytes;
        found.file->overwrite(begin,
                              std::vector<std::byte>(std::min(block_bytes, found.file->size() - begin)));
    }
}

bool disk::strikes(std::uint32_t rate, std::uint64_t& count) {
    const bool does = rate != 0 && !is_calm_ && random_.chance(rate);
    count += does ? 1 : 0;
    return does;
}

bool disk::misdirect(disk_file& meant, std::uint64_t offset, std::span<const std::byte> data) {
    std::vector<std::shared_ptr<disk_file>> files;
    names_.for_each_file([&files](const std::shared_ptr<disk_file>& each) {
        if (each->size() > 0) {
            files.push_back(each);
        }
    });
    if (files.empty()) {
        return false;
    }
    disk_file& hit = *files[random_.below(files.size())];
    const std::uint64_t sector = random_.below((hit.size() + sector_bytes - 1) / sector_bytes);
    const std::uint64_t at = sector * sector_bytes + offset % sector_bytes;
    if (at >= hit.size() || (&hit == &meant && at == offset)) {
        return false;
    }
    hit.overwrite(at, data.first(std::min<std::uint64_t>(data.size(), hit.size() - at)));
    if (offset + data.size() > meant.size()) {
        meant.resize(++changes_, offset + data.size());
    }
    return true;
}

void disk::corrupt(disk_file& file, std::uint64_t offset, std::size_t bytes) {
    const std::uint64_t first = offset / sector_bytes;
    const std::uint64_t last = (offset + bytes - 1) / sector_bytes;
    const std::uint64_t sector = random_.between(first, last);
    const std::uint64_t bit = random_.below(sector_bytes * 8);
    counted_.corruptions += file.flip_bit(sector, bit) ? 1 : 0;
}

int disk::refuse_name(bool is_new) {
    if (strikes(plan_.name_error_rate, counted_.name_errors)) {
        return -EIO;
    }
    if (is_new && !room_->has(1)) {
        names_.sync_all();
        if (!room_->has(1)) {
            ++counted_.full;
            return -ENOSPC;
        }
    }
    return 0;
}

int disk::open(std::string_view path, const file_options& options, descriptor& opened) {
    if (const int refused = refuse_name(false); refused < 0) {
        return refused;
    }
    disk_names::position where;
    disk_entry there;
    int result = names_.locate(path, where);
    if (result == 0 && options.creation != file_creation::never && where.wants_directory &&
        !where.name.empty()) {
        // A path that ends in a slash can only name a directory, and open() cannot create directories.
        return -EISDIR;
    }
    if (result == 0) {
        result = names_.look(where, there);
    }
    const bool is_writable = options.access == file_access::read_write;
    if (result == -ENOENT && options.creation != file_creation::never) {
        if (where.name.empty()) {
            return -ENOENT;
        }
        if (const int refused = refuse_name(true); refused < 0) {
            return refused;
        }
        there.file = std::make_shared<disk_file>(room_);
        names_.add_file(++changes_, where, there.file);
    } else if (result < 0) {
        return result;
    } else if (options.creation == file_creation::must_be_new) {
        return -EEXIST;
    } else if (there.directory != nullptr && is_writable) {
        return -EISDIR;
    }
    if (options.truncate) {
        there.file->resize(++changes_, 0);
    }
    opened = {.what = there,
              .is_writable = is_writable,
              .failures_reported = there.file != nullptr ? there.file->failed_syncs() : 0};
    return 0;
}

int disk::read(const descriptor& from, std::uint64_t offset, std::span<std::byte> out) {
    ++counted_.reads;
    if (from.what.directory != nullptr) {
        return -EISDIR;
    }
    disk_file& file = *from.what.file;
    if (out.empty() || offset >= file.size()) {
        return 0;
    }
    if (strikes(plan_.read_error_rate, counted_.read_errors)) {
        return -EIO;
    }
    const std::size_t taken = std::min<std::uint64_t>(out.size(), file.size() - offset);
    std::uint64_t tries = 0;
    if (strikes(plan_.corrupt_rate, tries)) {
        corrupt(file, offset, taken);
    }
    file.read(offset, out.first(taken));
    return static_cast<int>(taken);
}

int disk::write(const descriptor& into, std::uint64_t offset, std::span<const std::byte> data) {
    ++counted_.writes;
    if (!into.is_writable) {
        return -EBADF;
    }
    if (data.empty()) {
        return 0;
    }
    if (offset >= file_bytes_max) {
        return -EFBIG;
    }
    data = data.first(std::min<std::uint64_t>(data.size(), file_bytes_max - offset));
    disk_file& file = *into.what.file;
    if (strikes(plan_.write_error_rate, counted_.write_errors)) {
        // The caller does not learn how much was written.
        static_cast<void>(file.write(++changes_, offset, data.first(random_.below(data.size()))));
        return -EIO;
    }
    std::uint64_t tries = 0;
    if (strikes(plan_.misdirect_rate, tries) && misdirect(file, offset, data)) {
        ++counted_.misdirections;
        return static_cast<int>(data.size());
    }
    const change_number change = ++changes_;
    const auto write_if_possible = [&] {
        return plan_.is_copy_on_write && !room_->has(1) ? 0 : file.write(change, offset, data);
    };
    std::size_t written = write_if_possible();
    if (written == 0) {
        // Removed files take up space until their removal is durable, so synchronize all names and retry.
        names_.sync_all();
        written = write_if_possible();
    }
    if (written == 0) {
        ++counted_.full;
        return -ENOSPC;
    }
    return static_cast<int>(written);
}

int disk::sync(descriptor& which, change_number until) {
    ++counted_.syncs;
    const bool fails = strikes(plan_.sync_error_rate, counted_.sync_errors);
    if (which.what.directory != nullptr) {
        if (!fails) {
            names_.sync(*which.what.directory, until);
        }
        return fails ? -EIO : 0;
    }
    disk_file& file = *which.what.file;
    if (fails) {
        file.fail_sync(until, random_, counted_);
    } else {
        file.sync(until);
    }
    return std::exchange(which.failures_reported, file.failed_syncs()) != file.failed_syncs() ? -EIO : 0;
}

int disk::size(const descriptor& of, std::uint64_t& bytes) const {
    bytes = of.what.directory != nullptr ? directory_bytes : of.what.file->size();
    return 0;
}

int disk::resize(const descriptor& which, std::uint64_t bytes) {
    if (!which.is_writable) {
        return -EINVAL;
    }
    if (is_too_far(bytes, 0)) {
        return -EFBIG;
    }
    if (strikes(plan_.write_error_rate, counted_.write_errors)) {
        return -EIO;
    }
    which.what.file->resize(++changes_, bytes);
    return 0;
}

int disk::preallocate(const descriptor& which, std::uint64_t offset, std::uint64_t bytes) {
    if (!which.is_writable) {
        return -EBADF;
    }
    if (bytes == 0) {
        return -EINVAL;
    }
    if (is_too_far(offset, bytes)) {
        return -EFBIG;
    }
    const change_number change = ++changes_;
    disk_file& file = *which.what.file;
    if (file.reserve(change, offset, bytes)) {
        return 0;
    }
    names_.sync_all();
    if (file.reserve(change, offset, bytes)) {
        return 0;
    }
    ++counted_.full;
    return -ENOSPC;
}

int disk::rename(std::string_view from, std::string_view to) {
    const int refused = refuse_name(false);
    return refused < 0 ? refused : names_.rename(++changes_, from, to);
}

int disk::remove(std::string_view path) {
    const int refused = refuse_name(false);
    return refused < 0 ? refused : names_.remove(++changes_, path);
}

int disk::make_directory(std::string_view path) {
    const int refused = refuse_name(true);
    return refused < 0 ? refused : names_.make_directory(++changes_, path);
}

int disk::open_directory(std::string_view path, descriptor& opened) {
    if (const int refused = refuse_name(false); refused < 0) {
        return refused;
    }
    disk_entry found;
    const int result = names_.find(path, found);
    if (result < 0) {
        return result;
    }
    if (found.directory == nullptr) {
        return -ENOTDIR;
    }
    opened = {.what = found};
    return 0;
}

int disk::list(std::string_view path, std::vector<std::string>& names) {
    descriptor opened;
    const int result = open_directory(path, opened);
    if (result < 0) {
        return result;
    }
    for (const auto& [name, entry] : opened.what.directory->now) {
        names.push_back(name);
    }
    return 0;
}

void disk::expect(const shortage& lack) noexcept {
    shortage_ = lack;
    shortage_ends_.reset();
}

int disk::meet_shortage(monotonic_time now, needs of) {
    if (shortage_ends_ && *shortage_ends_ <= now) {
        shortage_.reset();
    }
    if (std::uint64_t tries = 0; !shortage_ && strikes(plan_.shortage_rate, tries)) {
        const auto what = static_cast<shortage::kind>(random_.below(3));
        expect({what, random_.below(2) == 0 ? nanoseconds(0) : up_to(plan_.shortage)});
    }
    if (!shortage_ || !(shortage_->what == shortage::kind::descriptors ? of.descriptor : of.space)) {
        return 0;
    }
    if (shortage_->spared_calls > 0) {
        --shortage_->spared_calls;
        return 0;
    }
    shortage_ends_ = shortage_ends_.value_or(later(now, shortage_->time));
    ++counted_.shortages;
    constexpr std::array errors{EMFILE, ENOSPC, EDQUOT};
    return -errors.at(std::to_underlying(shortage_->what));
}

void disk::fail_sync(descriptor& which) {
    if (which.what.file != nullptr) {
        which.what.file->fail_sync(changes_, random_, counted_);
        which.failures_reported = which.what.file->failed_syncs();
    }
}

nanoseconds disk::up_to(nanoseconds most) {
    return nanoseconds(random_.between(0, static_cast<std::uint64_t>(most.count())));
}

nanoseconds disk::draw_wait() {
    return up_to(plan_.jitter);
}

nanoseconds disk::draw_time(bool makes_durable) {
    const nanoseconds time = makes_durable ? plan_.sync : plan_.operation;
    return random_.chance(plan_.tail_rate) ? time + up_to(plan_.tail) : time;
}

void disk::stand(monotonic_time now, nanoseconds time) noexcept {
    ++counted_.stalls;
    stands_until_ = std::max(stands_until_, later(now, time));
}

void disk::may_stand(monotonic_time now) {
    std::uint64_t tries = 0;
    if (strikes(plan_.stall_rate, tries)) {
        stand(now, up_to(plan_.stall));
    }
}

bool disk::may_interrupt() {
    return strikes(plan_.interrupt_rate, counted_.interruptions);
}

std::size_t disk::part_of(std::size_t most, std::uint32_t short_rate) {
    return most > 1 && random_.chance(short_rate) ? random_.between(1, most) : most;
}

} // namespace phoenix::net::sim
