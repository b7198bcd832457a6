#include "raft/kv/kv_command.hpp"

#include <phoenix/net/sleep.hpp>

#include "raft/group/hosted_group.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// Completes `made`, whose revision is the index of the command so far.
void decode_kv_reply(std::span<const std::byte> reply, result<kv::receipt>& made) {
    crdt::byte_reader in(reply);
    const auto kind = static_cast<kv_reply::verdict>(in.read_byte());
    const std::uint64_t number = in.read_varint();
    kv::receipt& value = made.value;
    value.revision.value += in.read_varint();
    value.key = in.read_string();
    value.found = log_index(in.read_varint());
    while (in.remaining() > 0) {
        kv::item& added = value.items.emplace_back(kv::item{
            std::string(in.read_string()), std::string(in.read_string()), log_index(in.read_varint())});
        if (const std::uint64_t ttl = in.read_varint(); ttl != 0) {
            added.ttl = std::chrono::milliseconds(ttl);
        }
        if (const std::uint64_t lease = in.read_varint(); lease != 0) {
            added.lease = lease_id{lease};
        }
    }
    result<>& status = made;
    switch (kind) {
    case kv_reply::verdict::done:
        break;
    case kv_reply::verdict::granted:
        value.lease = lease_id{number};
        break;
    case kv_reply::verdict::conflict:
        status =
            result<>::rejected(errc::conflict, fmt::format("expected revision {} of key \"{}\", found {}",
                                                           number, value.key, value.found.value));
        break;
    case kv_reply::verdict::other_value:
        status = result<>::rejected(errc::conflict,
                                    fmt::format("expected a value in key \"{}\", found {}", value.key,
                                                value.found == kv::absent ? "none" : "another one"));
        break;
    case kv_reply::verdict::not_addable:
        status = result<>::rejected(
            errc::conflict,
            fmt::format("expected an integer in key \"{}\", and a sum that fits into 64 bits", value.key));
        break;
    case kv_reply::verdict::lease_ended:
        status = result<>::rejected(errc::conflict, fmt::format("lease {} has ended", number));
        break;
    case kv_reply::verdict::too_large:
        status = result<>::rejected(
            errc::limit_exceeded,
            fmt::format("expected a transaction that reads at most {} bytes, found {} or more",
                        command_bytes_max, number));
        break;
    }
}

} // namespace

kv_step kv_step::putting(std::string_view key, std::string_view value, expiry ends) noexcept {
    if (ends.lifetime() == expiry::unlimited) {
        return {kv_action::put, 0, key, value};
    }
    const auto ttl =
        static_cast<std::uint64_t>(std::chrono::ceil<std::chrono::milliseconds>(ends.lifetime()).count());
    if (ends.keeps_deadline()) {
        return {kv_action::put_keeping, std::max<std::uint64_t>(ttl, 1), key, value};
    }
    return ttl > 0 ? kv_step{kv_action::put, ttl, key, value} : kv_step{kv_action::erase, 0, key};
}

kv_step kv_step::expiring(std::string_view key, expiry ends) noexcept {
    kv_step step = putting(key, {}, ends);
    if (step.action == kv_action::put) {
        step.action = kv_action::set_ttl;
    }
    return step;
}

void kv_step::write(crdt::byte_writer& out) const {
    out.write_byte(static_cast<std::uint8_t>(action));
    out.write_varint(number);
    out.write_string(key);
    out.write_string(value);
}

std::vector<std::byte> encode_kv_command(std::initializer_list<kv_step> steps) {
    constexpr std::size_t numbers_bytes_max = 32;
    std::size_t size = 0;
    for (const kv_step& each : steps) {
        size += numbers_bytes_max + each.key.size() + each.value.size();
    }
    crdt::byte_writer out;
    out.reserve(size);
    for (const kv_step& each : steps) {
        each.write(out);
    }
    return out.take();
}

void validate_kv_command(std::span<const std::byte> data) {
    // Leaves room for the entries that follow, so that revisions cannot overflow.
    constexpr std::uint64_t floor_max = std::uint64_t{1} << 62;
    crdt::byte_reader in(data);
    if (data.empty()) {
        in.fail("a transaction with at least one step");
    }
    while (in.remaining() > 0) {
        const bool is_first = in.position() == 0;
        const kv_step step = kv_step::read(in);
        if (step.action < kv_action::grant) {
            continue;
        }
        if (!is_first || in.remaining() > 0) {
            in.fail("no other step beside one that adds, or changes a lease or the revisions");
        }
        if (step.action <= kv_action::claim && step.number == 0) {
            in.fail("a lease of at least 1 ms");
        }
        if (step.action == kv_action::raise && step.number > floor_max) {
            in.fail("a revision of at most 2^62");
        }
    }
}

std::vector<std::byte> kv_reply::encode(std::uint64_t offset) const {
    crdt::byte_writer out;
    out.write_byte(static_cast<std::uint8_t>(kind));
    out.write_varint(number);
    out.write_varint(offset);
    out.write_string(key);
    out.write_varint(found.value);
    for (const kv::item& each : items) {
        out.write_string(each.key);
        out.write_string(each.value);
        out.write_varint(each.revision.value);
        out.write_varint(each.ttl ? static_cast<std::uint64_t>(each.ttl->count()) : 0);
        out.write_varint(static_cast<std::uint64_t>(each.lease.value_or(lease_id())));
    }
    return out.take();
}

bool has_left_group(const hosted_group& in) noexcept {
    // A member that doubts its data fails only until it has joined again.
    return in.is_stopping() || in.was_removed() || (!in.failure().empty() && in.audit().is_trusted());
}

net::task<result<kv::receipt>> await_kv_reply(hosted_group* in, net::task<result<receipt>> request,
                                              net::nanoseconds patience) {
    constexpr net::nanoseconds pause = std::chrono::milliseconds(20);
    net::loop& loop = in->context().loop;
    const net::monotonic_time deadline = net::later(loop.now(), patience);
    result<receipt> sent = co_await std::move(request);
    group whole(*in);
    while (sent.outcome == outcome::unknown && sent.error != errc::outcome_expired &&
           loop.now() + pause < deadline && !has_left_group(*in)) {
        co_await net::sleep_for(pause);
        const call_options rest = deadline - loop.now();
        result<receipt> settled = co_await whole.resolve(sent.value.id, rest);
        if (settled.outcome == outcome::rejected) {
            sent.outcome = outcome::rejected;
            sent.error = errc::unavailable;
        } else if (settled || settled.error == errc::outcome_expired) {
            sent = std::move(settled);
        }
        // Otherwise, the first failure has the better reason.
    }
    result<kv::receipt> made;
    made.value.id = sent.value.id;
    made.value.revision = sent.value.index;
    if (!sent) {
        static_cast<result<>&>(made) = std::move(sent);
    } else if (!sent.value.reply.empty()) {
        decode_kv_reply(sent.value.reply, made);
    }
    co_return made;
}

} // namespace phoenix::replication::raft
