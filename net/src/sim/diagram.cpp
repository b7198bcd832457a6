#include <phoenix/net/sim/journal.hpp>

#include "sim/page.hpp"

#include <fmt/format.h>

#include <ostream>
#include <string_view>

namespace phoenix::net::sim {

namespace {

/// Returns a JSON string that is safe inside a <script> element: '<' is escaped. Invalid UTF-8 is copied as it is.
std::string script_string(std::string_view text) {
    std::string out = "\"";
    for (const char each : text) {
        const auto code = static_cast<unsigned char>(each);
        if (code < 0x20 || code == 0x7f || each == '<') {
            out += fmt::format("\\u{:04x}", code);
        } else {
            if (each == '"' || each == '\\') {
                out += '\\';
            }
            out += each;
        }
    }
    return out + '"';
}

} // namespace

diagram::diagram(std::ostream& out, const diagram_heading& heading) : out_(out) {
    out_ << "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n"
         << "<meta name=\"viewport\" content=\"width=device-width\">\n<title>Journal</title>\n"
         << "<style>\n"
         << page::style << "</style>\n"
         << page::markup
         << "<script type=\"application/json\" id=\"heading\">{\"title\":" << script_string(heading.title)
         << ",\"verdict\":" << script_string(heading.verdict) << ",\"about\":" << script_string(heading.about)
         << ",\"replay\":" << script_string(heading.replay) << "}</script>\n";
    for (const std::string_view script : {page::model, page::drawing, page::controls}) {
        out_ << "<script>\n" << script << "</script>\n";
    }
    // This element has no end tag, since entries are appended to it. Browsers close the element at the end of the file.
    out_ << "<script type=\"text/plain\" id=\"journal\">\n";
}

void diagram::add(const journal_entry& entry) {
    const std::string details = entry.is_message() ? fmt::format("{},{}", entry.bytes, entry.connection)
                                                   : script_string(details_of(entry));
    out_ << fmt::format("[{},{},{},{},{},{},{}]\n", entry.at.count(), script_string(to_string(entry.what)),
                        entry.node, entry.peer, entry.number, entry.duration.count(), details);
}

} // namespace phoenix::net::sim
