#include <phoenix/config.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/replication/detail/json.hpp>
#include <phoenix/replication/error.hpp>

#include "telemetry/utf8.hpp"

#include <algorithm>

namespace phoenix::replication::detail {

namespace {

[[nodiscard]] std::string json_string(std::string_view text) {
    return crdt::detail::is_utf8(text)
               ? without_controls(crdt::quoted_text(text))
               : R"({"hex":")" + crdt::hex_text(std::as_bytes(std::span(text))) + "\"}";
}

/// Takes a result of crdt::real_text(). Looks at the text, which no floating-point mode can change.
[[nodiscard]] std::string json_real(const std::string& text) {
    return !text.contains('n') ? text : '"' + text + '"';
}

/// Joins each key with its value. Returns false if the items are pairs instead of the members of an object.
[[nodiscard]] bool join_json_pairs(std::vector<std::string>& items) {
    bool is_object = true;
    for (std::size_t index = 0; index < items.size(); index += 2) {
        is_object = is_object && !items[index].starts_with('[') && !items[index].starts_with('{');
    }
    for (std::size_t index = 0; index < items.size(); index += 2) {
        const std::string& key = items[index];
        const std::string& value = items[index + 1];
        items[index / 2] = !is_object             ? '[' + key + ',' + value + ']'
                           : key.starts_with('"') ? key + ':' + value
                                                  : '"' + key + "\":" + value;
    }
    items.resize(items.size() / 2);
    return is_object;
}

} // namespace

struct json_writer::level {
    collection kind = collection::list;
    std::vector<std::string> items = {};
};

json_writer::json_writer(std::size_t bytes_max) : levels_(1), bytes_left_(bytes_max) {}

json_writer::~json_writer() = default;

void json_writer::add(std::string text) {
    if (text.size() >= bytes_left_) {
        throw_error(errc::limit_exceeded, "the value is too large to be shown");
    }
    bytes_left_ -= text.size() + 1;
    levels_.back().items.push_back(std::move(text));
}

void json_writer::add_null() {
    add("null");
}

void json_writer::add_bool(bool value) {
    add(value ? "true" : "false");
}

void json_writer::add_signed(std::int64_t number) {
    add(std::to_string(number));
}

void json_writer::add_unsigned(std::uint64_t number) {
    add(std::to_string(number));
}

void json_writer::add_real(double number) {
    add(json_real(crdt::real_text(number)));
}

void json_writer::add_real(float number) {
    add(json_real(crdt::real_text(number)));
}

void json_writer::add_string(std::string_view text) {
    // The part beyond the limit is not worth escaping, since add() throws anyway.
    add(json_string(text.substr(0, bytes_left_)));
}

void json_writer::add_opaque(std::string_view type, std::size_t bytes) {
    add(R"({"type":)" + json_string(type) + R"(,"bytes":)" + std::to_string(bytes) + '}');
}

void json_writer::begin(collection kind) {
    levels_.push_back({kind});
}

void json_writer::end() {
    PHOENIX_ASSERT(levels_.size() > 1, "each end() has its begin()");
    level ended = std::move(levels_.back());
    levels_.pop_back();
    const bool has_keys = ended.kind == collection::fields || ended.kind == collection::map;
    PHOENIX_ASSERT(!has_keys || ended.items.size() % 2 == 0, "each key has a value", ended.items.size());
    for (const std::string& each : ended.items) {
        bytes_left_ += each.size() + 1; // add() counts them again
    }
    const bool is_object = has_keys && join_json_pairs(ended.items);
    if (ended.kind == collection::set || ended.kind == collection::map) {
        std::ranges::sort(ended.items);
    }
    std::string text(1, is_object ? '{' : '[');
    for (const std::string& each : ended.items) {
        text += text.size() > 1 ? "," : "";
        text += each;
    }
    text += is_object ? '}' : ']';
    add(std::move(text));
}

std::string json_writer::take() {
    PHOENIX_ASSERT(levels_.size() == 1 && levels_.front().items.size() == 1, "one value is complete");
    return std::move(levels_.front().items.front());
}

} // namespace phoenix::replication::detail
