#include "shard/repair/object_fetcher.hpp"

#include <phoenix/codec/detail/generated/rpc.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "shard/store/slice_assembly.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <span>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum number of objects in a request. The answer is a single frame, so larger requests would hardly save time.
constexpr std::size_t objects_a_request = 512;

/// Returns true if `theirs` contains all changes of `object`. Their values can still differ if one is damaged.
[[nodiscard]] bool is_contained(const stored_object& object, std::span<const std::byte> theirs) {
    const std::unique_ptr<unpacked_object> copy = object.type().create(object.key());
    copy->join(theirs, nullptr);
    crdt::byte_writer mine;
    object.write_state(mine);
    return !copy->join_if_new(mine.bytes(), nullptr);
}

/// Returns the slice at `offset` (codec::object_copies::is_sliced), and advances `offset` to the next one.
[[nodiscard]] std::vector<std::byte> read_slice(const std::deque<std::byte>& slices, std::size_t& offset) {
    const auto read = [&](std::uint64_t size) {
        const std::size_t left = slices.size() - offset;
        if (size > left) {
            throw_error(errc::protocol_violation,
                        fmt::format("expected {} more bytes of a slice, found {}", size, left));
        }
        const auto first = slices.begin() + static_cast<std::ptrdiff_t>(offset);
        offset += size;
        return std::vector<std::byte>(first, first + static_cast<std::ptrdiff_t>(size));
    };
    const std::vector<std::byte> size = read(sizeof(std::uint64_t));
    return read(crdt::byte_reader(size).read_fixed64());
}

} // namespace

net::task<std::vector<object_fetcher::outcome>> object_fetcher::fetch_some(objects_call ask) {
    co_await check_memory();
    settled_ = host_.last_settled();
    watermark_ = host_.shared_watermark();
    const codec::object_request request = next_request();
    const downloaded_objects received = co_await download_objects(ask, request);

    std::vector<outcome> outcomes;
    for (const codec::object_copy& copy : received.copies) {
        const std::uint64_t key_hash = wanted_.front().key_hash;
        try {
            if (copy.type != 0 && index_.key_hash_of(copy.type, copy.key) != field_element(key_hash)) {
                throw_error(errc::protocol_violation,
                            "expected the object that was requested, found another");
            }
            if (!may_join()) {
                outcomes.push_back({{field_element(key_hash), field_element()}});
            } else if (received.slices.empty()) {
                outcomes.push_back(join(copy));
            } else {
                const outcome joined = co_await join_slices(copy, received.slices);
                outcomes.push_back(joined);
            }
        } catch (const std::system_error& e) {
            throw std::system_error(e.code(), "repairing objects: " +
                                                  describe_invalid(objects_.types(), copy.type, copy.key, e));
        }
        wanted_.pop_front();
        wanted_keys_.erase(key_hash);
    }
    co_return outcomes;
}

// --- Requests.

net::task<> object_fetcher::check_memory() {
    for (std::size_t at = 0; at < std::min(wanted_.size(), objects_a_request); ++at) {
        while (!wanted_[at].is_checked) {
            const std::optional<std::size_t> index = index_.find(field_element(wanted_[at].key_hash));
            wanted_[at].is_checked = !index || index_.prepare_check(*index);
            if (!wanted_[at].is_checked) {
                co_await host_.pause();
            }
        }
    }
}

codec::object_request object_fetcher::next_request() {
    ++requests_;
    const std::size_t count =
        std::min({wanted_.size(), objects_a_request, std::size_t{bounds_.frame_bytes_max} / 32});
    const std::size_t digest_bytes_max = bounds_.frame_bytes_max / 2 - codec::rpc_reply::overhead_bytes;
    codec::object_request request;
    std::size_t digest_bytes = 0;
    for (std::size_t at = 0; at < count && digest_bytes <= digest_bytes_max; ++at) {
        request.names.push_back(wanted_[at].key_hash);
        request.digests.push_back(digest_of(wanted_[at]));
        digest_bytes += request.digests.back().size();
    }
    if (digest_bytes > digest_bytes_max) {
        // The digest that exceeds the limit is left out, so the peer sends this object whole.
        request.digests.back().clear();
    } else if (digest_bytes == 0) {
        request.digests.clear();
    }
    return request;
}

std::vector<std::byte> object_fetcher::digest_of(const wanted_object& wanted) {
    // Small objects are requested whole, since their digests would not be much smaller.
    constexpr std::size_t bytes_min = 1024;
    const std::optional<std::size_t> index = index_.find(field_element(wanted.key_hash));
    crdt::byte_writer digest;
    if (index && wanted.why != purpose::replace && wanted.why != purpose::refresh &&
        index_.bytes(*index) >= bytes_min && !index_.is_corrupt(*index)) {
        // Each digest uses a new seed, so a hash collision cannot hide a difference for long.
        const std::uint64_t seed = wanted.key_hash ^ (objects_.self().incarnation + requests_);
        (void)objects_.at(*index).write_digest(seed, digest);
    }
    return digest.take();
}

// --- Copies.

