#include <phoenix/crdt/strings.hpp>

#include <span>
#include <vector>

namespace phoenix::crdt {

void shared_string::assign_large(std::string_view text, const shared_bytes* owner) {
    const std::span<const std::byte> bytes = std::as_bytes(std::span(text));
    large_ = owner != nullptr ? owner->slice(bytes) : shared_bytes(std::vector(bytes.begin(), bytes.end()));
}

shared_string shared_string::read_from_rope(byte_reader& in) {
    byte_reader after_size = in;
    static_cast<void>(after_size.read_varint());
    if (const shared_bytes* const inserted = in.rope()->inserted_at(after_size.position())) {
        in = after_size;
        return shared_string(*inserted);
    }
    // A slice keeps the whole encoding alive, so copy the string if it is only a small part of the encoding.
    constexpr std::size_t overhead_max = 8;
    const std::string_view text = in.read_string();
    const shared_bytes& whole = in.rope()->base();
    return shared_string(text, text.size() >= whole.size() / overhead_max ? &whole : nullptr);
}

} // namespace phoenix::crdt
