// Bundles: records of a journal that contain copies of earlier records.
//
//   append_part(payload, 7, copy);
//   log.append(bundle_kind, payload.bytes());
//
// A restart reads copies after their originals. If only the first copies reached the disk, an old state would be read
// last, and would replace a newer one. A bundle has one checksum, so it is read completely or not at all.
//
// Each part consists of a number, a kind and a size, in 8 bytes each, and the padded payload.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/storage/journal_reader.hpp>

#include <cstdint>
#include <functional>

namespace phoenix::replication {

inline constexpr auto bundle_kind = record_kind{0x42554E44};

/// Appends a record to the payload of a bundle. An earlier bundle adds only its parts, so bundles do not nest.
/// Users of a journal tell records apart by their numbers, so no different record may have `number`.
void append_part(crdt::byte_writer& bundle, std::uint64_t number, const kept_record& part);

/// Visits a record, or the parts of a bundle from number `from` on.
void visit_parts(const record& whole, std::uint64_t from, const std::function<void(const record&)>& visit);

} // namespace phoenix::replication