object_fetcher::outcome object_fetcher::join(const codec::object_copy& copy) {
    wanted_object& wanted = wanted_.front();
    outcome result{{field_element(wanted.key_hash), field_element(copy.hash)}};
    const std::optional<std::size_t> known = index_.find(field_element(wanted.key_hash));
    const stored_object* object = known ? &objects_.at(*known) : nullptr;
    if (copy.type != 0) {
        const bool is_corrupt = known && index_.is_corrupt(*known);
        if (wanted.why == purpose::replace && known && !is_corrupt && !is_contained(*object, copy.state)) {
            // The peer's copy lacks some of this node's changes. Replacing the local copy would lose these changes.
            wanted.why = purpose::exchange;
        }
        const bool is_damaged = is_corrupt || (wanted.why == purpose::replace && wanted.correct == copy.hash);
        if (is_damaged && find_replaceable() != nullptr) {
            objects_.restore(copy.type, copy.key, copy.state);
            object = &objects_.at(*known);
            index_.set_replaced(*known);
            result.is_repaired = true;
        } else if (is_corrupt || wanted.why == purpose::replace) {
            // One of the two copies has changed, or the peer lacks some local changes. The next round decides again.
            return result;
        } else if (const auto changed = objects_.join_state(copy.type, copy.key, copy.state)) {
            object = &objects_.at(*changed);
            result.is_repaired = true;
        }
    }
    // A needless offer costs only a digest, whereas hashing a large collection here would stall the loop.
    result.needs_offer =
        wanted.why == purpose::exchange && object != nullptr &&
        (object->is_large(crdt::slice_purpose::hash) || index_.hash(*object).value() != copy.hash);
    return result;
}

net::task<object_fetcher::outcome> object_fetcher::join_slices(const codec::object_copy& copy,
                                                               const std::deque<std::byte>& slices) {
    wanted_object& wanted = wanted_.front();
    outcome result{{field_element(wanted.key_hash), field_element(copy.hash)}};
    const std::optional<std::size_t> known = index_.find(field_element(wanted.key_hash));
    const bool is_known = known && objects_.at(*known).type().id() == copy.type;
    const bool is_corrupt = is_known && index_.is_corrupt(*known);

    std::unique_ptr<unpacked_object> replacement;
    std::optional<slice_assembly> assembly;
    // Freeing a large collection at once would stall the loop.
    const scope_exit at_end([&] {
        const crdt::reclaimer::scope deferring(objects_.reclaimer());
        replacement.reset();
        assembly.reset();
    });

    if (is_corrupt || (is_known && wanted.why == purpose::replace)) {
        replacement = objects_.at(*known).type().create(copy.key);
        for (std::size_t offset = 0; offset < slices.size();) {
            co_await host_.pause();
            const crdt::reclaimer::scope deferring(objects_.reclaimer());
            objects_.stage(*replacement, copy.type, read_slice(slices, offset));
        }
        bool would_lose_changes = false;
        if (!is_corrupt) {
            would_lose_changes = co_await lacks_local_changes(*replacement, copy.type);
        }
        if (would_lose_changes) {
            wanted.why = purpose::exchange;
        } else {
            const stored_object* const own = find_replaceable();
            result.is_repaired = own != nullptr && may_join() && (is_corrupt || wanted.correct == copy.hash);
            if (result.is_repaired) {
                const crdt::reclaimer::scope deferring(objects_.reclaimer());
                const std::size_t index = own->index();
                objects_.restore(std::move(replacement));
                index_.set_replaced(index);
            }
            co_return result;
        }
    }

    assembly.emplace(objects_, copy.type, copy.key);
    for (std::size_t offset = 0; offset < slices.size();) {
        co_await host_.pause();
        const crdt::reclaimer::scope deferring(objects_.reclaimer());
        assembly->add(read_slice(slices, offset));
        result.is_repaired = offset == slices.size() && may_join() && assembly->finish().has_value();
    }
    // The local copy may hold only tombstones, and the peer, which does not search, would never get them.
    result.needs_offer = wanted.why == purpose::exchange && is_known;
    co_return result;
}

net::task<bool> object_fetcher::lacks_local_changes(unpacked_object& replacement, std::uint64_t type) {
    for (crdt::slice_cursor cursor{crdt::slice_purpose::transfer}; !cursor.is_done;) {
        co_await host_.pause();
        const stored_object* const own = find_replaceable();
        if (own == nullptr) {
            break;
        }
        const crdt::reclaimer::scope deferring(objects_.reclaimer());
        crdt::byte_writer mine;
        if (own->is_large(cursor.purpose)) {
            own->slice(cursor)->write_state(mine);
            cursor.adapt(mine.size());
        } else {
            own->write_state(mine);
            cursor.is_done = true;
        }
        if (objects_.stage(replacement, type, mine.bytes())) {
            co_return true;
        }
    }
    co_return false;
}

const stored_object* object_fetcher::find_replaceable() const {
    const std::optional<std::size_t> index = index_.find(field_element(wanted_.front().key_hash));
    return index && objects_.at(*index).changed() <= settled_ ? &objects_.at(*index) : nullptr;
}

} // namespace phoenix::replication
