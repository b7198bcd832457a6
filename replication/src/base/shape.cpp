#include <phoenix/replication/detail/shape.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <vector>

namespace phoenix::replication::detail {

namespace {

constexpr std::string_view shape_openers = "<{([";
constexpr std::string_view shape_closers = ">})]";

[[nodiscard]] bool ends_shape_name(char each) noexcept {
    return static_cast<unsigned char>(each) <= ' ' || std::string_view("<>{}()[],:").contains(each);
}

/// A parsed shape, which points into its text.
struct shape_tree {
    /// The name of the member or field that has this shape, if any.
    std::string_view member;
    std::string_view name;
    /// The whole shape, without `member`.
    std::string_view text;
    /// The opening bracket, or 0.
    char bracket = 0;
    std::vector<shape_tree> parts;

    [[nodiscard]] bool has_members() const noexcept { return bracket != 0 && bracket != '<'; }

    [[nodiscard]] bool is_opaque() const noexcept { return name.starts_with('?'); }

    [[nodiscard]] std::string describe() const {
        const std::string type = shortened_name(std::string(text));
        return member.empty() ? type : fmt::format("{} ({})", member, type);
    }
};

class shape_parser {
public:
    [[nodiscard]] static std::optional<shape_tree> parse(std::string_view text) {
        shape_parser parser(text);
        shape_tree tree;
        if (text.size() > size_max || !parser.read(tree, 0) || !parser.rest_.empty()) {
            return std::nullopt;
        }
        return tree;
    }

    static constexpr int depth_max = 64;
    static constexpr std::size_t size_max = 256UL * 1024;

private:
    explicit shape_parser(std::string_view text) noexcept : rest_(text) {}

    [[nodiscard]] bool read(shape_tree& tree, int depth) {
        const std::string_view start = rest_;
        tree.name = read_name();
        if (tree.name.empty() || depth == depth_max) {
            return false;
        }
        for (std::size_t kind = 0; kind < shape_openers.size() && tree.bracket == 0; ++kind) {
            if (skip(shape_openers[kind])) {
                tree.bracket = shape_openers[kind];
                if (!read_parts(tree, shape_closers[kind], depth + 1)) {
                    return false;
                }
            }
        }
        tree.text = start.substr(0, start.size() - rest_.size());
        return true;
    }

    [[nodiscard]] bool read_parts(shape_tree& tree, char closer, int depth) {
        while (!skip(closer)) {
            if (!tree.parts.empty() && !skip(',')) {
                return false;
            }
            shape_tree& part = tree.parts.emplace_back();
            part.member = tree.has_members() ? read_name() : "";
            if ((tree.has_members() && !skip(':')) || !read(part, depth)) {
                return false;
            }
        }
        return true;
    }

    [[nodiscard]] std::string_view read_name() {
        const std::string_view name(rest_.begin(), std::ranges::find_if(rest_, ends_shape_name));
        rest_.remove_prefix(name.size());
        return name;
    }

    [[nodiscard]] bool skip(char wanted) noexcept {
        const bool is_next = rest_.starts_with(wanted);
        rest_.remove_prefix(is_next ? 1 : 0);
        return is_next;
    }

