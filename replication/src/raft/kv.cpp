#include <phoenix/replication/raft/kv.hpp>

#include <phoenix/replication/raft/kv_store.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// The only command of a kv. Its result is the revision that the key had before, and the offset of revisions unless 0.
/// For a put that takes effect while the offset is 0, the result is empty, so that no node allocates and stores one.
/// The key and the value point into the caller's strings, or into the entry.
struct kv_write {
    std::string_view key;
    /// Nullopt deletes the key.
    std::optional<std::string_view> value;
    std::optional<log_index> expected;
    kv::time_to_live ttl;
    /// Unless 0, the command changes no key, and makes later revisions exceed this number.
    std::uint64_t floor = 0;

    void write(crdt::byte_writer& out) const {
        out.write_string(key);
        crdt::write_value(out, value.has_value());
        if (value) {
            out.write_string(*value);
        }
        crdt::write_value(out, expected ? std::optional(expected->value) : std::nullopt);
        crdt::write_value(out, ttl ? std::optional(ttl->count()) : std::nullopt);
        if (floor != 0) {
            out.write_fixed64(floor);
        }
    }

    [[nodiscard]] static kv_write read(crdt::byte_reader& in) {
        const auto is_present = [&in] {
            return in.read_varint(1, "a flag") != 0;
        };
        return {in.read_string(), is_present() ? std::optional(in.read_string()) : std::nullopt,
                is_present() ? std::optional(log_index(in.read_varint())) : std::nullopt,
                is_present() ? kv::time_to_live(crdt::read_value<std::int64_t>(in)) : std::nullopt,
                in.remaining() > 0 ? in.read_fixed64() : 0};
    }

    [[nodiscard]] std::vector<std::byte> encode() const {
        constexpr std::size_t numbers_bytes_max = 48;
        crdt::byte_writer out;
        out.reserve(numbers_bytes_max + key.size() + (value ? value->size() : 0));
        crdt::encode(out, *this);
        return out.take();
    }
};

[[nodiscard]] net::task<result<log_index>> commit_kv(net::task<result<receipt>> proposing,
                                                     std::optional<log_index> expected, bool has_value) {
    auto sent = co_await std::move(proposing);
    if (!sent) {
        co_return result<log_index>(std::move(sent), kv::absent);
    }
    if (sent.value.reply.empty()) {
        co_return result<log_index>::ok(sent.value.index);
    }
    crdt::byte_reader reply(sent.value.reply);
    static_cast<void>(reply.read_byte()); // crdt::bytes_version
    const log_index found(reply.read_varint());
    const std::uint64_t offset = reply.remaining() > 0 ? reply.read_varint() : 0;
    if (expected && *expected != found) {
        std::string reason = fmt::format("expected revision {}, found {}", expected->value, found.value);
        co_return result<log_index>(result<>::rejected(errc::conflict, std::move(reason)), found);
    }
    co_return result<log_index>::ok(has_value ? log_index(sent.value.index.value + offset) : found);
}

/// Not a coroutine, since the caller's strings may be gone when the task starts.
[[nodiscard]] net::task<result<log_index>> write_kv(group to, const kv_write& write,
                                                    net::nanoseconds timeout) {
    return commit_kv(to.propose(write.encode(), timeout), write.expected, write.value.has_value());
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
    const auto write = crdt::decode<kv_write>(next.data);
    const bool is_accepted = write.floor == 0 && (!write.expected || *write.expected == revision(write.key));
    const bool is_put = is_accepted && write.value && (!write.ttl || write.ttl->count() > 0);
    const log_deadline deadline =
        is_put && write.ttl ? next.time + std::min(*write.ttl, log_deadline_max) : log_deadline();
    const log_index found = is_put ? put(write.key, *write.value, next.index, deadline) : revision(write.key);
    if (write.floor != 0) {
        revision_offset_ += write.floor - std::min(write.floor, revision_at(next.index).value);
    } else if (is_accepted && !is_put) {
        erase(write.key);
    } else if (is_put && revision_offset_ == 0) {
        return {};
    }
    reply_.clear();
    crdt::encode(reply_, found.value);
    if (revision_offset_ != 0) {
        reply_.write_varint(revision_offset_);
    }
    const std::span<const std::byte> reply = reply_.bytes();
    return {reply.begin(), reply.end()};
}

log_index kv_machine::put(std::string_view key, std::string_view value, log_index index,
                          log_deadline deadline) {
    record& edited = edit_record(key, deadline);
    // A value of another size gets new memory, so that no key keeps that of a larger value.
    if (value.size() == edited.value.size()) {
        value.copy(edited.value.data(), value.size());
    } else {
        std::string(value).swap(edited.value);
    }
    return std::exchange(edited.revision, revision_at(index));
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
    return kv_write{{}, {}, {}, {}, std::max<std::uint64_t>(floor.value, 1)}.encode();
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
    return write_kv(group_, {key, value, std::nullopt, ttl}, timeout);
}

net::task<result<log_index>> kv::compare_and_set(std::string_view key, log_index expected,
                                                 std::string_view value, time_to_live ttl,
                                                 net::nanoseconds timeout) {
    return write_kv(group_, {key, value, expected, ttl}, timeout);
}

net::task<result<log_index>> kv::erase(std::string_view key, std::optional<log_index> expected,
                                       net::nanoseconds timeout) {
    return write_kv(group_, {key, std::nullopt, expected, std::nullopt}, timeout);
}

} // namespace phoenix::replication::raft
