#include <bench/report/report.hpp>

#include <bench/report/page.hpp>

#include <boost/json/serialize.hpp>
#include <boost/json/stream_parser.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <fstream>
#include <sstream>
#include <stdexcept>
#include <string_view>
#include <utility>

namespace phoenix::bench {

namespace {

namespace json = boost::json;

void require_texts(const json::object& document, const std::string& source) {
    for (const std::string_view name : {"started", "workload", "loop"}) {
        const json::value* const found = document.if_contains(name);
        if (found == nullptr || !found->is_string()) {
            throw std::runtime_error(fmt::format(
                "{}: expected the output of phoenix-bench --json, found no text for \"{}\"", source, name));
        }
    }
}

} // namespace

std::string html_report(const boost::json::object& run) {
    // A '<' could end the <script> element. In JSON, it occurs only in strings, where it can be escaped.
    std::string data;
    for (const char letter : json::serialize(run)) {
        data += letter == '<' ? std::string_view("\\u003c") : std::string_view(&letter, 1);
    }
    return fmt::format(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n"
        "<meta name=\"viewport\" content=\"width=device-width\">\n"
        "<title>phoenix-bench</title>\n<link rel=\"icon\" href=\"data:,\">\n<style>\n{}</style>\n{}"
        "<script type=\"application/json\" id=\"run\">{}</script>\n<script>{}</script>\n",
        page::style, page::markup, data, page::script);
}

std::vector<json::object> parse_documents(std::string_view text, const std::string& file) {
    std::vector<json::object> all;
    json::stream_parser parser;
    for (;;) {
        text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
        if (text.empty()) {
            break;
        }
        const std::string source = fmt::format("{}, run {}", file, all.size() + 1);
        boost::system::error_code failed;
        parser.reset();
        text.remove_prefix(parser.write_some(text.data(), text.size(), failed));
        if (!parser.done()) {
            throw std::runtime_error(source + ": expected a JSON document, " +
                                     (failed ? "found an error: " + failed.message()
                                             : "but the file ends before the document is complete"));
        }
        json::value document = parser.release();
        all.push_back(document.is_object() ? std::move(document.get_object()) : json::object());
        require_texts(all.back(), source);
    }
    if (all.empty()) {
        throw std::runtime_error(file + ": expected the output of phoenix-bench --json, found nothing");
    }
    return all;
}

std::vector<json::object> read_documents(const std::string& file) {
    const std::ifstream stream(file, std::ios::binary);
    if (!stream) {
        throw std::runtime_error("expected a file that can be read, found none at " + file);
    }
    std::ostringstream text;
    text << stream.rdbuf();
    return parse_documents(text.str(), file);
}

} // namespace phoenix::bench
