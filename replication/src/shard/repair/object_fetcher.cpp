#include "shard/repair/object_fetcher.hpp"

#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <span>
#include <string_view>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum number of objects in a request. The answer is a single frame, so larger requests would hardly save time.
constexpr std::size_t objects_a_request = 512;

/// Returns true if `theirs` contains all changes of `object`. Their values can still differ if one is damaged.
[[nodiscard]] bool is_contained(const stored_object& object, std::span<const std::byte> theirs) {
    const std::unique_ptr<stored_object> copy = object.type().create(object.key());
    copy->join(theirs, nullptr);
    crdt::byte_writer mine;
    object.write_state(mine);
    return !copy->join_if_new(mine.bytes(), nullptr);
}

} // namespace

bool object_fetcher::prepare() {
    for (std::size_t at = 0; asked_ == 0 && at < std::min(wanted_.size(), objects_a_request); ++at) {
        if (wanted_object& wanted = wanted_[at]; !wanted.is_checked) {
            const std::optional<std::size_t> index = index_.find(field_element(wanted.key_hash));
            if (index && !index_.prepare_check(*index)) {
                return false;
            }
            wanted.is_checked = true;
        }
    }
    return true;
}

std::optional<codec::object_request> object_fetcher::ask(const codec::limits& bounds, std::uint64_t settled) {
    if (asked_ > 0 || wanted_.empty()) {
        return std::nullopt;
    }
    codec::object_request request{
        .request = ++requests_, .names = {}, .digests = {}, .offset = parts_.size()};
    if (parts_.empty()) {
        settled_ = settled;
    }
    const std::size_t most = std::min<std::size_t>(objects_a_request, bounds.frame_bytes_max / 32);
    asked_ = parts_.empty() ? std::min(wanted_.size(), most) : 1;
    const std::size_t digest_bytes_max = bounds.frame_bytes_max / 2;
    std::size_t digest_bytes = 0;
    for (std::size_t at = 0; at < asked_; ++at) {
        request.names.push_back(wanted_[at].key_hash);
        request.digests.push_back(parts_.empty() ? digest_of(wanted_[at]) : std::vector<std::byte>());
        digest_bytes += request.digests.back().size();
        if (digest_bytes > digest_bytes_max) {
            // The digest that exceeds the limit is left out, so the peer sends this object whole.
            request.digests.back().clear();
            asked_ = at + 1;
        }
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

std::vector<difference> object_fetcher::take(const codec::object_copies& answer) {
    if (asked_ == 0 || answer.request != requests_ || answer.copies.size() > asked_) {
        throw_error(errc::protocol_violation,
                    fmt::format("repairing objects: expected the answer to request {} for {} objects, found "
                                "{} objects for request {}",
                                requests_, asked_, answer.copies.size(), answer.request));
    }
    asked_ = 0;
    std::vector<difference> joined;
    if (answer.total == 0) {
        parts_.clear();
        for (const codec::object_copy& each : answer.copies) {
            joined.push_back(join_checked(each));
        }
    } else if (take_part(answer)) {
        codec::object_copy copy = answer.copies.front();
        if (answer.is_sliced) {
            begin_slices(copy);
        } else {
            const std::vector<std::byte> whole(parts_.begin(), parts_.end());
            parts_.clear();
            copy.state = whole;
            joined.push_back(join_checked(copy));
        }
    }
    return joined;
}

bool object_fetcher::take_part(const codec::object_copies& answer) {
    const codec::object_copy& part = answer.copies.front();
    if (answer.offset != parts_.size()) {
        // The earlier parts belong to a state of the object that the peer no longer has.
        parts_.clear();
        return false;
    }
    parts_.insert(parts_.end(), part.state.begin(), part.state.end());
    return parts_.size() == answer.total;
}

void object_fetcher::expect_requested(const codec::object_copy& copy) {
    if (copy.type != 0 &&
        index_.key_hash_of(copy.type, key_text(copy.key)) != field_element(wanted_.front().key_hash)) {
        throw_error(errc::protocol_violation, "expected the object that was requested, found another");
    }
}

void object_fetcher::begin_slices(const codec::object_copy& copy) {
    expect_requested(copy);
    arrival_ = arrival{
        copy.type, std::string(key_text(copy.key)), copy.hash, {objects_, copy.type, key_text(copy.key)}};
    const std::optional<std::size_t> known = index_.find(field_element(wanted_.front().key_hash));
    if (known && objects_.at(*known).type().id() == copy.type) {
        arrival_->is_corrupt = index_.is_corrupt(*known);
        arrival_->had_content = index_.value_hash(*known) != field_element();
        if (arrival_->is_corrupt || wanted_.front().why == purpose::replace) {
            arrival_->replacement = objects_.at(*known).type().create(arrival_->key);
        }
    }
}

std::vector<std::byte> object_fetcher::read_slice() {
    const auto read = [this](std::uint64_t size) {
        const std::size_t left = parts_.size() - arrival_->offset;
        if (size > left) {
            throw_error(errc::protocol_violation,
                        fmt::format("expected {} more bytes of a slice, found {}", size, left));
        }
        const auto first = parts_.begin() + static_cast<std::ptrdiff_t>(arrival_->offset);
        arrival_->offset += size;
        return std::vector<std::byte>(first, first + static_cast<std::ptrdiff_t>(size));
    };
    const std::vector<std::byte> size = read(sizeof(std::uint64_t));
    return read(crdt::byte_reader(size).read_fixed64());
}

std::vector<difference> object_fetcher::join_slice() {
    const crdt::reclaimer::scope deferring(objects_.reclaimer());
    arrival& copy = *arrival_;
    if (copy.offset < parts_.size()) {
        try {
            const std::vector<std::byte> slice = read_slice();
            if (copy.replacement != nullptr) {
                objects_.stage(*copy.replacement, copy.type, slice);
            } else {
                copy.slices.add(objects_, slice);
                copy.has_changed = copy.offset == parts_.size() && copy.slices.finish(objects_).has_value();
            }
        } catch (const std::system_error& e) {
            const std::string reason = describe_invalid(objects_.types(), copy.type, copy.key, e);
            arrival_.reset();
            parts_.clear();
            throw std::system_error(e.code(), "repairing objects: " + reason);
        }
        return {};
    }
    if (copy.replacement != nullptr && !try_replace()) {
        return {};
    }
    const wanted_object wanted = wanted_.front();
    const difference result{field_element(wanted.key_hash), field_element(copy.hash)};
    repaired_ += copy.has_changed ? 1 : 0;
    if (wanted.why == purpose::exchange && copy.had_content) {
        offers_.push_back(wanted.key_hash);
    }
    wanted_.pop_front();
    wanted_keys_.erase(wanted.key_hash);
    arrival_.reset();
    parts_.clear();
    return {result};
}

bool object_fetcher::try_replace() {
    arrival& copy = *arrival_;
    wanted_object& wanted = wanted_.front();
    const std::optional<std::size_t> known = index_.find(field_element(wanted.key_hash));
    if (!known || objects_.at(*known).changed() > settled_) {
        return true;
    }
    if (!copy.is_corrupt && !copy.own.is_done) {
        const stored_object& object = objects_.at(*known);
        crdt::byte_writer mine;
        if (object.is_large(copy.own.purpose)) {
            object.slice(copy.own)->write_state(mine);
            copy.own.adapt(mine.size());
        } else {
            object.write_state(mine);
            copy.own.is_done = true;
        }
        if (objects_.stage(*copy.replacement, copy.type, mine.bytes())) {
            // The peer's copy lacks some of this node's changes, so it is joined instead.
            wanted.why = purpose::exchange;
            copy.replacement.reset();
            copy.offset = 0;
        }
        return false;
    }
    if (copy.is_corrupt || wanted.correct == copy.hash) {
        objects_.restore(std::move(copy.replacement));
        index_.set_replaced(*known);
        copy.has_changed = true;
    }
    return true;
}

difference object_fetcher::join_checked(const codec::object_copy& copy) {
    const std::string_view key = key_text(copy.key);
    try {
        expect_requested(copy);
        return join(copy);
    } catch (const std::system_error& e) {
        throw std::system_error(e.code(), "repairing objects: " +
                                              describe_invalid(objects_.types(), copy.type, key, e));
    }
}

difference object_fetcher::join(const codec::object_copy& copy) {
    wanted_object wanted = wanted_.front();
    wanted_.pop_front();
    wanted_keys_.erase(wanted.key_hash);
    const difference result{field_element(wanted.key_hash), field_element(copy.hash)};
    const std::optional<std::size_t> known = index_.find(field_element(wanted.key_hash));
    const stored_object* object = known ? &objects_.at(*known) : nullptr;
    if (copy.type != 0) {
        const std::string_view key = key_text(copy.key);
        const bool is_corrupt = known && index_.is_corrupt(*known);
        if (wanted.why == purpose::replace && known && !is_corrupt && !is_contained(*object, copy.state)) {
            // The peer's copy lacks some of this node's changes. Replacing the local copy would lose these changes.
            wanted.why = purpose::exchange;
        }
        const bool is_replaced =
            is_corrupt || (wanted.why == purpose::replace && wanted.correct == copy.hash && known);
        if (is_replaced && object->changed() <= settled_) {
            objects_.restore(copy.type, key, copy.state);
            object = &objects_.at(*known);
            index_.set_replaced(*known);
            ++repaired_;
        } else if (is_corrupt || wanted.why == purpose::replace) {
            // One of the two copies has changed, or the peer lacks some local changes. The next round decides again.
            return result;
        } else if (const auto changed = objects_.join_state(copy.type, key, copy.state)) {
            object = &objects_.at(*changed);
            ++repaired_;
        }
    }
    // A needless offer costs only a digest, whereas hashing a large collection here would stall the loop.
    if (wanted.why == purpose::exchange && object != nullptr &&
        (object->is_large(crdt::slice_purpose::hash) || index_.hash(*object).value() != copy.hash)) {
        offers_.push_back(wanted.key_hash);
    }
    return result;
}

std::vector<std::uint64_t> object_fetcher::take_offers() noexcept {
    std::ranges::sort(offers_);
    return std::exchange(offers_, {});
}

} // namespace phoenix::replication
