#include "base/format_rules.hpp"

#include <phoenix/replication/detail/shape.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <string_view>

namespace phoenix::replication {

namespace {

/// The versions of one name that a holder has.
struct held_versions {
    held_versions(const format_holder& of, const std::string& name)
        : holder(of.name), rows(std::ranges::equal_range(of.formats, name, {}, &codec::data_format::name)) {}

    [[nodiscard]] const codec::data_format* find(std::uint32_t version) const noexcept {
        const auto found = std::ranges::find(rows, version, &codec::data_format::version);
        return found != rows.end() ? &*found : nullptr;
    }

    /// The version that the holder writes. That of a client is merely readable.
    [[nodiscard]] const codec::data_format& written() const noexcept {
        return *std::ranges::max_element(rows, {}, &codec::data_format::stage);
    }

    [[nodiscard]] bool is_client() const noexcept { return written().stage == codec::format_stage::readable; }

    std::string_view holder;
    std::span<const codec::data_format> rows;
};

[[nodiscard]] std::string find_shape_mismatch(const held_versions& expected, const held_versions& found) {
    for (const codec::data_format& each : expected.rows) {
        const codec::data_format* const other = found.find(each.version);
        if (other == nullptr || each.shape.empty() || other->shape.empty() || each.shape == other->shape) {
            continue;
        }
        if (each.name == settings_format_name) {
            return fmt::format("{} has {}, but {} has {}. Give all nodes the same settings; to change them, "
                               "stop all nodes first",
                               expected.holder, each.shape, found.holder, other->shape);
        }
        if (each.name.starts_with(placement_format_prefix)) {
            return fmt::format("{} has {}, but {} has {}. A field cannot change its tier, its placement, or "
                               "the parts that its strategy merges: restore the setting, or add a field with "
                               "a new name and copy the values",
                               expected.holder, each.shape, found.holder, other->shape);
        }
        const detail::shape_comparison shapes = detail::compare_shapes(each.shape, other->shape);
        if (!shapes.is_compatible()) {
            return fmt::format("{} differs from {} in version {}: {}. Only append members, or raise the "
                               "version and add a conversion",
                               found.holder, expected.holder, each.version, shapes.difference);
        }
        const bool expected_drops = shapes.found_has_more && expected.find(each.version + 1) != nullptr;
        if (expected_drops || (shapes.expected_has_more && found.find(each.version + 1) != nullptr)) {
            return fmt::format(
                "the conversion in {} would drop members of version {}. Convert from the shape {}",
                expected_drops ? expected.holder : found.holder, each.version, shapes.widest);
        }
    }
    return {};
}

[[nodiscard]] std::string find_version_mismatch(const held_versions& older, const held_versions& newer) {
    using enum codec::format_stage;
    const codec::data_format& low = older.written();
    const codec::data_format& high = newer.written();
    const auto is_common = [&](const codec::data_format& each) {
        return newer.find(each.version) != nullptr;
    };
    if (low.version == high.version ||
        ((older.is_client() || newer.is_client()) && std::ranges::any_of(older.rows, is_common))) {
        return {};
    }
    if (older.find(high.version) != nullptr &&
        (high.stage == finalized || (high.stage == used && low.stage == assumed))) {
        return {};
    }
    if (high.stage == finalized) {
        return fmt::format("the upgrade to version {} was finalized in {}, but {} has only version {}. Run a "
                           "release that reads version {}",
                           high.version, newer.holder, older.holder, older.rows.back().version, high.version);
    }
    return fmt::format("{} has version {}, but {} has version {} and no conversion from it. Run a release "
                       "with the conversion until node_admin::finalize_upgrade() has succeeded",
                       older.holder, low.version, newer.holder, high.version);
}

} // namespace

std::string find_mismatch(const format_holder& expected, const format_holder& found) {
    for (std::size_t next = 0; next < expected.formats.size();) {
        const std::string& name = expected.formats[next].name;
        const held_versions one(expected, name);
        const held_versions other(found, name);
        next += one.rows.size();
        if (other.rows.empty()) {
            continue;
        }
        std::string why = one.written().version < other.written().version ? find_version_mismatch(one, other)
                                                                          : find_version_mismatch(other, one);
        if (why.empty()) {
            why = find_shape_mismatch(one, other);
        }
        if (!why.empty()) {
            return fmt::format("{}: {}", name, why);
        }
    }
    return {};
}

std::size_t wire_bytes_of(std::span<const codec::data_format> formats) noexcept {
    std::size_t bytes = 64;
    for (const codec::data_format& each : formats) {
        bytes += each.name.size() + each.shape.size() + 16;
    }
    return bytes;
}

} // namespace phoenix::replication
