#include "screen.hpp"

#include <stdexcept>

#if PHOENIX_HAS_NCURSES

#include <algorithm>
#include <cstdio>
#include <string>

// Without this, ncurses defines macros with names such as `move` and `erase`.
#define NCURSES_NOMACROS
#include <ncurses.h>
#include <poll.h>
#include <unistd.h>

namespace top {

namespace {

enum color_pair : short { warning_colors = 1, failure_colors };

[[nodiscard]] int attributes_of(line_style style) {
    switch (style) {
    case line_style::heading:
        return A_REVERSE;
    case line_style::warning:
        return static_cast<int>(A_BOLD) | COLOR_PAIR(warning_colors);
    case line_style::failure:
        return static_cast<int>(A_BOLD) | COLOR_PAIR(failure_colors);
    case line_style::plain:
        break;
    }
    return A_NORMAL;
}

[[nodiscard]] bool has_hung_up() {
    pollfd input{STDIN_FILENO, 0, 0};
    return ::poll(&input, 1, 0) > 0;
}

} // namespace

screen::screen() {
    if (::isatty(STDIN_FILENO) == 0 || ::isatty(STDOUT_FILENO) == 0) {
        throw std::runtime_error("expected a terminal as standard input and output: use --batch without one");
    }
    // Unlike initscr(), newterm() does not end the process if it fails.
    if (::newterm(nullptr, stdout, stdin) == nullptr) {
        throw std::runtime_error(
            "expected a known type of terminal in TERM, such as xterm: set it, or use --batch");
    }
    ::cbreak();
    ::noecho();
    ::nodelay(stdscr, true);
    ::keypad(stdscr, true);
    // wgetch() waits this many milliseconds for the rest of an escape sequence, and blocks the loop meanwhile.
    ::set_escdelay(25);
    ::curs_set(0);
    if (::has_colors() && ::start_color() == OK && ::use_default_colors() == OK) {
        ::init_pair(warning_colors, COLOR_YELLOW, -1);
        ::init_pair(failure_colors, COLOR_RED, -1);
    }
}

screen::~screen() {
    ::endwin();
}

bool screen::handle_input() {
    // ncurses adapts to a new size inside wgetch().
    for (int key = ::wgetch(stdscr); key != ERR; key = ::wgetch(stdscr)) {
        switch (key) {
        case 'q':
            return false;
        case KEY_DOWN:
            ++first_line_;
            break;
        case KEY_UP:
            --first_line_;
            break;
        case KEY_NPAGE:
            first_line_ += LINES;
            break;
        case KEY_PPAGE:
            first_line_ -= LINES;
            break;
        default:
            break;
        }
    }
    return !has_hung_up();
}

std::size_t screen::width() const noexcept {
    return static_cast<std::size_t>(std::max(COLS, 1));
}

void screen::draw(std::span<const line> lines) {
    const int count = static_cast<int>(lines.size());
    first_line_ = std::clamp(first_line_, 0, std::max(count - LINES, 0));
    ::werase(stdscr);
    for (int row = 0; row < std::min(LINES, count - first_line_); ++row) {
        const line& shown = lines[static_cast<std::size_t>(first_line_) + static_cast<std::size_t>(row)];
        std::string text = shown.text;
        text.resize(width(), ' ');
        ::wattrset(stdscr, attributes_of(shown.style));
        ::mvwaddstr(stdscr, row, 0, text.c_str());
    }
    ::wrefresh(stdscr);
}

} // namespace top

#else

namespace top {

screen::screen() {
    throw std::runtime_error(
        "this phoenix-top was built without ncurses: use --batch, or install libncurses-dev "
        "and build with -DPHOENIX_NCURSES=ON (Meson: -Dncurses=true)");
}

screen::~screen() = default;

bool screen::handle_input() {
    return false;
}

std::size_t screen::width() const noexcept {
    return 0;
}

void screen::draw(std::span<const line> /*lines*/) {
    first_line_ = 0;
}

} // namespace top

#endif
