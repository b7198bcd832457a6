#include "admin/print_syntax.hpp"

#include <phoenix/crdt/explain.hpp>

namespace phoenix::replication::detail {

std::string print_syntax::number(std::uint64_t value) const {
    return is_json && value >= std::uint64_t{1} << 53 ? quoted(std::to_string(value)) : std::to_string(value);
}

std::string print_syntax::quoted(std::string_view text) {
    return without_controls(crdt::quoted_text(text));
}

std::string print_syntax::hex(std::span<const std::byte> value) const {
    return is_json ? R"({"hex":")" + crdt::hex_text(value).substr(2) + "\"}" : crdt::hex_text(value);
}

std::string print_syntax::bytes(std::span<const std::byte> value) const {
    const std::string_view text(reinterpret_cast<const char*>(value.data()), value.size());
    return without_controls(text) == text ? crdt::quoted_text(text) : hex(value);
}

std::string print_syntax::field(const codec::reflected_field& value) const {
    using form = codec::reflected_field::form;
    std::vector<std::string> children;
    for (const codec::reflected_field& child : value.children()) {
        children.push_back(value.shape() == form::list ? field(child) : member(child.name(), field(child)));
    }
    switch (value.shape()) {
    case form::boolean:
        return value.number() != 0 ? "true" : "false";
    case form::number:
        return number(value.number());
    case form::structure:
        return object(children);
    case form::list:
        return list(children);
    case form::bytes:
        break;
    }
    return bytes(value.bytes());
}

std::string print_syntax::word(std::string_view name, std::string_view text) const {
    return is_json ? member(name, quoted(text)) : without_controls(text);
}

std::string print_syntax::member(std::string_view name, const std::string& value) const {
    return (is_json ? quoted(name) + ":" : std::string(name) + "=") + value;
}

std::string print_syntax::join(const std::vector<std::string>& items) const {
    std::string text;
    for (const std::string& each : items) {
        if (!text.empty()) {
            text += is_json ? ',' : ' ';
        }
        text += each;
    }
    return text;
}

} // namespace phoenix::replication::detail
