#include <phoenix/config.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "telemetry/utf8.hpp"

#include <algorithm>
#include <cstddef>
#include <new>
#include <string_view>
#include <utility>
#include <variant>

namespace phoenix::replication {

namespace {

/// Limits of the parts of a line after escaping, in bytes. The message gets the remainder of the line.
constexpr std::size_t json_name_bytes_max = 128;
constexpr std::size_t json_value_bytes_max = 1024;
constexpr std::size_t json_fields_end_max = 3072;

/// Parsers that read numbers as doubles, such as jq and JavaScript, silently round larger integers (RFC 7493).
constexpr std::int64_t json_integer_max = (std::int64_t{1} << 53) - 1;

/// Builds one line, and shortens texts so that it stays within the limit.
class json_line {
public:
    void add(std::string_view name, std::string_view text, std::size_t bytes_max = json_name_bytes_max) {
        add_name(name);
        add_text(text, bytes_max);
    }

    void add_count(std::string_view name, std::uint64_t count) {
        if (count > 0) {
            add_name(name);
            add_value(count);
        }
    }

    void add_fields(std::span<const net::log_field> own, std::span<const net::log_field> common) {
        if (own.empty() && common.empty()) {
            return;
        }
        add_name("fields");
        line_ += '{';
        std::vector<std::string_view> names;
        for (const std::span<const net::log_field> all : {own, common}) {
            for (const net::log_field& each : all) {
                if (!std::ranges::contains(names, each.name)) {
                    names.push_back(each.name);
                    add_field(each);
                }
            }
        }
        line_ += '}';
    }

    [[nodiscard]] std::string finish(std::string_view message) && {
        constexpr std::string_view mark = R"(,"truncated":true)";
        constexpr std::string_view end = "}\n";
        add_name("message");
        add_text(message, net::log_line_bytes_max - line_.size() - mark.size() - end.size());
        line_.append(is_truncated_ ? mark : "").append(end);
        PHOENIX_ASSERT(line_.size() <= net::log_line_bytes_max, "a line is written in one piece",
                       line_.size());
        return std::move(line_);
    }

private:
    void add_field(const net::log_field& field) {
        const std::size_t before = line_.size();
        add_name(field.name);
        std::visit([this](auto value) { add_value(value); }, field.value);
        if (line_.size() > json_fields_end_max) {
            line_.resize(before);
            is_truncated_ = true;
        }
    }

    void add_name(std::string_view name) {
        line_ += line_.back() == '{' ? "" : ",";
        add_text(name, json_name_bytes_max);
        line_ += ':';
    }

    void add_value(bool value) { line_ += value ? "true" : "false"; }

    void add_value(std::string_view value) { add_text(value, json_value_bytes_max); }

    template <class Integer>
    void add_value(Integer value) {
        const bool is_exact =
            std::cmp_less_equal(value, json_integer_max) && std::cmp_greater_equal(value, -json_integer_max);
        const std::string_view quote = is_exact ? "" : "\"";
        line_.append(quote).append(std::to_string(value)).append(quote);
    }

    /// Appends at most `bytes_max` bytes, including the quotes. Never splits a character or an escape sequence.
    void add_text(std::string_view text, std::size_t bytes_max) {
        const std::string quoted = detail::without_controls(crdt::quoted_text(text.substr(0, bytes_max)));
        std::size_t end = 1;
        while (end + 1 < quoted.size()) {
            const std::string_view rest = std::string_view(quoted).substr(end);
            const std::size_t bytes = rest.starts_with("\\u")  ? 6
                                      : rest.starts_with('\\') ? 2
                                                               : detail::first_character(rest).value().bytes;
            if (end + bytes >= bytes_max) {
                is_truncated_ = true;
                break;
            }
            end += bytes;
        }
        line_.append(quoted, 0, end) += '"';
    }

    std::string line_ = "{";
    bool is_truncated_ = false;
};

} // namespace

std::string to_json_line(const net::log_record& record, std::span<const net::log_field> common,
                         std::uint64_t dropped) {
    json_line line;
    if (record.time != net::wall_time()) {
        line.add("time", net::to_rfc3339(record.time));
    }
    line.add("level", net::to_string(record.level));
    line.add("component", record.component);
    line.add("event", record.event);
    line.add_count("suppressed", record.suppressed);
    line.add_count("dropped", dropped);
    line.add_fields(record.fields, common);
    return std::move(line).finish(record.message);
}

void json_log_sink::operator()(const net::log_record& record) noexcept {
    try {
        dropped_ = net::write_log_line(to_json_line(record, common_, dropped_)) ? 0 : dropped_ + 1;
    } catch (const std::bad_alloc&) {
        ++dropped_;
    }
}

} // namespace phoenix::replication
