#include <tools/bench/report/report.hpp>

#include <tools/bench/report/page.hpp>

#include <boost/json/serialize.hpp>

#include <string_view>

namespace bench {

namespace {

/// Returns JSON that is safe inside a <script> element. Escapes each '<', which in JSON can occur only in strings.
std::string embeddable(const boost::json::object& document) {
    std::string out;
    for (const char each : boost::json::serialize(document)) {
        if (each == '<') {
            out += "\\u003c";
        } else {
            out += each;
        }
    }
    return out;
}

} // namespace

std::string html_report(const boost::json::object& run) {
    std::string out = "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n"
                      "<meta name=\"viewport\" content=\"width=device-width\">\n"
                      "<title>phoenix-bench</title>\n<link rel=\"icon\" href=\"data:,\">\n<style>\n";
    out += page::style;
    out += "</style>\n";
    out += page::markup;
    out += "<script type=\"application/json\" id=\"run\">" + embeddable(run) + "</script>\n<script>";
    out += page::script;
    out += "</script>\n";
    return out;
}

} // namespace bench