    std::string_view rest_;
};

[[nodiscard]] std::string member_difference(const shape_tree& expected, const shape_tree& found,
                                            std::size_t index) {
    const auto describe = [&](const shape_tree& tree) {
        return index < tree.parts.size() ? tree.parts[index].describe() : "none";
    };
    return fmt::format("{} {} of {}: expected {}, found {}", expected.bracket == '[' ? "field" : "member",
                       index + 1, expected.name, describe(expected), describe(found));
}

/// Compares the names and the number of the members. Returns the difference, if it is incompatible.
[[nodiscard]] std::string compare_member_lists(const shape_tree& expected, const shape_tree& found) {
    const std::size_t common = std::min(expected.parts.size(), found.parts.size());
    for (std::size_t index = 0; index < common; ++index) {
        if (expected.parts[index].member != found.parts[index].member) {
            return member_difference(expected, found, index) +
                   "; a position keeps its first name, even after a rollback: declare a renaming in "
                   "renamed(), or keep the old member and append the new one";
        }
    }
    const shape_tree& shorter = expected.parts.size() == common ? expected : found;
    if (expected.parts.size() != found.parts.size() && shorter.bracket == '(') {
        return member_difference(expected, found, common) + "; only values and records can gain members";
    }
    return {};
}

/// Alternatives can differ only in the names of their structs, as in `variant<deposit, withdrawal>`.
[[nodiscard]] bool has_moved_alternative(const shape_tree& expected, const shape_tree& found) {
    const auto has = [](const shape_tree& variant, const shape_tree& alternative) {
        return std::ranges::count(variant.parts, alternative.name, &shape_tree::name) > 0;
    };
    const auto stays = [&](const shape_tree& one, const shape_tree& other) {
        return one.name == other.name || (!has(found, one) && !has(expected, other));
    };
    return expected.name == "variant" && !std::ranges::equal(expected.parts, found.parts, stays);
}

/// Appends to `result.widest`. On failure, the innermost struct that differs sets `result.difference`.
[[nodiscard]] bool merge_shapes(const shape_tree& expected, const shape_tree& found,
                                shape_comparison& result) {
    if (expected.text == found.text || expected.is_opaque() || found.is_opaque()) {
        result.widest += expected.is_opaque() && !found.is_opaque() ? found.text : expected.text;
        return true;
    }
    if (expected.has_members() && found.has_members() &&
        (expected.bracket == '[') == (found.bracket == '[')) {
        result.difference = compare_member_lists(expected, found);
        if (!result.is_compatible()) {
            return false;
        }
    } else if (expected.bracket != '<' || found.bracket != '<' || expected.name != found.name ||
               expected.parts.size() != found.parts.size() || has_moved_alternative(expected, found)) {
        return false;
    }
    const std::size_t common = std::min(expected.parts.size(), found.parts.size());
    const shape_tree& longer = found.parts.size() > common ? found : expected;
    result.expected_has_more |= expected.parts.size() > common;
    result.found_has_more |= found.parts.size() > common;
    result.fields_differ |= longer.bracket == '[' && longer.parts.size() > common;
    result.widest.append(longer.name) += longer.bracket;
    for (std::size_t index = 0; index < longer.parts.size(); ++index) {
        result.widest.append(index > 0 ? "," : "")
            .append(longer.parts[index].member)
            .append(longer.has_members() ? ":" : "");
        if (index >= common) {
            result.widest += longer.parts[index].text;
        } else if (!merge_shapes(expected.parts[index], found.parts[index], result)) {
            if (result.difference.empty() && longer.has_members()) {
                result.difference = member_difference(expected, found, index);
            }
            return false;
        }
    }
    result.widest += longer.text.back();
    return true;
}

} // namespace

shape_comparison compare_shapes(std::string_view expected, std::string_view found) {
    const std::optional<shape_tree> one = shape_parser::parse(expected);
    const std::optional<shape_tree> other = shape_parser::parse(found);
    if (!one || !other) {
        return {.difference = fmt::format(
                    "expected a shape of at most {} levels and {} bytes, found malformed text of {} bytes",
                    shape_parser::depth_max, shape_parser::size_max, (one ? found : expected).size())};
    }
    shape_comparison result;
    if (merge_shapes(*one, *other, result)) {
        return result;
    }
    return {.difference = result.difference.empty()
                              ? fmt::format("expected {}, found {}", one->describe(), other->describe())
                              : result.difference};
}

std::string back_reference(const enclosing_struct& inner) {
    int distance = 1;
    for (const enclosing_struct* each = inner.outer; each != nullptr; each = each->outer, ++distance) {
        if (each->identity == inner.identity) {
            return '^' + std::to_string(distance);
        }
    }
    return {};
}

std::string with_members(std::string name, std::string_view brackets,
                         std::initializer_list<std::pair<std::string, std::string>> members) {
    const char* separator = "";
    name += brackets.front();
    for (auto [member, shape] : members) {
        // The name of a record's field can be any text.
        std::ranges::replace_if(member, ends_shape_name, '_');
        name += fmt::format("{}{}:{}", std::exchange(separator, ","), member, shape);
    }
    return name + brackets.back();
}

} // namespace phoenix::replication::detail
