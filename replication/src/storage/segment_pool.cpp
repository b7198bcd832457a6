#include "storage/segment_pool.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/error.hpp>

#include "base/failure.hpp"
#include "storage/file_io.hpp"
#include "storage/shortage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <chrono>
#include <iterator>
#include <span>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr std::string_view segments_component = "replication.journal";
/// Minimum number of free files: the next one to write to, and the reserved one.
constexpr std::size_t spares_min = 2;
constexpr std::size_t spares_max = 3;
constexpr net::nanoseconds until_next_attempt = std::chrono::seconds(1);

/// Overwrites a file with its own content, and makes it durable. A sync alone is not enough: if an earlier sync failed,
/// the kernel does not write the data again.
[[nodiscard]] net::task<> rewrite(std::string path) {
    net::file file = co_await net::file::open(std::move(path), write_existing);
    std::vector<std::byte> part(std::size_t{1024} * 1024);
    for (std::uint64_t at = 0;;) {
        const std::size_t taken = co_await file.read_at(at, part);
        if (taken == 0) {
            break;
        }
        co_await file.write_at(at, std::span(part).first(taken));
        at += taken;
    }
    co_await file.sync_data();
}

} // namespace

[[gnu::cold]] segment_pool::segment_pool(net::loop& owner, std::string folder, const journal_options& options,
                                         const journal_content& before, std::uint64_t first,
                                         length_file& length, std::function<void()> changed)
    : loop_(owner), folder_(std::move(folder)), options_(options), length_(length),
      changed_(std::move(changed)), used_(before.used.begin(), before.used.end()), free_(before.free),
      repeated_(before.repeated.begin(), before.repeated.end()),
      repeated_until_(before.next - 1 + (before.is_tail_contiguous ? 0 : before.tail.size())),
      files_made_(last_segment_number(before)) {
    options_.validate();
    // Files of the wrong size are deleted: an earlier process may have ended while it was allocating them.
    const auto unusable = std::ranges::partition(free_, [&](const journal_file& each) {
        return !each.has_failed && each.bytes == regular_size(each.bytes);
    });
    for (const journal_file& each : unusable) {
        unwanted_.push_back(each.path);
    }
    free_.erase(unusable.begin(), unusable.end());
    // The journal continues with the size of its last file, unless it would then need an allocation, which may fail.
    std::uint64_t reusable = 0;
    for (const journal_file& each : free_.empty() ? before.repeated : free_) {
        reusable = std::max(reusable, each.bytes);
    }
    const std::uint64_t last = used_.empty() ? reusable : used_.back().bytes;
    spare_bytes_ = next_bytes_ = segment_bytes_ =
        regular_size(reusable != 0 ? std::min(last, reusable) : last);
    drop_small_spares();
    const auto first_repeated =
        std::ranges::find_if(used_, [&](const journal_file& each) { return each.first >= first; });
    if (first < before.next && first_repeated != used_.end()) {
        // If several files are moved to `repeated_` here, the last file may lack records that the others have.
        may_free_duplicates_ = used_.end() - first_repeated == 1;
        std::move(first_repeated, used_.end(), std::back_inserter(repeated_));
        used_.erase(first_repeated, used_.end());
    }
    spare_wanted_.set();
}

net::task<> segment_pool::run() {
    if (may_free_duplicates_ && free_.empty() && repeated_.size() > 1) {
        co_await free_duplicates();
    }
    for (;;) {
        co_await spare_wanted_.wait();
        spare_wanted_.reset();
        co_await delete_unwanted();
        co_await keep_spares();
        if (std::exchange(is_full_, false)) {
            loop_.log(net::log_level::info, segments_component, "journal_has_room",
                      "the journal can grow again", {{"directory", folder_}});
            changed_();
        }
        has_spare_.set();
    }
}

std::uint64_t segment_pool::regular_size(std::uint64_t bytes) const noexcept {
    const std::uint64_t first = std::min(options_.first_segment_bytes, options_.segment_bytes);
    return bytes >= options_.segment_bytes ? options_.segment_bytes
                                           : first * std::bit_floor(std::max(bytes, first) / first);
}

