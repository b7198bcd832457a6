#include "shard/store/packed_object.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <cstdlib>
#include <cstring>
#include <new>

namespace phoenix::replication {

static_assert(sizeof(packed_object) == sizeof(stored_object),
              "key() expects the key right after the base class");

std::unique_ptr<stored_object> packed_object::pack(const unpacked_object& object, crdt::byte_writer& buffer) {
    if (buffer.size() > packed_bytes_max || !buffer.is_flat() || object.key().size() > UINT16_MAX) {
        return nullptr;
    }
    constexpr std::size_t size_mask = 0xfff;
    static_assert(packed_bytes_max <= size_mask);
    summary facts{};
    facts.state_bytes = buffer.size() & size_mask;
    facts.has_garbage = object.has_garbage();
    facts.can_expire = object.is_expired(UINT64_MAX - 1);
    if (const std::uint64_t time = object.deadline(); time != UINT64_MAX) {
        facts.has_deadline = true;
        buffer.write_fixed64(time);
    }
    if (object.start() != crdt::used_numbers()) {
        facts.has_start = true;
        const std::size_t before = buffer.size();
        buffer.write_frame([&] { object.write_start(buffer); });
        if (constexpr std::size_t one_byte_frame_max = 128; buffer.size() - before > one_byte_frame_max) {
            return nullptr;
        }
    }
    return create(object, facts, buffer.bytes());
}

std::unique_ptr<stored_object> packed_object::create(const stored_object& original, summary facts,
                                                     std::span<const std::byte> rest) {
    const std::string_view name = original.key();
    void* const block = ::operator new(sizeof(packed_object) + name.size() + sizeof facts + rest.size());
    char* next = static_cast<char*>(block) + sizeof(packed_object);
    next += name.copy(next, name.size());
    std::memcpy(next, &facts, sizeof facts);
    std::memcpy(next + sizeof facts, rest.data(), rest.size());
    std::unique_ptr<stored_object> made(::new (block) packed_object(original.type()));
    made->is_packed_ = true;
    made->packed_key_bytes_ = static_cast<std::uint16_t>(name.size());
    return made;
}

std::unique_ptr<stored_object> packed_object::copy() const {
    return create(*this, read_summary(), {encoded_state().data(), std::to_address(encoded_start().end())});
}

const std::byte* packed_object::after_key() const noexcept {
    return reinterpret_cast<const std::byte*>(this + 1) + packed_key_bytes_;
}

packed_object::summary packed_object::read_summary() const noexcept {
    summary facts{};
    std::memcpy(&facts, after_key(), sizeof facts);
    return facts;
}

std::span<const std::byte> packed_object::encoded_state() const noexcept {
    return {after_key() + sizeof(summary), std::size_t{read_summary().state_bytes}};
}

std::span<const std::byte> packed_object::encoded_start() const noexcept {
    const summary facts = read_summary();
    const std::byte* const begin =
        std::to_address(encoded_state().end()) + (facts.has_deadline ? sizeof(std::uint64_t) : 0);
    return facts.has_start ? std::span(begin + 1, std::to_integer<std::size_t>(*begin))
                           : std::span(begin, begin);
}

std::size_t packed_object::block_bytes() const noexcept {
    return static_cast<std::size_t>(std::to_address(encoded_start().end()) -
                                    reinterpret_cast<const std::byte*>(this));
}

std::unique_ptr<stored_object> packed_object::clone() const {
    std::unique_ptr<stored_object> made = type().create(key());
    static_cast<unpacked_object&>(*made).read_packed(encoded_state(), encoded_start());
    return made;
}

bool packed_object::write_content(crdt::byte_writer& out) const {
    try {
        return clone()->write_content(out);
    } catch (const crdt::decode_error&) {
        // The memory is damaged. These bytes have another hash than the content, so a repair replaces the object.
        out.clear();
        write_state(out);
        return true;
    }
}

void packed_object::write_state(crdt::byte_writer& out) const {
    out.write_raw(encoded_state());
}

bool packed_object::write_digest(std::uint64_t seed, crdt::byte_writer& out) const {
    return clone()->write_digest(seed, out);
}

bool packed_object::write_delta_since(std::span<const std::byte> digest, crdt::byte_writer& out) const {
    return clone()->write_delta_since(digest, out);
}

void packed_object::write_pending(crdt::byte_writer& out) const {
    type().create({})->write_pending(out);
}

bool packed_object::shows_nothing() const noexcept {
    return is_removed();
}

bool packed_object::has_garbage() const {
    return read_summary().has_garbage;
}

bool packed_object::has_writes_of(const crdt::replica_id& writer) const {
    return clone()->has_writes_of(writer);
}

std::unique_ptr<stored_object> packed_object::part_of(std::span<const crdt::replica_id> writers) const {
    return clone()->part_of(writers);
}

std::uint64_t packed_object::deadline() const {
    if (!read_summary().has_deadline) {
        return UINT64_MAX;
    }
    return crdt::byte_reader(std::span(std::to_address(encoded_state().end()), sizeof(std::uint64_t)))
        .read_fixed64();
}

bool packed_object::is_expired(std::uint64_t cluster_time) const {
    const summary facts = read_summary();
    return facts.has_deadline ? deadline() <= cluster_time
                              : facts.can_expire && clone()->is_expired(cluster_time);
}

void packed_object::refuse() noexcept {
    PHOENIX_ASSERT(false, "an object is unpacked before it is changed");
    std::abort();
}

} // namespace phoenix::replication
