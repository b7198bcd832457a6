// A text table that adapts to the width of a terminal.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace top {

enum class line_style : std::uint8_t { plain, heading, warning, failure };

struct line {
    /// Printable ASCII, so each byte takes one column of the terminal.
    std::string text;
    line_style style = line_style::plain;
};

struct column {
    std::string_view heading;
    /// If the table is too wide, columns are dropped, those with the lowest priority first.
    int priority = 0;
    bool is_numeric = true;
};

class table {
public:
    explicit table(std::vector<column> columns);

    /// Adds a row, which may have fewer cells than there are columns. `note` follows the last cell. It is not aligned,
    /// and does not count towards the width of the table.
    void add(std::vector<std::string> cells, line_style style, std::string note = {});

    /// Appends the headings and the rows. Lines can exceed `width` because of a note, or if only one column is left.
    void write(std::vector<line>& out, std::size_t width) const;

private:
    struct row {
        std::vector<std::string> cells;
        line_style style;
        std::string note;
    };

    /// Returns the width of each column; 0 if the column is dropped.
    [[nodiscard]] std::vector<std::size_t> layout(std::size_t width) const;

    std::vector<column> columns_;
    std::vector<row> rows_;
};

} // namespace top
