#include <phoenix/crdt/explain.hpp>

#include <phoenix/crdt/detail/causal_context.hpp>
#include <phoenix/crdt/detail/float_mode.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <charconv>
#include <iterator>
#include <utility>

namespace phoenix::crdt {

namespace {

std::string joined(const std::vector<std::string>& parts) {
    std::string text;
    for (const std::string& each : parts) {
        text += (text.empty() ? "" : "/") + each;
    }
    return text;
}

} // namespace

const char* to_string(explanation::verdict outcome) noexcept {
    switch (outcome) {
    case explanation::verdict::stands:
        return "stands";
    case explanation::verdict::loses:
        return "loses";
    case explanation::verdict::gone:
        return "gone";
    }
    return "unknown";
}

void explanation::add(verdict outcome, std::string value, std::string why, std::vector<dot> dots) {
    entries.push_back({joined(path), outcome, std::move(value), std::move(why), std::move(dots)});
}

void explanation::add_gone(const causal_context& context, const causal_context& live) {
    context.without(live).for_each_interval(
        [this](const replica_id& replica, std::uint64_t first, std::uint64_t last) {
            std::vector<dot> run{{replica, first}};
            if (last > first) {
                run.push_back({replica, last});
            }
            add(verdict::gone, {}, fmt::format("dots removed, superseded or skipped: {}", last - first + 1),
                std::move(run));
        });
}

std::string to_string(const dot& d) {
    return fmt::format("{}.{}:{}", d.replica.node, d.replica.incarnation, d.counter);
}

std::string to_string(const explanation& facts) {
    std::string text;
    for (const explanation::entry& each : facts.entries) {
        text += to_string(each.outcome);
        if (!each.where.empty()) {
            text += " " + each.where;
        }
        if (!each.value.empty()) {
            text += (each.where.empty() ? " " : " = ") + each.value;
        }
        if (!each.dots.empty()) {
            text += each.value.empty() ? ":" : " by";
            for (const dot& by : each.dots) {
                text += " " + to_string(by);
            }
        }
        if (!each.why.empty()) {
            text += " (" + each.why + ")";
        }
        text += "\n";
    }
    return text;
}

std::string to_json(const explanation& facts) {
    std::string text;
    for (const explanation::entry& each : facts.entries) {
        text += fmt::format("{{\"where\":{},\"outcome\":\"{}\",\"value\":{},\"why\":{},\"dots\":[",
                            quoted_text(each.where), to_string(each.outcome), quoted_text(each.value),
                            quoted_text(each.why));
        for (std::size_t i = 0; i < each.dots.size(); ++i) {
            const dot& by = each.dots[i];
            text += fmt::format("{}{},\"incarnation\":{},\"counter\":{}}}", i > 0 ? "," : "",
                                fmt::format("{{\"node\":{}", by.replica.node), by.replica.incarnation,
                                by.counter);
        }
        text += "]}\n";
    }
    return text;
}

std::string quoted_text(std::string_view value) {
    std::string text = "\"";
    for (const char each : value) {
        const auto code = static_cast<unsigned char>(each);
        if (each == '"' || each == '\\') {
            text += '\\';
            text += each;
        } else if (code < 0x20 || code == 0x7f) {
            text += fmt::format("\\u{:04x}", code);
        } else {
            text += each;
        }
    }
    return text + "\"";
}

bool detail::is_utf8(std::string_view text) noexcept {
    // Unicode 15, table 3-7: the valid range of the second byte depends on the first; later bytes are 0x80 to 0xbf.
    for (std::size_t at = 0; at < text.size();) {
        const auto byte = [&](std::size_t ahead) {
            return at + ahead < text.size() ? static_cast<unsigned char>(text[at + ahead]) : 0U;
        };
        const unsigned first = byte(0);
        const std::size_t length = first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
        if (length > 1) {
            const unsigned least = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
            const unsigned most = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
            if (first < 0xc2 || first > 0xf4 || byte(1) < least || byte(1) > most) {
                return false;
            }
        }
        for (std::size_t ahead = 2; ahead < length; ++ahead) {
            if (byte(ahead) < 0x80 || byte(ahead) > 0xbf) {
                return false;
            }
        }
        at += length;
    }
    return true;
}

namespace {

template <class Real>
std::string shortest_text(Real number) {
    char digits[32];
    const auto end =
        detail::in_standard_mode([&] { return std::to_chars(std::begin(digits), std::end(digits), number); });
    std::string text(std::begin(digits), end.ptr);
    return text.find_first_of(".en") == std::string::npos ? text + ".0" : text;
}

} // namespace

std::string real_text(double number) {
    return shortest_text(number);
}

std::string real_text(float number) {
    return shortest_text(number);
}

std::string hex_text(std::span<const std::byte> bytes) {
    const std::span numbers(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size());
    return fmt::format("0x{:02x}", fmt::join(numbers, ""));
}

} // namespace phoenix::crdt
