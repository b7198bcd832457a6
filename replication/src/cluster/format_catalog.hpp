// The formats of the program's data: those that this release declares, and those that the cluster uses.
//
//   formats.declare({.name = "type flags", .version = 2, .shape = latest, .previous_shape = earlier});
//   formats.merge(rows, "node 2");
//   if (formats.is_pending("type flags")) { ... }         // version 1 must still be written
//
// For each name, the catalog has the version in use and the widest shape that this version has had. Both only grow.
// These rows travel and are stored with the member list, ahead of any data that depends on them. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/common.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

struct format_declaration {
    /// See codec::data_format.
    std::string name;
    std::uint32_t version = 1;
    std::string shape = {};
    /// Set if this release also reads and writes the previous version.
    std::optional<std::string> previous_shape = {};
    /// True if releases with different shapes hash equal objects differently, as they do for a crdt::record.
    bool hashes_depend_on_shape = false;
    /// Starts to convert the data that a snapshot of the objects does not convert. Called repeatedly after the
    /// upgrade was finalized, until it returns true. May be empty.
    std::function<bool()> convert = {};
};

/// The facts that a member announces about its formats, as numbers in codec::member::marks.
namespace format_mark {

/// The member converts between this version and the previous one.
[[nodiscard]] std::uint64_t converts(const std::string& name, std::uint32_t version);
/// The member no longer needs that conversion.
[[nodiscard]] std::uint64_t converted(const std::string& name, std::uint32_t version);
/// The member hashes objects with this shape.
[[nodiscard]] std::uint64_t hashes(const std::string& name, const std::string& shape);

} // namespace format_mark

class format_catalog {
public:
    using declaration_map = std::map<std::string, format_declaration, std::less<>>;

    /// Returns the name of an object type in the catalog.
    [[nodiscard]] static std::string name_of_type(std::string_view type);

    /// Returns the name of a Raft group in the catalog.
    [[nodiscard]] static std::string name_of_group(std::string_view group);

    /// Sets the function that is called after each change.
    void on_change(std::function<void()> changed) noexcept { changed_ = std::move(changed); }

    /// Does nothing if the name is declared already. Throws errc::schema_mismatch if the cluster is known to use an
    /// incompatible format.
    void declare(format_declaration declared);

    /// Adds the declared formats to the rows. Call this once the node may have written data. Until then, a release
    /// that the cluster refuses leaves no trace on the disk.
    void use();

    /// These add the rows of a directory or of a peer. They throw errc::schema_mismatch, and then change nothing.
    void restore(std::span<const codec::data_format> rows, const std::string& directory);
    void merge(std::span<const codec::data_format> rows, const std::string& peer);

    /// Call this before the node stores data of a client. Remembers the members in the shape, so that no
    /// later release gives their positions another meaning. Returns the reason why the data does not fit; otherwise "".
    [[nodiscard]] std::string admit(codec::data_format row, const std::string& holder);

    /// Returns the reason why this release cannot read the data that `holder` has in this format; otherwise "".
    [[nodiscard]] std::string why_unreadable(const codec::data_format& row, const std::string& holder) const;

    /// Switches all pending upgrades to their latest version.
    void finalize();

    /// Adds format_mark::converted to marks().
    void set_converted(const format_declaration& declared);

    [[nodiscard]] const declaration_map& declared() const noexcept { return declared_; }

    /// True if the previous version of this format must still be written.
    [[nodiscard]] bool is_pending(std::string_view name) const noexcept;

    /// Returns the rows for a disk. They include names that only earlier releases have declared.
    [[nodiscard]] std::vector<codec::data_format> rows() const;

    /// Returns the Raft groups that peers have declared since this node has started, and that it has not.
    [[nodiscard]] std::vector<std::string> undeclared_groups() const;

    /// Returns each declared version with its stage, for a handshake.
    [[nodiscard]] std::vector<codec::data_format> offers() const;

    /// Ascending.
    [[nodiscard]] const std::vector<std::uint64_t>& marks() const noexcept { return marks_; }

    /// Returns a text such as "version 1 of the type flags", or one with the id if no row explains it.
    [[nodiscard]] std::string describe_type(std::uint64_t id) const;

    /// The number of changes of rows(), and the number of those that have raised a version.
    [[nodiscard]] std::uint64_t changes() const noexcept { return changes_; }

    [[nodiscard]] std::uint64_t upgrades() const noexcept { return upgrades_; }

private:
    using row_map = std::map<std::string, codec::data_format, std::less<>>;

    [[nodiscard]] std::vector<codec::data_format> offers_of(const format_declaration& declared) const;
    void use(const format_declaration& declared);
    void join(const codec::data_format& row);
    void add_mark(std::uint64_t mark);
    void notify() const;

    declaration_map declared_;
    /// The stage of each row is `used` or `finalized`. If its name is declared, this release can write its version.
    row_map rows_;
    /// The rows of peers for names that are not declared, such as a Raft group that is opened later.
    row_map undeclared_;
    std::vector<std::uint64_t> marks_;
    bool is_used_ = false;
    std::uint64_t changes_ = 0;
    std::uint64_t upgrades_ = 0;
    std::function<void()> changed_;
};

} // namespace phoenix::replication
