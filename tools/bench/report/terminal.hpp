// Shows a test in a terminal: a line for each interval, the progress, and a table of results. A sweep has a line
// for each step.
#pragma once

#include <bench/runner/client.hpp>
#include <bench/runner/result.hpp>

#include <ostream>

namespace phoenix::bench {

/// Flushes `out`. Throws std::runtime_error if output was lost, for example because the disk is full.
void flush_output(std::ostream& out);

class terminal final : public observer {
public:
    /// Also shows a progress line if `is_interactive` is true.
    terminal(std::ostream& out, bool is_interactive) noexcept : out_(out), is_interactive_(is_interactive) {}

    terminal(const terminal&) = delete;
    terminal& operator=(const terminal&) = delete;

    /// Erases the progress line, so that an error message has a line of its own.
    ~terminal() override { clear_progress(); }

    void begin(const result& test) override;
    void add(const result& test, const interval& last) override;
    void end(const result& test) override;
    void begin_sweep(const result& first) override;
    void add_step(const sweep& steps, const result& last) override;
    void end_sweep(const sweep& steps) override;

private:
    void clear_progress();

    std::ostream& out_;
    bool is_interactive_;
    /// True if the last line must be erased: it holds only the progress, or the ^C that the terminal has echoed.
    bool has_progress_ = false;
};

} // namespace phoenix::bench
