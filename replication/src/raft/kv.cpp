#include <phoenix/replication/raft/kv.hpp>

#include <phoenix/replication/raft/kv_store.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

namespace phoenix::replication::raft {

namespace {

/// The only command of a kv. Its result is the revision that the key had before, and the offset of revisions unless 0.
struct kv_write {
    std::string key;
    /// Nullopt deletes the key.
    std::optional<std::string> value;
    std::optional<log_index> expected;
    kv::time_to_live ttl;
    /// Unless 0, the command changes no key, and makes later revisions exceed this number.
    std::uint64_t floor = 0;

    void write(crdt::byte_writer& out) const {
        out.write_string(key);
        crdt::write_value(out, value);
        crdt::write_value(out, expected ? std::optional(expected->value) : std::nullopt);
        crdt::write_value(out, ttl ? std::optional(ttl->count()) : std::nullopt);
        if (floor != 0) {
            out.write_fixed64(floor);
        }
    }

    [[nodiscard]] static kv_write read(crdt::byte_reader& in) {
        return {crdt::read_value<std::string>(in), crdt::read_value<std::optional<std::string>>(in),
                std::optional<log_index>(crdt::read_value<std::optional<std::uint64_t>>(in)),
                kv::time_to_live(crdt::read_value<std::optional<std::int64_t>>(in)),
                in.remaining() > 0 ? in.read_fixed64() : 0};
    }

    [[nodiscard]] bool accepts(log_index revision) const noexcept {
        return !expected || *expected == revision;
    }
};

[[nodiscard]] net::task<result<log_index>> write_kv(group to, kv_write write, net::nanoseconds timeout) {
    std::vector<std::byte> data = crdt::encode(write);
    auto sent = co_await to.propose(std::move(data), timeout);
    if (!sent) {
        co_return result<log_index>(std::move(sent), kv::absent);
    }
    crdt::byte_reader reply(sent.value.reply);
    static_cast<void>(reply.read_byte()); // crdt::bytes_version
    const log_index found(reply.read_varint());
    const std::uint64_t offset = reply.remaining() > 0 ? reply.read_varint() : 0;
    if (!write.accepts(found)) {
        std::string reason =
            fmt::format("expected revision {}, found {}", write.expected->value, found.value);
        co_return result<log_index>(result<>::rejected(errc::conflict, std::move(reason)), found);
    }
    co_return result<log_index>::ok(write.value ? log_index(sent.value.index.value + offset) : found);
}

/// Returns `read()` once this node has applied all writes that were committed before the call.
template <class Read, class Value = std::invoke_result_t<Read>>
[[nodiscard]] net::task<result<Value>> read_kv(group from, net::nanoseconds timeout, Read read) {
    const result<> current = co_await from.catch_up(timeout);
    co_return current ? result<Value>::ok(read()) : result<Value>(current);
}

} // namespace

void kv_machine::validate(std::span<const std::byte> data) const {
    std::ignore = crdt::decode<kv_write>(data);
}

std::vector<std::byte> kv_machine::apply(const command& next) {
    // A majority has validated the command. If this node cannot decode it, stopping is better than diverging.
    auto write = crdt::decode<kv_write>(next.data);
    const log_index found = revision(write.key);
    if (write.floor != 0) {
        revision_offset_ += write.floor - std::min(write.floor, revision_at(next.index).value);
    } else if (write.accepts(found)) {
        if (!write.value || (write.ttl && write.ttl->count() <= 0)) {
            erase(write.key);
        } else {
            edit(write.key, revision_at(next.index)) = std::move(*write.value);
            set_deadline(write.key,
                         write.ttl ? next.time + std::min(*write.ttl, log_deadline_max) : log_deadline());
        }
    }
    crdt::byte_writer reply;
    crdt::encode(reply, found.value);
    if (revision_offset_ != 0) {
        reply.write_varint(revision_offset_);
    }
    return reply.take();
}

void kv_machine::snapshot(crdt::byte_writer& out) const {
    kv_store::snapshot(out);
    if (revision_offset_ != 0) {
        out.write_varint(revision_offset_);
    }
}

void kv_machine::restore(crdt::byte_reader& in) {
    kv_store::restore(in);
    revision_offset_ = in.remaining() > 0 ? in.read_varint() : 0;
}

std::vector<std::byte> kv_machine::raise_command(log_index floor) {
    return crdt::encode(kv_write{{}, {}, {}, {}, std::max<std::uint64_t>(floor.value, 1)});
}

net::task<result<std::optional<kv::item>>> kv::get(std::string key, net::nanoseconds timeout) const {
    return read_kv(group_, timeout, [machine = machine_, key = std::move(key)] {
        const auto* const found = machine->records().find(key);
        return found != nullptr ? std::optional(item{key, found->value, found->revision}) : std::nullopt;
    });
}

net::task<result<std::vector<kv::item>>> kv::list(std::string prefix, std::size_t limit,
                                                  std::optional<std::string> after,
                                                  net::nanoseconds timeout) const {
    const std::string first = after ? std::max(prefix, *after + '\0') : prefix;
    return read_kv(group_, timeout, [machine = machine_, prefix = std::move(prefix), first, limit] {
        std::vector<item> items;
        const auto& records = machine->records();
        for (auto at = records.lower_bound(first);
             at != records.end() && at->first.starts_with(prefix) && items.size() < limit; ++at) {
            items.push_back({at->first, at->second.value, at->second.revision});
        }
        return items;
    });
}

net::task<result<log_index>> kv::put(std::string_view key, std::string_view value, time_to_live ttl,
                                     net::nanoseconds timeout) {
    return write_kv(group_, {std::string(key), std::string(value), std::nullopt, ttl}, timeout);
}

net::task<result<log_index>> kv::compare_and_set(std::string_view key, log_index expected,
                                                 std::string_view value, time_to_live ttl,
                                                 net::nanoseconds timeout) {
    return write_kv(group_, {std::string(key), std::string(value), expected, ttl}, timeout);
}

net::task<result<log_index>> kv::erase(std::string_view key, std::optional<log_index> expected,
                                       net::nanoseconds timeout) {
    return write_kv(group_, {std::string(key), std::nullopt, expected, std::nullopt}, timeout);
}

} // namespace phoenix::replication::raft
