#include "table.hpp"

#include <algorithm>
#include <functional>
#include <numeric>

namespace top {

namespace {

constexpr std::string_view column_gap = "  ";

} // namespace

table::table(std::vector<column> columns) : columns_(std::move(columns)) {
    std::vector<std::string> headings;
    headings.reserve(columns_.size());
    for (const column& each : columns_) {
        headings.emplace_back(each.heading);
    }
    add(std::move(headings), line_style::heading);
}

void table::add(std::vector<std::string> cells, line_style style, std::string note) {
    rows_.push_back({std::move(cells), style, std::move(note)});
}

std::vector<std::size_t> table::layout(std::size_t width) const {
    std::vector<std::size_t> widths(columns_.size());
    for (const row& each : rows_) {
        for (std::size_t at = 0; at < each.cells.size(); ++at) {
            widths.at(at) = std::max(widths.at(at), each.cells[at].size());
        }
    }
    std::vector<std::size_t> order(columns_.size());
    std::iota(order.begin(), order.end(), 0);
    std::ranges::sort(order, std::greater<>(), [&](std::size_t at) { return columns_[at].priority; });
    std::size_t used = 0;
    for (const std::size_t at : order) {
        const bool is_first = used == 0;
        used += widths[at] + (is_first ? 0 : column_gap.size());
        if (used > width && !is_first) {
            widths[at] = 0;
        }
    }
    return widths;
}

void table::write(std::vector<line>& out, std::size_t width) const {
    const std::vector<std::size_t> widths = layout(width);
    for (const row& each : rows_) {
        std::string text;
        for (std::size_t at = 0; at < each.cells.size(); ++at) {
            if (widths[at] != 0) {
                const std::string padding(widths[at] - each.cells[at].size(), ' ');
                text += columns_[at].is_numeric ? padding + each.cells[at] : each.cells[at] + padding;
                text += column_gap;
            }
        }
        text += each.note;
        text.erase(text.find_last_not_of(' ') + 1);
        out.push_back({std::move(text), each.style});
    }
}

} // namespace top
