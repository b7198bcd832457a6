#include "sim/sim_files.hpp"

#include "sim/sim_driver.hpp"
#include "sim/world_core.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::net::sim {

namespace {

std::string range(std::uint64_t offset, std::uint64_t bytes) {
    return fmt::format("{} bytes at {} of ", bytes, offset);
}

/// Returns a text like "write 120 bytes at 4096 of /log". An open file is named by the path used to open it.
std::string describe(const file_op& operation) {
    const std::string path =
        operation.target != nullptr ? static_cast<const file_handle&>(*operation.target).path : "";
    switch (operation.kind) {
    case op_kind::open_file:
        return std::string("open ") + static_cast<const open_file_op&>(operation).path;
    case op_kind::read_at: {
        const auto& reading = static_cast<const read_at_op&>(operation);
        return "read " + range(reading.offset, reading.buffer.size()) + path;
    }
    case op_kind::write_at: {
        const auto& writing = static_cast<const write_at_op&>(operation);
        return "write " + range(writing.offset, writing.data.size()) + path;
    }
    case op_kind::sync_data:
        return "synchronize " + path;
    case op_kind::file_size:
        return "get the size of " + path;
    case op_kind::resize_file:
        return fmt::format("resize {} to {} bytes", path,
                           static_cast<const resize_file_op&>(operation).bytes);
    case op_kind::preallocate: {
        const auto& taking = static_cast<const preallocate_op&>(operation);
        return "preallocate " + range(taking.offset, taking.bytes) + path;
    }
    case op_kind::rename: {
        const auto& renaming = static_cast<const rename_op&>(operation);
        return fmt::format("rename {} to {}", renaming.from, renaming.to);
    }
    case op_kind::remove_file:
        return std::string("remove ") + static_cast<const path_op&>(operation).path;
    case op_kind::create_directory:
        return std::string("make directory ") + static_cast<const path_op&>(operation).path;
    case op_kind::sync_directory:
        return std::string("synchronize directory ") + static_cast<const path_op&>(operation).path;
    case op_kind::list_directory:
        return std::string("list ") + static_cast<const list_directory_op&>(operation).path;
    default:
        return "an unknown operation";
    }
}

constexpr std::byte rubbish{0xd5};

disk::descriptor& target_of(const file_op& operation) {
    return static_cast<file_handle&>(*operation.target).opened;
}

std::size_t bytes_of(const file_op& operation) {
    switch (operation.kind) {
    case op_kind::read_at:
        return static_cast<const read_at_op&>(operation).buffer.size();
    case op_kind::write_at:
        return static_cast<const write_at_op&>(operation).data.size();
    default:
        return 0;
    }
}

bool makes_durable(op_kind kind) {
    return kind == op_kind::sync_data || kind == op_kind::sync_directory;
}

disk::needs needs_of(const file_op& operation) {
    switch (operation.kind) {
    case op_kind::open_file:
        return {.descriptor = true,
                .space =
                    static_cast<const open_file_op&>(operation).options.creation != file_creation::never};
    case op_kind::list_directory:
        return {.descriptor = true};
    case op_kind::sync_directory:
        return {.descriptor = true, .space = true};
    case op_kind::read_at:
    case op_kind::file_size:
        return {};
    default:
        return {.space = true};
    }
}

/// The system calls that find a file's size or list a directory never fail with EINTR.
bool is_interruptible(op_kind kind) {
    return kind != op_kind::file_size && kind != op_kind::list_directory;
}

} // namespace

sim_files::sim_files(sim_driver& owner, world_core& around, node_number number)
    : owner_(owner), around_(around), number_(number), self_(std::make_shared<sim_files*>(this)) {}

sim_files::~sim_files() {
    *self_ = nullptr;
}

void sim_files::at(monotonic_time when, void (sim_files::*what)(std::uint64_t), std::uint64_t number) {
    around_.at(when, [self = self_, what, number] {
        sim_files* const here = *self;
        if (here != nullptr && !here->has_ended_ && here->under_way_.contains(number)) {
            (here->*what)(number);
        }
    });
}

void sim_files::submit(file_op& operation) {
    operation.state = op_state::queued;
    if (operation.target != nullptr) {
        ++operation.target->in_flight;
    }
    const std::uint64_t number = ++count_;
    under_way_.emplace(number, request{.operation = &operation, .asked = around_.now(), .opened = {}});
    at(around_.now() + around_.disk_of(number_).draw_wait(), &sim_files::begin, number);
}

void sim_files::begin(std::uint64_t number) {
    disk& its = around_.disk_of(number_);
    if (its.stands_until() > around_.now()) {
        at(its.stands_until(), &sim_files::begin, number);
        return;
    }
    request& begun = under_way_.at(number);
    const op_kind kind = begun.operation->kind;
    begun.has_begun = true;
    begun.operation->state = op_state::in_flight;
    const disk_statistics before = its.counted();
    its.may_stand(around_.now());
    if (is_interruptible(kind) && its.may_interrupt()) {
        begun.result = -EINTR;
    } else if (const int lack = its.meet_shortage(around_.now(), needs_of(*begun.operation)); lack != 0) {
        begun.result = lack;
        if (kind == op_kind::sync_data) {
            its.fail_sync(target_of(*begun.operation));
        }
    } else if (kind == op_kind::write_at && its.draw() % 2 == 0) {
        begun.is_left = true;
    } else {
        begun.result = run(its, begun);
    }
    tell_faults(begun, before);
    at(around_.now() + its.draw_time(makes_durable(kind)), &sim_files::end, number);
}

