// Saves and restores large objects in parts, so that no node holds a second copy of one, and no turn handles all of it.
//
// The node that runs the backup has a part_client. It asks the part_server at the object's home: a replica of its
// shard, or the client's own server for an ordinary object.
//
// A part consists of slices (crdt/slice.hpp). The object keeps changing while they are taken, so later parts have
// removals that concern earlier ones. A restore gathers these removals first, and applies them to each part before it
// writes it. The result is the object as it was at the last part.
#pragma once

#include <phoenix/crdt/slice.hpp>

#include "node/backup/backup_catalog.hpp"
#include "node/backup/backup_file.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

/// True if the object is visible, and needs part_client::save().
[[nodiscard]] bool needs_parts(const object_store& objects, const stored_object& object);

class part_server {
public:
    /// `catalog` must outlive the server.
    explicit part_server(backup_catalog& catalog) noexcept : catalog_(catalog) {}

    /// Returns the answer. Throws crdt::decode_error, and like backup_catalog::restore().
    [[nodiscard]] std::vector<std::byte> serve(const restore_target& home, part_request kind,
                                               std::span<const std::byte> argument);

private:
    struct pass {
        /// The number of the last answer, which the next request must repeat.
        std::uint64_t answer;
        crdt::slice_cursor cursor;
    };

    void fetch(const object_store& objects, crdt::byte_reader& in, crdt::byte_writer& out);
    void write(const restore_target& home, crdt::byte_reader& in, crdt::byte_writer& out);

    backup_catalog& catalog_;
    /// By the node that asks. It saves one object at a time, so an abandoned pass stays only until its next one.
    std::map<node_id, pass> passes_;
    std::uint64_t answers_ = 0;
};

/// A large object that is being restored.
struct partial_restore {
    object_home home;
    /// See part_position.
    std::uint64_t marker = 0;
    bool has_begun = false;
    /// The removals of all parts; null if the type has none.
    std::unique_ptr<unpacked_object> removals = {};
};

/// The tasks throw std::system_error. Their arguments must outlive them.
class part_client {
public:
    /// `ordinary` has the node's ordinary objects. All references must outlive the client.
    part_client(backup_catalog& catalog, const restore_target& ordinary) noexcept
        : ordinary_(ordinary), own_server_(catalog) {}

    /// True if an object is large for crdt::slice_purpose::backup, at some replica.
    [[nodiscard]] net::task<bool> is_large(object_home home, std::uint64_t type, std::string key);

    /// Adds the parts of an object, from a replica that has reached `seen`, which may be null.
    [[nodiscard]] net::task<> save(object_home home, std::uint64_t type, std::string key, backup_writer& out,
                                   causal_token* seen);

    /// Waits until a replica passes backup_catalog::check_room().
    [[nodiscard]] net::task<> until_room(object_home home);

    /// Writes the next part, whose type must be known. Returns false once the object is in restore_run::counts.
    [[nodiscard]] net::task<bool> restore(partial_restore& object, const saved_part& part, restore_run& run);

private:
    [[nodiscard]] net::task<std::vector<std::byte>> ask(object_home home, part_request kind,
                                                        std::span<const std::byte> argument,
                                                        causal_token* token, node_id preferred);
    /// Like ask(), with retry_while_full().
    [[nodiscard]] net::task<std::vector<std::byte>> ask_with_room(object_home home, part_request kind,
                                                                  std::span<const std::byte> argument,
                                                                  causal_token* token);

    const restore_target ordinary_;
    part_server own_server_;
};

} // namespace phoenix::replication::detail
