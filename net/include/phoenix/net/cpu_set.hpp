// The CPUs on which a thread may run. New threads inherit the CPUs of their creator, so a thread that is started from a
// pinned loop (loop_options::cpu) shares the loop's CPU unless the thread selects other CPUs:
//
//   const cpu_set all = cpu_set::of_this_thread();              // before loop::run()
//   std::jthread worker([all] { all.apply(); compress(); });    // in a task
#pragma once

#include <phoenix/config.hpp>

#include <optional>
#include <string>

#include <sched.h>

namespace phoenix::net {

class cpu_set {
public:
    /// The highest number of a CPU that a set can contain.
    static constexpr unsigned cpu_max = CPU_SETSIZE - 1;

    /// Returns the CPUs of the calling thread; an empty set if the machine has more CPUs than a set can contain.
    [[nodiscard]] static cpu_set of_this_thread() noexcept;

    /// Precondition: `cpu <= cpu_max`.
    [[nodiscard]] static cpu_set of(unsigned cpu) noexcept;

    /// Restricts the calling thread to these CPUs. Does nothing and returns false if none of them is allowed.
    bool apply() const noexcept; // NOLINT(modernize-use-nodiscard)

    /// Returns the numbers of the CPUs, as in "0-3,8".
    [[nodiscard]] std::string to_string() const;

private:
    cpu_set_t cpus_{};
};

/// Keeps the calling thread on one CPU while this object exists. Does nothing if no CPU is given.
class cpu_pin {
public:
    /// Throws errc::invalid_options if the thread may not use this CPU.
    explicit cpu_pin(std::optional<unsigned> cpu);
    ~cpu_pin();

    cpu_pin(const cpu_pin&) = delete;
    cpu_pin& operator=(const cpu_pin&) = delete;

private:
    std::optional<cpu_set> before_;
};

} // namespace phoenix::net