void sim_files::end(std::uint64_t number) {
    disk& its = around_.disk_of(number_);
    if (its.stands_until() > around_.now()) {
        at(its.stands_until(), &sim_files::end, number);
        return;
    }
    request ended = std::move(under_way_.extract(number).mapped());
    file_op& operation = *ended.operation;
    const disk_statistics before = its.counted();
    int result = ended.is_left ? run(its, ended) : ended.result;
    if (makes_durable(operation.kind) && result == 0) {
        result = its.sync(operation.target != nullptr ? target_of(operation) : ended.opened, ended.until);
    }
    tell_faults(ended, before);
    if (operation.kind == op_kind::read_at) {
        std::ranges::copy(ended.data, static_cast<const read_at_op&>(operation).buffer.begin());
    }
    if (operation.kind == op_kind::open_file && result == 0) {
        auto& opening = static_cast<open_file_op&>(operation);
        opening.opened = new file_handle(ended.opened, opening.path);
    }
    tell(ended, result);
    owner_.complete(operation, result);
}

int sim_files::run(disk& its, request& of) const {
    file_op& operation = *of.operation;
    const std::uint32_t short_rate = around_.options().short_rate;
    switch (operation.kind) {
    case op_kind::open_file: {
        const auto& opening = static_cast<const open_file_op&>(operation);
        return its.open(opening.path, opening.options, of.opened);
    }
    case op_kind::read_at: {
        const auto& reading = static_cast<const read_at_op&>(operation);
        const std::size_t part = its.part_of(reading.buffer.size(), short_rate);
        of.data.resize(part);
        const int result = its.read(target_of(operation), reading.offset, of.data);
        of.data.resize(result > 0 ? static_cast<std::size_t>(result) : 0);
        std::ranges::fill(reading.buffer.first(of.data.size()), rubbish);
        return result;
    }
    case op_kind::write_at: {
        const auto& writing = static_cast<const write_at_op&>(operation);
        const auto part = writing.data.first(its.part_of(writing.data.size(), short_rate));
        around_.trace(part);
        return its.write(target_of(operation), writing.offset, part);
    }
    case op_kind::sync_data:
        of.until = its.last_change();
        return 0;
    case op_kind::file_size:
        return its.size(target_of(operation), static_cast<file_size_op&>(operation).bytes);
    case op_kind::resize_file:
        return its.resize(target_of(operation), static_cast<const resize_file_op&>(operation).bytes);
    case op_kind::preallocate: {
        const auto& taking = static_cast<const preallocate_op&>(operation);
        return its.preallocate(target_of(operation), taking.offset, taking.bytes);
    }
    case op_kind::rename: {
        const auto& renaming = static_cast<const rename_op&>(operation);
        return its.rename(renaming.from, renaming.to);
    }
    case op_kind::remove_file:
        return its.remove(static_cast<const path_op&>(operation).path);
    case op_kind::create_directory:
        return its.make_directory(static_cast<const path_op&>(operation).path);
    case op_kind::sync_directory:
        of.until = its.last_change();
        return its.open_directory(static_cast<const path_op&>(operation).path, of.opened);
    case op_kind::list_directory: {
        auto& listing = static_cast<list_directory_op&>(operation);
        return its.list(listing.path, listing.names);
    }
    default:
        return -EOPNOTSUPP;
    }
}

void sim_files::tell_faults(const request& befallen, const disk_statistics& before) const {
    if (around_.keeps_journal()) {
        around_.tell_disk(number_, before, describe(*befallen.operation));
    }
}

void sim_files::tell(const request& ended, int result, std::string_view words) const {
    if (!around_.keeps_journal()) {
        return;
    }
    const file_op& operation = *ended.operation;
    std::string text = describe(operation);
    if (!words.empty()) {
        text += ": " + std::string(words);
    } else if (result < 0) {
        text += ": " + std::generic_category().message(-result);
    } else if (const std::size_t wanted = bytes_of(operation); static_cast<std::size_t>(result) < wanted) {
        text += fmt::format(": only {} bytes", result);
    }
    around_.tell({.what = happening::file,
                  .node = number_,
                  .number = static_cast<std::uint64_t>(result < 0 ? -result : 0),
                  .duration = around_.now() - ended.asked,
                  .text = text});
}

bool sim_files::take_back(const op& operation) {
    const auto found = std::ranges::find_if(
        under_way_, [&operation](const auto& each) { return each.second.operation == &operation; });
    if (found == under_way_.end() || (found->second.has_begun && !has_ended_)) {
        return false;
    }
    under_way_.erase(found);
    return true;
}

void sim_files::end_process() {
    has_ended_ = true;
    for (const auto& [number, each] : under_way_) {
        if (each.has_begun) {
            tell(each, 0, "the process ended meanwhile");
        }
    }
    std::vector<file_op*> unwanted;
    std::erase_if(under_way_, [&unwanted](const auto& each) {
        file_op& operation = *each.second.operation;
        const bool is_unwanted = operation.state == op_state::cancelling;
        if (is_unwanted) {
            unwanted.push_back(&operation);
        }
        return is_unwanted;
    });
    for (file_op* const each : unwanted) {
        owner_.complete(*each, -ECANCELED);
    }
}

} // namespace phoenix::net::sim
