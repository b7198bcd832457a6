// The terminal, through ncurses.
#pragma once

#include "table.hpp"

#include <cstddef>
#include <span>

namespace top {

/// Controls the terminal while this object exists. At most one screen may exist at a time.
class screen {
public:
    /// Throws std::runtime_error if standard input or output is not a terminal, if the terminal's type is unknown, or
    /// if this build lacks ncurses.
    screen();

    screen(const screen&) = delete;
    screen& operator=(const screen&) = delete;
    ~screen();

    /// Handles the keys that were pressed, and changes of the terminal's size. Does not wait. Returns false if the user
    /// has quit, or if the terminal is gone.
    [[nodiscard]] bool handle_input();

    /// The number of columns.
    [[nodiscard]] std::size_t width() const noexcept;

    /// Shows as much of `lines` as fits, from the position to which the user has scrolled.
    void draw(std::span<const line> lines);

private:
    int first_line_ = 0;
};

} // namespace top
