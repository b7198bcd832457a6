#include <peer/keyspace/raft_keyspace.hpp>

#include <phoenix/codec/crc32c.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>

namespace resp {

namespace {

/// The flags that follow the content of an encoded raft_value.
constexpr std::uint64_t has_expiry_flag = 1;
constexpr std::uint64_t has_more_flag = 2;

[[nodiscard]] std::size_t text_bytes(const std::pair<const std::string, std::string>& field) noexcept {
    return field.first.size() + field.second.size();
}

[[nodiscard]] std::size_t text_bytes(const raft_set::entry& member) noexcept {
    return member.second.size();
}

struct front_size {
    std::size_t elements = 0;
    /// See raft_value::bytes().
    std::size_t bytes = 0;
};

/// Measures the first elements of a hash or a set, until they have at least `bytes_max` bytes.
[[nodiscard]] front_size measure_front(const raft_value& collection, std::size_t bytes_max) {
    front_size front;
    const auto add = [&](const auto& element) {
        ++front.elements;
        front.bytes += text_bytes(element) + element_overhead;
        return front.bytes < bytes_max;
    };
    if (const auto* const hash = std::get_if<raft_hash>(&collection.content)) {
        hash->entries.visit_from({}, add);
    } else {
        collection.set().entries.visit_from({}, add);
    }
    return front;
}

[[nodiscard]] std::size_t count_elements(const raft_value& collection) {
    return std::visit([](const auto& content) { return content.size(); }, collection.content);
}

} // namespace

raft_scalar raft_value::field(std::string_view name) const {
    const auto* const found = std::get<raft_hash>(content).entries.find(std::string(name));
    return {found != nullptr ? &found->second : nullptr};
}

std::vector<std::pair<std::string_view, raft_scalar>> raft_value::fields() const {
    std::vector<std::pair<std::string_view, raft_scalar>> all;
    std::get<raft_hash>(content).entries.visit_from({}, [&](const auto& each) {
        all.emplace_back(each.first, raft_scalar{&each.second});
        return true;
    });
    return all;
}

redis_value::page raft_value::scan_fields(std::uint64_t /*cursor*/, std::size_t /*count*/) const {
    redis_value::page all;
    for (const auto& each : fields()) {
        all.names.emplace_back(each.first);
    }
    return all;
}

std::size_t raft_value::bytes() const {
    return string().exists() ? string().written->size() : measure_front(*this, SIZE_MAX).bytes;
}

std::size_t raft_value::heap_bytes(crdt::heap_meter meter) const {
    // A node of a tree, beyond `element_overhead`.
    constexpr std::size_t node_bytes = 80;
    if (string().exists()) {
        return meter(*string().written);
    }
    const front_size front = measure_front(*this, 64 * meter.samples);
    return count_elements(*this) * (front.bytes / std::max<std::size_t>(front.elements, 1) + node_bytes);
}

bool raft_value::is_large() const {
    return !string().exists() &&
           measure_front(*this, raft::snapshot_part_bytes).elements < count_elements(*this);
}

raft_value raft_value::take_front() {
    const std::size_t count = measure_front(*this, raft::snapshot_part_bytes).elements;
    if (auto* const hash = std::get_if<raft_hash>(&content)) {
        return {raft_hash{hash->entries.take_front(count)}, expiry, true};
    }
    return {raft_set{std::get<raft_set>(content).entries.take_front(count)}, expiry, true};
}

void raft_value::append(raft_value next) {
    const auto append_as = [&]<class Collection>(Collection* own) {
        auto* const later = std::get_if<Collection>(&next.content);
        return own != nullptr && later != nullptr && own->entries.append(std::move(later->entries));
    };
    if (!has_more ||
        !(append_as(std::get_if<raft_hash>(&content)) || append_as(std::get_if<raft_set>(&content)))) {
        throw crdt::decode_error(crdt::errc::malformed_bytes, 0, "the next part of a consensus key");
    }
    has_more = next.has_more;
}

void raft_value::write(crdt::byte_writer& out) const {
    crdt::write_value(out, content);
    out.write_varint((expiry ? has_expiry_flag : 0) | (has_more ? has_more_flag : 0));
    if (expiry) {
        out.write_varint(*expiry);
    }
}

raft_value raft_value::read(crdt::byte_reader& in) {
    raft_value made{crdt::read_value<decltype(content)>(in), std::nullopt};
    const std::uint64_t flags = in.read_varint();
    if ((flags & has_expiry_flag) != 0) {
        made.expiry = in.read_varint();
    }
    made.has_more = (flags & has_more_flag) != 0;
    return made;
}

std::size_t raft_keyspace::memory_bytes() const {
    auto next = positions_.begin();
    return crdt::heap_meter().extrapolate(size(), [&](crdt::heap_meter meter, std::size_t /*position*/) {
        const auto& [key, found] = *records().lower_bound(next++->second);
        return key_bytes + meter(key) + meter(found.value);
    });
}

std::optional<std::size_t> raft_keyspace::memory_of(std::string_view key, crdt::heap_meter meter) const {
    const raft_value* const found = find(key);
    if (found == nullptr) {
        return std::nullopt;
    }
    // Uses the sizes of strings, since their capacities differ between the peers that compute a block's reply.
    const std::string* const text = found->string().written;
    return key_bytes + key.size() + (text != nullptr ? text->size() : meter(*found));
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
