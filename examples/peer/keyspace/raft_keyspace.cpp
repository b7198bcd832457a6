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
        out.write_varint(*expiry);
    }
}

raft_value raft_value::read(crdt::byte_reader& in) {
    raft_value made{crdt::read_value<decltype(content)>(in), std::nullopt};
    if (crdt::read_value<bool>(in)) {
        made.expiry = in.read_varint();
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

std::uint64_t raft_keyspace::position_of(std::string_view key) noexcept {
    return crdt::hash_bytes(std::as_bytes(std::span(key))) % cursor_limit;
}

raft_keyspace::page raft_keyspace::scan(std::uint64_t cursor, std::size_t count) const {
    page found;
    auto next = positions_.lower_bound({cursor, std::string_view()});
    for (; next != positions_.end() && (found.keys.size() < count || next->first == cursor); ++next) {
        cursor = next->first;
        found.keys.push_back(next->second);
    }
    found.next_cursor = next != positions_.end() ? next->first : 0;
    return found;
}

const std::string* raft_keyspace::find_outside(const key_prefixes& prefixes) const {
    auto next = records().begin();
    for (const std::string& prefix : prefixes.list()) {
        if (next == records().end() || !next->first.starts_with(prefix)) {
            continue;
        }
        // Skips to the least string that follows all strings with this prefix.
        std::string behind = prefix.substr(0, prefix.find_last_not_of('\xff') + 1);
        if (behind.empty()) {
            return nullptr;
        }
        behind.back() = static_cast<char>(behind.back() + 1);
        next = records().lower_bound(behind);
    }
    return next != records().end() ? &next->first : nullptr;
}

bool raft_keyspace::has_expired(std::chrono::microseconds now, std::span<const std::string_view> keys) const {
    return has_expired(now) && std::ranges::any_of(keys, [&](std::string_view key) {
               const record* const found = records().find(key);
               return unless_expired(found, now) != found;
           });
}

decltype(raft_value::content)& raft_keyspace::change(std::string_view key) {
    const std::size_t before = size();
    raft_value& value = edit(key, index_);
    if (size() != before) {
        positions_.emplace(position_of(key), records().lower_bound(key)->first);
    }
    return value.content;
}

void raft_keyspace::on_erase(std::string_view key) {
    ++deletions_[bucket_of(key)];
    positions_.erase({position_of(key), key});
}

void raft_keyspace::on_restored(const std::string& key, const raft_value& /*value*/) {
    positions_.emplace(position_of(key), key);
}

void raft_keyspace::set_expiry(std::string_view key, std::optional<unix_milliseconds> expiry) {
    // Redis accepts deadlines that overflow as microseconds, so the value keeps the exact one for TTL.
    constexpr std::uint64_t latest = raft::log_deadline_max.count();
    edit(key, index_).expiry = expiry;
    set_deadline(key, expiry ? raft::log_deadline(std::chrono::milliseconds(std::min(*expiry, latest)))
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
    positions_.clear();
    index_ = {};
    deletions_ = crdt::read_value<decltype(deletions_)>(in);
}

} // namespace resp
