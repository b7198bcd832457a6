#include "cluster/format_catalog.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/shape.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "base/format_rules.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <iterator>

namespace phoenix::replication {

namespace {

constexpr std::string_view type_format_prefix = "type ";
constexpr std::string_view group_format_prefix = "group ";
constexpr std::size_t undeclared_formats_max = 4096;

/// Precondition: the shapes are compatible.
[[nodiscard]] std::string widest_shape(const std::string& known, const std::string& added) {
    if (known.empty() || added.empty() || known == added) {
        return std::max(known, added);
    }
    // Shapes that differ only in names must not replace each other for ever.
    detail::shape_comparison shapes = detail::compare_shapes(known, added);
    const bool replaces_opaque = known.starts_with('?') && !added.starts_with('?');
    return shapes.found_has_more || replaces_opaque ? std::move(shapes.widest) : known;
}

/// Returns the formats of a release that knows nothing of its cluster.
[[nodiscard]] std::vector<codec::data_format> assumed_formats(const format_declaration& declared) {
    std::vector<codec::data_format> formats;
    if (declared.previous_shape) {
        formats.push_back({declared.name, declared.version - 1, *declared.previous_shape});
    }
    formats.push_back({declared.name, declared.version, declared.shape});
    formats.front().stage = codec::format_stage::assumed;
    return formats;
}

void expect_format(const codec::data_format& row, const std::string& holder,
                   std::span<const codec::data_format> own) {
    if (const std::string why = find_mismatch({holder, {&row, 1}}, {"this release", own}); !why.empty()) {
        throw_error(errc::schema_mismatch, why);
    }
}

/// Checks the row of a peer against the present formats, and the merged row against the release. Compatibility is not
/// transitive, so without the second check a peer could make this node refuse its own directory.
void expect_mergeable(codec::data_format row, const std::string& peer, const format_declaration& declared,
                      std::span<const codec::data_format> offered) {
    expect_format(row, peer, offered);
    const std::vector<codec::data_format> own = assumed_formats(declared);
    expect_format(row, peer, own);
    const auto known = std::ranges::find(offered, row.version, &codec::data_format::version);
    if (known == offered.end()) {
        return;
    }
    if (known->shape.empty() && !row.shape.empty()) {
        throw_error(errc::schema_mismatch,
                    fmt::format("{}: expected no shape, found one in {}", row.name, peer));
    }
    row.shape = widest_shape(known->shape, row.shape);
    expect_format(row, peer, own);
}

} // namespace

std::uint64_t format_mark::converts(const std::string& name, std::uint32_t version) {
    return crdt::bytes_hash(fmt::format("converts {} {}", name, version));
}

std::uint64_t format_mark::converted(const std::string& name, std::uint32_t version) {
    return crdt::bytes_hash(fmt::format("converted {} {}", name, version));
}

std::uint64_t format_mark::hashes(const std::string& name, const std::string& shape) {
    return crdt::bytes_hash(fmt::format("hashes {} {}", name, shape));
}

std::string format_catalog::name_of_type(std::string_view type) {
    return std::string(type_format_prefix).append(type);
}

std::string format_catalog::name_of_group(std::string_view group) {
    return std::string(group_format_prefix).append(group);
}

// --- Changes.

void format_catalog::declare(format_declaration declared) {
    const std::string name = declared.name;
    if (declared_.contains(name)) {
        return;
    }
    if (const auto stored = rows_.find(name); stored != rows_.end()) {
        expect_format(stored->second, "this node's directory", assumed_formats(declared));
    }
    if (const auto heard = undeclared_.find(name); heard != undeclared_.end()) {
        if (!rows_.contains(name) || rows_.at(name).version <= heard->second.version) {
            expect_mergeable(heard->second, "the cluster", declared, offers_of(declared));
            join(heard->second);
        }
        undeclared_.erase(heard);
    }
    const format_declaration& added = declared_.emplace(name, std::move(declared)).first->second;
    if (added.previous_shape) {
        add_mark(format_mark::converts(name, added.version));
    }
    if (added.hashes_depend_on_shape) {
        add_mark(format_mark::hashes(name, added.shape));
    }
    if (is_used_) {
        use(added);
    }
    notify();
}

void format_catalog::use() {
    if (!std::exchange(is_used_, true)) {
        for (const auto& [name, declared] : declared_) {
            use(declared);
        }
        notify();
    }
}

void format_catalog::use(const format_declaration& declared) {
    const std::vector<codec::data_format> offered = offers_of(declared);
    codec::data_format written = *std::ranges::max_element(offered, {}, &codec::data_format::stage);
    written.stage = std::max(written.stage, codec::format_stage::used);
    join(written);
}

void format_catalog::restore(std::span<const codec::data_format> rows, const std::string& directory) {
    for (const codec::data_format& each : rows) {
        if (const std::string why = why_unreadable(each, "the directory " + directory); !why.empty()) {
            throw_error(errc::schema_mismatch, why);
        }
    }
    for (const codec::data_format& each : rows) {
        join(each);
    }
    notify();
}

void format_catalog::merge(std::span<const codec::data_format> rows, const std::string& peer) {
    // Rows only grow, and go to the disk. So all are checked before any is joined: a peer that is refused must not
    // leave half of its formats behind.
    std::vector<const codec::data_format*> accepted;
    for (const codec::data_format& each : rows) {
        const auto known = rows_.find(each.name);
        if (each.stage < codec::format_stage::used ||
            (known != rows_.end() && known->second.version > each.version)) {
            continue;
        }
        if (const auto declared = declared_.find(each.name); declared != declared_.end()) {
            expect_mergeable(each, peer, declared->second, offers_of(declared->second));
        }
        accepted.push_back(&each);
    }
    const std::uint64_t before = changes_;
    for (const codec::data_format* const each : accepted) {
        if (const auto declared = declared_.find(each->name); declared != declared_.end()) {
            join(*each);
            if (is_used_) {
                // After an upgrade, the row lacks the members that only this release has.
                use(declared->second);
            }
        } else if (undeclared_.contains(each->name) || undeclared_.size() < undeclared_formats_max) {
            if (codec::data_format& heard = undeclared_[each->name]; heard.version <= each->version) {
                heard = *each;
            }
        }
    }
    if (changes_ != before) {
        notify();
    }
}

std::string format_catalog::admit(codec::data_format row, const std::string& holder) {
    const auto known = rows_.find(row.name);
    if (known == rows_.end() || known->second.version != row.version || !declared_.contains(row.name)) {
        return why_unreadable(row, holder);
    }
    // Only the shape is new. A client must not finalize an upgrade.
    row.stage = known->second.stage;
    try {
        merge({&row, 1}, holder);
    } catch (const std::system_error& e) {
        if (e.code() != errc::schema_mismatch) {
            throw;
        }
        return e.what();
    }
    return {};
}

std::string format_catalog::why_unreadable(const codec::data_format& row, const std::string& holder) const {
    const auto declared = declared_.find(row.name);
    if (declared == declared_.end()) {
        return {};
    }
    const std::vector<codec::data_format> own = assumed_formats(declared->second);
    return find_mismatch({holder, {&row, 1}}, {"this release", own});
}

void format_catalog::finalize() {
    for (const auto& [name, declared] : declared_) {
        if (is_pending(name)) {
            join({name, declared.version, declared.shape, codec::format_stage::finalized});
        }
    }
    notify();
}

void format_catalog::set_converted(const format_declaration& declared) {
    add_mark(format_mark::converted(declared.name, declared.version));
    notify();
}

void format_catalog::join(const codec::data_format& row) {
    const auto [place, is_new] = rows_.try_emplace(row.name, row);
    codec::data_format& known = place->second;
    const codec::data_format before = known;
    if (row.version > known.version) {
        known = row;
        ++upgrades_;
    } else if (row.version == known.version) {
        known.shape = widest_shape(known.shape, row.shape);
        known.stage = std::max(known.stage, row.stage);
    }
    changes_ += is_new || known != before ? 1 : 0;
}

void format_catalog::add_mark(std::uint64_t mark) {
    if (!std::ranges::binary_search(marks_, mark)) {
        marks_.insert(std::ranges::lower_bound(marks_, mark), mark);
    }
}

void format_catalog::notify() const {
    if (changed_) {
        changed_();
    }
}

// --- Queries.

bool format_catalog::is_pending(std::string_view name) const noexcept {
    const auto declared = declared_.find(name);
    if (declared == declared_.end() || !declared->second.previous_shape) {
        return false;
    }
    const auto known = rows_.find(name);
    return known == rows_.end() || known->second.version < declared->second.version;
}

std::vector<codec::data_format> format_catalog::rows() const {
    std::vector<codec::data_format> all;
    all.reserve(rows_.size());
    for (const auto& [name, row] : rows_) {
        all.push_back(row);
    }
    return all;
}

std::vector<std::string> format_catalog::undeclared_groups() const {
    std::vector<std::string> groups;
    for (const auto& [name, row] : undeclared_) {
        if (name.starts_with(group_format_prefix)) {
            groups.push_back(name.substr(group_format_prefix.size()));
        }
    }
    return groups;
}

std::vector<codec::data_format> format_catalog::offers() const {
    std::vector<codec::data_format> all;
    for (const auto& [name, declared] : declared_) {
        std::ranges::move(offers_of(declared), std::back_inserter(all));
    }
    return all;
}

std::vector<codec::data_format> format_catalog::offers_of(const format_declaration& declared) const {
    std::vector<codec::data_format> formats = assumed_formats(declared);
    if (const auto known = rows_.find(declared.name); known != rows_.end()) {
        for (codec::data_format& each : formats) {
            each.stage = codec::format_stage::readable;
            if (each.version == known->second.version) {
                each.stage = known->second.stage;
                each.shape = widest_shape(known->second.shape, each.shape);
            }
        }
    }
    return formats;
}

std::string format_catalog::describe_type(std::uint64_t id) const {
    for (const auto& [name, row] : rows_) {
        for (const std::uint32_t version : {row.version, row.version - 1, row.version + 1}) {
            if (name.starts_with(type_format_prefix) &&
                type_id(name.substr(type_format_prefix.size()), version) == id) {
                return fmt::format("version {} of the {}", version, name);
            }
        }
    }
    return "the type with id " + type_to_string(id);
}

} // namespace phoenix::replication