std::uint64_t segment_pool::new_file_bytes() const noexcept {
    return is_growing_ && !is_full_
               ? std::max(next_bytes_, regular_size(std::min(2 * segment_bytes_, growth_limit_)))
               : segment_bytes_;
}

void segment_pool::grow(std::uint64_t backlog_bytes) noexcept {
    is_growing_ = true;
    const std::uint64_t doubled = regular_size(2 * next_bytes_);
    const bool is_due = doubled <= growth_limit_ && spares(next_bytes_) == spares(doubled);
    if (!is_full_ && (is_due || backlog_bytes >= next_bytes_)) {
        next_bytes_ = doubled;
    }
}

void segment_pool::drop_small_spares() {
    const auto is_small = [this](const journal_file& each) {
        return each.bytes < segment_bytes_;
    };
    for (const journal_file& each : free_) {
        if (is_small(each)) {
            unwanted_.push_back(each.path);
        }
    }
    std::erase_if(free_, is_small);
}

void segment_pool::note_failure() noexcept {
    if (!used_.empty()) {
        used_.back().has_failed = true;
    }
}

void segment_pool::note_durable(std::uint64_t last) {
    // Until the last copy is durable, a loss of power may leave only the originals.
    if (!repeated_.empty() && last >= repeated_until_) {
        for (journal_file& each : std::exchange(repeated_, {})) {
            release(std::move(each));
        }
    }
}

std::uint64_t segment_pool::bytes() const noexcept {
    std::uint64_t sum = 0;
    for (const journal_file& each : used_) {
        sum += each.bytes;
    }
    return sum;
}

[[gnu::cold]] net::task<> segment_pool::free_duplicates() {
    const journal_file last = repeated_.back();
    const std::string failure = co_await failure_of(rewrite(last.path));
    if (!failure.empty()) {
        loop_.log(net::log_level::warning, segments_component, "journal_rewrite_failed", failure,
                  {{"directory", folder_}, {"reason", failure}});
        co_return;
    }
    if (repeated_.empty()) {
        co_return; // the journal was interrupted meanwhile, or has repeated the records
    }
    repeated_.pop_back();
    const auto others =
        std::ranges::partition(repeated_, [&](const journal_file& each) { return each.first < last.first; });
    for (journal_file& each : others) {
        release(std::move(each));
    }
    repeated_.erase(others.begin(), others.end());
    repeated_.push_back(last);
}

std::size_t segment_pool::spares(std::uint64_t bytes) const noexcept {
    return static_cast<std::size_t>(
        std::ranges::count_if(free_, [&](const journal_file& each) { return each.bytes >= bytes; }));
}

bool segment_pool::may_enter(std::uint64_t bytes) const noexcept {
    // Only a snapshot or a checkpoint frees space, and it needs durable records of its own. If ordinary records took
    // the last file, a full disk would stay full for ever.
    return spares(bytes) > (is_full_ && !may_use_reserve_ ? 1U : 0U);
}

void segment_pool::use_reserve(bool may) noexcept {
    may_use_reserve_ = may;
    has_spare_.set();
}

net::task<std::optional<std::string>> segment_pool::enter(std::uint64_t bytes, std::uint64_t first) {
    spare_bytes_ = std::max(segment_bytes_, bytes);
    is_interrupted_ = false;
    while (!may_enter(bytes) && !is_interrupted_) {
        has_spare_.reset();
        spare_wanted_.set();
        co_await has_spare_.wait();
    }
    spare_bytes_ = segment_bytes_;
    if (is_interrupted_) {
        co_return std::nullopt;
    }
    // Takes the smallest file that is large enough.
    const auto found = std::ranges::min_element(
        free_, {}, [bytes](const journal_file& each) { return std::pair(each.bytes < bytes, each.bytes); });
    journal_file next = std::move(*found);
    PHOENIX_ASSERT(next.bytes >= bytes && !next.has_failed,
                   "a segment is reused only if it is large enough, and has never failed", next.bytes, bytes,
                   next.has_failed);
    free_.erase(found);
    // The smaller files remain the reserve until there is a larger one.
    if (bytes >= next_bytes_ && spares(next_bytes_) > 0) {
        spare_bytes_ = segment_bytes_ = next_bytes_;
        drop_small_spares();
    }
    spare_wanted_.set();
    next.first = first;
    used_.push_back(next);
    co_return next.path;
}

