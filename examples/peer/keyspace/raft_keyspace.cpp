#include <peer/keyspace/raft_keyspace.hpp>

#include <phoenix/codec/crc32c.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>

namespace resp {

raft_scalar raft_value::field(std::string_view name) const {
    const auto& hash = std::get<raft_hash>(content);
    const auto found = hash.find(std::string(name));
    return {found != hash.end() ? &found->second : nullptr};
}

std::vector<std::pair<std::string_view, raft_scalar>> raft_value::fields() const {
    std::vector<std::pair<std::string_view, raft_scalar>> all;
    for (const auto& [name, text] : std::get<raft_hash>(content)) {
        all.emplace_back(name, raft_scalar{&text});
    }
    return all;
}

redis_value::page raft_value::scan_fields(std::uint64_t /*cursor*/, std::size_t /*count*/) const {
    redis_value::page all;
    for (const auto& each : std::get<raft_hash>(content)) {
        all.names.emplace_back(each.first);
    }
    return all;
}

std::size_t raft_value::bytes() const {
    if (const auto* const hash = std::get_if<raft_hash>(&content)) {
        std::size_t total = 0;
        for (const auto& [name, text] : *hash) {
            total += name.size() + text.size() + element_overhead;
        }
        return total;
    }
    return string().exists() ? string().written->size() : set().bytes();
}

void raft_value::write(crdt::byte_writer& out) const {
    crdt::write_value(out, content);
    crdt::write_value(out, expiry.has_value());
    if (expiry) {
        out.write_varint(expiry->deadline);
        out.write_varint(expiry->since_1970);
    }
}

raft_value raft_value::read(crdt::byte_reader& in) {
    raft_value made{crdt::read_value<decltype(content)>(in), std::nullopt};
    if (crdt::read_value<bool>(in)) {
        made.expiry = raft_expiry{in.read_varint(), in.read_varint()};
    }
    return made;
}

std::size_t raft_keyspace::bucket_of(std::string_view key) noexcept {
    // Unlike std::hash, a CRC is the same in every build.
    return phoenix::codec::crc32c(std::as_bytes(std::span(key))) % buckets;
}

key_version raft_keyspace::version(std::string_view key) const {
    const std::uint64_t found = revision(key).value;
    return {found, found == 0 ? deletions_[bucket_of(key)] : 0};
}

void raft_keyspace::set_expiry(std::string_view key, std::optional<raft_expiry> expiry) {
    // Redis accepts deadlines that overflow as microseconds, so the value keeps the exact one for TTL.
    constexpr std::uint64_t latest = raft::log_deadline_max.count();
    edit(key, index_).expiry = expiry;
    set_deadline(key, expiry
                          ? raft::log_deadline(std::chrono::milliseconds(std::min(expiry->deadline, latest)))
                          : std::nullopt);
}

void raft_keyspace::reserve_copy(std::size_t bytes) {
    constexpr std::size_t bytes_max = 16UL * 1024 * 1024;
    if (copied_bytes_ + bytes > bytes_max) {
        throw std::length_error(
            fmt::format("expected a command or block to copy at most {} bytes of consensus keys, found {}",
                        bytes_max, copied_bytes_ + bytes));
    }
    copied_bytes_ += bytes;
}

void raft_keyspace::snapshot(crdt::byte_writer& out) const {
    kv_store::snapshot(out);
    crdt::write_value(out, deletions_);
}

void raft_keyspace::restore(crdt::byte_reader& in) {
    kv_store::restore(in);
    deletions_ = crdt::read_value<decltype(deletions_)>(in);
}

} // namespace resp
