#include <peer/consensus/raft_keys.hpp>

#include <phoenix/codec/crc32c.hpp>

#include <peer/consensus/raft_commands.hpp>
#include <peer/protocol/protocol.hpp>

#include <algorithm>
#include <tuple>

namespace resp {

namespace crdt = phoenix::crdt;
using std::chrono::microseconds;
using std::chrono::milliseconds;

namespace {

void run_request(raft_keys& keys, const raft_request& wanted, reply_writer& reply) {
    for (const auto& [key, seen] : wanted.watched) {
        if (keys.version(key) != seen) {
            reply.null_array();
            return;
        }
    }
    if (wanted.is_block) {
        reply.array(wanted.commands.size());
    }
    for (const std::vector<std::string>& each : wanted.commands) {
        const std::vector<std::string_view> request(each.begin(), each.end());
        run_raft({keys, request, wanted.since_1970, reply});
    }
}

} // namespace

void raft_keys::validate(std::span<const std::byte> data) const {
    std::ignore = raft_request::decode(data);
}

std::vector<std::byte> raft_keys::apply(const raft::command& next) {
    index_ = next.index.value;
    // Limit the reply's size: every peer computes the reply, and keeps it until the proposing peer has received it.
    reply_writer reply(2, 2 * raft_value_bytes_max);
    try {
        const raft_request wanted = raft_request::decode(next.data);
        reply.set_protocol(wanted.protocol);
        run_request(*this, wanted, reply);
    } catch (const crdt::decode_error&) {
        reply.error("ERR the entry in the Raft log is not a valid request");
    }
    const std::span<const std::byte> bytes = std::as_bytes(std::span(reply.bytes()));
    return {bytes.begin(), bytes.end()};
}

// --- Values.

std::size_t raft_keys::bucket_of(std::string_view key) noexcept {
    // Unlike std::hash, a CRC is the same in every build.
    return phoenix::codec::crc32c(std::as_bytes(std::span(key))) % buckets;
}

key_version raft_keys::version(std::string_view key) const {
    const raft_value* const found = find(key);
    return found != nullptr ? key_version{found->revision, 0} : key_version{0, deletions_[bucket_of(key)]};
}

std::variant<std::string, raft_hash>& raft_keys::change(std::string_view key) {
    raft_value& changed = values_.edit(key);
    changed.revision = index_;
    return changed.content;
}

void raft_keys::set_expiry(std::string_view key, std::optional<raft_expiry> expiry) {
    raft_value& changed = values_.edit(key);
    changed.revision = index_;
    if (changed.expiry) {
        deadlines_.erase({changed.expiry->deadline, std::string(key)});
    }
    changed.expiry = expiry;
    if (expiry) {
        deadlines_.emplace(expiry->deadline, key);
    }
}

bool raft_keys::erase(std::string_view key) {
    const raft_value* const found = find(key);
    if (found == nullptr) {
        return false;
    }
    if (found->expiry) {
        deadlines_.erase({found->expiry->deadline, std::string(key)});
    }
    ++deletions_[bucket_of(key)];
    return values_.erase(key);
}

// --- Time.

std::uint64_t raft_keys::now() const noexcept {
    return static_cast<std::uint64_t>(std::chrono::ceil<milliseconds>(now_).count());
}

void raft_keys::pass_time(microseconds now) {
    now_ = now;
    while (next_deadline().value_or(microseconds::max()) <= now) {
        const std::string key = deadlines_.begin()->second;
        erase(key);
    }
}

std::optional<microseconds> raft_keys::next_deadline() const {
    // About 140 years in milliseconds. This limit avoids an overflow when the deadline is converted to nanoseconds.
    constexpr std::uint64_t latest = std::uint64_t{1} << 42;
    if (deadlines_.empty()) {
        return std::nullopt;
    }
    return milliseconds(std::min(deadlines_.begin()->first, latest));
}

// --- Snapshots.

void raft_value::write(crdt::byte_writer& out) const {
    out.write_varint(revision);
    out.write_byte(expiry ? 1 : 0);
    if (expiry) {
        out.write_varint(expiry->deadline);
        out.write_varint(expiry->since_1970);
    }
    const auto* const fields = std::get_if<raft_hash>(&content);
    out.write_byte(fields != nullptr ? 1 : 0);
    if (fields == nullptr) {
        out.write_string(std::get<std::string>(content));
        return;
    }
    out.write_varint(fields->size());
    for (const auto& [name, text] : *fields) {
        out.write_string(name);
        out.write_string(text);
    }
}

raft_value raft_value::read(crdt::byte_reader& in) {
    raft_value made;
    made.revision = in.read_varint();
    if (in.read_byte() != 0) {
        made.expiry = raft_expiry{in.read_varint(), in.read_varint()};
    }
    if (in.read_byte() == 0) {
        made.content = std::string(in.read_string());
        return made;
    }
    auto& fields = made.content.emplace<raft_hash>();
    for (std::size_t left = in.read_count(2, "fields"); left > 0; --left) {
        std::string name(in.read_string());
        fields.emplace_hint(fields.end(), std::move(name), in.read_string());
    }
    return made;
}

void raft_keys::snapshot(crdt::byte_writer& out) const {
    out.write_varint(static_cast<std::uint64_t>(now_.count()));
    for (const std::uint64_t each : deletions_) {
        out.write_varint(each);
    }
}

std::unique_ptr<raft::snapshot_parts> raft_keys::stream_parts() {
    return values_.stream_parts();
}

void raft_keys::restore(crdt::byte_reader& in) {
    values_.clear();
    deadlines_.clear();
    now_ = microseconds(in.read_varint());
    for (std::uint64_t& each : deletions_) {
        each = in.read_varint();
    }
}

void raft_keys::restore_part(crdt::byte_reader& in) {
    for (const auto& [key, each] : values_.restore_part(in)) {
        if (each.expiry) {
            deadlines_.emplace(each.expiry->deadline, key);
        }
    }
}

} // namespace resp