void segment_pool::interrupt() {
    is_interrupted_ = true;
    next_bytes_ = segment_bytes_;
    has_spare_.set();
    for (journal_file& each : std::exchange(repeated_, {})) {
        const auto index = std::ranges::lower_bound(used_, each.first, {}, &journal_file::first);
        used_.insert(index, std::move(each));
    }
}

void segment_pool::forget_before(std::uint64_t number) {
    // A file ends where the next one begins. The last file always stays, since the journal is writing to it.
    while (used_.size() > 1 && used_[1].first <= number) {
        release(std::move(used_.front()));
        used_.pop_front();
    }
}

void segment_pool::release(journal_file&& unneeded) {
    const bool fits = unneeded.bytes == regular_size(unneeded.bytes) && unneeded.bytes >= new_file_bytes();
    if (!unneeded.has_failed && fits && free_.size() < spares_max) {
        free_.push_back(std::move(unneeded));
        has_spare_.set();
    } else {
        unwanted_.push_back(std::move(unneeded.path));
    }
    spare_wanted_.set();
}

bool segment_pool::lacks_spares() const noexcept {
    return spare_bytes_ > segment_bytes_ ? spares(spare_bytes_) == 0
                                         : spares(is_full_ ? segment_bytes_ : next_bytes_) < spares_min;
}

[[gnu::cold]] net::task<> segment_pool::keep_spares() {
    while (lacks_spares()) {
        std::string failure;
        try {
            const std::uint64_t size = spare_bytes_ > segment_bytes_ ? spare_bytes_ : new_file_bytes();
            journal_file made = co_await allocate(size);
            free_.push_back(std::move(made));
            has_spare_.set();
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            failure = e.what();
        }
        if (!failure.empty()) {
            if (!std::exchange(is_full_, true)) {
                loop_.log(net::log_level::error, segments_component, "journal_full",
                          "changes that must be durable are refused until the journal can grow: " + failure,
                          {{"directory", folder_}, {"reason", failure}});
            }
            changed_();
            co_await net::sleep_for(until_next_attempt);
            co_await delete_unwanted();
        }
    }
}

[[gnu::cold]] net::task<> segment_pool::delete_unwanted() {
    for (const std::string& each : std::exchange(unwanted_, {})) {
        try {
            co_await net::remove_file(each);
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            if (is_shortage(e.code())) {
                unwanted_.push_back(each); // a copy-on-write disk needs space even for this
            } else {
                loop_.log(net::log_level::warning, segments_component, "journal_remove_failed", e.what(),
                          {{"directory", folder_}, {"reason", e.what()}});
            }
        }
    }
}

[[gnu::cold]] net::task<journal_file> segment_pool::allocate(std::uint64_t bytes) {
    // A reader takes a segment without this file for damage.
    co_await length_.create();
    journal_file made{fmt::format("{}/segment-{}", folder_, ++files_made_), bytes};
    net::file_options options = write_or_create;
    options.creation = net::file_creation::must_be_new;
    net::file opened = co_await net::file::open(made.path, options);
    try {
        co_await allocate_segment(opened, bytes);
        // Syncing a file does not make its name durable. A loss of power could remove it with all of its records.
        co_await net::sync_directory(folder_);
    } catch (...) {
        opened.close();
        unwanted_.push_back(made.path);
        throw;
    }
    co_return made;
}

} // namespace phoenix::replication
