// File operations of a simulated node, executed by its disk with realistic durations.
//
// An operation waits briefly before it begins, and can be cancelled until then. Most operations take effect when they
// begin, and report the result when they end. But half of the writes take effect only at their end. A synchronization
// covers the changes made before it began, and makes them durable at its end.
//
// A read fills its buffer with garbage when it begins, and with the data when it ends. This exposes programs that use
// the buffer too early. When the process ends, operations that have begun may or may not have taken effect.
#pragma once

#include <phoenix/net/detail/frame_pool.hpp>
#include <phoenix/net/driver.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/time.hpp>

#include "file_op.hpp"
#include "sim/disk.hpp"
#include "sim/machine.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::net::sim {

/// A descriptor of the simulated driver.
class sim_handle : public handle, public detail::pooled {
public:
    enum class kind : std::uint8_t { stream, listener, udp, file };

    const kind what;
    /// True if closing the handle drops unsent data and resets the connection.
    bool resets = false;

protected:
    explicit sim_handle(kind what) noexcept : what(what) {}

    ~sim_handle() = default;
};

class sim_driver;
class world_core;

class file_handle final : public sim_handle {
public:
    file_handle(disk::descriptor opened, std::string path) noexcept
        : sim_handle(kind::file), opened(std::move(opened)), path(std::move(path)) {}

    disk::descriptor opened;
    /// The path by which the file was opened. Used in the journal.
    const std::string path;
};

class sim_files {
public:
    sim_files(sim_driver& owner, world_core& around, node_number number);

    sim_files(const sim_files&) = delete;
    sim_files& operator=(const sim_files&) = delete;
    ~sim_files();

    /// Starts an operation. It never completes within this call.
    void submit(file_op& operation);

    /// Cancels an operation. Returns false, and does nothing, if the operation has already begun.
    [[nodiscard]] bool take_back(const op& operation);

    /// Stops all operations. Operations in the state `cancelling` complete with ECANCELED. From then on, take_back()
    /// can cancel the remaining operations, even if they have begun.
    void end_process();

private:
    struct request {
        file_op* operation;
        monotonic_time asked;
        bool has_begun = false;
        /// A write that takes effect at its end.
        bool is_left = false;
        int result = 0;
        std::vector<std::byte> data = {};
        /// For a synchronization: the last change that it makes durable.
        change_number until = 0;
        disk::descriptor opened;
    };

    void at(monotonic_time when, void (sim_files::*what)(std::uint64_t), std::uint64_t number);
    void begin(std::uint64_t number);
    void end(std::uint64_t number);
    [[nodiscard]] int run(disk& its, request& of) const;
    void tell_faults(const request& befallen, const disk_statistics& before) const;
    /// Records the end of an operation in the journal. If `words` is not empty, it is recorded instead of the result.
    void tell(const request& ended, int result, std::string_view words = {}) const;

    sim_driver& owner_;
    world_core& around_;
    const node_number number_;
    bool has_ended_ = false;
    std::map<std::uint64_t, request> under_way_;
    std::uint64_t count_ = 0;
    // Scheduled events use this pointer, which is null once this object is destroyed.
    std::shared_ptr<sim_files*> self_;
};

} // namespace phoenix::net::sim
